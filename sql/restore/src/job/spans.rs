//! The zones and ranges of a restore's spans, while no descriptor names them.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use sql_backup::Node;
use sql_catalog::provisional_zones::{self, IndexZones};
use sql_catalog::{Catalog, dropped};
use sql_error::{SqlError, code};
use sql_jobs::Job;
use txn::{ScanRequest, Span, Timestamp, TxnOptions};

use super::attempt::Attempt;
use super::state::RestorePayload;
use crate::request::SKIP_LOCALITIES;

/// How long the spans of a canceled restore must stay empty.
const SETTLE_TIME: Duration = Duration::from_secs(3);

/// Gives the spans their final zones. If those forbid some nodes, waits until the ranges have left them.
pub(super) async fn place(attempt: &Attempt<'_>) -> Result<(), SqlError> {
    let Attempt { node, job, payload, plan, .. } = attempt;
    let mut spans = Vec::new();
    let mut confined = Vec::new();
    for table in &plan.tables {
        let Some(zones) = plan.catalog.zones_of(&table.new) else { continue };
        spans.extend(zones.of_table());
        if zones.is_confined() && !payload.request.has(SKIP_LOCALITIES) {
            let indexes = table.new.all_indexes().map(|index| (index.index_id, zones.of_index(index)));
            confined.push((table.new.id, IndexZones::from_iter(indexes)));
        }
    }

    let transaction = node.database.begin(TxnOptions::default())?;
    provisional_zones::write_owned(&transaction, payload.first_id, spans).await?;
    job.checkpoint_in(&transaction, |progress| "loading".clone_into(&mut progress.phase)).await?;
    transaction.commit().await?;

    if let Some(warning) = sql_schema::wait_for_placement(&node.database, &*node.cluster, &confined).await? {
        tracing::warn!(%warning, job = %job.id(), "a restore cannot keep rows within their constraints");
    }
    Ok(())
}

/// Lets the ranges of the load merge again, and gives each bucket of a hash-sharded index its range.
pub(super) async fn settle_splits(attempt: &Attempt<'_>) -> Result<(), SqlError> {
    let Some(span) = attempt.payload.span() else { return Ok(()) };
    attempt.node.cluster.unsplit(span.start, span.end).await?;

    for table in &attempt.plan.tables {
        let indexes = table.new.all_indexes();
        let buckets = Vec::from_iter(indexes.flat_map(|index| table.new.keys(index).bucket_prefixes().split_off(1)));
        for prefix in buckets.into_iter().rev() {
            attempt.node.cluster.split_at(prefix.into()).await?;
        }
    }
    Ok(())
}

/// Removes the rows, splits and zones of a restore that did not publish.
pub(super) fn discard(node: Arc<Node>, job: &Job) -> BoxFuture<'_, Result<(), SqlError>> {
    Box::pin(async move {
        let payload: RestorePayload = job.payload()?;
        let Some(span) = payload.span() else { return Ok(()) };
        clear(&node, job, &span).await?;
        node.cluster.unsplit(span.start, span.end).await?;

        // A node that was cut off may still write. Dropped indexes are cleared again later, and then refuse such old writes.
        let transaction = node.database.begin(TxnOptions::default())?;
        let without_zones = Catalog::default();
        for (table_id, index_id) in &payload.indexes {
            dropped::record(&transaction, &without_zones, *table_id, *index_id).await?;
        }
        provisional_zones::write_owned(&transaction, payload.first_id, Vec::new()).await?;
        job.verify(&transaction).await?;
        Ok(transaction.commit().await.map(drop)?)
    })
}

/// An attempt that fails waits for its tasks. A canceled one is dropped, and its last batches may land after a clearing.
async fn clear(node: &Node, job: &Job, span: &Span) -> Result<(), SqlError> {
    let has_failed = node.jobs.get(job.id()).await?.error().is_some_and(|error| error.code != code::QUERY_CANCELED);
    loop {
        node.database.clear_span(span.clone(), Timestamp::MIN).await?;
        // The first claim has no predecessor.
        if !has_failed && job.epoch() > 1 {
            tokio::time::sleep(SETTLE_TIME).await;
        }
        if is_empty(node, span).await? {
            return Ok(());
        }
    }
}

async fn is_empty(node: &Node, span: &Span) -> Result<bool, SqlError> {
    let transaction = node.database.begin(TxnOptions::default())?;
    let mut next = Some(ScanRequest { max_rows: 1, ..ScanRequest::over(span.start.clone(), span.end.clone()) });
    while let Some(request) = next {
        let page = transaction.scan(&request).await?;
        if !page.rows.is_empty() {
            return Ok(false);
        }
        next = page.resume.map(|rest| request.resumed(rest));
    }
    Ok(true)
}
