//! Rules out the overloads that a call in a quoted body cannot reach, without binding that body.

use sql_catalog::{Catalog, ParameterMode, RoutineDescriptor};
use sql_context::names::quote_identifier;
use sql_functions::Polymorphism;
use sql_parser::CallSite;
use sql_types::PgType;

/// The arguments of a call, if their number is known. Those that are parameters of the caller may have a known type.
pub(super) struct Arguments(Option<Vec<Option<PgType>>>);

impl Arguments {
    pub fn of(caller: &RoutineDescriptor, site: &CallSite) -> Self {
        let type_of = |name: &String| {
            // SQL and PL/pgSQL number the parameters after an output differently.
            let mut inputs = caller.parameters.iter().take_while(|parameter| parameter.mode.is_input());
            let input = match name.strip_prefix('$') {
                Some(number) => inputs.nth(number.parse::<usize>().ok()?.checked_sub(1)?),
                // A keyword such as `user` may not be the parameter.
                None => inputs.find(|input| input.name == *name && quote_identifier(name) == *name),
            };
            Some(input?.ty.pg_type()).filter(|ty| is_plain(*ty))
        };
        Arguments(site.arguments.as_ref().map(|all| all.iter().map(|name| name.as_ref().and_then(type_of)).collect()))
    }

    /// False if a routine certainly does not accept them.
    pub fn may_fit(&self, catalog: &Catalog, database_id: u32, routine: &RoutineDescriptor) -> bool {
        let Some(given) = self.0.as_ref().filter(|_| has_fixed_inputs(routine)) else { return true };
        let required = routine.inputs().filter(|input| input.default.is_none()).count();

        let converts = |from: PgType, to: PgType| {
            let has_cast = |from: PgType, to: PgType| catalog.user_cast(database_id, from, to).is_some();
            let fits = |ty: PgType| ty == to || Polymorphism::fits(&[to], &[ty]) || (ty.is_row() && to.is_row());

            // A built-in conversion can follow a user's cast.
            to.has_no_values()
                || fits(from)
                || catalog.user_casts(database_id).any(|cast| cast.source == from && fits(cast.target))
                || from.element().zip(to.element()).is_some_and(|(from, to)| has_cast(from, to))
        };
        let wanted = routine.inputs().map(|input| catalog.type_of(input.ty).ok().map(|ty| ty.base));
        (required..=routine.inputs().count()).contains(&given.len())
            && given.iter().zip(wanted).all(|(from, to)| from.zip(to).is_none_or(|(from, to)| converts(from, to)))
    }

    /// Whether they have exactly the types of a routine's first inputs.
    pub fn are_exact_for(&self, routine: &RoutineDescriptor) -> bool {
        let wanted = routine.inputs().map(|input| Some(input.ty.pg_type()));
        self.0.as_ref().is_some_and(|given| wanted.take(given.len()).eq(given.iter().copied()))
    }
}

/// Whether each argument of a call is for one input.
pub(super) fn has_fixed_inputs(routine: &RoutineDescriptor) -> bool {
    !routine.is_procedure
        && routine.aggregate.is_none()
        && routine.inputs().all(|input| input.mode != ParameterMode::Variadic)
}

/// Whether a parameter's values have just its declared type.
fn is_plain(ty: PgType) -> bool {
    ty.user_oid().is_none() && !ty.has_no_values() && !ty.element().unwrap_or(ty).is_row()
}
