//! An operator of a plan under way.

use async_trait::async_trait;
use futures::future::BoxFuture;
use sql_bind::tree::{JoinKind, Node, Rel};
use sql_error::stack::level_async;

use super::{
    Execution, Result, aggregate, buffer, identity, join, pipeline, scan, set_operation, sort, source, vectorized,
    window,
};

#[async_trait]
pub(super) trait Operator<'p>: Send {
    /// Writes the next row's columns into the execution's row; `false` when there is none, after which it is not called again.
    async fn next(&mut self, run: &mut Execution<'p>) -> Result<bool>;
}

pub(super) type Opened<'p> = Box<dyn Operator<'p> + 'p>;

/// The rows of an operator, which starts when the first is asked for.
pub(super) struct Cursor<'p> {
    pub rel: &'p Rel,
    state: State<'p>,
}

enum State<'p> {
    New,
    Open(Opened<'p>),
    Done,
}

impl<'p> Cursor<'p> {
    pub fn new(rel: &'p Rel) -> Self {
        Cursor { rel, state: State::New }
    }

    /// The rows of the first input of an operator.
    pub fn below(rel: &'p Rel) -> Self {
        Cursor::new(&rel.inputs[0])
    }

    /// As [`Operator::next`], but it may be called again at the end.
    pub async fn next(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        run.spend(0)?;
        if run.steps == run.looked_at {
            tokio::task::coop::consume_budget().await;
        }
        let (begun, is_new) =
            (run.statistics.as_ref().map(|_| super::explain::now()), matches!(self.state, State::New));
        if is_new {
            self.state = State::Open(level_async(open(self.rel, run)).await?);
        }
        let State::Open(operator) = &mut self.state else { return Ok(false) };
        let has_row = level_async(operator.next(run)).await?;
        if !has_row {
            self.state = State::Done;
        }
        if let (Some(statistics), Some(begun)) = (&mut run.statistics, begun) {
            statistics.entry(identity(self.rel)).or_default().count(is_new, has_row, begun.elapsed());
        }
        Ok(has_row)
    }
}

#[async_trait]
impl<'p> Operator<'p> for Cursor<'p> {
    async fn next(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        Cursor::next(self, run).await
    }
}

fn open<'a, 'p>(rel: &'p Rel, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<Opened<'p>>> {
    let opened = match &rel.node {
        _ if run.vectorizes && vectorized::takes(rel, run.plan) => return Box::pin(vectorized::open(rel, run)),
        Node::Scan(table) => return Box::pin(scan::open(rel, table, run)),
        Node::Functions(calls, number) => return Box::pin(source::functions(calls, *number, run)),
        Node::Join(JoinKind::Full, on) => return Box::pin(join::full(rel, on, run)),
        Node::Probe(probe) => return Box::pin(join::probe(rel, probe, run)),
        Node::Aggregate(groups) => return Box::pin(aggregate::open(rel, groups, run)),
        Node::Sort(keys, needed) => return Box::pin(sort::open(rel, keys, needed, run)),
        Node::Limit(counts, ties) => return Box::pin(pipeline::limit(rel, counts, ties, run)),
        Node::Window(calls) => return Box::pin(window::open(rel, calls, run)),
        Node::SetOperation(set) => return Box::pin(set_operation::open(rel, set, run)),
        Node::Unit => source::unit(),
        Node::System(table, first) => source::system(rel, table, *first, run),
        Node::Values(ids, rows) => source::values(ids, rows),
        Node::Cte(cte, ids) => source::cte(cte, ids, run),
        Node::WorkTable(round, ids) => buffer::replay(run.work_tables[round].clone(), ids),
        Node::Filter(conditions) => pipeline::filter(rel, conditions),
        Node::Map(columns) => pipeline::map(rel, columns),
        Node::Unique(keys) => pipeline::unique(rel, keys),
        Node::Join(kind, _) => join::nested_loop(rel, *kind),
    };
    Box::pin(std::future::ready(Ok(opened)))
}
