//! BACKUP, RESTORE and SHOW BACKUP. URLs, subdirectories and option values are string literals or parameters.

use sqlparser::ast::{Expr, Ident, ObjectName};

/// A statement about a collection of backups.
#[derive(Clone, Debug)]
pub struct BackupStatement {
    /// What to do.
    pub action: BackupAction,
    /// The URL of the collection.
    pub collection: Expr,
    /// The full backup within it. `None` only for a full BACKUP and for SHOW BACKUPS.
    pub subdirectory: Option<Subdirectory>,
    /// `AS OF SYSTEM TIME`. It does not apply to the statement's transaction.
    pub as_of: Option<Expr>,
    /// The options after WITH. Their names are distinct.
    pub options: Vec<BackupOption>,
}

/// The verb of a [`BackupStatement`].
#[derive(Clone, Debug)]
pub enum BackupAction {
    /// `BACKUP [targets] INTO [subdirectory IN] collection`.
    Backup(BackupTargets),
    /// `RESTORE [targets] FROM subdirectory IN collection`.
    Restore(BackupTargets),
    /// `SHOW BACKUP [FROM] subdirectory IN collection`.
    ShowBackup,
    /// `SHOW BACKUPS IN collection`.
    ShowBackups,
}

/// The objects to back up or restore.
#[derive(Clone, Debug)]
pub enum BackupTargets {
    /// No targets were named.
    Cluster,
    /// `DATABASE name, …`.
    Databases(Vec<Ident>),
    /// `[TABLE] pattern, …`.
    Tables(Vec<TablePattern>),
}

/// An element of [`BackupTargets::Tables`].
#[derive(Clone, Debug)]
pub enum TablePattern {
    /// A table, view or sequence.
    Named(ObjectName),
    /// `qualifier.*`.
    AllIn(ObjectName),
}

/// Selects a full backup, with its incremental backups.
#[derive(Clone, Debug)]
pub enum Subdirectory {
    /// `LATEST`.
    Latest,
    /// A path that SHOW BACKUPS lists.
    Named(Box<Expr>),
}

/// `name [= value]`.
#[derive(Clone, Debug)]
pub struct BackupOption {
    /// In lower case unless it was quoted.
    pub name: String,
    /// `true` and `false` are read as strings.
    pub value: Option<Expr>,
}

impl BackupStatement {
    /// Its expressions of type `text`.
    pub fn texts(&self) -> impl Iterator<Item = &Expr> {
        let subdirectory = match &self.subdirectory {
            Some(Subdirectory::Named(name)) => Some(&**name),
            _ => None,
        };
        let values = self.options.iter().filter_map(|option| option.value.as_ref());
        subdirectory.into_iter().chain([&self.collection]).chain(values)
    }

    /// Whether it is BACKUP or RESTORE.
    pub fn creates_job(&self) -> bool {
        matches!(self.action, BackupAction::Backup(_) | BackupAction::Restore(_))
    }

    /// Whether it returns its job's ID without waiting. The grammar removes `detached = false`.
    pub fn is_detached(&self) -> bool {
        self.options.iter().any(|option| option.name == "detached")
    }
}
