//! Golden bytes of the checkpoint, the outcomes and the claims of transaction IDs.

use super::*;

#[test]
fn transaction_ids() {
    let mut golden = golden::open!("transaction_ids");
    let progress = golden.json("Progress", Progress { end: 9, running: vec![4, 7] });
    golden.json("Checkpoint", Checkpoint { first: 1, horizon: 2, progress });
    golden.json("Claims", Claims { running: [4, 7].into(), drawing_above: Some(8) });
    for outcome in [Outcome::Committed, Outcome::Aborted, Outcome::Abandoned] {
        golden.bytes(&format!("{outcome:?}"), outcome.encode());
        assert_eq!(Outcome::decode(&outcome.encode()), Some(outcome));
    }
}

#[test]
fn ids_skip_the_reserved_values_of_each_epoch() {
    let last = u64::from(u32::MAX);
    assert_eq!([1, last - 3, last - 2].map(id_of), [4, last, last + 4]);
    assert_eq!([4, last, last + 3, last + 4].map(number_of), [Some(1), Some(last - 3), None, Some(last - 2)]);
}
