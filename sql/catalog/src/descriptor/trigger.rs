//! Triggers and policies: what a table does, and whom it shows what, when a statement comes to it.

use serde::{Deserialize, Serialize};

use super::constraint::Deferrability;
use super::view::ViewDefinition;

/// What a statement does to a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[allow(missing_docs, reason = "each is named as it is written")]
pub enum Command {
    #[serde(rename = "select")]
    Select,
    #[serde(rename = "insert")]
    Insert,
    #[serde(rename = "delete")]
    Delete,
    #[serde(rename = "update")]
    Update,
    #[serde(rename = "truncate")]
    Truncate,
}

/// A trigger.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TriggerDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Name, unique in the table. Triggers fire in the order of their names.
    #[serde(rename = "name")]
    pub name: String,
    /// On a partition: the OID of the parent table's trigger that it is a clone of.
    #[serde(rename = "parent", default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<u32>,
    /// BEFORE or INSTEAD OF, not AFTER.
    #[serde(rename = "is_before")]
    pub is_before: bool,
    /// INSTEAD OF: it fires as one BEFORE a row does, of a view, to which nothing is written afterwards.
    #[serde(rename = "is_instead", default)]
    pub is_instead: bool,
    /// FOR EACH ROW, not STATEMENT.
    #[serde(rename = "is_for_each_row")]
    pub is_for_each_row: bool,
    /// What it fires at, in order.
    #[serde(rename = "events")]
    pub events: Vec<Command>,
    /// UPDATE OF: the IDs of the columns of which one must be assigned to; none for any.
    #[serde(rename = "columns")]
    pub columns: Vec<u32>,
    /// WHEN: an expression over `old` and `new`.
    #[serde(rename = "condition")]
    pub condition: Option<ViewDefinition>,
    /// The OID of its function.
    #[serde(rename = "function")]
    pub function: u32,
    /// What that finds in `TG_ARGV`.
    #[serde(rename = "arguments")]
    pub arguments: Vec<String>,
    /// In which sessions it fires.
    #[serde(rename = "firing")]
    pub firing: Firing,
    /// The name after `REFERENCING OLD TABLE`.
    #[serde(rename = "old_table", default, skip_serializing_if = "Option::is_none")]
    pub old_table: Option<String>,
    /// The name after `REFERENCING NEW TABLE`.
    #[serde(rename = "new_table", default, skip_serializing_if = "Option::is_none")]
    pub new_table: Option<String>,
    /// Present for a constraint trigger.
    #[serde(rename = "constraint", default, skip_serializing_if = "Option::is_none")]
    pub constraint: Option<ConstraintTrigger>,
}

/// The constraint that a trigger stands for. It has the trigger's name.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct ConstraintTrigger {
    /// Its OID in `pg_constraint`.
    #[serde(rename = "id")]
    pub id: u32,
    /// Whether the trigger may wait for the commit.
    #[serde(rename = "deferrability")]
    pub deferrability: Deferrability,
    /// The table after FROM. The trigger is dropped with it.
    #[serde(rename = "referenced")]
    pub referenced: Option<u32>,
}

/// In which sessions a trigger fires, by their `session_replication_role`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Firing {
    /// In all but replicas.
    #[serde(rename = "origin")]
    Origin,
    /// In replicas.
    #[serde(rename = "replica")]
    Replica,
    /// In all.
    #[serde(rename = "always")]
    Always,
    /// In none.
    #[serde(rename = "disabled")]
    Disabled,
}

impl Firing {
    /// The value that `DISABLE` or `ENABLE [REPLICA | ALWAYS]` sets, given in lower case.
    pub fn of_words(words: &str) -> Firing {
        match words {
            "disable" => Firing::Disabled,
            "enable replica" => Firing::Replica,
            "enable always" => Firing::Always,
            _ => Firing::Origin,
        }
    }

    /// Whether the trigger fires in a session.
    pub fn fires_in(self, session: &sql_context::SessionView) -> bool {
        match self {
            Firing::Origin => !session.is_replica(),
            Firing::Replica => session.is_replica(),
            other => other == Firing::Always,
        }
    }

    /// Its letter in system tables.
    pub fn code(self) -> char {
        ['O', 'R', 'A', 'D'][self as usize]
    }
}

/// Row-level security of a table.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RowSecurity {
    /// Only the rows are there that a policy permits.
    #[serde(rename = "is_enabled")]
    pub is_enabled: bool,
    /// For its owner too.
    #[serde(rename = "is_forced")]
    pub is_forced: bool,
    /// In the order of their names.
    #[serde(rename = "policies")]
    pub policies: Vec<PolicyDescriptor>,
}

/// A policy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PolicyDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Name, unique in the table.
    #[serde(rename = "name")]
    pub name: String,
    /// What it is for; `None` for all.
    #[serde(rename = "command")]
    pub command: Option<Command>,
    /// One such must hold for a row, and all of the others.
    #[serde(rename = "is_permissive")]
    pub is_permissive: bool,
    /// Whom it is for; [`super::PUBLIC`] for everybody.
    #[serde(rename = "roles")]
    pub roles: Vec<u32>,
    /// The expression that says which of the rows that are there are seen.
    #[serde(rename = "using")]
    pub using: Option<ViewDefinition>,
    /// The one that says which may be written; the former where there is none.
    #[serde(rename = "check")]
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
    /// Whether it has a REFERENCING clause.
    pub fn has_transition_tables(&self) -> bool {
        self.old_table.is_some() || self.new_table.is_some()
    }

    /// The OID, name and deferrability of its constraint.
    pub fn as_constraint(&self) -> Option<(u32, &str, Deferrability)> {
        self.constraint.map(|constraint| (constraint.id, &*self.name, constraint.deferrability))
    }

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
