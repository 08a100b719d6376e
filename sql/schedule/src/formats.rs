//! Golden bytes of the keys and records of schedules.

use sql_jobs::JobId;

use crate::schedule::Backup;
use crate::{Definition, OnFailure, Recurrence, Schedule, store, timetable};

#[test]
fn schedules() {
    let mut golden = golden::open!("schedules");
    golden.bytes("schedule", store::key(258));
    golden.bytes("last schedule ID", store::LAST_ID);
    golden.bytes("schedule's protected timestamp", store::protection_key(258));
    golden.json_variants(golden::variants! { OnFailure: Reschedule, Retry, Pause });

    let recurrence = golden.json("Recurrence", Recurrence::parse("@hourly", 0).unwrap());
    let definition = Definition {
        label: "l".into(),
        owner: 10,
        command: "c".into(),
        scope: Default::default(),
        collection: "u".into(),
        passphrase: Some("p".into()),
        has_history: true,
        full_recurrence: recurrence.default_full(0),
        recurrence,
        retention_ns: Some(1),
        on_failure: OnFailure::Retry,
        skips_missed: true,
        verifies_restore: false,
    };
    let mut schedule = Schedule::new(2, golden.json("Definition", definition), 3, 4);
    schedule.record_success(golden.json("Backup", Backup { job: JobId(5), subdirectory: "/d".into(), end_ns: 6 }));
    let definition = golden.json("Schedule", schedule).definition;
    golden.json("Definition, verifying", Definition { verifies_restore: true, ..definition });
}

#[test]
fn timetables() {
    let mut golden = golden::open!("timetables");
    golden.bytes("state of an entry", timetable::key("CRON", "1/2"));
    golden.json("State", timetable::State { schedule: "@daily".into(), since_seconds: 1, job: Some(JobId(2)) });
}
