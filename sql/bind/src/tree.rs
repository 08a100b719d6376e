//! The typed trees: the output of the binder. The planner lowers the operators, and all stages share the expressions.
//!
//! ```text
//!   Rel   an operator over rows, with its inputs        Scan, Filter, Map, Join, Aggregate, Window, Sort, …
//!   Expr  a value, with its arguments and its type      Column, Call, Case, Cast, Subquery, …
//! ```
//!
//! Every column of a statement has a [`ColumnId`] of its own, whichever query it belongs to. Operators add columns and never renumber
//! them, so a condition can move without being rewritten. Correlation is a reference to a column that no input defines.
//!
//! Knows nothing of names and syntax.
//!
//! Source: CockroachDB's optimizer, for column IDs and outer columns.

mod constraints;
mod effect;
mod eval;
mod expr;
mod implication;
mod integers;
mod key_tests;
mod lookahead;
mod pruning;
mod rel;
mod subplans;

pub use constraints::{Constraints, DomainCheck};
pub use effect::{Advisory, AdvisoryScope, Effect, TransactionFunction};
pub use eval::{EvalContext, Step};
pub use expr::{Comparison, Expr, Op, RoutineCall, Subquery, SubqueryKind, Tag, Traits};
pub use lookahead::Lookahead;
pub use pruning::{KeyTest, Membership, PartitionLevel};
pub use rel::{
    Aggregate, AggregateCall, Cte, CteBody, Frame, FrameBound, FrameUnits, JoinKind, LockPhase, LockWait, LockedTable,
    Node, Rel, RowLock, Scan, SetKind, SetOperation, SortKey, Supplier, UserAggregate, Window, WindowCall,
    WindowFunction,
};

/// A column of a statement: its place among all of them, and in the row that the statement is executed with.
pub type ColumnId = usize;

/// A set of columns.
pub type Columns = std::collections::BTreeSet<ColumnId>;
