//! Chooses the role that evaluates a table's stored expressions.
//!
//! ```text
//!   Actor ─▶ Running with that user ─▶ built-in functions see it
//!                                   └▶ each routine call carries it as a RunAs, which the session enters
//! ```
//!
//! An expression that PostgreSQL evaluates has the same role as there. Any other has [`Actor::AtMostOwner`], or
//! [`Actor::Owner`] if it is part of an index whose names the current user cannot redirect.

use std::borrow::Cow;
use std::sync::Arc;

use sql_catalog::{Catalog, Table};
use sql_context::{AskedSettings, Restriction, RunAs, SessionBase};
use sql_error::SqlError;

use crate::Running;

/// The role that evaluates stored expressions.
#[derive(Clone, Copy)]
pub enum Actor<'a> {
    /// The role that runs the statement.
    CurrentUser,
    /// The table's owner, in a security-restricted operation unless it is the current user.
    Owner(&'a Table),
    /// Like [`Actor::Owner`] if that only gives up privileges; otherwise the current user.
    ///
    /// It must not gain any, because the session's search path and temporary objects can redirect the code's names.
    AtMostOwner(&'a Table),
    /// The owner of the table that a foreign key action changes.
    ReferentialAction(&'a Table),
}

impl Actor<'_> {
    /// The OID of its role in a session.
    pub fn role(self, catalog: &Catalog, session: &SessionBase) -> u32 {
        let current = session.user().id;
        let is_weaker = |id: u32| {
            id != current
                && catalog.role(id).is_some_and(|role| !role.is_superuser)
                && catalog.enabled_in(session).has(id)
        };

        match self {
            Actor::Owner(table) | Actor::ReferentialAction(table) => table.owner,
            Actor::AtMostOwner(table) if is_weaker(table.owner) => table.owner,
            Actor::AtMostOwner(_) | Actor::CurrentUser => current,
        }
    }

    /// A statement's context as this actor.
    ///
    /// # Errors
    /// 42704 if the owner does not exist.
    pub fn context(self, running: &Running) -> Result<Cow<'_, Running>, SqlError> {
        let current = running.with_current_settings();
        let id = self.role(&current.catalog, &current.view);
        let restriction = match self {
            Actor::ReferentialAction(_) => Restriction::ReferentialAction,
            _ if id == current.view.user().id => return Ok(current),
            _ => Restriction::SecurityRestricted,
        };

        let run_as = RunAs { role: Some(running.catalog.user_of(id)?), settings: &[], restriction };

        let mut switched = current.into_owned();
        let base = Arc::make_mut(&mut Arc::make_mut(&mut switched.view).base);
        base.users = run_as.users_within(&base.users);
        if restriction == Restriction::SecurityRestricted {
            // The session must not apply the expressions' own calls of `set_config`.
            base.asked_settings = AskedSettings::default();
        }
        Ok(Cow::Owned(switched))
    }
}
