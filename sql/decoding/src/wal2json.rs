//! The output of the wal2json extension: a JSON object for each transaction (format 1), or for each change (format 2).
//!
//! It sends the changes of all tables, and ignores publications. As in PostgreSQL, the updates and deletes of a table
//! without a replica identity are left out with a warning.

mod format1;
mod format2;
mod options;
mod table;

use bytes::Bytes;
use sql_catalog::pg_catalog::Context;
use sql_changes::{Entry, LogicalMessage, Lsn, RecordedTable, Rows, Truncate};
use sql_context::memory::{ClientMemory, Hold};
use sql_error::{SqlError, code};
use sql_slots::{Commit, Event};
use sql_types::{Datum, PgType};

use crate::output::{Output, Plugin, PluginOption};
use options::{Action, Format, Options};
use table::{Change, Table, quoted};

/// The limit of a transaction in format 1, which is one message unless it is written in chunks.
const TRANSACTION_BYTES_MAX: usize = 256 << 20;

/// Such a message is in memory twice while the connection takes it.
const TRANSACTION_COPIES: usize = 2;

pub(crate) struct Wal2json {
    options: Options,
    /// The table of the latest rows, and its recorded description.
    table: Option<(Bytes, Table)>,
    transaction: Option<OpenTransaction>,
    memory: ClientMemory,
}

struct OpenTransaction {
    commit: Commit,
    /// The commit time as a JSON string.
    time: String,
    /// Set by its first entry that is not a non-transactional message.
    has_begun: bool,
    has_changes: bool,
    /// The part of format 1 that has not been sent.
    unsent: String,
    /// Counts `unsent`, and then passes to its message.
    memory: Option<Hold>,
    /// Non-transactional messages, which are sent after it.
    messages: Vec<(Lsn, LogicalMessage)>,
}

/// Writes the messages of a transaction.
struct Writer<'a> {
    options: &'a Options,
    open: &'a mut OpenTransaction,
    out: &'a mut Vec<Output>,
}

impl Wal2json {
    pub fn open(options: &[PluginOption], memory: &ClientMemory) -> Result<Self, SqlError> {
        Ok(Wal2json { options: Options::parse(options)?, table: None, transaction: None, memory: memory.clone() })
    }
}

impl Plugin for Wal2json {
    fn is_binary(&self) -> bool {
        false
    }

    fn decode(&mut self, event: &Event, context: &Context, out: &mut Vec<Output>) -> Result<(), SqlError> {
        if let Event::Begin(commit) = event {
            self.transaction = Some(OpenTransaction::new(*commit, self.memory.nothing(), context));
        }
        let open = self.transaction.as_mut().ok_or_else(|| SqlError::internal("a change has no transaction"))?;
        let mut writer = Writer { options: &self.options, open, out };

        match event {
            Event::Begin(_) => {}
            Event::Entry { lsn, entry: Entry::Rows(rows), .. } => {
                let (description, table) = match self.table.take() {
                    Some(cached) if cached.0 == rows.table => cached,
                    _ => {
                        let relation = RecordedTable::from_bytes(&rows.table)?.relation;
                        (Bytes::copy_from_slice(&rows.table), Table::new(relation, &self.options, context))
                    }
                };
                writer.rows(*lsn, rows, &table, context)?;
                self.table = Some((description, table));
            }
            Event::Entry { lsn, entry: Entry::Truncate(truncate), .. } => writer.truncate(*lsn, truncate),
            Event::Entry { lsn, entry: Entry::Message(message), .. } => writer.message(*lsn, message)?,
            Event::Commit(_) => {
                writer.end();
                self.transaction = None;
            }
        }
        Ok(())
    }
}

impl OpenTransaction {
    fn new(commit: Commit, memory: Hold, context: &Context) -> Self {
        let time = Datum::TimestampTz((commit.timestamp.wall_ns / 1_000).cast_signed());
        let time = quoted(&sql_types::to_text(&time, PgType::TimestampTz, -1, &context.session.types));
        OpenTransaction {
            commit,
            time,
            has_begun: false,
            has_changes: false,
            unsent: String::new(),
            memory: Some(memory),
            messages: Vec::new(),
        }
    }

    fn count_unsent(&mut self) -> Result<(), SqlError> {
        let bytes = self.unsent.len();
        if bytes > TRANSACTION_BYTES_MAX {
            let message = "a transaction is too large for one wal2json message";
            return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message));
        }
        self.memory.as_mut().map_or(Ok(()), |memory| memory.resize(TRANSACTION_COPIES * bytes))
    }
}

impl Writer<'_> {
    fn begin(&mut self) {
        if std::mem::replace(&mut self.open.has_begun, true) {
            return;
        }

        let (options, lsn) = (self.options, self.open.commit.begin_lsn);
        match options.format {
            Format::Transactions => {
                self.open.unsent = format1::begin(options, Some((&self.open.commit, &self.open.time)));
                self.end_chunk(lsn);
            }
            Format::Changes if options.includes_transaction => self.send(lsn, self.line("B", lsn).boundary()),
            Format::Changes => {}
        }
    }

    fn rows(&mut self, start: Lsn, rows: &Rows, table: &Table, context: &Context) -> Result<(), SqlError> {
        self.begin();
        if !self.options.includes_table(&table.relation) {
            return Ok(());
        }

        for (index, row) in rows.changes.iter().enumerate() {
            let change = Change::new(table, row, &context.session.types)?;
            let wanted = if row.is_half_of_update { Action::Update } else { change.action };
            if !self.options.actions.contains(&wanted) {
                continue;
            }
            if wanted != Action::Insert && !table.has_identity() {
                let message =
                    format!("table \"{}\" without primary key or replica identity is nothing", table.relation.name);
                context.session.activity.warn(SqlError::new(code::WARNING, message));
                continue;
            }

            let lsn = start.of_row(index);
            match self.options.format {
                Format::Transactions => self.append(lsn, &format1::change(self.options, &change)?)?,
                Format::Changes => self.send(lsn, self.line(change.action.letter(), lsn).change(&change)?),
            }
        }
        Ok(())
    }

    /// Format 1 has no form for it.
    fn truncate(&mut self, lsn: Lsn, truncate: &Truncate) {
        self.begin();
        if self.options.format == Format::Changes && self.options.actions.contains(&Action::Truncate) {
            for table in &truncate.tables {
                if self.options.includes_table(&table.relation) {
                    self.send(lsn, self.line(Action::Truncate.letter(), lsn).truncate(&table.relation));
                }
            }
        }
    }

    fn message(&mut self, lsn: Lsn, message: &LogicalMessage) -> Result<(), SqlError> {
        if message.is_transactional {
            self.begin();
        }
        match self.options.format {
            _ if !self.options.includes_prefix(&message.prefix) => {}
            _ if !message.is_transactional => self.open.messages.push((lsn, message.clone())),
            Format::Transactions => self.append(lsn, &format1::message(self.options, message))?,
            Format::Changes => self.send(lsn, self.line("M", lsn).message(message)),
        }
        Ok(())
    }

    /// The last message has the position of the transaction's end, so a consumer that confirms it gets none again.
    fn end(&mut self) {
        let (options, mut messages) = (self.options, std::mem::take(&mut self.open.messages));
        let mut lsn = self.open.commit.end_lsn;
        if let Some((last, _)) = messages.last_mut() {
            *last = std::mem::replace(&mut lsn, self.open.commit.commit_lsn);
        }

        match options.format {
            _ if !self.open.has_begun => {}
            Format::Transactions => {
                let text = std::mem::take(&mut self.open.unsent) + &format1::end(options);
                let output = Output::new(lsn, self.open.commit.xid, text.into_bytes());
                self.out.push(Output { memory: self.open.memory.take(), ..output });
            }
            Format::Changes if options.includes_transaction => self.send(lsn, self.line("C", lsn).boundary()),
            Format::Changes => {}
        }

        for (lsn, message) in messages {
            let text = match options.format {
                Format::Transactions => format1::lone_message(options, &message),
                Format::Changes => format2::Line { options, action: "M", lsn, transaction: None }.message(&message),
            };
            self.out.push(Output::new(lsn, 0, text.into_bytes()));
        }
    }

    /// Adds an object to the changes of format 1.
    fn append(&mut self, lsn: Lsn, object: &str) -> Result<(), SqlError> {
        let is_first = !std::mem::replace(&mut self.open.has_changes, true);
        self.open.unsent += &format1::element(self.options, object, is_first);
        if !self.options.writes_in_chunks {
            self.open.count_unsent().map_err(|error| error.hint("Use format-version 2, or write-in-chunks."))?;
        }

        self.end_chunk(lsn);
        Ok(())
    }

    fn end_chunk(&mut self, lsn: Lsn) {
        if self.options.writes_in_chunks {
            let text = std::mem::take(&mut self.open.unsent);
            self.send(lsn, text);
        } else {
            self.open.unsent += format1::newline(self.options);
        }
    }

    fn line(&self, action: &'static str, lsn: Lsn) -> format2::Line<'_> {
        format2::Line { options: self.options, action, lsn, transaction: Some((&self.open.commit, &self.open.time)) }
    }

    fn send(&mut self, lsn: Lsn, text: String) {
        self.out.push(Output::new(lsn, self.open.commit.xid, text.into_bytes()));
    }
}
