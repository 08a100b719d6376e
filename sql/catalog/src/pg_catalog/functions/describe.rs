//! Objects written down: definitions, signatures, comments.

use sql_context::names::quote_identifier;
use sql_types::{Datum, PgType};

use super::{Compute, Definition, PrintFunction, oid_argument, optional, relation_argument, strict};
use crate::pg_catalog::Context;
use crate::pg_catalog::builtin::built_in_type_name;
use crate::pg_catalog::comments::{comment_on, comment_on_attribute};
use crate::pg_catalog::context::{Relation, index_columns};
use crate::{IndexMethod, TablePart};

pub(super) const FUNCTIONS: &[Definition] = &[
    Definition {
        name: "format_type",
        result: PgType::Text,
        arguments: (2, 2),
        takes_null: true,
        compute: Compute::Total(format_type),
    },
    printing("pg_get_expr", (2, 3), PrintFunction::Expression),
    printing("pg_get_indexdef", (1, 3), PrintFunction::Index),
    printing("pg_get_constraintdef", (1, 2), PrintFunction::Constraint),
    printing("pg_get_partkeydef", (1, 1), PrintFunction::PartitionKey),
    printing("pg_get_partition_constraintdef", (1, 1), PrintFunction::PartitionConstraint),
    printing("pg_get_function_result", (1, 1), PrintFunction::FunctionResult),
    printing("pg_get_function_arguments", (1, 1), PrintFunction::FunctionArguments),
    printing("pg_get_function_identity_arguments", (1, 1), PrintFunction::FunctionIdentityArguments),
    printing("pg_get_functiondef", (1, 1), PrintFunction::Function),
    printing("pg_get_function_arg_default", (2, 2), PrintFunction::ArgumentDefault),
    printing("pg_get_triggerdef", (1, 2), PrintFunction::Trigger),
    printing("pg_get_viewdef", (1, 2), PrintFunction::View),
    printing("pg_get_ruledef", (1, 2), PrintFunction::Rule),
    printing("pg_describe_object", (3, 3), PrintFunction::Object),
    Definition { result: PgType::Record, ..printing("pg_identify_object", (3, 3), PrintFunction::Identity) },
    Definition { result: PgType::Record, ..printing("pg_identify_object_as_address", (3, 3), PrintFunction::Address) },
    Definition { result: PgType::Record, ..printing("pg_get_object_address", (3, 3), PrintFunction::ObjectByName) },
    Definition { result: PgType::TextArray, ..printing("pg_get_acl", (3, 3), PrintFunction::Acl) },
    Definition {
        result: PgType::Regclass,
        ..printing("pg_get_replica_identity_index", (1, 1), PrintFunction::ReplicaIdentity)
    },
    Definition { result: PgType::Bool, ..printing("pg_input_is_valid", (2, 2), PrintFunction::InputIsValid) },
    Definition { result: PgType::Record, ..printing("pg_input_error_info", (2, 2), PrintFunction::InputError) },
    Definition { result: PgType::Int4, ..printing("to_regtypemod", (1, 1), PrintFunction::TypeModifier) },
    strict("pg_index_column_has_property", PgType::Bool, (3, 3), index_column_has_property),
    strict("pg_index_has_property", PgType::Bool, (2, 2), index_has_property),
    strict("pg_indexam_has_property", PgType::Bool, (2, 2), method_has_property),
    printing("pg_get_statisticsobjdef", (1, 1), PrintFunction::Statistics),
    printing("pg_get_statisticsobjdef_columns", (1, 1), PrintFunction::StatisticsKeys),
    Definition {
        result: PgType::TextArray,
        ..printing("pg_get_statisticsobjdef_expressions", (1, 1), PrintFunction::StatisticsExpressions)
    },
    printing("pg_get_function_sqlbody", (1, 1), PrintFunction::FunctionBody),
    strict("obj_description", PgType::Text, (1, 2), object_description),
    strict("shobj_description", PgType::Text, (2, 2), object_description),
    strict("col_description", PgType::Text, (2, 2), |context, arguments| {
        let column = relation_argument(context, arguments, 0).zip(oid_argument(arguments, 1));
        optional(column.and_then(|(relation, number)| match context.catalog.table(relation) {
            Some(table) => table.comment(if number == 0 { TablePart::Whole } else { TablePart::Column(number) }),
            None => comment_on_attribute(context, relation, number),
        }))
    }),
];

const fn printing(name: &'static str, arguments: (usize, usize), function: PrintFunction) -> Definition {
    Definition { name, result: PgType::Text, arguments, takes_null: false, compute: Compute::Print(function) }
}

/// The comment on the object of an OID, in the system table that is named, if one is.
fn object_description(context: &Context, arguments: &[Datum]) -> Datum {
    let class = arguments.get(1).and_then(Datum::as_str);
    optional(oid_argument(arguments, 0).and_then(|oid| comment_on(context, class, oid)))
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

/// What an index can do with one of its columns, counted from 1; NULL for another column or an unknown property.
fn index_column_has_property(context: &Context, arguments: &[Datum]) -> Datum {
    let relation = oid_argument(arguments, 0).and_then(|oid| context.relation(oid));
    let Some(Relation::Index(table, index)) = relation else { return Datum::Null };
    let place = oid_argument(arguments, 1).and_then(|number| number.checked_sub(1));
    let property = arguments[2].as_str().unwrap_or_default().to_ascii_lowercase();
    let Some(part) = place.and_then(|place| index.declared_columns().get(place as usize)) else {
        let is_included = place.is_some_and(|place| (place as usize) < index_columns(&table, &index).len());
        return match &*property {
            "returnable" if is_included => Datum::Bool(true),
            "orderable" | "distance_orderable" if is_included => Datum::Bool(false),
            _ => Datum::Null,
        };
    };

    let is_btree = index.method == IndexMethod::Btree;
    Datum::Bool(match &*property {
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

/// NULL for another relation or an unknown property. Like the next function, it answers as PostgreSQL's method of that
/// name would.
fn index_has_property(context: &Context, arguments: &[Datum]) -> Datum {
    let relation = oid_argument(arguments, 0).and_then(|oid| context.relation(oid));
    let Some(Relation::Index(_, index)) = relation else { return Datum::Null };
    Datum::Bool(match &*arguments[1].as_str().unwrap_or_default().to_ascii_lowercase() {
        "clusterable" => matches!(index.method, IndexMethod::Btree | IndexMethod::Gist),
        "index_scan" => !matches!(index.method, IndexMethod::Gin | IndexMethod::Brin | IndexMethod::Bloom),
        "bitmap_scan" => index.kind() != crate::IndexKind::Vector,
        "backward_scan" => matches!(index.method, IndexMethod::Btree | IndexMethod::Hash),
        _ => return Datum::Null,
    })
}

fn method_has_property(_: &Context, arguments: &[Datum]) -> Datum {
    let row = oid_argument(arguments, 0).and_then(|oid| crate::pg_catalog::builtin::row_of("pg_am", oid));
    let Some(method) = row.and_then(|row| row[1].as_str()).filter(|name| *name != "heap") else { return Datum::Null };
    let methods: &[&str] = match &*arguments[1].as_str().unwrap_or_default().to_ascii_lowercase() {
        "can_order" | "can_unique" => &["btree"],
        "can_multi_col" => &["btree", "gist", "gin", "brin"],
        "can_exclude" => &["btree", "hash", "gist", "spgist"],
        "can_include" => &["btree", "gist", "spgist"],
        _ => return Datum::Null,
    };
    Datum::Bool(methods.contains(&method))
}
