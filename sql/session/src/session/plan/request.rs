//! The inputs of planning, apart from the catalog and the session.

use std::collections::BTreeSet;
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::{ParamValues, Variables};
use sql_context::SessionView;
use sql_context::settings::TrackFunctions;
use sql_functions::FunctionContext;
use sql_parser::Statement;
use sql_types::{Datum, PgType};

/// A statement to plan.
#[derive(Clone)]
pub(crate) struct PlanRequest {
    pub statement: Statement,
    /// The parameter types that the client has fixed.
    pub given: Vec<Option<PgType>>,
    /// The variables in scope, within a routine.
    pub variables: Option<Arc<Variables>>,
    pub purpose: Purpose,
}

/// The executions that a plan is for.
#[derive(Clone)]
pub(crate) enum Purpose {
    /// One with any values, as part of a utility statement.
    Generic,
    /// None: the plan that [`Purpose::Prepared`] gives with `force_generic_plan` is only explained.
    Explained,
    /// All executions of a statement that a client or a routine has written. The plan may be only an outline.
    Prepared,
    /// Those with such values. The numbered parameters become constants.
    Values(Arc<[Datum]>, BTreeSet<usize>),
}

/// The setting `plan_cache_mode`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PlanCacheMode {
    Auto,
    Generic,
    Custom,
}

impl PlanCacheMode {
    pub fn of(session: &SessionView) -> Self {
        match session.settings.changed("plan_cache_mode") {
            Some("force_generic_plan") => PlanCacheMode::Generic,
            Some("force_custom_plan") => PlanCacheMode::Custom,
            _ if Shortcut::CustomPlans.is_enabled() => PlanCacheMode::Auto,
            _ => PlanCacheMode::Generic,
        }
    }
}

impl PlanRequest {
    /// What its binder may know of the values.
    pub(super) fn values(&self, session: &SessionView) -> ParamValues<'_> {
        let has_plan = self.statement.properties().has_plan && self.statement.historical_source().is_none();

        match &self.purpose {
            Purpose::Values(values, substituted) => ParamValues::Known { values, substituted },
            Purpose::Prepared if has_plan && PlanCacheMode::of(session) != PlanCacheMode::Generic => {
                ParamValues::Awaited
            }
            Purpose::Prepared | Purpose::Generic | Purpose::Explained => ParamValues::Any,
        }
    }

    /// Whether functions that read tables may be inlined. A cursor's calls may run as the role that fetches, and those
    /// of a historical read are checked one by one.
    pub(super) fn may_inline_subqueries(&self, FunctionContext { catalog, session }: FunctionContext<'_>) -> bool {
        self.statement.is_preparable()
            && !matches!(self.purpose, Purpose::Generic)
            && !(catalog.has_later_privileges || catalog.rechecks_policies)
            && session.settings.frequent.track_functions != TrackFunctions::All
    }

    /// Whether its text identifies it among the statements of all sessions.
    pub(super) fn is_shareable(&self) -> bool {
        matches!(self.purpose, Purpose::Prepared) && self.given.is_empty() && self.variables.is_none()
    }
}
