//! The statements about types and domains, of which sqlparser knows only some forms.

use sqlparser::ast::{DataType, Expr, Ident, ObjectName};

use crate::ddl::{ColumnDef, ColumnOption, ColumnOptionDef};

/// CREATE or ALTER of a type or a domain.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum TypeStatement {
    /// `CREATE TYPE name AS ENUM (labels)`.
    CreateEnum { name: ObjectName, labels: Vec<String> },
    /// `CREATE TYPE name AS (attributes)`.
    CreateComposite { name: ObjectName, attributes: Vec<ColumnDef> },
    /// `CREATE TYPE name AS RANGE (SUBTYPE = subtype [, attribute = name] …)`.
    CreateRange { name: ObjectName, subtype: DataType, attributes: Vec<(String, ObjectName)> },
    /// `CREATE DOMAIN name [AS] over options`.
    CreateDomain { name: ObjectName, over: DataType, options: Vec<ColumnOptionDef> },
    /// `ALTER {TYPE | DOMAIN} name change`.
    Alter { is_domain: bool, name: ObjectName, change: TypeChange },
}

/// What ALTER does to a type or a domain.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum TypeChange {
    /// `ADD VALUE [IF NOT EXISTS] label [{BEFORE | AFTER} neighbor]`.
    AddValue { if_not_exists: bool, label: String, is_before: bool, neighbor: Option<String> },
    /// `RENAME VALUE old TO new`.
    RenameValue { old: String, new: String },
    /// `RENAME ATTRIBUTE old TO new [CASCADE]`.
    RenameAttribute { old: Ident, new: Ident, cascade: bool },
    /// `{ADD | ALTER | DROP} ATTRIBUTE …, …`.
    Attributes(Vec<AttributeChange>),
    /// `SET DEFAULT expression`, `DROP DEFAULT`.
    SetDefault(Option<Box<Expr>>),
    /// `{SET | DROP} NOT NULL`.
    SetNotNull(bool),
    /// `ADD [CONSTRAINT name] NOT NULL`.
    AddNotNull(Option<Ident>),
    /// `ADD [CONSTRAINT name] CHECK (condition) [NOT VALID]`.
    AddCheck { name: Option<Ident>, condition: Box<Expr>, not_valid: bool },
    /// `DROP CONSTRAINT [IF EXISTS] name`.
    DropCheck { if_exists: bool, name: Ident },
    /// `RENAME CONSTRAINT old TO new`.
    RenameCheck { old: Ident, new: Ident },
    /// `VALIDATE CONSTRAINT name`.
    ValidateCheck(Ident),
}

/// What ALTER TYPE does to one attribute.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum AttributeChange {
    /// `ADD ATTRIBUTE name type [CASCADE]`.
    Add { definition: ColumnDef, cascade: bool },
    /// `ALTER ATTRIBUTE name [SET DATA] TYPE type [CASCADE]`.
    SetType { definition: ColumnDef, cascade: bool },
    /// `DROP ATTRIBUTE [IF EXISTS] name [CASCADE]`.
    Drop { if_exists: bool, name: Ident, cascade: bool },
}

impl TypeStatement {
    /// The expressions in it.
    pub fn expressions(&self) -> Vec<&Expr> {
        match self {
            TypeStatement::CreateDomain { options, .. } => {
                let expressions = options.iter().filter_map(|option| match &option.option {
                    ColumnOption::Default(default) => Some(default),
                    ColumnOption::Check(check) => Some(&*check.expr),
                    _ => None,
                });
                expressions.collect()
            }
            TypeStatement::Alter {
                change: TypeChange::SetDefault(Some(expr)) | TypeChange::AddCheck { condition: expr, .. },
                ..
            } => vec![expr],
            _ => Vec::new(),
        }
    }
}
