//! Resolved trees: what the resolver makes of a statement, and the stored form of defaults, checks, generated columns, index
//! expressions, views, policies and trigger conditions.
//!
//! ```text
//!   CHECK (at >= '2024-01-01')      ranges  0: the owning table
//!                                   nodes   0: column 2 of range 0                  timestamptz
//!                                           1: constant 2024-01-01 00:00:00+00      timestamptz
//!                                   root ─▶ 2: operator >= of nodes 0 and 1         boolean
//! ```
//!
//! The tree is stored as flat lists whose entries refer to each other by index, so that serializing, comparing and
//! dropping it never recurse. Code that follows the indexes must use [`sql_error::stack::level`].
//!
//! Invariant: a definition contains no name of a user's object and no value whose meaning depends on a setting. It is
//! not constant-folded, and functions are not inlined.
//!
//! Knows nothing of syntax trees and of the function registry.

mod constant;
mod field;
mod node;
mod parts;
mod query;
mod range;
mod references;
mod stored;
mod tree;
mod write;

pub use constant::Constant;
pub use field::{FieldOwner, FieldRef};
pub use node::{
    Call, CallSyntax, Callee, ColumnRef, Frame, FrameBound, FrameExclusion, FrameUnits, Node, NodeId, NodeKind,
    QueryId, RangeId, SortFamily, SortKey, SubqueryKind, Subscript, Test, Window, WindowId,
};
pub use parts::Part;
pub use query::{
    Body, Cte, Cycle, Grouping, Key, Lock, LockStrength, LockWait, Query, Search, Select, SetOperator, Target,
};
pub use range::{FunctionColumn, Join, JoinKind, Range, RangeKind, Sample};
pub use references::Reference;
pub use stored::StoredDefinition;
pub use tree::{Definition, Derivation, Root, Tree};
pub use write::{ConflictClause, Insertion, SetClause, WhenClause, Write, WriteAction};
