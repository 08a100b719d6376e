//! A job queue of constant length. Its rate should not fall as deleted jobs accumulate.

use std::time::Duration;

use anyhow::Result;
use jepsen_harness::cluster::connect;

use super::closed_loop::{self, Connection, Operation, Target};
use super::report::Report;
use super::samples::alternate;
use super::subject::Subject;

const TABLE: &str = "
    CREATE TABLE jobs (id bigserial PRIMARY KEY, run_at timestamptz NOT NULL DEFAULT now(), body text);
    CREATE INDEX ON jobs (run_at);
    INSERT INTO jobs (body) SELECT 'job' FROM generate_series(1, 1000);
    ANALYZE jobs";
const PRELUDE: &str = "SET default_transaction_isolation = 'read committed'";
const ENQUEUE: &str = "INSERT INTO jobs (body) VALUES ('job')";
const DEQUEUE: &str =
    "DELETE FROM jobs WHERE id = (SELECT id FROM jobs ORDER BY run_at FOR UPDATE SKIP LOCKED LIMIT 1) RETURNING body";

const WORKERS: usize = 4;
const INTERVALS: u16 = 10;
/// Each turn has new connections, which must first prepare their statements.
const WARM_UP: Duration = Duration::from_millis(500);

#[derive(Clone)]
struct Worker;

impl Operation for Worker {
    async fn once(&mut self, connection: &mut Connection) -> Result<(), tokio_postgres::Error> {
        connection.query(ENQUEUE, &[]).await?;
        connection.query(DEQUEUE, &[]).await.map(drop)
    }
}

/// Reports the rate in each tenth of `time`. The systems take equal turns, and PostgreSQL's start on a vacuumed table.
pub(super) async fn measure(subjects: &[&Subject], time: Duration, report: &mut Report) -> Result<()> {
    for subject in subjects {
        connect(subject.port()).await?.batch_execute(TABLE).await?;
        subject.wait_until_idle().await?;
    }

    let turn = time / u32::from(INTERVALS);
    for (interval, subject) in alternate(subjects, INTERVALS) {
        if subject.cluster().is_none() {
            connect(subject.port()).await?.batch_execute("VACUUM jobs").await?;
        }
        let target = Target { ports: vec![subject.port()], ..subject.target() };
        let figures = closed_loop::run(&target, PRELUDE, vec![Worker; WORKERS], [WARM_UP, turn], false).await?;

        let name = format!("queue, interval {:02} of {INTERVALS}", interval + 1);
        println!("  {}: {name}: {figures}", subject.system().name());
        report.add_single(format!("{name}, jobs per second"), subject.system(), figures.per_second);
        subject.wait_until_idle().await?;
    }
    Ok(())
}
