//! Implements [`sql_execute::detached`] with a session that has no connection.

use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use sql_catalog::FrozenCatalog;
use sql_context::interrupt::SessionLimits;
use sql_context::{CancelToken, Deadline, RunAs};
use sql_error::stack::contained_async;
use sql_error::{SqlError, code};
use sql_execute::Running;
use sql_execute::detached::{DetachedOptions, DetachedSession, DetachedSessions};

use super::Session;
use crate::shared::Shared;

impl Shared {
    /// The source of sessions for background jobs. It does not keep the node alive.
    pub fn detached_sessions(node: Weak<Shared>) -> Arc<dyn DetachedSessions> {
        Arc::new(Opener(node))
    }
}

struct Opener(Weak<Shared>);

struct Detached {
    session: Session,
    running: Running,
    frozen: Option<FrozenCatalog>,
}

impl DetachedSessions for Opener {
    fn open(&self, options: DetachedOptions) -> BoxFuture<'_, Result<Box<dyn DetachedSession>, SqlError>> {
        Box::pin(async move {
            let stopped = || SqlError::new(code::SYSTEM_ERROR, "the node is shutting down");
            let detached = Detached::open(self.0.upgrade().ok_or_else(stopped)?, options).await?;
            Ok(Box::new(detached) as Box<dyn DetachedSession>)
        })
    }
}

impl Detached {
    async fn open(shared: Arc<Shared>, options: DetachedOptions) -> Result<Self, SqlError> {
        let DetachedOptions { transaction, catalog, database_id, role, settings } = options;
        let missing =
            |kind: &str, id: u32| SqlError::new(code::UNDEFINED_OBJECT, format!("{kind} with OID {id} does not exist"));
        let database = catalog.database_by_id(database_id).ok_or_else(|| missing("database", database_id))?;
        let user = catalog.role(role).ok_or_else(|| missing("role", role))?.user();

        let mut session = Session::new(shared, user.clone(), database)?;
        for (name, value) in &settings {
            session.settings.set(name, Some(value), false, &mut Vec::new())?;
        }
        session.settings.begin(
            &database.locale,
            false,
            session.shared.connection_slots.limits,
            &session.shared.reported_settings,
        );
        let _never_left = session.settings.enter(RunAs::restricted(user), None)?;

        // The session's own transaction is unused, so the job's can replace it.
        let handle = session.handle().await?;
        let begin_micros = handle.view.types.transaction_micros;
        handle.pin.reads_from(transaction.read_timestamp());
        handle.transaction = transaction.clone();
        session.activity.begins(transaction.id(), begin_micros);

        // A session restarts a transaction only during its first statement, and this one is not its own to restart.
        session.open.statements = 1;

        let view = Arc::new(session.settings.view(begin_micros, &catalog));
        let running = Running { catalog, view, routines: Some(Arc::default()), ..session.running(Arc::from([])) };
        Ok(Detached { session, running, frozen: None })
    }
}

impl DetachedSession for Detached {
    fn running(&self) -> Running {
        self.running.clone()
    }

    fn lend_catalog_to_routines(&mut self) {
        let handle = self.session.open.handle.as_mut().expect("opening has begun the transaction");
        self.frozen.get_or_insert_with(|| handle.pin.freeze());
        handle.catalog = self.running.catalog.clone();
        handle.view = self.running.view.clone();
    }

    fn rely_on_job_protection(&mut self) {
        self.session.open_handle().pin.forget_snapshot();
    }

    fn serve<'a>(
        &'a mut self,
        table: u32,
        work: BoxFuture<'a, Result<(), SqlError>>,
    ) -> BoxFuture<'a, Result<(), SqlError>> {
        Box::pin(async move {
            let mut limits = if SessionLimits::are_applied() { Deadline::after(None) } else { self.session.untimed() };
            let (meter, cancel) = (self.session.cpu_meter(), CancelToken::new());

            let served = Box::pin(sql_routine::serve_alteration(&mut self.session, &self.running, table, work));
            let result = meter.run(Box::pin(limits.hold(&cancel, contained_async(0, served)))).await;
            self.session.take_notices();
            result?;

            // Only a session's own commit publishes these.
            let handle = self.session.open_handle();
            if handle.ddl.is_some() || handle.outbox.count() > 0 {
                return Err(SqlError::new(
                    code::READ_ONLY_SQL_TRANSACTION,
                    "cannot execute DDL or NOTIFY in a background job",
                ));
            }
            Ok(())
        })
    }
}
