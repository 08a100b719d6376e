//! The key and the text under which a statement is counted. Neither depends on a secret.

use sql_context::SessionBase;
use sql_parser::{Statement, StatementKind, redacted_statement, without_constants};
use sql_stats::{StatementKey, query_id};

use crate::session::plan::{Plan, Planned};

/// The part of a statement's text that is kept.
const TEXT_BYTES_MAX: usize = 8 << 10;

/// The key of a top-level statement; `None` if it is not counted.
pub(super) fn key(session: &SessionBase, statement: &Statement, planned: &Planned) -> Option<StatementKey> {
    let is_utility = !matches!(planned.plan, Plan::Rows(_) | Plan::Modify(_)) || planned.call_targets.is_some();
    if (is_utility && !session.settings.frequent.tracks_utility)
        || matches!(**statement.kind, StatementKind::Prepare { .. } | StatementKind::Deallocate { .. })
    {
        return None;
    }

    let query_id = match keeps_constants(statement) {
        true => query_id(statement.fingerprint, redacted_statement(statement).as_bytes()),
        false => planned.query_id,
    };
    Some(StatementKey { query_id, user_id: session.user().id, database_id: session.database_id, is_top_level: true })
}

pub(super) fn text(statement: &Statement) -> String {
    if !keeps_constants(statement) {
        return without_constants(&statement.sql, TEXT_BYTES_MAX);
    }
    let text = redacted_statement(statement);
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}

/// DDL and DO would be unrecognizable without their constants.
fn keeps_constants(statement: &Statement) -> bool {
    use StatementKind::{CreateSchema, Do, Object, Table, Type};
    matches!(**statement.kind, Do { .. } | Table(_) | Type(_) | Object(_) | CreateSchema { .. })
}
