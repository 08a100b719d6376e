//! The execution modes among which [`physical`](super::physical) chooses.

/// The number of input rows from which batches repay their setup.
pub(super) const LARGE_ROWS: usize = 2_000;

/// How an operator runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Rows,
    /// On batches at the gateway. A scan reads through the column cache.
    Vectorized,
    /// At the leaseholders, together with the vectorized operators below it.
    Distributed,
}
