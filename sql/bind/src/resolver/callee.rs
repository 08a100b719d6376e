//! Chooses the function that a call names: a built-in one, an extension's, a user's, a constructor or a cast.
//!
//! A built-in function is resolved only to its name. The types of its arguments select the overload.
//!
//! Source: PostgreSQL 15 manual, 10.3 (functions).

use std::sync::Arc;

use sql_catalog::definition::{Call, CallSyntax, Callee};
use sql_catalog::pg_catalog::{FunctionEntry, Precedence, SizeFunction};
use sql_catalog::released_names::VERSION_5;
use sql_catalog::{Extension, RoutineDescriptor};
use sql_error::{SqlError, code};
use sql_functions::{AggregateFunction, Polymorphism, choose_routine, is_aggregate, no_function};
use sql_types::{Datum, PgType, Type};
use sqlparser::ast;

use super::{Resolver, Value};
use crate::errors::{Result, fail, refuse_any};
use crate::expressions::aggregate::CallKind;
use crate::expressions::call::{
    built_in_accepts, has_built_in_name, is_built_in, is_implemented, is_output_placeholder,
};
use crate::expressions::overloads::{Argument, Candidate, choose, given, named_arguments, with_types, written};
use crate::expressions::window::is_window_function;
use crate::names::name_parts;
use crate::tree::{Expr, Op, Tag};
use crate::type_name::find_type_named;

/// What the syntax of a call turns out to mean.
#[derive(Clone, Copy)]
pub(super) enum Target {
    /// The call's [`Callee`].
    Function,
    /// The constructor of this range or multirange type.
    Constructor(PgType),
    Cast(PgType),
}

impl Resolver<'_> {
    /// Replaces the callee of a call, which is the built-in function of its name so far.
    pub(super) fn choose_callee(
        &mut self,
        name: &ast::ObjectName,
        call: &mut Call,
        values: &[Value],
        has_window: bool,
    ) -> Result<Target> {
        let parts = name_parts(name)?;
        if let Some(own) = self.extension_aggregate(&parts, values)? {
            call.callee = Callee::BuiltIn(own.clone());
        }
        let name = self.exprs.callee_name(call)?.to_owned();

        let has_order = !call.order_by.is_empty() || !call.within_group.is_empty();
        refuse_any(&[
            (has_window && call.is_distinct, "DISTINCT in a window function"),
            (has_window && has_order, "ORDER BY among the arguments of a window function"),
        ])?;

        let aggregates = self.user_aggregates(&parts, &name, call, values)?;
        if !aggregates.is_empty() && call.within_group.is_empty() {
            if let Some(id) = self.choose_aggregate(&name, aggregates, call, values)? {
                call.callee = Callee::Routine(id);
            }
            return Ok(Target::Function);
        }
        let is_built_in_aggregate =
            is_aggregate(&name) && (has_window || !self.function_hides_aggregate(&parts, call, values)?);
        if !aggregates.is_empty() || is_built_in_aggregate || self.exprs.call_kind(call) == CallKind::Hypothetical {
            return Ok(Target::Function);
        }

        if !has_window && is_window_function(&name) {
            return fail(code::WRONG_OBJECT_TYPE, format!("window function {name} requires an OVER clause"));
        }
        check_not_aggregate(&name, call)?;
        if has_window { Ok(Target::Function) } else { self.choose_function(&parts, &name, call, values) }
    }

    /// The OID of the procedure that CALL names.
    pub(super) fn choose_procedure(&self, parts: &[String], call: &Call, values: &[Value]) -> Result<u32> {
        let (name, args) = (parts.join("."), self.typed_arguments(call, values)?);
        let not_a_procedure = || {
            let message = format!("{} is not a procedure", written(parts, &args));
            SqlError::new(code::WRONG_OBJECT_TYPE, message).hint("To call a function, use SELECT.")
        };

        let Some((routine, _)) = choose(&name, self.routines_of(parts)?, &args, false, self.context)? else {
            let types = Vec::from_iter(args.iter().map(|(_, value)| value.ty.clone()));
            if built_in_accepts(name.trim_start_matches("pg_catalog."), &types, false) {
                return Err(not_a_procedure());
            }
            return Err(no_function(&name, &given(&args)).reworded(|text| text.replacen("function", "procedure", 1)));
        };

        self.require_open_schema(routine.id)?;
        if routine.is_procedure { Ok(routine.id) } else { Err(not_a_procedure()) }
    }

    /// The names and types of the arguments.
    pub(super) fn typed_arguments(&self, call: &Call, values: &[Value]) -> Result<Vec<Argument>> {
        self.require_types()?;
        if call.argument_names.windows(2).any(|pair| pair[0].is_some() && pair[1].is_none()) {
            return fail(code::SYNTAX_ERROR, "positional argument cannot follow named argument");
        }

        let mut names =
            call.argument_names.iter().enumerate().filter_map(|(index, name)| Some((index, name.as_ref()?)));
        if let Some((_, name)) =
            names.find(|(index, name)| call.argument_names[..*index].iter().flatten().any(|own| own == *name))
        {
            return fail(code::SYNTAX_ERROR, format!("argument name \"{name}\" used more than once"));
        }

        let stand_in = |Value { expr, .. }: &Value| match expr.op {
            Op::Param(_) => Expr { tag: Tag::default(), ..expr.clone() },
            _ => Expr::constant(Datum::Null, expr.ty.clone()),
        };
        Ok(named_arguments(call, values.iter().map(stand_in).collect()))
    }

    fn choose_function(&mut self, parts: &[String], name: &str, call: &mut Call, values: &[Value]) -> Result<Target> {
        if let Some(callee) = self.made_function(parts, call, values)? {
            call.callee = callee;
            if call.syntax == CallSyntax::Keyword && !matches!(call.callee, Callee::BuiltIn(_)) {
                call.syntax = CallSyntax::Plain;
            }
        } else if let Some(ty) = self.constructed_type(parts) {
            self.require_types()?;
            let is_cast = |only: PgType| !call.is_variadic && (only == ty || only.is_string());
            if matches!(values, [only] if is_cast(only.expr.ty.base)) {
                return Ok(Target::Cast(ty));
            }

            refuse_any(&[(!call.argument_names.is_empty(), "an argument by name")])?;
            call.callee = Callee::Constructor(ty.oid());
            return Ok(Target::Constructor(ty));
        }

        // A definition is printed with a cast. In a statement the lowering recognizes it.
        let is_plain = matches!(call.callee, Callee::BuiltIn(_)) && !call.is_variadic && call.argument_names.is_empty();
        Ok(match values {
            [only] if is_plain && self.exprs.is_defining => {
                self.exprs.function_cast(name, only.expr.ty.base).map_or(Target::Function, Target::Cast)
            }
            _ => Target::Function,
        })
    }

    /// The user-defined range or multirange type that a function name stands for.
    fn constructed_type(&self, parts: &[String]) -> Option<PgType> {
        if matches!(parts, [only] if is_implemented(only) || is_built_in(only)) {
            return None;
        }
        let ty = find_type_named(self.context.catalog, self.context.session, parts).ok()??;
        ty.range().is_some().then_some(ty)
    }

    /// The function of a call, if a user or an extension has made one of that name.
    fn made_function(&mut self, parts: &[String], call: &Call, values: &[Value]) -> Result<Option<Callee>> {
        let catalog = self.context.catalog;
        if self.exprs.rights.checks_names {
            catalog.require_qualifier_usage(self.context.session, parts)?;
        }
        let Some(own) = parts.last().filter(|own| catalog.may_have_function(own)) else { return Ok(None) };

        let extension = self.extension_of(parts, own, values.len())?;
        let extension = extension.filter(|id| is_built_in(own) || self.exprs.name_rules().sees(*id));
        let is_built_in = is_built_in(own) && parts[..parts.len() - 1].iter().all(|schema| schema == "pg_catalog");

        let mut found = self.routines_of(parts)?;
        if is_built_in && !found.is_empty() && !self.has_user_overloads(own) {
            let (context, untyped) = (self.context.to_owned(), vec![PgType::Unknown; values.len()]);
            found.retain(|routine| {
                context.precedence(routine, &untyped, self.exprs.variables.routine_id()) == Precedence::Overrides
            });
        }
        if found.is_empty() && (is_built_in || Extension::of_function(own).is_none()) {
            return Ok(None);
        }

        let mut args = self.typed_arguments(call, values)?;
        args.retain(|(_, value)| !is_output_placeholder(value));
        self.exprs.declare_row_arguments(&found, &mut args)?;

        let candidates = found.len();
        self.remove_yielding(parts, &mut found, &args);
        let has_yielded = found.len() < candidates;
        let chosen = match is_built_in || extension.is_some() {
            true => self.choose_beside_built_in(own, found, &args)?,
            false => self.choose_with_casts(own, found, &args)?,
        };

        let extension_id = extension.filter(|_| !is_built_in);
        if let Some(id) = chosen.as_ref().map(|(routine, _)| routine.id).or(extension_id) {
            self.require_open_schema(id)?;
        }

        let is_positional = args.iter().all(|(name, _)| name.is_none());
        let is_spread = call.is_variadic && call.argument_names.is_empty();
        Ok(Some(match chosen {
            Some((routine, _)) if routine.is_procedure => {
                let message = format!("{} is a procedure", written(parts, &args));
                return Err(SqlError::new(code::WRONG_OBJECT_TYPE, message).hint("To call a procedure, use CALL."));
            }
            Some((routine, _)) => Callee::Routine(routine.id),
            None if has_yielded && !is_positional => call.callee.clone(),
            None if extension.is_some() && !is_implemented(own) => {
                return Err(SqlError::unsupported(format!("the function {own}")));
            }
            None if is_positional && let Some(id) = extension_id => {
                self.warn_of_namesake(parts, &args)?;
                Callee::Extension(id, own.clone())
            }
            None if (is_positional && (is_built_in || has_yielded)) || (is_built_in && is_spread) => {
                Callee::BuiltIn(own.clone())
            }
            None if is_positional && self.constructed_type(parts).is_some() => return Ok(None),
            None => return Err(no_function(&parts.join("."), &given(&args))),
        }))
    }

    /// The OID of the extension whose function a name may mean. `pg_catalog` names those that extensions have gained,
    /// because their own schema may mean a user's function.
    fn extension_of(&self, parts: &[String], name: &str, arguments: usize) -> Result<Option<u32>> {
        let (catalog, database_id) = (self.context.catalog, self.context.session.database_id);
        if matches!(parts, [.., schema, _] if schema == "pg_catalog")
            && VERSION_5.lacks_extension_function(name, arguments)
            && let Some(installed) =
                Extension::of_function(name).and_then(|own| catalog.extension(database_id, own.name))
        {
            return self.require_schema_usage(installed.schema_id).map(|()| Some(installed.id));
        }
        Ok(catalog.extension_with(&self.function_schemas(parts)?, name).map(|extension| extension.id))
    }

    /// A dump names a user's function by its schema alone, and its restore must not get the extension's silently.
    fn warn_of_namesake(&self, parts: &[String], args: &[Argument]) -> Result<()> {
        let is_namesake = |routine: &Arc<RoutineDescriptor>| FunctionEntry::of_routine(routine).inputs == given(args);
        if self.exprs.is_defining && parts.len() > 1 && self.routines_of(parts)?.iter().any(is_namesake) {
            let name = parts.join(".");
            let message = format!("{name} means the extension's function, not another role's function of that name");
            let hint = "To call the other one, move it to another schema, or give it to the database's owner.";
            self.context.session.activity.warn(SqlError::new(code::WARNING, message).hint(hint));
        }
        Ok(())
    }

    /// Like [`choose`], after the user-defined implicit casts that a call of one of these routines needs.
    fn choose_with_casts(
        &self,
        name: &str,
        routines: Vec<Arc<RoutineDescriptor>>,
        args: &[Argument],
    ) -> Result<Option<Candidate>> {
        let names = Vec::from_iter(args.iter().map(|(name, _)| name.clone()));
        let fitted = |args: &[Argument]| choose(name, routines.clone(), args, false, self.context);

        let accepts = |types: &[Type]| matches!(fitted(&with_types(&names, types)), Ok(Some(_)));
        match &self.exprs.implicit_cast_types(args.iter().map(|(_, value)| &value.ty), accepts)?[..] {
            [] => fitted(args),
            types => fitted(&with_types(&names, types)),
        }
    }

    /// Whether users' functions compete with the built-in ones of this name.
    fn has_user_overloads(&self, name: &str) -> bool {
        // A table's stored text means the same under every search path: there, a routine's name has its schema.
        let follows_path =
            self.exprs.rights.checks_names || self.exprs.views.is_defining || self.exprs.views.is_within();
        follows_path && (sql_functions::exists(name) || !FunctionEntry::built_in(name).is_empty())
    }

    /// Like [`choose`], where built-in functions or those of an extension have the same name.
    fn choose_beside_built_in(
        &self,
        name: &str,
        routines: Vec<Arc<RoutineDescriptor>>,
        args: &[Argument],
    ) -> Result<Option<Candidate>> {
        let best = choose(name, routines.clone(), args, false, self.context).ok().flatten();
        let Some((routine, _)) = best.as_ref() else { return choose(name, routines, args, true, self.context) };
        let inputs = FunctionEntry::of_routine(routine).inputs;

        let precedence = self.context.to_owned().precedence(routine, &given(args), self.exprs.variables.routine_id());
        if precedence == Precedence::Overrides {
            return Ok(best);
        }
        if sql_functions::exists(name) {
            let types = Vec::from_iter(args.iter().map(|(_, value)| value.ty.clone()));
            let hides = precedence == Precedence::Earlier
                && sql_functions::resolve(name, &types).is_ok_and(|built_in| built_in.argument_types() == inputs);
            return if hides { Ok(best) } else { choose(name, routines, args, true, self.context) };
        }

        // The executor computes this function, so only `pg_proc` has its signatures.
        let given = given(args);
        let mut rivals = FunctionEntry::built_in(name);
        rivals.retain(|rival| Polymorphism::fits(&rival.inputs, &given));
        let wins = match rivals.iter().any(|rival| rival.inputs == inputs) {
            true => precedence == Precedence::Earlier,
            // Version 4 had the size functions in the registry, and never called a user's overload of the others.
            false if routine.named_at_version.is_none() && SizeFunction::named(name).is_none() => rivals.is_empty(),
            false => {
                let all = Vec::from_iter([inputs].into_iter().chain(rivals.into_iter().map(|rival| rival.inputs)));
                all.len() == 1 || choose_routine(name, &given, &all, false)? == Some(0)
            }
        };
        Ok(best.filter(|_| wins))
    }

    /// The built-in name of an extension's overload of an aggregate, if the call has the extension's schema.
    fn extension_aggregate<'p>(&self, parts: &'p [String], values: &[Value]) -> Result<Option<&'p String>> {
        let (catalog, database_id) = (self.context.catalog, self.context.session.database_id);
        if let ([schema, name], [only]) = (parts, values)
            && let types @ [ty, ..] = Extension::aggregated_types(name)
            && let Some(installed) = Extension::of_type(*ty).and_then(|own| catalog.extension(database_id, own.name))
            && catalog.schema(database_id, schema).is_some_and(|schema| schema.id == installed.schema_id)
        {
            return self.require_types().map(|()| types.contains(&only.expr.ty.base).then_some(name));
        }
        Ok(None)
    }

    /// The user-defined aggregates that a call may mean.
    fn user_aggregates(
        &self,
        parts: &[String],
        name: &str,
        call: &Call,
        values: &[Value],
    ) -> Result<Vec<Arc<RoutineDescriptor>>> {
        if !parts.last().is_some_and(|own| self.context.catalog.has_routine_named(own)) {
            return Ok(Vec::new());
        }

        let is_one = |routine: &Arc<RoutineDescriptor>| routine.aggregate.is_some();
        let mut found = self.routines_of(parts)?;
        if found.iter().any(|routine| is_one(routine) && !self.exprs.name_rules().may_replace_built_in(routine.id))
            && (found.len() > 1 || has_built_in_name(name))
        {
            self.remove_yielding(parts, &mut found, &self.typed_arguments(call, values)?);
        }

        // If plain functions share the name, the arguments decide.
        let has_built_in = is_built_in(name) && !is_aggregate(name);
        if found.iter().any(is_one) && (has_built_in || !found.iter().all(is_one)) {
            let chosen = choose(name, found, &self.typed_arguments(call, values)?, has_built_in, self.context)?;
            found = Vec::from_iter(chosen.map(|(routine, _)| routine));
        }

        found.retain(is_one);
        Ok(found)
    }

    /// The OID of the best of these aggregates, unless a built-in one is better.
    fn choose_aggregate(
        &self,
        name: &str,
        aggregates: Vec<Arc<RoutineDescriptor>>,
        call: &Call,
        values: &[Value],
    ) -> Result<Option<u32>> {
        refuse_any(&[(!call.argument_names.is_empty(), "an argument of an aggregate by name")])?;
        let args = self.typed_arguments(call, values)?;

        let built_in =
            AggregateFunction::resolve(name, &Vec::from_iter(args.iter().map(|(_, value)| value.ty.clone())));
        let chosen = choose(name, aggregates, &args, false, self.context);
        let chosen = match built_in.as_ref().is_ok_and(|function| !function.is_ordered_set()) {
            true => chosen.ok().flatten().filter(|(routine, _)| self.beats_built_in(routine, &given(&args))),
            false => chosen?,
        };

        let Some((routine, _)) = chosen else { return built_in.map(|_| None) };
        self.require_open_schema(routine.id).map(|()| Some(routine.id))
    }

    /// Whether a user's aggregate takes a call that a built-in one fits too. An older built-in one loses only to an exact
    /// match.
    fn beats_built_in(&self, routine: &RoutineDescriptor, given: &[PgType]) -> bool {
        let inputs = FunctionEntry::of_routine(routine).inputs;
        let built_in = FunctionEntry::built_in(&routine.name);
        let is_better = inputs == given && built_in.iter().all(|function| function.inputs != given);
        if VERSION_5.has_call(&routine.name, given) {
            return is_better;
        }

        match self.context.to_owned().precedence(routine, given, self.exprs.variables.routine_id()) {
            Precedence::Overrides => true,
            Precedence::Earlier => is_better || built_in.iter().any(|function| function.inputs == inputs),
            Precedence::Later => is_better,
        }
    }

    /// Whether a user's plain function takes a call that has the name of a newer built-in aggregate.
    fn function_hides_aggregate(&self, parts: &[String], call: &Call, values: &[Value]) -> Result<bool> {
        let [name] = parts else { return Ok(false) };
        if !self.context.catalog.has_routine_named(name) || VERSION_5.has_function(name, values.len()) {
            return Ok(false);
        }

        let (mut found, args) = (self.routines_of(parts)?, self.typed_arguments(call, values)?);
        self.remove_yielding(parts, &mut found, &args);
        let chosen = choose(name, found, &args, false, self.context)?;
        Ok(chosen.is_some_and(|(routine, _)| self.beats_built_in(&routine, &given(&args))))
    }
}

/// Refuses the clauses that only an aggregate may have.
pub(super) fn check_not_aggregate(name: &str, call: &Call) -> Result<()> {
    let clauses = [
        (call.syntax == CallSyntax::Star, "*"),
        (call.is_distinct, "DISTINCT"),
        (!call.order_by.is_empty(), "ORDER BY"),
        (!call.within_group.is_empty(), "WITHIN GROUP"),
        (call.filter.is_some(), "FILTER"),
    ];
    let Some((_, clause)) = clauses.iter().find(|(is_there, _)| *is_there) else { return Ok(()) };

    refuse_any(&[(sql_functions::is_absent(name), &format!("the function {name}"))])?;
    fail(code::WRONG_OBJECT_TYPE, format!("{clause} specified, but {name} is not an aggregate function"))
}
