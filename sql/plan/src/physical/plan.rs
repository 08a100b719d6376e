//! The physical plan: a tree of operators, from which row cursors, DataFusion's operators and EXPLAIN are built.

pub(super) mod modes;
pub(super) mod mutation;
pub(super) mod projection;
pub(super) mod query;
pub(super) mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_bind::tree::{
    Aggregate, ColumnId, Columns, Expr, JoinKind, LockedTable, Op, SetKind, SortKey, Supplier, Traits, UserAggregate,
    Window, WindowCall, WindowFunction,
};
use sql_catalog::pg_catalog::SystemTable;
use sql_error::stack::level;

use super::scan::Scan;

/// Identifies an operator within its statement, subplans included. The planner numbers them from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeId(pub usize);

/// The plans of a statement's subqueries, by subquery ID.
pub type Subplans = BTreeMap<usize, Arc<PhysicalPlan>>;

/// An operator and its inputs.
#[derive(Clone, Debug, Default)]
pub struct PhysicalPlan {
    /// The key of its execution state and statistics.
    pub id: NodeId,
    /// The operator.
    pub node: PhysicalNode,
    /// Its inputs.
    pub inputs: Vec<PhysicalPlan>,
    /// The columns that operators above it use.
    pub columns: Vec<ColumnId>,
    /// The estimated number of rows of one run.
    pub rows: f64,
    /// The estimated cost of one run.
    pub cost: Cost,
    /// Marks a hash join that may read either input first and whole, and whose order nobody needs.
    pub is_vectorized: bool,
    /// How and where it can run.
    pub modes: modes::Modes,
    /// The number of input rows whose index lookups form the first batch. Zero disables batching.
    pub lookahead_rows: usize,
}

/// Estimated work, in units of the time that a scan takes for one row.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cost {
    /// Before the first row.
    pub startup: f64,
    /// For all rows, including the startup.
    pub total: f64,
    /// The part of the total that later runs save, because they reuse its hash tables.
    pub shared: f64,
}

/// The rows of its first input whose keys have given values, from a hash table that is built once for all who ask. A second input,
/// if there is one, finds the same rows in the table itself.
#[derive(Clone, Debug)]
pub struct Probe {
    /// Over the input.
    pub keys: Vec<Expr>,
    /// Over outer columns.
    pub values: Vec<Expr>,
    /// The second input reads a part of an index only.
    pub is_indexed: bool,
    /// What the first input itself depends on: the table is built anew when one of these changes.
    pub outer: Vec<ColumnId>,
}

/// Combines the rows of several inputs.
#[derive(Clone, Debug)]
pub struct SetOperation {
    /// The operation.
    pub kind: SetKind,
    /// Whether duplicates are kept.
    pub all: bool,
    /// The output columns.
    pub columns: Vec<ColumnId>,
    /// The corresponding columns of each input.
    pub sources: Vec<Vec<ColumnId>>,
    /// If not empty, the inputs of a UNION ALL are in this order, and are merged. The keys name positions in `columns`.
    pub merge_order: Vec<SortKey>,
    /// All rows of an input precede those of the next in that order, so the inputs are read one after another.
    pub is_consecutive: bool,
}

/// A materialized WITH query. It runs once, and only as far as it is read.
#[derive(Clone, Debug)]
pub struct CtePlan {
    /// Unique among the statement's WITH queries and subqueries.
    pub id: usize,
    /// Its name in the statement.
    pub name: String,
    /// Produces its rows.
    pub root: PhysicalPlan,
    /// The selected columns.
    pub columns: Vec<ColumnId>,
    /// The columns of enclosing queries that it depends on.
    pub outer: Vec<ColumnId>,
    /// The traits of all its expressions.
    pub traits: Traits,
}

/// A physical operator.
#[derive(Clone, Debug, Default)]
pub enum PhysicalNode {
    /// One row without columns.
    #[default]
    Unit,
    /// Reads a table.
    Scan(Box<Scan>),
    /// Writes the rows of a query.
    Mutation(Arc<mutation::Mutation>),
    /// Reads a system table.
    System {
        /// The table.
        table: &'static SystemTable,
        /// The ID of its first column.
        first: ColumnId,
    },
    /// A list of rows.
    Values {
        /// The output columns.
        columns: Vec<ColumnId>,
        /// The values of each row.
        rows: Vec<Vec<Expr>>,
    },
    /// The rows of set-returning functions, side by side.
    Functions {
        /// The calls, with their output columns.
        calls: Vec<(ColumnId, Expr)>,
        /// The column that numbers the rows.
        ordinality: Option<ColumnId>,
    },
    /// Reads a materialized WITH query.
    Cte {
        /// Shared by all its readers.
        cte: Arc<CtePlan>,
        /// The output columns.
        columns: Vec<ColumnId>,
    },
    /// Reads a WITH item that all parts of a writing statement share, on whichever threads they run.
    SharedCte {
        /// Its position in the statement's [`query::QueryPlan::ctes`].
        position: usize,
        /// Its name in the statement.
        name: String,
        /// The output columns.
        columns: Vec<ColumnId>,
        /// Its estimated number of rows, if known.
        rows: Option<f64>,
    },
    /// Reads rows from outside the statement, such as a transition table.
    Supplied {
        /// Their producer.
        source: Supplier,
        /// Their name in the statement.
        name: String,
        /// The output columns.
        columns: Vec<ColumnId>,
    },
    /// Reads the previous round of a recursive query.
    WorkTable {
        /// The column that counts the rounds.
        round: ColumnId,
        /// The output columns.
        columns: Vec<ColumnId>,
    },
    /// Keeps the rows that satisfy all conditions.
    Filter {
        /// In evaluation order.
        conditions: Vec<Expr>,
    },
    /// Adds computed columns.
    Map {
        /// In evaluation order.
        values: Vec<(ColumnId, Expr)>,
    },
    /// Runs the second input for each row of the first.
    Join {
        /// The treatment of rows without a match.
        kind: JoinKind,
        /// The conditions of a full join. Other joins test theirs in the second input.
        on: Vec<Expr>,
    },
    /// The inner side of a hash join or lookup join.
    Probe(Box<Probe>),
    /// Returns a row for each group.
    Aggregate(Box<Aggregate>),
    /// The same for input in which the rows of each group are adjacent. It has keys, and no grouping sets.
    GroupAggregate(Box<Aggregate>),
    /// Computes window functions over input that is sorted by partition and order.
    Window(Box<Window>),
    /// Sorts its input.
    Sort {
        /// The order.
        keys: Vec<SortKey>,
        /// Terms whose sum is the number of rows needed. Empty for all rows.
        wanted: Vec<Expr>,
    },
    /// Sorts each run of rows that agree in the leading keys.
    IncrementalSort {
        /// The order.
        keys: Vec<SortKey>,
        /// The number of leading keys that the input is sorted by.
        presorted: usize,
        /// Terms whose sum is the number of rows needed. Empty for all rows.
        wanted: Vec<Expr>,
    },
    /// Keeps the first of each run of equal rows.
    Unique {
        /// The compared columns.
        keys: Vec<ColumnId>,
    },
    /// LIMIT and OFFSET.
    Limit {
        /// The count and the offset. Either may be NULL.
        counts: Vec<Expr>,
        /// The columns that WITH TIES compares.
        ties: Vec<ColumnId>,
    },
    /// Locks the table rows that its input is made of.
    Lock {
        /// The locked tables.
        tables: Vec<LockedTable>,
        /// Terms whose sum is the number of rows likely to be needed. Empty for all rows.
        wanted: Vec<Expr>,
    },
    /// UNION, INTERSECT or EXCEPT of its inputs.
    SetOperation(Box<SetOperation>),
}

/// Visits the expressions of a node, by shared or by mutable reference.
macro_rules! each_expr {
    ($node:expr, $visit:ident, $iter:ident) => {
        match $node {
            PhysicalNode::Values { rows, .. } => rows.$iter().flatten().for_each($visit),
            PhysicalNode::Functions { calls: list, .. } | PhysicalNode::Map { values: list } => {
                list.$iter().for_each(|(_, expr)| $visit(expr))
            }
            PhysicalNode::Filter { conditions: list }
            | PhysicalNode::Join { on: list, .. }
            | PhysicalNode::Limit { counts: list, .. } => list.$iter().for_each($visit),
            PhysicalNode::Probe(probe) => probe.keys.$iter().chain(probe.values.$iter()).for_each($visit),
            PhysicalNode::Aggregate(aggregate) | PhysicalNode::GroupAggregate(aggregate) => aggregate
                .calls
                .$iter()
                .flat_map(|(_, call)| call.args.$iter().chain(call.filter.$iter()))
                .for_each($visit),
            PhysicalNode::Window(window) => {
                for (_, call) in window.calls.$iter() {
                    let offsets = call.frame.bounds.$iter().flat_map(|(_, offset)| offset);
                    call.args.$iter().chain(call.filter.$iter()).chain(offsets).for_each(&mut $visit);
                }
            }
            _ => {}
        }
    };
}

impl PhysicalNode {
    /// Visits its expressions, but not their arguments.
    pub fn for_each_expr<'a>(&'a self, mut visit: impl FnMut(&'a Expr)) {
        if let PhysicalNode::Scan(scan) = self {
            scan.access.for_each_expr(&mut visit);
        }
        self.user_aggregates().into_iter().flat_map(|aggregate| aggregate.exprs()).for_each(&mut visit);
        each_expr!(self, visit, iter);
    }

    /// The user-defined aggregates that it computes.
    pub fn user_aggregates<'a>(&'a self) -> Vec<&'a UserAggregate> {
        let of_window =
            |call: &'a WindowCall| if let WindowFunction::User(user) = &call.function { Some(&**user) } else { None };
        match self {
            PhysicalNode::Aggregate(aggregate) | PhysicalNode::GroupAggregate(aggregate) => {
                aggregate.calls.iter().filter_map(|(_, call)| call.user.as_deref()).collect()
            }
            PhysicalNode::Window(window) => window.calls.iter().filter_map(|(_, call)| of_window(call)).collect(),
            _ => Vec::new(),
        }
    }

    /// The same before access paths are chosen.
    pub fn for_each_expr_mut(&mut self, mut visit: impl FnMut(&mut Expr)) {
        each_expr!(self, visit, iter_mut);
    }

    /// Adds the columns that it gives values.
    pub fn add_defined(&self, to: &mut impl Extend<ColumnId>) {
        match self {
            PhysicalNode::Scan(scan) => to.extend(scan.first..scan.first + scan.table.columns.len()),
            PhysicalNode::System { table, first } => to.extend(*first..first + table.columns.len()),
            PhysicalNode::Values { columns: ids, .. }
            | PhysicalNode::Cte { columns: ids, .. }
            | PhysicalNode::SharedCte { columns: ids, .. }
            | PhysicalNode::Supplied { columns: ids, .. }
            | PhysicalNode::WorkTable { columns: ids, .. } => to.extend(ids.iter().copied()),
            PhysicalNode::Functions { calls: list, ordinality: number } => {
                to.extend(list.iter().map(|(id, _)| *id).chain(*number))
            }
            PhysicalNode::Map { values: list } => to.extend(list.iter().map(|(id, _)| *id)),
            PhysicalNode::Aggregate(aggregate) | PhysicalNode::GroupAggregate(aggregate) => {
                to.extend(aggregate.calls.iter().map(|(id, _)| *id).chain(aggregate.sets.as_ref().map(|sets| sets.0)));
            }
            PhysicalNode::Window(window) => to.extend(window.calls.iter().map(|(id, _)| *id)),
            PhysicalNode::SetOperation(set) => {
                to.extend(set.columns.iter().copied());
                if let SetKind::Recursive(round) = set.kind {
                    to.extend([round]);
                }
            }
            _ => {}
        }
    }

    /// Adds the columns that it reads.
    pub fn add_used(&self, to: &mut Columns) {
        self.for_each_expr(|expr| expr.for_each_column(|id| _ = to.insert(id)));
        match self {
            PhysicalNode::Cte { cte, .. } => to.extend(&cte.outer),
            PhysicalNode::WorkTable { round, .. } => to.extend([round]),
            PhysicalNode::Aggregate(aggregate) | PhysicalNode::GroupAggregate(aggregate) => to.extend(&aggregate.keys),
            PhysicalNode::Window(window) => {
                to.extend(window.order.iter().map(|key| &key.column).chain(&window.partition))
            }
            PhysicalNode::Sort { keys, .. } | PhysicalNode::IncrementalSort { keys, .. } => {
                to.extend(keys.iter().map(|key| key.column))
            }
            PhysicalNode::Unique { keys: ids } | PhysicalNode::Limit { ties: ids, .. } => to.extend(ids),
            PhysicalNode::Lock { tables, .. } => to.extend(tables.iter().flat_map(|locked| &locked.key)),
            PhysicalNode::SetOperation(set) => to.extend(set.sources.iter().flatten()),
            _ => {}
        }
    }
}

impl PhysicalPlan {
    /// An operator over these inputs.
    pub fn new(node: PhysicalNode, inputs: Vec<PhysicalPlan>) -> PhysicalPlan {
        PhysicalPlan { node, inputs, ..PhysicalPlan::default() }
    }

    /// An operator without inputs.
    pub fn leaf(node: PhysicalNode) -> PhysicalPlan {
        PhysicalPlan::new(node, Vec::new())
    }

    /// An operator over this one, with the same estimates.
    pub fn then(self, node: PhysicalNode) -> PhysicalPlan {
        PhysicalPlan { rows: self.rows, cost: self.cost, ..PhysicalPlan::new(node, vec![self]) }
    }

    /// Its rows with these columns added.
    pub fn map(self, values: Vec<(ColumnId, Expr)>) -> PhysicalPlan {
        if values.is_empty() { self } else { self.then(PhysicalNode::Map { values }) }
    }

    /// The estimated cost of its first rows.
    pub(crate) fn cost_of(&self, wanted_rows: f64) -> f64 {
        self.cost.startup + (self.cost.total - self.cost.startup) * (wanted_rows / self.rows.max(1.0)).min(1.0)
    }

    /// Lets the sorts that feed it discard all rows beyond the sum of `counts`. Without counts, they keep all rows.
    pub fn bound_sorts(&mut self, counts: &[Expr]) {
        let inputs = match &mut self.node {
            PhysicalNode::Sort { wanted, .. } | PhysicalNode::IncrementalSort { wanted, .. } => {
                return counts.clone_into(wanted);
            }
            PhysicalNode::Map { .. } => &mut self.inputs,
            PhysicalNode::SetOperation(set) if set.kind == SetKind::Union && set.all => &mut self.inputs,
            _ => return,
        };
        inputs.iter_mut().for_each(|input| level(|| input.bound_sorts(counts)));
    }

    /// The table that it reads, if it only filters that and computes columns.
    pub(crate) fn scan_below(&self) -> Option<&Scan> {
        let mut plan = self;
        while matches!(plan.node, PhysicalNode::Filter { .. } | PhysicalNode::Map { .. }) {
            plan = &plan.inputs[0];
        }
        if let PhysicalNode::Scan(scan) = &plan.node { Some(scan) } else { None }
    }

    /// Whether it searches a vector index.
    pub(crate) fn has_nearest_scan(&self) -> bool {
        let mut found = false;
        self.walk(&mut |part| {
            found |= matches!(&part.node, PhysicalNode::Scan(scan) if scan.access.nearest().is_some())
        });
        found
    }

    /// Whether it reads a table that has statistics.
    pub(crate) fn is_analyzed(&self) -> bool {
        let mut found = false;
        self.walk(&mut |part| found |= matches!(&part.node, PhysicalNode::Scan(scan) if scan.statistics.is_some()));
        found
    }

    /// Corrects the estimates of a scan, and of the filters and projections above it.
    pub(crate) fn scale(&mut self, rows: f64, startup: f64) {
        let per_row = self.cost.total - self.cost.startup;
        self.rows *= rows;
        self.cost.startup *= startup;
        self.cost.total = self.cost.startup + per_row * rows;
        self.inputs.iter_mut().for_each(|input| level(|| input.scale(rows, startup)));
    }

    /// Whether it is certain to return at most one row.
    pub(crate) fn is_one_row(&self) -> bool {
        match &self.node {
            PhysicalNode::Unit => true,
            PhysicalNode::Values { rows, .. } => rows.len() == 1,
            PhysicalNode::Scan(scan) => scan.access.is_point(&scan.table),
            PhysicalNode::Functions { calls, .. } => calls.iter().all(|(_, call)| !call.returns_set()),
            PhysicalNode::Cte { cte, .. } => level(|| cte.root.is_one_row()),
            PhysicalNode::Map { .. } | PhysicalNode::Filter { .. } | PhysicalNode::Limit { .. } => {
                level(|| self.inputs[0].is_one_row())
            }
            _ => false,
        }
    }

    /// Whether it or one of its inputs has such an expression.
    pub(crate) fn any_expr(&self, is_such: impl Fn(&Expr) -> bool) -> bool {
        let mut found = false;
        self.walk(&mut |plan| plan.node.for_each_expr(|expr| found = found || is_such(expr)));
        found
    }

    /// Its rows for which all of these hold.
    pub fn filter(self, conditions: Vec<Expr>) -> PhysicalPlan {
        if conditions.is_empty() { self } else { self.then(PhysicalNode::Filter { conditions }) }
    }

    /// Its conditions if it is a filter, and what is below them.
    pub fn unfiltered(&self) -> (&[Expr], &PhysicalPlan) {
        match &self.node {
            PhysicalNode::Filter { conditions } => (conditions, &self.inputs[0]),
            _ => (&[], self),
        }
    }

    /// The table scan that it is, or that it filters by conditions which do not wait. Those run as one operator.
    pub fn as_scan(&self) -> Option<&Scan> {
        let (conditions, source) = self.unfiltered();
        let PhysicalNode::Scan(scan) = &source.node else { return None };
        conditions.iter().all(|condition| !condition.traits.has(Traits::WAITS)).then_some(scan)
    }

    /// Itself and the operators below it that each start the next one once; through a probe, the way of its index.
    pub fn lookup_path(&self) -> impl Iterator<Item = &PhysicalPlan> {
        std::iter::successors(Some(self), |rel| match &rel.node {
            PhysicalNode::Filter { .. }
            | PhysicalNode::Map { .. }
            | PhysicalNode::Sort { .. }
            | PhysicalNode::Limit { .. }
            | PhysicalNode::IncrementalSort { .. }
            | PhysicalNode::GroupAggregate(_)
            | PhysicalNode::Aggregate(_) => rel.inputs.first(),
            PhysicalNode::Probe(probe) if probe.is_indexed => rel.inputs.get(1),
            _ => None,
        })
    }

    /// Visits itself and its inputs, but not subqueries and WITH queries.
    pub fn walk<'a>(&'a self, visit: &mut impl FnMut(&'a PhysicalPlan)) {
        visit(self);
        for input in &self.inputs {
            level(|| input.walk(visit));
        }
    }

    /// The columns that it or its inputs define.
    pub fn defined(&self) -> Columns {
        let mut defined = Columns::new();
        self.walk(&mut |rel| rel.node.add_defined(&mut defined));
        defined
    }

    /// The columns that it reads and does not define.
    pub fn outer(&self) -> Vec<ColumnId> {
        let mut used = Columns::new();
        self.walk(&mut |rel| rel.node.add_used(&mut used));
        used.difference(&self.defined()).copied().collect()
    }

    /// Of all that it and its inputs compute.
    pub fn traits(&self) -> Traits {
        let mut traits = Traits::default();
        self.walk(&mut |rel| match &rel.node {
            PhysicalNode::Cte { cte, .. } => traits = traits | cte.traits,
            PhysicalNode::System { .. } => traits = traits | Traits::SYSTEM,
            node => node.for_each_expr(|expr| traits = traits | expr.traits),
        });
        traits
    }

    /// As [`PhysicalPlan::walk`], but also visits each subquery and WITH query once.
    pub fn walk_with_subplans<'a>(&'a self, subplans: &'a Subplans, visit: &mut impl FnMut(&'a PhysicalPlan)) {
        let mut seen = BTreeSet::new();
        let mut pending = vec![self];

        while let Some(plan) = pending.pop() {
            visit(plan);
            pending.extend(&plan.inputs);
            if let PhysicalNode::Cte { cte, .. } = &plan.node {
                pending.extend(seen.insert(cte.id).then_some(&cte.root));
            }

            plan.node.for_each_expr(|expr| {
                if expr.traits.has(Traits::SUBQUERY) {
                    expr.walk(&mut |part| {
                        if let Op::Subquery(subquery) = &part.op {
                            pending.extend(seen.insert(subquery.id).then(|| &*subplans[&subquery.id]));
                        }
                    });
                }
            });
        }
    }

    /// Whether its rows may differ after the session changes a setting or its role.
    pub fn reads_settings(&self, subplans: &Subplans) -> bool {
        let mut found = false;
        self.walk_with_subplans(subplans, &mut |plan| {
            found |= matches!(plan.node, PhysicalNode::System { .. });
            plan.node.for_each_expr(|expr| found |= expr.reads_settings());
        });
        found
    }
}
