//! Transactions side by side on one real range: totals hold, and what serializability forbids does not happen.

use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use clock::{Hlc, Random, SimulatedTime, Tasks, Timestamp, VolatileCeiling};
use kv_types::api::{
    BatchRequest, BatchResponse, KvError, ReleaseLocks, RequestKind, RetryReason, Sender, UNREPLICATED_LOCKS_MAX,
    error_detail,
};

use crate::{
    Database, Error, Expiration, LeasedReads, LockStrength, OwnWrites, ScanRequest, Settings, Transaction, TxnOptions,
    WaitPolicy,
};

const START_NS: u64 = 1_700_000_000_000_000_000;

/// A network before the range: it delays, and loses requests and answers.
struct Link {
    range: Arc<dyn Sender>,
    random: Random,
    loss: f64,
}

#[async_methods]
impl Sender for Link {
    fn supports(&self, feature: kv_types::version::Feature) -> bool {
        self.range.supports(feature)
    }

    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        let lost = || {
            let message = "the link lost it".to_owned();
            KvError::Ambiguous(error_detail::Ended { message, other: None })
        };
        tokio::time::sleep(Duration::from_micros(self.random.range(0, 3_000))).await;
        if self.random.chance(self.loss) {
            return Err(lost());
        }
        let answer = self.range.send(batch).await;
        tokio::time::sleep(Duration::from_micros(self.random.range(0, 3_000))).await;
        if self.random.chance(self.loss) { Err(lost()) } else { answer }
    }
}

/// A network that is slow to carry the answers of scans.
struct LateScans(Arc<dyn Sender>);

#[async_methods]
impl Sender for LateScans {
    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        let scans = batch.requests.iter().any(|request| matches!(request.kind, Some(RequestKind::Scan(_))));
        let answer = self.0.send(batch).await;
        if scans {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        answer
    }
}

fn database(seed: u64) -> Database {
    database_over(seed, 0.0)
}

fn database_over(seed: u64, loss: f64) -> Database {
    let error = Duration::from_millis(1);
    let time = SimulatedTime::starting_at(START_NS, error);
    let hlc = Arc::new(Hlc::new(Arc::new(time), error, Arc::new(VolatileCeiling), Timestamp::MIN));
    let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
    let random = Random::from_seed(seed);
    let range = kv::local_range(hlc.clone(), tasks.clone(), random.fork("range"), kv::Settings::default());
    let link = Arc::new(Link { range, random: random.fork("link"), loss });
    Database::new(link, hlc, tasks, random.fork("gateway"), 1, Settings::default())
}

fn account(number: u64) -> Bytes {
    Bytes::from(format!("\x04account{number:03}"))
}

fn amount(value: Option<Bytes>) -> i64 {
    value.map_or(0, |value| i64::from_be_bytes(value[..].try_into().expect("amounts are eight bytes")))
}

fn stored(amount: i64) -> Bytes {
    Bytes::copy_from_slice(&amount.to_be_bytes())
}

fn all_accounts() -> ScanRequest {
    ScanRequest::over(account(0), account(999))
}

async fn total(transaction: &Transaction, page_rows: u64) -> Result<i64, Error> {
    let mut request = ScanRequest { max_rows: page_rows, own_writes: OwnWrites::All, ..all_accounts() };
    let mut sum = 0;
    loop {
        let page = transaction.scan(&request).await?;
        sum += page.rows.into_iter().map(|row| amount(Some(row.value))).sum::<i64>();
        match page.resume {
            Some(rest) => request = request.resumed(rest),
            None => return Ok(sum),
        }
    }
}

async fn transfer(database: &Database, random: &Random, accounts: u64, lock: LockStrength) -> Result<(), Error> {
    let (from, to) = (random.range(0, accounts), random.range(0, accounts));
    if from == to {
        return Ok(());
    }
    let by = random.range(1, 10) as i64;
    let transaction = database.begin(TxnOptions::default())?;
    let moved = async {
        let from_amount = amount(transaction.get(account(from), lock).await?);
        let to_amount = amount(transaction.get(account(to), lock).await?);
        transaction.put(account(from), stored(from_amount - by)).await?;
        transaction.put(account(to), stored(to_amount + by)).await?;
        Ok::<(), Error>(())
    };
    match moved.await {
        Ok(()) => transaction.commit().await.map(|_| ()),
        Err(error) => {
            transaction.rollback().await;
            Err(error)
        }
    }
}

/// Runs it until it commits. Every refusal must be one that a client may answer by trying again.
async fn until_done<F: Future<Output = Result<(), Error>>>(attempt: impl Fn() -> F) -> u32 {
    for retries in 0..10_000 {
        match attempt().await {
            Ok(()) => return retries,
            Err(error) => assert!(
                matches!(
                    error,
                    Error::Retry(_) | Error::StatementRetry(_) | Error::Deadlock(_) | Error::Unavailable { .. }
                ),
                "{error}"
            ),
        }
    }
    panic!("a transaction starves");
}

async fn fill(database: &Database, accounts: u64) {
    let transaction = database.begin(TxnOptions::default()).expect("the clock answers");
    for number in 0..accounts {
        transaction.put(account(number), stored(100)).await.expect("it fits the buffer");
    }
    let outcome = transaction.commit().await.expect("nobody is in the way");
    assert!(outcome.one_phase, "one range takes one phase");
}

fn run<F: Future>(test: F) -> F::Output {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime starts").block_on(test)
}

async fn bank(seed: u64, lock: LockStrength, loss: f64) {
    const ACCOUNTS: u64 = 6;
    let database = database_over(seed, loss);
    fill(&database, ACCOUNTS).await;
    let random = Random::from_seed(seed);
    let movers = (0..4).map(|mover| {
        let (database, random) = (database.clone(), random.fork(&format!("mover {mover}")));
        async move {
            for _ in 0..30 {
                until_done(|| transfer(&database, &random, ACCOUNTS, lock)).await;
            }
        }
    });
    let reader = {
        let database = database.clone();
        async move {
            for pages in 0..40 {
                until_done(|| async {
                    let transaction = database.begin(TxnOptions::default())?;
                    let sum = total(&transaction, pages % 4).await?;
                    assert_eq!(sum, 100 * ACCOUNTS as i64, "the total holds at every read");
                    transaction.commit().await.map(|_| ())
                })
                .await;
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        }
    };
    tokio::join!(futures::future::join_all(movers), reader);
}

#[test]
fn bank_totals_hold_with_locks() {
    for seed in 0..5 {
        run(bank(seed, LockStrength::Exclusive, 0.0));
    }
}

#[test]
fn bank_totals_hold_without_locks() {
    for seed in 0..5 {
        run(bank(seed, LockStrength::None, 0.0));
    }
}

#[test]
fn bank_totals_hold_when_requests_and_answers_are_lost() {
    for seed in 0..5 {
        run(bank(seed, LockStrength::Exclusive, 0.05));
        run(bank(seed, LockStrength::None, 0.05));
    }
}

/// Two doctors are on call; each may leave if the other stays.
#[test]
fn write_skew_does_not_happen() {
    run(async {
        let database = database(7);
        for round in 0..40 {
            let (first, second) = (account(2 * round), account(2 * round + 1));
            let begin = database.begin(TxnOptions::default()).expect("the clock answers");
            begin.put(first.clone(), stored(1)).await.expect("buffered");
            begin.put(second.clone(), stored(1)).await.expect("buffered");
            begin.commit().await.expect("nobody is in the way");
            let leave = |own: Bytes| {
                let (database, both) = (database.clone(), vec![first.clone(), second.clone()]);
                async move {
                    until_done(|| async {
                        let transaction = database.begin(TxnOptions::default())?;
                        let on_call = transaction.get_many(both.clone(), LockStrength::None).await?;
                        if on_call.into_iter().map(amount).sum::<i64>() == 2 {
                            transaction.put(own.clone(), stored(0)).await?;
                        }
                        transaction.commit().await.map(|_| ())
                    })
                    .await
                }
            };
            tokio::join!(leave(first.clone()), leave(second.clone()));
            let check = database.begin(TxnOptions::default()).expect("the clock answers");
            let on_call = check.get_many(vec![first, second], LockStrength::None).await.expect("readable");
            assert_eq!(on_call.into_iter().map(amount).sum::<i64>(), 1, "somebody stays on call");
        }
    });
}

/// A counter that everybody raises: under locks nobody has to start over, and nothing is lost.
#[test]
fn a_hot_row_loses_nothing_and_restarts_nobody() {
    run(async {
        let database = database(3);
        let raisers = (0..8).map(|_| {
            let database = database.clone();
            async move {
                let mut retries = 0;
                for _ in 0..20 {
                    retries += until_done(|| async {
                        let transaction = database.begin(TxnOptions::default())?;
                        let count = amount(transaction.get(account(1), LockStrength::Exclusive).await?);
                        transaction.put(account(1), stored(count + 1)).await?;
                        transaction.commit().await.map(|_| ())
                    })
                    .await;
                }
                retries
            }
        });
        let retries: u32 = futures::future::join_all(raisers).await.into_iter().sum();
        let check = database.begin(TxnOptions::default()).expect("the clock answers");
        let count = amount(check.get(account(1), LockStrength::None).await.expect("readable"));
        assert_eq!((count, retries), (160, 0));
    });
}

/// The release of a lock travels as any request does, and must not be overtaken by one that its client sends afterwards.
#[test]
fn a_lock_is_free_once_its_holder_was_answered() {
    run(async {
        let database = database(4);
        for round in 0..60 {
            let holder = database.begin(TxnOptions::default()).expect("the clock answers");
            holder.lock(&[account(1)], LockStrength::Exclusive, WaitPolicy::NoWait).await.expect("nobody holds it");
            if round % 4 >= 2 {
                // Long enough for a heartbeat to write its record.
                tokio::time::sleep(Duration::from_secs(3)).await;
            }
            if round % 2 == 0 {
                holder.commit().await.expect("it commits");
            } else {
                holder.rollback().await;
            }
        }
    });
}

/// Who is told first is seen by all who begin later, whatever they touch.
#[test]
fn what_was_acknowledged_is_seen() {
    run(async {
        let database = database(5);
        let mut last = Timestamp::MIN;
        for round in 1..50 {
            let write = database.begin(TxnOptions::default()).expect("the clock answers");
            write.put(account(round % 5), stored(round as i64)).await.expect("buffered");
            let committed = write.commit().await.expect("nobody is in the way").commit_timestamp;
            let read = database.begin(TxnOptions::default()).expect("the clock answers");
            assert!(committed > last && read.read_timestamp() > committed, "external_consistency");
            let seen = read.get(account(round % 5), LockStrength::None).await.expect("readable");
            assert_eq!(amount(seen), round as i64);
            last = committed;
        }
    });
}

#[test]
fn spilled_intents_commit_and_roll_back() {
    run(async {
        let database = database(9);
        let mut database_core = database.settings().clone();
        database_core.write_buffer_bytes = 2_000;
        let small = Database::new(
            database.gateway.sender.clone(),
            database.gateway.hlc.clone(),
            database.gateway.tasks.clone(),
            database.gateway.random.clone(),
            1,
            database_core,
        );
        for commits in [false, true] {
            let writer = small.begin(TxnOptions::default()).expect("the clock answers");
            for number in 0..100 {
                writer.put(account(number), stored(1)).await.expect("spilled or buffered");
            }
            assert_eq!(total(&writer, 7).await.expect("own writes show"), 100);
            if commits {
                assert!(!writer.commit().await.expect("nobody is in the way").one_phase);
            } else {
                writer.rollback().await;
            }
            let reader = small.begin(TxnOptions::default()).expect("the clock answers");
            let expected = if commits { 100 } else { 0 };
            assert_eq!(total(&reader, 0).await.expect("intents are resolved, or waited for"), expected);
        }
    });
}

#[test]
fn many_scans_keep_their_own_limits_and_stop_soon_after_the_shared_one() {
    run(async {
        let database = database(10);
        let row_bytes = (account(0).len() + stored(1).len()) as u64;
        let scan = |first, max_rows, max_bytes| ScanRequest {
            start: account(first),
            end: account(first + 10),
            max_rows,
            max_bytes,
            ..ScanRequest::default()
        };

        let writer = database.begin(TxnOptions::default()).expect("the clock answers");
        for number in 0..100 {
            writer.put(account(number), stored(1)).await.expect("buffered");
        }
        // No range counts the buffered rows.
        let whole = Vec::from_iter((0..10).map(|part| scan(10 * part, 0, 0)));
        let pages = writer.scan_many(&whole, 10 * row_bytes).await.expect("read");
        let lengths = Vec::from_iter(pages.iter().map(|page| page.rows.len()));
        assert_eq!(lengths, [10, 10, 10, 0, 0, 0, 0, 0, 0, 0]);
        assert!(
            pages[3..].iter().zip(&whole[3..]).all(|(page, scan)| page.resume.as_ref().unwrap().start == scan.start)
        );
        writer.commit().await.expect("nobody is in the way");

        let reader = database.begin(TxnOptions::default()).expect("the clock answers");
        let limited = [scan(0, 3, 0), scan(10, 0, 2 * row_bytes), scan(20, 0, 0)];
        let pages = reader.scan_many(&limited, 1 << 20).await.expect("read");
        let found = Vec::from_iter(pages.iter().map(|page| (page.rows.len(), page.resume.is_some())));
        assert_eq!(found, [(3, true), (2, true), (10, false)]);
    });
}

/// A statement reads ahead of what it writes.
#[test]
fn a_scan_shows_what_is_spilled_while_its_answer_is_under_way() {
    run(async {
        let database = database(11);
        let late = Database::new(
            Arc::new(LateScans(database.gateway.sender.clone())),
            database.gateway.hlc.clone(),
            database.gateway.tasks.clone(),
            database.gateway.random.clone(),
            1,
            database.settings().clone(),
        );
        for own_writes in [OwnWrites::All, OwnWrites::BeforeStatement] {
            let writer = late.begin(TxnOptions::default()).expect("the clock answers");
            writer.put(account(1), stored(1)).await.expect("buffered");
            writer.statement();
            let spill = async {
                tokio::time::sleep(Duration::from_millis(100)).await;
                writer.spill().await
            };
            let request = ScanRequest { own_writes, ..all_accounts() };
            let (page, spilled) = tokio::join!(writer.scan(&request), spill);
            spilled.expect("nobody is in the way");
            assert_eq!(page.expect("readable").rows.len(), 1);
            writer.rollback().await;
        }
    });
}

/// What a statement has read that is not through yet must hold at the commit, though another one would rather be executed again.
#[test]
fn no_statement_is_executed_again_while_an_earlier_one_reads_on() {
    run(async {
        let database = database(13);
        fill(&database, 2).await;
        for reads_on in [false, true] {
            let reader = database.begin(TxnOptions::default()).expect("the clock answers");
            reader.statement();
            reader.get(account(0), LockStrength::None).await.expect("readable");
            let earlier = reads_on.then(|| reader.read_on());
            reader.statement();
            reader.get(account(1), LockStrength::None).await.expect("readable");
            let writer = database.begin(TxnOptions::default()).expect("the clock answers");
            writer.put(account(1), stored(7)).await.expect("buffered");
            writer.commit().await.expect("nobody is in the way");
            let refused = reader.get(account(1), LockStrength::Exclusive).await.expect_err("it was written since");
            assert_eq!(matches!(refused, Error::Retry(_)), reads_on, "{refused}");
            assert_eq!(matches!(refused, Error::StatementRetry(_)), !reads_on, "{refused}");
            drop(earlier);
            reader.rollback().await;
        }
    });
}

/// Both lock a teller and then the branch. The first one's lock on the teller goes, as it does with a lease.
#[test]
fn a_lost_lock_makes_no_deadlock_of_transactions_that_lock_in_one_order() {
    for spills in [false, true] {
        run(async {
            let database = database(15);
            let (teller, branch) = (account(0), account(1));
            let [first, second] = [(); 2].map(|()| database.begin(TxnOptions::default()).expect("the clock answers"));
            for key in [&teller, &branch] {
                first.get(key.clone(), LockStrength::Exclusive).await.expect("locked");
                first.put(key.clone(), stored(1)).await.expect("buffered");
            }
            let lost = ReleaseLocks::new(first.id(), crate::spans::point(teller.clone()));
            let gateway = &database.gateway;
            gateway.send(gateway.header(None), vec![RequestKind::ReleaseLocks(lost).into()]).await.expect("released");
            second.get(teller, LockStrength::Exclusive).await.expect("locked");
            let ends = async {
                if spills {
                    first.spill().await.expect_err("the teller is another's");
                }
                first.commit().await
            };
            let (ended, locked) = tokio::join!(ends, second.get(branch, LockStrength::Exclusive));
            locked.expect("the first has yielded");
            assert!(matches!(&ended, Err(Error::Retry(why)) if why.reason == RetryReason::LockLost), "{ended:?}");
        });
    }
}

#[test]
fn replicated_locks_leave_room_for_an_unreplicated_one() {
    run(async {
        let database = database(16);
        let [transaction, rival] = [(); 2].map(|()| database.begin(TxnOptions::default()).expect("the clock answers"));
        let keys = Vec::from_iter((1..=UNREPLICATED_LOCKS_MAX as u64).map(account));
        for page in keys.chunks(4_096) {
            transaction.lock(page, LockStrength::Exclusive, WaitPolicy::Wait).await.expect("locked");
        }

        transaction.get(account(0), LockStrength::Exclusive).await.expect("locked");
        transaction.put(account(0), stored(1)).await.expect("buffered");
        for key in [account(0), account(1), account(UNREPLICATED_LOCKS_MAX as u64)] {
            let refused = rival.lock(&[key], LockStrength::Share, WaitPolicy::NoWait).await;
            assert!(matches!(refused, Err(Error::LockTimeout { .. })), "{refused:?}");
        }
        transaction.commit().await.expect("no lock was lost");
    });
}

#[test]
fn a_lock_that_a_savepoint_gave_back_is_waited_for() {
    run(async {
        let database = database(17);
        let [first, second] = [(); 2].map(|()| database.begin(TxnOptions::default()).expect("the clock answers"));
        let savepoint = first.savepoint().expect("it is active");
        first.get(account(0), LockStrength::Exclusive).await.expect("locked");
        first.release_held(first.roll_back_to(savepoint).expect("it is active")).await;
        second.get(account(0), LockStrength::Exclusive).await.expect("locked");
        first.put(account(0), stored(1)).await.expect("buffered");
        let leaves = async {
            tokio::time::sleep(Duration::from_millis(100)).await;
            second.rollback().await;
        };
        tokio::join!(first.commit(), leaves).0.expect("it has waited");
    });
}

/// Beyond its lease a transaction commits only if what it took from a cache is unchanged.
#[test]
fn lease_bounds_use() {
    run(async {
        let database = database(11);
        fill(&database, 2).await;
        for is_changed in [false, true] {
            let read_at = database.now().expect("the clock answers");
            let expiration = Expiration::at(read_at.plus(Duration::from_millis(100)).wall_ns);
            tokio::time::sleep(Duration::from_millis(200)).await;
            if is_changed {
                let change = database.begin(TxnOptions::default()).expect("the clock answers");
                change.put(account(0), stored(7)).await.expect("buffered");
                change.commit().await.expect("nobody is in the way");
            }
            let late = database.begin(TxnOptions::default()).expect("the clock answers");
            late.rely_on(LeasedReads { keys: vec![account(0)], read_at, expiration });
            late.put(account(1), stored(1)).await.expect("buffered");
            match late.commit().await {
                Ok(_) => assert!(!is_changed, "it committed by what had changed"),
                Err(Error::Retry(conflict)) if is_changed => assert_eq!(conflict.reason, RetryReason::LeaseExpired),
                Err(other) => panic!("{other}"),
            }
        }
    });
}

#[test]
fn a_fork_prevents_bulk_loads_only_while_it_lives() {
    run(async {
        let database = database(12);
        let options = TxnOptions { isolation: crate::Isolation::ReadCommitted, ..TxnOptions::default() };
        let root = database.begin(options).expect("the clock answers");

        let fork = root.fork().await.expect("nothing is being loaded");
        assert!(root.is_reading_on());
        drop(fork);
        assert!(!root.is_reading_on());
    });
}
