//! Turns the events of a slot into messages. The slot also has the changes that were recorded for other consumers.

use std::collections::BTreeMap;

use bytes::Bytes;
use sql_changes::{Entry, Lsn, RecordedTable, Rows, Truncate};
use sql_error::SqlError;
use sql_slots::{Event, Reader};
use txn::Database;

use crate::definition::Definition;
use crate::delivery::Delivery;
use crate::envelope::{self, Encoder, Source};

/// Bounds the cache of encoders, to which every schema change adds.
const ENCODERS_MAX: usize = 256;

/// Runs until an error, or until it is dropped.
pub(crate) async fn run(
    database: &Database,
    definition: &Definition,
    mut reader: Reader,
    delivery: &mut Delivery<'_>,
) -> Result<(), SqlError> {
    let mut stream =
        Stream { targets: definition.table_ids(), database_name: &definition.database_name, encoders: BTreeMap::new() };
    let mut source = Source { lsn: 0, xid: None, commit_ns: 0, read_ns: 0 };

    loop {
        let event = reader.next().await?;
        let is_idle = event.is_none();
        match event {
            Some(Event::Begin(commit)) => (source.xid, source.commit_ns) = (Some(commit.xid), commit.timestamp.wall_ns),
            Some(Event::Entry { lsn, entry, .. }) => {
                source = Source { lsn: lsn.0, read_ns: database.now()?.wall_ns, ..source };
                match entry {
                    Entry::Rows(rows) => stream.rows(&rows, source, delivery).await?,
                    Entry::Truncate(truncate) => stream.truncate(&truncate, source, delivery)?,
                    Entry::Message(_) => {}
                }
            }
            Some(Event::Commit(commit)) => pass(delivery, commit.end_lsn, commit.timestamp.wall_ns),
            None => pass(delivery, reader.position(), reader.resolved().wall_ns),
        }

        delivery.advance(is_idle).await?;
        if is_idle {
            reader.wait().await;
        }
    }
}

/// Notes that all messages before an LSN and a time have been produced.
fn pass(delivery: &mut Delivery<'_>, lsn: Lsn, wall_ns: u64) {
    let position = &mut delivery.position;
    position.resume_lsn = position.resume_lsn.max(lsn.0);
    position.high_water_ns = position.high_water_ns.max(Some(wall_ns));
}

struct Stream<'a> {
    targets: Vec<u32>,
    database_name: &'a str,
    /// By encoded [`RecordedTable`]. `None` for a table of another consumer.
    encoders: BTreeMap<Bytes, Option<Encoder>>,
}

impl Stream<'_> {
    async fn rows(&mut self, rows: &Rows, first: Source, delivery: &mut Delivery<'_>) -> Result<(), SqlError> {
        if !self.encoders.contains_key(&rows.table) {
            if self.encoders.len() == ENCODERS_MAX {
                self.encoders.clear();
            }
            let encoder = Encoder::new(&RecordedTable::from_bytes(&rows.table)?, &self.targets, self.database_name);
            // The copy does not keep the rest of the record alive.
            self.encoders.insert(Bytes::copy_from_slice(&rows.table), encoder);
        }
        let Some(encoder) = &self.encoders[&rows.table] else { return Ok(()) };

        for (index, change) in rows.changes.iter().enumerate() {
            let source = Source { lsn: Lsn(first.lsn).of_row(index).0, ..first };
            if source.lsn <= delivery.position.change_lsn {
                continue;
            }

            let messages = encoder.row(&mut delivery.lines, source, change.old.as_deref(), change.new.as_deref())?;
            delivery.position.messages += messages;
            delivery.position.change_lsn = source.lsn;
            delivery.advance(false).await?;
        }
        Ok(())
    }

    fn truncate(&self, truncate: &Truncate, source: Source, delivery: &mut Delivery<'_>) -> Result<(), SqlError> {
        if source.lsn <= delivery.position.change_lsn {
            return Ok(());
        }

        for encoder in envelope::truncated(truncate, &self.targets, self.database_name) {
            encoder.truncate(&mut delivery.lines, source)?;
            delivery.position.messages += 1;
        }
        delivery.position.change_lsn = source.lsn;
        Ok(())
    }
}
