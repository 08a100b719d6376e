use super::*;

#[test]
fn a_record_follows_one_that_it_has_read_at_the_same_timestamp() {
    let commit = Timestamp::new(10, 0);
    let head = |record: &'static str, sealed_ns| {
        (commit, Head { record: record.into(), sealed_at: Some(Timestamp::new(sealed_ns, 0)), ..Head::default() })
    };

    // Names follow from the times at which the transactions began, which say nothing about dependencies.
    for (writer, reader) in [("a", "b"), ("b", "a")] {
        let mut state = State::UNUSED;
        let pages = state.append(vec![head(reader, 12), head(writer, 11)], commit);
        let order = Vec::from_iter(pages[0].transactions[0].records.iter().map(|head| head.record.clone()));
        assert_eq!(order, [writer, reader]);
    }
}
