//! The first copy of tables, at the snapshot of a temporary slot.
//!
//! A table is one COPY and one transaction, which also stores the slot's LSN. An interrupted copy therefore leaves
//! nothing to delete, and starts again at a newer snapshot. A large COPY into an empty table is a bulk load.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::Mutex;
use sql_catalog::{Catalog, Table};
use sql_error::{SqlError, code};
use sql_subscribe_state::{Progress, TablePhase, TableState};
use sql_upstream::{Connection, NewSlot, RemoteTable, quote_identifier, quote_literal};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::claim::{Claim, Record};
use crate::host::{Purpose, Statement};
use crate::published::{PublishedTable, published_tables};
use crate::target::LocalTable;

/// The tables that are copied at once. Each takes one of the publisher's `max_wal_senders`.
const WORKERS: usize = 4;

/// Rows are gathered into pieces of this size.
const PIECE_BYTES: usize = 256 << 10;

/// How often a copy stores its row count.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

const BEGIN: &str = "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ";

/// The work that the workers share.
struct Copies {
    claim: Arc<Claim>,
    /// The snapshot's name, and the LSN at which it was taken.
    snapshot: String,
    lsn: u64,
    queue: Mutex<VecDeque<TableCopy>>,
}

/// The two statements that copy a table.
struct TableCopy {
    local: LocalTable,
    published: PublishedTable,
    /// The quoted names of the columns.
    columns: String,
}

/// A task that ends with the job's attempt.
struct Worker(JoinHandle<Result<(), SqlError>>);

impl Drop for Worker {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Copies tables. After an error, the other workers still finish theirs.
pub(crate) async fn copy_tables(
    claim: &Arc<Claim>,
    mut connection: Connection,
    catalog: &Catalog,
    tables: Vec<Arc<Table>>,
) -> Result<(), SqlError> {
    let subscription = &claim.subscription;
    connection.query(BEGIN).await?;

    // Slots are named per cluster, and other subscribers may have the same OID.
    let name = format!("pg_{}_copy_{}", subscription.id, claim.database.now()?.wall_ns);
    let slot = NewSlot { name: &name, is_temporary: true, uses_snapshot: true, fails_over: false };
    let lsn = connection.create_slot(slot).await?;
    let exported =
        connection.query("SELECT pg_catalog.pg_export_snapshot()").await?.into_iter().flatten().flatten().next();
    let snapshot = exported.ok_or_else(|| SqlError::new(code::DATA_EXCEPTION, "the publisher exported no snapshot"))?;

    let mut published = published_tables(&mut connection, &subscription.publications).await?;
    let plan = |table| plan_copy(claim, catalog, table, &mut published);
    let queue = tables.into_iter().map(plan).collect::<Result<VecDeque<_>, _>>()?;
    let count = queue.len().min(WORKERS);
    let copies = Arc::new(Copies { claim: claim.clone(), snapshot, lsn, queue: Mutex::new(queue) });

    let spawn = |_| Worker(claim.database.tasks().spawn("copy tables", copies.clone().work()));
    let mut result = Ok(());
    for mut worker in Vec::from_iter((0..count).map(spawn)) {
        result = result.and((&mut worker.0).await.unwrap_or_else(|error| Err(SqlError::internal(error))));
    }
    connection.close().await;

    result
}

fn plan_copy(
    claim: &Claim,
    catalog: &Catalog,
    table: Arc<Table>,
    published: &mut BTreeMap<RemoteTable, PublishedTable>,
) -> Result<TableCopy, SqlError> {
    let schema = catalog.schema_by_id(table.schema_id).map(|schema| schema.name.clone()).unwrap_or_default();
    let remote = RemoteTable { schema, name: table.name.clone() };
    let local = LocalTable::new(catalog, &claim.subscription, table)?;
    let Some(published) = published.remove(&remote) else {
        let message = format!("table \"{}.{}\" is no longer published", remote.schema, remote.name);
        return Err(
            SqlError::new(code::UNDEFINED_TABLE, message).hint("Run ALTER SUBSCRIPTION ... REFRESH PUBLICATION.")
        );
    };

    let mut columns = local.columns(&Vec::from_iter(published.columns.iter().map(String::as_str)))?;
    columns.retain(|column| column.generated.is_none());
    columns.sort_by_key(|column| column.id);
    let columns = Vec::from_iter(columns.iter().map(|column| quote_identifier(&column.name))).join(", ");
    Ok(TableCopy { local, published, columns })
}

impl Copies {
    async fn work(self: Arc<Self>) -> Result<(), SqlError> {
        let mut connection = self.claim.host.connect(&self.claim.subscription).await?;
        // Policies would hide rows from the copy, but not from the stream.
        connection.query("SET row_security = off").await?;

        while let Some(table) = self.take_table() {
            let copied = Box::pin(self.copy(&mut connection, &table)).await;
            copied.map_err(|error| error.context(format!("first copy of table {}", table.local.name)))?;
        }
        connection.close().await;
        Ok(())
    }

    fn take_table(&self) -> Option<TableCopy> {
        self.queue.lock().pop_front()
    }

    async fn copy(&self, connection: &mut Connection, table: &TableCopy) -> Result<(), SqlError> {
        let TableCopy { local, published, columns } = table;
        let mut state = TableState::new(TablePhase::Copying);
        self.report(local, &state).await?;

        connection.query(BEGIN).await?;
        connection.query(&format!("SET TRANSACTION SNAPSHOT {}", quote_literal(&self.snapshot))).await?;
        let mut rows = connection.copy_out(&published.copy_statement(columns)).await?;

        let mut session = self.claim.host.open(&self.claim.subscription, Purpose::Utility)?;
        let list = if columns.is_empty() { String::new() } else { format!("({columns})") };
        session.begin_copy(Statement::plain(format!("COPY {} {list} FROM STDIN", local.name), local.role)).await?;

        let (mut piece, mut reported) = (BytesMut::new(), Instant::now());
        while let Some(data) = rows.next().await? {
            // Unlike PostgreSQL, COPY FROM would skip this character as a byte order mark.
            if state.bytes_copied == 0 && data.starts_with("\u{feff}".as_bytes()) {
                piece.extend_from_slice(b"\\");
            }

            // The text format escapes the newlines of values.
            state.rows_copied += data.iter().filter(|byte| **byte == b'\n').count() as u64;
            state.bytes_copied += data.len() as u64;
            piece.extend_from_slice(&data);
            if piece.len() < PIECE_BYTES {
                continue;
            }

            session.write_copy(piece.split().freeze()).await?;
            if reported.elapsed() >= REPORT_INTERVAL {
                self.report(local, &state).await?;
                reported = Instant::now();
            }
        }
        session.write_copy(piece.freeze()).await?;
        published.check_not_rewritten(connection).await?;
        connection.query("COMMIT").await?;
        session.finish_copy().await?;

        let state = TableState { phase: TablePhase::Copied, copy_lsn: Some(self.lsn), ..state };
        let record = Record { phase: "copying", tables: &BTreeMap::from([(local.table.id, state)]), progress: &|_| {} };
        let transaction = session.transaction().await?;
        self.claim.record_in(&transaction, &record).await?;
        session.commit(self.lsn).await
    }

    /// Stores how far a copy is. Only the loss of the claim is worth giving that copy up.
    async fn report(&self, local: &LocalTable, state: &TableState) -> Result<(), SqlError> {
        let tables = BTreeMap::from([(local.table.id, state.clone())]);
        let end_outage = |progress: &mut Progress| drop(progress.failure.take_if(|failure| !failure.needs_operator));
        match self.claim.record(&Record { phase: "copying", tables: &tables, progress: &end_outage }).await {
            Err(error) if error.code == code::ADMIN_SHUTDOWN => Err(error),
            _ => Ok(()),
        }
    }
}
