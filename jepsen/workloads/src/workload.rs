//! What clients do while faults happen, and what must hold of it.
//!
//! | workload | what clients do | what must hold |
//! |---|---|---|
//! | [`backup`] | take backups beside writes, COPY, TRUNCATE and DDL | restores into a new cluster equal historical reads |
//! | [`bank`] | move money between accounts; as `bank-joins`, read them by joins over several nodes | the total, at every read |
//! | [`catalog`] | run DDL on a few shared names | no duplicate name, dangling reference or lost change |
//! | [`changes`] | write, and read replication slots that are created meanwhile | each stream has the later commits, whole and in order |
//! | [`comments`] | insert blindly into tables in different ranges | no causal reverse: who sees one sees all before it |
//! | [`counter`] | add to counters; as `weak-counter` at all isolation levels, and under locks on other rows | no addition is lost or made twice |
//! | [`ddl`] | insert and update rows while columns and indexes come and go | no row misses a default or an index entry |
//! | [`foreign_keys`] | insert and delete parents and children, at all isolation levels | no orphan, and no unique value twice |
//! | [`locks`] | count and add rows under row, advisory and table locks, at READ COMMITTED | no holder of an exclusive lock overlaps another |
//! | [`long_fork`] | write keys, and read groups of them | all readers agree on an order of the writes |
//! | [`monotonic`] | add the highest number plus one | numbers rise with real time |
//! | [`notify`] | send notifications and listen; only in simulation | all listeners hear them once, in commit order |
//! | [`online_ddl`] | write rows beside online schema changes, which are paused and canceled | rows and schema match the acknowledged statements |
//! | [`pipeline`] | send dependent statements in pipelines; only in simulation | the results of running them in order |
//! | [`prepared`] | append to lists, and commit in two phases through any node | strict serializability |
//! | [`regional`] | four of these workloads and one on uniqueness, over tables of all localities | the same, while rows move between regions |
//! | [`register`] | read, write, compare-and-set single rows | linearizability of each row |
//! | [`scan`] | insert rows and read all of them while ranges split | every row is in every scan, once and in order |
//! | [`sequence`] | call `nextval` and `setval`, and alter the sequence | no value twice, and none from before a `setval` |
//! | [`sequential`] | write keys one after the other | who sees a later one sees the earlier ones |
//! | [`set`] | insert rows | every acknowledged row is there at the end once, and none that failed |
//! | [`temporary`] | change temporary tables under savepoints | the rows match a model, also after they move to the ranges |
//! | [`transactions`] | append to lists or write registers, and read them | strict serializability, by cycles of dependencies |
//! | [`triples`] | insert a row into each of three tables in a transaction | acknowledged ones are read at once, and at the end in all tables or none |
//! | [`housekeeping`] | write rows during batched UPDATEs and row TTL | each row changes once, and extended rows stay |
//! | [`vectors`] | write vectors while their index splits and merges leaves | a search of all leaves finds every row once |
//! | [`write_skew`] | insert a row if there is none | of two, one does |
//!
//! ```text
//!   set_up ─▶ run, while a nemesis breaks the database ─▶ all is healed ─▶ finish ─▶ check the history
//! ```
//!
//! A workload records what it does as a history, and its verdict follows from the history alone, so that a history kept in a file
//! can be checked again. It knows a [`crate::client::Database`] and nothing of how that runs: in simulation, as processes, in
//! containers, or as somebody else's PostgreSQL.

pub mod backup;
pub mod bank;
pub mod catalog;
pub mod changes;
mod clients;
pub mod comments;
pub mod counter;
pub mod ddl;
pub mod foreign_keys;
pub mod housekeeping;
pub mod locks;
pub mod long_fork;
pub mod monotonic;
pub mod notify;
pub mod online_ddl;
pub mod pipeline;
pub mod prepared;
pub mod regional;
pub mod register;
pub mod scan;
pub mod sequence;
pub mod sequential;
pub mod set;
pub mod temporary;
pub mod transactions;
pub mod triples;
pub mod vectors;
pub mod write_skew;

use std::time::Duration;

use async_methods::async_methods;

use crate::checker::Verdict;
use crate::client::{Database, Failure};
use crate::history::{History, Recorder};
use transactions::{Model, Transactions};

/// How long, and by how many clients.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// Concurrent clients, spread over the nodes.
    pub clients: usize,
    /// How long they go on.
    pub duration: Duration,
    /// What their choices follow from.
    pub seed: u64,
    /// How long a client thinks between two operations, on average.
    pub pause: Duration,
}

/// Something to do to a database, and to check.
#[async_methods]
pub trait Workload: Send + Sync {
    /// What it is called on the command line.
    fn name(&self) -> &'static str;

    /// Makes the tables, whatever was there before.
    ///
    /// # Errors
    /// What the database says.
    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure>;

    /// Like [`Workload::set_up`], for a workload whose schema depends on the seed.
    ///
    /// # Errors
    /// The database's error.
    async fn set_up_from(&self, database: &dyn Database, _seed: u64) -> Result<(), Failure> {
        self.set_up(database).await
    }

    /// Lets clients work for as long as the load says, whatever happens to the database.
    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder);

    /// Reads what is there in the end. Everything is healed by then.
    async fn finish(&self, _database: &dyn Database, _recorder: &Recorder) {}

    /// The verdict on a history that [`Workload::run`] and [`Workload::finish`] recorded.
    fn check(&self, history: &History) -> Verdict;
}

/// Every workload, by name.
const REGISTRY: &[(&str, fn() -> Box<dyn Workload>)] = &[
    ("append", || Box::new(Transactions::new(Model::Append))),
    ("bank", || Box::new(bank::Bank::default())),
    ("bank-joins", || Box::new(bank::Bank { joins: true, ..Default::default() })),
    ("catalog", || Box::new(catalog::ConcurrentDdl)),
    ("comments", || Box::new(comments::Comments::default())),
    ("counter", || Box::new(counter::Counters::default())),
    ("ddl", || Box::new(ddl::SchemaChange)),
    ("foreign-keys", || Box::new(foreign_keys::ForeignKeys)),
    ("locks", || Box::new(locks::Locks)),
    ("long-fork", || Box::new(long_fork::LongFork::default())),
    ("monotonic", || Box::new(monotonic::Monotonic::default())),
    (online_ddl::NAME, || Box::new(online_ddl::OnlineDdl)),
    ("register", || Box::new(register::Registers::default())),
    ("register-txn", || Box::new(Transactions::new(Model::Register))),
    ("scan", || Box::new(scan::Scan::default())),
    ("sequence", || Box::new(sequence::SequenceResets)),
    ("sequential", || Box::new(sequential::Sequential::default())),
    ("set", || Box::new(set::Set)),
    ("temporary", || Box::new(temporary::TemporaryTables)),
    ("triples", || Box::new(triples::Triples)),
    ("weak-counter", || Box::new(counter::Counters { is_weak: true, ..Default::default() })),
    ("write-skew", || Box::new(write_skew::WriteSkew)),
];

/// The names of all workloads, including those that need a cluster with regions, or a second cluster.
pub fn names_with_regional() -> Vec<&'static str> {
    [names(), regional::names(), vec![backup::NAME, prepared::NAME, changes::NAME, vectors::NAME, housekeeping::NAME]]
        .concat()
}

/// The workloads that need the simulator's clients, a second cluster, prepared transactions, an extension or jobs.
const SIMULATED: &[(&str, fn() -> Box<dyn Workload>)] = &[
    (notify::NAME, || Box::new(notify::Notify)),
    (pipeline::NAME, || Box::new(pipeline::Pipelines)),
    (backup::NAME, || Box::new(backup::Backups::default())),
    (prepared::NAME, || Box::new(prepared::PreparedAppends)),
    (changes::NAME, || Box::new(changes::Changes)),
    (housekeeping::NAME, || Box::new(housekeeping::Housekeeping)),
    (vectors::NAME, || Box::new(vectors::Vectors)),
];

/// [`names`], and the other workloads that the simulator runs in turn.
pub fn simulated_names() -> Vec<&'static str> {
    names().into_iter().chain(SIMULATED.iter().map(|(name, _)| *name)).collect()
}

/// The names of the workloads that run on any database.
pub fn names() -> Vec<&'static str> {
    REGISTRY.iter().map(|(name, _)| *name).collect()
}

/// A workload by its name.
pub fn named(name: &str) -> Option<Box<dyn Workload>> {
    let known = REGISTRY.iter().chain(SIMULATED).find(|(known, _)| *known == name);
    known.map(|(_, make)| make()).or_else(|| regional::named(name))
}

/// The workloads that run on any database.
pub fn all() -> Vec<Box<dyn Workload>> {
    REGISTRY.iter().map(|(_, make)| make()).collect()
}

/// Sets a workload up, runs it beside a nemesis, reads what is there in the end, and gives history and verdict.
///
/// The nemesis is whatever breaks the database while clients work and heals it before it is done.
///
/// # Errors
/// When the workload cannot be set up, or the nemesis fails.
pub async fn drive(
    workload: &dyn Workload,
    database: &dyn Database,
    load: Load,
    recorder: &Recorder,
    nemesis: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<(History, Verdict)> {
    workload
        .set_up_from(database, load.seed)
        .await
        .map_err(|failure| anyhow::anyhow!("{} was not set up: {failure}", workload.name()))?;
    let ((), healed) = tokio::join!(workload.run(database, load, recorder), nemesis);
    healed?;
    workload.finish(database, recorder).await;
    let history = recorder.history();
    let verdict = workload.check(&history);
    Ok((history, verdict))
}

#[cfg(test)]
mod tests;
