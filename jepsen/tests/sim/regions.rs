//! Random runs really use the localities: they catch bugs that ordinary tables cannot show.

use std::time::Duration;

use jepsen_sim::RunOptions;
use jepsen_workloads::workload::regional;

use super::run;

fn without_faults(workload: &str) -> RunOptions {
    RunOptions { duration: Duration::from_secs(8), faults: Some(Vec::new()), ..RunOptions::new(2, workload) }
}

fn assert_caught(options: RunOptions, mutant: &str, check: &str) {
    let broken = run(vec![options.clone()], Some(mutant)).remove(0).broken;
    assert!(broken.iter().any(|(name, _)| name.ends_with(check)), "{options:?}: {broken:?}");
}

#[test]
fn global_and_regional_runs_write_in_the_future() {
    let global =
        RunOptions { global: true, plain: true, duration: Duration::from_secs(60), ..without_faults("register") };
    for options in regional::names().into_iter().map(without_faults).chain([global]) {
        assert_caught(options, "future-writer-hurries", "external_consistency");
    }
}

#[test]
fn regions_compete_for_unique_values() {
    assert_caught(without_faults(regional::UNIQUE), "unique-checked-locally", "unique value twice");
}
