//! Runs the jobs of subscriptions on this node, with sessions that have no connection.

use std::sync::{Arc, Weak};

use async_methods::async_methods;
use bytes::Bytes;
use sql_catalog::{Catalog, SubscriptionDescriptor};
use sql_changes::Origin;
use sql_context::{Restriction, RunAs, SessionView};
use sql_error::{SqlError, code};
use sql_execute::copy::CopyIn;
use sql_subscribe::{Host, LocalSession, Purpose, Statement};
use sql_upstream::{Connection, ConnectionInfo};
use txn::Transaction;

use super::settings::Entered;
use super::unattended::Unattended;
use super::{Outcome, Session};
use crate::shared::Shared;

/// The settings that are taken from the owner and the database, besides those with a dot. Input, defaults and triggers depend
/// on them. Others, such as `client_encoding` or `default_transaction_read_only`, would break the job.
const INHERITED_SETTINGS: [&str; 5] =
    ["TimeZone", "timezone_abbreviations", "DateStyle", "default_text_search_config", "postgresql_version"];

const SETTINGS: [(&str, &str); 7] = [
    // This keeps the inherited order of fields.
    ("DateStyle", "ISO"),
    ("search_path", ""),
    ("session_replication_role", "replica"),
    ("default_transaction_isolation", "read committed"),
    ("statement_timeout", "0"),
    ("lock_timeout", "0"),
    ("application_name", "subscription"),
];

impl Shared {
    /// The node, as the jobs of subscriptions use it. They do not keep it alive.
    pub(crate) fn subscription_host(node: Weak<Shared>) -> Arc<dyn Host> {
        Arc::new(Node(node))
    }
}

struct Node(Weak<Shared>);

struct Subscriber {
    /// The COPY under way, and the switch to its role. It is dropped before the session.
    copy: Option<(Box<CopyIn>, Entered)>,
    inner: Unattended,
    /// The subscription's OID.
    subscription: u32,
}

impl Node {
    fn shared(&self) -> Result<Arc<Shared>, SqlError> {
        self.0.upgrade().ok_or_else(|| SqlError::new(code::SYSTEM_ERROR, "the node is shutting down"))
    }
}

#[async_methods]
impl Host for Node {
    async fn catalog(&self) -> Result<Arc<Catalog>, SqlError> {
        let manager = self.shared()?.manager.clone();
        manager.refresh().await?;
        Ok(manager.current())
    }

    async fn connect(&self, subscription: &SubscriptionDescriptor) -> Result<Connection, SqlError> {
        let shared = self.shared()?;
        let (dialer, options) = (shared.dialer.clone(), sql_schema::connect_options(&shared.catalog(), subscription));
        drop(shared);
        Connection::open(&dialer, &ConnectionInfo::parse(&subscription.connection)?, &options).await
    }

    fn open(&self, subscription: &SubscriptionDescriptor, purpose: Purpose) -> Result<Box<dyn LocalSession>, SqlError> {
        let shared = self.shared()?;
        let catalog = shared.catalog();
        let dropped = || SqlError::new(code::INVALID_CATALOG_NAME, "the subscription's database does not exist");
        let database = catalog.database_by_id(subscription.database_id).ok_or_else(dropped)?;

        let mut session = Session::new(shared.clone(), catalog.user_of(subscription.owner)?, database)?;
        for (name, value) in catalog.login_settings(subscription.owner, database.id) {
            if name.contains('.') || INHERITED_SETTINGS.iter().any(|own| own.eq_ignore_ascii_case(name)) {
                // As at a login, a value that has become invalid is no error.
                let _ = session.settings.set(name, Some(value.as_str()), false, &mut Vec::new());
            }
        }
        for (name, value) in SETTINGS {
            session.settings.set(name, Some(value), false, &mut Vec::new())?;
        }
        if purpose == Purpose::Apply {
            session.settings.mark_as_applying();
        }
        Ok(Box::new(Subscriber {
            copy: None,
            inner: Unattended::begin(session, database),
            subscription: subscription.id,
        }))
    }
}

impl Subscriber {
    fn session(&self) -> &Session {
        self.inner.session()
    }

    fn session_mut(&mut self) -> &mut Session {
        self.inner.session_mut()
    }

    /// Switches to a role. As in PostgreSQL, that is security-restricted unless the role could become the session's anyway.
    fn enter(&mut self, role: u32) -> Result<Entered, SqlError> {
        let session = self.session_mut();
        let (catalog, activity) = (session.catalog(), &session.activity);
        let is_trusted = catalog.may_become(role, activity.user.id, activity.database_id);
        let restriction = if is_trusted { Restriction::None } else { Restriction::SecurityRestricted };
        session.settings.enter(RunAs { role: Some(catalog.user_of(role)?), settings: &[], restriction }, None)
    }

    fn leave(&mut self, entered: Entered) {
        let session = self.session_mut();
        session.settings.leave(entered, &mut Vec::new());
        session.take_notices();
        session.take_parameter_changes();
    }

    /// Executes a statement as the current role. `is_alone` promises that its transaction has no other.
    async fn run(&mut self, statement: Statement, is_alone: bool) -> Result<Outcome, SqlError> {
        self.inner.run(statement.role, statement.sql, statement.params, is_alone).await
    }
}

#[async_methods]
impl LocalSession for Subscriber {
    fn pid(&self) -> i32 {
        self.session().activity.backend_pid.cast_signed()
    }

    fn catalog(&self) -> Arc<Catalog> {
        self.session().catalog()
    }

    fn view(&self) -> Arc<SessionView> {
        self.session().view()
    }

    async fn execute(&mut self, statement: Statement) -> Result<u64, SqlError> {
        let entered = self.enter(statement.role)?;
        let mut count = 0;
        match self.run(statement, false).await? {
            Outcome::Command { tag } => count = tag.rsplit(' ').next().and_then(|rows| rows.parse().ok()).unwrap_or(0),
            Outcome::Rows { mut rows, .. } => {
                while let Some(batch) = rows.next().await? {
                    count += batch.len() as u64;
                }
            }
            _ => return Err(SqlError::internal("a subscription's statement has an unexpected result")),
        }
        self.leave(entered);
        Ok(count)
    }

    async fn begin_copy(&mut self, statement: Statement) -> Result<(), SqlError> {
        let entered = self.enter(statement.role)?;
        let Outcome::CopyIn(copy) = self.run(statement, true).await? else { return Err(no_copy()) };
        self.copy = Some((copy, entered));
        Ok(())
    }

    async fn write_copy(&mut self, data: Bytes) -> Result<(), SqlError> {
        let (session, Some((copy, _))) = (self.inner.session_mut(), &mut self.copy) else { return Err(no_copy()) };
        let cancel = session.termination().clone();
        session.write_copy(copy, data, &cancel).await?;
        session.take_notices();
        Ok(())
    }

    async fn finish_copy(&mut self) -> Result<(), SqlError> {
        let (copy, entered) = self.copy.take().ok_or_else(no_copy)?;
        let session = self.session_mut();
        let cancel = session.termination().clone();
        session.finish_copy(*copy, &cancel).await?;
        self.leave(entered);
        Ok(())
    }

    async fn transaction(&mut self) -> Result<Arc<Transaction>, SqlError> {
        Ok(self.session_mut().handle().await?.transaction.clone())
    }

    async fn commit(&mut self, origin_lsn: u64) -> Result<(), SqlError> {
        let origin = Origin { name: format!("pg_{}", self.subscription), lsn: origin_lsn };
        let transaction = self.transaction().await?;
        let session = self.session_mut();
        session.shared.resources.recorder.set_origin(&transaction, origin);
        drop(transaction);

        // Ending the block leaves an implicit transaction, which the sync commits.
        session.open.explicit = false;
        session.sync().await
    }
}

fn no_copy() -> SqlError {
    SqlError::internal("a subscription's session has no COPY")
}
