//! Golden bytes of the keys and records of subscriptions.

use sql_jobs::JobId;

use crate::{Control, Failure, Progress, TablePhase, TableState, store};

#[test]
fn subscription_state() {
    let mut golden = golden::open!("subscription_state");

    golden.bytes("control", store::key(258, store::CONTROL));
    golden.bytes("progress", store::key(258, store::PROGRESS));
    golden.bytes("table", store::table_key(258, 259));

    golden.json("Control", Control { job: Some(JobId(1)), skip_lsn: Some(2) });
    let failure =
        Failure { sqlstate: "23505".into(), message: "m".into(), lsn: Some(1), needs_operator: true, micros: 2 };
    let failure = golden.json("Failure", failure);
    golden.json("Progress", Progress { applied_lsn: 1, failure: Some(failure), ..Progress::default() });

    golden.json_variants(golden::variants! { TablePhase: Waiting, Copying, Copied, Ready, });
    golden.json("TableState", TableState { copy_lsn: Some(1), ..TableState::new(TablePhase::Copied) });
}
