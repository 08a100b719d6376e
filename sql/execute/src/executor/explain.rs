//! EXPLAIN: a plan in the shape and the words of PostgreSQL's, and what executing it came to. It has no costs: there are no statistics.

mod expression;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use sql_bind::tree::{ColumnId, Expr, JoinKind, Node, Op, Rel, Scan, SetKind};
use sql_context::interrupt;
use sql_error::stack::{contained_async, level};
use sql_plan::QueryPlan;

use super::cursor::Cursor;
use super::{Execution, Result, identity, vectorized};
use crate::Running;

/// What an operator did, over all the times that it ran.
#[derive(Clone, Copy, Default)]
pub(super) struct Statistics {
    loops: u32,
    rows: u64,
    until_first: Duration,
    total: Duration,
}

impl Statistics {
    pub fn count(&mut self, is_first: bool, has_row: bool, took: Duration) {
        self.loops = self.loops.saturating_add(is_first.into());
        self.rows += u64::from(has_row);
        self.until_first += took * u32::from(is_first);
        self.total += took;
    }
}

#[allow(clippy::disallowed_methods, reason = "shown to the user, decides nothing")]
pub(super) fn now() -> tokio::time::Instant {
    tokio::time::Instant::now()
}

/// The plan as lines, so many levels deep.
pub fn explain(plan: &QueryPlan, running: &Running, depth: usize) -> Vec<String> {
    Execution::new(running, plan).lines(depth)
}

/// Executes it. Returns the plan with what its operators did, and how many rows it gave.
pub async fn analyze(plan: &Arc<QueryPlan>, running: &Running) -> Result<(Vec<String>, usize)> {
    if let Some(mut run) = super::query::here(plan, running) {
        match run.analyze().await {
            Err(_) if run.is_over_budget() => {}
            analyzed => return analyzed,
        }
    }
    let (plan, owned) = (plan.clone(), running.clone());
    let apart = async move {
        let work = owned.resources.apart.work(interrupt::current(), &owned.resources.memory);
        let mut run = super::query::apart(&plan, &owned, &work);
        interrupt::scope(work, contained_async(owned.levels, run.analyze())).await
    };
    running.resources.apart.run(apart).await
}

impl Execution<'_> {
    async fn analyze(&mut self) -> Result<(Vec<String>, usize)> {
        self.statistics = Some(BTreeMap::new());
        let (plan, mut cursor, mut rows) = (self.plan, Cursor::new(&self.plan.rel), 0);
        while cursor.next(self).await? {
            self.eval_all(&plan.outputs).await?;
            rows += 1;
        }
        Ok((self.lines(0), rows))
    }

    fn lines(&self, depth: usize) -> Vec<String> {
        let mut printer = Printer { run: self, lines: Vec::new(), printed: BTreeSet::new(), names: BTreeMap::new() };
        printer.tree(&self.plan.rel, depth * INDENT);
        self.plan.outputs.iter().for_each(|output| printer.subplans(output, depth * INDENT));
        printer.lines
    }
}

/// How much further in the inputs of an operator stand.
const INDENT: usize = 6;

struct Printer<'a, 'p> {
    run: &'a Execution<'p>,
    lines: Vec<String>,
    /// The subqueries and WITH queries so far.
    printed: BTreeSet<usize>,
    /// What the columns are called that no table has.
    names: BTreeMap<ColumnId, String>,
}

impl Printer<'_, '_> {
    fn tree(&mut self, rel: &Rel, indent: usize) {
        self.name_columns(rel);
        self.operator(rel, indent, false);
    }

    /// Filters and computed columns are told as part of the operator below them.
    fn operator(&mut self, top: &Rel, indent: usize, is_within_batches: bool) {
        let (mut rel, mut exprs, mut conditions) = (top, Vec::new(), Vec::new());
        while matches!(rel.node, Node::Filter(_) | Node::Map(_)) {
            rel.node.for_each_expr(|expr| exprs.push(expr));
            conditions.splice(..0, rel.unfiltered().0);
            rel = &rel.inputs[0];
        }
        rel.node.for_each_expr(|expr| exprs.push(expr));
        let is_vectorized = self.run.vectorizes && vectorized::takes(rel, self.run.plan);
        let (title, mut details) = self.describe(rel, is_vectorized);
        let did = |rel| self.run.statistics.as_ref().map(|all| all.get(&identity(rel)).copied());
        let actual = match did(top) {
            Some(Some(Statistics { loops, rows, until_first, total })) => {
                let [first, all] = [until_first, total].map(|time| (time / loops).as_secs_f64() * 1e3);
                format!(" (actual time={first:.3}..{all:.3} rows={:.0} loops={loops})", rows as f64 / f64::from(loops))
            }
            Some(None) if !is_within_batches && !matches!(rel.node, Node::Probe(_)) => " (never executed)".to_owned(),
            _ => String::new(),
        };
        details.push(("Filter", self.list(conditions, " AND ")));
        if let (Node::Scan(_), Some(Some(read))) = (&rel.node, did(rel)) {
            details.push(("Rows Read", read.rows.to_string()));
        }
        details.extend(is_vectorized.then(|| ("Engine", "DataFusion".to_owned())));
        self.lines.push(format!("{:>indent$}{title}{actual}", if indent > 0 { "->  " } else { "" }));
        let details = details.into_iter().filter(|(_, text)| !text.is_empty());
        self.lines.extend(details.map(|(label, text)| format!("{:indent$}  {label}: {text}", "")));
        for (place, input) in rel.inputs.iter().enumerate() {
            // Without an index both inputs of a probe read the same.
            if place == 0
                || !matches!(&rel.node, Node::Probe(probe) if !probe.is_indexed)
                || matches!(did(input), Some(Some(_)))
            {
                let is_within_batches =
                    is_vectorized || (is_within_batches && place == 0 && matches!(rel.node, Node::Probe(_)));
                level(|| self.operator(input, indent + INDENT, is_within_batches));
            }
        }
        if let Node::Cte(cte, _) = &rel.node {
            self.subplan(cte.id, &format!("CTE {}", cte.name), &cte.rel, indent);
        }
        exprs.into_iter().for_each(|expr| self.subplans(expr, indent));
    }

    fn subplans(&mut self, expr: &Expr, indent: usize) {
        expr.walk(&mut |part| {
            if let Op::Subquery(subquery) = &part.op {
                self.subplan(subquery.id, &format!("SubPlan {}", subquery.id), &subquery.rel, indent);
            }
        });
    }

    fn subplan(&mut self, id: usize, title: &str, rel: &Rel, indent: usize) {
        if self.printed.insert(id) {
            self.lines.push(format!("{:indent$}  {title}", ""));
            level(|| self.tree(rel, indent + 2 + INDENT));
        }
    }

    fn describe(&self, rel: &Rel, is_vectorized: bool) -> (String, Vec<(&'static str, String)>) {
        let (title, detail) = match &rel.node {
            Node::Scan(scan) => return self.describe_scan(scan),
            Node::System(table, _) => return (format!("Seq Scan on {}", table.name), Vec::new()),
            Node::Cte(cte, _) => return (format!("CTE Scan on {}", cte.name), Vec::new()),
            Node::Unit | Node::Filter(_) | Node::Map(_) => ("Result", None),
            Node::Values(..) => ("Values Scan", None),
            Node::Functions(calls, _) => {
                ("Function Scan", Some(("Function Call", self.list(calls.iter().map(|(_, call)| call), ", "))))
            }
            Node::WorkTable(..) => ("WorkTable Scan", None),
            Node::Join(JoinKind::Full, on) => ("Hash Full Join", Some(("Join Filter", self.list(on, " AND ")))),
            Node::Join(JoinKind::Expand, _) => ("ProjectSet", None),
            Node::Join(JoinKind::Left, _) => (if is_vectorized { "Hash Left Join" } else { "Left Join" }, None),
            Node::Join(JoinKind::Inner, _) => (if is_vectorized { "Hash Join" } else { "Join" }, None),
            Node::Probe(probe) if probe.keys.is_empty() => ("Materialize", None),
            Node::Probe(probe) => {
                let equal = format!("({}) = ({})", self.list(&probe.keys, ", "), self.list(&probe.values, ", "));
                (if probe.is_indexed { "Hash or Index Lookup" } else { "Hash" }, Some(("Hash Cond", equal)))
            }
            Node::Aggregate(aggregate) if aggregate.keys.is_empty() => ("Aggregate", None),
            Node::Aggregate(aggregate) => (
                "HashAggregate",
                Some(("Group Key", aggregate.keys.iter().map(|id| self.column(*id)).collect::<Vec<_>>().join(", "))),
            ),
            Node::Window(_) => ("WindowAgg", None),
            Node::Sort(keys, _) => {
                ("Sort", Some(("Sort Key", keys.iter().map(|key| self.sort_key(*key)).collect::<Vec<_>>().join(", "))))
            }
            Node::Unique(_) => ("Unique", None),
            Node::Limit(..) => ("Limit", None),
            Node::SetOperation(set) => match set.kind {
                SetKind::Union => ("Append", None),
                SetKind::Recursive(_) => ("Recursive Union", None),
                kind => return (format!("HashSetOp {kind:?}{}", if set.all { " All" } else { "" }), Vec::new()),
            },
        };
        (title.to_owned(), detail.into_iter().collect())
    }

    fn describe_scan(&self, Scan { table, access, .. }: &Scan) -> (String, Vec<(&'static str, String)>) {
        let indexes: BTreeSet<&str> = access.paths.iter().map(|path| &*path.index(table).name).collect();
        let (indexes, direction) = (Vec::from_iter(indexes).join(", "), if access.reverse { " Backward" } else { "" });
        let title = match &access.paths[..] {
            [] => "Result".to_owned(),
            [only] if only.index.is_none() && only.is_whole() && !access.reverse => {
                format!("Seq Scan on {}", table.name)
            }
            _ => format!("Index Scan{direction} using {indexes} on {}", table.name),
        };
        (
            title,
            vec![(
                "Index Cond",
                access.paths.iter().map(|path| self.path(table, path)).collect::<Vec<_>>().join(" OR "),
            )],
        )
    }
}
