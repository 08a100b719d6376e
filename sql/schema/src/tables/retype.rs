//! The effect of ALTER COLUMN TYPE on the definitions that use the column.

mod user_casts;

use std::sync::Arc;

use sql_bind::dml::default_of;
use sql_bind::{Binder, Site};
use sql_catalog::definition::{Constant, Definition, NodeKind, StoredDefinition, Tree};
use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{ColumnDescriptor, Table, TableDescriptor};
use sql_error::stack::{KEPT_LEVELS_MAX, with_room};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::parse_expression;
use sql_pg_catalog::Printer;
use sql_types::{PgType, Type, TypeSettings, to_text};

use crate::definitions::{draft, functions, uses_whole_row};
use crate::objects::dependents::describe;

/// Refuses to change the type of a column that a definition needs as it is. Returns whether an index expression uses
/// the column.
pub(crate) fn check_retypable(table: &Table, column: &ColumnDescriptor, context: &Context) -> Result<bool, SqlError> {
    let mut edges = context.catalog.dependents(ObjectAddress::new(table.id, Part::Column(column.id)));
    edges.sort_by_key(|edge| edge.dependent.oid());
    edges.iter().try_for_each(|edge| check_dependent(table, column, edge.dependent, context))?;

    let is_derived = |id: u32| {
        let expression = table.column_by_id(id).and_then(|other| other.generated.as_ref());
        expression.is_some_and(|expression| uses_any(expression, &[column.id]))
    };
    let mut partitioned = table.all_indexes().filter(|index| !index.partitions.is_empty());
    if partitioned.any(|index| index.column_ids().any(|id| id == column.id || is_derived(id))) {
        return Err(SqlError::unsupported("changing the type of a column of a partitioned index"));
    }

    Ok(table.indexes.iter().any(|index| index.column_ids().any(is_derived)))
}

fn check_dependent(
    table: &Table,
    column: &ColumnDescriptor,
    dependent: ObjectAddress,
    context: &Context,
) -> Result<(), SqlError> {
    let refusal =
        |usage| SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("cannot alter type of a column used {usage}"));
    let is_own = dependent.descriptor == table.id;

    let usage = match dependent.part {
        Part::Rule => "by a view or rule",
        Part::Trigger(_) => "in a trigger definition",
        Part::Policy(_) => "in a policy definition",
        Part::PublishedTable(_) => "by a publication WHERE clause",
        Part::Default(id) if let Some(other) = table.column_by_id(id).filter(|_| is_own && id != column.id) => {
            let detail = format!("Column \"{}\" is used by generated column \"{}\".", column.name, other.name);
            return Err(refusal("by a generated column").detail(detail));
        }
        Part::Constraint(id) if context.catalog.references_to(table.id).any(|(_, key)| key.id == id) => return Ok(()),
        _ if is_own || context.catalog.sequence(dependent.descriptor).is_some() => return Ok(()),
        // It selects the column as a field of the table's row type.
        _ => "in the definition of another object",
    };

    Err(refusal(usage).detail(format!("{} depends on column \"{}\"", describe(context, dependent), column.name)))
}

/// Resolves the checks, statistics and index expressions that use the `changed` columns again, for their types in `new`.
///
/// As in PostgreSQL, each is printed and parsed, so that operators and casts are chosen anew. Returns whether a check may
/// now give another result for the same values.
pub(crate) fn resolve_again(
    old: &TableDescriptor,
    new: &mut TableDescriptor,
    changed: &[u32],
    context: &Context,
) -> Result<bool, SqlError> {
    let table = draft(new);
    let resolve = |stored: &mut StoredDefinition, site| {
        let (definition, ty) = user_casts::choose_again(stored, |stored| reparse(stored, old, site, context))
            .or_else(|error| reparse(&with_untyped_literals(stored, context), old, site, context).or(Err(error)))?;
        *stored = definition;
        Ok::<_, SqlError>(ty)
    };

    for check in new.checks.iter_mut().filter(|check| uses_any(&check.expression, changed)) {
        resolve(&mut check.expression, Site::Check(&table))?;
    }

    let statistics = new.statistics.iter_mut().flat_map(|object| &mut object.expressions);
    for expression in statistics.filter(|stored| uses_any(stored, changed)) {
        resolve(expression, Site::Statistics(&table))?;
    }

    for column in new.columns.iter_mut().filter(|column| column.is_virtual()) {
        let Some(expression) = column.generated.as_mut().filter(|stored| uses_any(stored, changed)) else { continue };
        let is_predicate = new.indexes.iter().any(|index| index.predicate == Some(column.id));
        let site = if is_predicate { Site::IndexPredicate(&table) } else { Site::IndexExpression(&table) };
        let ty = resolve(expression, site)?;
        (column.ty, column.collation) = (ty.base, ty.collation);
        // Only the expression of a vector index has a typmod.
        if column.typmod >= 0 {
            column.typmod = ty.typmod;
        }
    }

    user_casts::follow_parents(new, changed, &context.catalog)?;
    let mut checks = old.checks.iter().chain(&new.checks).map(|check| &check.expression);
    Ok(checks.any(|stored| stored.has_user_cast() && uses_any(stored, changed)))
}

/// Adapts the default or generation expression of a column that has its new type. Most need nothing, as they are stored
/// without the cast to that type, unless it is user-defined. A default that cannot be adapted is left for the caller to refuse.
pub(crate) fn convert_default(old: &Arc<Table>, column: &mut ColumnDescriptor, context: &Context) {
    let assigned_again = |stored: Option<&StoredDefinition>, site| {
        let stored = stored?;
        let value = user_casts::without_assignment_cast(stored);
        let reparse = |stored: &StoredDefinition| reparse(stored, old, site, context);
        let (new, _) = user_casts::choose_again(value.as_ref().unwrap_or(stored), reparse).ok()?;
        (value.is_some() || user_casts::without_assignment_cast(&new).is_some()).then_some(new)
    };
    if let Some(converted) = assigned_again(column.default.as_ref(), Site::Default(column)) {
        column.default = Some(converted);
    } else if let Some(converted) = assigned_again(column.generated.as_ref(), Site::Generated(old, column)) {
        column.generated = Some(converted);
    }

    if let Some(default) = &column.default
        && default_of(column, &context.catalog, &context.session).is_err()
        && let Ok((converted, _)) =
            reparse(&with_untyped_literals(default, context), old, Site::Default(column), context)
    {
        column.default = Some(converted);
    }
}

/// Prints an expression of `table` and resolves the text. Returns its type too.
fn reparse(
    stored: &StoredDefinition,
    table: &TableDescriptor,
    site: Site<'_>,
    context: &Context,
) -> Result<(StoredDefinition, Type), SqlError> {
    let session = &*context.session.in_default_style();
    let mut binder = Binder::new(FunctionContext { session, ..functions(context) }, "", &[]);

    with_room(KEPT_LEVELS_MAX, || {
        let expr = parse_expression(&Printer(context).source(stored, Some(table)))?;
        let (definition, bound) = binder.resolve_expression(&expr, site)?;
        Ok((definition.into(), bound.ty))
    })
}

/// A copy whose quoted literals have no type yet. It is tried only where PostgreSQL fails: earlier releases read such
/// literals as the column's new type, and migrations from text to an enum may rely on that.
fn with_untyped_literals(stored: &StoredDefinition, context: &Context) -> StoredDefinition {
    let Some(mut tree) = stored.resolved().map(|tree| Tree::clone(tree)) else { return stored.clone() };

    for node in tree.nodes.iter_mut().filter(|node| !matches!(node.ty.base.category(), 'N' | 'B')) {
        if let NodeKind::Constant(constant) = &mut node.kind
            && let Ok(value) = context.catalog.constant_value(constant, node.ty.base, context.session.types.folding)
        {
            if !value.is_null() {
                *constant = Constant::Text(to_text(&value, node.ty.base, -1, &TypeSettings::default()));
            }
            node.ty = PgType::Unknown.into();
        }
    }
    Definition::from(tree).into()
}

/// Legacy text may use any column.
fn uses_any(expression: &StoredDefinition, column_ids: &[u32]) -> bool {
    expression.resolved().is_none()
        || uses_whole_row(expression)
        || expression.own_columns().iter().any(|id| column_ids.contains(id))
}
