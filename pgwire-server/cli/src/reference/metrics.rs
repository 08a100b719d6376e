//! The metrics reference, from the text that `/metrics` serves.

use std::collections::BTreeSet;

use anyhow::{Context, Result};

use super::markdown::{Page, code, code_list, sentence};
use pgwire_server::metrics::{Metrics, Readings};

pub(super) fn page() -> Result<Page> {
    let exposition = sample_exposition();
    let mut rows = exposition.split("# HELP ").skip(1).map(row).collect::<Result<Vec<_>>>()?;
    rows.sort();

    let mut page = Page::new("Metrics");
    page.block(
        "Each node serves its own metrics in the OpenMetrics text format, which Prometheus reads, at `/metrics` on its\n\
         `--http-addr`. Counters restart at zero with the process. A labelled series may be absent until its first event.\n\
         A histogram has `_bucket`, `_sum` and `_count` series.",
    );
    page.block("```text\ncurl http://127.0.0.1:7480/metrics\n```");
    page.table(["Metric", "Type", "Labels", "Description"], rows);
    Ok(page)
}

/// The metrics after one event of each labelled kind, because a family without series shows no labels.
fn sample_exposition() -> String {
    let metrics = Metrics::new();
    metrics.statement_failed("40001");
    metrics.clients.refused("53300");
    metrics.resources.set_certificate_expiry("node", 0);

    let gateway = txn::Counts {
        statement_retries: [("sample", 1)].into(),
        restarts: [("sample", 1)].into(),
        ..txn::Counts::default()
    };
    let stream = sql::StreamHealth { lag: Some(std::time::Duration::ZERO), ..Default::default() };
    let replication = sql::ReplicationHealth {
        slots: vec![sql::SlotHealth::default()],
        subscriptions: vec![stream.clone()],
        changefeeds: vec![stream],
        ..Default::default()
    };
    metrics.render(Readings {
        actions: vec![("sample", 1)],
        relayed_links: vec![raft_groups::network::RelayedLink { peer: 2.into(), relay: 3.into() }],
        checks: [("sample", 1); 3],
        gateway,
        replication,
        backups: sql::BackupHealth { proven_ages: vec![("sample".to_owned(), None)], ..Default::default() },
        ..Readings::default()
    })
}

/// Describes one family: `name help`, `# TYPE name type`, and a line for each series.
fn row(family: &str) -> Result<[String; 4]> {
    let mut lines = family.lines();
    let (name, help) = lines.next().and_then(|line| line.split_once(' ')).context("a metric has no help text")?;
    let (_, kind) = lines.next().and_then(|line| line.rsplit_once(' ')).context("a metric has no type")?;

    let pairs = lines.filter_map(|series| series.split(['{', '}']).nth(1)).flat_map(|labels| labels.split(','));
    let labels: BTreeSet<&str> = pairs.filter_map(|pair| pair.split('=').next()).collect();
    let suffix = if kind == "counter" { "_total" } else { "" };

    Ok([code(&format!("{name}{suffix}")), kind.to_owned(), code_list(labels), sentence(help)])
}
