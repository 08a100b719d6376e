//! The `append` workload, with half of its transaction blocks committed by PREPARE TRANSACTION and COMMIT PREPARED.
//!
//! Each client acts as a transaction manager. Once a transaction is prepared, it has decided to commit, and tries other
//! nodes until one confirms that. The history must be strictly serializable, so a prepared transaction that is lost, or
//! commits with outdated reads, shows as an anomaly.

use std::time::Duration;

use async_methods::async_methods;
use clock::Random;
use tokio::time::sleep;

use super::clients::{self, Clients, Done, Step, Trouble};
use super::transactions::{Model, Transactions};
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{Client, Database, Failure, Rows};
use crate::history::{History, Recorder};

/// The workload's name.
pub const NAME: &str = "prepared";

/// Attempts to end a transaction. They outlast any fault.
const ATTEMPTS: usize = 600;

const UNDEFINED_OBJECT: &str = "42704";

/// The workload.
#[derive(Clone, Copy, Debug)]
pub struct PreparedAppends;

#[async_methods]
impl Workload for PreparedAppends {
    fn name(&self) -> &'static str {
        NAME
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        Transactions::new(Model::Append).set_up(database).await
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        let inner = Transactions::new(Model::Append).clients();
        let two_phase = TwoPhase { database, random: Random::from_seed(load.seed).fork(NAME), share: 0.5 };
        let managers = Managers { inner, two_phase };
        clients::work(&managers, database, load, recorder).await;
    }

    fn check(&self, history: &History) -> Verdict {
        Transactions::new(Model::Append).check(history)
    }
}

struct Managers<'a> {
    inner: Box<dyn Clients>,
    two_phase: TwoPhase<'a>,
}

/// Commits a share of its clients' transactions in two phases.
pub(super) struct TwoPhase<'a> {
    pub database: &'a dyn Database,
    pub random: Random,
    pub share: f64,
}

#[async_methods]
impl Clients for Managers<'_> {
    fn next(&self, number: usize, random: &Random) -> Step {
        self.inner.next(number, random)
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        // A PREPARE of unknown outcome may take effect after its manager has given up on it.
        client.run("SET lock_timeout = '5s'").await?;
        self.inner.execute(&mut self.two_phase.client(client), step).await
    }
}

impl TwoPhase<'_> {
    pub fn client<'a>(&'a self, client: &'a mut dyn Client) -> impl Client + 'a {
        TwoPhaseClient { client, two_phase: self }
    }

    async fn commit(&self, client: &mut dyn Client) -> Result<Rows, Failure> {
        let gid = self.random.next_u64();
        if let Err(failure) = client.run(&format!("PREPARE TRANSACTION '{gid}'")).await {
            if !failure.is_definite() {
                sleep(Duration::from_secs(1)).await;
                self.finish(&format!("ROLLBACK PREPARED '{gid}'")).await?;
            }
            return Err(failure);
        }

        // Long enough for readers to move it, and sometimes for a transaction without heartbeats to be aborted.
        let longest_ms = if self.random.chance(0.03) { 4_000 } else { 200 };
        sleep(Duration::from_millis(self.random.range(0, longest_ms))).await;

        if self.random.chance(0.1) {
            self.finish(&format!("ROLLBACK PREPARED '{gid}'")).await?;
            return Err(Failure { code: Some("40001".to_owned()), message: "rolled back by its manager".to_owned() });
        }
        self.finish(&format!("COMMIT PREPARED '{gid}'")).await.map(|()| Rows::new())
    }

    /// Repeats a decision on random nodes until the transaction is gone.
    async fn finish(&self, sql: &str) -> Result<(), Failure> {
        for _ in 0..ATTEMPTS {
            let node = self.random.range(0, self.database.nodes() as u64) as usize;
            match async { self.database.connect(node).await?.run(sql).await }.await {
                Err(failure) if failure.code.as_deref() != Some(UNDEFINED_OBJECT) => {
                    sleep(Duration::from_millis(100)).await;
                }
                _ => return Ok(()),
            }
        }
        Err(Failure { code: None, message: format!("no node confirmed {sql}") })
    }
}

/// Replaces some COMMIT statements by the two phases.
struct TwoPhaseClient<'a> {
    client: &'a mut dyn Client,
    two_phase: &'a TwoPhase<'a>,
}

#[async_methods]
impl Client for TwoPhaseClient<'_> {
    async fn run(&mut self, sql: &str) -> Result<Rows, Failure> {
        if sql == "COMMIT" && self.two_phase.random.chance(self.two_phase.share) {
            return self.two_phase.commit(self.client).await;
        }
        self.client.run(sql).await
    }

    async fn copy_in(&mut self, sql: &str, data: &str) -> Result<(), Failure> {
        self.client.copy_in(sql, data).await
    }
}
