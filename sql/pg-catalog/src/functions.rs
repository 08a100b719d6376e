//! The catalog functions that print definitions: `pg_get_expr`, `pg_get_viewdef` and the like.

mod input;
mod lookup;

use sql_catalog::TableDescriptor;
use sql_catalog::definition::{NodeKind, Root, StoredDefinition, Tree};
use sql_catalog::pg_catalog::builtin::function_signature;
use sql_catalog::pg_catalog::context::{Relation, index_columns};
use sql_catalog::pg_catalog::row_builder::optional;
use sql_catalog::pg_catalog::{Context, PrintFunction, existing_relation, oid_argument};
use sql_error::SqlError;
use sql_types::{Datum, Field, PgType};

use crate::define::{constraint, index, partition, routine, statistics, table_name};
use crate::deparse::Style;
use crate::object::by_name;
use crate::{ObjectId, Printer, legacy};

/// Calls a function that prints a definition. The result is NULL for a NULL argument or an unknown OID.
///
/// # Errors
/// 42P01 for an unknown view name.
pub fn print(function: PrintFunction, context: &Context, arguments: &[Datum]) -> Result<Datum, SqlError> {
    if arguments.iter().any(Datum::is_null) {
        return Ok(Datum::Null);
    }

    let context = &legacy::with_resolved(context, legacy::printed_owners(function, context, arguments)?);
    let printer = Printer(context);
    let id = oid_argument(arguments, 0).unwrap_or(0);
    let style = Style::pretty_if(arguments.last() == Some(&Datum::Bool(true)));
    let second = oid_argument(arguments, 1).unwrap_or(0);
    let routine = context.listed_routine(id).filter(|routine| routine.operator.is_none());
    let routine = routine.as_ref();
    let identify = || ObjectId::from_arguments(arguments)?.identify(context);

    Ok(optional(match function {
        PrintFunction::Object => lookup::description(context, arguments)?,
        PrintFunction::Identity => return row(function, identify()?.identity_row(context)),
        PrintFunction::Address => return row(function, identify()?.address_row()),
        PrintFunction::ObjectByName => return row(function, by_name::find(context, arguments)?.values().into()),
        PrintFunction::Acl => return lookup::acl(context, arguments),
        PrintFunction::ReplicaIdentity => return Ok(lookup::replica_identity_index(context, id)),
        PrintFunction::InputIsValid => return Ok(Datum::Bool(input::error(context, arguments)?.is_none())),
        PrintFunction::InputError => return row(function, input::error_fields(input::error(context, arguments)?)),
        PrintFunction::TypeModifier => return input::type_modifier(context, &arguments[0]),
        PrintFunction::PublicationTables | PrintFunction::TablesOfPublications => {
            return set(function, crate::rows::publication_tables(context, &arguments[0])?);
        }
        PrintFunction::Expression => checked_expression(context, arguments[0].as_str(), second, style)?,
        PrintFunction::Index => index(context, id, second, style),
        PrintFunction::Constraint => constraint::definition(context, id, style),
        PrintFunction::Statistics => statistics::definition(context, id),
        PrintFunction::StatisticsKeys => statistics::keys(context, id),
        PrintFunction::StatisticsExpressions => return Ok(statistics_expressions(context, id)),
        PrintFunction::PartitionKey => context.catalog.table(id).and_then(|table| partition::key(context, table)),
        PrintFunction::PartitionConstraint => {
            context.catalog.table(id).and_then(|table| partition::constraint(context, table))
        }
        PrintFunction::Function if let Some(routine) = routine.filter(|routine| routine.aggregate.is_some()) => {
            let message = format!("\"{}\" is an aggregate function", routine.name);
            return Err(SqlError::new(sql_error::code::WRONG_OBJECT_TYPE, message));
        }
        PrintFunction::Function => routine.map(|routine| routine::routine_definition(context, routine)),
        PrintFunction::FunctionBody => routine.and_then(|routine| routine::standard_body(context, routine)),
        PrintFunction::FunctionResult => match routine {
            Some(routine) => routine::routine_result(context, routine),
            None => function_signature(id)
                .map(|signature| signature.result.to_owned())
                .or_else(|| context.member_result(id)),
        },
        PrintFunction::FunctionArguments | PrintFunction::FunctionIdentityArguments => match routine {
            Some(routine) => {
                Some(routine::routine_arguments(context, routine, function == PrintFunction::FunctionArguments))
            }
            None => function_signature(id)
                .map(|signature| built_in_arguments(signature.arguments, function))
                .or_else(|| context.member_arguments(id, ", ")),
        },
        PrintFunction::ArgumentDefault => routine.and_then(|routine| {
            let position = oid_argument(arguments, 1)?.checked_sub(1)?;
            routine::parameter_default(context, routine.parameters.get(position as usize)?)
        }),
        PrintFunction::Trigger => context.tables().find_map(|table| {
            let trigger = table.triggers.iter().find(|trigger| trigger.id == id)?;
            Some(routine::trigger_definition(context, table, trigger, style))
        }),
        PrintFunction::View => {
            let view = existing_relation(context, arguments)?.and_then(|id| context.catalog.table(id));
            let style = arguments.get(1).and_then(Datum::as_i64).map_or(style, Style::Pretty);
            view.and_then(|view| printer.view(view, style))
        }
        PrintFunction::Rule => rule(context, id, style),
    }))
}

/// `pg_get_expr`.
fn checked_expression(
    context: &Context,
    plain: Option<&str>,
    table_id: u32,
    style: Style,
) -> Result<Option<String>, SqlError> {
    crate::dump_losses::check_expression(context, plain, table_id)?;
    Ok(plain.map(|plain| expression(context, plain, table_id, style)))
}

/// The result of a function that returns a row.
fn row(function: PrintFunction, values: Vec<Datum>) -> Result<Datum, SqlError> {
    let field = |(name, ty): &(&str, PgType)| Field { name: (*name).to_owned(), ty: (*ty).into() };
    Datum::record(function.columns().unwrap_or_default().iter().map(field).collect(), values)
}

/// The result of a function that returns a set, as an array of its rows.
fn set(function: PrintFunction, rows: Vec<Vec<Datum>>) -> Result<Datum, SqlError> {
    let rows = rows.into_iter().map(|values| row(function, values)).collect::<Result<_, _>>()?;
    Ok(Datum::array(PgType::Record, rows))
}

/// The only rules are those of views, which have their view's OID.
fn rule(context: &Context, id: u32, style: Style) -> Option<String> {
    let view = context.catalog.table(id)?;
    let (name, query) = (table_name(context, view, style), Printer(context).view(view, style)?);
    Some(format!("CREATE RULE \"_RETURN\" AS\n    ON SELECT TO {name} DO INSTEAD {query}"))
}

fn statistics_expressions(context: &Context, id: u32) -> Datum {
    let Some((table, object)) = context.statistics_by_id(id) else { return Datum::Null };
    crate::rows::texts(statistics::expressions(context, table, object))
}

/// The definition of an index, or of one of its columns, counted from 1.
fn index(context: &Context, id: u32, column: u32, style: Style) -> Option<String> {
    let Relation::Index(table, index) = context.relation(id)? else { return None };
    let Some(position) = column.checked_sub(1) else { return Some(index::definition(context, &table, &index, style)) };

    let column = index_columns(&table, &index).get(position as usize).copied();
    Some(column.map(|column| Printer(context).index_key(&table, column, style).0).unwrap_or_default())
}

/// `pg_get_expr`. Columns such as `adbin` hold the plain text, so no tree is ever read from a client. For the pretty style,
/// that text identifies one of the definitions of the relation, or of a domain.
fn expression(context: &Context, plain: &str, relation: u32, style: Style) -> String {
    if style == Style::Plain {
        return plain.to_owned();
    }

    let table = context.catalog.table(relation);
    let owner = table.map(|table| table.descriptor());
    let definitions: Vec<_> = match owner {
        Some(table) => table.stored_definitions().collect(),
        None => context.types().flat_map(|ty| ty.stored_definitions()).collect(),
    };
    let printer = Printer(context);
    if let Some(found) = definitions.into_iter().find(|definition| printer.expression(definition, owner) == plain) {
        let assigned = owner.and_then(|table| with_assignment_cast(table, found));
        return printer.styled(assigned.as_ref().unwrap_or(found), owner, style);
    }

    let keys = table.and_then(|table| {
        let print = |index, style| index::expressions(context, table, index, style);
        print(table.indexes.iter().find(|index| print(*index, Style::Plain).as_deref() == Some(plain))?, style)
    });
    keys.unwrap_or_else(|| plain.to_owned())
}

/// A column's expression, if it needs a cast to the column's type. The pretty style hides that cast but keeps its parentheses.
fn with_assignment_cast(table: &TableDescriptor, definition: &StoredDefinition) -> Option<StoredDefinition> {
    let mut columns = table.columns.iter().filter(|column| !column.hidden);
    let column = columns.find(|column| column.default.as_ref().or(column.generated.as_ref()) == Some(definition))?;

    let mut tree = Tree::clone(definition.resolved()?);
    let Root::Expression(root) = tree.root else { return None };
    if tree[root].ty == column.full_type() {
        return None;
    }

    tree.root = Root::Expression(tree.add(NodeKind::ImplicitCast, vec![root], column.full_type()));
    Some(StoredDefinition::Resolved(tree.into()))
}

/// The identity of a function has no defaults. Those of built-in functions contain no commas.
fn built_in_arguments(declared: &str, function: PrintFunction) -> String {
    if function == PrintFunction::FunctionArguments {
        return declared.to_owned();
    }
    Vec::from_iter(declared.split(", ").filter_map(|argument| argument.split(" DEFAULT ").next())).join(", ")
}
