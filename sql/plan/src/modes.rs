//! Derives the [`Modes`] of a finished plan's operators: whether they can be vectorized or distributed, and when that pays.
//!
//! ```text
//!   from the top down    drained, repeated, below SKIP LOCKED
//!   from the leaves up   size ─▶ batch form ─▶ location
//! ```
//!
//! A size that depends on parameters becomes one of the plan's [`Conditions`], which each execution resolves.
//!
//! An operator leaves the row executor only if its input is known to be large: setting up DataFusion would multiply the
//! time of a short query. The opposite mistake is cheap, because a row operator can overflow into DataFusion.
//!
//! Knows nothing of settings or leases.

mod form;
mod location;
mod reducer;
mod size;

pub use form::{HashJoin, JoinSide, outline, sees_changing_settings};
pub use reducer::Reducer;
pub use size::{LARGE_ROWS, Resolved};

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_bind::ColumnInfo;
use sql_bind::tree::{Expr, LockWait, Op, SetKind, SubqueryKind, Traits};
use sql_error::stack::level;

use crate::physical::{
    BatchForm, Conditions, CtePlan, Modes, PhysicalNode, PhysicalPlan, QueryPlan, Scan, Subplans, When,
};

impl QueryPlan {
    /// Sets the modes of all its operators. Any later change to the plan invalidates them.
    pub(crate) fn derive_modes(&mut self) {
        let mut deriver = Deriver {
            statement: Statement { columns: &self.columns, traits: self.traits },
            conditions: Conditions::default(),
            pending: std::mem::take(&mut self.subplans),
            subplans: &mut self.subplans,
            ctes: BTreeMap::new(),
        };
        deriver.query(&mut self.root, When::ResultIsDrained, false);
        self.outputs.iter().for_each(|output| deriver.subqueries(output));

        while let Some(&unreached) = deriver.pending.keys().next() {
            deriver.subquery(unreached, When::Never, true);
        }
        self.conditions = deriver.conditions;
    }

    /// Adds traits that come from the rest of its statement.
    pub(crate) fn with_traits(mut self, traits: Traits) -> Self {
        self.traits = self.traits | traits;
        self.derive_modes();
        self
    }
}

/// The facts about a statement that all its operators share.
#[derive(Clone, Copy)]
struct Statement<'a> {
    columns: &'a [ColumnInfo],
    traits: Traits,
}

/// How the operators above use an operator.
#[derive(Clone, Copy, Default)]
struct Usage {
    is_drained: When,
    /// They start it again for each outer row or round.
    is_repeated: bool,
    /// It is the inner side of a join that will build a hash table even if it has an index.
    is_hashed: When,
    /// SKIP LOCKED reads past intents, which only the root transaction can do.
    skips_locked: bool,
}

impl Usage {
    fn of_input(self, node: &PhysicalNode, place: usize, is_hashed: When) -> Self {
        let usage = |is_drained, is_repeated| Usage { is_drained, is_repeated, is_hashed, ..self };
        match (node, place) {
            (PhysicalNode::Filter { .. }, _) => self,
            (PhysicalNode::Probe(probe), 0) => {
                usage(if probe.is_indexed { self.is_hashed } else { When::Always }, !probe.outer.is_empty())
            }
            (PhysicalNode::Probe(_) | PhysicalNode::Join { .. }, 1) => usage(When::Never, true),
            (PhysicalNode::SetOperation(set), 1) if matches!(set.kind, SetKind::Recursive(_)) => {
                usage(When::Always, true)
            }
            (PhysicalNode::Sort { .. } | PhysicalNode::Aggregate(_), _) => usage(When::Always, self.is_repeated),
            (PhysicalNode::Limit { .. }, _) => usage(When::Never, self.is_repeated),
            (PhysicalNode::Lock { tables, .. }, _) if tables.iter().any(|table| table.wait == LockWait::SkipLocked) => {
                Usage { skips_locked: true, ..usage(self.is_drained, self.is_repeated) }
            }
            _ => usage(self.is_drained, self.is_repeated),
        }
    }
}

/// What an operator's parent needs to know of its subtree, besides its modes.
#[derive(Clone, Copy)]
struct Summary {
    /// It has a source that is not bounded by the statement's text.
    is_unbounded: bool,
    /// Its estimate rests on statistics alone, without guesses about parameters, key ranges or functions. Only then is
    /// it a reason to read a large table that an index could serve.
    is_reliable: bool,
    /// Its first row is enough to make it read all its inputs, or all its rows are needed.
    reads_all: bool,
}

struct Deriver<'a> {
    statement: Statement<'a>,
    conditions: Conditions,
    /// Subqueries move from `pending` to `subplans` at their first use.
    pending: Subplans,
    subplans: &'a mut Subplans,
    ctes: BTreeMap<usize, Arc<CtePlan>>,
}

impl Deriver<'_> {
    fn query(&mut self, root: &mut PhysicalPlan, is_drained: When, is_repeated: bool) {
        self.operator(root, Usage { is_drained, is_repeated, ..Usage::default() });
        if self.conditions.has_large_scan != When::Never {
            share_size(root);
        }
    }

    fn subqueries(&mut self, expr: &Expr) {
        if !expr.traits.has(Traits::SUBQUERY) {
            return;
        }
        expr.walk(&mut |part| {
            if let Op::Subquery(subquery) = &part.op {
                self.subquery(subquery.id, (subquery.kind != SubqueryKind::Exists).into(), !subquery.outer.is_empty());
            }
        });
    }

    fn subquery(&mut self, id: usize, is_drained: When, is_repeated: bool) {
        if let Some(mut root) = self.pending.remove(&id) {
            level(|| self.query(Arc::make_mut(&mut root), is_drained, is_repeated));
            self.subplans.insert(id, root);
        }
    }

    /// The first reader of a WITH query decides whether it is drained. Returns when it is large.
    fn cte(&mut self, shared: &mut Arc<CtePlan>, is_drained: When) -> When {
        if let Some(derived) = self.ctes.get(&shared.id) {
            *shared = derived.clone();
        } else {
            let cte = Arc::make_mut(shared);
            level(|| self.query(&mut cte.root, is_drained, !cte.outer.is_empty()));
            self.ctes.insert(shared.id, shared.clone());
        }
        shared.root.modes.is_large
    }

    fn operator(&mut self, plan: &mut PhysicalPlan, usage: Usage) -> Summary {
        sql_error::checkpoint::step();
        let (modes, summary) = match plan.as_scan() {
            Some(scan) => self.scan(plan, scan, usage),
            None => self.above_inputs(plan, usage),
        };
        plan.modes = Modes { is_drained: usage.is_drained, ..modes };

        if plan.modes.form != BatchForm::None && !usage.skips_locked {
            location::derive(plan, summary.reads_all, self.statement);
        }
        summary
    }

    fn scan(&mut self, plan: &PhysicalPlan, scan: &Scan, usage: Usage) -> (Modes, Summary) {
        scan.access.for_each_expr(&mut |expr| self.subqueries(expr));

        let mut modes = Modes { is_unordered: scan.access.is_unordered, ..Modes::default() };
        if !usage.is_repeated {
            modes.form = BatchForm::Scan;
            modes.is_large = self.conditions.of_scan(scan, plan.rows, usage.is_drained);
        }

        let is_guessed = size::has_bounds(scan) || has_parameter(plan) || plan.inputs.iter().any(has_parameter);
        let summary = Summary {
            is_unbounded: !scan.access.is_point(&scan.table),
            is_reliable: scan.statistics.is_some() && !is_guessed,
            reads_all: modes.is_unordered,
        };
        (modes, summary)
    }

    fn above_inputs(&mut self, plan: &mut PhysicalPlan, usage: Usage) -> (Modes, Summary) {
        use PhysicalNode::{Aggregate, Cte, Filter, Join, Limit, Map, Sort, System, Unit, Values};
        plan.node.for_each_expr(|expr| self.subqueries(expr));

        let is_leaf = plan.inputs.is_empty();
        let streams = matches!(plan.node, Filter { .. } | Map { .. } | Join { .. });
        let mut summary = Summary {
            is_unbounded: is_leaf && !matches!(plan.node, Unit | Values { .. } | System { .. }),
            is_reliable: !is_leaf && !has_parameter(plan),
            reads_all: streams,
        };
        let mut is_large =
            if let Cte { cte, .. } = &mut plan.node { self.cte(cte, usage.is_drained) } else { When::Never };

        let is_hash_join = !usage.is_repeated && form::is_hash_join(plan, self.statement);
        for (place, input) in plan.inputs.iter_mut().enumerate() {
            let is_hashed = match place == 1 && is_hash_join {
                true if summary.is_reliable => self.conditions.either(is_large, usage.is_drained),
                true => is_large,
                false => When::Never,
            };
            let below = level(|| self.operator(input, usage.of_input(&plan.node, place, is_hashed)));
            is_large = self.conditions.either(is_large, input.modes.is_large);
            summary.is_unbounded |= below.is_unbounded;
            summary.is_reliable &= below.is_reliable;
            summary.reads_all &= below.reads_all;
        }

        let is_unordered = streams && plan.inputs.iter().any(|input| input.modes.is_unordered);
        summary.reads_all |= is_unordered || matches!(plan.node, Sort { .. } | Aggregate(_));
        let is_large = if matches!(plan.node, Limit { .. }) { When::Never } else { is_large };

        let mut modes = Modes { is_large, is_unordered, ..Modes::default() };
        if !usage.is_repeated && summary.is_unbounded {
            modes.needs_rows = form::needs_rows(plan, self.statement);
            modes.form = form::of(plan, modes.needs_rows, self.statement);
        }
        (modes, summary)
    }
}

/// The operators of one DataFusion plan are vectorized together, so each takes the size of the one above it.
fn share_size(plan: &mut PhysicalPlan) {
    let Modes { form, is_large, .. } = plan.modes;
    if form.is_in_datafusion() {
        for (place, mut input) in plan.inputs.iter_mut().enumerate() {
            // A join reads the input of its probe.
            while place == 1 && !matches!(input.node, PhysicalNode::Probe(_)) {
                input = &mut input.inputs[0];
            }
            let input = if place == 1 { &mut input.inputs[0] } else { input };
            if input.modes.form.is_in_datafusion() {
                input.modes.is_large = is_large;
            }
        }
    }
    plan.inputs.iter_mut().for_each(|input| level(|| share_size(input)));
}

fn has_parameter(plan: &PhysicalPlan) -> bool {
    let mut found = false;
    plan.node.for_each_expr(|expr| expr.walk(&mut |part| found |= matches!(part.op, Op::Param(_))));
    found
}
