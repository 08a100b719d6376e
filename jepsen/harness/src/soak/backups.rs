//! A schedule of encrypted backups, what the database held at their times, and their restores into a new cluster.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jepsen_workloads::client::{Database, Rows, run_anywhere};
use tokio::time::{Instant, sleep};

use super::{DATABASE, LONG_TIMEOUT, tables};
use crate::cluster::{Cluster, ClusterConfig};
use crate::database::ProcessDatabase;

const PASSPHRASE: &str = "encryption_passphrase = 'soak'";
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Reading all tables beside the load takes long, but must end before garbage collection passes the backup's time.
const FINGERPRINT_TIMEOUT: Duration = Duration::from_secs(200);

// Columns of SHOW SCHEDULES, and of SHOW BACKUP.
const STATE: usize = 4;
const JOBS_RUNNING: usize = 6;
const LAST_SUCCESS: usize = 12;
const END_TIME: usize = 6;

pub(super) struct Backups {
    database: ProcessDatabase,
    node_id: u64,
    /// The fingerprints at each backup's time. They are taken soon, before garbage collection passes it.
    fingerprints: BTreeMap<String, Rows>,
}

/// A full backup and its incremental ones, with a time to restore.
pub(super) struct Chain {
    subdirectory: String,
    backups: usize,
    time: String,
    fingerprints: Rows,
}

/// Both clusters use this directory for `nodelocal`.
pub(super) fn directory_flag(directory: &Path) -> String {
    format!("--external-io-dir={}", directory.join("backups").display())
}

fn collection(node_id: u64) -> String {
    format!("'nodelocal://{node_id}/soak'")
}

impl Backups {
    /// Takes a backup each minute, and a full one every ten. The first ones are deleted before the run ends.
    pub async fn schedule(database: &ProcessDatabase, node_id: u64, time: Duration) -> Result<Backups> {
        let sql = format!(
            "CREATE SCHEDULE soak FOR BACKUP DATABASE {DATABASE} INTO {} WITH revision_history, {PASSPHRASE} \
             RECURRING '* * * * *' FULL BACKUP '*/10 * * * *' WITH SCHEDULE OPTIONS retention = '{} seconds'",
            collection(node_id),
            time.as_secs() / 2
        );
        database.connect(0).await?.run(&sql).await?;
        Ok(Backups { database: database.clone(), node_id, fingerprints: BTreeMap::new() })
    }

    /// Takes the fingerprints of each new backup, unless faults prevent that.
    pub async fn follow(&mut self, end: Instant) {
        while Instant::now() < end {
            let noted = tokio::time::timeout(FINGERPRINT_TIMEOUT, self.note_newest()).await;
            if let Err(error) = noted.context("the tables were not read in time").flatten() {
                tracing::warn!(error = format!("{error:#}"), "a backup has no fingerprints yet");
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits for one more backup to succeed, and pauses the schedule.
    pub async fn pause(&mut self) -> Result<()> {
        let (start, last) = (Instant::now(), self.schedule_column(LAST_SUCCESS).await?);
        while self.schedule_column(LAST_SUCCESS).await? == last {
            ensure!(start.elapsed() < LONG_TIMEOUT, "backups fail: {:?}", self.schedule_column(STATE).await?);
            sleep(POLL_INTERVAL).await;
        }

        run_anywhere(&self.database, "PAUSE SCHEDULE soak").await?;
        while self.schedule_column(JOBS_RUNNING).await?.as_deref() != Some("0") {
            ensure!(start.elapsed() < LONG_TIMEOUT, "the last backup does not end");
            sleep(POLL_INTERVAL).await;
        }
        self.note_newest().await
    }

    /// Verifies the files of all chains, and gives each the time of its newest backup that has fingerprints.
    pub async fn chains(&self) -> Result<Vec<Chain>> {
        let (collection, mut chains, mut listed) = (collection(self.node_id), Vec::new(), Vec::new());
        for subdirectory in tables::texts(run_anywhere(&self.database, &format!("SHOW BACKUPS IN {collection}")).await?)
        {
            let show = format!("SHOW BACKUP FROM '{subdirectory}' IN {collection} WITH check_files, {PASSPHRASE}");
            let objects = run_anywhere(&self.database, &show).await.with_context(|| show.clone())?;
            let mut times = Vec::from_iter(objects.into_iter().filter_map(|mut object| object.swap_remove(END_TIME)));
            times.dedup();

            let newest = times.iter().rev().find_map(|time| self.fingerprints.get_key_value(time));
            let (time, fingerprints) =
                newest.with_context(|| format!("no backup of {subdirectory} has fingerprints"))?;
            chains.push(Chain {
                subdirectory,
                backups: times.len(),
                time: time.clone(),
                fingerprints: fingerprints.clone(),
            });
            listed.extend(times);
        }

        let newest = self.fingerprints.keys().next_back().context("no backup has succeeded")?;
        ensure!(chains.iter().any(|chain| chain.time == *newest), "the backup of {newest} is not listed");
        ensure!(chains.iter().any(|chain| chain.backups > 1), "no backup is incremental");
        let oldest = self.fingerprints.keys().next().context("no backup has succeeded")?;
        ensure!(!listed.contains(oldest), "retention has not deleted the backup of {oldest}");
        Ok(chains)
    }

    async fn note_newest(&mut self) -> Result<()> {
        if let Some(time) =
            self.schedule_column(LAST_SUCCESS).await?.filter(|time| !self.fingerprints.contains_key(time))
        {
            let fingerprints = tables::fingerprints(&self.database, &format!("AS OF SYSTEM TIME '{time}'")).await?;
            self.fingerprints.insert(time, fingerprints);
        }
        Ok(())
    }

    async fn schedule_column(&self, column: usize) -> Result<Option<String>> {
        Ok(run_anywhere(&self.database, "SHOW SCHEDULES")
            .await?
            .pop()
            .context("the schedule is gone")?
            .swap_remove(column))
    }
}

/// Restores each chain into a new cluster, and compares and checks its tables.
pub(super) async fn restore(directory: &Path, chains: &[Chain]) -> Result<String> {
    let config = ClusterConfig::in_directory(directory.join("restored"))?;
    let mut cluster =
        Cluster::start(ClusterConfig { is_secure: true, arguments: vec![directory_flag(directory)], ..config }).await?;
    let administrator = ProcessDatabase { timeout: LONG_TIMEOUT, ..ProcessDatabase::of(&cluster) };
    let restored = ProcessDatabase { name: DATABASE, ..administrator.clone() };

    let mut rows = 0;
    for Chain { subdirectory, time, fingerprints, .. } in chains {
        let restore = format!(
            "RESTORE DATABASE {DATABASE} FROM '{subdirectory}' IN {} AS OF SYSTEM TIME '{time}' WITH skip_missing_roles, {PASSPHRASE}",
            collection(cluster.node_id(0))
        );
        let check = async {
            administrator.connect(0).await?.run(&restore).await?;
            rows += tables::compare(&tables::fingerprints(&restored, "").await?, fingerprints)?;
            tables::check(&restored).await?;
            tables::audit(&restored).await?;
            run_anywhere(&administrator, &format!("DROP DATABASE IF EXISTS {DATABASE} WITH (FORCE)")).await?;
            anyhow::Ok(())
        };
        check.await.with_context(|| format!("{subdirectory} at {time}"))?;
    }
    crate::nemesis::check_all_run(&mut cluster).await?;
    let backups: usize = chains.iter().map(|chain| chain.backups).sum();
    Ok(format!("{} chains of {backups} backups gave {rows} equal rows", chains.len()))
}
