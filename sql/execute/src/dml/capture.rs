//! Appends the changes of recorded tables to their transaction's change record, for replication slots and changefeeds.
//!
//! ```text
//!   writer ─▶ Recording::of(table) ─┬─ none: no slot needs the table
//!                                   └─ rows as text, row filter outcomes ─▶ Entry ─▶ Recorder::append
//! ```
//!
//! Invariant (`change_commits_with_row`): a change is recorded exactly when its write commits. The entry is a write of the
//! same transaction, so whatever undoes the row undoes it too. It is appended before any user code runs after the row.
//!
//! Entries are in the order of the writes, so a consumer that applies them one by one violates no unique constraint. Updates
//! that exchange unique keys are written in two steps, and are recorded that way: all deletes, then all inserts.
//!
//! Schema changes, restores and template copies do not use the writer, so they record nothing.

mod description;
mod filter;

use std::sync::Arc;

use bytes::Bytes;
use sql_catalog::{ANY_TABLE, LockMode, Table, TableUse};
use sql_changes::{Entry, RecordedTable, RowChange, Rows, Truncate, Tuple};
use sql_context::cpu::TimeSlice;
use sql_context::interrupt::guarded;
use sql_context::{SessionBase, SessionView};
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_types::{Datum, TypeSettings, format_text};

use self::filter::RowFilter;
use crate::Running;

/// The table use of a statement whose changes may be recorded, but that holds ROW EXCLUSIVE on no table. It makes the creation
/// of a slot wait for the statement's transaction (`slot_starts_at_snapshot`).
pub const RECORDED_WRITE: TableUse = (ANY_TABLE, LockMode::RowExclusive);

/// An entry is appended once its rows have this size.
const ENTRY_BYTES: usize = 64 << 10;

/// How the changes of one table are recorded. It is cached with its catalog snapshot, so it must not refer to that.
pub(crate) struct Recording {
    table: Arc<Table>,
    description: RecordedTable,
    /// The description as [`Rows::table`].
    encoded: Bytes,
    columns: Vec<RecordedColumn>,
    filters: Vec<RowFilter>,
    /// The region of its entries in a multi-region database, unless each row has its own.
    region: Option<String>,
    /// The text of some value may contain the name of an object, as that of a `regclass` does.
    prints_names: bool,
}

struct RecordedColumn {
    /// Its position in the table's rows.
    position: usize,
    /// Whether old rows have it.
    is_key: bool,
}

/// The change of one row.
#[derive(Clone, Copy)]
pub(super) struct Change<'r> {
    pub old: Option<&'r [Datum]>,
    pub new: Option<&'r [Datum]>,
    /// See [`RowChange::is_half_of_update`].
    pub is_half_of_update: bool,
}

impl<'r> Change<'r> {
    pub fn insert(row: &'r [Datum]) -> Self {
        Change { old: None, new: Some(row), is_half_of_update: false }
    }

    pub fn delete(row: &'r [Datum]) -> Self {
        Change { old: Some(row), new: None, is_half_of_update: false }
    }

    pub fn update(old: &'r [Datum], new: &'r [Datum]) -> Self {
        Change { old: Some(old), new: Some(new), is_half_of_update: false }
    }

    /// Marks a delete or an insert as one step of an update.
    pub fn as_half(self) -> Self {
        Change { is_half_of_update: true, ..self }
    }
}

impl Recording {
    /// `None` unless the statement's catalog has a slot that needs the table.
    fn of(running: &Running, table: &Arc<Table>) -> Result<Option<Arc<Self>>, SqlError> {
        let database = running.catalog.database_by_id(running.view.database_id);
        let Some(database) = database.filter(|database| !database.captures.is_empty()) else { return Ok(None) };

        let describe = || description::describe(running, table, &database.captures).map(|own| own.map(Arc::new));
        Ok(Option::clone(&*running.catalog.derived(table, describe)?))
    }

    /// Whether a slot needs the table. If that cannot be decided, the write will fail.
    pub fn is_needed(running: &Running, table: &Arc<Table>) -> bool {
        !matches!(Self::of(running, table), Ok(None))
    }

    async fn append(&self, running: &Running, changes: Vec<Change<'_>>) -> Result<(), SqlError> {
        let session = canonical_view(running, self.prints_names);
        let context = FunctionContext { catalog: &running.catalog, session: &session };
        let region_position = self.table.region_position();
        let region_of = |change: &Change<'_>| match change.new.or(change.old).zip(region_position) {
            Some((row, at)) => self.table.regions.iter().position(|region| region.value == row[at]),
            None => None,
        };

        let (mut text, mut slice) = (String::new(), TimeSlice::begin());
        let (mut rows, mut bytes) = (Vec::new(), 0);
        for (at, change) in changes.iter().enumerate() {
            let row = self.encode(change, context, &mut text)?;
            bytes += row.old.iter().chain(&row.new).map(Bytes::len).sum::<usize>() + size_of::<RowChange>();
            rows.push(row);

            let region = region_of(change);
            if bytes >= ENTRY_BYTES || changes.get(at + 1).is_none_or(|next| region_of(next) != region) {
                let entry = Entry::Rows(Rows { table: self.encoded.clone(), changes: std::mem::take(&mut rows) });
                let region = region.map(|at| self.table.regions[at].name.as_str()).or(self.region.as_deref());
                append(running, region, &entry).await?;
                bytes = 0;
            }
            slice.give_way().await;
        }
        Ok(())
    }

    fn encode(
        &self,
        change: &Change<'_>,
        context: FunctionContext<'_>,
        text: &mut String,
    ) -> Result<RowChange, SqlError> {
        let settings = &context.session.types;
        let old = change.old.map(|row| self.tuple(row, true, settings, text)).transpose()?;
        let new = change.new.map(|row| self.tuple(row, false, settings, text)).transpose()?;

        let mut rejections = Vec::new();
        for filter in &self.filters {
            rejections.extend(filter.test(change.old, change.new, context)?);
        }
        Ok(RowChange { old, new, is_half_of_update: change.is_half_of_update, rejections })
    }

    /// `text` is a buffer to reuse.
    fn tuple(
        &self,
        row: &[Datum],
        is_old: bool,
        settings: &TypeSettings,
        text: &mut String,
    ) -> Result<Bytes, SqlError> {
        guarded(|| {
            let mut tuple = Vec::with_capacity(16 * self.columns.len());
            for RecordedColumn { position, is_key } in &self.columns {
                let (column, value) = (&self.table.columns[*position], &row[*position]);
                let is_present = !value.is_null() && (*is_key || !is_old);
                if is_present {
                    text.clear();
                    format_text(value, column.ty, column.typmod, settings, text);
                }
                Tuple::push(&mut tuple, is_present.then_some(text.as_bytes()));
            }
            Ok(Bytes::from(tuple))
        })
    }
}

/// Records changes in their order, if a slot needs the table. REQUIRES: the rows have all their out-of-line values.
pub(super) async fn record<'r>(
    running: &Running,
    table: &Arc<Table>,
    changes: impl Iterator<Item = Change<'r>>,
) -> Result<(), SqlError> {
    match Recording::of(running, table)? {
        Some(recording) => Box::pin(recording.append(running, changes.collect())).await,
        None => Ok(()),
    }
}

/// A table's description and the tuples of some of its rows, as a change record would have them. It writes nothing.
///
/// # Errors
/// XX000 unless a slot needs the table.
pub fn as_recorded(
    running: &Running,
    table: &Arc<Table>,
    rows: &[Vec<Datum>],
) -> Result<(RecordedTable, Vec<Bytes>), SqlError> {
    let unrecorded = || SqlError::internal(format!("the changes of \"{}\" are not recorded", table.name));
    let recording = Recording::of(running, table)?.ok_or_else(unrecorded)?;

    let (session, mut text) = (canonical_view(running, recording.prints_names), String::new());
    let tuples = rows.iter().map(|row| recording.tuple(row, false, &session.types, &mut text));
    Ok((recording.description.clone(), tuples.collect::<Result<_, _>>()?))
}

/// Records that the tables with these OIDs were truncated together.
///
/// # Errors
/// As any write.
pub async fn record_truncate(
    running: &Running,
    ids: &[u32],
    cascades: bool,
    restarts_identity: bool,
) -> Result<(), SqlError> {
    let mut recordings = Vec::new();
    for table in ids.iter().filter_map(|id| running.catalog.table(*id)) {
        recordings.extend(Recording::of(running, table)?);
    }
    let Some(first) = recordings.first() else { return Ok(()) };

    let tables = recordings.iter().map(|recording| recording.description.clone()).collect();
    append(running, first.region.as_deref(), &Entry::Truncate(Truncate { tables, cascades, restarts_identity })).await
}

async fn append(running: &Running, region: Option<&str>, entry: &Entry) -> Result<(), SqlError> {
    running.resources.recorder.append(&running.transaction, running.view.database_id, region, entry).await
}

/// The session with UTC and the default styles. If it `prints_names`, it qualifies all those outside `pg_catalog`.
fn canonical_view(running: &Running, prints_names: bool) -> Arc<SessionView> {
    let types = TypeSettings {
        user_types: running.catalog.user_types().clone(),
        folding: running.view.types.folding,
        ..TypeSettings::default()
    };
    if !prints_names {
        return Arc::new(SessionView { base: running.view.base.clone(), types });
    }

    let base = Arc::new(SessionBase { search_path: Vec::new(), ..SessionBase::clone(&running.view.base) });
    sql_catalog::pg_catalog::Context::with_names(running.catalog.clone(), SessionView { base, types }).session
}
