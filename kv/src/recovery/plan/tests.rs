use super::*;

/// A range's ID, bounds and generation, the replica's last index, and the sets of voters.
type Held = (u64, &'static str, &'static str, u64, u64, &'static [&'static [u64]]);

const FIRST: Held = (1, "\x02", "a", 1, 1, &[&[1, 2, 3]]);
const FIVE: &[&[u64]] = &[&[1, 2, 3, 4, 5]];

fn survey(node_id: u64, held: &[Held]) -> Survey {
    let replica = |&(range_id, start, end, generation, last_index, sets): &Held| SurveyedReplica {
        node_id,
        descriptor: RangeDescriptor {
            range_id,
            start: start.into(),
            end: end.into(),
            generation,
            ..Default::default()
        },
        last_index,
        voters: sets.iter().map(|nodes| Voters { nodes: nodes.to_vec() }).collect(),
        ..SurveyedReplica::default()
    };
    let replicas = held.iter().map(replica).collect();
    Survey { identity: StoreIdentity::new(7, node_id, 0), known_nodes: vec![1, 2, 3, 4, 5], replicas }
}

/// Which ranges are recovered on which nodes, and what is missing, when two nodes survive.
fn planned(first: Held, second: Held) -> (Vec<(u64, u64)>, Vec<Span>) {
    let plan = Plan::make(&[survey(1, &[FIRST, first]), survey(2, &[second])], 8).expect("a plan");
    assert_eq!(plan.lost_nodes, [3, 4, 5]);
    (plan.recovered.iter().map(|chosen| (chosen.descriptor.range_id, chosen.node_id)).collect(), plan.missing)
}

#[test]
fn the_longest_log_goes_on() {
    assert_eq!(planned((2, "a", "", 1, 8, FIVE), (2, "a", "", 1, 9, FIVE)), (vec![(2, 2)], vec![]));
}

#[test]
fn joint_consensus_needs_both_majorities() {
    let joint: Held = (2, "a", "", 1, 9, &[&[1, 2, 3], &[1, 3, 4]]);
    assert_eq!(planned(joint, joint).0, [(2, 1)]);
}

#[test]
fn a_range_that_was_merged_away_stays_so() {
    assert_eq!(planned((3, "m", "", 2, 9, FIVE), (2, "a", "", 3, 1, FIVE)), (vec![(2, 2)], vec![]));
}

#[test]
fn a_replica_that_missed_a_split_is_not_put_over_the_right_side() {
    let missing = vec![Span { start: "a".into(), end: "m".into() }];
    assert_eq!(planned((2, "a", "", 1, 9, FIVE), (3, "m", "", 2, 1, FIVE)), (vec![(3, 2)], missing));
}

#[test]
fn surveys_that_do_not_belong_together_are_refused() {
    let own = survey(1, &[FIRST]);
    let stranger = Survey { identity: StoreIdentity::new(9, 2, 0), ..own.clone() };
    assert_eq!(Plan::make(&[own.clone(), stranger], 8), Err(PlanError::DifferentClusters));
    assert_eq!(Plan::make(&[own.clone(), own], 8), Err(PlanError::Twice(1)));
    assert_eq!(Plan::make(&[survey(1, &[])], 8), Err(PlanError::NoSystemRange));
}
