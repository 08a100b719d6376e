//! The rows of SHOW BACKUP.

use sql_backup::{Chain, Manifest};
use sql_catalog::{Catalog, Descriptor, Header};
use sql_context::Row;
use sql_error::SqlError;
use sql_types::{Datum, PgType};
use txn::Timestamp;

/// The names and types of its columns.
pub const BACKUP_COLUMNS: [(&str, PgType); 11] = [
    ("database_name", PgType::Text),
    ("parent_schema_name", PgType::Text),
    ("object_name", PgType::Text),
    ("object_type", PgType::Text),
    ("backup_type", PgType::Text),
    ("start_time", PgType::TimestampTz),
    ("end_time", PgType::TimestampTz),
    ("size_bytes", PgType::Int8),
    ("rows", PgType::Int8),
    ("is_full_cluster", PgType::Bool),
    ("revision_start_time", PgType::TimestampTz),
];

/// One row for each object at the end of each backup of a chain.
///
/// # Errors
/// XX001 if a manifest is damaged or missing.
pub fn describe_backup(chain: &Chain) -> Result<Vec<Row>, SqlError> {
    chain.check()?;

    let mut rows = Vec::new();
    for layer in &chain.layers {
        let snapshot = chain.snapshot(Some(layer.end))?;
        rows.extend(snapshot.descriptors.iter().filter_map(|object| row(layer, &snapshot.catalog, object)));
    }
    Ok(rows)
}

fn row(layer: &Manifest, catalog: &Catalog, object: &Descriptor) -> Option<Row> {
    let Header { name, kind, .. } = object.header();
    if matches!(object, Descriptor::Role(_)) && !layer.scope.is_cluster() {
        return None;
    }
    let schema = object.schema_id().and_then(|id| catalog.schema_by_id(id));
    let database = catalog.database_of(object.id()).and_then(|id| catalog.database_by_id(id));

    let spans = &layer.spans[layer.spans.partition_point(|span| span.table_id < object.id())..];
    let spans = &spans[..spans.partition_point(|span| span.table_id == object.id())];
    let bytes = spans.iter().flat_map(|span| &span.files).map(|file| file.bytes).sum();
    let rows = spans.iter().filter(|span| span.is_primary).flat_map(|span| &span.files).map(|file| file.entries).sum();

    let text = |text: &str| Datum::Text(text.to_owned());
    let count = |count: u64| if spans.is_empty() { Datum::Null } else { Datum::Int8(count.cast_signed()) };
    let time = |timestamp: Timestamp| Datum::TimestampTz((timestamp.wall_ns / 1_000).cast_signed());
    Some(vec![
        database.map_or(Datum::Null, |database| text(&database.name)),
        schema.map_or(Datum::Null, |schema| text(&schema.name)),
        text(name),
        text(kind.word),
        text(if layer.parent.is_some() { "incremental" } else { "full" }),
        layer.parent.as_ref().map_or(Datum::Null, |_| time(layer.start)),
        time(layer.end),
        count(bytes),
        count(rows),
        Datum::Bool(layer.scope.is_cluster()),
        layer.history_start.map_or(Datum::Null, time),
    ])
}
