//! A transaction's part in its heartbeats.

use clock::Timestamp;
use kv_types::api::TxnMeta;

use super::{Phase, Transaction};
use crate::heartbeat::KeptAlive;
use crate::{Conflict, Error};

impl KeptAlive for Transaction {
    fn begin_heartbeat(&self) -> Option<TxnMeta> {
        let mut state = self.state.lock();
        let alive = matches!(state.phase, Phase::Active | Phase::Committing) && state.failure.is_none();
        if !alive || state.meta.anchor.is_empty() {
            return None;
        }
        state.has_record = true;
        Some(state.meta.clone())
    }

    fn heartbeat_answered(&self, write_timestamp: Timestamp, heard: Timestamp, aborted: bool) {
        let mut state = self.state.lock();
        if aborted && state.phase == Phase::Active {
            let detail =
                kv_types::api::error_detail::Ended { message: "another transaction ended it".into(), other: None };
            state.failure.get_or_insert(Error::Retry(Box::new(Conflict::aborted(detail))));
        } else if !aborted {
            state.heard = state.heard.max(heard);
            state.meta.write_timestamp = state.meta.write_timestamp.max(write_timestamp);
        }
    }
}
