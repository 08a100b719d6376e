//! Golden bytes of the log and the slots.

use golden::fields;
use golden::samples::text;
use sql_changes::{Head, Lsn};
use txn::Timestamp;

use crate::keys;
use crate::page::{Logged, Page, State};
use crate::slot::{Holder, Stored};

const TIME: Timestamp = Timestamp::new(1, 2);

#[test]
fn log() {
    let mut golden = golden::open!("log");
    golden.bytes("page key", keys::page(Lsn(258)));
    golden.bytes("state key", keys::state());
    golden.bytes("slot key", keys::slot("s"));
    golden.bytes("trimmed key", keys::trimmed());
    golden.bytes("protection key", kv_types::keys::change_log_protection());
    golden.message("trimmed", &258_u64);

    // Stored pages and confirmed positions depend on how LSNs follow from a transaction's size.
    let heads = vec![(TIME, Head { bytes: 100, ..Head::default() })];
    let mut state = State::UNUSED;
    let pages = state.append(heads, TIME);
    let commit = pages[0].transactions[0].commit();
    golden.text("LSNs", &format!("{} {} {}", commit.begin_lsn.of_row(1), commit.commit_lsn, commit.end_lsn));

    fields! { golden:
        State { resolved: TIME, end: 1, last_xid: 1, protected: TIME, sequencer: Some(1) }
        Page { start: 1, transactions: vec![Logged::default()] }
        Logged { timestamp: TIME, xid: 1, begin: 1, records: vec![Head::default()] }
        Holder { node: 1, pid: 1, since: TIME }
        Stored {
            name: text(), database: 1, plugin: text(), is_temporary: true, confirmed: 1, is_lost: true,
            holder: Some(Holder::default()), held_until: TIME, created_ns: 1, read_transactions: 1, read_bytes: 1,
        }
    }
}
