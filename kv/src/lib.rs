//! Ranges: one ordered keyspace, cut into pieces that are replicated by Raft, served under a lease, and keep many versions of each key.
//!
//! # The life of a request
//!
//! ```text
//!   gateway        BatchRequest ─▶ router: which ranges, which node? ─────────────────────────┐
//!                       ▲                                                                     ▼
//!   leaseholder         │          lease ─▶ latches ─▶ lock table ─▶ evaluate ─▶ a read? ─▶ answer
//!                       │                      ▲           │ blocked     │ a write
//!                       │                      └── wait ◀──┘             ▼
//!                    answer ◀───────────────── committed ◀───────── Raft log
//!                                                  ▼
//!   every replica         latches leave ◀─ apply to the engine
//! ```
//!
//! 1. **Ask.** A client, mostly the transaction coordinator, hands a [`BatchRequest`](api::BatchRequest) to a [`Sender`](api::Sender).
//!    [`api`] has all that can be asked, and [`keys`] the map of the keyspace.
//! 2. **Route.** The [`Router`](router::Router) finds the range of each key in its cache or in the [`directory`], splits a batch that
//!    spans several, and tries the replicas of each until one holds the lease. To another node the batch goes as a [`message`]; there
//!    the [`Store`](store::Store) finds the [`Replica`].
//! 3. **Check the lease.** [`Replica::serve`] serves only timestamps that its [`lease`] covers. That is why a read needs no round of Raft.
//! 4. **Take its turn.** The [`ConcurrencyManager`](concurrency::ConcurrencyManager) latches the batch's keys against other requests, and
//!    looks for locks of other transactions. If there is one, the request [waits](concurrency::LockWaiter), pushes the holder, looks for a
//!    deadlock, and begins again at step 3.
//! 5. **Evaluate.** [`mod@evaluate`] runs the batch on a snapshot of the [`engine`], whose versions [`mvcc`] reads and writes. Writes are
//!    placed above every read that was served, as the [timestamp cache](concurrency::timestamp_cache) knows them. Nothing is written
//!    yet: the result is an answer and, of a write, a [`Command`](command::Command) with its effects. A read is done here.
//! 6. **Replicate.** The [`Proposer`] hands the command to the range's Raft group. Once a quorum has synced it, every replica applies the
//!    same effects, unless the lease has changed since they were evaluated: then none does, and the request begins again.
//! 7. **Answer.** A plain write is acknowledged as soon as it is certain to apply, and keeps its latches until it has applied. A
//!    command with a trigger is answered after it has applied. If the answer is lost, the router repeats only what is safe to repeat. A
//!    commit whose outcome it cannot find out is [ambiguous](api::KvError::Ambiguous), never failed.
//!
//! A read of the past goes to the nearest replica instead, which serves it without the lease if its timestamp is closed: see [`replica`].
//!
//! # Beside requests
//!
//! A [`Node`] holds one store and one router, and keeps them healthy. It says that it lives ([`liveness`]); it splits, merges and moves
//! the ranges that it leads as [`placement`] decides, within what their [`zone`]s ask; it collects garbage; and it has replicas compared
//! ([`consistency`]). [`recovery`] is the last resort when a quorum is lost for good.
//!
//! The crate knows nothing of SQL, and of a transaction only what its requests carry and what its record says.

pub mod admission;
mod clock_error;
pub mod command;
mod concurrency;
pub mod consistency;
mod counters;
pub mod directory;
pub mod engine;
mod evaluate;
mod extent;
pub mod gates;
pub mod lease;
pub mod lineage;
mod live_index;
pub mod liveness;
pub mod message;
pub mod mutation;
pub mod mvcc;
pub mod node;
mod pace;
pub mod placement;
pub mod protection;
pub mod recovery;
pub mod replica;
pub mod router;
pub mod stall;
pub mod store;

pub use kv_types::{api, descriptor, encoding, keys, limits, locality, settings, version, zone};
pub use node::{Admin, Begin, Node, NodeConfig, NodeError, NodeInfo, RangeInfo, StatusInfo};
pub use replica::{LocalProposer, Proposer, Replica, ReplicaContext, ReplicaEvents, local_range};
pub use settings::Settings;
