//! The rows that a transaction has updated or deleted since one of its locking queries began. That query skips them.
//!
//! ```text
//!   DECLARE c … FOR UPDATE ── FETCH: row 1 ── DELETE row 2 ── FETCH: row 3
//! ```
//!
//! An update counts even if it changes no value. A change that is rolled back does not.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use sql_context::memory::{ClientMemory, Hold};
use sql_error::SqlError;

/// The memory of an entry besides its key.
const ENTRY_BYTES: usize = 128;

/// The [`ChangedRows`] of a transaction's unfinished locking queries.
#[derive(Debug, Default)]
pub struct RowWatches(Mutex<Watches>);

#[derive(Debug, Default)]
struct Watches {
    live: Vec<Weak<ChangedRows>>,
    /// The number of changes so far.
    clock: u64,
}

/// The changed rows of some tables. It collects them until it is dropped.
#[derive(Debug)]
pub struct ChangedRows {
    tables: Vec<u32>,
    log: Mutex<Log>,
}

#[derive(Debug)]
struct Log {
    /// The time of each row's first change.
    times: BTreeMap<Bytes, u64>,
    /// The same keys, oldest first.
    order: Vec<Bytes>,
    hold: Hold,
}

impl RowWatches {
    /// Starts to collect the changes to the tables with these OIDs.
    pub fn watch(&self, tables: Vec<u32>, memory: &ClientMemory) -> Arc<ChangedRows> {
        let log = Log { times: BTreeMap::new(), order: Vec::new(), hold: memory.nothing() };
        let changed = Arc::new(ChangedRows { tables, log: Mutex::new(log) });

        let live = &mut self.0.lock().live;
        live.retain(|watch| watch.strong_count() > 0);
        live.push(Arc::downgrade(&changed));
        changed
    }

    /// Records an update or a deletion. Fails with 53200.
    pub(crate) fn note(&self, table: u32, key: &[u8]) -> Result<(), SqlError> {
        let Watches { live, clock } = &mut *self.0.lock();
        *clock += 1;

        for watch in live.iter().filter_map(Weak::upgrade).filter(|watch| watch.tables.contains(&table)) {
            let mut log = watch.log.lock();
            if !log.times.contains_key(key) {
                log.hold.grow(ENTRY_BYTES + key.len())?;
                let key = Bytes::copy_from_slice(key);
                log.times.insert(key.clone(), *clock);
                log.order.push(key);
            }
        }
        Ok(())
    }

    /// The current time, for [`RowWatches::restore`].
    pub(crate) fn mark(&self) -> u64 {
        self.0.lock().clock
    }

    /// Forgets the changes after a mark.
    pub(crate) fn restore(&self, mark: u64) {
        for watch in self.0.lock().live.iter().filter_map(Weak::upgrade) {
            let Log { times, order, .. } = &mut *watch.log.lock();
            while let Some(key) = order.pop_if(|key| times[&*key] > mark) {
                times.remove(&key);
            }
        }
    }
}

impl ChangedRows {
    /// The time of the latest change; 0 if there is none.
    pub(crate) fn latest(&self) -> u64 {
        let log = self.log.lock();
        log.order.last().map_or(0, |key| log.times[key])
    }

    /// Whether one of the rows with these keys has changed.
    pub(crate) fn includes_any(&self, keys: &[Bytes]) -> bool {
        self.included_any_at(keys, u64::MAX)
    }

    /// Whether one of them had changed by this time.
    pub(crate) fn included_any_at(&self, keys: &[Bytes], time: u64) -> bool {
        let log = self.log.lock();
        keys.iter().any(|key| log.times.get(key).is_some_and(|changed| *changed <= time))
    }
}
