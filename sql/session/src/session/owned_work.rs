//! A role's schedules, unfinished jobs and grants on external connections, for REASSIGN OWNED, DROP OWNED and DROP ROLE.

use std::sync::Arc;

use sql_backup::Node;
use sql_catalog::{Catalog, EnabledRoles};
use sql_destination::{Connection, Usage};
use sql_error::{SqlError, code};
use sql_jobs::JobStatus;
use sql_schedule::Definition;
use sql_schema::OwnedWork;
use txn::Transaction;

/// Applies an action to the schedules and jobs of some roles, and names those that it applied to.
pub(super) async fn apply(
    node: &Node,
    catalog: &Catalog,
    transaction: &Arc<Transaction>,
    actor: &EnabledRoles,
    roles: &[u32],
    action: OwnedWork,
) -> Result<Vec<String>, SqlError> {
    let node = &Node { destinations: node.destinations.within(transaction, actor), ..node.clone() };
    let mut names = apply_to_schedules(node, catalog, transaction, roles, action).await?;

    // Outside the transaction, which would otherwise conflict with the checkpoints of every job.
    for job in sql_jobs::list(&node.database, false).await? {
        // A schema change evaluates its owner's expressions, which must not gain another role's privileges.
        let is_movable =
            [sql_backup::JOB_KIND, sql_restore::JOB_KIND, sql_restore::TRIAL_KIND].contains(&job.kind.as_str());
        if !roles.contains(&job.owner) || !(is_movable || action == OwnedWork::List) {
            continue;
        }

        let job = sql_jobs::lock(transaction, job.id).await?;
        let needs_owner = matches!(job.status, JobStatus::Running | JobStatus::PauseRequested | JobStatus::Paused);
        if needs_owner && roles.contains(&job.owner) {
            let name = format!("job {}", job.id);
            let has_applied = match action {
                OwnedWork::List => true,
                OwnedWork::Reassign { to } => sql_jobs::set_owner(transaction, job, to).await.map(|()| true)?,
                OwnedWork::Drop { .. } => sql_jobs::cancel(transaction, job).await?,
            };
            names.extend(has_applied.then_some(name));
        }
    }

    match action {
        OwnedWork::List => {
            let granted = granted_connections(node, roles).await?;
            let grants = granted.iter().map(|name| format!("privileges for external connection {name}"));
            names = names.iter().map(|name| format!("owner of {name}")).chain(grants).collect();
        }
        OwnedWork::Drop { .. } if actor.is_superuser => revoke_connections(node, transaction, roles).await?,
        _ => {}
    }
    Ok(names)
}

async fn granted_connections(node: &Node, roles: &[u32]) -> Result<Vec<String>, SqlError> {
    let mut connections = node.destinations.connections().await?;
    connections.retain(|connection| roles.iter().any(|role| connection.grantees.contains(role)));
    Ok(connections.into_iter().map(|connection| connection.name).collect())
}

async fn revoke_connections(node: &Node, transaction: &Transaction, roles: &[u32]) -> Result<(), SqlError> {
    for name in granted_connections(node, roles).await? {
        if let Some(mut connection) = Connection::lock(transaction, &name).await? {
            connection.grantees.retain(|grantee| !roles.contains(grantee));
            connection.write(transaction).await?;
        }
    }
    Ok(())
}

async fn apply_to_schedules(
    node: &Node,
    catalog: &Catalog,
    transaction: &Transaction,
    roles: &[u32],
    action: OwnedWork,
) -> Result<Vec<String>, SqlError> {
    let committed = node.manager.current();
    if action == OwnedWork::List {
        sql_schedule::freeze_owners(transaction).await?;
    }

    let mut names = Vec::new();
    for listed in sql_schedule::list(transaction).await? {
        if !roles.contains(&listed.definition.owner) {
            continue;
        }
        let Some(schedule) = sql_schedule::lock(transaction, listed.id).await? else { continue };

        match action {
            OwnedWork::List => {}
            OwnedWork::Reassign { to } => {
                if !may_run(node, &catalog.enabled_roles(to, 0), &schedule.definition).await? {
                    continue;
                }
                sql_schedule::set_owner(transaction, schedule, to).await?;
                // Otherwise this transaction has created the role.
                if committed.role(to).is_some() {
                    require_role(node, to).await?;
                }
            }
            OwnedWork::Drop { database_id } => {
                let database = catalog.database_by_id(database_id);
                if !database.is_some_and(|database| schedule.definition.scope.is_within(&database.name)) {
                    continue;
                }
                sql_schedule::remove(transaction, schedule.id).await?;
            }
        }
        names.push(format!("schedule {}", listed.definition.label));
    }
    Ok(names)
}

/// Whether a role may write a schedule's kind of backup. Its tables are reassigned separately in each database.
async fn may_run(node: &Node, roles: &EnabledRoles, definition: &Definition) -> Result<bool, SqlError> {
    match node.destinations.authorize(roles, &definition.collection, Usage::Write).await {
        Ok(()) => Ok(roles.is_superuser || !definition.scope.is_cluster()),
        Err(error) if matches!(error.code, code::INSUFFICIENT_PRIVILEGE | code::UNDEFINED_OBJECT) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Checks that a role was not dropped while the transaction waited to give it a schedule.
pub(super) async fn require_role(node: &Node, role: u32) -> Result<(), SqlError> {
    node.manager.refresh().await?;
    if node.manager.current().role(role).is_none() {
        return Err(SqlError::new(code::UNDEFINED_OBJECT, format!("role {role} was concurrently dropped")));
    }
    Ok(())
}
