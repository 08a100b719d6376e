//! ALTER COLUMN TYPE.

use std::sync::Arc;

use sql_bind::dml::{default_of, find_column};
use sql_bind::{Binder, Site, find_collation, find_type, normalize};
use sql_catalog::definition::StoredDefinition;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{ColumnDescriptor, Descriptor, Privileges, Table};
use sql_error::{SqlError, code};
use sql_parser::{SequenceClauses, Statement, TableChange};
use sql_types::numeric::precision_and_scale;
use sql_types::{PgType, Type};
use sqlparser::ast;

use crate::change::plan::{Conversion, RowMapping};
use crate::context::Ddl;
use crate::definitions::functions;
use crate::tables::build::table_builder;
use crate::tables::foreign_key::check_columns;
use crate::tables::retype::{check_retypable, convert_default, resolve_again};
use crate::tables::sequence::altered;
use crate::types::user_type::require_usage;

/// Applies all type changes of a statement. USING refers to `original`, which still has the columns that are dropped.
pub(super) async fn alter_types(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    original: &Arc<Table>,
    table: &Arc<Table>,
    changes: &[TableChange],
    mapping: &mut RowMapping,
) -> Result<Arc<Table>, SqlError> {
    let mut builder = table_builder(ddl, table, statement);
    let context = ddl.context();

    for change in changes {
        let TableChange::ColumnType { column_name, data_type, collation, using } = change else { continue };
        let position = find_column(table, &normalize(column_name))?;
        let (old, column) = (&table.columns[position], &mut builder.table.columns[position]);
        if old.is_hidden_region() || table.region_position() == Some(position) {
            return Err(SqlError::unsupported(format!("changing the type of region column \"{}\"", old.name)));
        }
        if old.is_hidden_expiration() {
            return Err(SqlError::unsupported(format!("changing the type of column \"{}\"", old.name)));
        }

        let Type { base, typmod, domain, collation: inherited, .. } =
            find_type(&context.catalog, &context.session, data_type)?;
        (column.ty, column.typmod, column.domain) = (base, typmod, domain);
        column.array_dimensions = crate::types::array_dimensions::declared(&column.full_type(), data_type);
        require_usage(&context.catalog, &context.session, &column.full_type())?;
        column.collation = collation
            .as_ref()
            .map_or(Ok(inherited), |name| find_collation(&context.catalog, &context.session, name, base))?;
        (column.tuning.storage, column.tuning.compression) = (None, None);
        convert_default(table, column, &context);

        let is_plain_cast = using.as_ref().is_none_or(|using| is_cast_of(using, &old.name, data_type));
        let using = resolve_conversion(statement, original, column, using.as_ref(), &context)?;
        if mapping.conversion(old.id).is_some() {
            return Err(SqlError::unsupported(format!("changing the type of column \"{}\" twice", old.name)));
        }

        let is_indexed_by_expression = check_retypable(table, old, &context)?;
        let keeps_bytes = is_plain_cast && is_widened(old, column);
        // A check may give another result under the new collation.
        let affects_checks = column.collation != old.collation && !table.checks.is_empty();
        // Foreign keys must be validated again if other strings are equal now.
        let equality = |column: &ColumnDescriptor| {
            context
                .catalog
                .key_collation(context.session.database_id, &column.full_type(), None)
                .map(|key| key.equality())
        };
        column.missing.take_if(|_| !keeps_bytes);
        mapping.conversions.push(Conversion {
            column_id: old.id,
            using,
            preserves_values: (keeps_bytes && equality(old)? == equality(column)?)
                || (is_plain_cast && old.ty.is_integer() && column.ty.is_integer()),
            needs_rewrite: !keeps_bytes || is_indexed_by_expression || affects_checks,
        });

        let sequence = column.identity.and(column.sequence_id).and_then(|id| context.catalog.sequence(id));
        if let Some(sequence) = sequence.filter(|_| !context.catalog.has_inherited_identity(table, old)) {
            let clauses = SequenceClauses { data_type: Some(ast::DataType::clone(data_type)), ..Default::default() };
            let retyped = altered(ddl, (**sequence).clone(), &clauses).await?;
            ddl.put_descriptor(Descriptor::Sequence(retyped)).await?;
        }
    }

    let changed = Vec::from_iter(mapping.conversions.iter().map(|conversion| conversion.column_id));
    let changes_checks = resolve_again(table, &mut builder.table, &changed, &context)?;
    if crate::types::collation::follow_columns(&context, table, &mut builder.table)? || changes_checks {
        mapping.conversions.iter_mut().for_each(|conversion| conversion.needs_rewrite = true);
    }
    builder.verify()?;

    let table = ddl.put_table(builder.table).await?;
    check_foreign_keys(ddl, &table, mapping).await.map(|()| table)
}

/// Whether a USING clause only spells out the conversion, as migration tools write it.
fn is_cast_of(using: &ast::Expr, column: &str, target: &ast::DataType) -> bool {
    match using {
        ast::Expr::Identifier(name) => normalize(name) == column,
        ast::Expr::Nested(inner) => is_cast_of(inner, column, target),
        ast::Expr::Cast { expr, data_type, .. } => data_type == target && is_cast_of(expr, column, target),
        _ => false,
    }
}

/// Locks the tables of the foreign keys on converted columns, and checks that their types still match.
pub(super) async fn check_foreign_keys(
    ddl: &mut Ddl<'_>,
    table: &Arc<Table>,
    mapping: &RowMapping,
) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let is_converted = |ids: &[u32]| ids.iter().any(|id| mapping.conversion(*id).is_some());
    let outgoing = table.foreign_keys.iter().filter(|key| is_converted(&key.columns)).map(|key| (table, key));
    let incoming = catalog
        .references_to(table.id)
        .filter(|(_, key)| key.referenced_table == table.id && is_converted(&key.referenced_columns));

    for (referencing, key) in outgoing.chain(incoming).collect::<Vec<_>>() {
        // The key is validated as a new one would be.
        if let Some(referenced) = catalog.table(key.referenced_table).filter(|_| key.parent.is_none()) {
            let positions =
                Vec::from_iter(key.referenced_columns.iter().filter_map(|id| referenced.position_of_id(*id)));
            ddl.strict_roles().require_on_columns(referenced, &positions, Privileges::REFERENCES)?;
        }

        let referencing = ddl.locked_table(referencing.id).await?;
        let referenced = ddl.locked_table(key.referenced_table).await?;
        ddl.lock_with_partitions(referenced.id, ddl.lock_mode).await?;
        // A clone's table may not have its new types yet, and will match its parent.
        if key.parent.is_none() {
            check_columns(ddl, key, &referencing, &referenced)?;
        }
    }
    Ok(())
}

/// Checks that the old values and the default can be converted to the column's new type. Returns the USING clause.
fn resolve_conversion(
    statement: &Statement,
    table: &Arc<Table>,
    column: &ColumnDescriptor,
    using: Option<&ast::Expr>,
    context: &Context,
) -> Result<Option<StoredDefinition>, SqlError> {
    let mut binder = Binder::of_statement(functions(context), statement, &[]);
    binder.add_table(table)?;
    let value = match using {
        Some(_) if column.generated.is_some() => {
            let message = "cannot specify USING when altering type of generated column";
            return Err(SqlError::new(code::INVALID_COLUMN_DEFINITION, message));
        }
        Some(using) => {
            sql_parser::check_kept(using)?;
            binder.in_clause(sql_bind::Clause::Plain("transform expression"), |binder| binder.bind(using))?
        }
        None => binder.column(find_column(table, &column.name)?),
    };

    let ty = context.session.types.type_name(column.full_type().declared(), column.typmod);
    let cannot_cast = |subject: &str| {
        let message = format!("{subject}column \"{}\" cannot be cast automatically to type {ty}", column.name);
        SqlError::new(code::DATATYPE_MISMATCH, message)
    };
    binder.exprs.assign(value, column).map_err(|error| match (error.code, using) {
        (code::DATATYPE_MISMATCH, Some(_)) => {
            cannot_cast("result of USING clause for ").hint("You might need to add an explicit cast.")
        }
        (code::DATATYPE_MISMATCH, None) => {
            cannot_cast("").hint(format!("You might need to specify \"USING {}::{ty}\".", column.name))
        }
        _ => error,
    })?;
    if column.default.is_some() {
        default_of(column, &context.catalog, &context.session).map_err(|_| cannot_cast("default for "))?;
    }

    let Some(using) = using else { return Ok(None) };
    let mut binder = Binder::of_statement(functions(context), statement, &[]);
    Ok(Some(binder.resolve_expression(using, Site::Transform(table, column))?.0.into()))
}

/// Whether every stored value of the old type is also a stored value of the new type.
fn is_widened(old: &ColumnDescriptor, new: &ColumnDescriptor) -> bool {
    use PgType::{Int2, Int4, Int8, Text, Varchar};
    let is_wider = match (old.ty, new.ty) {
        (Int2, Int4 | Int8) | (Int4, Int8) => true,
        (Text | Varchar, Text | Varchar) => holds_all(Varchar, old.typmod, new.typmod),
        (from, to) => from == to && holds_all(to, old.typmod, new.typmod),
    };
    is_wider && (new.domain.is_none() || new.domain == old.domain)
}

/// Like [`is_widened`], for a change of the type modifier alone.
fn holds_all(ty: PgType, old: i32, new: i32) -> bool {
    if new < 0 || old < 0 {
        // Padding is not stored, so only a length can restore it.
        return new < 0 && (old < 0 || !ty.is_blank_padded());
    }
    match (ty.element().unwrap_or(ty), precision_and_scale(old), precision_and_scale(new)) {
        // The scale is part of the stored value.
        (PgType::Numeric, Some((old, old_scale)), Some((new, new_scale))) => new >= old && new_scale == old_scale,
        (PgType::Numeric, _, _) => false,
        // Their modifiers are not upper bounds.
        (PgType::Bit | PgType::Interval, ..) => new == old,
        _ if ty.is_from_extension() => new == old,
        _ => new >= old,
    }
}
