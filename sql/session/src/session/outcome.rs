//! What executing a statement comes to.

use std::sync::Arc;

use sql_context::{Column, Deadline};
use sql_execute::copy::{CopyIn, CopyStream};
use sql_execute::{KeptRows, RowStream};

/// What executing a statement comes to.
#[derive(Debug)]
pub enum Outcome {
    /// The statement was empty.
    Empty,
    /// Done; `tag` is PostgreSQL's command tag, whole ("INSERT 0 1").
    Command {
        /// The command tag.
        tag: String,
    },
    /// Rows are to be read.
    Rows {
        /// What the rows consist of.
        columns: Arc<[Column]>,
        /// The rows.
        rows: RowStream,
        /// How the command tag is made once all rows were read.
        tag: RowsTag,
    },
    /// The client is to send data.
    CopyIn(Box<CopyIn>),
    /// Data is to be sent to the client as it is, chunk by chunk.
    CopyOut {
        /// How many columns the format message declares.
        columns: usize,
        /// Encoded rows.
        data: CopyStream,
    },
}

impl Outcome {
    /// The same, with what is still to be computed held to a deadline.
    pub(crate) fn until(self, deadline: Deadline) -> Outcome {
        match self {
            Outcome::Rows { columns, mut rows, tag } if deadline.is_set() => {
                rows.deadline = Some(deadline);
                Outcome::Rows { columns, rows, tag }
            }
            Outcome::CopyOut { columns, data } => Outcome::CopyOut { columns, data: data.until(deadline) },
            Outcome::CopyIn(copy) => Outcome::CopyIn(Box::new(copy.until(deadline))),
            other => other,
        }
    }

    /// Whether executing it is over, its rows being here if it has any.
    pub(crate) fn is_complete(&self) -> bool {
        match self {
            Outcome::Empty | Outcome::Command { .. } => true,
            Outcome::Rows { rows, .. } => rows.is_ready(),
            Outcome::CopyIn(_) | Outcome::CopyOut { .. } => false,
        }
    }
}

/// The outcome of a statement that has run to its end.
pub(crate) enum Executed {
    Command(String),
    Rows(Arc<[Column]>, KeptRows, RowsTag),
}

impl From<Executed> for Outcome {
    fn from(executed: Executed) -> Self {
        match executed {
            Executed::Command(tag) => Outcome::Command { tag },
            Executed::Rows(columns, rows, tag) => Outcome::Rows { columns, rows: RowStream::kept(rows), tag },
        }
    }
}

/// How the command tag of a statement that returns rows is made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowsTag {
    /// The word and the number of rows returned: `SELECT 5`, `UPDATE 2`, `INSERT 0 1` (the word being `INSERT 0`).
    Counted(&'static str),
    /// The tag as it is: `SHOW`, `EXPLAIN`.
    Fixed(&'static str),
}

impl RowsTag {
    /// The tag for that many rows.
    pub fn render(&self, rows: u64) -> String {
        match self {
            RowsTag::Counted(word) => [word, " ", itoa::Buffer::new().format(rows)].concat(),
            RowsTag::Fixed(tag) => (*tag).to_owned(),
        }
    }
}
