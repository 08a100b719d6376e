//! A session that a job uses instead of a client.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_catalog::DatabaseDescriptor;
use sql_error::SqlError;
use sql_types::{Datum, PgType};

use super::{ExecuteOptions, Outcome, Prepared, Session};

/// The prepared statements start anew at this number.
const PREPARED_MAX: usize = 512;

/// Dropping it rolls back its transaction, cancels the job that its statement waits for, and closes it.
pub(super) struct Unattended {
    /// `None` only while it is dropped.
    session: Option<Session>,
    /// By role and text.
    prepared: BTreeMap<(u32, String), Arc<Prepared>>,
}

impl Unattended {
    pub fn new(session: Session) -> Self {
        Unattended { session: Some(session), prepared: BTreeMap::new() }
    }

    /// Takes a session from [`Session::new`]. Its current settings become those that RESET restores.
    pub fn begin(mut session: Session, database: &DatabaseDescriptor) -> Self {
        let shared = session.shared.clone();
        session.settings.begin(&database.locale, false, shared.connection_slots.limits, &shared.reported_settings);
        session.rest();
        Unattended::new(session)
    }

    pub fn session(&self) -> &Session {
        self.session.as_ref().expect("it has not been dropped")
    }

    pub fn session_mut(&mut self) -> &mut Session {
        self.session.as_mut().expect("it has not been dropped")
    }

    /// Executes a statement as the current role, which is `role`. `is_alone` promises that its transaction has no other.
    pub async fn run(
        &mut self,
        role: u32,
        sql: String,
        params: Vec<(PgType, Datum)>,
        is_alone: bool,
    ) -> Result<Outcome, SqlError> {
        let (types, values): (Vec<_>, Vec<_>) = params.into_iter().map(|(ty, value)| (Some(ty), value)).unzip();
        let key = (role, sql);
        let cached = self.prepared.get(&key).filter(|prepared| prepared.given == types).cloned();

        let session = self.session_mut();
        let options = ExecuteOptions {
            end_of_implicit: is_alone,
            cancel: session.termination().clone(),
            ..ExecuteOptions::default()
        };
        if let Some(prepared) = cached {
            return Box::pin(session.execute(&prepared, values, options)).await;
        }

        let parsed = Box::pin(session.parse_in_time(key.1.clone(), &options)).await?.pop();
        let parsed = parsed.ok_or_else(|| SqlError::internal("a job's statement is empty"))?;
        let prepared = Box::pin(session.prepare(&parsed, &types, &options)).await?;
        let outcome = Box::pin(session.execute(&prepared, values, options)).await;
        if self.prepared.len() >= PREPARED_MAX {
            self.prepared.clear();
        }
        self.prepared.insert(key, prepared);
        outcome
    }
}

impl Drop for Unattended {
    fn drop(&mut self) {
        let Some(mut session) = self.session.take() else { return };
        if let Some(job) = session.awaited_job {
            session.shared.jobs.cancel_in_background(job);
        }
        session.shared.tasks.clone().spawn("close a job's session", async move {
            session.fail().await;
            session.close().await;
        });
    }
}
