//! Applies [`NameRules`] to calls: another role's overload gets only those that no built-in or older function accepts.

use std::sync::Arc;

use sql_catalog::pg_catalog::{FunctionEntry, Precedence};
use sql_catalog::released_names::VERSION_5;
use sql_catalog::{Catalog, ExtensionDescriptor, NameRules, RoutineDescriptor};
use sql_types::{PgType, Type, cast_context};
use sqlparser::ast;

use super::call::{CallSyntax, EFFECTS, is_built_in, operator_named};
use super::routine::{choose, given};
use super::variable::Known;
use super::{Binder, Result};
use crate::tree::Expr;

impl<'a> Binder<'a> {
    /// The rules for the names in the text that is being bound.
    pub(super) fn name_rules(&self) -> NameRules<'a> {
        self.context.catalog.name_rules(self.context.session).within(self.routine_id())
    }

    /// The OID of the routine whose body is being bound.
    pub(super) fn routine_id(&self) -> Option<u32> {
        match self.variables {
            Known::None => None,
            Known::Parameters(variables) | Known::Arguments(variables, ..) => variables.routine_id,
        }
    }

    /// Whether functions and operators are also found in schemas without USAGE, so that all writers of an index agree.
    pub(super) fn searches_closed_schemas(&self) -> bool {
        self.rights.checks_names && self.pinned.is_none() && Catalog::resolves_for_index(self.context.session)
    }

    /// Refuses the routine or extension that such a search has chosen, if it is in one of those schemas.
    pub(super) fn require_open_schema(&self, chosen_id: u32) -> Result<()> {
        if self.searches_closed_schemas()
            && let Some(object) = self.context.catalog.named_object(chosen_id)
        {
            self.require_schema_usage(object.schema_id)?;
        }
        Ok(())
    }

    /// Whether a user's aggregate takes a call that a built-in one fits too. An older built-in one loses only to an exact
    /// match.
    pub(super) fn beats_built_in(&self, routine: &RoutineDescriptor, given: &[PgType]) -> bool {
        let inputs = FunctionEntry::of_routine(routine).inputs;
        let built_in = FunctionEntry::built_in(&routine.name);
        let is_better = inputs == given && built_in.iter().all(|function| function.inputs != given);
        if VERSION_5.has_call(&routine.name, given) {
            return is_better;
        }

        match self.context.to_owned().precedence(routine, given, self.routine_id()) {
            Precedence::Overrides => true,
            Precedence::Earlier => is_better || built_in.iter().any(|function| function.inputs == inputs),
            Precedence::Later => is_better,
        }
    }

    /// Whether a user's plain function takes a call that has the name of a newer built-in aggregate.
    pub(super) fn function_hides_aggregate(&mut self, name: &ast::ObjectName, call: &CallSyntax<'_>) -> Result<bool> {
        if self.pinned.is_some() {
            return Ok(self.pinned_routine(name)?.is_some_and(|routine| routine.aggregate.is_none()));
        }
        if !call.user_aggregates.is_empty()
            || name.0.len() > 1
            || !self.context.catalog.has_routine_named(&call.name)
            || VERSION_5.has_function(&call.name, call.args.len())
        {
            return Ok(false);
        }

        let (parts, args) = ([call.name.clone()], self.trial_arguments(call.args)?);
        let mut found = self.routines_of(&parts)?;
        self.remove_yielding(&parts, &mut found, &args);
        let chosen = choose(&call.name, found, &args, false, self.context)?;
        Ok(chosen.is_some_and(|(routine, _)| self.beats_built_in(&routine, &given(&args))))
    }

    /// Removes the routines that must leave a call of this name to a built-in, an extension's or an older function.
    pub(super) fn remove_yielding(
        &self,
        parts: &[String],
        routines: &mut Vec<Arc<RoutineDescriptor>>,
        args: &[(Option<String>, Expr)],
    ) {
        let Some(name) = parts.last() else { return };
        if self.pinned.is_some() || self.legacy_routines().is_some() {
            return;
        }

        let rules = self.name_rules();
        let types = Vec::from_iter(args.iter().map(|(_, value)| value.ty.clone()));
        let may_take =
            |routine: &Arc<RoutineDescriptor>| rules.may_take_call(routine.id, types.iter().map(Type::declared));
        let has_names = args.iter().any(|(name, _)| name.is_some());
        if routines.iter().all(may_take) {
            return;
        }
        if parts.len() == 1 && built_in_accepts(name, &types, has_names) {
            routines.retain(may_take);
            return;
        }

        let schemas = self.function_schemas(parts).unwrap_or_default();
        let accepts = |extension: &ExtensionDescriptor| {
            let members = extension.members.iter().filter_map(|id| self.context.catalog.routine(*id));
            let members = Vec::from_iter(members.filter(|own| own.name == *name).cloned());
            schemas.contains(&extension.schema_id)
                && (sql_functions::resolve(name, &types).is_ok()
                    || matches!(choose(name, members, args, false, self.context), Ok(Some(_))))
        };
        routines.retain(|routine| {
            // A dump can name the routine only by its schema.
            let is_asked_for = parts.len() > 1 && !rules.is_newer_than_body(routine);
            is_asked_for || may_take(routine) || !rules.rival_extension(routine).is_some_and(accepts)
        });

        let is_established = |routine: &Arc<RoutineDescriptor>| !rules.is_newer_than_body(routine) || may_take(routine);
        let established = Vec::from_iter(routines.iter().filter(|routine| is_established(routine)).cloned());
        if established.len() < routines.len()
            && let Ok(Some((chosen, _))) = choose(name, established, args, false, self.context)
        {
            // They are in the order of the search path.
            let mut is_earlier = true;
            routines.retain(|routine| {
                is_earlier &= routine.schema_id != chosen.schema_id;
                is_earlier || is_established(routine)
            });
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
            || (has_names && sql_functions::parameter_lists(name).next().is_some())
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
