//! The `plpgsql.*` settings: name conflicts, the optional checks, and the parameters in the errors of INTO STRICT.

use sql_catalog::RoutineDescriptor;
use sql_context::settings::Settings;
use sql_error::{SqlError, code};
use sql_parser::plpgsql::{Action, Block, Declaration, Iteration, NameConflict, Program, Step};
use sql_types::{Datum, PgType, Type};

use super::Interpreter;
use crate::host::Host;
use crate::values::text_of;

const ERRORS: &str = "plpgsql.extra_errors";
const WARNINGS: &str = "plpgsql.extra_warnings";

/// The meaning of a name that is both a column and a variable.
pub(super) fn name_conflict(program: &Program, settings: &Settings) -> NameConflict {
    program.conflict.unwrap_or_else(|| match settings.changed("plpgsql.variable_conflict") {
        Some("use_variable") => NameConflict::UseVariable,
        Some("use_column") => NameConflict::UseColumn,
        _ => NameConflict::Error,
    })
}

/// The setting that enables an optional check, if any does.
fn enabled_by(settings: &Settings, check: &str) -> Option<&'static str> {
    let names_it = |word: &str| ["all", check].iter().any(|name| word.trim().eq_ignore_ascii_case(name));
    [ERRORS, WARNINGS].into_iter().find(|name| settings.changed(name).is_some_and(|list| list.split(',').any(names_it)))
}

/// The `shadowed_variables` check of a new routine. Returns its warnings.
pub(crate) fn check_shadowing(
    program: &Program,
    routine: &RoutineDescriptor,
    settings: &Settings,
) -> Result<Vec<SqlError>, SqlError> {
    let Some(setting) = enabled_by(settings, "shadowed_variables") else { return Ok(Vec::new()) };
    let visible = routine.parameters.iter().map(|parameter| parameter.name.as_str()).chain(["found"]).collect();
    let mut search = Shadowing { visible, found: Vec::new() };
    search.block(&program.block);
    if setting == ERRORS && !search.found.is_empty() { Err(search.found.remove(0)) } else { Ok(search.found) }
}

/// Rejects a new routine in which every call reaches an invalid RETURN. PostgreSQL rejects such a statement anywhere,
/// but earlier releases did not, and a routine may never reach it.
pub(crate) fn check_return(program: &Program, routine: &RoutineDescriptor) -> Result<(), SqlError> {
    let mut actions = program.block.steps.iter().map(|step| &step.action);
    let first = actions.find(|action| {
        matches!(
            action,
            Action::Return(_) | Action::Block(_) | Action::Choose { .. } | Action::Loop { .. } | Action::Leave { .. }
        )
    });
    let Some(Action::Return(value)) = first.filter(|_| program.block.handlers.is_empty()) else { return Ok(()) };

    let kind = match routine.result.pg_type() {
        _ if routine.returns_set => "returning set",
        _ if routine.parameters.iter().any(|parameter| parameter.mode.is_output()) => "with OUT parameters",
        PgType::Void | PgType::EventTrigger => "returning void",
        _ => return value.map(drop).ok_or_else(|| SqlError::syntax("missing expression at or near \";\"")),
    };
    match value {
        None => Ok(()),
        Some(_) if routine.is_procedure => Err(SqlError::syntax("RETURN cannot have a parameter in a procedure")),
        Some(_) => {
            Err(SqlError::new(code::DATATYPE_MISMATCH, format!("RETURN cannot have a parameter in function {kind}")))
        }
    }
}

/// A search for declarations that hide a variable.
struct Shadowing<'a> {
    visible: Vec<&'a str>,
    found: Vec<SqlError>,
}

impl<'a> Shadowing<'a> {
    fn block(&mut self, block: &'a Block) {
        for (name, declaration) in &block.declarations {
            let parameters = if let Declaration::Cursor(cursor) = declaration { &cursor.parameters[..] } else { &[] };
            for name in parameters.iter().map(|(name, _)| name).chain([name]) {
                if self.visible.contains(&name.as_str()) {
                    let message = format!("variable \"{name}\" shadows a previously defined variable");
                    self.found.push(SqlError::new(code::DUPLICATE_ALIAS, message));
                }
            }
            self.visible.push(name);
        }

        self.steps(&block.steps);
        block.handlers.iter().for_each(|(_, steps)| self.steps(steps));
    }

    fn steps(&mut self, steps: &'a [Step]) {
        let outer = self.visible.len();
        for step in steps {
            match &step.action {
                Action::Block(block) => self.block(block),
                Action::Choose { branches, otherwise, .. } => {
                    branches.iter().map(|(_, steps)| steps).chain(otherwise).for_each(|steps| self.steps(steps));
                }
                Action::Loop { iteration, steps, .. } => {
                    if let Iteration::Integers { name, .. } = iteration {
                        self.visible.push(name);
                    }
                    self.steps(steps);
                }
                _ => {}
            }
            self.visible.truncate(outer);
        }
    }
}

impl<H: Host> Interpreter<'_, H> {
    pub(super) fn settings(&self) -> &Settings {
        &self.host.state().session.settings
    }

    pub(super) fn is_checked(&self, check: &str) -> bool {
        enabled_by(self.settings(), check).is_some()
    }

    /// Reports the failure of an optional check as an error, as a warning, or not at all.
    pub(super) fn report(&mut self, check: &str, error: SqlError) -> Result<(), SqlError> {
        match enabled_by(self.settings(), check) {
            Some(ERRORS) => return Err(error),
            Some(_) => self.host.send_notice("WARNING", error)?,
            None => {}
        }
        Ok(())
    }

    /// The `strict_multi_assignment` check.
    pub(super) fn check_field_counts(&mut self, sources: usize, targets: usize) -> Result<(), SqlError> {
        if sources == targets {
            return Ok(());
        }

        let message = "number of source and target fields in assignment does not match";
        self.report("strict_multi_assignment", SqlError::new(code::DATATYPE_MISMATCH, message))
    }

    /// The error of a statement that gave `count` rows instead of one.
    pub(super) fn not_one_row(&self, count: u64, parameters: &[(String, Datum, Type)]) -> SqlError {
        let error = match count {
            0 => SqlError::new(code::NO_DATA_FOUND, "query returned no rows"),
            _ => SqlError::new(code::TOO_MANY_ROWS, "query returned more than one row"),
        };

        let by_setting = self.settings().changed("plpgsql.print_strict_params").is_some();
        if parameters.is_empty() || !self.program.prints_strict_params.unwrap_or(by_setting) {
            return error;
        }

        let context = self.host.context();
        let shown = parameters.iter().map(|(name, value, ty)| match value {
            Datum::Null => Ok(format!("{name} = NULL")),
            _ => text_of(&context, value, ty).map(|text| format!("{name} = '{}'", text.replace('\'', "''"))),
        });
        match shown.collect::<std::result::Result<Vec<_>, SqlError>>() {
            Ok(shown) => error.detail(format!("parameters: {}", shown.join(", "))),
            Err(interrupted) => interrupted,
        }
    }
}
