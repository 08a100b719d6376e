//! The subcommands of ALTER TABLE that add, drop and alter columns.

use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::dml::{default_of, find_column};
use sql_bind::normalize;
use sql_bind::tree::{EvalContext, Traits};
use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{ColumnDescriptor, Descriptor, Table};
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sql_parser::ddl::ColumnDef;
use sql_types::{Datum, TypeSettings, to_text};
use sqlparser::ast::{AlterColumnOperation, Expr};

use super::column_type::check_foreign_keys;
use crate::change::plan::{Conversion, RowMapping};
use crate::change::scan::has_rows;
use crate::change::verify::null_error;
use crate::context::Ddl;
use crate::definitions::functions;
use crate::tables::build::{check_column_name, table_builder};
use crate::tables::foreign_key::put_foreign_key;

const VIEW_DEFAULTS: Feature = Feature::catalog_v5("a default for a column of a view");

/// Adds a column. If existing rows all get the same value, it is stored once, in the descriptor.
pub(super) async fn add_column(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    table: Arc<Table>,
    definition: &ColumnDef,
    if_not_exists: bool,
    mapping: &mut RowMapping,
) -> Result<Arc<Table>, SqlError> {
    let name = normalize(&definition.name);
    match check_column_name(&table, &name) {
        Err(error) if if_not_exists => {
            ddl.notice(format!("{}, skipping", error.message));
            return Ok(table);
        }
        checked => checked?,
    }

    let mut builder = table_builder(ddl, &table, statement);
    builder.add_column(definition).await?;
    builder.verify()?;
    for sequence in builder.sequences {
        ddl.put_descriptor(Descriptor::Sequence(sequence)).await?;
    }

    let mut descriptor = builder.table;
    for index in &descriptor.indexes[table.indexes.len()..] {
        ddl.begin_index(table.id, index).await?;
    }

    let column = descriptor.columns.last_mut().ok_or_else(|| SqlError::internal("no column was added"))?;
    match constant_default(&ddl.context(), column)? {
        _ if column.is_computed_on_read => {}
        None => mapping.computed.push(column.clone()),
        Some(Datum::Null) if column.nullable => {}
        // Validation would find this too, but an online change would reject every write until then.
        Some(Datum::Null) if has_rows(&ddl.running(Arc::from([])), &table).await? => {
            return Err(null_error(&column.name, &table.name));
        }
        Some(Datum::Null) => {}
        // Release 0.3 can read it from a row, but not from a descriptor.
        Some(value) if value.has_deep_jsonb() && ddl.check_storable(&value).is_err() => {
            mapping.computed.push(column.clone())
        }
        Some(value) => {
            ddl.check_storable(&value)?;
            column.missing = Some(to_text(&value, column.ty, column.typmod, &TypeSettings::default()));
        }
    }

    let mut table = ddl.put_table(descriptor).await?;
    for key in &builder.foreign_keys {
        table = put_foreign_key(ddl, &table, key, false).await?;
    }
    Ok(table)
}

/// The value of a new column in all existing rows; `None` if it must be computed for each row.
fn constant_default(context: &Context, column: &ColumnDescriptor) -> Result<Option<Datum>, SqlError> {
    let default = default_of(column, &context.catalog, &context.session)?;
    if default.is_volatile() || default.traits.has(Traits::WAITS) || column.generated.is_some() {
        return Ok(None);
    }

    match default.eval(&EvalContext::new(functions(context))) {
        // A domain's constraint fails the statement only if the table has a row.
        Err(error) if error.code.starts_with("23") => Ok(None),
        value => value.map(Some),
    }
}

/// Turns a generated column into an ordinary one, which keeps its values.
pub(super) async fn drop_expression(
    ddl: &mut Ddl<'_>,
    table: &Table,
    name: &str,
    if_exists: bool,
) -> Result<Arc<Table>, SqlError> {
    let position = find_column(table, name)?;
    if table.columns[position].is_computed_on_read {
        let message = "ALTER TABLE / DROP EXPRESSION is not supported for virtual generated columns";
        return Err(virtual_column_error(message, table, name));
    }

    let mut changed = table.descriptor().clone();
    if changed.columns[position].generated.take().is_none() {
        let message = format!("column \"{name}\" of relation \"{}\" is not a stored generated column", table.name);
        if !if_exists {
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        ddl.notice(format!("{message}, skipping"));
    }
    ddl.put_table(changed).await
}

/// Replaces a generation expression. The values of a STORED column are computed again.
pub(super) async fn set_expression(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    table: &Table,
    name: &str,
    expr: &Expr,
    mapping: &mut RowMapping,
) -> Result<Arc<Table>, SqlError> {
    let position = find_column(table, name)?;
    let column = &table.columns[position];
    if column.generated.is_none() {
        let message = format!("column \"{name}\" of relation \"{}\" is not a generated column", table.name);
        return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    if table.region_position() == Some(position) {
        return Err(SqlError::unsupported(format!("changing the expression of region column \"{name}\"")));
    }
    if column.is_computed_on_read && !table.checks.is_empty() {
        let message = "ALTER TABLE / SET EXPRESSION is not supported for virtual generated columns in tables with check \
            constraints";
        return Err(virtual_column_error(message, table, name));
    }

    let mut builder = table_builder(ddl, table, statement);
    builder.set_expression(position, expr)?;
    builder.verify()?;
    let changed = ddl.put_table(builder.table).await?;
    ddl.record.replaceable.insert(ObjectAddress::new(table.id, Part::Default(column.id)));

    if !column.is_computed_on_read {
        mapping.conversions.retain(|conversion| conversion.column_id != column.id);
        mapping.conversions.push(Conversion {
            column_id: column.id,
            using: None,
            preserves_values: false,
            needs_rewrite: true,
        });
        mapping.computed.push(changed.columns[position].clone());
        check_foreign_keys(ddl, &changed, mapping).await?;
    }
    Ok(changed)
}

fn virtual_column_error(message: &str, table: &Table, column: &str) -> SqlError {
    SqlError::new(code::FEATURE_NOT_SUPPORTED, message)
        .detail(format!("Column \"{column}\" of relation \"{}\" is a virtual generated column.", table.name))
}

pub(super) async fn alter_column(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    table: &Arc<Table>,
    name: &str,
    operation: &AlterColumnOperation,
) -> Result<Arc<Table>, SqlError> {
    let (position, mut builder) = (find_column(table, name)?, table_builder(ddl, table, statement));
    let column = &mut builder.table.columns[position];
    match operation {
        AlterColumnOperation::SetDefault { .. } | AlterColumnOperation::DropDefault if column.generated.is_some() => {
            return Err(SqlError::syntax(format!(
                "column \"{name}\" of relation \"{}\" is a generated column",
                table.name
            )));
        }
        AlterColumnOperation::SetDefault { .. } | AlterColumnOperation::DropDefault if column.identity.is_some() => {
            return Err(SqlError::syntax(format!(
                "column \"{name}\" of relation \"{}\" is an identity column",
                table.name
            )));
        }
        AlterColumnOperation::SetDefault { value } => {
            if table.is_plain_view() {
                ddl.node.cluster.require(VIEW_DEFAULTS)?;
            }
            builder.set_default(name, value)?;
        }
        AlterColumnOperation::DropDefault => column.default = None,
        other => return Err(SqlError::unsupported(format!("ALTER COLUMN {other}"))),
    }
    ddl.put_table(builder.table).await
}
