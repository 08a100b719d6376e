//! The bound of a new partition: evaluates it, and validates the rows that it affects.
//!
//! Invariant (`rows_within_bounds`): the bounds of a table's partitions are disjoint, and every row is within the bounds of
//! all tables above it.

mod overlap;

use std::sync::Arc;

use clock::TimeSlice;
use sql_bind::{Binder, Site, normalize};
use sql_catalog::definition::Constant;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Catalog, ColumnDescriptor, PartitionBound, PartitionStrategy, RangeDatum, Table};
use sql_error::{SqlError, code};
use sql_execute::dml::partition_key::PartitionConstraint;
use sql_execute::executor::project;
use sql_execute::{Actor, Running};
use sql_parser::{BoundClause, Statement};
use sql_plan::Projection;
use sqlparser::ast::Expr;

use crate::change::scan::Pages;
use crate::context::Ddl;
use crate::definitions::{functions, resolve_expression};
use crate::tables::inheritance::{invalid_object, invalid_table, mismatch};

/// Checks an existing partition's bound against those of its siblings, after the order of its key has changed.
///
/// # Errors
/// 42P17 if it is empty or overlaps another.
pub fn check_partition_bound(catalog: &Catalog, parent: &Table, partition: &Table) -> Result<(), SqlError> {
    let Some(bound) = &partition.partition_bound else { return Ok(()) };
    let mut others = catalog.clone();
    others.remove(partition.id);
    overlap::check(&others, parent, &partition.name, bound)
}

/// A table's strategy, or 42P17 if it is not partitioned.
pub(crate) fn strategy_of(table: &Table) -> Result<PartitionStrategy, SqlError> {
    let strategy = table.partition_key.as_ref().map(|key| key.strategy);
    strategy.ok_or_else(|| invalid_object(format!("table \"{}\" is not partitioned", table.name)))
}

/// The default partition of a table with its descendants. A new partition narrows their bounds, so it needs their locks.
pub(crate) fn default_tree(catalog: &Catalog, parent: u32) -> Vec<u32> {
    catalog.default_partition(parent).map(|default| catalog.ids_with_partitions(default.id)).unwrap_or_default()
}

/// The bound of the new partition `name`, checked against those of its siblings.
pub(crate) async fn resolve(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    parent: &Table,
    name: &str,
    clause: &BoundClause,
) -> Result<PartitionBound, SqlError> {
    let columns = Vec::from_iter(parent.partition_columns());
    let bound = match (strategy_of(parent)?, clause) {
        (PartitionStrategy::Hash, BoundClause::Default) => {
            return Err(invalid_table("a hash-partitioned table may not have a default partition"));
        }
        (_, BoundClause::Default) => PartitionBound::Default,
        (PartitionStrategy::Hash, &BoundClause::Hash { modulus, remainder }) => match modulus {
            0 => return Err(invalid_table("modulus for hash partition must be an integer value greater than zero")),
            _ if remainder >= modulus => {
                return Err(invalid_table("remainder for hash partition must be less than modulus"));
            }
            _ => PartitionBound::Hash { modulus, remainder },
        },
        (PartitionStrategy::List, BoundClause::List(written)) => {
            let mut values = Vec::new();
            for expr in written {
                let value = evaluate(ddl, statement, expr, columns[0]).await?;
                if !values.contains(&value) {
                    values.push(value);
                }
            }
            PartitionBound::List(values)
        }
        (PartitionStrategy::Range, BoundClause::Range { from, to }) => {
            if from.len() != columns.len() || to.len() != columns.len() {
                let word = if from.len() == columns.len() { "TO" } else { "FROM" };
                return Err(invalid_table(format!("{word} must specify exactly one value per partitioning column")));
            }
            let from = range_end(ddl, statement, from, &columns).await?;
            PartitionBound::Range { from, to: range_end(ddl, statement, to, &columns).await? }
        }
        (strategy, _) => {
            return Err(invalid_table(format!("invalid bound specification for a {} partition", strategy.name())));
        }
    };
    overlap::check(&ddl.catalog(), parent, name, &bound).map(|()| bound)
}

async fn range_end(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    written: &[Expr],
    columns: &[&ColumnDescriptor],
) -> Result<Vec<RangeDatum>, SqlError> {
    let mut datums = Vec::new();
    for (expr, column) in written.iter().zip(columns) {
        datums.push(match expr {
            Expr::Identifier(word) if normalize(word) == "minvalue" => RangeDatum::MinValue,
            Expr::Identifier(word) if normalize(word) == "maxvalue" => RangeDatum::MaxValue,
            _ => match evaluate(ddl, statement, expr, column).await? {
                Constant::Null => return Err(invalid_object("cannot specify NULL in range bound")),
                value => RangeDatum::Value(value),
            },
        });
    }

    if let Some(pair) = datums.windows(2).find(|pair| !matches!(pair[0], RangeDatum::Value(_)) && pair[0] != pair[1]) {
        let word = if pair[0] == RangeDatum::MinValue { "MINVALUE" } else { "MAXVALUE" };
        return Err(mismatch(format!("every bound following {word} must also be {word}")));
    }
    Ok(datums)
}

/// The expression may be volatile: it is evaluated once.
async fn evaluate(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    expr: &Expr,
    column: &ColumnDescriptor,
) -> Result<Constant, SqlError> {
    let projection = bind(&ddl.context(), statement, expr, column)?;
    let running = ddl.running_as(Actor::CurrentUser)?;
    let rows =
        ddl.serve(running.routines.clone(), &[], Box::pin(project(&projection, &running, vec![Vec::new()]))).await?;
    ddl.check_storable(&rows[0][0])?;
    let constant = running.catalog.constant(&rows[0][0], column.ty)?;
    ddl.context().refuse_range_constructor(&constant).map(|()| constant)
}

fn bind(
    context: &Context,
    statement: &Statement,
    expr: &Expr,
    column: &ColumnDescriptor,
) -> Result<Projection, SqlError> {
    let resolved = resolve_expression(context, statement, expr, Site::PartitionBound(column)).map_err(|error| {
        if error.code == code::UNDEFINED_COLUMN || matches!(expr, Expr::CompoundIdentifier(_)) {
            return SqlError::new(
                code::FEATURE_NOT_SUPPORTED,
                "cannot use column reference in partition bound expression",
            );
        }
        error
    })?;

    let mut binder = Binder::new(functions(context), "", &[]);
    let value = binder.stored_assigned(&resolved.into(), column)?;
    Ok(Projection::new(Vec::new(), vec![value], &binder.exprs.columns))
}

/// Validates the rows of the `attached` tables, and of the default partitions that they have `narrowed`.
///
/// REQUIRES: the new bound is written, and all of these tables are locked.
pub(crate) async fn verify_rows(ddl: &mut Ddl<'_>, attached: &[u32], narrowed: &[u32]) -> Result<(), SqlError> {
    for id in [attached, narrowed].concat() {
        let Some(table) = ddl.table_by_id(id).filter(|table| !table.is_partitioned()) else { continue };
        assert!(ddl.has_exclusive_use(&table), "rows_within_bounds: table {id} is validated without its lock");

        let name = &table.name;
        let message = match attached.contains(&id) {
            true => format!("partition constraint of relation \"{name}\" is violated by some row"),
            false => {
                format!("updated partition constraint for default partition \"{name}\" would be violated by some row")
            }
        };

        // PostgreSQL skips this scan if a check implies the bound.
        let catalog = ddl.catalog();
        let running = ddl.running_as(Actor::AtMostOwner(catalog.partition_parent(&table).unwrap_or(&table)))?;
        ddl.host.serve_alteration(&running, id, Box::pin(scan(&running, &table, message))).await?;
    }
    Ok(())
}

async fn scan(running: &Running, table: &Arc<Table>, message: String) -> Result<(), SqlError> {
    let constraint = PartitionConstraint::bind(table, running.functions())?;
    let mut slice = TimeSlice::begin();

    let mut pages = Pages::new(running, table, &table.primary);
    while let Some(rows) = pages.next_rows().await? {
        for (_, row) in rows {
            slice.give_way().await;
            if !constraint.holds(running, &row).await? {
                return Err(SqlError::new(code::CHECK_VIOLATION, message).table_in(table.schema_id, &table.name));
            }
        }
    }
    Ok(())
}
