//! PREPARE TRANSACTION, COMMIT PREPARED and ROLLBACK PREPARED. For what is stored, see [`sql_catalog::prepared`].

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use kv_types::version::Feature;
use sql_catalog::prepared::{self, Entry, RecordRef};
use sql_context::share::Limit;
use sql_error::stack::contained_async;
use sql_error::{SqlError, code};
use sql_execute::dml::recheck::CommitChecks;
use sql_parser::TwoPhaseAction;
use txn::Transaction;

use super::{ExecuteOptions, Outcome, Session, done, tracking};

/// PostgreSQL's limit for the name of a prepared transaction.
const GID_BYTES_MAX: usize = 199;

/// How many transactions a role prepares on a node between two counts of those in the cluster.
const UNCOUNTED_PREPARES_MAX: usize = 100;

const STORED_ROW_COUNTS: Feature = Feature::v6("row counts of a prepared transaction");

pub(super) async fn run(
    session: &mut Session,
    action: TwoPhaseAction,
    gid: &str,
    options: &ExecuteOptions,
) -> Result<Outcome, SqlError> {
    if action != TwoPhaseAction::Prepare {
        return finish(session, gid, action == TwoPhaseAction::Commit, options).await;
    }

    if !session.open.explicit {
        session.no_transaction();
    }
    if session.open.failed || !session.open.has_several_statements() {
        Box::pin(session.roll_back()).await;
        return done("ROLLBACK");
    }

    if let Err(error) = Box::pin(prepare(session, gid, options)).await {
        Box::pin(session.roll_back()).await;
        return Err(super::conflict::of_whole_transaction(error));
    }
    let abandoned = session.end_open().abandoned;
    session.activity.state.lock().transaction = None;
    session.clear(abandoned);
    session.settle_temporary(None);
    session.release_advisory_locks().await;
    session.audit.log_commit(None);
    session.has_committed_writes = true;
    done("PREPARE TRANSACTION")
}

async fn prepare(session: &mut Session, gid: &str, options: &ExecuteOptions) -> Result<(), SqlError> {
    session.shared.cluster.require(Feature::PREPARED_TRANSACTIONS)?;
    if gid.len() > GID_BYTES_MAX {
        let message = format!("transaction identifier \"{gid}\" is too long");
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
    }

    let mut deadline = session.deadline(options);
    let (entry, advisory_holder) =
        deadline.hold(&options.cancel, contained_async(0, Box::pin(register(session, gid)))).await?;

    let transaction = session.open_handle().transaction.clone();
    session.advisory_locks.fence(&transaction);
    let checks = super::constraints::commit_checks(session);
    for part in advisory_holder.iter().chain([&transaction]) {
        if let Err(error) = part.prepare().await {
            transaction.rollback().await;
            if advisory_holder.is_some() {
                // Releases its locks sooner than the background sweep would.
                let _ = entry.maintain(&session.shared.database).await;
            }
            return Err(CommitChecks::explain(checks.as_deref(), error.into()));
        }
    }
    Ok(())
}

/// The part of PREPARE TRANSACTION that can be canceled. Also returns the holder of the transaction's advisory locks.
async fn register(session: &mut Session, gid: &str) -> Result<(Entry, Option<Arc<Transaction>>), SqlError> {
    let transaction = session.handle().await?.transaction.clone();
    check_preparable(session)?;
    check_role_limit(session).await?;
    session.open.cursors.clear();
    session.before_commit().await?;
    // Deferred triggers may have done anything.
    super::origins::check_preparable(session)?;
    check_preparable(session)?;

    // Writing intents may have to wait for other transactions.
    transaction.end_statements();
    Box::pin(transaction.spill()).await?;

    let xid = sql_execute::assign_transaction_id(&session.running(Arc::from([]))).await? as u32;
    let advisory_holder = session.advisory_locks.detach_from_session()?;
    let mut row_changes = tracking::take_changes(session).tables().to_vec();
    if session.shared.cluster.require(STORED_ROW_COUNTS).is_err() {
        // The estimates assume that it will commit.
        tracking::count_committed(session, &std::mem::take(&mut row_changes));
    }

    let entry = Entry {
        gid: gid.to_owned(),
        xid,
        owner: session.settings.base().user().id,
        database_id: session.settings.base().database_id,
        tables: session.open_handle().pin.locks(),
        record: RecordRef::of(&transaction, gid)?,
        advisory_record: advisory_holder.as_deref().map(|holder| RecordRef::of(holder, gid)).transpose()?,
        row_changes,
    };

    let registered_at = session.shared.manager.register_prepared(&entry).await?;
    if !session.open_handle().pin.covers(registered_at) {
        let message = "restart transaction: its table locks may have been lost";
        return Err(
            SqlError::new(code::SERIALIZATION_FAILURE, message).detail("This node's catalog lease has expired.")
        );
    }
    Ok((entry, advisory_holder))
}

/// Enforces `role_limit.prepared_transactions`. The transactions of every role that the session can become count.
async fn check_role_limit(session: &mut Session) -> Result<(), SqlError> {
    let (share, shared) = (session.share.clone(), session.shared.clone());
    if share.is_superuser || share.uncounted_prepares.fetch_update(Relaxed, Relaxed, |left| left.checked_sub(1)).is_ok()
    {
        return Ok(());
    }

    let entries = prepared::all_entries(&shared.database).await?;
    let catalog = shared.manager.current();
    let roles = catalog.memberships_of(session.activity.user.id, session.activity.database_id);
    let is_own =
        |owner: u32| roles.contains(&owner) || catalog.payer_of(owner).is_some_and(|payer| payer.id == share.role);
    let count = entries.iter().filter(|entry| is_own(entry.owner)).count();

    let left = share.limit(Limit::PreparedTransactions).checked_sub(count + 1);
    let left = left.ok_or_else(|| share.refusal(Limit::PreparedTransactions))?;
    share.uncounted_prepares.store((left / 10).min(UNCOUNTED_PREPARES_MAX), Relaxed);
    Ok(())
}

/// Refuses a transaction with state that cannot outlive its session.
fn check_preparable(session: &Session) -> Result<(), SqlError> {
    let open = &session.open;
    let Some(handle) = &open.handle else { return Ok(()) };
    let catalog = handle.catalog();
    let mut tables = handle.pin.noted().iter().filter_map(|(id, _)| catalog.table(*id));

    let what = if tables.any(|table| catalog.is_temporary(table.schema_id)) {
        "operated on temporary objects"
    } else if handle.ddl.is_some() {
        "executed DDL"
    } else if open.locked.has_strong() {
        "locked a table in a mode stronger than ROW EXCLUSIVE"
    } else if handle.outbox.count() > 0 {
        "executed LISTEN, UNLISTEN, or NOTIFY"
    } else if open.cursors.values().any(|cursor| cursor.options.is_holdable) {
        "created a cursor WITH HOLD"
    } else if handle.transaction.is_historical() {
        "used a historical or imported snapshot"
    } else if handle.transaction.may_have_written(&[kv_types::keys::SYSTEM], &[kv_types::keys::SYSTEM + 1]) {
        "changed jobs, schedules or other system data"
    } else {
        return Ok(());
    };
    Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("cannot PREPARE a transaction that has {what}")))
}

async fn finish(session: &mut Session, gid: &str, commit: bool, options: &ExecuteOptions) -> Result<Outcome, SqlError> {
    let tag = if commit { "COMMIT PREPARED" } else { "ROLLBACK PREPARED" };
    if session.open.has_several_statements() || options.is_in_implicit_block {
        let message = format!("{tag} cannot run inside a transaction block");
        return Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, message));
    }

    let shared = session.shared.clone();
    let find = async {
        // Privileges are checked by the node's catalog.
        shared.manager.ensure_lease().await?;
        prepared::find(&shared.database, gid).await
    };
    let entry = session.deadline(options).hold(&options.cancel, Box::pin(find)).await?;

    let user = session.settings.base().user().id;
    if entry.owner != user && !shared.manager.current().role(user).is_some_and(|role| role.is_superuser) {
        return Err(SqlError::new(code::INSUFFICIENT_PRIVILEGE, "permission denied to finish prepared transaction")
            .hint("Must be superuser or the user that prepared the transaction."));
    }
    if entry.database_id != session.settings.base().database_id {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "prepared transaction belongs to another database")
            .hint("Connect to the database where the transaction was prepared to finish it."));
    }

    Box::pin(entry.finish(&shared.database, commit)).await?;
    session.has_committed_writes = commit;
    if commit {
        tracking::count_committed(session, &entry.row_changes);
    }
    tracking::transaction_ended(
        session,
        if commit { sql_stats::Counter::Commits } else { sql_stats::Counter::Rollbacks },
    );
    done(tag)
}
