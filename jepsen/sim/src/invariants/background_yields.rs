//! Unless it has waited as long as it may, a bulk write is admitted only while no live replica lacks more than a window of
//! earlier ones. The backlog is recomputed here from all writes, not taken from the leaseholder's window.

use std::collections::BTreeMap;

use raft_groups::NodeId;

use super::super::audit::Audited;
use super::Invariant;

/// See the module.
#[derive(Debug, Default)]
pub struct BackgroundYields {
    /// The log index and size of each bulk write, by node, range and replica.
    written: BTreeMap<[u64; 3], Vec<(u64, u64)>>,
}

impl Invariant for BackgroundYields {
    fn name(&self) -> &'static str {
        "background_yields"
    }

    fn begins_anew(&mut self, node: NodeId) {
        self.written.retain(|[writer, ..], _| *writer != node.0);
    }

    fn audited(&mut self, audited: &Audited, _true_ns: u64) -> Result<(), String> {
        match *audited {
            Audited::BulkWritten { by, index, bytes } => self.written.entry(by).or_default().push((index, bytes)),
            Audited::BulkAdmitted { by, synced, window_bytes } => {
                let unsynced = self.written.get(&by).into_iter().flatten().filter(|(index, _)| *index > synced);
                let backlog: u64 = unsynced.map(|(_, bytes)| bytes).sum();
                if backlog > window_bytes {
                    let [node, range, _] = by;
                    return Err(format!(
                        "node {node} admitted a bulk write to range {range} while a live replica lacked {backlog} bytes; \
                         the window is {window_bytes}"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}
