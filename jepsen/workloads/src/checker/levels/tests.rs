use super::*;
use crate::checker::Validity;
use crate::history::Recorder;

fn finding(names: &[&str]) -> Verdict {
    let mut verdict = Verdict::on(&Recorder::new().history());
    verdict.unknown.clear();
    names.iter().for_each(|name| verdict.found(name, "a witness", Vec::new()));
    verdict
}

#[test]
fn what_a_level_permits_is_listed_and_valid() {
    let verdict = finding(&["G2-item", "G2-item"]).at_level("append", Isolation::RepeatableRead);
    assert!(verdict.to_string().ends_with("; valid (permitted: 2 G2-item)"), "{verdict}");
    assert_eq!(verdict.at_level("append", Isolation::Serializable).validity(), Validity::Invalid);
}

#[test]
fn what_a_level_forbids_is_told_apart() {
    let verdict = finding(&["G2-item", "G-single"]).at_level("append", Isolation::RepeatableRead);
    let told = "; INVALID (1 G-single) (permitted: 1 G2-item)\n  G-single: a witness";
    assert!(verdict.to_string().ends_with(told), "{verdict}");
}

#[test]
fn no_level_permits_dirty_reads_or_lost_rows() {
    for workload in crate::workload::names() {
        for name in ["G0", "G1a", "G1c-realtime", "garbage-read", "duplicate-elements", "lost row", "missing row"] {
            let verdict = finding(&[name]).at_level(workload, Isolation::ReadCommitted);
            assert_eq!(verdict.validity(), Validity::Invalid, "{name} in {workload}");
        }
    }
}

#[test]
fn what_is_permitted_does_not_hide_that_the_checker_cannot_tell() {
    let mut verdict = finding(&["G2"]);
    verdict.cannot_tell("the final read failed");
    assert_eq!(verdict.at_level("write-skew", Isolation::RepeatableRead).validity(), Validity::Unknown);
}
