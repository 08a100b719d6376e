//! One node lists and controls the other's jobs.

use std::sync::Arc;

use async_methods::async_methods;
use sql::jobs::{IndexBuild, Job, JobKind, NewJob};
use sql::types::Datum;
use sql::{Session, SqlError};
use tokio::sync::Notify;

use crate::support::{run, session, two_nodes};

/// Stays at a quarter of its work.
#[derive(Default)]
struct Stuck(Notify);

#[async_methods]
impl JobKind for Stuck {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        job.checkpoint(|progress| (progress.done, progress.total) = (1, 4)).await?;
        self.0.notify_one();
        std::future::pending().await
    }

    async fn revert(&self, _: &Job) -> Result<(), SqlError> {
        Ok(())
    }
}

async fn value(session: &mut Session, sql: &str) -> Datum {
    run(session, sql).await.expect(sql).remove(0).remove(0)
}

#[tokio::test(start_paused = true)]
async fn only_owners_see_and_control_a_job() {
    let [one, two] = two_nodes().await;
    let client = &mut session(&two).await;
    let sql = "CREATE ROLE ann; CREATE ROLE bob; SELECT oid FROM pg_roles WHERE rolname = 'ann'";
    let Datum::Oid(owner) = value(client, sql).await else { panic!("no OID") };

    let kind = Arc::new(Stuck::default());
    one.jobs().register("STUCK", kind.clone());
    let index_build = Some(IndexBuild { database: 5, table: 6, index: 7, command: "REINDEX".into(), pid: 8 });
    let id = one.jobs().ensure(NewJob { kind: "STUCK", owner, index_build, ..NewJob::default() }).await.unwrap();
    kind.0.notified().await;

    let tuples = "SELECT tuples_total FROM pg_stat_progress_create_index WHERE pid = 8";
    assert!(run(client, "SET ROLE bob; SHOW JOBS").await.unwrap().is_empty());
    assert_eq!(value(client, tuples).await, Datum::Null);
    for verb in ["SHOW", "PAUSE", "RESUME", "CANCEL"] {
        assert_eq!(run(client, &format!("{verb} JOB {id}")).await.unwrap_err().code, "42501");
    }

    assert_eq!(value(client, "SET ROLE ann; SELECT fraction_completed FROM pg_jobs").await, Datum::Float8(0.25));
    assert_eq!(value(client, tuples).await, Datum::Int8(4));
    run(client, "PAUSE JOBS SELECT job_id FROM pg_jobs").await.unwrap();
    assert_eq!(value(client, "SELECT status LIKE 'pause%' FROM pg_jobs").await, Datum::Bool(true));
    run(client, &format!("RESUME JOB '{id}'")).await.unwrap();
    assert_eq!(value(client, "SELECT status FROM pg_jobs").await, "running".into());

    let shown = run(client, &format!("CANCEL JOB {id}; SHOW JOB WHEN COMPLETE {id}")).await.unwrap();
    assert_eq!(shown[0][4], "canceled".into());
    assert!(run(client, tuples).await.unwrap().is_empty());

    for (sql, code) in [
        (format!("RESUME JOB {id}").as_str(), "55000"),
        ("SHOW JOB 999", "42704"),
        ("CANCEL JOB -1", "42704"),
        ("CANCEL JOB 1.5", "42804"),
        ("CANCEL JOBS VALUES (1, 2)", "42804"),
        ("CANCEL JOBS", "42601"),
    ] {
        assert_eq!(run(client, sql).await.unwrap_err().code, code, "{sql}");
    }
}
