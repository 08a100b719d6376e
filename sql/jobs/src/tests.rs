//! Two registries on one range, in virtual time. The tests play the part of the job's code.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use clock::{Hlc, Random, SimulatedTime, Tasks, VolatileCeiling};
use sql_error::{SqlError, code};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{advance, timeout};
use txn::{Database, LockStrength, Span, Timestamp, Transaction, TxnOptions};

use super::*;

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test(start_paused = true)]
async fn an_adopted_job_keeps_its_progress_and_fences_its_old_worker() {
    let mut test = Test::new();
    let (id, old) = test.start().await;
    old.job.complete_span(&span("a", "c"), 2, async { Ok(()) }).await.unwrap();
    old.job.complete_span(&span("c", "e"), 2, async { Err(SqlError::lock_timeout()) }).await.unwrap_err();
    let publication = test.begin();

    test.script.is_first_dead.store(true, Ordering::SeqCst);
    let new = test.next().await;
    assert_eq!(new.job.claimed.node, Some(2));
    assert_eq!(new.job.payload::<u32>(), Ok(7));
    assert_eq!(new.job.progress().await.unwrap().spans.missing(&span("a", "z")), [span("c", "z")]);
    old.job.verify(&publication).await.unwrap_err();
    publication.rollback().await;

    new.end(Ok(()));
    assert_eq!(test.nodes[0].wait(id).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_draining_node_hands_its_jobs_over_without_canceling_them() {
    let mut test = Test::new();
    let (id, old) = test.start().await;

    test.nodes[0].drain().await;
    test.nodes[0].cancel_in_background(id);
    assert!(old.result.is_closed());
    test.next().await.end(Ok(()));

    assert_eq!(test.nodes[0].wait(id).await, Ok(()));
    assert_eq!(test.nodes[1].counts().succeeded, 1);
}

#[tokio::test(start_paused = true)]
async fn transient_errors_are_retried_and_permanent_ones_reach_the_waiter_whole() {
    let violation = SqlError::new(code::UNIQUE_VIOLATION, "m").detail("d").hint("h").context("x");
    for error in [violation.table_in(1, "t").schema("s").column("c").constraint("k"), SqlError::raised("40001", "m")] {
        let mut test = Test::new();
        let (id, step) = test.start().await;
        step.end(Err(SqlError::lock_timeout()));
        test.next().await.end(Err(error.clone()));

        for result in [Err(SqlError::internal("retried")), Ok(())] {
            let step = test.next().await;
            assert!(step.is_revert);
            step.end(result);
        }
        assert_eq!(test.nodes[1].wait(id).await, Err(error));
        assert_eq!(test.nodes[0].counts().retries, 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_fails_the_job() {
    let mut test = Test::new();
    let (id, step) = test.start().await;

    drop(step);
    test.next().await.end(Ok(()));
    assert_eq!(test.nodes[0].wait(id).await.unwrap_err().code, code::INTERNAL_ERROR);
}

#[tokio::test(start_paused = true)]
async fn pause_and_cancel_fence_the_worker_at_once() {
    let mut test = Test::new();
    let (id, step) = test.start().await;

    test.nodes[1].control(&[id], JobCommand::Pause).await.unwrap();
    step.job.checkpoint(|_| {}).await.unwrap_err();
    assert!(timeout(Duration::from_secs(30), test.steps.recv()).await.is_err());
    assert_eq!(test.nodes[1].get(id).await.unwrap().status, JobStatus::Paused);

    test.nodes[1].control(&[id], JobCommand::Resume).await.unwrap();
    let step = test.next().await;
    test.nodes[0].control(&[id], JobCommand::Cancel).await.unwrap();
    step.job.forbid_cancel(&test.begin()).await.unwrap_err();

    test.next().await.end(Ok(()));
    assert_eq!(test.nodes[0].wait(id).await.unwrap_err().code, code::QUERY_CANCELED);
}

#[tokio::test(start_paused = true)]
async fn a_checkpoint_commits_above_polls_in_one_round_trip() {
    let mut test = Test::new();
    let (id, step) = test.start().await;
    let checkpoint = test.begin();
    step.job.checkpoint_in(&checkpoint, |progress| progress.done = 1).await.unwrap();
    let rounds = checkpoint.rounds();

    let before_poll = test.begin().read_timestamp();
    assert_eq!(test.nodes[1].get(id).await.unwrap().progress.done, 0);

    let outcome = checkpoint.commit().await.unwrap();
    assert!(outcome.commit_timestamp > before_poll);
    assert_eq!(outcome.rounds, rounds + 1);
    assert_eq!(step.job.progress().await.unwrap().done, 1);
}

#[tokio::test(start_paused = true)]
async fn a_published_job_never_reverts() {
    let mut test = Test::new();
    let (id, step) = test.start().await;
    let publication = test.begin();
    step.job.forbid_cancel(&publication).await.unwrap();
    publication.commit().await.unwrap();

    test.nodes[1].control(&[id], JobCommand::Cancel).await.unwrap_err();
    step.end(Err(SqlError::division_by_zero()));
    test.next().await.end(Ok(()));
    assert_eq!(test.nodes[0].wait(id).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn checkpoints_renew_a_protection_and_its_expiry_fails_a_paused_job() {
    let mut test = Test::new();
    let (id, step) = test.start().await;
    step.job.protect(vec![span("a", "z")], test.begin().read_timestamp()).await.unwrap();
    for _ in 0..3 {
        advance(20 * HOUR).await;
        step.job.checkpoint(|_| {}).await.unwrap();
    }

    test.nodes[0].control(&[id], JobCommand::Pause).await.unwrap();
    advance(26 * HOUR).await;
    test.next().await.end(Ok(()));

    assert!(test.nodes[0].wait(id).await.unwrap_err().message.contains("has expired"));
    assert_eq!(test.begin().get(kv_types::keys::protection(id.0), LockStrength::None).await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn a_timestamp_below_the_threshold_cannot_be_protected() {
    let mut test = Test::new();
    let past = test.begin().read_timestamp();
    let (_, step) = test.start().await;
    test.nodes[0].database().clear_span(span("a", "b"), test.begin().read_timestamp()).await.unwrap();

    let error = step.job.protect(vec![span("c", "d")], past).await.unwrap_err();
    assert_eq!(error.code, code::OBJECT_NOT_IN_PREREQUISITE_STATE);
}

#[tokio::test(start_paused = true)]
async fn only_committed_jobs_exist_and_finished_ones_are_kept_for_two_weeks() {
    let mut test = Test::new();
    let transaction = test.begin();
    test.nodes[0].create(&transaction, new_job()).await.unwrap();
    transaction.rollback().await;

    let (id, step) = test.start().await;
    assert_eq!(test.nodes[1].ensure(new_job()).await, Ok(id));
    step.end(Ok(()));
    test.nodes[0].wait(id).await.unwrap();

    for (days, expected) in [(13, 1), (2, 0)] {
        advance(days * 24 * HOUR).await;
        assert!(timeout(Duration::from_secs(5), test.steps.recv()).await.is_err());
        assert_eq!(list(test.nodes[0].database(), true).await.unwrap().len(), expected);
    }
}

#[test]
fn a_span_set_matches_a_set_of_keys() {
    let random = Random::from_seed(1);
    let draw = || {
        let keys = random.range(0, 30) as u8..random.range(0, 30) as u8;
        (Span { start: vec![keys.start].into(), end: vec![keys.end].into() }, keys)
    };

    for _ in 0..200 {
        let mut set = SpanSet::default();
        let mut model = Vec::new();
        for _ in 0..8 {
            let (inserted, keys) = draw();
            set.insert(&inserted);
            model.extend(keys);

            let (within, keys) = draw();
            let missing = set.missing(&within).into_iter().flat_map(|gap| gap.start[0]..gap.end[0]);
            assert!(missing.eq(keys.filter(|key| !model.contains(key))), "{set:?}");
        }
    }
}

fn span(start: &'static str, end: &'static str) -> Span {
    Span { start: start.into(), end: end.into() }
}

fn new_job() -> NewJob {
    NewJob { kind: "TEST", payload: 7.into(), ..NewJob::default() }
}

struct Test {
    nodes: [Arc<Jobs>; 2],
    script: Arc<Script>,
    steps: mpsc::UnboundedReceiver<Step>,
}

impl Test {
    fn new() -> Test {
        let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
        let time = SimulatedTime::starting_at(1_790_000_000_000_000_000, Duration::ZERO);
        let hlc = Arc::new(Hlc::new(Arc::new(time), Duration::ZERO, Arc::new(VolatileCeiling), Timestamp::MIN));
        let range = kv::local_range(hlc.clone(), tasks.clone(), Random::from_seed(0), kv::Settings::default());

        let (sender, steps) = mpsc::unbounded_channel();
        let script = Arc::new(Script { steps: sender, is_first_dead: false.into() });
        let nodes = [1, 2].map(|node| {
            let random = Random::from_seed(node);
            let database = Database::new(range.clone(), hlc.clone(), tasks.clone(), random, node, Default::default());
            let jobs = Jobs::new(database, script.clone());
            jobs.register("TEST", script.clone());
            jobs
        });
        Test { nodes, script, steps }
    }

    fn begin(&self) -> Arc<Transaction> {
        self.nodes[0].database().begin(TxnOptions::default()).unwrap()
    }

    async fn start(&mut self) -> (JobId, Step) {
        (self.nodes[0].ensure(new_job()).await.unwrap(), self.next().await)
    }

    async fn next(&mut self) -> Step {
        timeout(Duration::from_secs(60), self.steps.recv()).await.unwrap().unwrap()
    }
}

/// A call of `resume` or `revert`. It panics if this is dropped.
struct Step {
    job: Job,
    is_revert: bool,
    result: oneshot::Sender<Result<(), SqlError>>,
}

impl Step {
    fn end(self, result: Result<(), SqlError>) {
        self.result.send(result).unwrap();
    }
}

struct Script {
    steps: mpsc::UnboundedSender<Step>,
    is_first_dead: AtomicBool,
}

impl Script {
    async fn step(&self, job: &Job, is_revert: bool) -> Result<(), SqlError> {
        let (result, ended) = oneshot::channel();
        self.steps.send(Step { job: job.clone(), is_revert, result }).unwrap();
        ended.await.unwrap()
    }
}

#[async_methods]
impl JobKind for Script {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        self.step(job, false).await
    }

    async fn revert(&self, job: &Job) -> Result<(), SqlError> {
        self.step(job, true).await
    }
}

#[async_methods]
impl JobCluster for Script {
    async fn blocker(&self, _: crate::JobId, _: Vec<Span>) -> Option<String> {
        None
    }

    fn require_jobs(&self) -> Result<(), SqlError> {
        Ok(())
    }

    fn is_live(&self, node_id: u64) -> bool {
        node_id != 1 || !self.is_first_dead.load(Ordering::SeqCst)
    }

    async fn range_starts(&self, _: Span) -> Result<Vec<Bytes>, SqlError> {
        Ok(Vec::new())
    }
}
