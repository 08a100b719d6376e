//! Collects logical plans for `EXPLAIN (LOGICAL)`. Other statements neither print nor keep theirs.

use std::cell::RefCell;

use datafusion::logical_expr::LogicalPlan;

thread_local! {
    /// Set during [`explain_logical`]. Planning never waits, so it stays on one thread.
    static LINES: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

/// Calls `plan`, and returns the text of the logical plans that it optimizes. A query precedes its subqueries.
pub fn explain_logical<T>(plan: impl FnOnce() -> T) -> (T, Vec<String>) {
    /// Ends the collection even if planning is interrupted.
    struct Reset;

    impl Drop for Reset {
        fn drop(&mut self) {
            LINES.set(None);
        }
    }

    let _reset = Reset;
    LINES.set(Some(Vec::new()));
    (plan(), LINES.take().unwrap_or_default())
}

pub(super) fn record(plan: &LogicalPlan) {
    LINES.with_borrow_mut(|lines| {
        if let Some(lines) = lines {
            lines.extend(plan.display_indent().to_string().lines().map(|line| line.trim_end().to_owned()));
        }
    });
}
