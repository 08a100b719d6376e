//! Runs the corpus of each earlier release, taken from the repository's history, on the current build.
//!
//! Statements that a release refused as unsupported (0A000) are left out, and so are those in `jepsen/lifted-refusals.sql`.
//! Every other record must pass unchanged.

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::{Cluster, ClusterConfig};
use sqllogictest::{DefaultColumnType, ExpectedError, QueryExpect, Record, StatementExpect};
use tokio::process::Command;

use super::{FileSession, is_meant_for, run_records};
use crate::{data_path, on_own_cluster};

/// The commits of the releases that have a corpus.
const RELEASES: [&str; 2] = ["c0ba208c", "3652390e"];

const CORPUS: &str = "sql/tests/corpus";

/// `jepsen released`
///
/// # Errors
/// When a record fails, or the history lacks a release.
pub async fn run() -> Result<()> {
    let lifted = std::fs::read_to_string(data_path("lifted-refusals.sql"))?;
    let lifted = Vec::from_iter(lifted.lines());

    let mut results = Vec::new();
    for release in RELEASES {
        let start = async |config| Cluster::start(ClusterConfig { nodes: 1, ..config }).await;
        let run = async |cluster: &mut Cluster| run_release(release, cluster.node(0).ports().sql, &lifted).await;
        results.push(on_own_cluster("released", start, run).await);
    }
    results.into_iter().collect()
}

/// Prints the records that fail.
async fn run_release(release: &str, port: u16, lifted: &[&str]) -> Result<()> {
    let (mut count, mut left_out, mut failures) = (0, 0, 0);
    let files = git(&["ls-tree", "-r", "--name-only", release, CORPUS]).await?;
    for (number, file) in files.lines().enumerate() {
        let name = format!("{release}:{file}");
        let mut records = sqllogictest::parse_with_name(&git(&["show", &name]).await?, name.as_str())?;
        left_out += replace_refusals(&mut records, lifted);

        let report = |error| {
            println!("{error}");
            failures += 1;
        };
        let mut session = FileSession::in_new_database("meridian", port, &format!("corpus_{number}")).await?;
        count += run_records(&mut session, "meridian", records, report).await;
    }

    ensure!(count > 0, "{release} has no corpus");
    println!(
        "{release}: {} records pass, {failures} fail, and {left_out} refusals are left out",
        count - left_out - failures
    );
    ensure!(failures == 0, "{failures} records of {release} fail");
    Ok(())
}

/// Replaces the refused statements that may work now, and counts them. Such a statement would change the tables for later
/// records. Its replacement fails, and so aborts a transaction as before.
fn replace_refusals(records: &mut [Record<DefaultColumnType>], lifted: &[&str]) -> usize {
    let mut count = 0;
    for record in records {
        if let Record::Statement { conditions, sql, expected: StatementExpect::Error(error), .. }
        | Record::Query { conditions, sql, expected: QueryExpect::Error(error), .. } = record
            && is_meant_for("meridian", conditions)
            && (matches!(&*error, ExpectedError::SqlState(code) if code == "0A000") || lifted.contains(&sql.as_str()))
        {
            (*sql, *error) = ("SELECT 1 / 0".to_owned(), ExpectedError::Empty);
            count += 1;
        }
    }
    count
}

async fn git(arguments: &[&str]) -> Result<String> {
    let output = Command::new("git").args(arguments).current_dir(data_path("..")).output().await;
    let output = output.context("cannot run git")?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{error}A shallow clone needs `git fetch --unshallow`.");
    Ok(String::from_utf8(output.stdout)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lifted_refusals_are_replaced() {
        let records = [
            ("error (0A000)", "unsupported"),
            ("error (42601)", "listed"),
            ("error (23505)", "wrong"),
            ("ok", "listed"),
        ];
        let text = records.map(|(outcome, sql)| format!("statement {outcome}\n{sql}\n")).join("\n");
        let mut records = sqllogictest::parse(&text).unwrap();

        assert_eq!(replace_refusals(&mut records, &["listed"]), 2);
        let statements = records.iter().filter_map(|record| match record {
            Record::Statement { sql, .. } => Some(sql.as_str()),
            _ => None,
        });
        assert_eq!(Vec::from_iter(statements), ["SELECT 1 / 0", "SELECT 1 / 0", "wrong", "listed"]);
    }
}
