//! The scripts in `jepsen/scenarios`, and their interpreter.

use jepsen_sim::{RunOptions, scenario};

use super::run;

#[test]
#[ignore = "slow"]
fn every_scenario_passes() {
    let names = scenario::names().unwrap();
    assert!(!names.is_empty());

    let outcomes = run(names.iter().map(|name| RunOptions::new(1, name)).collect(), None);
    let broken: Vec<_> = outcomes.iter().flat_map(|outcome| &outcome.broken).collect();
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn unmet_expectations_and_malformed_scripts_fail() {
    let cases = [
        ("n1: SELECT 1\n=> rows 2", "expected `rows 2`"),
        ("n1: SELECT 1\n=> error", "expected `error "),
        ("n1: SELECT 1 / 0\n=> may-fail 40001", "22012"),
        ("n1: SELECT pg_sleep(1)\n=> within 10ms", "expected `within 10ms`"),
        ("eventually 1s n1: SELECT 1\n=> lacks 1", "expected `lacks 1`"),
        ("spawn\nn1: SELECT 1 / 0\nend", "22012"),
        ("within 1s\nsleep 2s\nend", "the block took"),
        ("n1: SELECT 1\n=> row 1", "unknown expectation"),
        ("kill mars", "`mars`"),
        ("for i in 1..2", "no `end`"),
    ];
    let file = tempfile::NamedTempFile::new().unwrap();

    for (script, complaint) in cases {
        std::fs::write(file.path(), format!("nodes us-east\n{script}")).unwrap();
        let outcomes = run(vec![RunOptions::new(1, &format!("scenario:{}", file.path().display()))], None);
        let broken = &outcomes[0].broken;
        assert!(broken.iter().any(|(_, witness)| witness.contains(complaint)), "{script}: {broken:?}");
    }
}
