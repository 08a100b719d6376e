//! The key and the text under which a statement is counted. Neither depends on a secret.

use sql_context::SessionBase;
use sql_parser::{Statement, redacted_statement, without_constants};
use sql_stats::{StatementKey, query_id};

use crate::session::plan::{Plan, Planned};

/// The part of a statement's text that is kept.
const TEXT_BYTES_MAX: usize = 8 << 10;

/// The key of a top-level statement; `None` if it is not counted.
pub(super) fn key(session: &SessionBase, statement: &Statement, planned: &Planned) -> Option<StatementKey> {
    let is_utility = !matches!(planned.plan, Plan::Rows(_) | Plan::Modify(_)) || planned.call_targets.is_some();
    if (is_utility && !session.settings.frequent.tracks_utility) || !statement.properties().is_counted {
        return None;
    }

    let query_id = match statement.properties().keeps_constants {
        true => query_id(statement.fingerprint, redacted_statement(statement).as_bytes()),
        false => planned.query_id,
    };
    Some(StatementKey { query_id, user_id: session.user().id, database_id: session.database_id, is_top_level: true })
}

pub(super) fn text(statement: &Statement) -> String {
    if !statement.properties().keeps_constants {
        return without_constants(&statement.sql, TEXT_BYTES_MAX);
    }
    let text = redacted_statement(statement);
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}
