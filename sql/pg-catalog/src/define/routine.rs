//! Routines and triggers written down.

use std::sync::Arc;

use sql_catalog::{Command, Parameter, ParameterMode, RoutineDescriptor, RoutineVolatility, Table, TriggerDescriptor};
use sql_context::names::{is_name_list, quote_identifier};
use sql_types::identifiers::name_list;

use super::{Printer, Relation, names};

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

impl Printer<'_> {
    /// What stands between the parentheses behind a routine's name.
    pub(crate) fn routine_arguments(&self, routine: &RoutineDescriptor, with_defaults: bool) -> String {
        let written =
            routine.parameters.iter().filter(|parameter| parameter.mode != ParameterMode::Table).map(|parameter| {
                let mode = match parameter.mode {
                    ParameterMode::In if routine.is_procedure => "IN ",
                    ParameterMode::In | ParameterMode::Table => "",
                    ParameterMode::Out => "OUT ",
                    ParameterMode::InOut => "INOUT ",
                    ParameterMode::Variadic => "VARIADIC ",
                };
                let default = self.parameter_default(parameter).filter(|_| with_defaults);
                format!(
                    "{mode}{}{}",
                    self.parameter(parameter),
                    default.map(|text| format!(" DEFAULT {text}")).unwrap_or_default()
                )
            });
        written.collect::<Vec<_>>().join(", ")
    }

    pub(crate) fn parameter_default(&self, parameter: &Parameter) -> Option<String> {
        Some(super::shown_default(self, parameter.ty.pg_type(), parameter.default.as_ref()?))
    }

    fn parameter(&self, parameter: &Parameter) -> String {
        match &*parameter.name {
            "" => self.routine_type_name(parameter.ty),
            name => format!("{} {}", quote_identifier(name), self.routine_type_name(parameter.ty)),
        }
    }

    /// What stands behind RETURNS; nothing for a procedure.
    pub(crate) fn routine_result(&self, routine: &RoutineDescriptor) -> Option<String> {
        let columns = routine.parameters.iter().filter(|parameter| parameter.mode == ParameterMode::Table);
        let columns: Vec<String> = columns.map(|column| self.parameter(column)).collect();
        match &columns[..] {
            _ if routine.is_procedure => None,
            [] => Some(format!(
                "{}{}",
                if routine.returns_set { "SETOF " } else { "" },
                self.routine_type_name(routine.result)
            )),
            _ => Some(format!("TABLE({})", columns.join(", "))),
        }
    }

    /// `CREATE OR REPLACE FUNCTION …`.
    pub(crate) fn routine_definition(&self, routine: &RoutineDescriptor) -> String {
        let (name, hints) = (self.name_in_schema(routine.schema_id, &routine.name), &routine.hints);
        let mut lines = vec![format!(
            "CREATE OR REPLACE {} {name}({})",
            routine.kind().to_uppercase(),
            self.routine_arguments(routine, true)
        )];
        lines.extend(self.routine_result(routine).map(|result| format!(" RETURNS {result}")));
        lines.push(format!(" LANGUAGE {}", routine.language.entry().0));
        let said = |is: bool, words: &str| is.then(|| words.to_owned());
        let options = [
            said(routine.volatility == RoutineVolatility::Immutable, " IMMUTABLE"),
            said(routine.volatility == RoutineVolatility::Stable, " STABLE"),
            hints.parallel.as_ref().map(|parallel| format!(" PARALLEL {parallel}")),
            said(routine.is_strict, " STRICT"),
            said(routine.is_security_definer, " SECURITY DEFINER"),
            said(hints.is_leakproof, " LEAKPROOF"),
            hints.cost.map(|cost| format!(" COST {cost}")),
            hints.rows.map(|rows| format!(" ROWS {rows}")),
        ];
        lines.extend(Some(options.into_iter().flatten().collect::<String>()).filter(|line| !line.is_empty()));
        lines.extend(routine.settings.iter().map(|(name, value)| {
            let values: Vec<String> = match name_list(value).filter(|_| is_name_list(name)) {
                Some(list) => list.iter().map(|one| literal(one)).collect(),
                None => vec![literal(value)],
            };
            format!(" SET {} TO {}", quote_identifier(name), values.join(", "))
        }));
        let mut tag = format!("${}", routine.kind());
        while routine.body.contains(&tag) {
            tag.push('x');
        }
        lines.push(format!("AS {tag}${}{tag}$\n", routine.body));
        lines.join("\n")
    }

    /// `CREATE TRIGGER …`.
    pub(crate) fn trigger_definition(&self, table: &Arc<Table>, trigger: &TriggerDescriptor, pretty: bool) -> String {
        let events = trigger.events.iter().map(|event| match event {
            Command::Update if !trigger.columns.is_empty() => {
                format!("UPDATE OF {}", names(table, trigger.columns.iter().copied()))
            }
            event => event.word().to_owned(),
        });
        let (relation, condition) = (Relation::Table(table.clone()), trigger.condition.as_ref());
        let condition = condition
            .map(|condition| if pretty { self.shown_text(condition) } else { self.shown_condition(condition) });
        format!(
            "CREATE TRIGGER {} {} {} ON {} FOR EACH {} {}{}",
            quote_identifier(&trigger.name),
            trigger.timing(),
            events.collect::<Vec<_>>().join(" OR "),
            if pretty { self.display_name(&relation) } else { self.qualified_name(&relation) },
            trigger.level(),
            condition.map(|condition| format!("WHEN ({condition}) ")).unwrap_or_default(),
            self.trigger_action(trigger),
        )
    }

    /// `EXECUTE FUNCTION …`.
    pub(crate) fn trigger_action(&self, trigger: &TriggerDescriptor) -> String {
        let function = match sql_catalog::BuiltInTrigger::of_oid(trigger.function) {
            Some(built_in) => Some(built_in.name().to_owned()),
            None => self.catalog.routine(trigger.function).map(|routine| self.routine_display_name(routine)),
        };
        let arguments: Vec<String> = trigger.arguments.iter().map(|argument| literal(argument)).collect();
        format!("EXECUTE FUNCTION {}({})", function.unwrap_or_default(), arguments.join(", "))
    }
}
