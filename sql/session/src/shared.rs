//! What all sessions of a node share.

mod destinations;
mod garbage;
mod job_cluster;
mod protection;
mod replication_health;
mod session_view;
mod slot_cluster;
mod statistics;
mod vector_upkeep;

pub use replication_health::{ReplicationHealth, SlotHealth, StreamHealth};
pub(crate) use session_view::view_of;

use std::sync::Arc;
use std::time::Duration;

use sql_catalog::{CatalogManager, CatalogSettings};
use sql_context::activity::{Activity, Sessions};
use sql_context::names::TEMPORARY_SCHEMA_PREFIX;
use sql_context::{RowIds, User};
use sql_coordination::NodeSequences;
use sql_destination::{MemoryStore, Root};
use sql_error::SqlError;
use sql_execute::{ColumnCacheSize, Resources};
use sql_jobs::Jobs;
use sql_peers::Peers;
use sql_schema::cluster::ClusterView;
use sql_schema::password::Verifier;

use crate::connection_limits::{ConnectionLimits, ConnectionSlots};
use crate::contention_queue::ContentionQueues;
use crate::notifications::Notifications;
use crate::plan_cache::PlanCache;

/// What the SQL side of a node is made of.
pub struct SqlNodeConfig {
    /// Where transactions begin.
    pub database: txn::Database,
    /// The cluster.
    pub cluster: Arc<dyn ClusterView>,
    /// This node.
    pub node_id: u64,
    /// Where tasks run.
    pub tasks: clock::Tasks,
    /// Where queries are planned and run, apart from what serves clients.
    pub query_tasks: clock::Tasks,
    /// Randomness.
    pub random: clock::Random,
    /// Numbers.
    pub settings: SqlSettings,
}

/// The numbers of the SQL layer.
#[derive(Clone, Debug)]
pub struct SqlSettings {
    /// How long a node's lease on the catalog lasts.
    pub catalog_lease_ms: u64,
    /// How often a node looks for a newer catalog.
    pub catalog_poll_ms: u64,
    /// How often it is looked whether the time of a dropped table or index is over, for temporary tables whose session is gone, and for
    /// statistics that are new or due.
    pub dropped_poll_ms: u64,
    /// How long a statement waits for the range that holds the catalog.
    pub ddl_wait_ms: u64,
    /// Bytes that statements and sessions may hold together, beyond what each may anyway.
    pub query_memory_bytes: usize,
    /// The memory of the whole node, from which the default limits of roles follow.
    pub node_memory_bytes: usize,
    /// The limit on the temporary files of all queries together.
    pub temp_file_bytes: u64,
    /// The room for the columns that large scans leave for the next ones.
    pub column_cache: ColumnCacheSize,
    /// Values of a sequence a node takes at a time.
    pub sequence_cache: i64,
    /// How many client sessions the node accepts.
    pub connections: ConnectionLimits,
    /// How often a node that has listeners looks for notifications that it was not told of.
    pub notification_poll_ms: u64,
    /// How long a notification is kept at least, for nodes that cannot read it at once.
    pub notification_retention_ms: u64,
    /// Where the node keeps the files of `nodelocal://` destinations.
    pub external_io: Root,
    /// Connects to publishers.
    pub dialer: Arc<dyn sql_upstream::Dialer>,
    /// Whether the node's store is encrypted. It then encrypts its temporary files, and stores no unencrypted backup.
    pub is_encrypted: bool,
    /// The values of read-only settings that describe the node, such as `port`.
    pub reported: Vec<(&'static str, String)>,
}

impl Default for SqlSettings {
    fn default() -> Self {
        SqlSettings {
            catalog_lease_ms: 6_000,
            catalog_poll_ms: 200,
            dropped_poll_ms: 5_000,
            ddl_wait_ms: 10_000,
            query_memory_bytes: 256 << 20,
            node_memory_bytes: 4 << 30,
            temp_file_bytes: 8 << 30,
            column_cache: ColumnCacheSize { memory_bytes: 128 << 20, file: None },
            sequence_cache: 32,
            connections: ConnectionLimits::default(),
            notification_poll_ms: 1_000,
            notification_retention_ms: 600_000,
            external_io: Root::Memory(MemoryStore::default()),
            dialer: Arc::new(sql_upstream::OfflineDialer),
            is_encrypted: false,
            reported: Vec::new(),
        }
    }
}

/// What all sessions of a node share.
pub struct Shared {
    /// What statements run with.
    pub resources: Arc<Resources>,
    /// The job registry.
    pub jobs: Arc<Jobs>,
    /// The services that backups and restores use.
    pub backups: Arc<sql_backup::Node>,
    /// Runs backup schedules.
    pub scheduler: Arc<sql_schedule::Scheduler>,
    /// The replication slots and their log.
    pub slots: Arc<sql_slots::Slots>,
    /// The state of slots, subscriptions and changefeeds at the last poll.
    pub replication_health: parking_lot::Mutex<ReplicationHealth>,
    /// Those that are open.
    pub sessions: Arc<Sessions>,
    pub(crate) dialer: Arc<dyn sql_upstream::Dialer>,
    pub(crate) connection_slots: Arc<ConnectionSlots>,
    /// See [`SqlSettings::reported`].
    pub(crate) reported_settings: Vec<(&'static str, String)>,
    pub(crate) database: txn::Database,
    pub(crate) cluster: Arc<dyn ClusterView>,
    /// The `region` tier of the node's locality.
    pub(crate) region: Option<Arc<str>>,
    pub(crate) manager: Arc<CatalogManager>,
    pub(crate) tasks: clock::Tasks,
    pub(crate) random: clock::Random,
    pub(crate) plans: PlanCache,
    pub(crate) row_ids: Arc<RowIds>,
    pub(crate) uuid_clock: Arc<sql_context::AscendingClock>,
    pub(crate) large_object_ids: sql_catalog::large_objects::LargeObjectIds,
    pub(crate) sequences: Arc<NodeSequences>,
    pub(crate) notifications: Arc<Notifications>,
    pub(crate) contention_queues: Arc<ContentionQueues>,
    /// How often it is looked for what nobody needs any more.
    pub(crate) sweep_interval: Duration,
    /// Where the secrets for cancelling come from.
    secrets: clock::Random,
}

impl Shared {
    /// Reads the catalog, creating it in a new cluster, and keeps it current.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub async fn start(config: SqlNodeConfig) -> Result<Arc<Shared>, SqlError> {
        let SqlNodeConfig { database, cluster, node_id, tasks, query_tasks, random, settings } = config;
        let SqlSettings { catalog_lease_ms, catalog_poll_ms, ddl_wait_ms, .. } = settings;
        let timing = CatalogSettings { catalog_lease_ms, catalog_poll_ms, ddl_wait_ms };
        let manager = CatalogManager::start(database.clone(), node_id, &tasks, timing).await?;
        let row_ids = Arc::new(RowIds::new(node_id, database.now()?.wall_ns));
        let clock = database.clone();
        let uuid_clock = Arc::new(sql_context::AscendingClock::new(move || Ok(clock.now()?.wall_ns)));
        let sessions = Arc::new(Sessions::new((database.now()?.wall_ns / 1_000) as i64));
        let peers = Peers::start(node_id, cluster.clone(), sessions.clone(), manager.clone(), tasks.clone());
        let destinations = destinations::start(node_id, &settings, &peers, cluster.clone(), tasks.clone());
        let poll_interval = Duration::from_millis(settings.notification_poll_ms);
        let retention = Duration::from_millis(settings.notification_retention_ms);
        let resources = Resources::new(
            database.clone(),
            peers.clone(),
            tasks.clone(),
            query_tasks,
            settings.query_memory_bytes,
            settings.node_memory_bytes,
            &settings.column_cache,
            sql_execute::TempFileOptions { bytes_max: settings.temp_file_bytes, is_encrypted: settings.is_encrypted },
        )?;
        let job_cluster = job_cluster::Adapter::new(&cluster, &database, &manager, &peers, &sessions);
        let backups = Arc::new(sql_backup::Node {
            database: database.clone(),
            cluster: cluster.clone(),
            manager: manager.clone(),
            jobs: Jobs::new(database.clone(), Arc::new(job_cluster)),
            buffers: sql_backup::Buffers::new(&resources.memory),
            resources: Arc::new(resources),
            destinations: sql_destination::Resolver::new(destinations, database.clone()),
            random: random.clone(),
        });
        let shared = Arc::new(Shared {
            plans: PlanCache::default(),
            reported_settings: settings.reported,
            dialer: settings.dialer,
            sequences: Arc::new(NodeSequences::new(
                database.clone(),
                manager.clone(),
                peers.clone(),
                settings.sequence_cache,
            )),
            notifications: Notifications::new(database.clone(), peers.clone(), poll_interval, retention),
            resources: backups.resources.clone(),
            jobs: backups.jobs.clone(),
            contention_queues: Arc::default(),
            replication_health: Default::default(),
            row_ids,
            uuid_clock,
            large_object_ids: Default::default(),
            scheduler: sql_schedule::Scheduler::start(&backups),
            slots: slot_cluster::start(&backups),
            backups,
            region: region_of(&*cluster, node_id),
            database,
            cluster,
            manager,
            tasks,
            secrets: random.fork("cancel"),
            random,
            sweep_interval: Duration::from_millis(settings.dropped_poll_ms),
            sessions,
            connection_slots: ConnectionSlots::new(settings.connections),
        });
        Shared::start_background_work(&shared);
        Ok(shared)
    }

    fn start_background_work(shared: &Arc<Shared>) {
        let detached = Shared::detached_sessions(Arc::downgrade(shared));
        shared.tasks.spawn("migrate definitions", sql_schema::start_migration(&shared.schema_node(), detached.clone()));
        if let Some(task) = sql_schema::add_template1(&shared.schema_node()) {
            shared.tasks.spawn("add template1", task);
        }
        sql_changefeed::register(&shared.backups, &shared.slots, detached.clone());
        sql_restore::register(&shared.backups, detached.clone(), shared.sessions.clone());
        sql_schema::register_schema_changes(&shared.schema_node(), detached, shared.sessions.clone());
        sql_backup::register(&shared.backups, sql_restore::plan_trials);
        sql_subscribe::register(&shared.jobs, Shared::subscription_host(Arc::downgrade(shared)));
        sql_housekeeping::register(&shared.jobs, &shared.scheduler, &Shared::housekeeping_host(Arc::downgrade(shared)));
        protection::start(shared);
        garbage::start(shared);
        replication_health::start(shared);
        statistics::start(shared);
        vector_upkeep::start(shared);
    }

    /// The services that schema changes use.
    pub(crate) fn schema_node(&self) -> sql_schema::Node {
        sql_schema::Node {
            database: self.database.clone(),
            cluster: self.cluster.clone(),
            manager: self.manager.clone(),
            jobs: self.jobs.clone(),
            sequences: self.sequences.clone(),
            dialer: self.dialer.clone(),
            resources: self.resources.clone(),
        }
    }

    /// What is kept of the password of a role, if it has one that is still valid.
    pub fn password_of(&self, user: &str) -> Option<Verifier> {
        let (catalog, now) = (self.manager.current(), self.database.now().ok());
        let is_valid = |until: i64| now.is_some_and(|now| (now.wall_ns / 1_000) as i64 <= until);
        let role = catalog.role_named(user).ok().filter(|role| role.valid_until.is_none_or(is_valid))?;
        Verifier::parse(role.password.as_ref()?)
    }

    /// Returns once the node has the catalog lease that every transaction needs.
    ///
    /// # Errors
    /// The error that a statement would get.
    pub async fn ensure_ready(&self) -> Result<(), SqlError> {
        self.manager.ensure_lease().await
    }

    /// Whether the node is cut off from other regions, but still serves stale reads.
    pub fn serves_only_stale_reads(&self) -> bool {
        self.manager.cut_off().is_some_and(|cut_off| cut_off.is_serving)
    }

    /// The newest catalog that this node knows.
    pub fn catalog(&self) -> Arc<sql_catalog::Catalog> {
        self.manager.current()
    }

    /// Whether a role is another, or is a member of it, however indirectly.
    pub fn is_member(&self, user: &str, of: &str) -> bool {
        let catalog = self.manager.current();
        let both = catalog.role_named(user).ok().zip(catalog.role_named(of).ok());
        both.is_some_and(|(user, of)| catalog.memberships_of(user.id, 0).contains(&of.id))
    }

    /// Enters a session among those of the node.
    pub(crate) fn new_activity(&self, user: User, database_id: u32) -> Result<Arc<Activity>, SqlError> {
        Activity::open(&self.sessions, self.database.gateway(), self.secrets.next_u64() as i32, user, database_id)
    }

    /// The name of the schema for the temporary objects of this node's session of that ID.
    pub(crate) fn temporary_schema(&self, session: u64) -> String {
        let (node, incarnation) = self.manager.holder();
        format!("{TEMPORARY_SCHEMA_PREFIX}{node}_{incarnation}_{session}")
    }

    /// Whether a schema is the temporary one of a session that is certain to be gone: one of this node, or of one that has left the
    /// cluster for good. A node that is only silent may still have its sessions.
    pub(crate) fn is_orphaned(&self, schema: &str) -> bool {
        let numbers = schema.strip_prefix(TEMPORARY_SCHEMA_PREFIX).into_iter().flat_map(|rest| rest.split('_'));
        let [node, incarnation, session] = numbers.flat_map(str::parse).collect::<Vec<u64>>()[..] else { return false };
        match self.manager.holder() {
            (own, life) if own == node => incarnation != life || !self.sessions.is_open(session),
            _ => self.cluster.nodes().iter().any(|other| other.node_id == node && other.membership == "decommissioned"),
        }
    }
}

fn region_of(cluster: &dyn ClusterView, node_id: u64) -> Option<Arc<str>> {
    cluster.nodes().iter().find(|node| node.node_id == node_id)?.region().map(Arc::from)
}
