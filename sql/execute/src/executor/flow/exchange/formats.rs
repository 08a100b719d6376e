//! Golden bytes of the streams between flows.

use golden::samples::*;

use super::*;

#[test]
fn flow_streams() {
    let mut golden = golden::open!("flow_streams");

    golden::fields! { golden:
        Piece { bytes: blob(), is_last: true, number: U64, report: Some(Default::default()), conflict: Some(Default::default()) }
    }
}
