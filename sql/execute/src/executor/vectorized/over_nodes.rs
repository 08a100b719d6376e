//! A plan of DataFusion's that is run by [flows](crate::executor::flow), if it can be.

use std::time::Duration;

use arrow::array::RecordBatch;
use sql_bind::tree::{Node, Rel};
use sql_context::apart::Items;

use super::lower::{Lowering, outline};
use crate::executor::flow::{self, Outcome, Placement};
use crate::executor::{Execution, Result, aside_async, distributed, identity};

/// Where the plan for an operator would run, if not at the gateway alone.
pub(super) async fn place<'p>(rel: &'p Rel, run: &mut Execution<'p>) -> Option<Placement<'p>> {
    let (operators, leaves) = outline(rel, run.plan);
    Placement::of(&operators, &leaves, run).await
}

/// All rows of an operator, in batches that other threads have made; `None` where the gateway has to compute them by itself, from the beginning.
pub(super) async fn execute<'p>(rel: &'p Rel, run: &mut Execution<'p>) -> Result<Option<Items<RecordBatch>>> {
    let Some(mut placement) = place(rel, run).await else { return Ok(None) };
    let Ok((plan, mut leaves)) = Lowering::new(run).over_nodes(rel, &mut placement) else { return Ok(None) };
    let Placement { spec, scans } = placement;
    let (running, account, spans) = (run.running, run.account.clone(), spec.spans());
    let (account, mut error, mut failure) = (account.as_deref(), None, None);
    let work = async |transaction| {
        let flows = running.resources.apart.run(flow::execute(spec, plan, transaction, running.clone()));
        // An error of the gateway's own leaves is the statement's.
        let outcome = leaves.feed(flows, account, run).await.map_err(|own| error = Some(own)).ok()?;
        let mut outcome = outcome.map_err(|why| failure = Some(why.to_string())).ok()?;
        let outputs = outcome.reports.iter_mut().map(|report| std::mem::take(&mut report.transaction)).collect();
        Some((outcome, outputs))
    };
    let outcome = running.transaction.delegate(&spans, work).await;
    error.map_or(Ok(()), Err)?;
    let Some(outcome) = outcome? else {
        let why = failure.unwrap_or_else(|| "its transaction has moved on".to_owned());
        tracing::debug!(why, "a query is run again by its gateway alone");
        run.flow_failure = Some((shown(rel), why));
        return Ok(None);
    };
    for span in &outcome.misplaced {
        aside_async(account, distributed::relearn(span.clone(), running)).await?;
    }
    count(&outcome, rel, &scans, run);
    Ok(Some(outcome.batches))
}

/// The operator as part of which EXPLAIN tells of this one.
fn shown(mut rel: &Rel) -> usize {
    while matches!(rel.node, Node::Filter(_) | Node::Map(_)) {
        rel = &rel.inputs[0];
    }
    identity(rel)
}

/// For EXPLAIN ANALYZE.
fn count(Outcome { reports, .. }: &Outcome, top: &Rel, scans: &[&Rel], run: &mut Execution<'_>) {
    let Some(statistics) = &mut run.statistics else { return };
    let whole = statistics.entry(shown(top)).or_default();
    whole.nodes = reports.len();
    whole.bytes_received += reports.iter().map(|report| report.bytes_received).sum::<u64>();
    for (place, leaf) in scans.iter().enumerate() {
        statistics.entry(identity(leaf)).or_default().count(true, 0, Duration::ZERO);
        for report in reports.iter().filter_map(|report| report.scans.get(place)) {
            statistics.entry(identity(leaf)).or_default().count(false, report.rows_given as usize, Duration::ZERO);
            let read = statistics.entry(shown(leaf)).or_default();
            read.rows_read += report.rows_read;
            read.rows_cached += report.rows_cached;
        }
    }
}
