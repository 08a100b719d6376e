//! The routines that users have made, their parameters, and triggers.

use std::sync::Arc;

use sql_catalog::{
    Command, Language, ParameterMode, Privileges, RoutineDescriptor, RoutineVolatility, TriggerDescriptor,
};

use super::columns::{data_type, type_identifier};
use super::visibility::modifiable_tables;
use super::{Context, Datum, Row, Rows, SystemTable, catalog, optional, schema, text, yes_or_no};
use crate::Printer;
use crate::define::routine::{parameter_default, quoted_body, trigger_action};
use crate::deparse::Style;
use crate::rows::int4;

/// What tells a routine from others of its name.
pub(super) fn specific_name(routine: &RoutineDescriptor) -> Datum {
    text(format!("{}_{}", routine.name, routine.id))
}

pub(super) fn usable(context: &Context) -> impl Iterator<Item = Arc<RoutineDescriptor>> {
    let roles = context.roles();
    context
        .listed_routines()
        .filter(move |routine| roles.has(routine.owner) || roles.may(routine.securable(), Privileges::EXECUTE))
}

pub(super) fn routines(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "specific_catalog",
        "specific_schema",
        "specific_name",
        "routine_catalog",
        "routine_schema",
        "routine_name",
        "routine_type",
        "data_type",
        "type_udt_catalog",
        "type_udt_schema",
        "type_udt_name",
        "routine_body",
        "routine_definition",
        "external_language",
        "is_deterministic",
        "is_null_call",
        "security_type",
        "dtd_identifier",
    ];
    let fixed = [
        ("parameter_style", text("GENERAL")),
        ("sql_data_access", text("MODIFIES")),
        ("schema_level_routine", yes_or_no(true)),
        ("max_dynamic_result_sets", int4(0)),
        ("as_locator", yes_or_no(false)),
        ("is_udt_dependent", yes_or_no(false)),
    ];
    let (mut rows, roles) = (Rows::new(table, names).with_fixed(table, fixed), context.roles());
    for routine in &Vec::from_iter(usable(context)) {
        let of_function = |value: Datum| if routine.is_procedure { Datum::Null } else { value };
        let [in_catalog, in_schema, ty] = type_identifier(context, routine.result.pg_type()).map(of_function);
        rows.push([
            catalog(context),
            schema(context, routine.schema_id),
            specific_name(routine),
            catalog(context),
            schema(context, routine.schema_id),
            text(&*routine.name),
            if routine.aggregate.is_some() { Datum::Null } else { text(routine.kind().to_uppercase()) },
            of_function(data_type(routine.result.pg_type())),
            in_catalog,
            in_schema,
            ty,
            text(if routine.language == Language::Sql { "SQL" } else { "EXTERNAL" }),
            optional(roles.has(routine.owner).then_some(quoted_body(routine))),
            text(routine.language.entry().0.to_uppercase()),
            yes_or_no(routine.volatility == RoutineVolatility::Immutable),
            of_function(yes_or_no(routine.is_strict)),
            text(if routine.is_security_definer { "DEFINER" } else { "INVOKER" }),
            of_function(text("0")),
        ]);
    }
    rows.finish()
}

pub(super) fn parameters(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "specific_catalog",
        "specific_schema",
        "specific_name",
        "ordinal_position",
        "dtd_identifier",
        "parameter_mode",
        "parameter_name",
        "data_type",
        "udt_catalog",
        "udt_schema",
        "udt_name",
        "parameter_default",
    ];
    let mut rows =
        Rows::new(table, names).with_fixed(table, ["is_result", "as_locator"].map(|name| (name, yes_or_no(false))));
    for routine in &Vec::from_iter(usable(context)) {
        for (number, parameter) in (1..).zip(&routine.parameters) {
            let [in_catalog, in_schema, ty] = type_identifier(context, parameter.ty.pg_type());
            rows.push([
                catalog(context),
                schema(context, routine.schema_id),
                specific_name(routine),
                int4(number),
                text(number.to_string()),
                text(match parameter.mode {
                    ParameterMode::In | ParameterMode::Variadic => "IN",
                    ParameterMode::Out | ParameterMode::Table => "OUT",
                    ParameterMode::InOut => "INOUT",
                }),
                optional(Some(&*parameter.name).filter(|name| !name.is_empty())),
                data_type(parameter.ty.pg_type()),
                in_catalog,
                in_schema,
                ty,
                optional(parameter_default(context, parameter)),
            ]);
        }
    }
    rows.finish()
}

pub(super) fn triggers(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "trigger_catalog",
        "trigger_schema",
        "trigger_name",
        "event_manipulation",
        "event_object_catalog",
        "event_object_schema",
        "event_object_table",
        "action_order",
        "action_condition",
        "action_statement",
        "action_orientation",
        "action_timing",
        "action_reference_old_table",
        "action_reference_new_table",
    ];
    let mut rows = Rows::new(table, names);
    let roles = context.roles();
    for user in modifiable_tables(context) {
        for (at, trigger) in user.triggers.iter().enumerate() {
            for event in trigger.events.iter().filter(|event| **event != Command::Truncate) {
                let is_alike = |other: &&TriggerDescriptor| {
                    other.events.contains(event)
                        && (other.timing(), other.level()) == (trigger.timing(), trigger.level())
                };
                rows.push([
                    catalog(context),
                    schema(context, user.schema_id),
                    text(&*trigger.name),
                    text(event.word()),
                    catalog(context),
                    schema(context, user.schema_id),
                    text(&*user.name),
                    int4(user.triggers[..=at].iter().filter(is_alike).count()),
                    optional(
                        trigger
                            .condition
                            .as_ref()
                            .filter(|_| roles.has(user.owner))
                            .map(|condition| Printer(context).query(condition, user, Style::Plain)),
                    ),
                    text(trigger_action(context, trigger)),
                    text(trigger.level()),
                    text(trigger.timing()),
                    optional(trigger.old_table.as_deref()),
                    optional(trigger.new_table.as_deref()),
                ]);
            }
        }
    }
    rows.finish()
}
