//! The functions and system tables of replication origins. [`Origins`] has the data.
//!
//! A session that has set up an origin marks each transaction that writes with it, and raises the origin's progress in
//! that transaction. It holds a replicated lock meanwhile, which keeps out other sessions on all nodes.
//!
//! Each subscription also appears as an origin, `pg_<oid>`, which can only be read.

use std::sync::Arc;
use std::time::Duration;

use sql_catalog::SubscriptionDescriptor;
use sql_catalog::origins::{Origins, session_key};
use sql_catalog::pg_catalog::{OriginFunction, SessionFunction, SystemTable};
use sql_changes::Origin;
use sql_context::Row;
use sql_error::{RetryScope, SqlError, code};
use sql_subscribe_state::read_progress;
use sql_types::{Datum, Special};
use txn::{HeldLocks, LockStrength, Transaction, TxnOptions, WaitPolicy};

use super::Session;
use super::slots::lsn_argument;

/// How long an ending session waits for a range without a quorum.
const RELEASE_WAIT: Duration = Duration::from_secs(2);

/// The origin that a session has set up.
pub(super) struct SessionOrigin {
    lock: OriginLock,
    name: String,
    /// Set by `pg_replication_origin_xact_setup`, or else 0. As in PostgreSQL, it outlasts the transaction.
    lsn: u64,
}

/// The right to use an origin. Dropping it releases it in the background.
struct OriginLock {
    id: u16,
    holder: Arc<Transaction>,
    held: HeldLocks,
}

impl SessionOrigin {
    /// Releases the origin at the end of its session. If that fails, the lock expires with its holder.
    pub async fn end(self) {
        let _ = tokio::time::timeout(RELEASE_WAIT, self.lock.release()).await;
    }
}

impl OriginLock {
    async fn take(database: &txn::Database, id: u16) -> Result<Self, SqlError> {
        let holder = database.begin(TxnOptions { priority: 1, ..TxnOptions::default() })?;
        match holder.lock(&[session_key(id)], LockStrength::Exclusive, WaitPolicy::NoWait).await {
            Ok(held) => Ok(OriginLock { id, holder, held }),
            Err(txn::Error::LockTimeout(_)) => {
                Err(SqlError::new(code::OBJECT_IN_USE, format!("replication origin with ID {id} is already active")))
            }
            Err(error) => Err(SqlError::from(error).retrying(RetryScope::None)),
        }
    }

    /// Returns once another session can take it.
    async fn release(self) -> Result<(), SqlError> {
        if self.holder.failure().is_none() {
            self.holder.unlock(session_key(self.id), self.held).await?;
        }
        Ok(())
    }
}

/// Executes a function. REQUIRES: no argument is NULL.
pub(super) async fn call(session: &mut Session, function: OriginFunction, args: &[Datum]) -> Result<Datum, SqlError> {
    session.shared.cluster.require(sql_catalog::LOGICAL_REPLICATION)?;
    let writes = SessionFunction::Origin(function).writes();
    if writes && session.modes().is_read_only {
        return Err(SqlError::read_only(format!("{}()", SessionFunction::Origin(function).name())));
    }

    let transaction = session.handle().await?.transaction.clone();
    session.open.is_unused = false;
    session.deferred.postponed.verify().await?;
    let value = {
        let _nested = transaction.nest();
        run(session, Origins(&transaction), function, args).await?
    };

    if writes {
        session.hold_writes().await?;
    }
    Ok(value)
}

async fn run(
    session: &mut Session,
    origins: Origins<'_>,
    function: OriginFunction,
    args: &[Datum],
) -> Result<Datum, SqlError> {
    let name = args.first().and_then(Datum::as_str).unwrap_or_default();
    let not_set_up = || prerequisite("no replication origin is configured");

    if let Some((id, _)) = subscriptions(session).into_iter().find(|(_, own)| own == name) {
        match function {
            OriginFunction::Create => {}
            OriginFunction::Oid => return Ok(Datum::Oid(id)),
            OriginFunction::Progress => return Ok(lsn_or_null(read_progress(origins.0, id).await?.applied_lsn)),
            _ => {
                let what = format!("{} for a subscription's origin", SessionFunction::Origin(function).name());
                return Err(SqlError::unsupported(what).hint("To skip a transaction, use ALTER SUBSCRIPTION ... SKIP."));
            }
        }
    }

    match function {
        OriginFunction::Create => {
            if name.starts_with("pg_") || ["any", "none"].iter().any(|word| name.eq_ignore_ascii_case(word)) {
                return Err(SqlError::new(
                    code::RESERVED_NAME,
                    format!("replication origin name \"{name}\" is reserved"),
                ));
            }
            return Ok(Datum::Oid(origins.create(name).await?.into()));
        }
        OriginFunction::Oid => return Ok(origins.find(name).await?.map_or(Datum::Null, |id| Datum::Oid(id.into()))),
        OriginFunction::Progress => return progress(&origins, existing(&origins, name).await?).await,
        OriginFunction::SessionIsSetup => return Ok(Datum::Bool(session.origin.is_some())),
        OriginFunction::SessionProgress => {
            let id = session.origin.as_ref().ok_or_else(not_set_up)?.lock.id;
            return progress(&origins, id).await;
        }

        OriginFunction::Drop => origins.remove(unused(session, &origins, name).await?).await?,
        OriginFunction::Advance => {
            origins.set_progress(unused(session, &origins, name).await?, lsn_argument(&args[1])).await?
        }
        OriginFunction::SessionSetup => {
            let id = existing(&origins, name).await?;
            if session.origin.is_some() {
                return Err(prerequisite("cannot setup replication origin when one is already setup"));
            }
            let lock = OriginLock::take(&session.shared.database, id).await?;
            session.origin = Some(Box::new(SessionOrigin { lock, name: name.to_owned(), lsn: 0 }));
            session.irreversible_calls += 1;
        }
        OriginFunction::SessionReset => {
            let origin = session.origin.take().ok_or_else(not_set_up)?;
            session.irreversible_calls += 1;
            origin.lock.release().await?;
        }
        OriginFunction::TransactionSetup => {
            session.origin.as_mut().ok_or_else(not_set_up)?.lsn = lsn_argument(&args[0])
        }
        OriginFunction::TransactionReset => session.origin.iter_mut().for_each(|origin| origin.lsn = 0),
    }
    Ok(Datum::from(""))
}

/// Marks a transaction that is about to commit with the session's origin, and raises the progress.
pub(super) async fn before_commit(session: &mut Session) -> Result<(), SqlError> {
    let Some((origin, handle)) = session.origin.as_ref().zip(session.open.handle.as_ref()) else { return Ok(()) };
    if handle.transaction.is_historical() || !session.has_written() {
        return Ok(());
    }
    if origin.lock.holder.failure().is_some() {
        return Err(prerequisite(&format!("the session has lost replication origin \"{}\"", origin.name))
            .detail("This node was unreachable, so another session may be using the origin.")
            .hint("Connect again, and continue from the origin's progress."));
    }

    let (transaction, id, lsn) = (handle.transaction.clone(), origin.lock.id, origin.lsn);
    // A delayed commit must not land after the origin's next session has read the progress.
    transaction.fence_by(origin.lock.holder.clone());
    session.shared.resources.recorder.set_origin(&transaction, Origin { name: origin.name.clone(), lsn });
    if lsn > 0 {
        transaction.statement();
        Origins(&transaction).raise_progress(id, lsn).await?;
    }
    Ok(())
}

/// A prepared transaction would keep the progress locked against the session's next one.
pub(super) fn check_preparable(session: &Session) -> Result<(), SqlError> {
    match &session.origin {
        Some(origin) if origin.lsn > 0 => {
            Err(SqlError::unsupported("PREPARE TRANSACTION after pg_replication_origin_xact_setup"))
        }
        _ => Ok(()),
    }
}

/// The rows of `pg_replication_origin` or `pg_replication_origin_status`.
pub(super) async fn rows(session: &mut Session, table: &SystemTable) -> Result<Vec<Row>, SqlError> {
    let transaction = session.handle().await?.transaction.clone();
    let origins = Origins(&transaction);

    let mut all = Vec::new();
    for (id, name) in origins.list().await? {
        all.push((id.into(), name, origins.progress(id).await?));
    }
    for (id, name) in subscriptions(session) {
        all.push((id, name, read_progress(&transaction, id).await?.applied_lsn));
    }

    let row = |(id, name, lsn): (u32, String, u64)| match table.name {
        "pg_replication_origin" => Some(vec![Datum::Oid(id), Datum::Text(name)]),
        // A local LSN is assigned only after the commit.
        _ => (lsn > 0).then(|| vec![Datum::Oid(id), Datum::Text(name), lsn_or_null(lsn), Datum::Null]),
    };
    Ok(all.into_iter().filter_map(row).collect())
}

/// The OIDs of all subscriptions, and the names of their origins.
fn subscriptions(session: &Session) -> Vec<(u32, String)> {
    let catalog = session.catalog();
    let all = catalog.databases().flat_map(|database| catalog.all::<SubscriptionDescriptor>(database.id));
    all.map(|subscription| (subscription.id, format!("pg_{}", subscription.id))).collect()
}

async fn progress(origins: &Origins<'_>, id: u16) -> Result<Datum, SqlError> {
    origins.progress(id).await.map(lsn_or_null)
}

fn lsn_or_null(lsn: u64) -> Datum {
    if lsn == 0 { Datum::Null } else { Special::Lsn(lsn).into() }
}

async fn existing(origins: &Origins<'_>, name: &str) -> Result<u16, SqlError> {
    let missing = || SqlError::new(code::UNDEFINED_OBJECT, format!("replication origin \"{name}\" does not exist"));
    origins.find(name).await?.ok_or_else(missing)
}

/// The ID of an origin that no session has set up.
async fn unused(session: &mut Session, origins: &Origins<'_>, name: &str) -> Result<u16, SqlError> {
    let id = existing(origins, name).await?;
    OriginLock::take(&session.shared.database, id).await?.release().await?;
    Ok(id)
}

fn prerequisite(message: &str) -> SqlError {
    SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}
