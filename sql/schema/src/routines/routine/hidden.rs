//! Warns the author of a function whose unqualified calls can go to a built-in one.

use sql_bind::is_built_in;
use sql_catalog::pg_catalog::{FunctionEntry, Precedence};
use sql_catalog::released_names::VERSION_4;
use sql_catalog::{DATABASE_OWNER_OID, RoutineDescriptor};
use sql_error::SqlError;

use crate::context::Ddl;

/// Warns if a built-in function takes calls that the author may expect to get. REQUIRES: the routine is written.
pub(super) fn warn(ddl: &mut Ddl<'_>, routine: &RoutineDescriptor) {
    let (name, inputs) = (&routine.name, FunctionEntry::of_routine(routine).inputs);
    if !is_built_in(name) {
        return;
    }

    let context = ddl.context();
    let is_duplicate = FunctionEntry::built_in(name).iter().any(|built_in| built_in.inputs == inputs);
    let others = context.catalog.name_rules_of_role(DATABASE_OWNER_OID, context.session.database_id);

    // A script written for version 4 may create a function that has since been built in.
    let message = if is_duplicate
        && is_new_built_in(name, inputs.len())
        && context.precedence(routine, &inputs, None) == Precedence::Later
    {
        format!("function \"{name}\" is hidden by a built-in function with the same argument types")
    } else if !is_duplicate && !routine.is_procedure && !others.may_take_call(routine.id, inputs) {
        format!("function \"{name}\" is hidden from other roles wherever a built-in one fits the call")
    } else {
        return;
    };

    let hint = "Call it with its schema, or list that schema before pg_catalog in search_path.";
    ddl.warning(SqlError::new("01000", message).hint(hint));
}

/// Whether a function was built in after version 4.
pub(super) fn is_new_built_in(name: &str, arguments: usize) -> bool {
    is_built_in(name) && !VERSION_4.has_function(name, arguments)
}
