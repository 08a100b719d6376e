//! The SQL side of one node.

use std::sync::Arc;

use sql_catalog::peer_message::Signal;
use sql_context::memory::ClientMemory;
use sql_error::SqlError;
use sql_session::{Session, SessionParams, Shared, SqlNodeConfig};

/// The SQL side of one node. Cheap to clone.
#[derive(Clone)]
pub struct SqlNode {
    shared: Arc<Shared>,
}

impl SqlNode {
    /// Starts the SQL side: reads the catalog, creating it in a new cluster, and keeps it current.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub async fn start(config: SqlNodeConfig) -> Result<SqlNode, SqlError> {
        let shared = Shared::start(config).await?;
        Session::sweep_temporary_schemas(&shared);
        Session::serve_flows(&shared);
        Ok(SqlNode { shared })
    }

    /// Hands each statement trace that this node keeps to `exporter`, which must not block.
    pub fn export_traces(&self, exporter: impl Fn(Arc<sql_stats::StatementTrace>) + Send + Sync + 'static) {
        self.shared.resources.stats.traces.export_to(Box::new(exporter));
    }

    /// What a client of the node holds beside its session: what its connection has in hand.
    pub fn client_memory(&self) -> ClientMemory {
        ClientMemory::new(&self.shared.resources.memory)
    }

    /// Bytes that all statements and sessions hold together, beyond what each may anyway.
    pub fn held_bytes(&self) -> usize {
        self.shared.resources.memory.reserved_bytes()
    }

    /// The age of the cluster's last backup, and the state of its schedules.
    pub fn backup_health(&self) -> sql_schedule::BackupHealth {
        self.shared.scheduler.health()
    }

    /// The state of the cluster's slots, subscriptions and changefeeds, a few seconds ago.
    pub fn replication_health(&self) -> sql_session::ReplicationHealth {
        self.shared.replication_health.lock().clone()
    }

    /// The node's job registry.
    pub fn jobs(&self) -> &Arc<sql_jobs::Jobs> {
        &self.shared.jobs
    }

    /// The way to the services of other nodes.
    pub fn peers(&self) -> &sql_peers::Peers {
        &self.shared.resources.peers
    }

    /// How many sessions are open.
    pub fn session_count(&self) -> usize {
        self.shared.sessions.all().len()
    }

    /// Sets who provides this node's files for `SHOW DIAGNOSTICS`.
    pub fn serve_diagnostics(&self, handler: sql_peers::PeerHandler) {
        self.shared.resources.peers.serve(sql_peers::Service::Diagnostics, handler);
    }

    /// The memory that statements and sessions have reserved.
    pub fn reserved_memory_bytes(&self) -> usize {
        self.shared.resources.memory.reserved_bytes()
    }

    /// Cancels the statement that a session of any node runs, if this is its [`Session::cancel_key`].
    ///
    /// # Errors
    /// 58000 when its node does not answer.
    pub async fn cancel(&self, backend_pid: u32, secret: i32) -> Result<(), SqlError> {
        self.shared.resources.peers.signal(backend_pid, Signal::CancelWith(secret)).await.map(drop)
    }

    /// The nodes that answer with other time zone rules than this one: their IDs and versions.
    pub async fn time_zone_mismatches(&self) -> Vec<(u64, String)> {
        let answers = self.shared.resources.peers.time_zone_rules().await.into_iter();
        let known = answers.filter_map(|(node_id, rules)| Some((node_id, rules.ok()?)));
        known.filter(|(_, rules)| !rules.agrees()).map(|(node_id, rules)| (node_id, rules.version)).collect()
    }

    /// Returns once a transaction could begin. Immediate on a healthy node.
    ///
    /// # Errors
    /// The error that a statement would get.
    pub async fn ensure_ready(&self) -> Result<(), SqlError> {
        self.shared.ensure_ready().await
    }

    /// Whether the node is cut off from other regions, but still serves stale reads.
    pub fn serves_only_stale_reads(&self) -> bool {
        self.shared.serves_only_stale_reads()
    }

    /// Returns when a session has called `pg_reload_conf()` since the last return. Cancel safe.
    pub async fn reload_requested(&self) {
        self.shared.resources.reload_requests.notified().await;
    }

    /// Sets the result of `pg_conf_load_time()` to the present.
    pub fn record_reload(&self) {
        if let Ok(now) = self.shared.resources.database.now() {
            self.shared.sessions.update_node(|node| node.loaded_micros = (now.wall_ns / 1_000).cast_signed());
        }
    }

    /// Sets the rows of `pg_hba_file_rules`.
    pub fn set_access_rules(&self, rules: Arc<[sql_context::AccessRule]>) {
        self.shared.sessions.update_node(|node| node.access_rules = rules);
    }

    /// Sets the ID that `pg_control_system()` reports.
    pub fn set_cluster_id(&self, id: u128) {
        self.shared.sessions.update_node(|node| node.cluster_id = id);
    }

    /// The newest catalog that this node knows.
    pub fn catalog(&self) -> Arc<sql_catalog::Catalog> {
        self.shared.catalog()
    }

    /// Cancels whatever the sessions of this node run.
    pub fn cancel_all(&self) {
        self.shared.sessions.all().iter().for_each(|session| session.cancel());
    }

    /// What is kept of the password of a role, if it has one that is still valid.
    pub fn password_of(&self, user: &str) -> Option<sql_schema::password::Verifier> {
        self.shared.password_of(user)
    }

    /// Whether a role is another, or is a member of it.
    pub fn is_member(&self, user: &str, of: &str) -> bool {
        self.shared.is_member(user, of)
    }

    /// Opens a session.
    ///
    /// # Errors
    /// 28000 when the role does not exist, 3D000 when the database does not; 22023 for a setting that does not fit.
    pub async fn open_session(&self, params: SessionParams) -> Result<Session, SqlError> {
        Session::open(self.shared.clone(), params).await
    }
}

impl std::fmt::Debug for SqlNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SqlNode").finish_non_exhaustive()
    }
}
