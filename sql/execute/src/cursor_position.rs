//! What the statements that change rows know of their session's cursors: on which stored rows each stands.
//!
//! A row is known by its primary key alone, and a key may pass to another row:
//!
//! ```text
//!   DECLARE c … ── FETCH: row 1 ── DELETE row 1 ── INSERT another row 1 ── UPDATE … WHERE CURRENT OF c: must change nothing
//! ```
//!
//! So a cursor is told of each key that a row of its tables has left since it was declared. Where that row was deleted, there is
//! none to change. Where it has got another key it is not followed, as PostgreSQL would, and the statement is refused.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use sql_catalog::{Hierarchy, Table};
use sql_context::Row;
use sql_context::memory::{ClientMemory, Hold};
use sql_error::{SqlError, code};
use sql_types::Datum;

use crate::codec::row_key_of;

/// What is counted for a key that was left, beside its bytes.
const LEFT_KEY_BYTES: usize = 96;

type Target = (Arc<Table>, Option<Arc<Hierarchy>>);

/// The stored rows that the rows of a cursor are made of.
#[derive(Clone, Default)]
pub struct CursorTargets {
    /// Their tables, each with its descendants if those are read too. Behind the columns that the client sees, a row has the
    /// primary key or the locator of each.
    pub tables: Vec<Target>,
    /// They are those that FOR UPDATE locks.
    pub are_locked: bool,
    /// The cursor was created by a Bind message, so its rows carry no keys.
    pub is_portal: bool,
}

/// What has become of the row that had a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Departure {
    Deleted,
    Moved,
}

/// Where a cursor stands.
pub struct CursorPosition {
    name: String,
    /// None once the transaction that declared it is over.
    targets: Option<CursorTargets>,
    state: Mutex<State>,
}

struct State {
    /// The keys of the row at hand, if there is one.
    keys: Option<Row>,
    /// The first departure from each key, and the number of its statement.
    left: BTreeMap<Bytes, (Departure, u64)>,
    /// The number of the statement in hand, and that of the last one which added to `left`.
    statement: u64,
    last_departure: Option<u64>,
    hold: Hold,
}

impl CursorPosition {
    /// On no row. Without targets, that of a cursor which has outlived its transaction.
    pub fn new(name: &str, targets: Option<CursorTargets>, memory: &ClientMemory) -> Arc<Self> {
        let state =
            State { keys: None, left: BTreeMap::new(), statement: 0, last_departure: None, hold: memory.nothing() };
        Arc::new(CursorPosition { name: name.to_owned(), targets, state: Mutex::new(state) })
    }

    /// The cursor of this name.
    ///
    /// # Errors
    /// 34000.
    pub(crate) fn find<'a>(all: &'a [Arc<Self>], name: &str) -> Result<&'a Self, SqlError> {
        all.iter().map(Arc::as_ref).find(|cursor| cursor.name == name).ok_or_else(|| SqlError::no_cursor(name))
    }

    /// It has come to a row with these keys, or to none.
    pub fn move_to(&self, keys: Option<&[Datum]>) {
        self.state.lock().keys = keys.map(<[Datum]>::to_vec);
    }

    /// The statement of this number comes next: what it and later ones had written is undone.
    pub fn go_back_to(&self, statement: u64) {
        let mut state = self.state.lock();
        state.statement = statement;
        if state.last_departure >= Some(statement) {
            state.left.retain(|_, (_, number)| *number < statement);
            state.last_departure = state.left.values().map(|(_, number)| *number).max();
        }
    }

    /// A row of a table leaves its key.
    ///
    /// # Errors
    /// 53200.
    pub(crate) fn note(&self, table: &Table, key: &Bytes, departure: Departure) -> Result<(), SqlError> {
        if !self
            .targets
            .iter()
            .flat_map(|targets| &targets.tables)
            .any(|(root, hierarchy)| includes(root, hierarchy.as_deref(), table))
        {
            return Ok(());
        }
        let state = &mut *self.state.lock();
        if !state.left.contains_key(key) {
            state.hold.grow(LEFT_KEY_BYTES + key.len())?;
            // A copy, as the key may be a part of a whole page.
            state.left.insert(Bytes::copy_from_slice(key), (departure, state.statement));
            state.last_departure = Some(state.statement);
        }
        Ok(())
    }

    /// The primary key or the locator of the row that it stands on; none if that row was deleted, or is in a relative of
    /// the table that the statement does not change.
    ///
    /// # Errors
    /// 24000 unless it stands on just one row of the table; 0A000 if that has got another key.
    pub(crate) fn key_in(&self, table: &Table, changed: Option<&Hierarchy>) -> Result<Option<Row>, SqlError> {
        let invalid =
            |what: &str| SqlError::new(code::INVALID_CURSOR_STATE, format!("cursor \"{}\" {what}", self.name));
        let CursorTargets { tables, are_locked, is_portal } =
            self.targets.as_ref().ok_or_else(|| invalid("is held from a previous transaction"))?;
        if *is_portal {
            return Err(SqlError::unsupported("WHERE CURRENT OF a protocol-level portal").hint("Use DECLARE."));
        }
        // A table that was truncated or rewritten has none of the rows that the cursor has read.
        let is_it = |place: &usize| includes(&tables[*place].0, tables[*place].1.as_deref(), table);
        let place = match ((0..tables.len()).filter(is_it).collect::<Vec<_>>().as_slice(), are_locked) {
            ([place], _) => Ok(*place),
            ([], false) => Err("is not a simply updatable scan of"),
            ([], true) => Err("does not have a FOR UPDATE/SHARE reference to"),
            _ => Err("has multiple FOR UPDATE/SHARE references to"),
        };
        let place = place.map_err(|what| invalid(&format!("{what} table \"{}\"", table.name)))?;
        let state = self.state.lock();
        let keys = state.keys.as_ref().ok_or_else(|| invalid("is not positioned on a row"))?;
        let width = |(table, hierarchy): &Target| {
            hierarchy.as_ref().map_or(table.primary_positions.len(), |hierarchy| hierarchy.locator_types.len())
        };
        let values = &keys[tables[..place].iter().map(width).sum::<usize>()..][..width(&tables[place])];
        let (stored_in, key) = match &tables[place] {
            (_, Some(hierarchy)) => hierarchy.locate(values)?,
            (own, None) => (own, values.to_vec()),
        };

        match state.left.get(&row_key_of(stored_in, key.iter().cloned())?) {
            _ if !includes(table, changed, stored_in) => Ok(None),
            None if let Some(changed) = changed => Ok(Some(changed.locator(changed.member(stored_in.id)?, key))),
            None => Ok(Some(key)),
            Some((Departure::Deleted, _)) => Ok(None),
            Some((Departure::Moved, _)) => {
                Err(SqlError::unsupported("WHERE CURRENT OF a row whose primary key has changed"))
            }
        }
    }
}

/// Whether a table is `root` or in its hierarchy, and has not been truncated or rewritten since.
fn includes(root: &Table, hierarchy: Option<&Hierarchy>, table: &Table) -> bool {
    let is_it = |other: &Table| other.id == table.id && other.primary.index_id == table.primary.index_id;
    is_it(root) || hierarchy.is_some_and(|hierarchy| hierarchy.tables().any(|other| is_it(other)))
}
