//! The states of one sequence counter over time, in bounded space.

use bytes::Bytes;
use sql_catalog::SequenceDescriptor;
use sql_catalog::sequence_counter::CounterRecord;
use sql_error::SqlError;
use txn::Timestamp;

/// Beyond this many versions, the closest ones are merged. That only makes a restore skip values.
const VERSIONS_MAX: usize = 64;

/// A state of the counter, which lasts until the next.
pub(super) struct Step {
    pub since: Timestamp,
    /// The time of the last `setval`.
    pub set_at: Option<Timestamp>,
    pub record: CounterRecord,
}

/// Collects the versions of a counter's keys.
pub(super) struct History {
    keys: [Bytes; 3],
    /// Newest first.
    versions: Vec<Version>,
    oldest_offset: Option<(Timestamp, Bytes)>,
}

/// The highest position among some consecutive versions.
struct Version {
    /// The timestamp of the oldest.
    since: Timestamp,
    position: i64,
    /// The timestamp of the highest.
    reached_at: Timestamp,
    /// The values of the other keys at that time.
    offset: Option<Bytes>,
    set: Option<(Timestamp, Bytes)>,
}

impl History {
    pub fn new(counter: u32) -> Self {
        History { keys: CounterRecord::keys(counter), versions: Vec::new(), oldest_offset: None }
    }

    /// REQUIRES: versions arrive by key, and then newest first.
    pub fn observe(&mut self, key: &[u8], timestamp: Timestamp, value: &[u8]) {
        if *key == self.keys[0][..] {
            // A retired counter has no position.
            let Ok(position) = value.try_into().map(i64::from_be_bytes) else { return };
            self.versions.push(Version { since: timestamp, position, reached_at: timestamp, offset: None, set: None });
            if self.versions.len() > VERSIONS_MAX {
                self.merge_closest();
            }
            return;
        }

        if *key == self.keys[1][..] {
            self.oldest_offset = Some((timestamp, Bytes::copy_from_slice(value)));
        }
        for version in self.versions.iter_mut().take_while(|version| timestamp <= version.reached_at) {
            if *key == self.keys[1][..] {
                version.offset.get_or_insert_with(|| Bytes::copy_from_slice(value));
            } else {
                version.set.get_or_insert_with(|| (timestamp, Bytes::copy_from_slice(value)));
            }
        }
    }

    /// The states, oldest first, from the beginning of time. Each key has at most one version up to `start`.
    pub fn steps(&self, sequence: &SequenceDescriptor, start: Timestamp) -> Result<Vec<Step>, SqlError> {
        // `nextval` reads the offset by writing it again, so the only version left may be newer than the position's.
        let initial_offset = self.oldest_offset.as_ref().filter(|(at, _)| *at <= start).map(|(_, offset)| offset);

        let mut steps = Vec::new();
        for version in self.versions.iter().rev() {
            let position = Bytes::copy_from_slice(&version.position.to_be_bytes());
            let (set_at, set) = version.set.clone().unzip();
            let offset = version.offset.as_ref().or(initial_offset).cloned();
            let record = CounterRecord::decode(&[Some(position), offset, set])?;
            steps.extend(record.map(|record| Step { since: version.since, set_at, record }));
        }

        match steps.first_mut() {
            // ALTER SEQUENCE copies the state to a new counter, and may commit below that write.
            Some(first) if sequence.altered_counter.is_some() && first.set_at.is_some() && first.record.end <= 1 => {
                first.since = Timestamp::MIN;
            }
            _ => steps.insert(0, Step { since: Timestamp::MIN, set_at: None, record: CounterRecord::default() }),
        }
        Ok(steps)
    }

    /// Keeps the large jumps. A step back counts as larger than any step forward.
    fn merge_closest(&mut self) {
        let distance =
            |at: &usize| self.versions[at - 1].position.wrapping_sub(self.versions[*at].position).cast_unsigned();
        let Some(at) = (1..self.versions.len()).min_by_key(distance) else { return };

        let older = self.versions.remove(at);
        let newer = &mut self.versions[at - 1];
        if older.position > newer.position {
            *newer = older;
        } else {
            newer.since = older.since;
        }
    }
}
