//! Triggers and policies: what a table does, and whom it shows what, when a statement comes to it.

use serde::{Deserialize, Serialize};

use super::view::ViewDefinition;

/// What a statement does to a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "each is named as it is written")]
pub enum Command {
    Select,
    Insert,
    Delete,
    Update,
    Truncate,
}

/// A trigger.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TriggerDescriptor {
    /// OID.
    pub id: u32,
    /// Name, unique in the table. Triggers fire in the order of their names.
    pub name: String,
    /// BEFORE or INSTEAD OF, not AFTER.
    pub is_before: bool,
    /// INSTEAD OF: it fires as one BEFORE a row does, of a view, to which nothing is written afterwards.
    #[serde(default)]
    pub is_instead: bool,
    /// FOR EACH ROW, not STATEMENT.
    pub is_for_each_row: bool,
    /// What it fires at, in order.
    pub events: Vec<Command>,
    /// UPDATE OF: the IDs of the columns of which one must be assigned to; none for any.
    pub columns: Vec<u32>,
    /// WHEN: an expression over `old` and `new`.
    pub condition: Option<ViewDefinition>,
    /// The OID of its function.
    pub function: u32,
    /// What that finds in `TG_ARGV`.
    pub arguments: Vec<String>,
    /// In which sessions it fires.
    pub firing: Firing,
}

/// In which sessions a trigger fires, by their `session_replication_role`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Firing {
    /// In all but replicas.
    Origin,
    /// In replicas.
    Replica,
    /// In all.
    Always,
    /// In none.
    Disabled,
}

/// Row-level security of a table.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RowSecurity {
    /// Only the rows are there that a policy permits.
    pub is_enabled: bool,
    /// For its owner too.
    pub is_forced: bool,
    /// In the order of their names.
    pub policies: Vec<PolicyDescriptor>,
}

/// A policy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PolicyDescriptor {
    /// OID.
    pub id: u32,
    /// Name, unique in the table.
    pub name: String,
    /// What it is for; `None` for all.
    pub command: Option<Command>,
    /// One such must hold for a row, and all of the others.
    pub is_permissive: bool,
    /// Whom it is for; [`super::PUBLIC`] for everybody.
    pub roles: Vec<u32>,
    /// The expression that says which of the rows that are there are seen.
    pub using: Option<ViewDefinition>,
    /// The one that says which may be written; the former where there is none.
    pub check: Option<ViewDefinition>,
}

impl Command {
    /// How it is written.
    pub fn word(self) -> &'static str {
        ["SELECT", "INSERT", "DELETE", "UPDATE", "TRUNCATE"][self as usize]
    }

    /// The one that is written so, in any case.
    pub fn named(word: &str) -> Option<Command> {
        let all = [Command::Select, Command::Insert, Command::Delete, Command::Update, Command::Truncate];
        all.into_iter().find(|command| command.word().eq_ignore_ascii_case(word))
    }
}

impl TriggerDescriptor {
    /// `BEFORE`, `INSTEAD OF` or `AFTER`.
    pub fn timing(&self) -> &'static str {
        match (self.is_instead, self.is_before) {
            (true, _) => "INSTEAD OF",
            (_, true) => "BEFORE",
            _ => "AFTER",
        }
    }

    /// `ROW` or `STATEMENT`.
    pub fn level(&self) -> &'static str {
        if self.is_for_each_row { "ROW" } else { "STATEMENT" }
    }
}

impl RowSecurity {
    /// Whether nothing was said of it.
    pub fn is_unused(&self) -> bool {
        *self == RowSecurity::default()
    }
}

impl PolicyDescriptor {
    /// The expressions that it has.
    pub fn expressions(&self) -> impl Iterator<Item = &ViewDefinition> {
        self.using.iter().chain(&self.check)
    }
}
