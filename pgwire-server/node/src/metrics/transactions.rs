//! Counters of what transactions meet. The gateway and the store keep them; here they get their names.

use std::sync::atomic::{AtomicU64, Ordering};

use kv::replica::RequestCounts;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// Counters that one label tells apart.
type Labelled = Family<[(&'static str, &'static str); 1], Counter>;

/// See the module.
#[derive(Default)]
pub(super) struct TransactionMetrics {
    commits: Labelled,
    statement_retries: Labelled,
    restarts: Labelled,
    refreshes: Labelled,
    commit_waits: Counter,
    commit_wait_seconds: Counter<f64, AtomicU64>,
    pushes: Counter,
    recoveries: Counter,
    follower_reads: Labelled,
    global_reads: Labelled,
    global_lead_seconds: Gauge<f64, AtomicU64>,
}

impl TransactionMetrics {
    pub fn register(&self, registry: &mut Registry) {
        for (name, help, counters) in [
            (
                "txn_commits",
                "Write transactions committed by this gateway: one_phase, parallel or two_phase",
                &self.commits,
            ),
            ("txn_statement_retries", "Statements rolled back and retried by the server", &self.statement_retries),
            ("txn_restarts", "Transactions that the server or the client had to restart", &self.restarts),
            ("txn_refreshes", "Read refreshes, by whether the data was changed or unchanged", &self.refreshes),
            (
                "follower_reads",
                "Historical reads received without the lease: served, or redirected to the leaseholder",
                &self.follower_reads,
            ),
            (
                "global_reads",
                "Current reads of GLOBAL tables: served, or redirected to the leaseholder",
                &self.global_reads,
            ),
        ] {
            registry.register(name, help, counters.clone());
        }
        for (name, help, counter) in [
            ("txn_commit_waits", "Transactions delayed by commit wait", &self.commit_waits),
            ("txn_pushes", "Pushes of transactions whose records are on this node", &self.pushes),
            ("txn_recoveries", "Recoveries of parallel commits with an unresponsive coordinator", &self.recoveries),
        ] {
            registry.register(name, help, counter.clone());
        }
        registry.register(
            "global_lead_seconds",
            "Longest lead time of the GLOBAL ranges on this node",
            self.global_lead_seconds.clone(),
        );
        registry.register("txn_commit_wait_seconds", "Time spent in commit wait", self.commit_wait_seconds.clone());
    }

    /// Takes the counts as they are now.
    pub fn set(&self, gateway: &txn::Counts, store: RequestCounts) {
        let set = |counter: &Counter, count: u64| counter.inner().store(count, Ordering::Relaxed);
        let set_of = |counters: &Labelled, label, value, count| set(&counters.get_or_create(&[(label, value)]), count);
        set_of(&self.commits, "protocol", "one_phase", gateway.one_phase_commits);
        set_of(&self.commits, "protocol", "parallel", gateway.parallel_commits);
        set_of(&self.commits, "protocol", "two_phase", gateway.two_phase_commits);
        for (counters, counts) in
            [(&self.statement_retries, &gateway.statement_retries), (&self.restarts, &gateway.restarts)]
        {
            counts.iter().for_each(|(reason, count)| set_of(counters, "reason", *reason, *count));
        }
        set_of(&self.refreshes, "result", "unchanged", gateway.refreshes);
        set_of(&self.refreshes, "result", "changed", gateway.failed_refreshes);
        set_of(&self.follower_reads, "result", "served", store.follower_reads);
        set_of(&self.follower_reads, "result", "redirected", store.follower_redirects);
        set_of(&self.global_reads, "result", "served", store.global_reads);
        set_of(&self.global_reads, "result", "redirected", store.global_redirects);
        self.global_lead_seconds.set(store.global_lead.as_secs_f64());
        set(&self.commit_waits, gateway.commit_waits);
        set(&self.pushes, store.pushes);
        set(&self.recoveries, store.recoveries);
        self.commit_wait_seconds.inner().store(gateway.commit_wait_time.as_secs_f64().to_bits(), Ordering::Relaxed);
    }
}
