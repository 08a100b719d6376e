//! Operators over rows.

use std::sync::Arc;

use super::{Access, ColumnId, Columns, Expr, Traits};
use crate::catalog::Table;
use crate::functions::AggregateFunction;
use crate::pg_catalog::SystemTable;
use crate::stack::level;

/// An operator and its inputs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rel {
    pub node: Node,
    pub inputs: Vec<Rel>,
    /// Its columns that are used above it; known once it is planned.
    pub columns: Vec<ColumnId>,
    /// Whether DataFusion may execute it; known once it is planned.
    pub is_vectorized: bool,
}

/// What an operator does.
#[derive(Clone, Debug, Default)]
pub(crate) enum Node {
    /// One row of no columns.
    #[default]
    Unit,
    Scan(Box<Scan>),
    /// A system table, whose columns are numbered from this one.
    System(&'static SystemTable, ColumnId),
    Values(Vec<ColumnId>, Vec<Vec<Expr>>),
    /// The rows of set-returning functions side by side, and their number.
    Functions(Vec<(ColumnId, Expr)>, Option<ColumnId>),
    /// The rows of a WITH query, under these columns.
    Cte(Arc<Cte>, Vec<ColumnId>),
    /// The rows of the last round of the recursion that counts its rounds in this column.
    WorkTable(ColumnId, Vec<ColumnId>),
    /// The rows for which all of these hold.
    Filter(Vec<Expr>),
    /// Adds columns.
    Map(Vec<(ColumnId, Expr)>),
    /// Each row of the first input with the rows of the second, which may depend on it. The planner moves the conditions into the
    /// second input, but for a full join.
    Join(JoinKind, Vec<Expr>),
    Probe(Box<Probe>),
    Aggregate(Box<Aggregate>),
    /// Its input is sorted by partition and order.
    Window(Box<Window>),
    /// The keys, and the terms of a sum of how many rows are needed; none for all.
    Sort(Vec<SortKey>, Vec<Expr>),
    /// The first of each run of rows that agree in these columns.
    Unique(Vec<ColumnId>),
    /// The count and the offset, either of which may be NULL; and what WITH TIES compares.
    Limit(Vec<Expr>, Vec<ColumnId>),
    SetOperation(Box<SetOperation>),
}

/// Reads a table.
#[derive(Clone, Debug)]
pub(crate) struct Scan {
    pub table: Arc<Table>,
    /// The table's columns are numbered from this one.
    pub first: ColumnId,
    pub access: Access,
}

/// A WITH query: computed once however often it is read, and only as far as it is read.
#[derive(Clone, Debug)]
pub(crate) struct Cte {
    pub id: usize,
    pub name: String,
    pub rel: Rel,
    pub columns: Vec<ColumnId>,
    pub outer: Vec<ColumnId>,
    pub traits: Traits,
    /// It was said to be MATERIALIZED.
    pub is_fenced: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JoinKind {
    Inner,
    Left,
    Full,
    /// An inner join whose second input is computed anew for each row of the first, in their order.
    Expand,
}

/// The rows of its first input whose keys have given values, from a hash table that is built once for all who ask. A second input,
/// if there is one, finds the same rows in the table itself.
#[derive(Clone, Debug)]
pub(crate) struct Probe {
    /// Over the input.
    pub keys: Vec<Expr>,
    /// Over outer columns.
    pub values: Vec<Expr>,
    /// The second input reads a part of an index only.
    pub is_indexed: bool,
    /// What the first input itself depends on: the table is built anew when one of these changes.
    pub outer: Vec<ColumnId>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Aggregate {
    pub keys: Vec<ColumnId>,
    /// The column that tells the grouping set of a row by its place, and the keys of each set.
    pub sets: Option<(ColumnId, Vec<Vec<ColumnId>>)>,
    pub calls: Vec<(ColumnId, AggregateCall)>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct AggregateCall {
    pub function: AggregateFunction,
    /// Its arguments, then what it is ordered by.
    pub args: Vec<Expr>,
    /// The keys name places in `args`.
    pub order: Vec<SortKey>,
    pub is_distinct: bool,
    pub filter: Option<Expr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SortKey {
    pub column: ColumnId,
    pub descending: bool,
    pub nulls_first: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Window {
    pub partition: Vec<ColumnId>,
    pub order: Vec<SortKey>,
    pub calls: Vec<(ColumnId, WindowCall)>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct WindowCall {
    pub function: WindowFunction,
    pub args: Vec<Expr>,
    pub filter: Option<Expr>,
    pub frame: Frame,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile,
    Lag,
    Lead,
    FirstValue,
    LastValue,
    NthValue,
    Aggregate(AggregateFunction),
}

/// The rows of a partition that a window function sees.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Frame {
    pub units: FrameUnits,
    /// Its start and its end, each with its offset if it has one.
    pub bounds: [(FrameBound, Option<Expr>); 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FrameUnits {
    Rows,
    Range,
    Groups,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FrameBound {
    First,
    Preceding,
    Current,
    Following,
    Last,
}

#[derive(Clone, Debug)]
pub(crate) struct SetOperation {
    pub kind: SetKind,
    /// Duplicates are kept.
    pub all: bool,
    pub columns: Vec<ColumnId>,
    /// Which columns of each input these are.
    pub sources: Vec<Vec<ColumnId>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SetKind {
    Union,
    Intersect,
    Except,
    /// The second input runs again and again, over the rows of the round before. The column counts the rounds.
    Recursive(ColumnId),
}

impl SortKey {
    pub fn ascending(column: ColumnId) -> SortKey {
        SortKey { column, descending: false, nulls_first: false }
    }
}

impl Scan {
    /// The position in the table of one of its columns.
    pub fn position(&self, id: ColumnId) -> Option<usize> {
        id.checked_sub(self.first).filter(|position| *position < self.table.columns.len())
    }
}

/// Visits the expressions of a node, by shared or by mutable reference.
macro_rules! each_expr {
    ($node:expr, $visit:ident, $iter:ident) => {
        match $node {
            Node::Values(_, rows) => rows.$iter().flatten().for_each($visit),
            Node::Functions(list, _) | Node::Map(list) => list.$iter().for_each(|(_, expr)| $visit(expr)),
            Node::Filter(list) | Node::Join(_, list) | Node::Limit(list, _) => list.$iter().for_each($visit),
            Node::Probe(probe) => probe.keys.$iter().chain(probe.values.$iter()).for_each($visit),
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
    pub fn for_each_expr<'a>(&'a self, mut visit: impl FnMut(&'a Expr)) {
        if let Node::Scan(scan) = self {
            scan.access.for_each_expr(&mut visit);
        }
        each_expr!(self, visit, iter);
    }

    /// The same before access paths are chosen.
    pub fn for_each_expr_mut(&mut self, mut visit: impl FnMut(&mut Expr)) {
        each_expr!(self, visit, iter_mut);
    }

    /// Adds the columns that it gives values.
    pub fn add_defined(&self, to: &mut impl Extend<ColumnId>) {
        match self {
            Node::Scan(scan) => to.extend(scan.first..scan.first + scan.table.columns.len()),
            Node::System(table, first) => to.extend(*first..first + table.columns.len()),
            Node::Values(ids, _) | Node::Cte(_, ids) | Node::WorkTable(_, ids) => to.extend(ids.iter().copied()),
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
            Node::Sort(keys, _) => to.extend(keys.iter().map(|key| key.column)),
            Node::Unique(ids) | Node::Limit(_, ids) => to.extend(ids),
            Node::SetOperation(set) => to.extend(set.sources.iter().flatten()),
            _ => {}
        }
    }
}

impl Rel {
    pub fn new(node: Node, inputs: Vec<Rel>) -> Rel {
        Rel { node, inputs, ..Rel::default() }
    }

    pub fn leaf(node: Node) -> Rel {
        Rel::new(node, Vec::new())
    }

    /// An operator over this one.
    pub fn then(self, node: Node) -> Rel {
        Rel::new(node, vec![self])
    }

    pub fn filter(self, conditions: Vec<Expr>) -> Rel {
        if conditions.is_empty() { self } else { self.then(Node::Filter(conditions)) }
    }

    pub fn map(self, columns: Vec<(ColumnId, Expr)>) -> Rel {
        if columns.is_empty() { self } else { self.then(Node::Map(columns)) }
    }

    pub fn sort(self, keys: Vec<SortKey>) -> Rel {
        if keys.is_empty() { self } else { self.then(Node::Sort(keys, Vec::new())) }
    }

    /// One row for each value of these columns.
    pub fn distinct(self, keys: Vec<ColumnId>) -> Rel {
        match keys.is_empty() {
            true => self.then(Node::Unique(keys)),
            false => self.then(Node::Aggregate(Box::new(Aggregate { keys, ..Aggregate::default() }))),
        }
    }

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

    pub fn traits(&self) -> Traits {
        let mut traits = Traits::default();
        self.walk(&mut |rel| match &rel.node {
            Node::Cte(cte, _) => traits = traits | cte.traits,
            // All of its rows are made at once.
            Node::System(..) => traits = traits | Traits::COSTLY,
            node => node.for_each_expr(|expr| traits = traits | expr.traits),
        });
        traits
    }
}
