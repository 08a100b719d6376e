//! The properties of an operator that decide how and where it runs. [`crate::modes`] derives them.

use sql_bind::tree::Expr;

use super::Scan;

/// The execution modes that are open to an operator. The default allows only rows at the gateway.
#[derive(Clone, Copy, Debug, Default)]
pub struct Modes {
    /// When the operators above read all its rows.
    pub is_drained: When,
    /// When its input is known to be large enough for batches.
    pub is_large: When,
    /// How it can work on batches. An operator that is restarted for each outer row cannot.
    pub form: BatchForm,
    /// Only the row executor can evaluate its own expressions.
    pub needs_rows: bool,
    /// Where it can provide its rows.
    pub location: Location,
    /// How its input rows must move if they are on several nodes.
    pub exchange: Exchange,
    /// It can be the top of a distributed plan.
    pub is_distributable: bool,
    /// Flows would read rows that the gateway skips if its caller stops early.
    pub needs_whole_result: bool,
    /// Its scans are read to their ends, in any order.
    pub is_unordered: bool,
}

/// A condition on an execution.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum When {
    /// It is false.
    #[default]
    Never,
    /// It is true.
    Always,
    /// The caller sets no limit on the rows of the result.
    ResultIsDrained,
    /// The test at this position among the plan's [`Conditions`] passes.
    Test(usize),
}

impl From<bool> for When {
    fn from(holds: bool) -> Self {
        if holds { When::Always } else { When::Never }
    }
}

/// The tests that a plan's modes leave to each execution. There are none unless a parameter can make a scan large.
#[derive(Clone, Debug, Default)]
pub struct Conditions {
    /// Each refers only to earlier ones.
    pub(crate) tests: Vec<Test>,
    /// When any scan of the statement is large.
    pub has_large_scan: When,
}

#[derive(Clone, Debug)]
pub(crate) enum Test {
    Either(When, When),
    /// The scan is drained, and its keys select many rows.
    ManyKeys {
        scan: Box<Scan>,
        is_drained: When,
    },
    /// The sum of the terms reaches a number of rows.
    ManyWanted {
        terms: Vec<Expr>,
        rows_min: f64,
    },
}

/// The vectorized form of an operator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BatchForm {
    /// It has none.
    #[default]
    None,
    /// A table scan, with its filter.
    Scan,
    /// A window or set operation, for which the executor has its own batch operator.
    Custom,
    /// A filter or projection above one of those two.
    Projection,
    /// A sort, aggregate or hash join in DataFusion.
    DataFusion,
    /// A filter or projection above an operator in DataFusion.
    Fused,
}

impl BatchForm {
    /// Whether vectorized execution can start at the operator.
    pub fn is_operator(self) -> bool {
        matches!(self, BatchForm::Custom | BatchForm::DataFusion)
    }

    /// Whether the operator shares a DataFusion plan with the vectorized operator above it.
    pub fn is_in_datafusion(self) -> bool {
        matches!(self, BatchForm::DataFusion | BatchForm::Fused)
    }
}

/// Where an operator can run, together with the part of its DataFusion plan that is below it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Location {
    /// Only at the gateway.
    #[default]
    Gateway,
    /// On all nodes, but its result is at the gateway and must stay there to keep its order.
    Gathered,
    /// On all nodes.
    Anywhere,
}

/// Where an operator requires its input rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Exchange {
    /// Wherever they are.
    #[default]
    None,
    /// On one node, after each node has reduced its own.
    Gather,
    /// Rows with equal keys on the same node.
    Shuffle,
    /// Either that, or the smaller input on every node. The number of nodes decides.
    ShuffleOrBroadcast,
}
