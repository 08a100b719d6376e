//! One operator of a logical plan, with typed expressions and without its inputs.
//!
//! An extension node holds one, and [`Context::open`](super::Context::open) decodes DataFusion's own nodes to one.

use std::sync::Arc;

use sql_bind::tree::{
    Aggregate, ColumnId, Columns, Cte, Expr, JoinKind, LockedTable, Node, Scan, SetKind, SetOperation, SortKey,
    Supplier, UserAggregate, Window, WindowCall, WindowFunction,
};
use sql_catalog::pg_catalog::SystemTable;

/// A logical operator.
#[derive(Clone, Debug, Default)]
pub(crate) enum LogicalNode {
    /// One row without columns.
    #[default]
    Unit,
    Scan(Box<Scan>),
    System {
        table: &'static SystemTable,
        first: ColumnId,
    },
    Values {
        columns: Vec<ColumnId>,
        rows: Vec<Vec<Expr>>,
    },
    Functions {
        calls: Vec<(ColumnId, Expr)>,
        ordinality: Option<ColumnId>,
    },
    Cte {
        cte: Arc<Cte>,
        columns: Vec<ColumnId>,
    },
    Supplied {
        source: Supplier,
        name: String,
        columns: Vec<ColumnId>,
    },
    WorkTable {
        round: ColumnId,
        columns: Vec<ColumnId>,
    },
    /// An earlier condition may guard a later one.
    Filter {
        conditions: Vec<Expr>,
    },
    /// Only leakproof conditions may move below it.
    Barrier,
    Map {
        values: Vec<(ColumnId, Expr)>,
    },
    /// The second input may refer to columns of the first.
    Join {
        kind: JoinKind,
        on: Vec<Expr>,
    },
    Aggregate(Box<Aggregate>),
    /// Its input is sorted by partition and order.
    Window(Box<Window>),
    Sort {
        keys: Vec<SortKey>,
    },
    /// Keeps the first of each run of equal rows.
    Unique {
        keys: Vec<ColumnId>,
    },
    /// `counts` has the count and the offset. Either may be NULL.
    Limit {
        counts: Vec<Expr>,
        ties: Vec<ColumnId>,
    },
    Lock {
        tables: Vec<LockedTable>,
        is_limited: bool,
    },
    SetOperation(Box<SetOperation>),
}

impl From<Node> for LogicalNode {
    fn from(node: Node) -> Self {
        match node {
            Node::Unit => LogicalNode::Unit,
            Node::Barrier => LogicalNode::Barrier,
            Node::Scan(scan) => LogicalNode::Scan(scan),
            Node::Aggregate(aggregate) => LogicalNode::Aggregate(aggregate),
            Node::Window(window) => LogicalNode::Window(window),
            Node::SetOperation(set) => LogicalNode::SetOperation(set),
            Node::System(table, first) => LogicalNode::System { table, first },
            Node::Values(columns, rows) => LogicalNode::Values { columns, rows },
            Node::Functions(calls, ordinality) => LogicalNode::Functions { calls, ordinality },
            Node::Cte(cte, columns) => LogicalNode::Cte { cte, columns },
            Node::Supplied(source, name, columns) => LogicalNode::Supplied { source, name, columns },
            Node::WorkTable(round, columns) => LogicalNode::WorkTable { round, columns },
            Node::Filter(conditions) => LogicalNode::Filter { conditions },
            Node::Map(values) => LogicalNode::Map { values },
            Node::Join(kind, on) => LogicalNode::Join { kind, on },
            Node::Sort(keys) => LogicalNode::Sort { keys },
            Node::Unique(keys) => LogicalNode::Unique { keys },
            Node::Limit(counts, ties) => LogicalNode::Limit { counts, ties },
            Node::Lock(tables, is_limited) => LogicalNode::Lock { tables, is_limited },
        }
    }
}

impl LogicalNode {
    /// Visits its expressions, but not their arguments.
    pub fn for_each_expr<'a>(&'a self, mut visit: impl FnMut(&'a Expr)) {
        self.user_aggregates().into_iter().flat_map(|aggregate| aggregate.exprs()).for_each(&mut visit);
        match self {
            LogicalNode::Values { rows, .. } => rows.iter().flatten().for_each(visit),
            LogicalNode::Functions { calls: list, .. } | LogicalNode::Map { values: list } => {
                list.iter().for_each(|(_, expr)| visit(expr))
            }
            LogicalNode::Filter { conditions: list }
            | LogicalNode::Join { on: list, .. }
            | LogicalNode::Limit { counts: list, .. } => list.iter().for_each(visit),
            LogicalNode::Aggregate(aggregate) => {
                aggregate.calls.iter().flat_map(|(_, call)| call.args.iter().chain(call.filter.iter())).for_each(visit)
            }
            LogicalNode::Window(window) => {
                for (_, call) in window.calls.iter() {
                    let offsets = call.frame.bounds.iter().flat_map(|(_, offset)| offset);
                    call.args.iter().chain(call.filter.iter()).chain(offsets).for_each(&mut visit);
                }
            }
            _ => {}
        }
    }

    /// The user-defined aggregates that it computes.
    pub fn user_aggregates<'a>(&'a self) -> Vec<&'a UserAggregate> {
        let of_window =
            |call: &'a WindowCall| if let WindowFunction::User(user) = &call.function { Some(&**user) } else { None };
        match self {
            LogicalNode::Aggregate(aggregate) => {
                aggregate.calls.iter().filter_map(|(_, call)| call.user.as_deref()).collect()
            }
            LogicalNode::Window(window) => window.calls.iter().filter_map(|(_, call)| of_window(call)).collect(),
            _ => Vec::new(),
        }
    }

    /// Adds the columns that it defines.
    pub fn add_defined(&self, to: &mut impl Extend<ColumnId>) {
        match self {
            LogicalNode::Scan(scan) => to.extend(scan.first..scan.first + scan.table.columns.len()),
            LogicalNode::System { table, first } => to.extend(*first..first + table.columns.len()),
            LogicalNode::Values { columns: ids, .. }
            | LogicalNode::Cte { columns: ids, .. }
            | LogicalNode::Supplied { columns: ids, .. }
            | LogicalNode::WorkTable { columns: ids, .. } => to.extend(ids.iter().copied()),
            LogicalNode::Functions { calls: list, ordinality: number } => {
                to.extend(list.iter().map(|(id, _)| *id).chain(*number))
            }
            LogicalNode::Map { values: list } => to.extend(list.iter().map(|(id, _)| *id)),
            LogicalNode::Aggregate(aggregate) => {
                to.extend(aggregate.calls.iter().map(|(id, _)| *id).chain(aggregate.sets.as_ref().map(|sets| sets.0)));
            }
            LogicalNode::Window(window) => to.extend(window.calls.iter().map(|(id, _)| *id)),
            LogicalNode::SetOperation(set) => {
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
            LogicalNode::Cte { cte, .. } => to.extend(&cte.outer),
            LogicalNode::WorkTable { round, .. } => to.extend([round]),
            LogicalNode::Aggregate(aggregate) => to.extend(&aggregate.keys),
            LogicalNode::Window(window) => {
                to.extend(window.order.iter().map(|key| &key.column).chain(&window.partition))
            }
            LogicalNode::Sort { keys, .. } => to.extend(keys.iter().map(|key| key.column)),
            LogicalNode::Unique { keys: ids } | LogicalNode::Limit { ties: ids, .. } => to.extend(ids),
            LogicalNode::Lock { tables, .. } => to.extend(tables.iter().flat_map(|locked| &locked.key)),
            LogicalNode::SetOperation(set) => to.extend(set.sources.iter().flatten()),
            _ => {}
        }
    }
}
