//! Prints a plan for `pg_stat_statements`: like EXPLAIN, without constants.

use sql_context::interrupt::guarded;
use sql_error::stack::contained;
use sql_execute::Running;
use sql_execute::executor::Explanation;
use sql_execute::report::{Constants, Format, Report, ReportOptions};
use sql_parser::Statement;

use crate::session::LONG_TEXT_BYTES;
use crate::session::plan::Planned;

/// The part of a plan that is kept.
const PLAN_BYTES_MAX: usize = 8 << 10;
/// Deeper plans are not printed, because that would delay their statement.
const LEVELS_MAX: usize = 256;

const OPTIONS: ReportOptions = ReportOptions {
    format: Format::Text,
    analyze: false,
    verbose: false,
    costs: true,
    timing: false,
    summary: false,
    settings: false,
    logical: false,
    serialize: None,
};

/// `None` for a very large statement. A failure here must not fail the statement.
pub(super) fn text(planned: &Planned, statement: &Statement, running: &Running) -> Option<String> {
    if statement.sql.len() > LONG_TEXT_BYTES || planned.levels > LEVELS_MAX {
        return None;
    }
    let print = || {
        let nodes = planned.plan.tree().map(|plan| Explanation::new(plan, running, Constants::Hidden).nodes());
        Report { nodes: nodes.unwrap_or_default(), ..Report::new(OPTIONS) }.rows()
    };

    let text = contained(planned.levels, || guarded(print)).ok()?.join("\n");
    let kept = &text[..text.floor_char_boundary(PLAN_BYTES_MAX)];
    Some([kept, if kept.len() < text.len() { " ..." } else { "" }].concat())
}
