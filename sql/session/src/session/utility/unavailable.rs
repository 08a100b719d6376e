//! `SHOW UNAVAILABLE RANGES`. It uses the cached catalog, so it also works on a cut-off node.

use std::sync::Arc;

use sql_catalog::KeyFormatter;
use sql_context::{Column, Row, SessionBase};
use sql_error::SqlError;
use sql_types::{Datum, PgType};

use crate::shared::Shared;

pub(super) fn columns() -> Arc<[Column]> {
    let texts =
        ["database_name", "table_name", "index_name", "missing_regions", "missing_nodes", "start_key", "end_key"];
    let texts = texts.map(|name| Column::computed(name, PgType::Text));
    std::iter::once(Column::computed("range_id", PgType::Int8)).chain(texts).collect()
}

/// One row for each index in each unavailable range. A range without any has one row with NULL names.
pub(super) async fn rows(shared: &Shared, session: &SessionBase) -> Result<Vec<Row>, SqlError> {
    let ranges = shared.cluster.unavailable_ranges().await?;
    let catalog = shared.manager.current();

    let mut contents = vec![Vec::new(); ranges.len()];
    for table in catalog.tables().filter(|table| !table.is_plain_view() && !catalog.is_temporary(table.schema_id)) {
        let schema = catalog.schema_by_id(table.schema_id);
        let Some(database) = schema.and_then(|schema| catalog.database_by_id(schema.database_id)) else { continue };
        let spans = table.all_indexes().flat_map(|index| table.stored_spans(index).map(move |span| (index, span)));
        for (index, (start, end)) in spans {
            let first = ranges.partition_point(|range| !range.end.is_empty() && range.end <= start);
            for (_, names) in ranges.iter().zip(&mut contents).skip(first).take_while(|(range, _)| range.start < end) {
                let named = [&database.name, &table.name, &index.name].map(|name| Datum::Text(name.clone()));
                // The range may hold both the rows and their large values.
                if names.last() != Some(&named) {
                    names.push(named);
                }
            }
        }
    }

    let keys = KeyFormatter::new(&catalog, session);
    let mut rows = Vec::new();
    for (range, mut indexes) in ranges.iter().zip(contents) {
        if indexes.is_empty() {
            indexes.push([Datum::Null, Datum::Null, Datum::Null]);
        }
        let nodes = Vec::from_iter(range.missing_nodes.iter().map(u64::to_string)).join(",");
        let rest = [range.regions.join(","), nodes, keys.key(&range.start), keys.end(&range.end)].map(Datum::Text);
        for names in indexes {
            rows.push([&[Datum::Int8(range.range_id as i64)][..], &names[..], &rest[..]].concat());
        }
    }
    Ok(rows)
}
