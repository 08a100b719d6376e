//! Applies [`NameRules`] to calls: another role's overload gets only those that no built-in function accepts.

use std::sync::Arc;

use sql_catalog::pg_catalog::FunctionEntry;
use sql_catalog::{NameRules, RoutineDescriptor};
use sql_types::{PgType, Type, cast_context};
use sqlparser::ast::FunctionArg;

use super::call::{EFFECTS, PARAMETERS, is_built_in, operator_named};
use super::routine::choose;
use super::variable::Known;
use super::{Binder, Result};
use crate::tree::Expr;

impl<'a> Binder<'a> {
    /// The rules for the names in the text that is being bound.
    pub(super) fn name_rules(&self) -> NameRules<'a> {
        self.context.catalog.name_rules(self.context.session).written_by(self.author())
    }

    /// The owner of the routine whose body is being bound.
    pub(super) fn author(&self) -> Option<u32> {
        match self.variables {
            Known::None => None,
            Known::Parameters(variables) | Known::Arguments(variables, ..) => variables.author,
        }
    }

    /// In an index, refuses a call that would reach another function because this writer lacks USAGE on a schema.
    pub(super) fn check_skipped_schemas(&mut self, parts: &[String], args: &[FunctionArg]) -> Result<()> {
        let rules = self.name_rules();
        let ([name], true) = (parts, rules.are_for_index()) else { return Ok(()) };

        let sql_functions::FunctionContext { catalog, session } = self.context;
        let schemas = session.search_path.iter().filter_map(|schema| catalog.schema(session.database_id, schema));
        let schemas = Vec::from_iter(schemas.map(|schema| schema.id).filter(|id| !catalog.is_temporary(*id)));
        let mut all =
            Vec::from_iter(catalog.overloads(&schemas, name, false, |id| rules.sees(id)).into_iter().cloned());
        let has_fallback = is_built_in(name) || !self.routines_of(parts)?.is_empty();
        if !has_fallback || all.iter().all(|routine| self.may_use_schema(routine.schema_id)) {
            return Ok(());
        }

        let args = self.trial_arguments(args)?;
        self.yield_to_built_in(parts, &mut all, &args);
        let chosen = choose(name, all, &args, is_built_in(name), self.context).ok().flatten();
        chosen.map_or(Ok(()), |(routine, _)| self.require_schema_usage(routine.schema_id))
    }

    /// Removes the routines that must leave a call of this name to a built-in function.
    pub(super) fn yield_to_built_in(
        &self,
        parts: &[String],
        routines: &mut Vec<Arc<RoutineDescriptor>>,
        args: &[(Option<String>, Expr)],
    ) {
        let [name] = parts else { return };
        if self.pinned.is_some() || self.legacy_routines().is_some() {
            return;
        }

        let rules = self.name_rules();
        let types = Vec::from_iter(args.iter().map(|(_, value)| value.ty.clone()));
        let may_take =
            |routine: &Arc<RoutineDescriptor>| rules.may_take_call(routine.id, types.iter().map(Type::declared));
        let has_names = args.iter().any(|(name, _)| name.is_some());
        if !routines.iter().all(may_take) && built_in_accepts(name, &types, has_names) {
            routines.retain(may_take);
        }
    }
}

/// Whether a call of this name may be a built-in function, aggregate or cast.
pub(super) fn has_built_in_name(name: &str) -> bool {
    is_built_in(name) || PgType::from_typname(name).is_some() || !FunctionEntry::built_in(name).is_empty()
}

/// Whether one of those takes arguments of these types. `has_names` is set if some have a name, or follow VARIADIC.
pub(super) fn built_in_accepts(name: &str, types: &[Type], has_names: bool) -> bool {
    let given = Vec::from_iter(types.iter().map(|ty| ty.base));
    let is_cast_or_operator = match given[..] {
        [only] => PgType::from_typname(name).is_some_and(|ty| cast_context(only, ty).is_some()),
        [left, right] => operator_named(name, [left, right]).is_some(),
        _ => false,
    };
    if is_cast_or_operator || sql_functions::AggregateFunction::resolve(name, types).is_ok() {
        return true;
    }
    if !is_built_in(name) && !sql_functions::is_aggregate(name) && super::window::by_name(name).is_none() {
        return false;
    }

    if sql_functions::exists(name) {
        return sql_functions::resolve(name, types).is_ok()
            || (has_names && PARAMETERS.iter().any(|(prefix, _)| name.starts_with(prefix)))
            || (has_names && sql_functions::resolve_variadic(name, types).is_ok())
            || matches!(name, "greatest" | "least");
    }

    // The executor computes it, or it has a syntax of its own.
    let signatures = FunctionEntry::built_in(name);
    let fits = |declared: &[PgType]| sql_functions::Polymorphism::fits(declared, &given);
    signatures.is_empty()
        || signatures.iter().any(|own| fits(&own.inputs))
        || EFFECTS.iter().any(|(known, inputs, ..)| *known == name && fits(inputs))
}
