//! Golden JSON of the messages between SQL nodes.

use golden::variants;

use super::*;
use crate::locks::{LockReport, QueuePlace, TableWait};
use crate::{LockMode, TableLock};

const TXN: [u8; 16] = [7; 16];

#[test]
fn peer_messages() {
    let mut golden = golden::open!("peer_messages");

    let update = CatalogUpdate { committed_at: (5, 1), objects: vec![(16_385, None)], locks: Vec::new() };
    let update = Some(golden.json("CatalogUpdate", update));
    let wanted = vec![(16_386, LockMode::Share)];
    let sync = golden.json(
        "SyncRequest",
        SyncRequest { version: 9, update, wanted, wait_ms: 250, request: None, has_statistics: false },
    );
    golden.json("SyncRequest, after ANALYZE", SyncRequest { has_statistics: true, ..SyncRequest::default() });
    let synced = golden.json("Synced", Synced { incarnation: 2, is_blocked: true, has_prepared: false });
    golden.json("Synced, after PREPARE", Synced { has_prepared: true, ..synced });

    golden.json_variants(variants!(Signal: Probe, Cancel, CancelWith(-7), Terminate));
    golden.json_variants(variants! { Question:
        Sessions, HasOpenBlock(5), WhoRuns(TXN), Signal(77, Signal::Cancel), Nudge, Listening, Refresh { is_awaited: true },
        Locks { only_contended: true }, Processes([TXN].into()),
        SequenceBlock { counter: 16_386, revoke: true }, TimeZoneRules, SyncCatalog(sync), LetPass(vec![4, 1], TXN),
    });

    let session = SessionReport {
        node_id: 1,
        backend_pid: 77,
        user: "clerk".into(),
        user_id: 16_384,
        database_id: 5,
        application_name: "psql".into(),
        state: "active".into(),
        is_in_transaction: true,
        transaction: Some(TXN),
        transaction_micros: Some(100),
        statement_micros: Some(200),
        state_micros: None,
        transaction_number: None,
        statement: "select 1".into(),
        text: None,
        client: None,
    };
    let session = golden.json("SessionReport", session);
    wal_sender(&mut golden);
    let client = Some(golden.json("ClientReport", client()));
    golden.json("SessionReport, of a client", SessionReport { client, ..SessionReport::default() });
    golden.json("SessionReport, with a text", SessionReport { text: Some("END;".into()), ..SessionReport::default() });
    let (state_micros, transaction_number) = (Some(300), Some(9));
    golden.json(
        "SessionReport, with an ID",
        SessionReport { state_micros, transaction_number, ..SessionReport::default() },
    );

    let lock = |table| LockReport {
        key: vec![4, 1],
        table,
        transaction: TXN,
        strength: 4,
        is_granted: true,
        age_micros: 300,
        backend_pid: Some(77),
        is_job: false,
        wait: None,
    };
    let request = TableLock { node: 1, incarnation: 2, number: 3 };
    golden.json("SyncRequest, queued", SyncRequest { request: Some(request.clone()), ..SyncRequest::default() });
    let place = QueuePlace { version: 9, request: Some(request.clone()), behind: [request].into() };
    let place = Some(golden.json("QueuePlace", place));
    let wait = Some(golden.json("TableWait", TableWait { since_micros: 100, check_micros: 200, place }));
    golden.json("LockReport, with a wait", LockReport { wait, ..lock(None) });
    golden.json("LockReport, of a job", LockReport { is_job: true, ..lock(Some((16_385, LockMode::Share))) });
    let tables = vec![golden.json("LockReport", lock(Some((16_385, LockMode::Share))))];
    let locks = golden.json("NodeLocks", NodeLocks { locks: vec![lock(None)], is_cut: true, tables });

    golden.json_variants(variants! { Answer:
        Sessions(vec![session]), Told(true), Locks(locks), Processes(vec![(TXN, 77)]),
        SequenceBlock(Some((3, 32))), Synced(Some(synced)),
        TimeZoneRules { version: "2026f".into(), source: "built-in".into() },
    });
}

fn client() -> ClientReport {
    ClientReport {
        address: ([127, 0, 0, 1], 50_000).into(),
        started_micros: Some(50),
        tls: Some(("TLSv1.3".into(), "TLS_AES_256_GCM_SHA384".into(), 256)),
        certificate: ["/CN=clerk", "7", "/CN=CA"].map(|text| Some(text.into())),
        wal_sender: None,
    }
}

fn wal_sender(golden: &mut golden::Golden) {
    let report = WalSenderReport {
        state: "streaming".into(),
        positions: [400, 300, 200, 0],
        lag_micros: [Some(10), Some(20), None],
        reply_micros: Some(60),
    };
    let wal_sender = Some(golden.json("WalSenderReport", report));
    golden.json("ClientReport, of a replication connection", ClientReport { wal_sender, ..client() });
}
