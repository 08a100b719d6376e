//! The typed trees: what the binder makes of a statement, the planner rearranges, and the executor runs.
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

mod access;
mod constraints;
mod effect;
mod eval;
mod expr;
mod implication;
mod integers;
mod key_tests;
mod rel;
mod subplans;

pub use access::pruning::{KeyTest, Membership, PartitionLevel};
pub use access::{Access, Bound, Equal, Path, SearchOperator};
pub use constraints::{Constraints, DomainCheck};
pub use effect::{Advisory, AdvisoryScope, Effect};
pub use eval::{EvalContext, Step};
pub use expr::{Comparison, Expr, Op, RoutineCall, Subquery, SubqueryKind, Tag, Traits};
pub use rel::{
    Aggregate, AggregateCall, Cte, Frame, FrameBound, FrameUnits, JoinKind, LockPhase, LockWait, LockedTable, Node,
    Probe, Rel, RowLock, Scan, SetKind, SetOperation, SortKey, StepSource, UserAggregate, Window, WindowCall,
    WindowFunction,
};

/// A column of a statement: its place among all of them, and in the row that the statement is executed with.
pub type ColumnId = usize;

/// A set of columns.
pub type Columns = std::collections::BTreeSet<ColumnId>;
