//! The changes of a stream, between their arrival and their statements.

use std::sync::Arc;

use sql_error::shortened;
use sql_upstream::pgoutput::{Relation, Tuple, Value};

/// The characters of a value that a message shows.
const SHOWN_CHARACTERS: usize = 64;

/// A change's place in the stream. It is the same after a reconnection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    /// The commit LSN of its transaction.
    pub commit_lsn: u64,
    /// The number of earlier changes in that transaction.
    pub ordinal: u64,
}

/// A change and its place.
#[derive(Clone)]
pub(crate) struct Change {
    pub position: Position,
    pub action: Action,
}

/// What a change does.
#[derive(Clone)]
pub(crate) enum Action {
    Row(Arc<Relation>, RowChange),
    Truncate { relations: Vec<Arc<Relation>>, restarts_identity: bool },
}

/// The change of one row. Tuples have the columns of its relation.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RowChange {
    pub command: Command,
    /// Identifies the row of an update or delete. An update without it keeps the row's identity.
    pub old: Option<Tuple>,
    /// Empty for a delete.
    pub new: Tuple,
}

/// In the order in which independent changes are applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Command {
    Delete,
    Update,
    Insert,
}

impl Change {
    /// The memory that it holds.
    pub fn bytes(&self) -> usize {
        let Action::Row(_, row) = &self.action else { return size_of::<Change>() };
        let values = row.old.iter().flatten().chain(&row.new);
        size_of::<Change>()
            + values.map(|value| size_of::<Value>() + text_of(value).map_or(0, <[u8]>::len)).sum::<usize>()
    }

    /// Names its command, tables and row.
    pub fn describe(&self) -> String {
        let name = |relation: &Arc<Relation>| format!("\"{}.{}\"", relation.schema, relation.name);
        match &self.action {
            Action::Truncate { relations, .. } => {
                format!("TRUNCATE of {}", Vec::from_iter(relations.iter().map(name)).join(", "))
            }
            Action::Row(relation, row) => {
                let command = match row.command {
                    Command::Delete => "DELETE",
                    Command::Update => "UPDATE",
                    Command::Insert => "INSERT",
                };
                format!("{command} of row {} in table {}", row.describe_key(relation), name(relation))
            }
        }
    }
}

impl RowChange {
    /// The tuple with the row's identity before the change. For an insert, the new row.
    pub fn before(&self) -> &Tuple {
        self.old.as_ref().unwrap_or(&self.new)
    }

    /// As `(a, b)=(1, 2)`. Without a replica identity, that is the whole row.
    pub fn describe_key(&self, relation: &Relation) -> String {
        let has_identity = relation.columns.iter().any(|column| column.is_identity);
        let shown =
            relation.columns.iter().zip(self.before()).filter(|(column, _)| column.is_identity || !has_identity);
        let show = |text| shortened(&String::from_utf8_lossy(text), SHOWN_CHARACTERS);
        let (names, values): (Vec<_>, Vec<_>) =
            shown.map(|(column, value)| (column.name.as_str(), text_of(value).map_or("null".to_owned(), show))).unzip();
        format!("({})=({})", names.join(", "), values.join(", "))
    }
}

/// A value's text, unless it is NULL or was not sent.
pub(crate) fn text_of(value: &Value) -> Option<&[u8]> {
    match value {
        Value::Text(text) => Some(text),
        Value::Null | Value::Unchanged => None,
    }
}
