//! ALTER TABLE, as far as it is about columns.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_bind::dml::{default_of, find_column};
use sql_bind::tree::{EvalContext, Expr, Traits};
use sql_bind::{Binder, Clause, find_collation, find_type, normalize};
use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{ColumnDescriptor, Descriptor, Table};
use sql_error::{SqlError, code};
use sql_parser::ddl::ColumnDef;
use sql_parser::{Statement, TableChange, check_kept};
use sql_types::numeric::precision_and_scale;
use sql_types::{Datum, PgType, Type, TypeSettings, to_text};
use sqlparser::ast::{self, AlterColumnOperation};

use crate::backfill::rewrite;
use crate::build::{check_column_name, table_builder};
use crate::context::Ddl;
use crate::definitions::functions;
use crate::dependents::drop_objects;
use crate::foreign_key::{add_foreign_key, check_columns};
use crate::retype::{check_retypable, resolve_again};
use crate::sequence::altered;
use crate::user_type::require_usage;
use crate::verify::{has_rows, null_in, verify_foreign_key, verify_rows};

/// A column whose value is the same in all rows there are is added without touching them.
pub(super) async fn add_column(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    table: Arc<Table>,
    definition: &ColumnDef,
    if_not_exists: bool,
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
    let (mut descriptor, context) = (builder.table, ddl.context());
    let has_new_key = descriptor.primary.id != table.primary.id || descriptor.indexes.len() > table.indexes.len();
    let column = descriptor.columns.last_mut().ok_or_else(|| SqlError::internal("no column was added"))?;
    let default = default_of(column, &context.catalog, &context.session)?;
    let mut new =
        if default.is_volatile() || default.traits.has(Traits::WAITS) || has_new_key || column.generated.is_some() {
            rewrite(ddl, &table, descriptor, BTreeMap::new()).await?
        } else {
            column.missing = missing_value(ddl, &table, column, &default).await?;
            let new = ddl.put_table(descriptor).await?;
            if new.checks.len() > table.checks.len() {
                verify_rows(ddl, &new).await?;
            }
            new
        };
    for key in &builder.foreign_keys {
        new = add_foreign_key(ddl, &new, key, false).await?;
    }
    Ok(new)
}

/// The text of what a new column has in the rows that are there.
async fn missing_value(
    ddl: &mut Ddl<'_>,
    table: &Table,
    column: &ColumnDescriptor,
    default: &Expr,
) -> Result<Option<String>, SqlError> {
    let context = ddl.context();
    let value = match default.eval(&EvalContext::new(functions(&context))) {
        // A domain refuses only what a row would get.
        Err(error) if error.code.starts_with("23") && !has_rows(ddl, table).await? => Datum::Null,
        value => value?,
    };
    if value.is_null() && !column.nullable && has_rows(ddl, table).await? {
        return Err(null_in(&column.name, &table.name));
    }
    Ok((!value.is_null()).then(|| to_text(&value, column.ty, column.typmod, &TypeSettings::default())))
}

/// Drops a column, with the table's indexes and constraints that use it.
pub(crate) async fn drop_column(
    ddl: &mut Ddl<'_>,
    table: Arc<Table>,
    id: u32,
    cascade: bool,
) -> Result<Arc<Table>, SqlError> {
    if table.column_by_id(id).is_some_and(ColumnDescriptor::is_row_id) {
        return Err(SqlError::unsupported("dropping the hidden row ID"));
    }

    drop_objects(ddl, &[ObjectAddress::new(table.id, Part::Column(id))], cascade).await?;
    ddl.locked_table(table.id).await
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
        AlterColumnOperation::SetDefault { .. }
        | AlterColumnOperation::DropDefault
        | AlterColumnOperation::DropNotNull
            if column.identity.is_some() =>
        {
            return Err(SqlError::syntax(format!(
                "column \"{name}\" of relation \"{}\" is an identity column",
                table.name
            )));
        }
        AlterColumnOperation::SetDefault { value } => builder.set_default(name, value)?,
        AlterColumnOperation::DropDefault => column.default = None,
        AlterColumnOperation::DropNotNull if table.primary.column_ids().any(|id| id == column.id) => {
            return Err(SqlError::new(
                code::INVALID_TABLE_DEFINITION,
                format!("column \"{name}\" is in a primary key"),
            ));
        }
        AlterColumnOperation::DropNotNull => column.nullable = true,
        AlterColumnOperation::SetNotNull => column.nullable = false,
        other => return Err(SqlError::unsupported(format!("ALTER COLUMN {other}"))),
    }
    let new = ddl.put_table(builder.table).await?;
    if table.columns[position].nullable && !new.columns[position].nullable {
        verify_rows(ddl, &new).await?;
    }
    Ok(new)
}

/// All `ALTER COLUMN … TYPE` of a statement. The table is written anew, unless each stored value is one of its new type as it is.
/// New values are computed from the rows of `original`, which still has the columns that the statement drops.
pub(super) async fn alter_types(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    original: &Arc<Table>,
    table: &Arc<Table>,
    changes: &[TableChange],
) -> Result<Arc<Table>, SqlError> {
    let (mut builder, context) = (table_builder(ddl, table, statement), ddl.context());
    let (mut values, mut rewrites) = (BTreeMap::new(), false);
    for change in changes {
        let TableChange::ColumnType { column_name, data_type, collation, using } = change else { continue };
        let position = find_column(table, &normalize(column_name))?;
        let (old, column) = (&table.columns[position], &mut builder.table.columns[position]);
        let Type { base, typmod, domain, collation: inherited, .. } =
            find_type(&context.catalog, &context.session, data_type)?;
        (column.ty, column.typmod, column.domain) = (base, typmod, domain);
        require_usage(&context.catalog, &context.session, &column.full_type())?;
        column.collation = collation.as_ref().map_or(Ok(inherited), |name| find_collation(name, base))?;
        column.tuning.storage = None;
        if values.insert(old.id, new_value(statement, original, column, using.as_ref(), &context)?).is_some() {
            return Err(SqlError::unsupported(format!("changing the type of column \"{}\" twice", old.name)));
        }
        let is_derived_from = check_retypable(table, old, &context)?;
        rewrites |= using.is_some() || is_derived_from || !is_widened(old, column);
        // A check may give another result under the new collation.
        rewrites |= column.collation != old.collation && !table.checks.is_empty();
        if let Some(counter) = column.identity.and(column.sequence_id).and_then(|id| context.catalog.sequence(id)) {
            let clauses = sql_parser::SequenceClauses {
                data_type: Some(sqlparser::ast::DataType::clone(data_type)),
                ..Default::default()
            };
            let retyped = altered(ddl, (**counter).clone(), &clauses).await?;
            ddl.put_descriptor(Descriptor::Sequence(retyped)).await?;
        }
    }

    let changed: Vec<u32> = values.keys().copied().collect();
    resolve_again(table, &mut builder.table, &changed, &context)?;
    builder.verify()?;

    let new = match rewrites {
        true => rewrite(ddl, original, builder.table, values).await?,
        false => ddl.put_table(builder.table).await?,
    };
    verify_foreign_keys_of(ddl, &new, &changed, rewrites).await.map(|()| new)
}

/// The foreign keys from and to these columns, whose types have changed, and perhaps their values.
async fn verify_foreign_keys_of(
    ddl: &mut Ddl<'_>,
    table: &Arc<Table>,
    columns: &[u32],
    have_new_values: bool,
) -> Result<(), SqlError> {
    let (catalog, has_any) = (ddl.context().catalog, |ids: &[u32]| ids.iter().any(|id| columns.contains(id)));
    let own = table.foreign_keys.iter().filter(|key| has_any(&key.columns)).map(|key| (table, key));
    let referring = catalog.references_to(table.id).filter(|(_, key)| has_any(&key.referenced_columns));
    for (of, key) in own.chain(referring).collect::<Vec<_>>() {
        let (of, referenced) = (ddl.locked_table(of.id).await?, ddl.locked_table(key.referenced_table).await?);
        check_columns(key, &of, &referenced)?;
        if have_new_values && !key.not_valid {
            verify_foreign_key(ddl, &of, key).await?;
        }
    }
    Ok(())
}

/// What a column that has its new type gets, of the old row. Its default must fit it too.
fn new_value(
    statement: &Statement,
    table: &Arc<Table>,
    column: &ColumnDescriptor,
    using: Option<&ast::Expr>,
    context: &Context,
) -> Result<Expr, SqlError> {
    let mut binder = Binder::of_statement(functions(context), statement, &[]);
    binder.add_table(table)?;
    let ty = context.session.types.type_name(column.full_type().declared(), column.typmod);
    let cannot = |what: &str| {
        let message = format!("{what}column \"{}\" cannot be cast automatically to type {ty}", column.name);
        SqlError::new(code::DATATYPE_MISMATCH, message)
    };
    let value = match using {
        Some(_) if column.generated.is_some() => {
            let message = "cannot specify USING when altering type of generated column";
            return Err(SqlError::new(code::INVALID_COLUMN_DEFINITION, message));
        }
        Some(using) => {
            check_kept(using)?;
            binder.in_clause(Clause::Plain("transform expression"), |binder| binder.bind(using))?
        }
        None => binder.column(find_column(table, &column.name)?),
    };
    let value = binder.assign(value, column).map_err(|error| match (error.code, using) {
        (code::DATATYPE_MISMATCH, Some(_)) => {
            cannot("result of USING clause for ").hint("You might need to add an explicit cast.")
        }
        (code::DATATYPE_MISMATCH, None) => {
            cannot("").hint(format!("You might need to specify \"USING {}::{ty}\".", column.name))
        }
        _ => error,
    })?;
    if column.default.is_some() {
        default_of(column, &context.catalog, &context.session).map_err(|_| cannot("default for "))?;
    }
    Ok(value)
}

/// Whether every stored value of a column is, as it is, one of its new type.
fn is_widened(old: &ColumnDescriptor, new: &ColumnDescriptor) -> bool {
    use PgType::{Int2, Int4, Int8, Text, Varchar};
    let is_wider = match (old.ty, new.ty) {
        (Int2, Int4 | Int8) | (Int4, Int8) => true,
        (Text | Varchar, Text | Varchar) => holds_all(Varchar, old.typmod, new.typmod),
        (from, to) => from == to && holds_all(to, old.typmod, new.typmod),
    };
    is_wider && (new.domain.is_none() || new.domain == old.domain)
}

/// Whether every value of a type with one typmod is, as it is stored, one with another.
fn holds_all(ty: PgType, old: i32, new: i32) -> bool {
    if new < 0 || old < 0 {
        // Padding is not stored, so only a length can restore it.
        return new < 0 && (old < 0 || !ty.is_blank_padded());
    }
    match (ty.element().unwrap_or(ty), precision_and_scale(old), precision_and_scale(new)) {
        // Digits behind the point are kept as they were written.
        (PgType::Numeric, Some((old, old_scale)), Some((new, new_scale))) => new >= old && new_scale == old_scale,
        (PgType::Numeric, _, _) => false,
        // Their modifiers are no upper bounds.
        (PgType::Bit | PgType::Interval, ..) => new == old,
        _ => new >= old,
    }
}
