//! The search for a transaction's intents.

use bytes::Bytes;
use clock::Timestamp;
use tokio::time::Instant;

use crate::api::TxnMeta;
use crate::engine::{Engine, MemoryEngine, Overlay};
use crate::mvcc::{MvccStats, Search, WriteMode, find_intents, write};

#[test]
fn searches_past_their_deadline_stop_early_and_miss_nothing() {
    let txn = TxnMeta { write_timestamp: Timestamp::new(1, 0), sequence: 1, ..TxnMeta::default() };
    let keys = Vec::from_iter((0..1000).map(|number| Bytes::from(format!("k{number:03}"))));
    let reader = MemoryEngine::new().snapshot();
    let (mut overlay, mut stats) = (Overlay::new(&*reader), MvccStats::default());
    for key in &keys {
        let mode = WriteMode::Intent { txn: &txn, sequence: 1 };
        write(&mut overlay, &mut stats, key, Some(key.clone()), mode).expect("the key is free");
    }

    let mut found = Vec::new();
    let mut resume = Some(Bytes::from("k"));
    while let Some(start) = resume {
        let before = found.len();
        let mut search = Search { deadline: Some(Instant::now()), ..Search::UNBOUNDED };
        resume =
            find_intents(&overlay, (&start, b"l"), txn.id, &mut search, &mut found).expect("the store is readable");
        assert!((1..=256).contains(&(found.len() - before)));
    }
    assert_eq!(Vec::from_iter(found.into_iter().map(|span| span.start)), keys);
}
