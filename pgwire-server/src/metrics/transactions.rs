//! Counters of what transactions meet. The gateway and the store keep them; here they get their names.

use std::sync::atomic::{AtomicU64, Ordering};

use kv::replica::RequestCounts;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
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
}

impl TransactionMetrics {
    pub fn register(&self, registry: &mut Registry) {
        for (name, help, counters) in [
            ("txn_commits", "Commits of writes at this gateway, by protocol", &self.commits),
            ("txn_statement_retries", "Statements that were undone to be executed again", &self.statement_retries),
            ("txn_restarts", "Transactions that the server or the client had to begin anew", &self.restarts),
            ("txn_refreshes", "Refreshes of reads, by whether all were unchanged", &self.refreshes),
            (
                "follower_reads",
                "Reads of the past that this node was asked for without the lease",
                &self.follower_reads,
            ),
        ] {
            registry.register(name, help, counters.clone());
        }
        for (name, help, counter) in [
            ("txn_commit_waits", "Transactions whose answer waited for the clock", &self.commit_waits),
            ("txn_pushes", "Pushes of transactions whose records lie on this node", &self.pushes),
            ("txn_recoveries", "Recoveries of parallel commits whose coordinators were silent", &self.recoveries),
        ] {
            registry.register(name, help, counter.clone());
        }
        registry.register(
            "txn_commit_wait_seconds",
            "How long answers waited for the clock",
            self.commit_wait_seconds.clone(),
        );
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
        set(&self.commit_waits, gateway.commit_waits);
        set(&self.pushes, store.pushes);
        set(&self.recoveries, store.recoveries);
        self.commit_wait_seconds.inner().store(gateway.commit_wait_time.as_secs_f64().to_bits(), Ordering::Relaxed);
    }
}
