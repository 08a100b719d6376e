//! SPLIT AT and UNSPLIT, of tables and indexes.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use sql_bind::Binder;
use sql_catalog::{IndexDescriptor, KeyFormatter, Table};
use sql_context::Row;
use sql_error::SqlError;
use sql_execute::Running;
use sql_execute::codec::{check_size, put_key};
use sql_parser::Statement;
use sql_types::Datum;
use sqlparser::ast::{Expr, ObjectName};

use crate::context::Ddl;
use crate::names::table_or_index;

/// Splits or unsplits at each row, and returns the keys. Without rows, removes all manual splits.
/// A hash-sharded index is split there in each of its buckets.
pub async fn split_at(
    ddl: &mut Ddl<'_>,
    is_undone: bool,
    statement: &Statement,
    name: &ObjectName,
    rows: &[Vec<Expr>],
    params: &Arc<[Datum]>,
) -> Result<Vec<Row>, SqlError> {
    let running = ddl.running(params.clone());
    let (table, index) = table_or_index(&running.catalog, &running.view, name)?;
    crate::inheritance::require_own_ranges(&table)?;
    crate::temporary::share(ddl, table.id).await?;

    let index = index.as_ref().unwrap_or(&table.primary);
    let mut keys = Vec::with_capacity(rows.len());
    for row in rows {
        if row.is_empty() || row.len() > index.columns.len() {
            return Err(SqlError::syntax(format!(
                "SPLIT AT needs up to {} values, for the columns of the key",
                index.columns.len()
            )));
        }
        let columns = key_of(&running, statement, &table, index, row)?;
        for mut key in table.keys(index).bucket_prefixes() {
            key.extend_from_slice(&columns);
            check_size(&key, &table, index)?;
            keys.push(Bytes::from(key));
        }
    }
    let (cluster, mut changed) = (&ddl.node.cluster, Vec::new());
    if rows.is_empty() {
        let (start, end) = table.index_span(index);
        changed = cluster.unsplit(start, end).await?;
    }
    if is_undone {
        for key in keys {
            changed.extend(cluster.unsplit(key.clone(), kv_types::keys::next(&key)).await?);
        }
    } else {
        // Right to left: the left half keeps its leader, while the right half needs an election and a row count.
        for key in keys.iter().collect::<BTreeSet<_>>().into_iter().rev() {
            cluster.split_at(key.clone()).await?;
        }
        changed = keys;
    }
    let formatter = KeyFormatter::new(&running.catalog, &running.view);
    Ok(changed.iter().map(|key| vec![Datum::Text(formatter.key(key))]).collect())
}

/// Encodes values of an index's first columns, without the index prefix.
pub(crate) fn key_of(
    running: &Running,
    statement: &Statement,
    table: &Table,
    index: &IndexDescriptor,
    row: &[Expr],
) -> Result<Vec<u8>, SqlError> {
    let mut columns = Vec::new();
    for ((expr, position), part) in row.iter().zip(&table.index_positions(index)).zip(&index.columns) {
        let column = &table.columns[*position];
        let value = Binder::of_statement(running.functions(), statement, &[]).bind_assigned(expr, column)?;
        put_key(&mut columns, &value.eval(&running.eval_context())?, column.ty, part)?;
    }
    Ok(columns)
}
