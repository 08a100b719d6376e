//! Golden bytes of sorted runs.

use golden::samples::*;

use super::*;

#[test]
fn sorted_runs() {
    let mut golden = golden::open!("sorted_runs");

    golden::fields! { golden:
        Ingest { span: Span { start: blob(), ..Default::default() }, packed: blob() }
        PutRun {
            run: Ingest::of([(&b"k"[..], &b"v"[..])].into_iter()).expect("not empty"), sequence: U32,
            read_at: Some(TIMESTAMP), expects_absent: true,
        }
    }
}
