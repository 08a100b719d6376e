//! The coordinator's named settings.

use std::time::Duration;

/// What can be set about the coordinator. The defaults are for production.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Bytes of keys and values a transaction buffers at the gateway before it spills them to intents.
    pub write_buffer_bytes: usize,
    /// Bytes that the transactions of a gateway may buffer beyond that, together. A larger buffer spills longer sorted
    /// batches, which a range serves by one pass over an index instead of a seek for each key.
    pub shared_buffer_bytes: usize,
    /// Bytes of one batch of writes, be it spilled or committed.
    pub write_batch_bytes: usize,
    /// Keys up to which a commit over several ranges is a parallel one: its record lists them all.
    pub parallel_commit_keys: usize,
    /// How long the records and intents of parallel commits are gathered, to be ended and resolved in a command a range. Nobody waits
    /// for them meanwhile, unless a lease moves. Well below five heartbeats, after which others recover them.
    pub resolve_delay: Duration,
    /// Bytes of one batch of a bulk load, and of a sorted run of intents. Stores ingest one of several mebibytes as a file.
    pub bulk_batch_bytes: usize,
    /// From so many keys of one index on, a large write sends them as a sorted run.
    pub run_keys_min: usize,
    /// Batches of a bulk load on their way at once.
    pub bulk_batches_in_flight: usize,
    /// Bytes of one key with its value; more is refused.
    pub max_write_bytes: usize,
    /// Bytes of read spans that a transaction remembers exactly; more are condensed to fewer, wider ones.
    pub read_span_bytes: usize,
    /// Bytes of intent and lock spans that a transaction remembers exactly.
    pub intent_span_bytes: usize,
    /// How long one batch waits for locks and quorums.
    pub request_timeout: Duration,
    /// How often the record of a transaction that holds anything is kept alive. At most the ranges' `txn_heartbeat_ms`:
    /// fenced commits derive from it how long a lock is safe.
    pub heartbeat_interval: Duration,
    /// How long after a commit was sent its outcome is reported as unknown, if no answer came and nobody could be asked.
    pub ambiguous_commit_bound: Duration,
    /// How far the ranges' closed timestamps trail true time. If their own settings say more, follower reads are sent on to leaseholders.
    pub closed_timestamp_lag: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            write_buffer_bytes: 4 << 20,
            shared_buffer_bytes: 0,
            write_batch_bytes: 1 << 20,
            parallel_commit_keys: 256,
            resolve_delay: Duration::from_millis(150),
            bulk_batch_bytes: 8 << 20,
            run_keys_min: 2_048,
            bulk_batches_in_flight: 2,
            max_write_bytes: 32 << 20,
            read_span_bytes: 256 << 10,
            intent_span_bytes: 256 << 10,
            request_timeout: Duration::from_secs(10),
            heartbeat_interval: Duration::from_millis(500),
            ambiguous_commit_bound: Duration::from_secs(12),
            closed_timestamp_lag: kv_types::api::CLOSED_TIMESTAMP_LAG,
        }
    }
}
