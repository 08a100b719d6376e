//! Syntax of transaction modes, SET and EXPLAIN.

#![allow(missing_docs, reason = "each node shows the syntax that its fields stand for")]

use sqlparser::ast::{Expr, Ident, ObjectName, UtilityOption};

use crate::dml::Preparable;
use crate::table_statement::{NewRelation, TableStatement};

/// A transaction mode, as the setting that it assigns: `READ ONLY` is `transaction_read_only = on`.
#[derive(Clone, Copy, Debug)]
pub struct TransactionMode {
    pub setting: &'static str,
    pub value: &'static str,
}

/// The assignment of `SET [SESSION | LOCAL] …`. An absent value stands for DEFAULT or NONE.
#[derive(Clone, Debug)]
pub enum Set {
    /// `name {= | TO} value, …`, and the aliases SCHEMA and NAMES.
    Setting { name: ObjectName, values: Option<Vec<Expr>> },
    /// `TIME ZONE value`.
    TimeZone(Option<Box<Expr>>),
    /// `ROLE name`.
    Role(Option<Ident>),
    /// `SESSION AUTHORIZATION name`.
    SessionAuthorization(Option<Ident>),
    /// `TRANSACTION mode, …`.
    Transaction(Vec<TransactionMode>),
    /// `SESSION CHARACTERISTICS AS TRANSACTION mode, …`.
    SessionCharacteristics(Vec<TransactionMode>),
}

/// `EXECUTE name [(argument, …)]`.
#[derive(Clone, Debug)]
pub struct Execute {
    pub name: Ident,
    pub arguments: Vec<Expr>,
    /// The table of `CREATE TABLE … AS EXECUTE`, and whether it is WITH DATA.
    pub into: Option<Box<(NewRelation, bool)>>,
}

/// `EXPLAIN {[ANALYZE] [VERBOSE] | (option [value], …)} statement`. The two keywords are parsed as options.
#[derive(Clone, Debug)]
pub struct Explain {
    pub options: Vec<UtilityOption>,
    pub statement: Explained,
    /// The CREATE TABLE AS or CREATE MATERIALIZED VIEW whose query that is.
    pub creation: Option<Box<TableStatement>>,
}

/// The statement that EXPLAIN describes.
#[derive(Clone, Debug)]
pub enum Explained {
    Statement(Preparable),
    Execute(Execute),
}

impl Explain {
    /// Whether it executes its statement.
    pub fn analyzes(&self) -> bool {
        self.is_on(&["analyze", "analyse"])
    }

    /// Whether it has GENERIC_PLAN, so that the parameters of its statement need no values.
    pub fn is_generic(&self) -> bool {
        self.is_on(&["generic_plan"])
    }

    /// The value of a Boolean option with one of these names. The last mention counts.
    fn is_on(&self, names: &[&str]) -> bool {
        let is_it = |name: &str| names.iter().any(|known| name.eq_ignore_ascii_case(known));
        let Some(option) = self.options.iter().rfind(|option| is_it(&option.name.value)) else { return false };
        let parse = |value: &Expr| sql_context::settings::boolean("", value.to_string().trim_matches('\''));
        option.arg.as_ref().is_none_or(|value| parse(value).unwrap_or(false))
    }
}
