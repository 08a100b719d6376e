//! The statements that make and change tables and views, of whose clauses sqlparser knows only some.

use sqlparser::ast::{
    AlterTableOperation, ConstraintCharacteristics, DataType, Expr, Ident, IndexColumn, ObjectName, ObjectType,
    OnCommit, Query, SqlOption,
};

use crate::ddl::{ColumnDef, CreateIndex, CreateSequence, DropObjects, TableConstraint};
use crate::partition_clause::{LinkChange, PartitionByClause, TableBase};
use crate::region_statement::LocalityClause;

/// DDL for tables, views, indexes and sequences.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum TableStatement {
    /// `CREATE TABLE new (elements) [base] [partition_by]`.
    Create {
        new: NewRelation,
        elements: Vec<TableElement>,
        base: Option<TableBase>,
        partition_by: Option<PartitionByClause>,
    },
    /// `CREATE TABLE new AS query [WITH [NO] DATA]`, `SELECT … INTO new …`.
    CreateAs { new: NewRelation, query: crate::dml::Preparable, with_data: bool },
    /// `CREATE [OR REPLACE] VIEW new AS query`.
    CreateView { new: NewRelation, query: KeptQuery, or_replace: bool },
    /// `CREATE MATERIALIZED VIEW new AS query [WITH [NO] DATA]`.
    CreateMaterialized { new: NewRelation, query: KeptQuery, with_data: bool },
    /// `REFRESH MATERIALIZED VIEW [CONCURRENTLY] name [WITH [NO] DATA]`.
    Refresh { name: ObjectName, concurrently: bool, with_data: bool },
    /// `ALTER kind [IF EXISTS] [ONLY] name changes`.
    Alter { kind: ObjectType, if_exists: bool, only: bool, name: ObjectName, changes: Vec<TableChange> },
    /// `REINDEX kind [CONCURRENTLY] name`, of an index, a table, a schema or a database. The name of a database may be empty.
    Reindex { kind: ObjectType, concurrently: bool, name: ObjectName },
    /// CREATE INDEX.
    CreateIndex(Box<CreateIndex>),
    /// CREATE SEQUENCE.
    CreateSequence(Box<CreateSequence>),
    /// DROP of relations or schemas.
    Drop(DropObjects),
}

impl TableStatement {
    /// The expressions of its partition key and bound.
    pub fn partition_expressions(&self) -> Vec<&Expr> {
        match self {
            TableStatement::Create { base, partition_by, .. } => {
                let keys = partition_by.iter().flat_map(|clause| &clause.keys).map(|key| &key.column.expr);
                match base {
                    Some(TableBase::PartitionOf(_, bound)) => keys.chain(bound.expressions()).collect(),
                    _ => keys.collect(),
                }
            }
            TableStatement::Alter { changes, .. }
                if let [TableChange::Link(LinkChange::Attach(_, bound))] = &changes[..] =>
            {
                bound.expressions()
            }
            _ => Vec::new(),
        }
    }
}

/// What all statements say that make a table or a view.
#[derive(Clone, Debug)]
pub struct NewRelation {
    /// Its name.
    pub name: ObjectName,
    /// The names of its first columns, where a query gives it the columns.
    pub columns: Vec<Ident>,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
    /// TEMPORARY.
    pub is_temporary: bool,
    /// UNLOGGED.
    pub is_unlogged: bool,
    /// The statement is SELECT INTO.
    pub is_select_into: bool,
    /// ON COMMIT.
    pub on_commit: Option<OnCommit>,
    /// LOCALITY.
    pub locality: Option<LocalityClause>,
    /// `WITH (…)` and TABLESPACE.
    pub options: Vec<SqlOption>,
}

/// The query of a view.
#[derive(Clone, Debug)]
pub struct KeptQuery {
    /// Its tree.
    pub tree: Box<Query>,
    /// Its text, as it is written.
    pub text: String,
}

/// One of what stands in the parentheses of CREATE TABLE.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "they are few, and short-lived")]
pub enum TableElement {
    /// A column with its own constraints. In a partition or a typed table, its type is `DataType::Unspecified`.
    Column(ColumnDef),
    /// PRIMARY KEY, UNIQUE, CHECK, FOREIGN KEY or NOT NULL.
    Constraint(TableConstraint),
    /// EXCLUDE.
    Exclusion(ExclusionConstraint),
    /// `LIKE table`, and the words behind INCLUDING that no later EXCLUDING takes back.
    Like(ObjectName, Vec<&'static str>),
}

/// `[CONSTRAINT name] EXCLUDE [USING method] (element WITH operator, …) [WITH (options)] [WHERE (predicate)]`.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
pub struct ExclusionConstraint {
    pub name: Option<Ident>,
    pub method: Option<Ident>,
    pub elements: Vec<IndexColumn>,
    /// The parameters of each element's operator class.
    pub class_options: Vec<Vec<SqlOption>>,
    pub operators: Vec<String>,
    /// The schema of each operator, as written.
    pub operator_schemas: Vec<Option<String>>,
    pub include: Vec<Ident>,
    pub options: Vec<SqlOption>,
    pub predicate: Option<Expr>,
    pub characteristics: Option<ConstraintCharacteristics>,
}

/// One of what ALTER TABLE does.
#[derive(Clone, Debug)]
pub enum TableChange {
    /// What sqlparser has a tree for.
    Sql(AlterTableOperation),
    /// `ALTER COLUMN name TYPE type [COLLATE collation] [USING expression]`.
    #[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
    ColumnType { column_name: Ident, data_type: DataType, collation: Option<ObjectName>, using: Option<Expr> },
    /// `ADD [COLUMN] [IF NOT EXISTS] column_def`.
    #[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
    AddColumn { if_not_exists: bool, column_def: ColumnDef },
    /// `ADD constraint [NOT VALID]`.
    #[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
    AddConstraint { constraint: TableConstraint, not_valid: bool },
    /// ATTACH PARTITION, DETACH PARTITION, INHERIT or NO INHERIT.
    Link(LinkChange),
    /// `OF type`, or `NOT OF`.
    OfType(Option<ObjectName>),
    /// `ALTER COLUMN name DROP EXPRESSION`, and whether IF EXISTS follows.
    DropExpression(Ident, bool),
    /// `ALTER COLUMN name SET EXPRESSION AS (expression)`.
    SetExpression(Ident, Expr),
    /// `ADD … EXCLUDE …`.
    AddExclusion(ExclusionConstraint),
    /// `ALTER COLUMN name` and what is about its identity.
    Identity(Ident, crate::IdentityChange),
    /// `{ENABLE [REPLICA | ALWAYS] | DISABLE} TRIGGER {name | ALL | USER}`: those first words in lower case, and the last.
    Triggers(&'static str, Ident),
    /// `{ENABLE | DISABLE} ROW LEVEL SECURITY`.
    RowSecurity(bool),
    /// `[NO] FORCE ROW LEVEL SECURITY`.
    ForceRowSecurity(bool),
    /// `ADD [CONSTRAINT name] {PRIMARY KEY | UNIQUE} USING INDEX index [when]`.
    #[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
    AddUsingIndex { name: Option<Ident>, is_primary: bool, index: Ident, when: Option<ConstraintCharacteristics> },
    /// `ALTER CONSTRAINT name`, and when or whether it is to be checked.
    AlterForeignKey(Ident, ConstraintCharacteristics),
    /// `ALTER CONSTRAINT name INHERIT` if true, else `NO INHERIT`.
    InheritNotNull(Ident, bool),
    /// `CLUSTER ON index`, or SET WITHOUT CLUSTER.
    ClusterOn(Option<Ident>),
    /// SET WITHOUT OIDS, SET TABLESPACE or SET ACCESS METHOD, with the reason why every table is like that already.
    Needless(&'static str),
    /// `SET UNLOGGED` if true, else `SET LOGGED`.
    Unlogged(bool),
    /// `ALTER COLUMN name` with a change of its tuning hints.
    Tune(Ident, TuningChange),
    /// `SET LOCALITY …`.
    SetLocality(LocalityClause),
    /// `SET SCHEMA name`.
    SetSchema(Ident),
    /// `RESET (option, …)`.
    ResetOptions(Vec<Ident>),
}

/// A change of a column's tuning hints.
#[derive(Clone, Debug)]
pub enum TuningChange {
    /// `SET STATISTICS target`; -1 for DEFAULT.
    Statistics(i32),
    /// The same for the column of an index that has this number, from 1.
    IndexStatistics(usize, i32),
    /// `SET STORAGE {mode | DEFAULT}`.
    Storage(Option<Ident>),
    /// `SET COMPRESSION {method | DEFAULT}`.
    Compression(Option<Ident>),
    /// `SET (option = value, …)`.
    SetOptions(Vec<SqlOption>),
    /// `RESET (option, …)`.
    ResetOptions(Vec<Ident>),
}
