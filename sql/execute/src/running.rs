//! What a statement runs in: handed down to whatever executes it, cheap to clone into streams.

use std::borrow::Cow;
use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::tree::{EvalContext, Expr, Supplier};
use sql_catalog::{Catalog, LockMode, PinId, SequenceDescriptor, Table};
use sql_context::SessionView;
use sql_context::apart::Apart;
use sql_context::memory::{ClientMemory, Pool};
use sql_context::share::Shares;
use sql_coordination::{AdvisoryLocks, SessionSequences, TransactionIds};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_peers::Peers;
use sql_stats::NodeStats;
use sql_types::{Datum, JsonbForm, PgType};
use tokio::sync::{Notify, Semaphore};
use txn::Transaction;

use crate::KeptRows;
use crate::column_cache::{ColumnCache, ColumnCacheSize};
use crate::cursor_position::CursorPosition;
use crate::deferred::{Check, DeferredChecks, Subject};
use crate::engine::Engine;
use crate::external_sort::ExternalSort;
use crate::outbox::{Message, Outbox, Request};
use crate::profile::Profile;
use crate::routines::{Invocation, Routines, check_fields};
use crate::spill::{SpillSpace, TempFileOptions};
use crate::step_rows::{StepRows, TransitionRows};
use crate::vector_state::{cache, queue};

/// A node has so many workers at most, and one for so many bytes that statements may hold: a worker's pages are not counted there.
const WORKERS_MAX: usize = 32;
const BYTES_A_WORKER: usize = 32 << 20;

/// The cache of vector indexes may take this part of a node's memory.
const VECTOR_CACHE_DIVISOR: usize = 16;

/// What the statements of a node share.
pub struct Resources {
    /// Where transactions begin.
    pub database: txn::Database,
    /// Where long work runs.
    pub apart: Apart,
    /// What statements and sessions may hold together.
    pub memory: Arc<Pool>,
    /// The limits and the use of each role.
    pub shares: Arc<Shares>,
    /// The sessions of all nodes.
    pub peers: Arc<Peers>,
    /// Transaction IDs and their snapshots.
    pub(crate) transaction_ids: Arc<TransactionIds>,
    /// Records changes for logical replication.
    pub recorder: sql_changes::Recorder,
    /// Where work runs that outlives its statement.
    pub tasks: clock::Tasks,
    /// The node's cumulative statistics.
    pub stats: Arc<NodeStats>,
    /// Notified by `pg_reload_conf()`.
    pub reload_requests: Notify,
    pub(crate) child_searches: sql_plan::foreign_key::ChildSearches,
    pub(crate) engine: Engine,
    pub(crate) columns: ColumnCache,
    pub(crate) vectors: cache::Cache,
    /// The upkeep that vector indexes need.
    pub vector_upkeep: Arc<queue::Queue>,
    pub(crate) system_rows: sql_pg_catalog::RowCache,
    /// A permit for each worker of a parallel scan, join or aggregate.
    pub(crate) workers: Arc<Semaphore>,
}

impl Resources {
    /// With threads from `query_tasks`, and so much memory for statements.
    ///
    /// # Errors
    /// When DataFusion cannot be set up.
    pub fn new(
        database: txn::Database,
        peers: Arc<Peers>,
        tasks: clock::Tasks,
        query_tasks: clock::Tasks,
        memory_bytes: usize,
        node_memory_bytes: usize,
        column_cache: &ColumnCacheSize,
        temp_files: TempFileOptions,
    ) -> Result<Self, SqlError> {
        let memory = Pool::new(memory_bytes);
        let engine = Engine::new(SpillSpace::new(memory.clone(), temp_files))?;
        let apart = Apart::new(query_tasks).with_pool(&memory);
        let stats = Arc::new(NodeStats::new((database.now()?.wall_ns / 1_000).cast_signed()));
        peers.serve_statistics(stats.clone(), database.clone(), apart.clone());
        Ok(Resources {
            transaction_ids: TransactionIds::start(database.clone(), peers.clone()),
            recorder: sql_changes::Recorder::new(database.clone()),
            database,
            apart,
            stats,
            memory,
            shares: Arc::new(Shares::new(node_memory_bytes, memory_bytes)),
            peers,
            reload_requests: Notify::new(),
            child_searches: sql_plan::foreign_key::ChildSearches::default(),
            engine,
            system_rows: sql_pg_catalog::RowCache::default(),
            columns: ColumnCache::new(column_cache, temp_files.is_encrypted, tasks.clone()),
            vectors: cache::Cache::new(node_memory_bytes / VECTOR_CACHE_DIVISOR),
            vector_upkeep: Arc::default(),
            tasks,
            workers: Arc::new(Semaphore::new(WORKERS_MAX.min(memory_bytes / BYTES_A_WORKER))),
        })
    }
}

/// What a statement runs in.
#[derive(Clone)]
pub struct Running {
    /// Where it reads and writes.
    pub transaction: Arc<Transaction>,
    /// The catalog as the transaction sees it.
    pub catalog: Arc<Catalog>,
    /// The session's settings.
    pub view: Arc<SessionView>,
    /// The values of its parameters, `$1` first.
    pub params: Arc<[Datum]>,
    /// What the session has drawn from sequences.
    pub sequences: Arc<SessionSequences>,
    /// The owner of the transaction's weak locks; `None` away from its gateway.
    pub pin: Option<PinId>,
    /// What its transaction leaves to be checked at the commit.
    pub deferred: Arc<DeferredChecks>,
    /// What its transaction has asked for by LISTEN and NOTIFY.
    pub outbox: Arc<Outbox>,
    /// The session's advisory locks.
    pub advisory_locks: Arc<AdvisoryLocks>,
    /// Where the session's cursors stand.
    pub cursors: Vec<Arc<CursorPosition>>,
    /// Its transaction may change nothing but temporary objects.
    pub is_read_only: bool,
    /// It is no statement of a routine.
    pub is_outermost: bool,
    /// Its transaction is known to have other statements, or it is part of a routine.
    pub is_one_of_several: bool,
    /// It inserts into a table that nobody else can see, and does not read it: see [`crate::dml::bulk_load`].
    pub may_load: bool,
    /// The rows of its shared WITH items, or of its separate source query.
    pub steps: Vec<Arc<StepRows>>,
    /// Collects the statistics of its plans, under EXPLAIN ANALYZE.
    pub profile: Option<Arc<Profile>>,
    /// The transition tables of the trigger whose function it is part of.
    pub transition: Option<Arc<TransitionRows>>,
    /// Who executes the routines that it calls; none unless it calls any.
    pub routines: Option<Arc<Routines>>,
    /// What all statements of the node share.
    pub resources: Arc<Resources>,
    /// What the session holds.
    pub memory: ClientMemory,
    /// How deep the statement nests.
    pub levels: usize,
}

impl Running {
    /// For expressions over no row yet.
    pub fn eval_context(&self) -> EvalContext<'_> {
        let changed_view = self.routines.as_ref().map(|routines| &routines.changed_view);
        EvalContext { params: &self.params, changed_view, ..EvalContext::new(self.functions()) }
    }

    /// The current settings, if the statement has changed them.
    pub(crate) fn changed_view(&self) -> Option<Arc<SessionView>> {
        self.routines.as_ref()?.changed_view.replacing(&self.view)
    }

    /// Itself with the settings that the statement has changed so far.
    pub(crate) fn with_current_settings(&self) -> Cow<'_, Running> {
        self.changed_view().map_or(Cow::Borrowed(self), |view| Cow::Owned(Running { view, ..self.clone() }))
    }

    /// Where long work runs, charged to the session's role.
    pub fn apart(&self) -> Apart {
        self.resources.apart.with_pool(self.memory.pool())
    }

    /// Room for temporary files, within the limits of the session and its role.
    pub(crate) fn spill_space(&self) -> SpillSpace {
        let limit_kib = self.view.settings.integer("temp_file_limit");
        let space = self.resources.engine.spill_space.part(self.memory.pool(), limit_kib.map(|kib| (kib as u64) << 10));
        space.counted(&self.resources.stats, &self.view)
    }

    /// A sort of index entries, whose file counts against the role's limit.
    pub(crate) fn external_sort(&self, run_bytes: usize) -> ExternalSort {
        let is_encrypted = self.resources.engine.spill_space.is_encrypted();
        ExternalSort::new(self.resources.tasks.clone(), run_bytes, is_encrypted).charged_to(self.memory.pool().share())
    }

    /// Logs a key of one of a table's constraints, so that the commit can repeat its check.
    pub(crate) fn log_check(&self, table: &Table, constraint: u32, check: Check, key: &[Datum]) {
        if self.transaction.isolation() != txn::Isolation::Serializable && !self.catalog.is_temporary(table.schema_id) {
            let subject = Subject { table: table.id, constraint, check };
            self.deferred.log.lock().add(subject, key, &self.catalog, || self.spill_space());
        }
    }

    /// What functions know of where they are called.
    pub fn functions(&self) -> FunctionContext<'_> {
        FunctionContext { catalog: &self.catalog, session: &self.view }
    }

    /// The form in which a table's rows store jsonb.
    pub fn jsonb_form(&self, table: &Table) -> JsonbForm {
        let may_hold_jsonb = |ty: PgType| matches!(ty, PgType::Jsonb | PgType::JsonbArray) || ty.user_oid().is_some();
        let is_binary = table.columns.iter().any(|column| may_hold_jsonb(column.ty))
            && self.resources.peers.network.require(Feature::BINARY_JSONB).is_ok();
        if is_binary { JsonbForm::Binary } else { JsonbForm::Text }
    }

    /// Whether the statement and its data-modifying WITH queries take turns, one row at a time.
    pub(crate) fn interleaves_steps(&self) -> bool {
        self.steps.first().is_some_and(|step| step.is_on_demand())
    }

    /// Rows from outside the statement.
    pub(crate) fn supplied_rows(&self, source: Supplier) -> &Arc<StepRows> {
        let transition = || self.transition.as_ref().expect("only a trigger's statements can name its tables");
        match source {
            Supplier::Source => &self.steps[0],
            Supplier::OldRows => &transition().old,
            Supplier::NewRows => &transition().new,
        }
    }

    /// Has the session execute a routine.
    pub(crate) async fn invoke(&self, invocation: Invocation) -> Result<KeptRows, SqlError> {
        let Some(routines) = &self.routines else {
            return Err(SqlError::unsupported("a function that a user has made in this place"));
        };
        let result_type = if let Invocation::Routine(call, _) | Invocation::NextRows(call, ..) = &invocation {
            Some(call.result.base)
        } else {
            None
        };
        let values = routines.invoke(invocation, &self.view.users).await?;

        if let Some(ty) = result_type {
            values.rows().iter().flatten().try_for_each(|value| check_fields(value, ty, self.catalog.user_types()))?;
        }
        Ok(values)
    }

    /// Takes ahead the values of sequences that are certain to be drawn when expressions are evaluated so many times.
    pub async fn prepare_sequences(&self, exprs: &[Expr], times: usize) -> Result<(), SqlError> {
        for expr in exprs {
            if let Some(id) = expr.drawn_sequence() {
                let sequence = self.sequence_to_move(id, "nextval")?;
                self.lock_sequence(id, LockMode::RowExclusive).await?;
                self.sequences.prepare(&self.catalog, sequence, times).await?;
            }
        }
        Ok(())
    }

    /// Locks a sequence in a weak mode until the transaction ends.
    pub(crate) async fn lock_sequence(&self, id: u32, mode: LockMode) -> Result<(), SqlError> {
        let manager = &self.sequences.node.manager;
        let Some(pin) = self.pin.filter(|_| !self.transaction.is_historical()) else { return Ok(()) };
        if manager.try_lock_sequence(pin, (id, mode)) {
            return Ok(());
        }

        self.transaction.require_sequential()?;
        Box::pin(manager.lock_sequence(&self.view, pin, (id, mode))).await
    }

    /// The sequence of this OID, for a function that moves it.
    ///
    /// # Errors
    /// As [`Running::sequence`]; 25006.
    pub fn sequence_to_move(&self, id: u32, function: &str) -> Result<&Arc<SequenceDescriptor>, SqlError> {
        let sequence = self.sequence(id)?;
        if self.is_read_only && !self.catalog.is_temporary(sequence.schema_id) {
            return Err(SqlError::read_only(format!("{function}()")));
        }
        Ok(sequence)
    }

    /// NOTIFY and `pg_notify`.
    ///
    /// # Errors
    /// 22023 for a channel or a payload that is out of bounds; 25006 in the past; those of [`Outbox::push`].
    pub fn notify(&self, channel: &str, payload: &str) -> Result<(), SqlError> {
        if self.transaction.is_historical() {
            let message = "cannot execute NOTIFY in a transaction that reads the past";
            return Err(SqlError::new(code::READ_ONLY_SQL_TRANSACTION, message));
        }
        self.outbox.push(Request::Notify(Message::checked(channel, payload)?), &self.memory)
    }

    /// The sequence of this OID: 42809 if it is a table's, 42P01 if it is nothing's.
    pub fn sequence(&self, id: u32) -> Result<&Arc<SequenceDescriptor>, SqlError> {
        self.catalog.sequence(id).ok_or_else(|| match self.catalog.table(id) {
            Some(table) => SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{}\" is not a sequence", table.name)),
            None => SqlError::new(code::UNDEFINED_TABLE, format!("sequence with OID {id} does not exist")),
        })
    }
}
