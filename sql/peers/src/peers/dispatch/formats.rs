//! Golden bytes of the messages around a task.

use golden::samples::*;

use super::{TaskReply, probe_for};

#[test]
fn task_replies() {
    let mut golden = golden::open!("task_replies");
    golden::fields! { golden:
        TaskReply {
            response: blob(), sqlstate: Some("58000".into()), message: "m".into(), detail: Some("d".into()),
            hint: Some("h".into()),
        }
    }
}

#[test]
fn a_probe_is_a_zero_and_the_hash_of_its_task() {
    assert_eq!(probe_for(b"")[..], *b"\x00\x2d\x06\x80\x05\x38\xd3\x94\xc2");
}
