//! PARTITION BY and SHOW PARTITIONS. A partition is a named key range of an index that can have its own zone.
//!
//! Unlike in PostgreSQL, it is not a table: it constrains no row and changes no plan. Other rows use the index's zone.
//!
//! Source: CockroachDB's table partitioning.

use std::sync::Arc;

use sql_bind::normalize;
use sql_catalog::{IndexDescriptor, PartitionDescriptor, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_execute::codec::check_size;
use sql_parser::{Partitioning, Statement};
use sql_types::Datum;
use sqlparser::ast::{Expr, ObjectName};

use crate::context::{CommandTag, Ddl, done};
use crate::names::table_or_index;
use crate::placement::split::key_of;

/// Replaces the partitions of a table or an index. One that keeps its name keeps its zone.
pub async fn partition_by(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    name: &ObjectName,
    by: &Partitioning,
) -> Result<CommandTag, SqlError> {
    let (catalog, view) = (ddl.catalog(), ddl.view());
    ddl.table_to_change_by_id(table_or_index(&catalog, &view, name)?.0.id).await?;
    let running = ddl.running(Arc::from([]));
    let (table, index) = table_or_index(&running.catalog, &running.view, name)?;
    let (tag, index) = index.as_ref().map_or(("ALTER TABLE", &table.primary), |index| ("ALTER INDEX", index));
    check_columns(by, &table, index)?;
    let mut partitions = Vec::new();
    for (name, rows) in by.names.iter().map(normalize).zip(&by.values) {
        let mut keys = Vec::new();
        for row in rows {
            if !row.is_empty() && row.len() != by.columns.len() {
                return Err(invalid(format!("partition \"{name}\" needs one value for each partitioning column")));
            }
            let key = key_of(&running, statement, &table, index, row)?;
            check_size(&key, &table, index)?;
            keys.push(key);
        }
        let spans = match &keys[..] {
            [from, to] if by.is_range => vec![(from.clone(), to.clone())],
            _ => keys.iter().map(|key| (key.clone(), kv_types::keys::prefix_end(key).to_vec())).collect(),
        };
        let zone = index.partitions.iter().find(|former| former.name == name).map(|former| former.zone.clone());
        partitions.push(PartitionDescriptor {
            name,
            values: in_words(by, rows),
            spans,
            zone: zone.unwrap_or_default(),
        });
    }
    check_apart(&partitions)?;
    ddl.change_index(&table, index.id, |index| index.partitions = partitions).await?;
    done(tag)
}

/// The partitions of an index, or of a table and all its indexes.
pub fn show_partitions(ddl: &mut Ddl<'_>, name: &ObjectName) -> Result<Vec<Row>, SqlError> {
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let (table, only) = table_or_index(&catalog, &view, name)?;
    let indexes = table.all_indexes().filter(|index| only.as_ref().is_none_or(|only| only.id == index.id));
    let rows = indexes.flat_map(|index| index.partitions.iter().map(|part| [&index.name, &part.name, &part.values]));
    Ok(rows.map(|row| row.map(|text| Datum::Text(text.clone())).into()).collect())
}

fn check_columns(by: &Partitioning, table: &Table, index: &IndexDescriptor) -> Result<(), SqlError> {
    if table.region_column().is_some() {
        return Err(SqlError::unsupported("PARTITION BY for a REGIONAL BY ROW table"));
    }
    if !index.kind().has_value_keys() {
        return Err(SqlError::unsupported(format!("partitioning a {} index", index.method.name())));
    }
    let of_key = table.index_positions(index).into_iter().map(|position| &table.columns[position]);
    let of_key = of_key.filter(|column| !column.hidden).map(|column| column.name.clone());
    if !of_key.take(by.columns.len()).eq(by.columns.iter().map(normalize)) {
        return Err(invalid("the partitioning columns must be the first columns of the key, in its order".to_owned()));
    }
    if by.is_range && index.columns[..by.columns.len()].iter().any(|column| column.descending) {
        return Err(SqlError::unsupported("PARTITION BY RANGE of a descending column"));
    }
    Ok(())
}

fn in_words(by: &Partitioning, rows: &[Vec<Expr>]) -> String {
    let list = |row: &[Expr]| row.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let bound = |row: &[Expr], open: &str| if row.is_empty() { open.to_owned() } else { list(row) };
    let member = |row: &Vec<Expr>| if row.len() == 1 { list(row) } else { format!("({})", list(row)) };
    match rows {
        [from, to] if by.is_range => format!("FROM ({}) TO ({})", bound(from, "MINVALUE"), bound(to, "MAXVALUE")),
        _ => format!("IN ({})", rows.iter().map(member).collect::<Vec<_>>().join(", ")),
    }
}

fn check_apart(partitions: &[PartitionDescriptor]) -> Result<(), SqlError> {
    let mut spans = Vec::new();
    for (at, PartitionDescriptor { name, spans: own, .. }) in partitions.iter().enumerate() {
        if partitions[..at].iter().any(|earlier| earlier.name == *name) {
            return Err(SqlError::new(code::DUPLICATE_OBJECT, format!("partition \"{name}\" is given twice")));
        } else if own.iter().any(|(start, end)| !end.is_empty() && start >= end) {
            return Err(invalid(format!("empty range bound specified for partition \"{name}\"")));
        }
        spans.extend(own.iter().map(|(start, end)| (start, end, name)));
    }
    spans.sort();
    spans.dedup();
    match spans.iter().zip(spans.iter().skip(1)).find(|((_, end, _), (next, ..))| end.is_empty() || next < end) {
        Some(((.., one), (.., other))) => {
            Err(invalid(format!("partition \"{other}\" would overlap partition \"{one}\"")))
        }
        None => Ok(()),
    }
}

fn invalid(message: String) -> SqlError {
    SqlError::new(code::INVALID_OBJECT_DEFINITION, message)
}
