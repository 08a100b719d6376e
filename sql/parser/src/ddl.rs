//! Syntax of columns, constraints, indexes, sequences and DROP.

#![allow(missing_docs, reason = "each node shows the syntax that its fields stand for")]

use std::ops::ControlFlow;

use sqlparser::ast::{
    ConstraintCharacteristics, DataType, Expr, GeneratedAs, Ident, IndexColumn, ObjectName, ObjectType,
    ReferentialAction, SqlOption, Visit, Visitor,
};

use crate::object_statement::SequenceClauses;
use crate::visit::visit_fields;

/// `name data_type [option …]`.
#[derive(Clone, Debug)]
pub struct ColumnDef {
    pub name: Ident,
    pub data_type: DataType,
    pub options: Vec<ColumnOptionDef>,
}

/// `[CONSTRAINT name] option`.
#[derive(Clone, Debug)]
pub struct ColumnOptionDef {
    pub name: Option<Ident>,
    pub option: ColumnOption,
}

/// A constraint or another property of a column or a domain.
#[derive(Clone, Debug, PartialEq)]
pub enum ColumnOption {
    Null,
    NotNull {
        no_inherit: bool,
    },
    NotVisible,
    Default(Expr),
    PrimaryKey(KeyConstraint),
    Unique(KeyConstraint),
    Check(CheckConstraint),
    ForeignKey(ForeignKeyConstraint),
    /// `GENERATED ALWAYS AS (expression) [STORED | VIRTUAL]`.
    Generated {
        expr: Expr,
        is_stored: bool,
    },
    /// `GENERATED {ALWAYS | BY DEFAULT} AS IDENTITY [(clause …)]`.
    Identity(GeneratedAs, Box<SequenceClauses>),
    Collation(ObjectName),
    /// `STORAGE {mode | DEFAULT}`.
    Storage(Option<Ident>),
    /// `COMPRESSION {method | DEFAULT}`.
    Compression(Option<Ident>),
}

/// A table constraint other than EXCLUDE.
#[derive(Clone, Debug)]
pub enum TableConstraint {
    PrimaryKey(KeyConstraint),
    Unique(KeyConstraint),
    Check(CheckConstraint),
    ForeignKey(ForeignKeyConstraint),
    NotNull(NotNullConstraint),
}

/// `NOT NULL column [NO INHERIT]`.
#[derive(Clone, Debug)]
pub struct NotNullConstraint {
    pub name: Option<Ident>,
    pub column: Ident,
    pub no_inherit: bool,
}

/// `{PRIMARY KEY | UNIQUE [NULLS NOT DISTINCT]} (columns) [sharding] [INCLUDE (…)] [WITH (…)] [characteristics]`.
#[derive(Clone, Debug, PartialEq)]
pub struct KeyConstraint {
    pub name: Option<Ident>,
    pub nulls_not_distinct: bool,
    pub columns: Vec<IndexColumn>,
    /// WITHOUT OVERLAPS follows the last column.
    pub without_overlaps: bool,
    pub sharding: Option<HashSharding>,
    pub include: Vec<Ident>,
    pub with: Vec<SqlOption>,
    pub characteristics: Option<ConstraintCharacteristics>,
}

/// `CHECK (expr) [NO INHERIT] [[NOT] ENFORCED]`.
#[derive(Clone, Debug, PartialEq)]
pub struct CheckConstraint {
    pub name: Option<Ident>,
    pub expr: Box<Expr>,
    pub no_inherit: bool,
    pub enforced: Option<bool>,
}

/// `USING HASH [WITH (bucket_count = n)]` after the columns of a key or an index.
#[derive(Clone, Debug, PartialEq)]
pub struct HashSharding {
    pub bucket_count: Option<String>,
}

/// `FOREIGN KEY (columns) REFERENCES foreign_table [(referred_columns)] [MATCH FULL] [ON {DELETE | UPDATE} …] …`.
#[derive(Clone, Debug, PartialEq)]
pub struct ForeignKeyConstraint {
    pub name: Option<Ident>,
    pub columns: Vec<Ident>,
    pub foreign_table: ObjectName,
    pub referred_columns: Vec<Ident>,
    /// PERIOD precedes the last column of each list.
    pub has_period: bool,
    pub is_match_full: bool,
    pub on_delete: Option<ReferentialAction>,
    /// The column list of ON DELETE SET NULL or SET DEFAULT.
    pub set_on_delete: Vec<Ident>,
    pub on_update: Option<ReferentialAction>,
    pub characteristics: Option<ConstraintCharacteristics>,
}

/// `CREATE [UNIQUE] INDEX [CONCURRENTLY] [[IF NOT EXISTS] name] ON table_name [USING method] (columns) …`.
#[derive(Clone, Debug)]
pub struct CreateIndex {
    /// The parameters of each column's operator class.
    pub class_options: Vec<Vec<SqlOption>>,
    pub unique: bool,
    pub concurrently: bool,
    pub if_not_exists: bool,
    pub name: Option<Ident>,
    pub only: bool,
    pub table_name: ObjectName,
    pub using: Option<Ident>,
    pub columns: Vec<IndexColumn>,
    pub sharding: Option<HashSharding>,
    pub include: Vec<Ident>,
    pub nulls_not_distinct: bool,
    pub with: Vec<SqlOption>,
    pub predicate: Option<Expr>,
}

/// `CREATE [TEMPORARY] SEQUENCE [IF NOT EXISTS] name [clause …]`.
#[derive(Clone, Debug)]
pub struct CreateSequence {
    pub temporary: bool,
    pub if_not_exists: bool,
    pub name: ObjectName,
    pub clauses: SequenceClauses,
}

/// `DROP object_type [CONCURRENTLY] [IF EXISTS] name, … [CASCADE | RESTRICT]`, for relations and schemas.
#[derive(Clone, Debug)]
pub struct DropObjects {
    pub object_type: ObjectType,
    /// Only for an index.
    pub concurrently: bool,
    pub if_exists: bool,
    pub names: Vec<ObjectName>,
    pub cascade: bool,
}

visit_fields!(CheckConstraint: expr);
visit_fields!(ColumnDef: options);
visit_fields!(ColumnOptionDef: option);
visit_fields!(CreateIndex: columns, predicate);

impl Visit for ColumnOption {
    fn visit<V: Visitor>(&self, visitor: &mut V) -> ControlFlow<V::Break> {
        match self {
            ColumnOption::Default(expr) | ColumnOption::Generated { expr, .. } => expr.visit(visitor),
            ColumnOption::Check(check) => check.visit(visitor),
            _ => ControlFlow::Continue(()),
        }
    }
}

impl Visit for TableConstraint {
    fn visit<V: Visitor>(&self, visitor: &mut V) -> ControlFlow<V::Break> {
        match self {
            TableConstraint::PrimaryKey(key) | TableConstraint::Unique(key) => key.columns.visit(visitor),
            TableConstraint::Check(check) => check.visit(visitor),
            TableConstraint::ForeignKey(_) | TableConstraint::NotNull(_) => ControlFlow::Continue(()),
        }
    }
}
