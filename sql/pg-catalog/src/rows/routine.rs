//! Routines, triggers and extensions.

use sql_catalog::Deferrability;
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_catalog::{Extension, Language, PG_CATALOG_OID, Parameter, ParameterMode, RoutineDescriptor, SUPERUSER_OID};
use sql_context::Row;
use sql_types::{Datum, PgType};

use super::roles::acl;
use super::{FALSE, Rows, TRUE, char, int2, oid, optional, text, texts};
use crate::define::routine::{parameter_default, quoted_body, standard_body};
use crate::deparse::Style;
use crate::{Printer, Selection};

const PROC_COLUMNS: [&str; 27] = [
    "oid",
    "proname",
    "pronamespace",
    "proowner",
    "prolang",
    "procost",
    "prorows",
    "provariadic",
    "prokind",
    "prosecdef",
    "proleakproof",
    "proisstrict",
    "proretset",
    "provolatile",
    "proparallel",
    "pronargs",
    "pronargdefaults",
    "prorettype",
    "proargtypes",
    "proallargtypes",
    "proargmodes",
    "proargnames",
    "proargdefaults",
    "prosrc",
    "prosqlbody",
    "proconfig",
    "proacl",
];

pub(super) fn pg_proc(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, PROC_COLUMNS);
    context.listed_routines().for_each(|routine| rows.push(proc_row(context, &routine)));
    rows.finish()
}

fn proc_row(context: &Context, routine: &RoutineDescriptor) -> [Datum; PROC_COLUMNS.len()] {
    let (all, hints, type_of) = (&routine.parameters, &routine.hints, |one: &Parameter| oid(one.ty.pg_type().oid()));
    let of_all = |is_needed: bool, element: PgType, of: &dyn Fn(&Parameter) -> Datum| {
        if is_needed { Datum::array(element, all.iter().map(of).collect()) } else { Datum::Null }
    };
    let has_modes = all.iter().any(|parameter| parameter.mode != ParameterMode::In);
    let variadic = all.iter().find(|parameter| parameter.mode == ParameterMode::Variadic);
    let defaults: Vec<String> = all.iter().filter_map(|parameter| parameter_default(context, parameter)).collect();
    [
        oid(routine.id),
        text(&*routine.name),
        oid(routine.schema_id),
        oid(routine.owner),
        oid(routine.language.entry().1),
        Datum::Float4(hints.cost.unwrap_or(if routine.language == Language::Internal { 1.0 } else { 100.0 })),
        Datum::Float4(hints.rows.unwrap_or(if routine.returns_set { 1000.0 } else { 0.0 })),
        oid(variadic
            .and_then(|parameter| sql_functions::Polymorphism::variadic_element(parameter.ty.pg_type()))
            .map_or(0, PgType::oid)),
        text(&routine.kind()[..1]),
        Datum::Bool(routine.is_security_definer),
        Datum::Bool(hints.is_leakproof),
        Datum::Bool(routine.is_strict),
        Datum::Bool(routine.returns_set),
        char(['i', 's', 'v'][routine.volatility as usize]),
        char(hints.parallel.as_ref().and_then(|word| word.to_lowercase().chars().next()).unwrap_or('u')),
        int2(routine.inputs().count()),
        int2(defaults.len()),
        oid(routine.result.pg_type().oid()),
        Datum::vector(PgType::Oid, routine.inputs().map(type_of).collect()),
        of_all(has_modes, PgType::Oid, &type_of),
        of_all(has_modes, PgType::QChar, &|parameter| char(['i', 'o', 'b', 'v', 't'][parameter.mode as usize])),
        of_all(all.iter().any(|parameter| !parameter.name.is_empty()), PgType::Text, &|parameter| {
            text(&*parameter.name)
        }),
        optional(Some(defaults.join(", ")).filter(|all| !all.is_empty())),
        text(quoted_body(routine)),
        optional(standard_body(context, routine)),
        texts(routine.settings.iter().map(|(name, value)| format!("{name}={value}"))),
        acl(context, &routine.acl),
    ]
}

pub(super) fn pg_trigger(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Row> {
    let names = [
        "oid",
        "tgrelid",
        "tgparentid",
        "tgname",
        "tgfoid",
        "tgtype",
        "tgenabled",
        "tgnargs",
        "tgattr",
        "tgargs",
        "tgqual",
        "tgoldtable",
        "tgnewtable",
        "tgconstraint",
        "tgconstrrelid",
        "tgdeferrable",
        "tginitdeferred",
    ];
    let mut rows = Rows::new(table, names);
    for user in selection.tables(context) {
        for trigger in &user.triggers {
            let events: usize = trigger.events.iter().map(|event| 2 << *event as usize).sum();
            rows.push([
                oid(trigger.id),
                oid(user.id),
                oid(trigger.parent.unwrap_or(0)),
                text(&*trigger.name),
                oid(trigger.function),
                int2(
                    usize::from(trigger.is_for_each_row)
                        + if trigger.is_instead { 64 } else { 2 * usize::from(trigger.is_before) }
                        + events,
                ),
                char(trigger.firing.code()),
                int2(trigger.arguments.len()),
                Datum::vector(PgType::Int2, trigger.columns.iter().map(|id| int2(*id as usize)).collect()),
                Datum::Bytea(trigger.arguments.iter().flat_map(|argument| argument.bytes().chain([0])).collect()),
                optional(
                    trigger.condition.as_ref().map(|condition| Printer(context).query(condition, user, Style::Plain)),
                ),
                optional(trigger.old_table.as_deref()),
                optional(trigger.new_table.as_deref()),
                oid(trigger.constraint.map_or(0, |own| own.id)),
                oid(trigger.constraint.and_then(|own| own.referenced).unwrap_or(0)),
                Datum::Bool(trigger.constraint.is_some_and(|own| !own.deferrability.is_immediate())),
                Datum::Bool(
                    trigger.constraint.is_some_and(|own| own.deferrability == Deferrability::InitiallyDeferred),
                ),
            ]);
        }
    }
    rows.finish()
}

pub(super) fn pg_extension(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["oid", "extname", "extowner", "extnamespace", "extrelocatable", "extversion"]);
    rows.push([
        oid(Extension::PLPGSQL.1),
        text(Extension::PLPGSQL.0.name),
        oid(SUPERUSER_OID),
        oid(PG_CATALOG_OID),
        FALSE,
        text(Extension::PLPGSQL.0.version),
    ]);
    for own in context.extensions() {
        let version = optional(Extension::named(&own.name).map(|known| known.version));
        rows.push([
            oid(own.id),
            text(&*own.name),
            oid(own.owner),
            oid(own.schema_id),
            Datum::Bool(own.members.is_empty()),
            version,
        ]);
    }
    rows.finish()
}

/// Each extension, with whether the database has it.
fn available(context: &Context) -> impl Iterator<Item = (&'static Extension, bool)> {
    let has = |name| context.catalog.extension(context.session.database_id, name).is_some();
    Extension::all().iter().map(move |known| (known, has(known.name))).chain([(&Extension::PLPGSQL.0, true)])
}

pub(super) fn pg_available_extensions(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["name", "default_version", "installed_version", "comment"]);
    for (known, is_there) in available(context) {
        rows.push([
            text(known.name),
            text(known.version),
            optional(is_there.then_some(known.version)),
            text(known.comment),
        ]);
    }
    rows.finish()
}

pub(super) fn pg_available_extension_versions(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows =
        Rows::new(table, ["name", "version", "installed", "superuser", "trusted", "comment", "relocatable", "schema"]);
    for (known, is_there) in available(context) {
        let schema = (known.name == Extension::PLPGSQL.0.name).then_some("pg_catalog");
        rows.push([
            text(known.name),
            text(known.version),
            Datum::Bool(is_there),
            TRUE,
            Datum::Bool(known.is_trusted()),
            text(known.comment),
            Datum::Bool(schema.is_none() && known.script.is_none()),
            optional(schema),
        ]);
    }
    rows.finish()
}
