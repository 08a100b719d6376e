//! Statements about changefeeds. The sink and the option values are string literals or parameters.

use sqlparser::ast::{Expr, ObjectName};

use crate::backup_statement::BackupOption;

/// A statement about changefeeds.
#[derive(Clone, Debug)]
pub enum ChangefeedStatement {
    /// `CREATE CHANGEFEED`.
    Create(Box<CreateChangefeed>),
    /// `SHOW CHANGEFEED JOBS`.
    Show,
}

/// `CREATE CHANGEFEED FOR [TABLE] name, … INTO sink [WITH option, …]`.
#[derive(Clone, Debug)]
pub struct CreateChangefeed {
    /// The tables whose changes it sends.
    pub tables: Vec<ObjectName>,
    /// The URL that receives them.
    pub sink: Expr,
    /// The options. Their names are distinct.
    pub options: Vec<BackupOption>,
}

impl CreateChangefeed {
    /// Its expressions, which have the type `text`.
    pub fn texts(&self) -> impl Iterator<Item = &Expr> {
        self.options.iter().filter_map(|option| option.value.as_ref()).chain([&self.sink])
    }
}
