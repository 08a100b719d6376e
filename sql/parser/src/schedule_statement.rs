//! Statements about backup schedules. All expressions are string literals or parameters.

use sqlparser::ast::Expr;

use crate::backup_statement::{BackupOption, BackupTargets};

/// A statement about schedules. An expression gives a schedule's ID or label.
#[derive(Clone, Debug)]
pub enum ScheduleStatement {
    /// `CREATE SCHEDULE`.
    Create(Box<CreateSchedule>),
    /// `SHOW SCHEDULES` or `SHOW SCHEDULE schedule`.
    Show(Option<Box<Expr>>),
    /// `PAUSE SCHEDULE schedule`.
    Pause(Box<Expr>),
    /// `RESUME SCHEDULE schedule`.
    Resume(Box<Expr>),
    /// `DROP SCHEDULE schedule`.
    Drop(Box<Expr>),
}

/// `CREATE SCHEDULE … FOR BACKUP …`.
#[derive(Clone, Debug)]
pub struct CreateSchedule {
    /// `IF NOT EXISTS`.
    pub if_not_exists: bool,
    /// Its name.
    pub label: Option<Expr>,
    /// What it backs up.
    pub targets: BackupTargets,
    /// `INTO url`.
    pub collection: Expr,
    /// `WITH option, …`.
    pub backup_options: Vec<BackupOption>,
    /// `RECURRING cron`.
    pub recurrence: Expr,
    /// `FULL BACKUP cron`.
    pub full_recurrence: Option<Expr>,
    /// `FULL BACKUP ALWAYS`.
    pub is_always_full: bool,
    /// `WITH SCHEDULE OPTIONS option, …`.
    pub options: Vec<BackupOption>,
}

impl ScheduleStatement {
    /// Its expressions, which have the type `text`.
    pub fn texts(&self) -> Vec<&Expr> {
        match self {
            Self::Create(create) => {
                let options = create.backup_options.iter().chain(&create.options).map(|option| &option.value);
                let optional = options.chain([&create.label, &create.full_recurrence]).flatten();
                optional.chain([&create.collection, &create.recurrence]).collect()
            }
            Self::Show(name) => Vec::from_iter(name.as_deref()),
            Self::Pause(name) | Self::Resume(name) | Self::Drop(name) => vec![&**name],
        }
    }
}
