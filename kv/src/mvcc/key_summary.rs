//! The newest version and the number of intents among engine keys.

use clock::Timestamp;

use super::key;
use crate::keys;

/// A summary of the engine keys that were added.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct KeySummary {
    /// The highest timestamp of a version; `MIN` if there is none.
    pub newest_version: Timestamp,
    pub intent_count: i64,
}

impl KeySummary {
    /// Local keys are ignored. A malformed key counts as newer than all others, so that its range is never skipped.
    pub fn add(&mut self, engine_key: &[u8]) {
        if engine_key < keys::MIN {
            return;
        }

        match key::prefix_len(engine_key).and_then(|length| key::suffix_timestamp(engine_key, length)) {
            Ok(Some(timestamp)) => self.newest_version = self.newest_version.max(timestamp),
            Ok(None) => self.intent_count += 1,
            Err(_) => self.newest_version = Timestamp::MAX,
        }
    }
}
