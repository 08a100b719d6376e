use clock::Random;
use prost::Message;

use super::*;

const STREAM: Stream = (2, true);

#[test]
fn idle_ranges_take_no_bytes() {
    let (sender, receiver) = (ClosedStreams::default(), ClosedStreams::default());
    let sizes = [1, 2].map(|round| {
        let promise = |id: u64| ClosedTimestamp {
            range_id: id,
            index: id,
            timestamp: Timestamp::new(10 * round + id % 3 / 2, 0),
        };
        let promises = Vec::from_iter((1..=1_000).map(promise));
        let delta = sender.encode(STREAM, &promises, false);
        let size = delta.encoded_len();
        assert_eq!(receiver.decode(1, delta), Some(promises));
        size
    });
    assert!(sizes[0] > 5_000 && sizes[1] < 50, "{sizes:?}");
}

#[test]
fn a_list_arrives_as_it_was_sent_or_not_at_all() {
    let random = Random::from_seed(1);
    let (sender, receiver) = (ClosedStreams::default(), ClosedStreams::default());
    let (mut indexes, mut in_flight, mut refused) = ([0; 8], Vec::new(), 0);
    for round in 1..2_000 {
        indexes[random.range(0, 8) as usize] += random.range(0, 2);
        let promise = |id: u64| {
            let timestamp = Timestamp::new(10 * round + random.range(0, 20).saturating_sub(16), 0);
            ClosedTimestamp { range_id: id, index: indexes[id as usize], timestamp }
        };
        let promises = Vec::from_iter((0..8).filter(|_| random.chance(0.95)).map(promise));
        in_flight.push((sender.encode(STREAM, &promises, random.chance(0.3)), promises));

        while !in_flight.is_empty() && random.chance(0.8) {
            let (delta, promises) = in_flight.remove(random.range(0, in_flight.len() as u64) as usize);
            let is_whole = delta.is_whole;
            match random.chance(0.9).then(|| receiver.decode(1, delta)) {
                Some(Some(decoded)) => assert_eq!(decoded, promises),
                Some(None) if is_whole => panic!("a whole list was refused"),
                Some(None) => refused += 1,
                None => {}
            }
        }
    }
    assert!((100..1_200).contains(&refused), "{refused}");
}
