//! Objects written down: definitions, signatures, comments.

use sql_context::names::quote_identifier;
use sql_types::{Datum, PgType};

use super::{Compute, Definition, existing_relation, fallible, oid_argument, optional, relation_argument, strict};
use crate::pg_catalog::Context;
use crate::pg_catalog::context::{Relation, index_columns};
use crate::pg_catalog::rows::{Signature, built_in_type_name, comment_on, function_signature};
use crate::{IndexMethod, RoutineDescriptor, TablePart};

pub(super) const FUNCTIONS: &[Definition] = &[
    Definition {
        name: "format_type",
        result: PgType::Text,
        arguments: (2, 2),
        takes_null: true,
        compute: Compute::Total(format_type),
    },
    // Expressions are kept as text.
    strict("pg_get_expr", PgType::Text, (2, 3), |context, arguments| {
        optional(arguments[0].as_str().map(|expression| context.shown_expression(expression)))
    }),
    strict("pg_get_indexdef", PgType::Text, (1, 3), get_index_definition),
    strict("pg_index_column_has_property", PgType::Bool, (3, 3), index_column_has_property),
    strict("pg_get_constraintdef", PgType::Text, (1, 2), |context, arguments| {
        let pretty = arguments.get(1) == Some(&Datum::Bool(true));
        optional(oid_argument(arguments, 0).and_then(|oid| context.constraint_definition(oid, pretty)))
    }),
    strict("pg_get_function_result", PgType::Text, (1, 1), |context, arguments| {
        let of_user = routine(context, arguments).and_then(|routine| context.routine_result(routine));
        optional(of_user.or_else(|| Some(signature(arguments)?.result.to_owned())))
    }),
    strict("pg_get_function_arguments", PgType::Text, (1, 1), |context, arguments| {
        parameters(context, arguments, true)
    }),
    strict("pg_get_function_identity_arguments", PgType::Text, (1, 1), |context, arguments| {
        parameters(context, arguments, false)
    }),
    strict("pg_get_functiondef", PgType::Text, (1, 1), |context, arguments| {
        optional(routine(context, arguments).map(|routine| context.routine_definition(routine)))
    }),
    strict("pg_get_function_arg_default", PgType::Text, (2, 2), |context, arguments| {
        let place = oid_argument(arguments, 1).and_then(|number| number.checked_sub(1));
        let parameter =
            routine(context, arguments).zip(place).and_then(|(found, place)| found.parameters.get(place as usize));
        optional(parameter.and_then(|parameter| context.parameter_default(parameter)))
    }),
    strict("pg_get_triggerdef", PgType::Text, (1, 2), |context, arguments| {
        let (id, pretty) = (oid_argument(arguments, 0), arguments.get(1) == Some(&Datum::Bool(true)));
        optional(context.tables().find_map(|table| {
            let trigger = table.triggers.iter().find(|trigger| Some(trigger.id) == id)?;
            Some(context.trigger_definition(table, trigger, pretty))
        }))
    }),
    fallible("pg_get_viewdef", PgType::Text, (1, 2), |context, arguments| {
        let view = existing_relation(context, arguments)?.and_then(|oid| context.catalog.table(oid));
        Ok(optional(view.and_then(|view| context.view_definition(view))))
    }),
    strict("pg_get_statisticsobjdef", PgType::Text, (1, 1), |context, arguments| {
        optional(oid_argument(arguments, 0).and_then(|id| context.statistics_definition(id)))
    }),
    strict("pg_get_statisticsobjdef_columns", PgType::Text, (1, 1), |context, arguments| {
        optional(oid_argument(arguments, 0).and_then(|id| context.statistics_columns(id)))
    }),
    // The only rules are those of views, which have their view's OID.
    strict("pg_get_ruledef", PgType::Text, (1, 2), |context, arguments| {
        optional(oid_argument(arguments, 0).and_then(|id| context.catalog.table(id)).and_then(|view| {
            let name = context.name_in_definition(view, arguments.get(1) == Some(&Datum::Bool(true)));
            Some(format!(
                "CREATE RULE \"_RETURN\" AS\n    ON SELECT TO {name} DO INSTEAD {}",
                context.view_definition(view)?
            ))
        }))
    }),
    // There are no partitioned tables, and all bodies of functions are texts.
    strict("pg_get_function_sqlbody", PgType::Text, (1, 1), super::null),
    strict("pg_partition_root", PgType::Regclass, (1, 1), super::null),
    strict("pg_get_partkeydef", PgType::Text, (1, 1), super::null),
    strict("pg_get_partition_constraintdef", PgType::Text, (1, 1), super::null),
    strict("obj_description", PgType::Text, (1, 2), object_description),
    strict("shobj_description", PgType::Text, (2, 2), object_description),
    strict("col_description", PgType::Text, (2, 2), |context, arguments| {
        let table = relation_argument(context, arguments, 0).and_then(|oid| context.catalog.table(oid));
        let part = oid_argument(arguments, 1).map(|id| if id == 0 { TablePart::Whole } else { TablePart::Column(id) });
        optional(table.zip(part).and_then(|(table, part)| table.comment(part)))
    }),
];

/// The comment on the object of an OID, in the system table that is named, if one is.
fn object_description(context: &Context, arguments: &[Datum]) -> Datum {
    let class = arguments.get(1).and_then(Datum::as_str);
    optional(oid_argument(arguments, 0).and_then(|oid| comment_on(context, class, oid)))
}

fn routine<'c>(context: &'c Context, arguments: &[Datum]) -> Option<&'c RoutineDescriptor> {
    context.catalog.routine(oid_argument(arguments, 0)?).map(|routine| &**routine)
}

fn parameters(context: &Context, arguments: &[Datum], with_defaults: bool) -> Datum {
    let of_user = routine(context, arguments).map(|routine| context.routine_arguments(routine, with_defaults));
    optional(of_user.or_else(|| Some(signature(arguments)?.arguments.to_owned())))
}

fn signature(arguments: &[Datum]) -> Option<&'static Signature> {
    oid_argument(arguments, 0).and_then(function_signature)
}

/// NULL for the modifier, unlike -1, asks for the type's name as one declares it.
fn format_type(context: &Context, arguments: &[Datum]) -> Datum {
    if arguments[0].is_null() {
        return Datum::Null;
    }
    let typmod = arguments[1].as_i64().and_then(|typmod| i32::try_from(typmod).ok());
    Datum::Text(match (oid_argument(arguments, 0), typmod) {
        (Some(0) | None, _) => "-".to_owned(),
        (Some(oid), typmod) => match (context.catalog.user_types().by_oid(oid), typmod) {
            (Some(ty), None) => context.type_name(ty, -1),
            (Some(ty), Some(typmod)) => context.type_declaration(ty, typmod),
            (None, _) => built_in_type_name(oid).map_or_else(|| "???".to_owned(), quote_identifier),
        },
    })
}

/// The index's definition, or the name of one of its columns.
fn get_index_definition(context: &Context, arguments: &[Datum]) -> Datum {
    let relation = oid_argument(arguments, 0).and_then(|oid| context.relation(oid));
    let Some(Relation::Index(table, index)) = relation else { return Datum::Null };
    match arguments.get(1).and_then(Datum::as_i64).and_then(|number| usize::try_from(number).ok()) {
        None | Some(0) => {
            Datum::Text(context.index_definition(&table, &index, arguments.get(2) == Some(&Datum::Bool(true))))
        }
        Some(number) => Datum::Text(
            index_columns(&table, &index)
                .get(number - 1)
                .map(|column| context.index_column(column))
                .unwrap_or_default(),
        ),
    }
}

/// What an index can do with one of the columns of its key, counted from 1; NULL for another column or an unknown property.
fn index_column_has_property(context: &Context, arguments: &[Datum]) -> Datum {
    let relation = oid_argument(arguments, 0).and_then(|oid| context.relation(oid));
    let Some(Relation::Index(table, index)) = relation else { return Datum::Null };
    let place = oid_argument(arguments, 1).and_then(|number| number.checked_sub(1));
    let Some(part) = place.and_then(|place| index.columns.get(place as usize)) else { return Datum::Null };
    let is_btree = index.method == IndexMethod::Btree;
    Datum::Bool(match &*arguments[2].as_str().unwrap_or_default().to_ascii_lowercase() {
        "asc" => is_btree && !part.descending,
        "desc" => is_btree && part.descending,
        "nulls_first" => is_btree && part.nulls_first,
        "nulls_last" => is_btree && !part.nulls_first,
        "orderable" | "search_array" | "search_nulls" => is_btree,
        "distance_orderable" => false,
        "returnable" if index.index_id == table.primary.index_id => true,
        "returnable" => {
            is_btree
                && table
                    .position_of_id(part.column_id)
                    .is_some_and(|position| crate::EntryColumns::of(&table, &index).has(position))
        }
        _ => return Datum::Null,
    })
}
