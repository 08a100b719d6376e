//! `SHOW HOT KEYS` and `SHOW CONFLICTS`. Both ask all nodes and use the cached catalog, so they need no quorum.

use std::cmp::Reverse;

use sql_catalog::{Catalog, KeyFormatter, index_of_key};
use sql_context::Row;
use sql_peers::HotKeyReport;
use sql_stats::{ConflictReport, Request};
use sql_types::PgType::{Float8, Int8, Text};
use sql_types::{Datum, Interval, PgType};

use crate::session::Session;

pub(super) const HOT_KEY_COLUMNS: &[(&str, PgType)] = &[
    ("node_id", Int8),
    ("range_id", Int8),
    ("database_name", Text),
    ("table_id", Int8),
    ("table_name", Text),
    ("index_name", Text),
    ("key", Text),
    ("requests_per_second", Float8),
    ("waiting", Float8),
];

pub(super) const CONFLICT_COLUMNS: &[(&str, PgType)] = &[
    ("database_name", Text),
    ("user_name", Text),
    ("statements", Text),
    ("retries", Int8),
    ("errors", Int8),
    ("lock_waits", Int8),
    ("lock_wait_time", PgType::Interval),
    ("last_key", Text),
    ("last_seen", PgType::TimestampTz),
];

pub(super) async fn hot_keys(session: &Session) -> Vec<Row> {
    let reports = session.shared.resources.peers.hot_keys(&session.activity).await;
    let catalog = session.shared.manager.current();
    let keys = KeyFormatter::new(&catalog, session.settings.base());

    let row = |hot: HotKeyReport| {
        let mut row = vec![Datum::Int8(hot.node_id as i64), Datum::Int8(hot.range_id as i64)];
        let index = index_of_key(&catalog, &hot.key);
        match index {
            Some((table, index)) => row.extend([
                database_name(&catalog, catalog.schema_by_id(table.schema_id).map(|schema| schema.database_id)),
                Datum::Int8(table.id.into()),
                Datum::Text(table.name.clone()),
                Datum::Text(index.name.clone()),
            ]),
            None => row.resize(6, Datum::Null),
        }

        let key = match hot.key[..] {
            _ if hot.is_rest && index.is_some() => Datum::Null,
            [kv_types::keys::META] => "/Meta".into(),
            _ => Datum::Text(keys.key(&hot.key)),
        };
        let rounded = |value: f64, scale: f64| Datum::Float8((value * scale).round() / scale);
        row.extend([key, rounded(hot.requests_per_second, 10.0), rounded(hot.waiting, 100.0)]);
        row
    };
    reports.into_iter().map(row).collect()
}

pub(super) async fn conflicts(session: &Session) -> Vec<Row> {
    let mut reports = session.shared.resources.peers.statistics(Request::Conflicts, &session.activity).await.conflicts;
    reports.sort_by_key(|ConflictReport { counts, .. }| Reverse(counts.retries + counts.errors + counts.lock_waits));
    let catalog = session.shared.manager.current();
    let keys = KeyFormatter::new(&catalog, session.settings.base());

    let row = |ConflictReport { statements, texts, counts }| {
        let first = statements.first();
        let texts = Vec::from_iter(texts.iter().map(|text| text.as_deref().unwrap_or("<unknown>")));
        vec![
            database_name(&catalog, first.map(|key| key.database_id)),
            first.map_or(Datum::Null, |key| Datum::Text(catalog.role_name(key.user_id))),
            Datum::Text(texts.join(";\n")),
            Datum::Int8(counts.retries as i64),
            Datum::Int8(counts.errors as i64),
            Datum::Int8(counts.lock_waits as i64),
            Datum::Interval(Interval { micros: counts.lock_wait_micros as i64, ..Interval::default() }),
            if counts.key.is_empty() { Datum::Null } else { Datum::Text(keys.key(&counts.key)) },
            Datum::TimestampTz(counts.last_micros),
        ]
    };
    reports.into_iter().map(row).collect()
}

fn database_name(catalog: &Catalog, id: Option<u32>) -> Datum {
    id.and_then(|id| catalog.database_by_id(id)).map_or(Datum::Null, |database| Datum::Text(database.name.clone()))
}
