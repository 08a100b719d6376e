//! Golden bytes of sorted runs.

use golden::samples::*;

use super::*;
use crate::api::{PutRun, RunWrite};

#[test]
fn sorted_runs() {
    let mut golden = golden::open!("sorted_runs");

    golden::fields! { golden:
        Ingest { span: Span { start: blob(), ..Default::default() }, packed: blob() }
        PutRun {
            run: Ingest::of([(&b"k"[..], &b"v"[..])].into_iter()).expect("not empty"), sequence: U32,
            read_at: Some(TIMESTAMP), expects_absent: true, is_mixed: true,
        }
    }

    let put =
        RunWrite { key: b"a", value: Some(b"v"), sequence: U32, read_at: None, expects_absent: true, locked_at: None };
    let delete =
        RunWrite { key: b"b", value: None, read_at: Some(TIMESTAMP), expects_absent: false, locked_at: Some(7), ..put };
    golden.message("a mixed run", &PutRun::mixed([put, delete].into_iter()).expect("not empty"));
}
