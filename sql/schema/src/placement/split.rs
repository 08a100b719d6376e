//! SPLIT AT and UNSPLIT, of tables and indexes.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use kv_types::keys::table_prefix;
use sql_bind::Binder;
use sql_catalog::{IndexDescriptor, KeyFormatter, Table};
use sql_context::Row;
use sql_context::share::Limit;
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
    crate::tables::inheritance::require_own_ranges(&table)?;
    crate::objects::temporary::share(ddl, table.id).await?;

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
    let (cluster, mut changed) = (ddl.node.cluster.clone(), Vec::new());
    if rows.is_empty() {
        let (start, end) = table.index_span(index);
        changed = cluster.unsplit(start, end).await?;
    }
    if is_undone {
        for key in keys {
            changed.extend(cluster.unsplit(key.clone(), kv_types::keys::next(&key)).await?);
        }
    } else {
        ddl.split(table.id, keys.iter().cloned().collect()).await?;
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

impl Ddl<'_> {
    /// Starts a range at each of these keys of a table.
    pub(crate) async fn split(&mut self, table_id: u32, keys: BTreeSet<Bytes>) -> Result<(), SqlError> {
        let is_limited = !keys.is_empty() && !self.roles().is_superuser;
        if is_limited {
            Box::pin(self.check_range_limit(table_id, keys.clone())).await?;
        }

        // Right to left: the left half keeps its leader, while the right half needs an election and a row count.
        for key in keys.into_iter().rev() {
            self.node.cluster.split_at(key).await?;
        }
        Ok(())
    }

    /// Fails if new ranges would take the table's owner beyond `role_limit.ranges`.
    async fn check_range_limit(&mut self, table_id: u32, mut starts: BTreeSet<Bytes>) -> Result<(), SqlError> {
        let catalog = self.catalog();
        let owner = catalog.table(table_id).map_or(self.host.settings().user().id, |table| table.owner);
        let Some(payer) = catalog.payer_of(owner) else { return Ok(()) };

        let mut prefixes = BTreeSet::new();
        let (mut first, mut last) = (table_id, table_id);
        for table in
            catalog.tables().filter(|table| catalog.payer_of(table.owner).is_some_and(|own| own.id == payer.id))
        {
            prefixes.insert(Bytes::from(table_prefix(table.id.into())));
            (first, last) = (first.min(table.id), last.max(table.id));
        }

        let (start, end) = (table_prefix(first.into()), table_prefix(u64::from(last) + 1));
        for range in self.node.cluster.ranges(start.into(), end.into()).await? {
            let prefix = prefixes.range(..=range.start.clone()).next_back();
            if prefix.is_some_and(|prefix| range.start.starts_with(prefix)) {
                starts.insert(range.start);
            }
        }

        let limit = catalog.limit_of(payer, Limit::Ranges, &self.node.resources.shares);
        if starts.len() > limit { Err(Limit::Ranges.refusal(&payer.name, limit)) } else { Ok(()) }
    }
}
