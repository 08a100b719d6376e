//! The overload fault. Computing takes no virtual time, so its cause and its effect are injected separately: one node sends
//! bursts of reads and bulk writes without waiting for answers, while another gets the CPU only part of the time.

use std::time::Duration;

use bytes::Bytes;
use kv::api::{BatchHeader, BatchRequest, Get, Put, QueryTxn, RequestKind, WorkClass};
use kv::keys;
use raft_groups::disk::SimFaults;
use tokio::time::{Instant, sleep};

use super::SimCluster;

/// The victim runs for this long, and then stands still for three times as long.
const SLICE: Duration = Duration::from_millis(8);
/// Its log syncs take up to this long, so that it falls behind as a follower.
const SYNC_MAX: Duration = Duration::from_millis(150);
/// More than a leaseholder admits in one round.
const BURST_READS: u8 = 48;
/// When the victim, which is likely a follower until then, is given the lease.
const LEASEHOLDER_FROM_ROUND: u8 = 50;
/// A table that no workload uses.
const TABLE_ID: u64 = 1 << 30;

impl SimCluster {
    /// Overloads a node for a time.
    pub(crate) async fn overload(&self, victim: usize, time: Duration) {
        let end = Instant::now() + time;
        let gateway = (victim + 1) % self.len();
        let key = |row: u8| Bytes::from([keys::index_prefix(TABLE_ID, 1), vec![row]].concat());
        self.set_log_faults(victim, SimFaults { sync_delay: (Duration::ZERO, SYNC_MAX), ..SimFaults::default() });

        let mut round: u8 = 0;
        while Instant::now() + 4 * SLICE <= end {
            // Another fault may have paused it for longer.
            let was_paused = self.shared.slots.lock()[victim].gate.is_closed();
            self.pause(victim);

            if round.is_multiple_of(2) {
                let put = Put { key: key(round), value: vec![round; 64].into(), ..Put::default() };
                self.send_unawaited(gateway, WorkClass::Bulk, RequestKind::Put(put));
            }
            let query = QueryTxn { anchor: key(0), ..QueryTxn::default() };
            self.send_unawaited(gateway, WorkClass::Normal, RequestKind::QueryTxn(query));
            if round == LEASEHOLDER_FROM_ROUND {
                self.move_lease(key(0), victim);
            }
            let reads = if round.is_multiple_of(20) { BURST_READS } else { 1 };
            for row in 0..reads {
                self.send_unawaited(
                    gateway,
                    WorkClass::Normal,
                    RequestKind::Get(Get { key: key(row), ..Get::default() }),
                );
            }

            sleep(3 * SLICE).await;
            if !was_paused {
                self.resume(victim);
            }
            sleep(SLICE).await;
            round = round.wrapping_add(1);
        }
        self.set_log_faults(victim, SimFaults::default());
    }

    fn move_lease(&self, key: Bytes, to: usize) {
        let Some((admin, node_id)) = self.node(to).map(|node| (node.admin(), node.node_id())) else { return };
        self.spawn("lease transfer", async move {
            // Other faults may prevent it.
            let _ = admin.transfer_lease(key, node_id).await;
        });
    }

    fn send_unawaited(&self, gateway: usize, class: WorkClass, request: RequestKind) {
        let Some(sender) = self.node(gateway).map(|node| node.sender()) else { return };
        let gate = {
            let slots = self.shared.slots.lock();
            // A node whose clock is wrong has no clients.
            if slots[gateway].is_drained {
                return;
            }
            slots[gateway].gate.clone()
        };

        let header = BatchHeader { timeout_ms: 1_000, work_class: class.into(), ..BatchHeader::default() };
        self.shared.tasks.behind(gate).spawn("overload", async move {
            // Only the invariants look at what becomes of it.
            let _ = sender.send(BatchRequest { header, requests: vec![request.into()] }).await;
        });
    }
}
