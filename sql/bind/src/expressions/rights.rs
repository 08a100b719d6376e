//! The role and the privilege checks that apply to a part of a statement.

use sql_catalog::EnabledRoles;
use sql_functions::FunctionContext;

/// As whom names are looked for and relations are read.
#[derive(Clone)]
pub(crate) struct Rights {
    pub roles: EnabledRoles,
    /// Unless what is bound is never going to be executed.
    pub is_checked: bool,
    /// A client has just written the names. Those that the catalog keeps were checked when it got them.
    pub checks_names: bool,
    /// See [`crate::Binder::without_function_checks`].
    pub checks_functions: bool,
    /// See [`crate::tree::RoutineCall::is_rechecked`].
    pub is_rechecked: bool,
}

impl Rights {
    pub fn of_session(context: FunctionContext<'_>) -> Self {
        Rights {
            roles: context.catalog.enabled_in(context.session),
            is_checked: true,
            checks_names: false,
            checks_functions: true,
            is_rechecked: false,
        }
    }

    /// Whose privileges count.
    pub fn counted(&self) -> EnabledRoles {
        if self.is_checked { self.roles.clone() } else { EnabledRoles::unchecked() }
    }
}
