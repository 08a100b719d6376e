//! Operators over rows.

mod user_aggregate;

pub use user_aggregate::UserAggregate;

use std::sync::Arc;

use sql_catalog::pg_catalog::SystemTable;
use sql_catalog::{Hierarchy, IndexDescriptor, Table};
use sql_error::stack::level;
use sql_functions::AggregateFunction;
use sql_parser::FrameExclusion;

use super::{ColumnId, Columns, Expr, Membership, Traits};

/// An operator and its inputs.
#[derive(Clone, Debug, Default)]
pub struct Rel {
    /// What it does.
    pub node: Node,
    /// What it does that with.
    pub inputs: Vec<Rel>,
}

/// What an operator does.
#[derive(Clone, Debug, Default)]
pub enum Node {
    /// One row of no columns.
    #[default]
    Unit,
    /// The rows of a table.
    Scan(Box<Scan>),
    /// A system table, whose columns are numbered from this one.
    System(&'static SystemTable, ColumnId),
    /// Rows that are written out, under these columns.
    Values(Vec<ColumnId>, Vec<Vec<Expr>>),
    /// The rows of set-returning functions side by side, and their number.
    Functions(Vec<(ColumnId, Expr)>, Option<ColumnId>),
    /// The rows of a WITH query, under these columns.
    Cte(Arc<Cte>, Vec<ColumnId>),
    /// Rows from outside the statement, with their name and columns.
    Supplied(Supplier, String, Vec<ColumnId>),
    /// The rows of the last round of the recursion that counts its rounds in this column.
    WorkTable(ColumnId, Vec<ColumnId>),
    /// The rows for which all of these hold.
    Filter(Vec<Expr>),
    /// The rows of its input. No condition from above sees other rows than these, unless it can tell nothing of them. The planner removes it.
    Barrier,
    /// Adds columns.
    Map(Vec<(ColumnId, Expr)>),
    /// Each row of the first input with the rows of the second, which may depend on it.
    Join(JoinKind, Vec<Expr>),
    /// A row for each group.
    Aggregate(Box<Aggregate>),
    /// Its input is sorted by partition and order.
    Window(Box<Window>),
    /// Its input in the order of these keys.
    Sort(Vec<SortKey>),
    /// The first of each run of rows that agree in these columns.
    Unique(Vec<ColumnId>),
    /// The count and the offset, either of which may be NULL; and what WITH TIES compares.
    Limit(Vec<Expr>, Vec<ColumnId>),
    /// The rows of its input, once those of these tables that they are made of are locked; and whether a limit
    /// counts its rows, beyond which none may be locked.
    Lock(Vec<LockedTable>, bool),
    /// UNION, INTERSECT or EXCEPT of its inputs.
    SetOperation(Box<SetOperation>),
}

/// Reads a table.
#[derive(Clone, Debug)]
pub struct Scan {
    /// Which one.
    pub table: Arc<Table>,
    /// The table's columns are numbered from this one.
    pub first: ColumnId,
    /// What is known of its rows, if it had any when it was analyzed.
    pub statistics: Option<Arc<sql_catalog::TableStatistics>>,
    /// The expressions of its statistics objects that have been analyzed.
    pub analyzed_expressions: Vec<(sql_catalog::ExpressionId, Expr)>,
    /// What its virtual columns stand for, by their IDs in the table. The scan does not give them.
    pub virtual_columns: Arc<[(u32, Expr)]>,
    /// The expression of a generated region column, if rows with equal inputs are certain to be in one region.
    pub generated_region: Option<Arc<Expr>>,
    /// Set if the table is read through an ancestor.
    pub membership: Option<Arc<Membership>>,
}

/// A table whose rows FOR UPDATE locks.
#[derive(Clone, Debug)]
pub struct LockedTable {
    /// Which one.
    pub table: Arc<Table>,
    /// Set if the rows of its descendants are included.
    pub hierarchy: Option<Arc<Hierarchy>>,
    /// The columns of its primary key, or of the hierarchy's locator.
    pub key: Vec<ColumnId>,
    /// How strongly.
    pub strength: RowLock,
    /// What to do about a row that another transaction holds.
    pub wait: LockWait,
    /// The same for all tables of an operator.
    pub phase: LockPhase,
}

/// A locking query skips the rows that its transaction changes while it runs. If its select list may change them, that is
/// computed between two operators.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockPhase {
    /// Locks rows.
    Acquire,
    /// Skips changed rows.
    Recheck,
    /// Does both.
    Both,
}

/// The locking clauses, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "each is named as it is written")]
pub enum RowLock {
    KeyShare,
    Share,
    NoKeyUpdate,
    Update,
}

/// Where several clauses name a table, the later of these counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "each is named as it is written")]
pub enum LockWait {
    Wait,
    SkipLocked,
    NoWait,
}

/// A WITH query: computed once however often it is read, and only as far as it is read.
#[derive(Clone, Debug)]
pub struct Cte {
    /// Tells it from the statement's other ones, and from its subqueries.
    pub id: usize,
    /// What the statement calls it.
    pub name: String,
    /// What gives its rows.
    pub body: CteBody,
    /// The columns that it selects.
    pub columns: Vec<ColumnId>,
    /// The columns of enclosing queries that it depends on.
    pub outer: Vec<ColumnId>,
    /// Of all that it computes.
    pub traits: Traits,
    /// It was said to be MATERIALIZED.
    pub is_fenced: bool,
}

/// The producer of a WITH item's rows.
#[derive(Clone, Debug)]
pub enum CteBody {
    /// A query that is planned with its readers.
    Query(Rel),
    /// The write or query at this position among those that all parts of a writing statement share.
    Shared(usize),
}

impl Cte {
    /// Its query, unless it is shared.
    pub fn query(&self) -> Option<&Rel> {
        if let CteBody::Query(rel) = &self.body { Some(rel) } else { None }
    }
}

/// What a join does with rows that have no partner. A right join is a left one with its sides swapped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    /// It drops them.
    Inner,
    /// It keeps those of its first input.
    Left,
    /// It keeps those of both.
    Full,
    /// It gives each row of its first input once that has a partner, and nothing of the partner.
    Semi,
    /// It gives just those of its first input.
    Anti,
    /// An inner join whose second input is computed anew for each row of the first, in their order.
    Expand,
}

/// Groups, and what is computed for each.
#[derive(Clone, Debug, Default)]
pub struct Aggregate {
    /// What is grouped by; with none there is one group.
    pub keys: Vec<ColumnId>,
    /// The column that tells the grouping set of a row by its place, and the keys of each set.
    pub sets: Option<(ColumnId, Vec<Vec<ColumnId>>)>,
    /// The aggregates, each with the column that it gives.
    pub calls: Vec<(ColumnId, AggregateCall)>,
}

/// One aggregate as it is called.
#[derive(Clone, Debug, PartialEq)]
pub struct AggregateCall {
    /// Which one.
    pub function: AggregateFunction,
    /// How it is computed, if a user has defined it.
    pub user: Option<Arc<UserAggregate>>,
    /// Its arguments, then what it is ordered by.
    pub args: Vec<Expr>,
    /// The keys name places in `args`.
    pub order: Vec<SortKey>,
    /// Rows with the same arguments count once.
    pub is_distinct: bool,
    /// Only the rows count for which this holds.
    pub filter: Option<Expr>,
}

/// One key of an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SortKey {
    /// What is compared.
    pub column: ColumnId,
    /// The largest comes first.
    pub descending: bool,
    /// NULL comes before all values, whatever the direction.
    pub nulls_first: bool,
}

/// The calls of window functions that share a partition and an order.
#[derive(Clone, Debug)]
pub struct Window {
    /// PARTITION BY.
    pub partition: Vec<ColumnId>,
    /// ORDER BY.
    pub order: Vec<SortKey>,
    /// The functions, each with the column that it gives.
    pub calls: Vec<(ColumnId, WindowCall)>,
}

/// One window function as it is called.
#[derive(Clone, Debug, PartialEq)]
pub struct WindowCall {
    /// Which one.
    pub function: WindowFunction,
    /// Its arguments.
    pub args: Vec<Expr>,
    /// Only the rows count for which this holds.
    pub filter: Option<Expr>,
    /// The rows that it sees.
    pub frame: Frame,
}

/// What can be called with OVER.
#[derive(Clone, Debug, PartialEq)]
pub enum WindowFunction {
    /// `row_number`.
    RowNumber,
    /// `rank`.
    Rank,
    /// `dense_rank`.
    DenseRank,
    /// `percent_rank`.
    PercentRank,
    /// `cume_dist`.
    CumeDist,
    /// `ntile`.
    Ntile,
    /// `lag`.
    Lag,
    /// `lead`.
    Lead,
    /// `first_value`.
    FirstValue,
    /// `last_value`.
    LastValue,
    /// `nth_value`.
    NthValue,
    /// An aggregate over the frame.
    Aggregate(AggregateFunction),
    /// A user-defined aggregate over the frame.
    User(Arc<UserAggregate>),
}

/// The rows of a partition that a window function sees.
#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    /// What its offsets count.
    pub units: FrameUnits,
    /// Its start and its end, each with its offset if it has one.
    pub bounds: [(FrameBound, Option<Expr>); 2],
    /// The rows between them that it does not have.
    pub exclusion: FrameExclusion,
}

/// What the offsets of a frame count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameUnits {
    /// Rows.
    Rows,
    /// The difference in the one key of the order.
    Range,
    /// Groups of peers.
    Groups,
}

/// Where a frame starts or ends, in the order of these places.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FrameBound {
    /// UNBOUNDED PRECEDING.
    First,
    /// An offset PRECEDING.
    Preceding,
    /// CURRENT ROW.
    Current,
    /// An offset FOLLOWING.
    Following,
    /// UNBOUNDED FOLLOWING.
    Last,
}

/// Makes one set of rows of those of its inputs.
#[derive(Clone, Debug)]
pub struct SetOperation {
    /// How.
    pub kind: SetKind,
    /// Duplicates are kept.
    pub all: bool,
    /// The columns that it gives.
    pub columns: Vec<ColumnId>,
    /// Which columns of each input these are.
    pub sources: Vec<Vec<ColumnId>>,
}

/// Which rows a set operation gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetKind {
    /// Those of all inputs.
    Union,
    /// Those of the first input that the second has too.
    Intersect,
    /// Those of the first input that the second has not.
    Except,
    /// The second input runs again and again, over the rows of the round before. The column counts the rounds.
    Recursive(ColumnId),
}

impl SortKey {
    /// The smallest first, and NULL last.
    pub fn ascending(column: ColumnId) -> SortKey {
        SortKey { column, descending: false, nulls_first: false }
    }
}

impl Scan {
    /// The position in the table of one of its columns.
    pub fn position(&self, id: ColumnId) -> Option<usize> {
        id.checked_sub(self.first).filter(|position| *position < self.table.columns.len())
    }

    /// Whether an expression is the table's column of this ID, or what that stands for if it is virtual.
    pub fn is_column(&self, column_id: u32, expr: &Expr) -> bool {
        let position = expr.as_column().and_then(|id| self.position(id));
        position.is_some_and(|position| self.table.columns[position].id == column_id)
            || self.virtual_column(column_id).any(|form| form == expr)
    }

    /// The equivalent forms of the expression of a virtual column.
    pub fn virtual_column(&self, column_id: u32) -> impl Iterator<Item = &Expr> {
        self.virtual_columns.iter().filter(move |(id, _)| *id == column_id).map(|(_, expr)| expr)
    }

    /// Whether an index is certain to have all rows for which these conditions hold.
    pub fn is_covered(&self, index: &IndexDescriptor, conditions: &[&Expr]) -> bool {
        index.predicate.is_none_or(|id| self.virtual_column(id).any(|predicate| predicate.follows_from(conditions)))
    }
}

/// Visits the expressions of a node, by shared or by mutable reference.
macro_rules! each_expr {
    ($node:expr, $visit:ident, $iter:ident) => {
        match $node {
            Node::Values(_, rows) => rows.$iter().flatten().for_each($visit),
            Node::Functions(list, _) | Node::Map(list) => list.$iter().for_each(|(_, expr)| $visit(expr)),
            Node::Filter(list) | Node::Join(_, list) | Node::Limit(list, _) => list.$iter().for_each($visit),
            Node::Aggregate(aggregate) => aggregate
                .calls
                .$iter()
                .flat_map(|(_, call)| call.args.$iter().chain(call.filter.$iter()))
                .for_each($visit),
            Node::Window(window) => {
                for (_, call) in window.calls.$iter() {
                    let offsets = call.frame.bounds.$iter().flat_map(|(_, offset)| offset);
                    call.args.$iter().chain(call.filter.$iter()).chain(offsets).for_each(&mut $visit);
                }
            }
            _ => {}
        }
    };
}

impl Node {
    /// Visits its expressions, but not their arguments.
    pub fn for_each_expr<'a>(&'a self, mut visit: impl FnMut(&'a Expr)) {
        self.user_aggregates().into_iter().flat_map(|aggregate| aggregate.exprs()).for_each(&mut visit);
        each_expr!(self, visit, iter);
    }

    /// The user-defined aggregates that it computes.
    pub fn user_aggregates<'a>(&'a self) -> Vec<&'a UserAggregate> {
        let of_window =
            |call: &'a WindowCall| if let WindowFunction::User(user) = &call.function { Some(&**user) } else { None };
        match self {
            Node::Aggregate(aggregate) => aggregate.calls.iter().filter_map(|(_, call)| call.user.as_deref()).collect(),
            Node::Window(window) => window.calls.iter().filter_map(|(_, call)| of_window(call)).collect(),
            _ => Vec::new(),
        }
    }

    /// The same, except for those of user-defined aggregates.
    pub fn for_each_expr_mut(&mut self, mut visit: impl FnMut(&mut Expr)) {
        each_expr!(self, visit, iter_mut);
    }

    /// Adds the columns that it gives values.
    pub fn add_defined(&self, to: &mut impl Extend<ColumnId>) {
        match self {
            Node::Scan(scan) => to.extend(scan.first..scan.first + scan.table.columns.len()),
            Node::System(table, first) => to.extend(*first..first + table.columns.len()),
            Node::Values(ids, _) | Node::Cte(_, ids) | Node::Supplied(.., ids) | Node::WorkTable(_, ids) => {
                to.extend(ids.iter().copied())
            }
            Node::Functions(list, number) => to.extend(list.iter().map(|(id, _)| *id).chain(*number)),
            Node::Map(list) => to.extend(list.iter().map(|(id, _)| *id)),
            Node::Aggregate(aggregate) => {
                to.extend(aggregate.calls.iter().map(|(id, _)| *id).chain(aggregate.sets.as_ref().map(|sets| sets.0)));
            }
            Node::Window(window) => to.extend(window.calls.iter().map(|(id, _)| *id)),
            Node::SetOperation(set) => {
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
            Node::Cte(cte, _) => to.extend(&cte.outer),
            Node::WorkTable(round, _) => to.extend([round]),
            Node::Aggregate(aggregate) => to.extend(&aggregate.keys),
            Node::Window(window) => to.extend(window.order.iter().map(|key| &key.column).chain(&window.partition)),
            Node::Sort(keys) => to.extend(keys.iter().map(|key| key.column)),
            Node::Unique(ids) | Node::Limit(_, ids) => to.extend(ids),
            Node::Lock(tables, _) => to.extend(tables.iter().flat_map(|locked| &locked.key)),
            Node::SetOperation(set) => to.extend(set.sources.iter().flatten()),
            _ => {}
        }
    }
}

impl Rel {
    /// An operator over these inputs.
    pub fn new(node: Node, inputs: Vec<Rel>) -> Rel {
        Rel { node, inputs }
    }

    /// An operator without inputs.
    pub fn leaf(node: Node) -> Rel {
        Rel::new(node, Vec::new())
    }

    /// An operator over this one.
    pub fn then(self, node: Node) -> Rel {
        Rel::new(node, vec![self])
    }

    /// Its rows for which all of these hold.
    pub fn filter(self, conditions: Vec<Expr>) -> Rel {
        if conditions.is_empty() { self } else { self.then(Node::Filter(conditions)) }
    }

    /// Its rows with these columns added.
    pub fn map(self, columns: Vec<(ColumnId, Expr)>) -> Rel {
        if columns.is_empty() { self } else { self.then(Node::Map(columns)) }
    }

    /// Its rows in this order.
    pub fn sort(self, keys: Vec<SortKey>) -> Rel {
        if keys.is_empty() { self } else { self.then(Node::Sort(keys)) }
    }

    /// One row for each value of these columns.
    pub fn distinct(self, keys: Vec<ColumnId>) -> Rel {
        match keys.is_empty() {
            true => self.then(Node::Unique(keys)),
            false => self.then(Node::Aggregate(Box::new(Aggregate { keys, ..Aggregate::default() }))),
        }
    }

    /// Its rows joined to those of another operator.
    pub fn join(self, kind: JoinKind, right: Rel, on: Vec<Expr>) -> Rel {
        match (&self.node, kind) {
            (Node::Unit, JoinKind::Inner | JoinKind::Expand) => right.filter(on),
            _ => Rel::new(Node::Join(kind, on), vec![self, right]),
        }
    }

    /// Its conditions if it is a filter, and what is below them.
    pub fn unfiltered(&self) -> (&[Expr], &Rel) {
        match &self.node {
            Node::Filter(conditions) => (conditions, &self.inputs[0]),
            _ => (&[], self),
        }
    }

    /// Visits itself and its inputs, but not subqueries and WITH queries.
    pub fn walk<'a>(&'a self, visit: &mut impl FnMut(&'a Rel)) {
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
            Node::Cte(cte, _) => traits = traits | cte.traits,
            Node::System(..) => traits = traits | Traits::SYSTEM,
            node => node.for_each_expr(|expr| traits = traits | expr.traits),
        });
        traits
    }
}

/// Where the rows of a [`Node::Supplied`] come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Supplier {
    /// A query that reads another snapshot, or that has already run.
    Source,
    /// The OLD TABLE of the running trigger.
    OldRows,
    /// Its NEW TABLE.
    NewRows,
}
