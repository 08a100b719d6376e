//! The rows for the types, functions and operators of installed extensions.

use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_catalog::{Extension, SUPERUSER_OID};
use sql_context::Row;
use sql_types::{Datum, PgType};

use super::{ARRAY_FUNCTIONS, ARRAY_SUBSCRIPTS, Maker, Rows, TRUE, char, int2, oid, text};

/// The OID of the language `c`.
const LANGUAGE_C: u32 = 13;

/// Builds the rows that extensions add to a table.
pub(super) fn maker(table: &SystemTable) -> Option<Maker> {
    Some(match table.name {
        "pg_type" => pg_type,
        "pg_proc" => pg_proc,
        "pg_operator" => pg_operator,

        _ => return None,
    })
}

pub(super) fn pg_type(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "oid",
        "typname",
        "typnamespace",
        "typowner",
        "typcategory",
        "typsubscript",
        "typelem",
        "typarray",
        "typinput",
        "typoutput",
        "typreceive",
        "typsend",
    ];
    let fixed = [
        ("typlen", Datum::Int2(-1)),
        ("typtype", char('b')),
        ("typisdefined", TRUE),
        ("typdelim", char(',')),
        ("typalign", char('i')),
        ("typstorage", char('x')),
        ("typtypmod", Datum::Int4(-1)),
    ];
    let mut rows = Rows::new(table, names).with_fixed(table, fixed);

    for installed in context.extensions() {
        let Some(extension) = Extension::named(&installed.name) else { continue };
        let members = extension.members();
        let function_oid =
            |name: &str| members.iter().find(|member| member.name == name).map_or(0, |member| member.oid);

        for ty in extension.pg_types() {
            let scalar = extension.types.iter().find(|own| own.ty == ty);
            let [input, output, receive, send] =
                scalar.map_or(ARRAY_FUNCTIONS, |own| own.io_functions.map(function_oid)).map(oid);
            rows.push([
                oid(ty.oid()),
                text(ty.typname()),
                oid(installed.schema_id),
                oid(SUPERUSER_OID),
                char(ty.category()),
                oid(if ty.is_array() { ARRAY_SUBSCRIPTS } else { 0 }),
                oid(ty.element().map_or(0, PgType::oid)),
                oid(ty.array().map_or(0, PgType::oid)),
                input,
                output,
                receive,
                send,
            ]);
        }
    }
    rows.finish()
}

fn pg_proc(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "oid",
        "proname",
        "prosrc",
        "pronamespace",
        "proowner",
        "proisstrict",
        "proretset",
        "provolatile",
        "pronargs",
        "prorettype",
        "proargtypes",
    ];
    let fixed = [
        ("prolang", oid(LANGUAGE_C)),
        ("procost", Datum::Float4(1.0)),
        ("prokind", char('f')),
        ("proparallel", char('s')),
    ];
    let mut rows = Rows::new(table, names).with_fixed(table, fixed);

    for (extension, member) in context.extension_members().filter(|(_, member)| member.operator_of.is_none()) {
        rows.push([
            oid(member.oid),
            text(member.name),
            text(member.name),
            oid(extension.schema_id),
            oid(SUPERUSER_OID),
            Datum::Bool(member.function.is_none_or(|function| function.is_strict)),
            Datum::Bool(member.function.is_some_and(|function| function.returns_set)),
            char(
                member
                    .function
                    .filter(|_| !extension.immutable_functions.contains(&member.oid))
                    .map_or('i', |function| ['i', 's', 'v', 'v'][function.volatility as usize]),
            ),
            int2(member.args.len()),
            oid(member.result),
            Datum::vector(PgType::Oid, member.args.into_iter().map(oid).collect()),
        ]);
    }
    rows.finish()
}

fn pg_operator(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names =
        ["oid", "oprname", "oprnamespace", "oprowner", "oprkind", "oprleft", "oprright", "oprresult", "oprcode"];
    let mut rows = Rows::new(table, names);

    for (extension, member) in context.extension_members() {
        let (function, kind, left, right) = match (member.operator_of, &member.args[..]) {
            (Some(function), &[right]) => (function, 'l', 0, right),
            (Some(function), &[left, right]) => (function, 'b', left, right),
            _ => continue,
        };
        rows.push([
            oid(member.oid),
            text(member.name),
            oid(extension.schema_id),
            oid(SUPERUSER_OID),
            char(kind),
            oid(left),
            oid(right),
            oid(member.result),
            oid(function),
        ]);
    }
    rows.finish()
}
