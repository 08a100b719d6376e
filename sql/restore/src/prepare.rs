//! Checks a RESTORE statement and makes its job.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::BoxFuture;
use kv_types::version::{ClusterVersion, Feature};
use sql_backup::{Chain, Node, Options, ReadLease};
use sql_context::SessionView;
use sql_context::names::truncated;
use sql_error::{SqlError, code};
use sql_jobs::NewJob;
use sql_parser::BackupTargets;
use txn::Timestamp;

use crate::job::JOB_KIND;
use crate::job::state::RestorePayload;
use crate::plan::{Plan, placement, publications};
use crate::request::{FLAGS, RestoreRequest, SKIP_LOCALITIES, Selection};
use crate::select::select;
use crate::surroundings;

/// This setting fits a cluster's number of nodes, not its data. A single node's value would remove all redundancy.
const KEPT_SETTING: &str = "cluster.replication_factor";

/// The options that decide what a RESTORE creates.
pub struct RestoreOptions {
    new_name: Option<String>,
    into_database: Option<String>,
    flags: BTreeSet<String>,
}

impl RestoreOptions {
    /// Takes them from a statement's options.
    ///
    /// # Errors
    /// 22023 for an invalid value, or an option that does not fit the targets.
    pub fn take(options: &mut Options, targets: &BackupTargets) -> Result<Self, SqlError> {
        let mut name = |option: &str, applies: bool, statement: &str| match options.text(option)? {
            Some(_) if !applies => Err(invalid(format!("option \"{option}\" applies only to {statement}"))),
            name => Ok(name.map(|name| truncated(&name).to_owned())),
        };
        let has_tables = matches!(targets, BackupTargets::Tables(_));
        let database_name = name("new_db_name", matches!(targets, BackupTargets::Databases(_)), "RESTORE DATABASE")?;
        let table_name = name("new_table_name", has_tables, "RESTORE TABLE")?;
        let into_database = name("into_db", has_tables, "RESTORE TABLE")?;

        let mut flags = BTreeSet::new();
        for flag in FLAGS {
            flags.extend(options.flag(flag)?.then(|| flag.to_owned()));
        }
        Ok(RestoreOptions { new_name: database_name.or(table_name), into_database, flags })
    }
}

/// Returns the job of a restore, without a description, and a notice for each difference from the backup.
///
/// # Errors
/// 42501 for a missing privilege, 42704 for a missing dependency, and those of a name that is unknown or taken.
pub fn prepare<'a>(
    node: &'a Node,
    session: &'a SessionView,
    chain: Chain,
    targets: &'a BackupTargets,
    as_of: Option<Timestamp>,
    options: RestoreOptions,
) -> BoxFuture<'a, Result<(NewJob, Vec<String>), SqlError>> {
    Box::pin(async move {
        // Older nodes would misread the descriptors and rows of a newer backup.
        let version = chain.layers.iter().map(|layer| layer.cluster_version).max().unwrap_or_default();
        node.cluster.require(Feature { name: "restoring this backup", since: ClusterVersion(version) })?;

        let snapshot = Arc::new(chain.snapshot(as_of)?);
        let RestoreOptions { new_name, into_database, flags } = options;
        let selection = select(&snapshot, targets, session)?;
        if new_name.is_some()
            && matches!(&selection, Selection::Databases(ids) | Selection::Relations(ids) if ids.len() > 1)
        {
            return Err(invalid("a new name can be given to only one database or table".to_owned()));
        }

        let is_cluster = selection == Selection::Cluster;
        let settings = snapshot.settings.iter().filter(|(name, _)| is_cluster && name != KEPT_SETTING);
        let settings = Vec::from_iter(settings.cloned());
        let mut request = RestoreRequest {
            selection,
            new_name,
            into_database,
            flags,
            role: session.user().id,
            connections: None,
            roles: BTreeMap::new(),
        };
        request.connections = surroundings::connections(node, &chain, &snapshot, &request).await?;
        let source = request.source(&snapshot);
        let mut payload = RestorePayload {
            access: chain.access,
            timestamp: (snapshot.timestamp.wall_ns, snapshot.timestamp.logical),
            first_id: node.manager.allocate_ids(Plan::id_count(&source, &request.selection)).await?,
            request,
            indexes: Vec::new(),
            settings,
        };

        node.manager.refresh().await?;
        let mut plan = payload.plan(node, &snapshot, node.manager.current()).await?;
        payload.check_limits(node, &plan, &node.manager.current())?;
        let named_zones = Vec::from_iter(snapshot.zones.iter().filter(|_| is_cluster).map(|(_, zone)| zone));
        placement::check_cluster(
            &*node.cluster,
            &plan.descriptors,
            &named_zones,
            !payload.request.has(SKIP_LOCALITIES),
        )?;

        if let Some(connections) = &mut payload.request.connections {
            surroundings::check_sequences(node, &snapshot, &plan).await?;
            connections.stale_checksum = plan.staleness.checksum;
            connections.left_out = plan.links.left_out.len();
            let notices = surroundings::attach_notices(source, &plan, session);
            plan.notices.extend(notices);
        }

        let mut notices = crate::job::sequence_notices(&snapshot, &plan);
        notices.extend(plan.large_object_notice(&snapshot));
        plan.notices.extend(notices);
        let restored = plan.tables.iter().map(|table| table.new.descriptor());
        publications::warnings(&plan.catalog, restored).into_iter().for_each(|warning| session.activity.warn(warning));

        // The job may be paused before it starts.
        let lease = ReadLease::new(node, &payload.access, payload.first_id).await?;
        if let Err(error) = lease.renew().await {
            plan.notices
                .push(format!("a schedule in another cluster could delete this backup meanwhile: {}", error.message));
        }

        if !is_cluster {
            payload.request.roles.clone_from(&plan.ids.roles);
        }
        payload.indexes = plan.indexes();
        let payload = serde_json::to_value(&payload).map_err(SqlError::internal)?;
        Ok((NewJob { kind: JOB_KIND, owner: session.user().id, payload, ..NewJob::default() }, plan.notices))
    })
}

fn invalid(message: String) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, message)
}
