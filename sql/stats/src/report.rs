//! The requests that a node answers about its statistics, and the merging of the answers.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::atomic::{AtomicI64, Ordering};

use serde::{Deserialize, Serialize};

use crate::conflicts::{ConflictReport, Conflicts};
use crate::counters::{Counters, DatabaseReport, RelationKey, RelationReport};
use crate::statement_traces::{StatementTrace, Traces};
use crate::statements::{StatementReport, Statements};

/// A request to one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Request {
    /// All statements.
    #[serde(rename = "Statements")]
    Statements,
    /// The evictions of statements, and their last reset.
    #[serde(rename = "StatementsInfo")]
    StatementsInfo,
    /// All databases.
    #[serde(rename = "Databases")]
    Databases,
    /// The relations of the database with this OID.
    #[serde(rename = "Relations")]
    Relations(u32),
    /// Forget the statements with this user, database and query ID. 0 matches any.
    #[serde(rename = "ResetStatements")]
    ResetStatements(u32, u32, u64),
    /// Zero the counters of a database, or of one relation in it.
    #[serde(rename = "ResetCounters")]
    ResetCounters(u32, Option<u32>),
    /// The transactions that have waited for locks or lost conflicts. Nodes of cluster version 5 refuse this.
    #[serde(rename = "Conflicts")]
    Conflicts,
    /// All statement traces, without their spans. Nodes of cluster version 5 refuse this.
    #[serde(rename = "Traces")]
    Traces,
    /// The statement trace with these bytes as its ID. Nodes of cluster version 5 refuse this.
    #[serde(rename = "Trace")]
    Trace([u8; 16]),
}

/// The answer of one node or several. Parts that were not requested are empty.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// Each key occurs once.
    #[serde(rename = "statements")]
    pub statements: Vec<StatementReport>,
    /// How often statements were evicted.
    #[serde(rename = "evictions")]
    pub evictions: u64,
    /// By OID. The entries of one database add up.
    #[serde(rename = "databases")]
    pub databases: Vec<(u32, DatabaseReport)>,
    /// The entries of one relation add up.
    #[serde(rename = "relations")]
    pub relations: Vec<(RelationKey, RelationReport)>,
    /// The database of each open client session.
    #[serde(rename = "backends")]
    pub backends: Vec<u32>,
    /// Since when every node has been counting, in microseconds since the Unix epoch.
    #[serde(rename = "since_micros")]
    pub since_micros: i64,
    /// Each list of statements occurs once.
    #[serde(rename = "conflicts", default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<ConflictReport>,
    /// In no order.
    #[serde(rename = "traces", default, skip_serializing_if = "Vec::is_empty")]
    pub traces: Vec<StatementTrace>,
}

impl Report {
    /// The sum of several nodes' reports.
    pub fn merged(reports: impl IntoIterator<Item = Report>) -> Report {
        let mut sum = Report::default();
        let mut statements = BTreeMap::<_, StatementReport>::new();
        let mut conflicts = BTreeMap::<_, ConflictReport>::new();
        for report in reports {
            for conflict in report.conflicts {
                match conflicts.entry(conflict.statements.clone()) {
                    Entry::Occupied(known) => known.into_mut().merge(conflict),
                    Entry::Vacant(new) => _ = new.insert(conflict),
                }
            }
            for statement in report.statements {
                match statements.entry(statement.key) {
                    Entry::Occupied(known) => known.into_mut().merge(statement),
                    Entry::Vacant(new) => _ = new.insert(statement),
                }
            }
            sum.evictions += report.evictions;
            sum.databases.extend(report.databases);
            sum.relations.extend(report.relations);
            sum.backends.extend(report.backends);
            sum.traces.extend(report.traces);
            sum.since_micros = sum.since_micros.max(report.since_micros);
        }
        Report { statements: statements.into_values().collect(), conflicts: conflicts.into_values().collect(), ..sum }
    }
}

/// All cumulative statistics of one node.
pub struct NodeStats {
    /// By statement.
    pub statements: Statements,
    /// By database, table and index.
    pub counters: Counters,
    /// By kind of transaction.
    pub conflicts: Conflicts,
    /// The latest traced statements.
    pub traces: Traces,
    started_micros: i64,
    statements_reset_micros: AtomicI64,
}

impl NodeStats {
    /// Empty statistics, at this many microseconds since the Unix epoch.
    pub fn new(now_micros: i64) -> Self {
        NodeStats {
            statements: Statements::default(),
            counters: Counters::default(),
            conflicts: Conflicts::default(),
            traces: Traces::default(),
            started_micros: now_micros,
            statements_reset_micros: now_micros.into(),
        }
    }

    /// Carries out a request. The caller fills in [`Report::backends`].
    pub fn answer(&self, request: Request, now_micros: i64) -> Report {
        let mut report = Report { since_micros: self.started_micros, ..Report::default() };
        match request {
            Request::Statements => report.statements = self.statements.reports(),
            Request::StatementsInfo => {
                report.evictions = self.statements.evictions();
                report.since_micros = self.statements_reset_micros.load(Ordering::Relaxed);
            }
            Request::Conflicts => report.conflicts = self.conflicts.reports(&self.statements, now_micros),
            Request::Traces => report.traces = self.traces.summaries(),
            Request::Trace(id) => report.traces.extend(self.traces.find(u128::from_be_bytes(id))),
            Request::Databases => report.databases = self.counters.databases(),
            Request::Relations(database_id) => report.relations = self.counters.relations(database_id),
            Request::ResetStatements(0, 0, 0) => {
                self.statements.clear();
                self.conflicts.clear();
                self.statements_reset_micros.store(now_micros, Ordering::Relaxed);
            }
            Request::ResetStatements(user_id, database_id, query_id) => self.statements.remove(|key| {
                [0, key.user_id].contains(&user_id)
                    && [0, key.database_id].contains(&database_id)
                    && [0, key.query_id].contains(&query_id)
            }),
            Request::ResetCounters(database_id, relation) => self.counters.reset(database_id, relation, now_micros),
        }
        report
    }
}

impl std::fmt::Debug for NodeStats {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeStats").finish_non_exhaustive()
    }
}
