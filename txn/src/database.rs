//! The door to the ranges: begins transactions, and does the few things that need none.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::{Hlc, Random, Tasks, Timestamp};
use kv_types::api::{
    BatchHeader, BatchResponse, ClearSpan, Export, Exported, Increment, KvError, Request, RequestKind, ResponseKind,
    Sampled, Sampling, Scan, Sender, Span,
};
use kv_types::version::Feature;
use shortcuts::Shortcut;

use crate::gateway::Gateway;
use crate::heartbeat::Heartbeats;
use crate::{Error, LeafInput, Settings, SharedCounts, Transaction, TxnOptions};

/// How long a closed timestamp may take to get to a follower: two intervals of its asking, a write under way, and the way there.
const CLOSED_TIMESTAMP_TRAVEL: Duration = Duration::from_millis(800);

/// Older nodes would write on each request, which may be repeated.
const COUNTER_RESERVES: Feature = Feature::v6("counting in a leaseholder's memory");

/// What begins transactions on one gateway. Cheap to clone.
#[derive(Clone)]
pub struct Database {
    pub(crate) gateway: Arc<Gateway>,
}

impl Database {
    /// A coordinator that speaks to ranges through `sender`, for the gateway on node `gateway`.
    pub fn new(
        sender: Arc<dyn Sender>,
        hlc: Arc<Hlc>,
        tasks: Tasks,
        random: Random,
        gateway: u64,
        mut settings: Settings,
    ) -> Self {
        // Less would merge the spans of unrelated tables, which conflicts with background work.
        let span_bytes = settings.read_span_bytes;
        settings.read_span_bytes = Shortcut::CondensedSpans.select(usize::MAX, span_bytes, span_bytes.min(16 << 10));

        let heartbeats = Heartbeats::start(sender.clone(), hlc.clone(), &tasks, settings.heartbeat_interval);
        let (node_id, counts, staged) = (gateway, SharedCounts::default(), Default::default());
        let shared_buffer = Arc::new(tokio::sync::Semaphore::new(settings.shared_buffer_bytes));
        let gateway =
            Gateway { sender, hlc, tasks, random, node_id, settings, heartbeats, counts, shared_buffer, staged };
        Database { gateway: Arc::new(gateway) }
    }

    /// Begins a transaction: takes its snapshot, sends nothing.
    ///
    /// # Errors
    /// [`Error::Clock`]; [`Error::AsOfFuture`] when `as_of` lies above the clock.
    pub fn begin(&self, options: TxnOptions) -> Result<Arc<Transaction>, Error> {
        Transaction::start(self.gateway.clone(), options)
    }

    /// Begins a transaction that reads for another, of any node: see [`Transaction::delegate`].
    /// REQUIRES: it is used for nothing but reads without locks, and then dropped.
    pub fn begin_leaf(&self, input: LeafInput) -> Arc<Transaction> {
        Transaction::begin_leaf(self.gateway.clone(), input)
    }

    /// The gateway's clock now: what `AS OF` is measured against, and what `now()` in SQL may be made from.
    ///
    /// # Errors
    /// [`Error::Clock`].
    pub fn now(&self) -> Result<Timestamp, Error> {
        Ok(self.gateway.hlc.now()?)
    }

    /// No commit that has been acknowledged on any node has a later timestamp.
    pub fn uncertainty_limit(&self) -> Timestamp {
        // Its logical part is the largest, so a read there would push writers into the next nanosecond, ahead of any clock.
        Timestamp::new(self.gateway.hlc.uncertainty_limit().wall_ns + 1, 0)
    }

    /// How far behind [`Database::now`] a read must lie for any follower that is in touch with its leaseholder to serve it.
    pub fn follower_read_delay(&self) -> Duration {
        // This clock may be two errors ahead of true time, and the leaseholder's two behind.
        self.gateway.settings.closed_timestamp_lag + 4 * self.gateway.hlc.max_clock_error() + CLOSED_TIMESTAMP_TRAVEL
    }

    /// What its transactions have met.
    pub fn counts(&self) -> SharedCounts {
        self.gateway.counts.clone()
    }

    /// The node whose gateway this is.
    pub fn gateway(&self) -> u64 {
        self.gateway.node_id
    }

    /// The settings in force.
    pub fn settings(&self) -> &Settings {
        &self.gateway.settings
    }

    /// Where tasks beside their statement are started.
    pub fn tasks(&self) -> &Tasks {
        &self.gateway.tasks
    }

    /// Adds to a counter outside any transaction, and returns its new value. What a transaction that rolls back took from
    /// it stays taken, as with a sequence.
    ///
    /// # Errors
    /// Those of the range; [`Error::Ambiguous`] when the addition may or may not have happened.
    pub async fn increment(&self, key: Bytes, by: i64) -> Result<i64, Error> {
        self.send_increment(Increment { key, by, reserve_max: 0 }).await
    }

    /// The same in real-time order, but usually without a consensus round: the leaseholder stores a bound up to
    /// `reserve_max` ahead, and counts in memory. A failure may skip that much. Only this call and a locking read return
    /// the exact value, and with `by` 0 it just reads.
    ///
    /// # Errors
    /// As [`Database::increment`].
    pub async fn draw(&self, key: Bytes, by: i64, reserve_max: u32) -> Result<i64, Error> {
        let reserve_max = match self.gateway.sender.supports(COUNTER_RESERVES) {
            true if Shortcut::CounterReserves.is_taken_if(reserve_max > 1) => reserve_max.max(1),
            true => 1,
            false => 0,
        };
        self.send_increment(Increment { key, by, reserve_max }).await
    }

    async fn send_increment(&self, increment: Increment) -> Result<i64, Error> {
        let response = self.send_alone(RequestKind::Increment(increment).into()).await?;
        match response.responses.into_iter().next().and_then(|response| response.kind) {
            Some(ResponseKind::Counter(counter)) => Ok(counter.value),
            other => Err(Error::Internal(format!("an increment was answered by {other:?}"))),
        }
    }

    /// Removes every version in a span that nobody can see any more (a dropped index, a load that was rolled back).
    /// Reads below `unused_since` are refused from then on, in all of the ranges that it touches.
    ///
    /// # Errors
    /// Those of the ranges; the span may then be cleared in part.
    pub async fn clear_span(&self, span: Span, unused_since: Timestamp) -> Result<(), Error> {
        self.send_alone(RequestKind::ClearSpan(ClearSpan { span, unused_since }).into()).await?;
        Ok(())
    }

    /// Reads one page of a span's versions, up to `read_timestamp`. Writers in its way are pushed above that.
    ///
    /// REQUIRES: the cluster version is at least 5.
    ///
    /// # Errors
    /// Those of the range; [`Error::BelowGcThreshold`] if the versions since [`Export::since`] are no longer complete.
    pub async fn export(
        &self,
        Span { start, end }: Span,
        export: Export,
        read_timestamp: Timestamp,
        max_bytes: u64,
    ) -> Result<Exported, Error> {
        self.gateway.hlc.reach(read_timestamp).await?;

        let header = BatchHeader {
            read_timestamp,
            max_bytes,
            historical: true,
            non_blocking: true,
            ..self.gateway.header(None)
        };
        let scan = Scan { start, end, export: Some(Box::new(export)), ..Scan::default() };
        let response = self.gateway.send(header, vec![RequestKind::Scan(scan).into()]).await?;
        match response.responses.into_iter().next().and_then(|response| response.kind) {
            Some(ResponseKind::Exported(page)) => Ok(page),
            _ => Err(Error::Internal("an export was answered with another kind of response".into())),
        }
    }

    /// Measures or samples a span, as far as its first range reaches.
    ///
    /// REQUIRES: the cluster version is at least 6, and a read at `read_timestamp` is possible.
    ///
    /// # Errors
    /// Those of the range.
    pub async fn sample(
        &self,
        Span { start, end }: Span,
        sampling: Sampling,
        read_timestamp: Timestamp,
    ) -> Result<Sampled, Error> {
        let header = BatchHeader { read_timestamp, historical: true, non_blocking: true, ..self.gateway.header(None) };
        let scan = Scan { start, end, sampling: Some(Box::new(sampling)), ..Scan::default() };
        let response = self.gateway.send(header, vec![RequestKind::Scan(scan).into()]).await?;
        match response.responses.into_iter().next().and_then(|response| response.kind) {
            Some(ResponseKind::Sampled(sampled)) => Ok(sampled),
            _ => Err(Error::Internal("a sample was answered with another kind of response".into())),
        }
    }

    async fn send_alone(&self, request: Request) -> Result<BatchResponse, KvError> {
        self.gateway.send(self.gateway.header(None), vec![request]).await
    }
}
