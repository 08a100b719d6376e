//! CREATE FUNCTION and CREATE TRIGGER.

use std::sync::Arc;

use sql_catalog::pg_catalog::Context;
use sql_catalog::{
    Command, Deferrability, Parameter, ParameterMode, RoutineDescriptor, RoutineVolatility, Table, TriggerDescriptor,
};
use sql_context::names::{is_name_list, quote_identifier};
use sql_types::identifiers::name_list;

use super::{column_names, table_name};
use crate::Printer;
use crate::deparse::Style;

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// The parameter list, without its parentheses.
pub(crate) fn routine_arguments(context: &Context, routine: &RoutineDescriptor, with_defaults: bool) -> String {
    let written =
        routine.parameters.iter().filter(|parameter| parameter.mode != ParameterMode::Table).map(|parameter| {
            let mode = match parameter.mode {
                ParameterMode::In if routine.is_procedure => "IN ",
                ParameterMode::In | ParameterMode::Table => "",
                ParameterMode::Out => "OUT ",
                ParameterMode::InOut => "INOUT ",
                ParameterMode::Variadic => "VARIADIC ",
            };
            let default = parameter_default(context, parameter).filter(|_| with_defaults);
            format!(
                "{mode}{}{}",
                name_and_type(context, parameter),
                default.map(|text| format!(" DEFAULT {text}")).unwrap_or_default()
            )
        });
    written.collect::<Vec<_>>().join(", ")
}

pub(crate) fn parameter_default(context: &Context, parameter: &Parameter) -> Option<String> {
    Some(Printer(context).expression(parameter.default.as_ref()?, None))
}

fn name_and_type(context: &Context, parameter: &Parameter) -> String {
    match &*parameter.name {
        "" => context.routine_type_name(parameter.ty),
        name => format!("{} {}", quote_identifier(name), context.routine_type_name(parameter.ty)),
    }
}

/// The type after RETURNS; `None` for a procedure.
pub(crate) fn routine_result(context: &Context, routine: &RoutineDescriptor) -> Option<String> {
    let columns = routine.parameters.iter().filter(|parameter| parameter.mode == ParameterMode::Table);
    let columns: Vec<String> = columns.map(|column| name_and_type(context, column)).collect();
    match &columns[..] {
        _ if routine.is_procedure => None,
        [] => Some(format!(
            "{}{}",
            if routine.returns_set { "SETOF " } else { "" },
            context.routine_type_name(routine.result)
        )),
        _ => Some(format!("TABLE({})", columns.join(", "))),
    }
}

/// `CREATE OR REPLACE FUNCTION …`.
pub(crate) fn routine_definition(context: &Context, routine: &RoutineDescriptor) -> String {
    let (name, hints) = (context.name_in_schema(routine.schema_id, &routine.name), &routine.hints);
    let mut lines = vec![format!(
        "CREATE OR REPLACE {} {name}({})",
        routine.kind().to_uppercase(),
        routine_arguments(context, routine, true)
    )];
    lines.extend(routine_result(context, routine).map(|result| format!(" RETURNS {result}")));
    lines.push(format!(" LANGUAGE {}", routine.language.entry().0));

    let option = |is: bool, words: &str| is.then(|| words.to_owned());
    let options = [
        option(routine.volatility == RoutineVolatility::Immutable, " IMMUTABLE"),
        option(routine.volatility == RoutineVolatility::Stable, " STABLE"),
        hints.parallel.as_ref().map(|parallel| format!(" PARALLEL {parallel}")),
        option(routine.is_strict, " STRICT"),
        option(routine.is_security_definer, " SECURITY DEFINER"),
        option(hints.is_leakproof, " LEAKPROOF"),
        hints.cost.filter(|cost| *cost != 100.0).map(|cost| format!(" COST {cost}")),
        hints.rows.filter(|rows| *rows != 1000.0).map(|rows| format!(" ROWS {rows}")),
    ];
    lines.extend(Some(options.into_iter().flatten().collect::<String>()).filter(|line| !line.is_empty()));
    lines.extend(routine.settings.iter().map(|(name, value)| {
        let values: Vec<String> = match name_list(value).filter(|_| is_name_list(name)) {
            Some(list) => list.iter().map(|one| literal(one)).collect(),
            None => vec![literal(value)],
        };
        format!(" SET {} TO {}", quote_identifier(name), values.join(", "))
    }));

    if let Some(body) = standard_body(context, routine) {
        return format!("{}\n{body}\n", lines.join("\n"));
    }

    let mut tag = format!("${}", routine.kind());
    while routine.body.contains(&tag) {
        tag.push('x');
    }
    lines.push(format!("AS {tag}${}{tag}$\n", routine.body));
    lines.join("\n")
}

/// `BEGIN ATOMIC … END` or `RETURN …`; `None` for a quoted body.
pub(crate) fn standard_body(context: &Context, routine: &RoutineDescriptor) -> Option<String> {
    let body = routine.standard_body.as_ref()?;
    let trees = body.statements.iter().filter_map(|statement| statement.resolved()).enumerate();
    let mut texts =
        trees.map(|(at, tree)| crate::deparse::statement(context, tree, routine, body.returns.contains(&at)));
    if !body.is_atomic {
        return texts.next();
    }
    Some(format!("BEGIN ATOMIC\n{}END", String::from_iter(texts.map(|text| format!(" {text};\n")))))
}

/// The text of a quoted body; empty for a standard one.
pub(crate) fn quoted_body(routine: &RoutineDescriptor) -> &str {
    if routine.standard_body.is_some() { "" } else { &routine.body }
}

/// `CREATE TRIGGER …`.
pub(crate) fn trigger_definition(
    context: &Context,
    table: &Arc<Table>,
    trigger: &TriggerDescriptor,
    style: Style,
) -> String {
    let events = trigger.events.iter().map(|event| match event {
        Command::Update if !trigger.columns.is_empty() => {
            format!("UPDATE OF {}", column_names(table, &trigger.columns))
        }
        event => event.word().to_owned(),
    });
    let condition = trigger.condition.as_ref().map(|condition| Printer(context).query(condition, table, style));

    format!(
        "CREATE {}TRIGGER {} {} {} ON {}{} FOR EACH {} {}{}",
        if trigger.constraint.is_some() { "CONSTRAINT " } else { "" },
        quote_identifier(&trigger.name),
        trigger.timing(),
        events.collect::<Vec<_>>().join(" OR "),
        table_name(context, table, style),
        trigger_clauses(context, trigger),
        trigger.level(),
        condition.map(|condition| format!("WHEN ({condition}) ")).unwrap_or_default(),
        trigger_action(context, trigger),
    )
}

/// The clauses between a trigger's table and FOR EACH.
fn trigger_clauses(context: &Context, trigger: &TriggerDescriptor) -> String {
    let mut text = String::new();
    if let Some(constraint) = trigger.constraint {
        if let Some(referenced) = constraint.referenced.and_then(|id| context.relation(id)) {
            text += &format!(" FROM {}", context.display_name(&referenced));
        }
        text += match constraint.deferrability {
            Deferrability::NotDeferrable => " NOT DEFERRABLE INITIALLY IMMEDIATE",
            Deferrability::InitiallyImmediate => " DEFERRABLE INITIALLY IMMEDIATE",
            Deferrability::InitiallyDeferred => " DEFERRABLE INITIALLY DEFERRED",
        };
    }

    if trigger.has_transition_tables() {
        text += " REFERENCING";
    }
    for (word, name) in [("OLD", &trigger.old_table), ("NEW", &trigger.new_table)] {
        text.extend(name.iter().map(|name| format!(" {word} TABLE AS {}", quote_identifier(name))));
    }
    text
}

/// `EXECUTE FUNCTION …`.
pub(crate) fn trigger_action(context: &Context, trigger: &TriggerDescriptor) -> String {
    let function = match sql_catalog::BuiltInTrigger::of_oid(trigger.function) {
        Some(built_in) => Some(built_in.name().to_owned()),
        None => context.catalog.routine(trigger.function).map(|routine| context.routine_display_name(routine)),
    };
    let arguments: Vec<String> = trigger.arguments.iter().map(|argument| literal(argument)).collect();
    format!("EXECUTE FUNCTION {}({})", function.unwrap_or_default(), arguments.join(", "))
}
