//! Runs the rows of pg_cron's `cron.job`, and records the runs in `cron.job_run_details`.
//!
//! A run is a job. It inserts its row of details together with its only checkpoint, and then executes the command. A node that
//! adopts a run with a checkpoint cannot know how far the command came, so it only marks the run as failed.

use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use serde::{Deserialize, Serialize};
use sql_catalog::{Catalog, ExtensionDescriptor};
use sql_error::{SqlError, code};
use sql_extensions::Extension;
use sql_jobs::{Job, JobKind, NewJob, Progress};
use sql_schedule::{Entry, Timetable};
use sql_types::{Datum, PgType};

use crate::host::{Host, JobSession, settings};
use crate::key::qualified_name;
use crate::mutation::{self, Mutant};

pub(crate) const JOB_KIND: &str = "CRON";

/// A run that could not start for this long, as when the cluster was down, is left out.
const GRACE: Duration = Duration::from_secs(300);

/// How often the result of a command is written before it is given up.
const RECORD_ATTEMPTS: u32 = 30;

const SETTINGS: [(&str, &str); 4] = [
    ("search_path", ""),
    ("application_name", "pg_cron scheduler"),
    ("default_transaction_isolation", "read committed"),
    ("lock_timeout", "10s"),
];

/// A row of `cron.job`, as it was when the run became due.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Payload {
    /// The OID of the extension.
    #[serde(rename = "extension")]
    pub extension: u32,
    #[serde(rename = "jobid")]
    pub jobid: i64,
    #[serde(rename = "command")]
    pub command: String,
    #[serde(rename = "database")]
    pub database: String,
    #[serde(rename = "username")]
    pub username: String,
}

/// The extension's tables.
struct Installation {
    extension: u32,
    database: u32,
    owner: u32,
    job: String,
    job_run_details: String,
}

impl Installation {
    /// The oldest installation whose tables a superuser owns. A copy of its database would otherwise run every job twice.
    fn find(catalog: &Catalog) -> Option<Self> {
        let installed = catalog.extensions().filter(|extension| extension.name == Extension::PG_CRON);
        installed.filter_map(|extension| Self::of(catalog, extension)).min_by_key(|found| found.extension)
    }

    fn of(catalog: &Catalog, extension: &ExtensionDescriptor) -> Option<Self> {
        let member = |name: &str| {
            let mut tables = extension.members.iter().filter_map(|id| catalog.table(*id));
            tables.find(|table| table.name == name && catalog.role(table.owner).is_some_and(|role| role.is_superuser))
        };
        let job = member("job")?;
        Some(Installation {
            extension: extension.id,
            database: catalog.database_of(job.id)?,
            owner: job.owner,
            job: qualified_name(catalog, job)?,
            job_run_details: qualified_name(catalog, member("job_run_details")?)?,
        })
    }

    async fn open(&self, host: &dyn Host) -> Result<Box<dyn JobSession>, SqlError> {
        host.open(self.database, self.owner, settings(&SETTINGS)).await
    }
}

pub(crate) struct Cron(pub Arc<dyn Host>);

#[async_methods]
impl Timetable for Cron {
    async fn entries(&self) -> Result<Vec<Entry>, SqlError> {
        let catalog = self.0.catalog()?;
        let Some(installation) = Installation::find(&catalog) else { return Ok(Vec::new()) };

        let sql = format!("SELECT jobid, schedule, command, database, username FROM {} WHERE active", installation.job);
        let rows = installation.open(&*self.0).await?.query(&sql, Vec::new()).await?.rows;

        let entry = |row: Vec<Datum>| {
            use Datum::{Int8, Text};
            let [Int8(jobid), Text(schedule), Text(command), Text(database), Text(username)] =
                <[Datum; 5]>::try_from(row).ok()?
            else {
                return None;
            };
            let extension = installation.extension;
            let job = NewJob {
                kind: JOB_KIND,
                description: format!("run of cron job {jobid}"),
                owner: catalog.role_named(&username).map_or(installation.owner, |role| role.id),
                payload: serde_json::json!(Payload { extension, jobid, command, database, username }),
                ..NewJob::default()
            };
            Some(Entry { id: format!("{extension}/{jobid}"), schedule, job, grace: Some(GRACE), keeps_records: false })
        };
        let altered = || SqlError::new(code::DATATYPE_MISMATCH, "the columns of cron.job have been altered");
        rows.into_iter().map(|row| entry(row).ok_or_else(altered)).collect()
    }

    fn next_run(&self, schedule: &str, after_seconds: i64) -> Option<i64> {
        sql_extensions::pg_cron::next_run(schedule, after_seconds)
    }
}

/// One claim of a run.
struct Run<'a> {
    job: &'a Job,
    payload: Payload,
    details: String,
    /// The session that writes the details.
    recorder: Box<dyn JobSession>,
}

impl<'a> Run<'a> {
    /// Returns `None` if the extension has been dropped.
    async fn open(host: &dyn Host, job: &'a Job) -> Result<Option<Self>, SqlError> {
        let payload: Payload = job.payload()?;
        let found = Installation::find(&*host.catalog()?).filter(|found| found.extension == payload.extension);
        let Some(installation) = found else { return Ok(None) };

        let recorder = installation.open(host).await?;
        Ok(Some(Run { job, payload, details: installation.job_run_details, recorder }))
    }

    /// The `runid`, if the command may have started.
    async fn recorded_id(&mut self) -> Result<Option<i64>, SqlError> {
        Ok(self.job.progress().await?.state.as_i64())
    }

    async fn record_start(&mut self, pid: Option<i32>) -> Result<i64, SqlError> {
        let Payload { jobid, command, database, username, .. } = self.payload.clone();
        let sql = format!(
            "INSERT INTO {} (jobid, job_pid, database, username, command, status, start_time) \
             VALUES ($1, $2, $3, $4, $5, 'running', now()) RETURNING runid",
            self.details
        );
        let mut parameters =
            vec![(PgType::Int8, Datum::Int8(jobid)), (PgType::Int4, pid.map_or(Datum::Null, Datum::Int4))];
        parameters.extend([database, username, command].map(|text| (PgType::Text, Datum::Text(text))));

        self.recorder.query("BEGIN", Vec::new()).await?;
        let row = self.recorder.query(&sql, parameters).await?.rows.pop();
        let id = row.and_then(|row| row[0].as_i64()).ok_or_else(|| SqlError::internal("a cron run has no ID"))?;

        let transaction = self.recorder.transaction().await?;
        let record = |progress: &mut Progress| {
            let is_first = progress.state.is_null() || mutation::is(Mutant::CronRunStartsAgain);
            debug_assert!(is_first, "cron_run_starts_once: run {} has been recorded", progress.state);
            progress.state = id.into();
        };
        self.job.checkpoint_in(&transaction, record).await?;
        drop(transaction);
        self.recorder.query("COMMIT", Vec::new()).await.map(|_| id)
    }

    /// Only the first result of a run is kept.
    async fn record_end(&mut self, id: i64, status: &str, message: &str) -> Result<(), SqlError> {
        let sql = format!(
            "UPDATE {} SET status = $2, return_message = $3, end_time = now() WHERE runid = $1 AND status = 'running'",
            self.details
        );
        let mut parameters = vec![(PgType::Int8, Datum::Int8(id))];
        parameters.extend([status, message].map(|text| (PgType::Text, Datum::Text(text.to_owned()))));

        for _ in 1..RECORD_ATTEMPTS {
            if self.recorder.query(&sql, parameters.clone()).await.is_ok() {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        self.recorder.query(&sql, parameters).await.map(drop)
    }
}

#[async_methods]
impl JobKind for Cron {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        let Some(mut run) = Run::open(&*self.0, job).await? else { return Ok(()) };
        if let Some(id) = run.recorded_id().await?.filter(|_| !mutation::is(Mutant::CronRunStartsAgain)) {
            return run.record_end(id, "failed", "the run was interrupted; its command may have committed").await;
        }

        let session = self.0.log_in(&run.payload.database, &run.payload.username, Extension::PG_CRON).await;
        let pid = session.as_ref().ok().map(|session| session.pid());
        let id = run.record_start(pid).await?;
        let result = match session {
            Ok(mut session) => session.script(&run.payload.command).await,
            Err(error) => Err(error),
        };

        match result {
            Ok(tag) => run.record_end(id, "succeeded", &tag).await,
            Err(error) => run.record_end(id, "failed", &format!("ERROR:  {}", error.message)).await,
        }
    }

    async fn revert(&self, job: &Job) -> Result<(), SqlError> {
        let Some(mut run) = Run::open(&*self.0, job).await? else { return Ok(()) };
        let Some(id) = run.recorded_id().await? else { return Ok(()) };
        run.record_end(id, "failed", "job canceled").await
    }
}
