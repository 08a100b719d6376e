//! Repairs the log entries that releases 0.1 and 0.2 have left.
//!
//! This stays for as long as their stores must open.

use crate::command::Command;
use crate::keys;
use crate::limits::ENGINE_KEY_BYTES_MAX;

/// Repairs a command with keys that the engine cannot take, and returns whether it had any. Earlier releases proposed
/// such commands and crashed on them, so no replica has ever stored their effects, and all repair them alike.
///
/// A transaction record moves to the shorter key where [`keys::txn_record`] looks for it. Other such writes are skipped.
pub(super) fn make_storable(range_id: u64, command: &mut Command) -> bool {
    let (mut moved, mut skipped) = (0_usize, 0_usize);
    command.batch.ops.retain_mut(|op| {
        if op.key.len() <= ENGINE_KEY_BYTES_MAX {
            return true;
        }
        let Some((anchor, txn)) = keys::decode_txn_record(&op.key) else {
            skipped += 1;
            return false;
        };
        op.key = keys::txn_record(&anchor, txn);
        moved += 1;
        true
    });
    if let Some(ingested) = &mut command.ingested {
        skipped += ingested.remove_oversized_keys();
    }

    if skipped > 0 {
        tracing::error!(
            range = range_id,
            skipped,
            "skipped writes of an earlier release whose keys are too long to store: run CHECK TABLE on this range's tables"
        );
    }
    moved + skipped > 0
}
