//! The catalog functions that print definitions: `pg_get_expr`, `pg_get_viewdef` and the like.

mod object;

use sql_catalog::pg_catalog::builtin::function_signature;
use sql_catalog::pg_catalog::context::{Relation, index_columns};
use sql_catalog::pg_catalog::row_builder::optional;
use sql_catalog::pg_catalog::{Context, PrintFunction, existing_relation, oid_argument};
use sql_error::SqlError;
use sql_types::Datum;

use crate::Printer;

/// Calls a function that prints a definition. The result is NULL for a NULL argument or an unknown OID.
///
/// # Errors
/// 42P01 for an unknown view name.
pub fn print(function: PrintFunction, context: &Context, arguments: &[Datum]) -> Result<Datum, SqlError> {
    if arguments.iter().any(Datum::is_null) {
        return Ok(Datum::Null);
    }

    let printer = Printer(context);
    let id = oid_argument(arguments, 0).unwrap_or(0);
    let pretty = arguments.last() == Some(&Datum::Bool(true));
    let routine = context.catalog.routine(id);

    Ok(optional(match function {
        PrintFunction::Object => return object::describe(context, arguments),
        PrintFunction::Expression => arguments[0].as_str().map(|expression| context.shown_expression(expression)),
        PrintFunction::Index => index(printer, id, oid_argument(arguments, 1).unwrap_or(0), pretty),
        PrintFunction::Constraint => printer.constraint_definition(id, pretty),
        PrintFunction::Function => routine.map(|routine| printer.routine_definition(routine)),
        PrintFunction::FunctionResult => match routine {
            Some(routine) => printer.routine_result(routine),
            None => function_signature(id).map(|signature| signature.result.to_owned()),
        },
        PrintFunction::FunctionArguments | PrintFunction::FunctionIdentityArguments => match routine {
            Some(routine) => Some(printer.routine_arguments(routine, function == PrintFunction::FunctionArguments)),
            None => function_signature(id).map(|signature| signature.arguments.to_owned()),
        },
        PrintFunction::ArgumentDefault => routine.and_then(|routine| {
            let position = oid_argument(arguments, 1)?.checked_sub(1)?;
            printer.parameter_default(routine.parameters.get(position as usize)?)
        }),
        PrintFunction::Trigger => context.tables().find_map(|table| {
            let trigger = table.triggers.iter().find(|trigger| trigger.id == id)?;
            Some(printer.trigger_definition(table, trigger, pretty))
        }),
        PrintFunction::View => {
            let view = existing_relation(context, arguments)?.and_then(|id| context.catalog.table(id));
            view.and_then(|view| context.view_definition(view))
        }
        // The only rules are those of views, which have their view's OID.
        PrintFunction::Rule => context.catalog.table(id).and_then(|view| {
            let name = printer.name_in_definition(view, pretty);
            let query = context.view_definition(view)?;
            Some(format!("CREATE RULE \"_RETURN\" AS\n    ON SELECT TO {name} DO INSTEAD {query}"))
        }),
    }))
}

/// The definition of an index, or of one of its columns, counted from 1.
fn index(printer: Printer<'_>, id: u32, column: u32, pretty: bool) -> Option<String> {
    let Relation::Index(table, index) = printer.relation(id)? else { return None };
    let Some(position) = column.checked_sub(1) else { return Some(printer.index_definition(&table, &index, pretty)) };

    let columns = index_columns(&table, &index);
    Some(columns.get(position as usize).map(|column| printer.index_column(column)).unwrap_or_default())
}
