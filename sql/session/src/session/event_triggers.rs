//! Runs the functions of event triggers, and fires those for `login`. [`sql_schema::execute`] fires the others.

use std::sync::Arc;

use sql_catalog::{DdlEvent, EventTriggerDescriptor};
use sql_context::{CancelToken, TriggerEvent};
use sql_error::SqlError;
use sql_parser::Statement;

use super::{ExecuteOptions, Session};

const LOGIN_TAG: &str = "LOGIN";

impl Session {
    /// Fires the triggers for `login`, in a transaction of their own.
    ///
    /// # Errors
    /// Those of the triggers. The session must then be closed.
    pub async fn fire_login_triggers(&mut self, cancel: &CancelToken) -> Result<(), SqlError> {
        if login_functions(self).is_empty() {
            return Ok(());
        }

        // As a statement, they are retried after a conflict.
        let options = ExecuteOptions { end_of_implicit: true, cancel: cancel.clone(), ..ExecuteOptions::default() };
        let prepared = self.prepare(&Statement::login(), &[], &options).await?;
        self.execute(&prepared, Vec::new(), options).await?;
        self.sync().await
    }
}

/// Executes [`Statement::login`].
pub(super) async fn run_login(session: &mut Session) -> Result<(), SqlError> {
    let event = TriggerEvent { name: DdlEvent::Login.name(), tag: LOGIN_TAG.to_owned(), ..TriggerEvent::default() };
    let functions = login_functions(session);
    run(session, functions, event).await
}

/// Calls the functions with these OIDs.
pub(super) async fn run(session: &mut Session, functions: Vec<u32>, event: TriggerEvent) -> Result<(), SqlError> {
    let event = Arc::new(event);
    for function in functions {
        session.handle().await?;
        sql_routine::run_event_trigger(session, function, event.clone()).await?;
    }
    Ok(())
}

fn login_functions(session: &Session) -> Vec<u32> {
    let (catalog, database_id) = (session.catalog(), session.activity.database_id);
    EventTriggerDescriptor::functions(catalog.all(database_id), &session.view(), DdlEvent::Login, LOGIN_TAG)
}
