//! PostgreSQL's standard output plugin.
//!
//! ```text
//!   Begin [Origin] { [Type… Relation] Insert | Update | Delete | Truncate | Message }… Commit
//! ```
//!
//! Begin is sent with the first published change, so a transaction without one sends nothing. A table is described
//! before its first change, and again whenever the description differs.

mod messages;
mod options;
mod route;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use sql_catalog::PublicationDescriptor;
use sql_catalog::pg_catalog::Context;
use sql_changes::{Entry, LogicalMessage, Lsn, Origin, RecordedTable, Relation, Rows, Truncate};
use sql_context::settings::PostgresVersion;
use sql_error::{SqlError, code};
use sql_slots::{Commit, Event};
use sql_types::{Encoding, TypeSettings};

use crate::output::{Output, Plugin, PluginOption};
use messages::RowWriter;
use options::Options;
use route::Route;

/// Routes and descriptions are forgotten at this size, because they include dropped tables and outdated versions.
const CACHED_ROUTES: usize = 4096;

#[derive(Default)]
pub(crate) struct Pgoutput {
    options: Options,
    /// The consumer's publications that do not exist at present.
    missing: Vec<String>,
    /// A missing publication is an error, as in PostgreSQL 15. Version 18 skips it.
    is_strict: bool,
    /// By the recorded description of a table. `None` if the consumer's publications do not include it.
    routes: BTreeMap<Bytes, Option<Arc<Route>>>,
    /// The last description that was sent of each table.
    described: BTreeMap<u32, Relation>,
    transaction: Option<OpenTransaction>,
}

struct OpenTransaction {
    commit: Commit,
    is_begin_sent: bool,
    /// The origin of the current entry.
    origin: Option<Arc<Origin>>,
    /// Non-transactional messages wait for the commit event, whose position the last one may take.
    messages: Vec<(Lsn, LogicalMessage)>,
}

/// The consumer's settings, and where its messages go.
struct Sink<'a> {
    settings: &'a TypeSettings,
    out: &'a mut Vec<Output>,
}

impl Pgoutput {
    pub fn open(options: &[PluginOption], context: &Context) -> Result<Self, SqlError> {
        let is_strict = context.session.settings.postgres_version() == PostgresVersion::V15;
        let mut plugin = Pgoutput { options: Options::parse(options)?, is_strict, ..Pgoutput::default() };
        plugin.follow_catalog(context);
        Ok(plugin)
    }

    fn format(&mut self, event: &Event, sink: &mut Sink<'_>) -> Result<(), SqlError> {
        let (lsn, entry, origin) = match event {
            Event::Begin(commit) => {
                let commit = *commit;
                self.transaction =
                    Some(OpenTransaction { commit, is_begin_sent: false, origin: None, messages: Vec::new() });
                return Ok(());
            }
            Event::Commit(_) => return self.transaction.take().ok_or_else(no_transaction)?.end(sink),
            Event::Entry { origin: Some(_), .. } if self.options.is_local_only => return Ok(()),
            Event::Entry { lsn, entry, origin } => (*lsn, entry, origin),
        };

        self.transaction()?.origin.clone_from(origin);
        match entry {
            Entry::Rows(rows) => match self.cached_route(&rows.table)? {
                Some(route) => self.send_rows(lsn, rows, &route, sink),
                None => Ok(()),
            },
            Entry::Truncate(truncate) => self.send_truncate(lsn, truncate, sink),
            Entry::Message(_) if !self.options.sends_messages => Ok(()),
            Entry::Message(message) => self.transaction()?.send_message(lsn, message, sink),
        }
    }

    fn transaction(&mut self) -> Result<&mut OpenTransaction, SqlError> {
        self.transaction.as_mut().ok_or_else(no_transaction)
    }

    fn cached_route(&mut self, table: &Bytes) -> Result<Option<Arc<Route>>, SqlError> {
        if let Some(route) = self.routes.get(table) {
            return Ok(route.clone());
        }
        if self.routes.len() >= CACHED_ROUTES {
            self.routes.clear();
            self.described.clear();
        }

        let route = self.route(&RecordedTable::from_bytes(table)?)?.map(Arc::new);
        // A slice would keep the entry's rows in memory.
        self.routes.insert(Bytes::copy_from_slice(table), route.clone());
        Ok(route)
    }

    fn route(&self, table: &RecordedTable) -> Result<Option<Route>, SqlError> {
        match self.missing.iter().find(|name| self.is_strict && !table.had_publication(name)) {
            Some(name) => Err(missing_publication(code::UNDEFINED_OBJECT, name)),
            None => Route::of(table, &self.options.publications),
        }
    }

    fn send_rows(&mut self, start: Lsn, rows: &Rows, route: &Route, sink: &mut Sink<'_>) -> Result<(), SqlError> {
        let writer = RowWriter { route, is_binary: self.options.is_binary, settings: sink.settings };
        let mut is_described = false;

        for (index, change) in rows.changes.iter().enumerate() {
            let Some(data) = writer.write(route.select(change)?)? else { continue };
            let lsn = start.of_row(index);
            if !std::mem::replace(&mut is_described, true) {
                self.describe(lsn, &route.target, sink)?;
            }
            self.transaction()?.send(lsn, data, false, sink)?;
        }
        Ok(())
    }

    fn send_truncate(&mut self, lsn: Lsn, truncate: &Truncate, sink: &mut Sink<'_>) -> Result<(), SqlError> {
        let mut relations = Vec::new();
        for table in &truncate.tables {
            if let Some(route) = self.route(table)?.filter(Route::sends_truncate) {
                self.describe(lsn, &route.target, sink)?;
                relations.push(route.target.id);
            }
        }

        if relations.is_empty() {
            return Ok(());
        }
        self.transaction()?.send(lsn, messages::truncate(truncate, &relations), false, sink)
    }

    fn describe(&mut self, lsn: Lsn, relation: &Relation, sink: &mut Sink<'_>) -> Result<(), SqlError> {
        if self.described.get(&relation.id) != Some(relation) {
            for data in messages::description(relation, sink.encoding())? {
                self.transaction()?.send(lsn, data, true, sink)?;
            }
            self.described.insert(relation.id, relation.clone());
        }
        Ok(())
    }
}

impl Plugin for Pgoutput {
    fn is_binary(&self) -> bool {
        true
    }

    fn follow_catalog(&mut self, context: &Context) {
        let names = self.options.publications.iter();
        let missing = Vec::from_iter(names.filter(|name| !publication_exists(name, context)).cloned());

        // Unpublished tables are not recorded, so there may never be a change at which to report it.
        for name in missing.iter().filter(|name| !self.missing.contains(name)) {
            context.session.activity.warn(missing_publication(code::WARNING, name));
        }
        self.missing = missing;
    }

    fn decode(&mut self, event: &Event, context: &Context, out: &mut Vec<Output>) -> Result<(), SqlError> {
        self.format(event, &mut Sink { settings: &context.session.types, out })
    }
}

impl OpenTransaction {
    /// Sends a message, after Begin if it is the first.
    fn send(&mut self, lsn: Lsn, data: Vec<u8>, is_preamble: bool, sink: &mut Sink<'_>) -> Result<(), SqlError> {
        let xid = self.commit.xid;
        if !std::mem::replace(&mut self.is_begin_sent, true) {
            let origin = self.origin.as_deref().map(|origin| messages::origin(origin, sink.encoding())).transpose()?;
            let begin = Output::new(lsn, xid, messages::begin(&self.commit));
            sink.out.push(Output { is_preamble: origin.is_some(), ..begin });
            sink.out.extend(origin.map(|data| Output::new(lsn, xid, data)));
        }
        sink.out.push(Output { is_preamble, ..Output::new(lsn, xid, data) });
        Ok(())
    }

    fn send_message(&mut self, lsn: Lsn, message: &LogicalMessage, sink: &mut Sink<'_>) -> Result<(), SqlError> {
        if !message.is_transactional {
            self.messages.push((lsn, message.clone()));
            return Ok(());
        }
        self.send(lsn, messages::logical_message(message, lsn, sink.encoding())?, false, sink)
    }

    fn end(mut self, sink: &mut Sink<'_>) -> Result<(), SqlError> {
        // A consumer that confirms the last position it has received must not get the message again.
        if let Some((lsn, _)) = self.messages.last_mut().filter(|_| !self.is_begin_sent) {
            *lsn = self.commit.end_lsn;
        }
        for (lsn, message) in &self.messages {
            let data = messages::logical_message(message, *lsn, sink.encoding())?;
            sink.out.push(Output::new(*lsn, 0, data));
        }

        if self.is_begin_sent {
            sink.out.push(Output::new(self.commit.end_lsn, self.commit.xid, messages::commit(&self.commit)));
        }
        Ok(())
    }
}

impl Sink<'_> {
    fn encoding(&self) -> Encoding {
        self.settings.style.encoding
    }
}

fn publication_exists(name: &str, context: &Context) -> bool {
    context.catalog.all::<PublicationDescriptor>(context.session.database_id).any(|known| known.name == name)
}

fn missing_publication(code: &'static str, name: &str) -> SqlError {
    SqlError::new(code, format!("publication \"{name}\" does not exist"))
}

fn no_transaction() -> SqlError {
    SqlError::internal("a slot returned a change outside a transaction")
}
