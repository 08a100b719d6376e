//! Creates the operator for a node of the plan. Only this module knows all operators.

mod overflow;

use futures::future::BoxFuture;
use sql_bind::tree::JoinKind;
use sql_plan::physical::{PhysicalNode, PhysicalPlan};

use super::cursor::Opened;
use super::lookup::LookupCache;
use super::modes::Mode;
use super::{
    Execution, Result, aggregate, buffer, join, lock, pipeline, scan, set_operation, sort, source, system_scan,
    vectorized, window,
};

/// The [`Opener`](super::cursor::Opener) of every execution.
pub(super) fn open<'a, 'p>(rel: &'p PhysicalPlan, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<Opened<'p>>> {
    if let Some(prefetched) = LookupCache::open(rel, run) {
        return Box::pin(std::future::ready(Ok(Box::new(prefetched) as Opened<'p>)));
    }

    match run.modes.of(rel) {
        Mode::Rows if overflow::applies(rel, run) => Box::pin(overflow::open(rel, run)),
        Mode::Rows => open_rows(rel, run),
        Mode::Vectorized => open_vectorized(rel, run),
        Mode::Distributed => Box::pin(async move {
            match vectorized::over_nodes::open(rel, run).await? {
                Some(opened) => Ok(opened),
                None => open_vectorized(rel, run).await,
            }
        }),
    }
}

/// Opens an operator for a large input, at the gateway.
fn open_vectorized<'a, 'p>(rel: &'p PhysicalPlan, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<Opened<'p>>> {
    Box::pin(async move {
        run.scale_up().await;
        if rel.modes.form.is_operator() { vectorized::open(rel, run).await } else { open_rows(rel, run).await }
    })
}

fn open_rows<'a, 'p>(rel: &'p PhysicalPlan, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<Opened<'p>>> {
    let opened = match &rel.node {
        PhysicalNode::Scan(table) => return Box::pin(scan::open(rel, table, run)),
        PhysicalNode::Filter { .. } if let Some(table) = rel.as_scan() => return Box::pin(scan::open(rel, table, run)),
        PhysicalNode::Functions { calls, ordinality: number } => {
            return Box::pin(source::functions(calls, *number, run));
        }
        PhysicalNode::Join { kind: JoinKind::Full, on } => return Box::pin(join::full(rel, on, run)),
        PhysicalNode::Probe(probe) => return Box::pin(join::probe(rel, probe, run)),
        PhysicalNode::Aggregate(groups) => return Box::pin(aggregate::open(rel, groups, run)),
        PhysicalNode::Sort { keys, wanted: needed } => return Box::pin(sort::open(rel, keys, needed, run)),
        PhysicalNode::Limit { counts, ties } => return Box::pin(pipeline::limit(rel, counts, ties, run)),
        PhysicalNode::Window(calls) => return Box::pin(window::open(rel, calls, run)),
        PhysicalNode::SetOperation(set) => return Box::pin(set_operation::open(rel, set, run)),
        PhysicalNode::System { table, first } => {
            return Box::pin(async move { system_scan::open(rel, table, *first, &mut Vec::new(), run).await });
        }
        PhysicalNode::Lock { tables, wanted } => {
            return Box::pin(std::future::ready(lock::open(rel, tables, wanted, run)));
        }
        PhysicalNode::Mutation(_) => unreachable!("a mutation pushes its rows, and has no cursor"),
        PhysicalNode::GroupAggregate(groups) => aggregate::streaming(rel, groups),
        PhysicalNode::IncrementalSort { keys, presorted, wanted } => sort::incremental(rel, keys, *presorted, wanted),
        PhysicalNode::Unit => source::unit(),
        PhysicalNode::Values { columns: ids, rows } => source::values(ids, rows),
        PhysicalNode::Cte { cte, columns: ids } => source::cte(cte, ids, run),
        PhysicalNode::SharedCte { position, columns, .. } => source::step(&run.running.steps[*position], columns),
        PhysicalNode::Supplied { source: rows, columns: ids, .. } => {
            source::step(run.running.supplied_rows(*rows), ids)
        }
        PhysicalNode::WorkTable { round, columns: ids } => buffer::replay(run.work_tables[round].clone(), ids),
        PhysicalNode::Filter { conditions } => pipeline::filter(rel, conditions),
        PhysicalNode::Map { values: columns } => pipeline::map(rel, columns),
        PhysicalNode::Unique { keys } => pipeline::unique(rel, keys),
        PhysicalNode::Join { kind, .. } => join::nested_loop(rel, *kind),
    };
    Box::pin(std::future::ready(Ok(opened)))
}
