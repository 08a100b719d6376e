//! Golden bytes of the keys and records of jobs.

use sql_error::{SqlError, code};
use txn::Span;

use crate::failure::StoredError;
use crate::{IndexBuild, JobId, JobRecord, JobStatus, NewJob, Progress, SpanSet, store};

#[test]
fn jobs() {
    let mut golden = golden::open!("jobs");

    let id = golden.json("JobId", JobId(258));
    golden.bytes("active job", store::key(store::ACTIVE, id));
    golden.bytes("finished job", store::key(store::FINISHED, id));
    golden.bytes("job payload", store::key(store::PAYLOAD, id));
    golden.bytes("job wait", store::key(store::WAIT, id));
    golden.bytes("job ID counter", store::ID_COUNTER);
    golden.bytes("protected timestamp", kv_types::keys::protection(id.0));

    golden.json_variants(golden::variants! { JobStatus:
        Running, PauseRequested, Paused, CancelRequested, Reverting, Succeeded, Failed, Canceled,
    });
    golden.json("IndexBuild", IndexBuild { database: 5, table: 6, index: 7, command: "REINDEX".into(), pid: 8 });
    golden.json("StoredError", StoredError::from(&SqlError::new(code::CHECK_VIOLATION, "m").table_in(1, "t")));
    golden
        .json("StoredError, of a domain", StoredError::from(&SqlError::new(code::CHECK_VIOLATION, "m").data_type("d")));

    let mut spans = SpanSet::default();
    spans.insert(&Span { start: "a".into(), end: "b".into() });
    let spans = golden.json("SpanSet", spans);
    golden.json(
        "Progress",
        Progress { phase: "p".into(), spans, done: 1, total: 2, state: 3.into(), warnings: Vec::new() },
    );
    golden.json("Progress, with warnings", Progress { warnings: vec!["w".into()], ..Progress::default() });
    golden.json("JobRecord", JobRecord::new(id, &NewJob { kind: "K", owner: 10, ..NewJob::default() }, 1, 2));
}
