//! Resolves the expressions of DDL statements, and derives the descriptor fields that summarize them.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_bind::dml::default_of;
use sql_bind::tree::Op;
use sql_bind::{Binder, Clause, Site};
use sql_catalog::definition::{Definition, Reference, StoredDefinition};
use sql_catalog::dependency::{DependencyKind, ObjectAddress, Part};
use sql_catalog::pg_catalog::Context;
use sql_catalog::pg_catalog::SessionFunction;
use sql_catalog::{
    Acl, Catalog, ColumnDescriptor, Descriptor, Privileges, Table, TableDescriptor, TablePart, TypeDescriptor,
};
use sql_context::ObjectClass;
use sql_error::SqlError;
use sql_error::stack::{KEPT_LEVELS_MAX, with_room};
use sql_execute::dml::rules::Rules;
use sql_functions::FunctionContext;
use sql_parser::Statement;
use sql_types::{TypeSettings, to_text};
use sqlparser::ast::Expr;

/// The context in the form that the binder takes.
pub(crate) fn functions(Context { catalog, session }: &Context) -> FunctionContext<'_> {
    FunctionContext { catalog, session }
}

/// A table that is not in the catalog yet, to bind expressions to. It has no index expressions, which may not bind yet.
pub(crate) fn draft(table: &TableDescriptor) -> Arc<Table> {
    let mut table = table.clone();
    table.columns.retain(|column| !column.is_virtual());
    Arc::new(Table::new(table))
}

/// A binder for the expressions that a client wrote in `statement`.
pub(crate) fn resolver<'a>(context: &'a Context, statement: &'a Statement) -> Binder<'a> {
    Binder::of_statement(functions(context), statement, &[]).checking_names()
}

/// The stored form of an expression of `statement`.
pub(crate) fn resolve_expression(
    context: &Context,
    statement: &Statement,
    expr: &Expr,
    site: Site<'_>,
) -> Result<Definition, SqlError> {
    let mut binder = resolver(context, statement);
    let is_on_new_table = matches!(site, Site::Check(table) if context.catalog.table(table.id).is_none());
    if is_on_new_table || matches!(site, Site::Default(_)) {
        // Whoever evaluates it binds it again.
        binder = binder.without_function_checks();
    }
    let (definition, bound) = binder.resolve_expression(expr, site)?;

    // PostgreSQL evaluates these calls when it tests the expression for immutability.
    let mut constant_calls = Vec::new();
    if matches!(site, Site::Generated(..)) && context.session.settings.has_strict_privileges() {
        bound.walk(&mut |part| match &part.op {
            Op::Routine(call) if part.columns().is_empty() => constant_calls.push(call.routine.clone()),
            _ => {}
        });
    }
    for routine in constant_calls {
        context.roles().require(routine.securable(), Privileges::EXECUTE)?;
    }
    Ok(definition)
}

/// Under `strict_privileges`, validating a constraint needs EXECUTE on its user-defined functions even on no rows.
pub(crate) fn require_execute(context: &Context, expression: &StoredDefinition) -> Result<(), SqlError> {
    if !context.session.settings.has_strict_privileges() {
        return Ok(());
    }

    for reference in expression.resolved().into_iter().flat_map(|tree| tree.references()) {
        let Reference::Routine(id) = reference else { continue };
        let operator = context.catalog.routine(id).and_then(|routine| routine.operator.as_ref());
        if let Some(function) = context.catalog.routine(operator.map_or(id, |operator| operator.function)) {
            context.roles().require(function.securable(), Privileges::EXECUTE)?;
        }
    }
    Ok(())
}

/// Whether an expression uses the whole row of its table.
pub(crate) fn uses_whole_row(expression: &StoredDefinition) -> bool {
    expression.resolved().is_some_and(|tree| tree.references().contains(&Reference::OwnRow))
}

/// Whether an expression calls a user-defined function.
pub(crate) fn calls_routine(expression: &Definition) -> bool {
    expression.references().iter().any(|reference| matches!(reference, Reference::Routine(_)))
}

/// Updates the lists of types that a descriptor uses, and whether writing a table's rows calls routines.
///
/// Legacy text has no edges, so a descriptor that has some also keeps its previous entries.
pub fn summarize(object: &mut Descriptor, catalog: &Catalog) {
    // A domain also lists the row types that it uses, so that a cycle through a table is found.
    let is_type = matches!(object, Descriptor::Type(_));
    let type_id = |ObjectAddress { descriptor, part }| match catalog.row_type(descriptor) {
        Some(row) if is_type && matches!(part, Part::RowType | Part::ArrayType) => row.id,
        _ => descriptor,
    };
    let edges = object.edges().into_iter().filter(|edge| edge.kind == DependencyKind::Normal);
    let mut types: BTreeSet<u32> = edges.map(|edge| type_id(edge.referenced)).collect();
    let is_legacy = |expression: &StoredDefinition| expression.resolved().is_none();

    let (listed, has_legacy) = match object {
        Descriptor::Table(table) => return summarize_table(table, types, catalog),
        Descriptor::Type(ty) => {
            let has_legacy = ty.stored_definitions().any(is_legacy);
            (&mut ty.named_types, has_legacy)
        }
        Descriptor::Routine(routine) => {
            let mut defaults = routine.parameters.iter().filter_map(|parameter| parameter.default.as_ref());
            (&mut routine.named_types, defaults.any(is_legacy))
        }
        _ => return,
    };

    types.extend(listed.iter().filter(|_| has_legacy));
    *listed = types.into_iter().filter(|id| catalog.type_by_id(*id).is_some()).collect();
}

fn summarize_table(table: &mut TableDescriptor, mut types: BTreeSet<u32>, catalog: &Catalog) {
    types.extend(table.columns.iter().filter_map(|column| column.full_type().declared().user_oid()));
    if row_expressions(table).any(|expression| expression.resolved().is_none()) {
        types.extend(table.types.iter().map(|ty| ty.id));
    }

    let types = catalog.with_dependencies(types).into_iter().filter_map(|id| catalog.type_by_id(id));
    table.types =
        types.map(|ty| TypeDescriptor { comment: None, acl: Acl::default(), ..TypeDescriptor::clone(ty) }).collect();

    // The session executes `set_config` and some other built-in functions as it does a routine. Generated columns and
    // indexes do not count: their functions are immutable, so rows can still be written in batches.
    let domain_defaults = table.types.iter().filter_map(|ty| ty.domain()?.default.as_ref());
    let defaults = table.columns.iter().filter_map(|column| column.default.as_ref());
    let checks = table.checks.iter().map(|check| &check.expression);
    let names_routines = defaults.chain(checks).chain(domain_defaults).any(|expression| match expression.resolved() {
        Some(tree) => {
            calls_routine(tree) || SessionFunction::names().chain(["set_config"]).any(|name| tree.calls_built_in(name))
        }
        None => table.names_routines,
    });
    table.names_routines = names_routines;
}

/// The value of an added column in older rows is stored in text format. If the table's types have changed, encodes it
/// with the old types and decodes it with the new ones, as happens to stored rows.
pub(crate) fn convert_missing_values(table: &mut TableDescriptor, old: &Table) -> Result<(), SqlError> {
    if table.types == old.types {
        return Ok(());
    }
    let types = Arc::new(table.user_types());

    for column in table.columns.iter_mut().filter(|column| column.ty.user_oid().is_some() && column.missing.is_some()) {
        let is_same =
            |known: &ColumnDescriptor| (known.id, known.ty, &known.missing) == (column.id, column.ty, &column.missing);
        let Some(position) = old.columns.iter().position(is_same) else { continue };

        let codec = old.codec.only(|at| at == position);
        let bytes = codec.encode(&old.absent_row());
        let row = codec.with_types(types.clone()).decode(&bytes)?;
        column.missing = Some(to_text(&row[position], column.ty, column.typmod, &TypeSettings::default()));
    }
    Ok(())
}

fn row_expressions(table: &TableDescriptor) -> impl Iterator<Item = &StoredDefinition> {
    let of_columns = table.columns.iter().flat_map(|column| column.default.iter().chain(&column.generated));
    of_columns.chain(table.checks.iter().map(|check| &check.expression))
}

/// Binds all definitions of a table, view or domain, to find one that a change of a row's shape has invalidated.
pub(crate) fn verify(context: &Context, id: u32) -> Result<(), SqlError> {
    let binder = || Binder::new(functions(context), "", &[]).unchecked();

    if let Some(ty) = context.catalog.type_by_id(id) {
        binder().exprs.constraints_of(ty.pg_type())?;
        ty.domain().and_then(|domain| domain.default.as_ref()).map(|default| binder().stored(default)).transpose()?;
    }
    let Some(table) = context.catalog.table(id) else { return Ok(()) };

    for column in table.columns.iter().filter(|column| column.default.is_some() && column.sequence_id.is_none()) {
        default_of(column, &context.catalog, &context.session)?;
    }

    for (part, definition) in table.definitions() {
        let mut binder = binder();
        let (old, new) = (binder.row_of(table), binder.row_of(table));
        let rows = match part {
            TablePart::Trigger(_) => vec![("old", &old[..]), ("new", &new[..])],
            _ => vec![(&*table.name, &old[..])],
        };
        with_room(KEPT_LEVELS_MAX, || match part {
            TablePart::Whole => binder.view_query(id, definition).map(drop),
            _ => binder.kept_condition(table, definition, &rows, Clause::Row("POLICY")).map(drop),
        })?;
    }

    Rules::bind(table, functions(context)).map(drop)
}

/// The OIDs of the user-defined text search objects in a schema's database.
pub(crate) fn text_search_objects(catalog: &Catalog, schema_id: u32) -> Vec<u32> {
    let database_of = |schema_id| catalog.schema_by_id(schema_id).map(|schema| schema.database_id);
    let objects = catalog.user_objects().filter(|object| {
        object.class() != ObjectClass::Collation && database_of(object.schema_id) == database_of(schema_id)
    });
    objects.map(|object| object.id).collect()
}
