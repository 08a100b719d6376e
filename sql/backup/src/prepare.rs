//! Checks a request for a backup and makes its job, for a statement or a schedule.

use bytes::Bytes;
use futures::future::BoxFuture;
use kv_types::keys;
use kv_types::version::{ClusterVersion, Feature};
use sql_error::{SqlError, code};
use sql_jobs::{JobId, NewJob};
use txn::{LockStrength, Span, Timestamp, Transaction, TxnOptions};

use crate::chain::{Chain, note_damage};
use crate::collection::{full_name, incremental_name};
use crate::job::JOB_KIND;
use crate::job::state::BackupPayload;
use crate::manifest::Manifest;
use crate::node::Node;
use crate::pager::format_time;
use crate::plan::plan;
use crate::revisions::system_spans;
use crate::scope::Scope;
use crate::selection::Selection;
use crate::store::Access;

/// Holds random bytes from the cluster's first backup on. No backup includes it.
pub(crate) const CLUSTER_ID_KEY: &[u8] = b"\x03q\x7fi";

const VERIFY_RESTORE: Feature = Feature::v6("the option verify_restore");

/// A backup to be taken.
pub struct Request {
    /// Its targets.
    pub scope: Scope,
    /// The URL of its collection.
    pub collection: String,
    /// For an incremental backup, the subdirectory of the full one or [`LATEST`](crate::LATEST).
    pub append_to: Option<String>,
    /// Its timestamp; the present by default.
    pub as_of: Option<Timestamp>,
    /// The option `revision_history`.
    pub has_history: bool,
    /// The option `verify_restore`.
    pub verifies_restore: bool,
    /// The option `encryption_passphrase`.
    pub passphrase: Option<String>,
    /// The OID of the role whose privileges it needs.
    pub owner: u32,
    /// The job's description. REQUIRES: it has no secrets.
    pub description: String,
}

/// A checked request. Nothing has been written to the destination.
pub struct Prepared {
    /// The directory of its full backup, as SHOW BACKUPS lists it.
    pub subdirectory: String,
    /// The timestamp of the backup that it continues; `MIN` for a full backup.
    pub start: Timestamp,
    /// Its timestamp.
    pub end: Timestamp,
    /// The spans that it reads.
    pub spans: Vec<Span>,
    /// The names of its tables whose placement forbids some nodes.
    pub confined_tables: Vec<String>,
    job: NewJob,
    protected_since: Timestamp,
}

impl Prepared {
    /// Creates the job and its protected timestamp, if the transaction commits.
    ///
    /// # Errors
    /// As any write.
    pub async fn create(&self, node: &Node, transaction: &Transaction) -> Result<JobId, SqlError> {
        let id = node.jobs.create(transaction, self.job.clone()).await?;
        node.jobs.protect_from_creation(transaction, id, self.spans.clone(), self.protected_since).await?;
        Ok(id)
    }
}

/// Checks the targets, the privileges, the destination and the backup to be continued.
///
/// # Errors
/// 42501 for a missing privilege, or an unencrypted backup to this node if its store is encrypted; 22023 or 55000 if the
/// chain cannot be continued; those of the destination.
pub fn prepare(node: &Node, request: Request) -> BoxFuture<'_, Result<Prepared, SqlError>> {
    Box::pin(async move {
        node.cluster.require(Feature::BACKUP)?;
        let catalog = node.manager.current();
        let roles = catalog.enabled_roles(request.owner, 0);
        if request.scope.is_cluster() {
            roles.require_superuser("back up the cluster")?;
        }
        node.destinations.authorize(&roles, &request.collection, sql_destination::Usage::Write).await?;
        if request.passphrase.is_none() {
            node.destinations.check_plaintext_allowed(&request.collection).await?;
        }

        let (mut payload, parent) = locate(node, &request).await?;
        let (manifest, selection) = plan_permitted(node, &payload, parent.as_ref(), request.owner).await?;
        if request.verifies_restore {
            node.cluster.require(VERIFY_RESTORE)?;
            node.destinations.authorize(&roles, &request.collection, sql_destination::Usage::Read).await?;
            crate::privileges::authorize_trial(&catalog, &selection, request.owner)?;
        }

        // The job must not reach further back, to tables that were not authorized.
        payload.history_start = manifest.history_start.map(|start| (start.wall_ns, start.logical));
        payload.lacks_large_objects = manifest.lacks_large_objects;

        let mut tables = Vec::from_iter(manifest.spans.iter().map(|span| span.table_id));
        tables.dedup();
        let confined = tables.iter().filter_map(|id| catalog.table(*id)).filter(|table| catalog.is_confined(table));

        Ok(Prepared {
            subdirectory: payload.access.subdirectory.clone(),
            start: manifest.start,
            end: manifest.end,
            spans: [system_spans(), table_spans(&request.scope, &tables)].concat(),
            confined_tables: confined.map(|table| table.name.clone()).collect(),
            protected_since: parent.map_or(manifest.covered_since(), |parent| parent.end),
            job: NewJob {
                kind: JOB_KIND,
                description: request.description,
                owner: request.owner,
                payload: serde_json::to_value(&payload).map_err(SqlError::internal)?,
                ..NewJob::default()
            },
        })
    })
}

/// Plans the backup with as much history as the role may read.
async fn plan_permitted(
    node: &Node,
    payload: &BackupPayload,
    parent: Option<&Manifest>,
    role: u32,
) -> Result<(Manifest, Selection), SqlError> {
    let mut manifest = payload.empty_manifest(parent);
    if let Some(parent) = parent {
        check_parent(&manifest, parent, &payload.access.subdirectory)?;
    }
    let mut selection = plan(&node.database, &mut manifest, parent).await?;
    let large_objects = crate::privileges::authorize(&node.manager, &selection, manifest.end, role).await?;

    let is_exempt = |id: u32| large_objects.has_table(id);
    let permitted = crate::hidden_history::permitted_start(node, &selection, &manifest, role, is_exempt).await?;
    if let Some(start) = permitted.max(large_objects.permitted_start(node, &manifest).await?) {
        manifest = payload.empty_manifest(parent);
        manifest.raise_history_start(start);
        selection = plan(&node.database, &mut manifest, parent).await?;
    }

    manifest.lacks_large_objects = !large_objects.omissions(node, &manifest).await?.files.is_empty();
    Ok((manifest, selection))
}

/// Finds the parent, and chooses the timestamp and the directory.
async fn locate(node: &Node, request: &Request) -> Result<(BackupPayload, Option<Manifest>), SqlError> {
    let passphrase = request.passphrase.as_deref();
    let cluster_id = cluster_id(node).await?;
    let (mut access, parent) = match &request.append_to {
        Some(subdirectory) => {
            let mut chain = Chain::open(node, &request.collection, subdirectory, passphrase).await?;
            let checked = chain.check_base(node.random.next_u64()).await;
            note_damage(node, &chain.access.subdirectory, checked).await.map_err(|error| match error.code {
                code::DATA_CORRUPTED => error.hint("Take a full backup."),
                _ => error,
            })?;
            (chain.access, chain.layers.pop())
        }
        None => {
            let access = Access::create(node, &request.collection, passphrase).await?;
            // Reports a wrong URL or credential now, even for a detached backup.
            node.destinations.open(&request.collection)?.children("").await?;
            (access, None)
        }
    };

    let end = request.as_of.unwrap_or(node.database.now()?);
    let start = parent.as_ref().map_or(Timestamp::MIN, |parent| parent.end);
    let unique = node.random.next_u64() as u32;
    if parent.is_none() {
        access.subdirectory = full_name(end, unique);
    }

    let payload = BackupPayload {
        access,
        directory: if parent.is_some() { incremental_name(end, unique) } else { String::new() },
        parent: parent.as_ref().map(|parent| parent.directory.clone()),
        cluster_id,
        cluster_version: active_version(node),
        scope: request.scope.clone(),
        end: (end.wall_ns, end.logical),
        history_start: request.has_history.then_some((start.wall_ns, start.logical)),
        verifies_restore: request.verifies_restore,
        lacks_large_objects: false,
    };
    Ok((payload, parent))
}

fn active_version(node: &Node) -> u32 {
    node.cluster.nodes().first().map_or(ClusterVersion::NEWEST.0, |view| view.cluster_version)
}

fn check_parent(manifest: &Manifest, parent: &Manifest, subdirectory: &str) -> Result<(), SqlError> {
    let reason = if parent.cluster_id != manifest.cluster_id {
        "it was taken in another cluster".to_owned()
    } else if parent.scope != manifest.scope {
        format!("it is a backup of {}, not of {}", parent.scope, manifest.scope)
    } else if parent.end.wall_ns / 1_000 >= manifest.end.wall_ns / 1_000 {
        // Directories are ordered by the microsecond in their names.
        format!("it already reaches {}", format_time(parent.end))
    } else {
        return Ok(());
    };

    let message = format!("cannot add an incremental backup to \"{subdirectory}\": {reason}");
    Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message).hint("Take a full backup."))
}

fn table_spans(scope: &Scope, tables: &[u32]) -> Vec<Span> {
    let with_prefix = |prefix: Vec<u8>| Span { end: keys::prefix_end(&prefix), start: prefix.into() };
    match scope.is_cluster() {
        true => vec![with_prefix(vec![keys::TABLE])],
        false => tables.iter().map(|id| with_prefix(keys::table_prefix(u64::from(*id)))).collect(),
    }
}

/// The ID in this cluster's manifests.
///
/// Other clusters use the same OIDs for other tables, so they must not continue this cluster's backups.
pub async fn cluster_id(node: &Node) -> Result<Vec<u8>, SqlError> {
    let transaction = node.database.begin(TxnOptions::default())?;
    if let Some(id) = transaction.get(Bytes::from_static(CLUSTER_ID_KEY), LockStrength::None).await? {
        return Ok(id.to_vec());
    }

    let id = node.random.next_u128().to_be_bytes().to_vec();
    transaction.put(Bytes::from_static(CLUSTER_ID_KEY), id.clone().into()).await?;
    transaction.commit().await?;
    Ok(id)
}
