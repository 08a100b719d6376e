//! Runs the corpus of each earlier release, taken from the repository's history, on the current build.
//!
//! A statement that a release refused may work now. Every other record must pass unchanged.

use std::collections::HashSet;

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::{Cluster, ClusterConfig};
use sqllogictest::{DefaultColumnType, ExpectedError, QueryExpect, Record, StatementExpect};
use tokio::process::Command;

use super::{FileSession, is_meant_for, run_records};
use crate::{data_path, on_own_cluster};

/// The commits of the releases that have a corpus.
const RELEASES: [&str; 2] = ["c0ba208c", "3652390e"];

const CORPUS: &str = "sql/tests/corpus";

type Records = Vec<Record<DefaultColumnType>>;

/// `jepsen released`
///
/// # Errors
/// When a record fails, or the history lacks a release.
pub async fn run() -> Result<()> {
    for release in RELEASES {
        let start = async |config| Cluster::start(ClusterConfig { nodes: 1, ..config }).await;
        on_own_cluster("released", start, async |cluster| run_release(release, cluster.node(0).ports().sql).await)
            .await?;
    }
    Ok(())
}

async fn run_release(release: &str, port: u16) -> Result<()> {
    let (mut count, mut lifted, mut failures) = (0, 0, 0);
    let files = git(&["ls-tree", "-r", "--name-only", release, CORPUS]).await?;
    for (number, file) in files.lines().enumerate() {
        let name = format!("{release}:{file}");
        let mut records = sqllogictest::parse_with_name(&git(&["show", &name]).await?, name.as_str())?;
        let current = data_path("..").join(file);
        let current = if current.exists() { sqllogictest::parse_file(current)? } else { Vec::new() };
        lifted += replace_lifted_refusals(&mut records, current);

        let report = |error| {
            println!("{error}");
            failures += 1;
        };
        let mut session = FileSession::in_new_database("meridian", port, &format!("corpus_{number}")).await?;
        count += run_records(&mut session, "meridian", records, report).await;
    }

    ensure!(count > 0, "{release} has no corpus");
    ensure!(failures == 0, "{failures} records of {release} fail");
    println!("{release}: {} records pass; {lifted} refusals are no longer expected", count - lifted);
    Ok(())
}

/// Replaces the refused statements that the current file no longer expects to fail, and counts them. A statement that
/// now works would change the tables for later records. Its replacement fails, and so aborts a transaction as before.
fn replace_lifted_refusals(records: &mut Records, mut current: Records) -> usize {
    let still_refused: HashSet<String> = current.iter_mut().filter_map(refusal).map(|(sql, _)| sql.clone()).collect();

    let mut count = 0;
    for (sql, error) in records.iter_mut().filter_map(refusal).filter(|(sql, _)| !still_refused.contains(*sql)) {
        (*sql, *error) = ("SELECT 1 / 0".to_owned(), ExpectedError::Empty);
        count += 1;
    }
    count
}

/// The statement and error of a record that expects Meridian to fail.
fn refusal(record: &mut Record<DefaultColumnType>) -> Option<(&mut String, &mut ExpectedError)> {
    match record {
        Record::Statement { conditions, sql, expected: StatementExpect::Error(error), .. }
        | Record::Query { conditions, sql, expected: QueryExpect::Error(error), .. } => {
            is_meant_for("meridian", conditions).then_some((sql, error))
        }
        _ => None,
    }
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
        let parse = |text| sqllogictest::parse::<DefaultColumnType>(text).unwrap();
        let mut records = parse("statement error\nlifted\n\nstatement error\nrefused\n\nstatement ok\nworked\n");
        let current = parse("onlyif postgresql\nstatement error\nlifted\n\nstatement error\nrefused\n");

        assert_eq!(replace_lifted_refusals(&mut records, current), 1);
        let statements = records.iter().filter_map(|record| match record {
            Record::Statement { sql, .. } => Some(sql.as_str()),
            _ => None,
        });
        assert_eq!(Vec::from_iter(statements), ["SELECT 1 / 0", "refused", "worked"]);
    }
}
