//! Sends the rows that the tables had at the slot's snapshot, in key order, under the job's protected timestamp.

use std::sync::Arc;

use bytes::Bytes;
use sql_backup::{Node, catalog_at};
use sql_catalog::{Catalog, Table};
use sql_error::SqlError;
use sql_execute::codec::decode_row;
use sql_execute::detached::{DetachedOptions, DetachedSessions};
use sql_execute::dml::capture::as_recorded;
use sql_execute::large_values::PageLoader;
use txn::{ReadKind, ScanRequest, Span, Timestamp, TxnOptions};

use crate::definition::Definition;
use crate::delivery::Delivery;
use crate::envelope::{Encoder, Source};
use crate::state::Start;

/// Pages of this size count as bulk work in admission control.
const PAGE_BYTES: u64 = 256 << 10;

/// The spans that the scan reads.
pub(crate) async fn spans(node: &Node, definition: &Definition, snapshot: Timestamp) -> Result<Vec<Span>, SqlError> {
    let catalog = catalog_at(&node.database, snapshot).await?;
    let spans = stored_tables(&catalog, definition).into_iter().map(|table| table.span());
    Ok(spans.chain([sql_catalog::descriptor_span()]).map(|(start, end)| Span { start, end }).collect())
}

/// Continues from the delivery's position. Its last batch may still be open afterwards.
pub(crate) async fn run(
    node: &Node,
    sessions: &dyn DetachedSessions,
    definition: &Definition,
    start: &Start,
    delivery: &mut Delivery<'_>,
) -> Result<(), SqlError> {
    let catalog = Arc::new(catalog_at(&node.database, start.snapshot()).await?);
    let mut scan = Scan { node, sessions, definition, start, catalog: catalog.clone(), loader: PageLoader::default() };

    for table in stored_tables(&catalog, definition) {
        let (first, end) = table.index_span(&table.primary);
        let resumed = Bytes::from(delivery.position.scan_key.clone().unwrap_or_default());
        let mut rest = Some(Span { start: first.max(resumed), end }).filter(|span| span.start < span.end);

        while let Some(span) = rest {
            let page = Box::pin(scan.read(table, span)).await?;
            let source =
                Source { lsn: start.lsn, xid: None, commit_ns: start.wall_ns, read_ns: node.database.now()?.wall_ns };
            for (key, tuple) in page.rows {
                delivery.position.messages += page.encoder.row(&mut delivery.lines, source, None, Some(&tuple))?;
                delivery.position.scan_key = Some([&key[..], &[0]].concat());
                delivery.advance(false).await?;
            }
            rest = page.rest;
        }
    }
    Ok(())
}

/// The tables and partitions that hold the rows, each once, in key order.
fn stored_tables<'c>(catalog: &'c Catalog, definition: &Definition) -> Vec<&'c Arc<Table>> {
    let mut tables = Vec::from_iter(definition.tables.iter().flat_map(|(id, _)| catalog.with_partitions(*id)));
    tables.retain(|table| !table.is_partitioned());
    tables.sort_by_key(|table| table.span().0);
    tables.dedup_by_key(|table| table.id);
    tables
}

struct Scan<'a> {
    node: &'a Node,
    sessions: &'a dyn DetachedSessions,
    definition: &'a Definition,
    start: &'a Start,
    /// As of the snapshot.
    catalog: Arc<Catalog>,
    loader: PageLoader,
}

struct Page {
    encoder: Encoder,
    /// Keys and recorded tuples.
    rows: Vec<(Bytes, Bytes)>,
    rest: Option<Span>,
}

impl Scan<'_> {
    /// Each page has its own session, so that none holds back garbage collection while the sink is down.
    async fn read(&mut self, table: &Arc<Table>, span: Span) -> Result<Page, SqlError> {
        let options = TxnOptions { as_of: Some(self.start.snapshot()), ..TxnOptions::default() };
        let transaction = self.node.database.begin(options)?;
        let request = ScanRequest {
            max_bytes: PAGE_BYTES,
            kind: ReadKind::Unverified,
            ..ScanRequest::over(span.start, span.end)
        };
        let stored = self.loader.scan(&transaction, &request, &|id| table.codec.has_column(id)).await?;
        let rows = stored.rows.iter().map(|row| decode_row(table, &row.value)).collect::<Result<Vec<_>, _>>()?;

        // The session only prints values, so its role does not matter.
        let (catalog, database_id) = (self.catalog.clone(), self.definition.database);
        let options = DetachedOptions { transaction, catalog, database_id, role: table.owner, settings: Vec::new() };
        let mut session = self.sessions.open(options).await?;
        session.rely_on_job_protection();
        let (description, tuples) = as_recorded(&session.running(), table, &rows)?;

        let encoder = Encoder::new(&description, &self.definition.table_ids(), &self.definition.database_name);
        Ok(Page {
            encoder: encoder.ok_or_else(|| SqlError::internal("a changefeed scans a table that it does not name"))?,
            rows: stored.rows.into_iter().map(|row| row.key).zip(tuples).collect(),
            rest: stored.resume,
        })
    }
}
