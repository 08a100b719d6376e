//! The context that one DDL statement runs in.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kv_types::version::Feature;
use sql_catalog::dependency::ObjectAddress;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Catalog, CatalogManager, EnabledRoles, LockMode, Table};
use sql_context::SessionView;
use sql_context::activity::Activity;
use sql_coordination::NodeSequences;
use sql_error::SqlError;
use sql_execute::routines::Routines;
use sql_execute::{Actor, Resources, Running};
use sql_types::Datum;

use crate::cluster::ClusterView;
use crate::host::Host;
use crate::state::DdlState;

/// Older nodes could not evaluate the definition.
pub(crate) const NEW_BUILT_INS: Feature = Feature::v6("storing this function call, operator or constant");

/// PostgreSQL's command tag, such as `CREATE TABLE`.
pub(crate) type CommandTag = String;

/// The node's services that schema changes use.
#[derive(Clone)]
pub struct Node {
    /// Begins transactions.
    pub database: txn::Database,
    /// Ranges, nodes and the cluster version.
    pub cluster: Arc<dyn ClusterView>,
    /// The cached catalog and its lease.
    pub manager: Arc<CatalogManager>,
    /// The job registry.
    pub jobs: Arc<sql_jobs::Jobs>,
    /// Sequence counters.
    pub sequences: Arc<NodeSequences>,
    /// Memory, threads and peers.
    pub resources: Arc<Resources>,
    /// Connects to publishers.
    pub dialer: Arc<dyn sql_upstream::Dialer>,
}

/// The context of one DDL statement.
pub struct Ddl<'a> {
    pub(crate) host: Box<dyn Host + 'a>,
    /// The tables whose row work is deferred until their changes are fully planned.
    pub(crate) planned_tables: BTreeSet<u32>,
    pub(crate) node: Node,
    pub(crate) activity: Arc<Activity>,
    /// The mode in which the statement locks the tables that it changes.
    pub(crate) lock_mode: LockMode,
    /// How the session may be using those tables.
    pub(crate) allowed_use: AllowedUse,
    /// The strongest mode in which it has locked each.
    pub(crate) locked: BTreeMap<u32, LockMode>,
    /// The OID of the role that builds indexes in place of their table's owner.
    pub(crate) index_builder: Option<u32>,
    pub(crate) record: EventRecord,
}

/// What event triggers need to know and a comparison of the catalogs before and after the statement cannot give.
#[derive(Default)]
pub(crate) struct EventRecord {
    /// The statement's command tag, if event triggers may fire for it.
    pub tag: Option<String>,
    /// The object that COMMENT or a common action of ALTER has named.
    pub subject: Option<ObjectAddress>,
    /// The OIDs of the descriptors that it has written, in order.
    pub written: Vec<u32>,
    /// The objects that it was asked to drop.
    pub drop_targets: BTreeSet<ObjectAddress>,
    /// The objects that only CASCADE has dropped.
    pub cascaded: BTreeSet<ObjectAddress>,
    /// The OIDs of the descriptors that it has dropped as parts of another object, which `sql_drop` does not list.
    pub unreported: BTreeSet<u32>,
    /// The defaults and NOT NULL constraints that it has dropped. A replacement has the same address.
    pub replaceable: BTreeSet<ObjectAddress>,
    /// The catalog as it will be after the statement's job.
    pub planned: Option<Arc<Catalog>>,
}

impl<'a> Ddl<'a> {
    /// A context in the transaction of `host`. Waits and warnings are reported to `activity`.
    pub fn new(host: impl Host + 'a, node: Node, activity: Arc<Activity>) -> Self {
        Ddl {
            host: Box::new(host),
            planned_tables: BTreeSet::new(),
            node,
            activity,
            lock_mode: LockMode::AccessExclusive,
            allowed_use: AllowedUse::None,
            locked: BTreeMap::new(),
            index_builder: None,
            record: EventRecord::default(),
        }
    }

    /// The catalog, including the transaction's own changes.
    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        self.host.catalog()
    }

    pub(crate) fn view(&self) -> Arc<SessionView> {
        self.host.view()
    }

    /// The `named_at_version` of an object that is created or renamed now.
    pub(crate) fn naming_version(&self) -> Option<u32> {
        let mut gates = [NEW_BUILT_INS, Feature::RESOLVED_DEFINITIONS].into_iter();
        gates.find(|gate| self.node.cluster.require(*gate).is_ok()).map(|gate| gate.since.0)
    }

    /// The catalog and settings that names are resolved in.
    pub(crate) fn context(&self) -> Context {
        Context { catalog: self.catalog(), session: self.view() }
    }

    pub(crate) fn table_by_id(&self, id: u32) -> Option<Arc<Table>> {
        self.catalog().table(id).cloned()
    }

    /// The IDs of a table's direct partitions.
    pub(crate) fn partitions_of(&self, id: u32) -> Vec<u32> {
        self.catalog().children(id).filter(|child| child.is_partition()).map(|child| child.id).collect()
    }

    /// The roles for the checks that only `strict_privileges` turns on.
    pub(crate) fn strict_roles(&self) -> EnabledRoles {
        if self.host.settings().settings.has_strict_privileges() { self.roles() } else { EnabledRoles::unchecked() }
    }

    /// The roles whose privileges the statement has.
    pub(crate) fn roles(&self) -> EnabledRoles {
        self.catalog().enabled_in(self.host.settings())
    }

    /// The transaction's schema changes. REQUIRES: [`Ddl::begin_ddl`].
    pub(crate) fn state(&mut self) -> Result<&mut DdlState, SqlError> {
        self.host.state().ok_or_else(|| SqlError::internal("the transaction has not begun DDL"))
    }

    pub(crate) fn notice(&mut self, message: impl Into<String>) {
        self.host.notice(SqlError::new("00000", message));
    }

    pub(crate) fn warning(&mut self, warning: SqlError) {
        self.host.warning(warning);
    }

    pub(crate) fn running(&self, params: Arc<[Datum]>) -> Running {
        self.host.running(params)
    }

    /// The context for stored expressions. Unlike that of [`Ddl::running`], it can call routines.
    pub(crate) fn running_as(&self, actor: Actor<'_>) -> Result<Running, SqlError> {
        let running = Running { routines: Some(Arc::default()), ..self.running(Arc::from([])) };
        Ok(actor.context(&running)?.into_owned())
    }

    /// [`Host::serve`] for work that has a result.
    pub(crate) async fn serve<T: Send>(
        &mut self,
        routines: Option<Arc<Routines>>,
        tables: &[u32],
        work: impl Future<Output = Result<T, SqlError>> + Send,
    ) -> Result<T, SqlError> {
        let mut result = None;
        let work = async { work.await.map(|value| result = Some(value)) };
        self.host.serve(routines, tables, Box::pin(work)).await?;
        Ok(result.expect("the host succeeds only if the work has finished"))
    }
}

/// The result of a statement that succeeded.
pub(crate) fn done(tag: impl Into<String>) -> Result<CommandTag, SqlError> {
    Ok(tag.into())
}

/// How the session itself may be using a table that its statement changes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AllowedUse {
    None,
    /// The statement leaves the table's name, rows, columns and existing triggers alone.
    PendingEvents,
    /// It also leaves the indexes alone.
    PendingEventsAndQueries,
}
