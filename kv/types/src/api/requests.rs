//! Requests, one message each. Spans are `[start, end)`; keys are the full keys of the keyspace.

mod put_run;

pub use put_run::{PutRun, RunWrite};

use bytes::Bytes;
use clock::Timestamp;

use super::{
    AcquireLock, BatchHeader, CarriedLocks, Export, Ingest, LockStrength, MvccStats, NewestWrite, Prepared, Refresh,
    Sampling, SequenceSpan, Span, TxnId, TxnMeta, TxnStatus, UpdatePrepared, Validator,
};
use crate::descriptor::RangeDescriptor;

/// Several requests, evaluated in order at one timestamp.
#[derive(Clone, PartialEq, prost::Message)]
pub struct BatchRequest {
    /// What holds for all of them.
    #[prost(message, required, tag = "1")]
    pub header: BatchHeader,
    /// The requests, in order.
    #[prost(message, repeated, tag = "2")]
    pub requests: Vec<Request>,
}

/// One request.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Request {
    /// Which one. `None` comes only from a newer or broken peer, and is refused.
    #[prost(
        oneof = "RequestKind",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26"
    )]
    pub kind: Option<RequestKind>,
}

/// The kinds of request. The large ones are boxed, because a commit may hold hundreds of thousands of puts.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum RequestKind {
    /// Reads one key.
    #[prost(message, tag = "1")]
    Get(Get),
    /// Reads a span in either direction.
    #[prost(message, tag = "2")]
    Scan(Scan),
    /// Writes one key: an intent when it acts for a transaction that does not commit in this batch.
    #[prost(message, tag = "3")]
    Put(Put),
    /// Deletes one key.
    #[prost(message, tag = "4")]
    Delete(Delete),
    /// Commits or rolls back the batch's transaction.
    #[prost(message, tag = "5")]
    EndTxn(EndTxn),
    /// Verifies that nothing was written to a span in `(from, to]`.
    #[prost(message, tag = "6")]
    Refresh(Refresh),
    /// Keeps a transaction's record alive.
    #[prost(message, tag = "7")]
    HeartbeatTxn(HeartbeatTxn),
    /// Moves or ends another transaction.
    #[prost(message, boxed, tag = "8")]
    PushTxn(Box<PushTxn>),
    /// Reads a transaction's record.
    #[prost(message, tag = "9")]
    QueryTxn(QueryTxn),
    /// Replaces the intents of a finished transaction by what they came to, and releases its replicated locks.
    #[prost(message, tag = "10")]
    ResolveIntents(ResolveIntents),
    /// Asks whether a write in flight is present, and prevents it when it is not.
    #[prost(message, tag = "11")]
    QueryIntent(QueryIntent),
    /// Records the verdict on a staging transaction: that of recovery, or its coordinator's.
    #[prost(message, boxed, tag = "12")]
    RecoverTxn(Box<RecoverTxn>),
    /// Releases unreplicated locks.
    #[prost(message, tag = "13")]
    ReleaseLocks(ReleaseLocks),
    /// Removes every version in a span that nobody can see any more, without leaving tombstones. Intents there are waited for.
    #[prost(message, tag = "14")]
    ClearSpan(ClearSpan),
    /// Raises the garbage collection threshold and collects below it.
    #[prost(message, tag = "15")]
    CollectGarbage(CollectGarbage),
    /// Splits the range at a key.
    #[prost(message, tag = "16")]
    SplitRange(SplitRange),
    /// Moves the lease to another replica.
    #[prost(message, tag = "17")]
    TransferLease(TransferLease),
    /// Adds to a counter outside any transaction, and returns its new value.
    #[prost(message, tag = "18")]
    Increment(Increment),
    /// Brings an entry of the directory up to a descriptor, unless it has a newer one.
    #[prost(message, boxed, tag = "19")]
    EnterRange(Box<EnterRange>),
    /// Decides whether a frozen range is merged into its left neighbour, or tells what was decided.
    #[prost(message, boxed, tag = "20")]
    DecideMerge(Box<DecideMerge>),
    /// Lets a range that was split off by hand be merged again.
    #[prost(message, tag = "21")]
    UnsplitRange(UnsplitRange),
    /// Takes a replicated lock, which stays until it is resolved like an intent.
    #[prost(message, tag = "22")]
    AcquireLock(AcquireLock),
    /// Tells the leaseholder that an intent is of a parallel commit that has succeeded, so that nobody waits for its resolution.
    #[prost(message, tag = "23")]
    MarkCommitted(MarkCommitted),
    /// Writes committed versions at the batch's write timestamp, without intents. The client vouches that nobody else can see the span
    /// yet, as of an index that is being filled. A batch of these has no other requests, and their spans ascend.
    #[prost(message, tag = "24")]
    Ingest(Ingest),
    /// As a `Put` or `Delete` for each key of a sorted run, by a transaction that goes on. It is alone in its batch.
    #[prost(message, boxed, tag = "25")]
    PutRun(Box<PutRun>),
    /// Commits, rolls back or moves a prepared transaction.
    #[prost(message, boxed, tag = "26")]
    UpdatePrepared(Box<UpdatePrepared>),
}

impl From<RequestKind> for Request {
    fn from(kind: RequestKind) -> Self {
        Request { kind: Some(kind) }
    }
}

impl BatchRequest {
    /// Whether it has nothing but gets and scans that lock nothing.
    pub fn only_reads(&self) -> bool {
        self.requests.iter().all(|request| match &request.kind {
            Some(RequestKind::Get(Get { lock, .. }) | RequestKind::Scan(Scan { lock, .. })) => {
                *lock == LockStrength::None as i32
            }
            _ => false,
        })
    }

    /// Whether it works on more than so many keys, or may; what its scans find is not counted.
    pub fn exceeds_keys(&self, limit: usize) -> bool {
        let keys = self.requests.iter().map(|request| match &request.kind {
            Some(RequestKind::EndTxn(end)) => 1 + end.intents.len() + end.locks.len(),
            Some(RequestKind::Ingest(_) | RequestKind::PutRun(_)) => usize::MAX,
            Some(RequestKind::Scan(scan)) if scan.ends_with_range() => usize::MAX,
            _ => request.span_resolution().map_or(1, |_| usize::MAX),
        });
        keys.fold(0, usize::saturating_add) > limit
    }

    /// Bytes of the keys and values that it writes.
    pub fn written_bytes(&self) -> usize {
        let bytes = self.requests.iter().map(|request| match &request.kind {
            Some(RequestKind::Put(put)) => put.key.len() + put.value.len(),
            Some(RequestKind::Delete(delete)) => delete.key.len(),
            _ => request.run().map_or(0, Ingest::size_bytes),
        });
        bytes.sum()
    }

    /// Whether it writes, or may read, enough to count as bulk work. A batch that ends its transaction never does.
    pub fn is_bulk(&self) -> bool {
        const BULK_BYTES: u64 = 256 << 10;

        let ends = matches!(self.requests.last(), Some(Request { kind: Some(RequestKind::EndTxn(_)) }));
        !ends && self.header.max_bytes.max(self.written_bytes() as u64) >= BULK_BYTES
    }

    /// Whether it does nothing but to refresh.
    pub fn only_refreshes(&self) -> bool {
        self.requests.iter().all(|request| matches!(request.kind, Some(RequestKind::Refresh(_))))
    }

    /// Whether a follower can serve it once its timestamp is closed.
    pub fn suits_follower(&self) -> bool {
        let is_plain_refresh =
            |request: &Request| matches!(request.kind, Some(RequestKind::Refresh(Refresh { locked_at: None, .. })));
        (self.header.historical || self.header.txn.is_some())
            && !self.header.reads_backfill
            && (self.only_reads() || self.requests.iter().all(is_plain_refresh))
    }
}

impl Request {
    /// The sorted run that it writes, if any.
    pub fn run(&self) -> Option<&Ingest> {
        match self.kind.as_ref()? {
            RequestKind::Ingest(run) => Some(run),
            RequestKind::PutRun(put) => Some(&put.run),
            _ => None,
        }
    }

    /// Itself, if it resolves the intents of a span, which may be any number.
    pub fn span_resolution(&self) -> Option<&ResolveIntents> {
        match &self.kind {
            Some(RequestKind::ResolveIntents(resolve)) if !resolve.span.end.is_empty() => Some(resolve),
            _ => None,
        }
    }
}

/// See [`RequestKind::Get`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Get {
    /// The key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The unreplicated lock to take besides. It is taken also when the answer is `WriteTooOld`, so that the next attempt is not
    /// overtaken again.
    #[prost(enumeration = "LockStrength", tag = "2")]
    pub lock: i32,
}

/// See [`RequestKind::Scan`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Scan {
    /// First key, inclusive.
    #[prost(bytes = "bytes", tag = "1")]
    pub start: Bytes,
    /// End, exclusive.
    #[prost(bytes = "bytes", tag = "2")]
    pub end: Bytes,
    /// From the end to the start.
    #[prost(bool, tag = "3")]
    pub reverse: bool,
    /// What to lock of each row returned.
    #[prost(enumeration = "LockStrength", tag = "4")]
    pub lock: i32,
    /// The client would keep the page, and asks for its [`Validator`]. Only heeded for a forward scan without locks that is alone in its batch.
    #[prost(bool, tag = "5")]
    pub wants_validator: bool,
    /// The client has the rows of the span, under this validator: they need not be sent while it holds.
    #[prost(message, optional, boxed, tag = "6")]
    pub cached: Option<Box<Validator>>,
    /// Return versions instead of rows.
    #[prost(message, optional, boxed, tag = "7")]
    pub export: Option<Box<Export>>,
    /// Ends this scan's page after so many rows; 0 for no limit. Only heeded in a batch with a limit on bytes. A scan over
    /// several ranges may return more. Requires cluster version 6.
    #[prost(uint64, tag = "8")]
    pub max_rows: u64,
    /// The same for the bytes of its keys and values.
    #[prost(uint64, tag = "9")]
    pub max_bytes: u64,
    /// Return a sample of the span's parts instead of rows.
    #[prost(message, optional, boxed, tag = "10")]
    pub sampling: Option<Box<Sampling>>,
}

impl Scan {
    /// Whether only the first range of its span answers, and says where that ends.
    pub fn ends_with_range(&self) -> bool {
        self.export.is_some() || self.sampling.is_some()
    }
}

/// See [`RequestKind::Put`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Put {
    /// The key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The value; may be empty.
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
    /// The sequence number of the write within its transaction.
    #[prost(uint32, tag = "3")]
    pub sequence: u32,
    // Tag 4 is spent.
    /// The transaction was granted the lock on the key: `KvError` `LockLost` if it would have to wait for it.
    #[prost(bool, tag = "5")]
    pub expects_lock: bool,
    /// The snapshot that the write was decided at, if no refresh will vouch for it: `KvError` `Overwritten` if the key was written since.
    #[prost(message, optional, tag = "6")]
    pub read_at: Option<Timestamp>,
    /// A conditional put: `KvError` `KeyExists` if the key has a value, be it by an earlier write of the same transaction.
    #[prost(bool, tag = "7")]
    pub expects_absent: bool,
    /// The transaction's sequence number when it locked the key: `KvError` `LockLost` unless it has held the lock ever since.
    #[prost(uint32, optional, tag = "8")]
    pub locked_at: Option<u32>,
}

/// See [`RequestKind::Delete`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Delete {
    /// The key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The sequence number of the write within its transaction.
    #[prost(uint32, tag = "2")]
    pub sequence: u32,
    /// As [`Put::expects_lock`].
    #[prost(bool, tag = "3")]
    pub expects_lock: bool,
    /// As [`Put::read_at`].
    #[prost(message, optional, tag = "4")]
    pub read_at: Option<Timestamp>,
    /// As [`Put::locked_at`].
    #[prost(uint32, optional, tag = "5")]
    pub locked_at: Option<u32>,
}

/// See [`RequestKind::EndTxn`]. The last request of its batch.
#[derive(Clone, PartialEq, prost::Message)]
pub struct EndTxn {
    /// Commit, or roll back.
    #[prost(bool, tag = "1")]
    pub commit: bool,
    /// Every key on which the transaction may have left an intent in earlier batches.
    #[prost(message, repeated, tag = "2")]
    pub intents: Vec<Span>,
    /// The transaction has read nothing that must be refreshed, so the range itself may move its timestamp forward.
    #[prost(bool, tag = "3")]
    pub can_forward_timestamp: bool,
    /// All writes of the transaction are in this batch: commit in one phase, or say `NotOnePhase`.
    #[prost(bool, tag = "4")]
    pub one_phase: bool,
    /// Every key that `intents` names by itself was answered as written: one without its intent means that somebody ended the
    /// transaction.
    #[prost(bool, tag = "5")]
    pub all_written: bool,
    /// The highest timestamp at which it may commit; above it the answer is `CommitPushed`.
    #[prost(message, optional, tag = "6")]
    pub deadline: Option<Timestamp>,
    /// Every key on which the transaction may hold a replicated lock.
    #[prost(message, repeated, tag = "7")]
    pub locks: Vec<Span>,
    /// A parallel commit: `intents` are single keys, all that the transaction writes, and may still be on their way. The record
    /// becomes STAGING; or PENDING, for good, where the transaction cannot commit at the timestamp that it has come to.
    #[prost(bool, tag = "8")]
    pub stage: bool,
    /// Prepare instead of committing. The record stays PENDING until [`UpdatePrepared`] ends it.
    #[prost(message, optional, boxed, tag = "9")]
    pub prepare: Option<Box<Prepared>>,
}

/// See [`RequestKind::HeartbeatTxn`]. Creates the record when there is none yet and none ended before.
#[derive(Clone, PartialEq, prost::Message)]
pub struct HeartbeatTxn {
    /// The coordinator's clock.
    #[prost(message, required, tag = "1")]
    pub now: Timestamp,
    /// Gives up a parallel commit: a record that has not ended is PENDING afterwards, and never becomes STAGING again.
    #[prost(bool, tag = "2")]
    pub withdraw: bool,
    /// Its commit was pushed once: non-blocking reads are to wait for it from now on, or it might refresh for ever.
    #[prost(bool, tag = "3")]
    pub committing: bool,
}

/// See [`RequestKind::PushTxn`]. Addressed to the anchor of the pushee.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PushTxn {
    /// Who is in the way, as its lock says.
    #[prost(message, required, tag = "1")]
    pub pushee: TxnMeta,
    /// Who waits, if it is a transaction.
    #[prost(message, optional, tag = "2")]
    pub pusher: Option<TxnMeta>,
    /// Move the pushee's write timestamp to above this; `MIN` to ask for its end instead.
    #[prost(message, required, tag = "3")]
    pub push_to: Timestamp,
    /// End it even though it is alive: a deadlock was found and it is the victim.
    #[prost(bool, tag = "4")]
    pub force: bool,
    /// When the pusher knows the pushee to have been alive: its lock was taken, or first met, then. Without a record,
    /// its silence is counted from here, so that a missing record of a young lock is not taken for an abort.
    #[prost(message, required, tag = "5")]
    pub last_active: Timestamp,
    /// For a [non-blocking](BatchHeader::non_blocking) read.
    #[prost(bool, tag = "6")]
    pub non_blocking: bool,
}

/// See [`RequestKind::QueryTxn`]. Addressed to the anchor.
#[derive(Clone, PartialEq, prost::Message)]
pub struct QueryTxn {
    /// Which transaction.
    #[prost(message, required, tag = "1")]
    pub id: TxnId,
    /// Its anchor.
    #[prost(bytes = "bytes", tag = "2")]
    pub anchor: Bytes,
    /// Notes besides that a request of the transaction waits for others, or waits no longer: how deadlocks are found.
    #[prost(message, optional, tag = "3")]
    pub note: Option<WaitEdge>,
}

/// A request of a transaction waits for other transactions.
#[derive(Clone, PartialEq, prost::Message)]
pub struct WaitEdge {
    /// Which wait: random, so that two rounds of a search can tell that an edge is the same wait still.
    #[prost(fixed64, tag = "1")]
    pub wait: u64,
    /// Whom it waits for; empty when the wait is over.
    #[prost(message, repeated, tag = "2")]
    pub blockers: Vec<TxnMeta>,
    /// The key that it waits for.
    #[prost(bytes = "bytes", tag = "3")]
    pub key: Bytes,
    /// It waits only behind other waiters. A node that drops this may end with a victim a cycle that needed none.
    #[prost(bool, tag = "4")]
    pub is_soft: bool,
}

/// See [`RequestKind::ResolveIntents`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct ResolveIntents {
    /// Where to look.
    #[prost(message, required, tag = "1")]
    pub span: Span,
    /// Whose intents.
    #[prost(message, required, tag = "2")]
    pub txn: TxnId,
    /// The epoch whose intents count; those of lower epochs are removed.
    #[prost(uint32, tag = "3")]
    pub epoch: u32,
    /// What the transaction came to: `Committed`, `Aborted`, or `Pending` when it was only pushed.
    #[prost(enumeration = "TxnStatus", tag = "4")]
    pub status: i32,
    /// Its commit timestamp, or the one it was pushed to.
    #[prost(message, required, tag = "5")]
    pub timestamp: Timestamp,
    /// Its writes that do not count, although it committed.
    #[prost(message, repeated, tag = "6")]
    pub ignored: Vec<SequenceSpan>,
}

/// See [`RequestKind::QueryIntent`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct QueryIntent {
    /// The key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The transaction whose write is looked for, at its epoch, and at or below its write timestamp.
    #[prost(message, required, tag = "2")]
    pub txn: TxnMeta,
}

/// See [`RequestKind::RecoverTxn`]. Addressed to the anchor.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RecoverTxn {
    /// The transaction, with the epoch and write timestamp the verdict was reached for.
    #[prost(message, required, tag = "1")]
    pub txn: TxnMeta,
    /// Whether every write in flight was found.
    #[prost(bool, tag = "2")]
    pub committed: bool,
}

/// See [`RequestKind::MarkCommitted`]. It is kept in memory, with the lease.
#[derive(Clone, PartialEq, prost::Message)]
pub struct MarkCommitted {
    /// The key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// Whose intent.
    #[prost(message, required, tag = "2")]
    pub txn: TxnId,
    /// Where it has committed.
    #[prost(message, required, tag = "3")]
    pub timestamp: Timestamp,
}

/// See [`RequestKind::ReleaseLocks`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct ReleaseLocks {
    /// Whose locks.
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    /// Where.
    #[prost(message, required, tag = "2")]
    pub span: Span,
    /// The strength that stronger locks keep. Needs cluster version 6, since older nodes would release them.
    #[prost(enumeration = "LockStrength", tag = "3")]
    pub kept: i32,
}

impl ReleaseLocks {
    /// Releases the locks in a span completely.
    pub fn new(txn: TxnId, span: Span) -> Self {
        ReleaseLocks { txn, span, kept: LockStrength::None as i32 }
    }
}

/// See [`RequestKind::ClearSpan`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct ClearSpan {
    /// What to remove.
    #[prost(message, required, tag = "1")]
    pub span: Span,
    /// Nobody reads the span at or above this. Its ranges refuse reads below from then on, which would find it empty.
    #[prost(message, required, tag = "2")]
    pub unused_since: Timestamp,
}

/// See [`RequestKind::CollectGarbage`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct CollectGarbage {
    /// Any key of the range.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The new threshold: nothing can be read below it afterwards.
    #[prost(message, required, tag = "2")]
    pub threshold: Timestamp,
}

/// See [`RequestKind::SplitRange`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct SplitRange {
    /// First key of the new right range.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The boundary is to stay, also if it is there already.
    #[prost(bool, tag = "2")]
    pub is_sticky: bool,
}

/// See [`RequestKind::UnsplitRange`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct UnsplitRange {
    /// First key of the range. Where none begins there, there is nothing to do.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
}

/// See [`RequestKind::DecideMerge`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct DecideMerge {
    /// First key of the left neighbour that the freeze names.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The right range.
    #[prost(message, required, tag = "2")]
    pub right: FrozenRange,
    /// Every node of it has said that it is ready. Otherwise the merge is to be ruled out.
    #[prost(bool, tag = "3")]
    pub commit: bool,
}

/// What a merge takes over of a range, beside its data.
#[derive(Clone, PartialEq, prost::Message)]
pub struct FrozenRange {
    /// With its freeze.
    #[prost(message, required, tag = "1")]
    pub descriptor: RangeDescriptor,
    /// Statistics of its data.
    #[prost(message, required, tag = "2")]
    pub stats: MvccStats,
    /// Nothing of it can be read below.
    #[prost(message, required, tag = "3")]
    pub gc_threshold: Timestamp,
    /// Its unreplicated locks.
    #[prost(message, repeated, tag = "4")]
    pub locks: Vec<CarriedLocks>,
    /// Above every future timestamp that it has served or closed.
    #[prost(message, optional, tag = "5")]
    pub future_limit: Option<Timestamp>,
    /// The bound on its versions' timestamps, if it has one.
    #[prost(message, optional, tag = "6")]
    pub newest_write: Option<NewestWrite>,
}

/// See [`RequestKind::TransferLease`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct TransferLease {
    /// Any key of the range.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The node to move it to.
    #[prost(uint64, tag = "2")]
    pub target_node: u64,
}

/// See [`RequestKind::Increment`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Increment {
    /// The counter's key; its value is a big-endian `i64`, absent meaning 0.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// What to add.
    #[prost(sint64, tag = "2")]
    pub by: i64,
    /// Unless 0, the leaseholder may store a bound that covers so many positions, and count below it in memory.
    /// The request may then be repeated, and only reads if `by` is 0. Requires cluster version 6.
    #[prost(uint32, tag = "3")]
    pub reserve_max: u32,
}

/// See [`RequestKind::EnterRange`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct EnterRange {
    /// The keys of the directory that it is about: the range's own entry and those that it replaces, or its entry by ID.
    #[prost(message, required, tag = "3")]
    pub span: Span,
    /// What its leaseholder knows of the range.
    #[prost(message, required, tag = "2")]
    pub descriptor: RangeDescriptor,
}
