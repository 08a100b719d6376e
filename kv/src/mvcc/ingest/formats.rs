//! Golden bytes of ingested rows, in a command and in the engine.

use golden::samples::*;

use super::*;

#[test]
fn ingested() {
    let mut golden = golden::open!("ingested");

    golden::fields! { golden:
        Ingested {
            timestamp: TIMESTAMP, runs: vec![Ingest::default()], form: Some(Form::Intents(Box::<TxnMeta>::default())),
        }
    }

    let variants = golden::variants! { Form:
        Intents(Box::<TxnMeta>::default()), Committed(Done {}), MixedIntents(Box::<TxnMeta>::default()),
        MixedCommitted(Done {}),
    };
    golden.oneof(|form| Ingested { form, ..Default::default() }, variants);
}

/// Each replica encodes these entries itself, so replicas of different releases diverge unless the bytes agree.
#[test]
fn ingested_entries() {
    let mut golden = golden::open!("ingested_entries");
    let run = Ingest::of([(&b"a\0"[..], &b"one"[..]), (b"b", b"")].into_iter()).unwrap();
    let txn = TxnMeta { anchor: blob(), write_timestamp: TIMESTAMP, sequence: U32, ..TxnMeta::default() };
    let forms = golden::variants!(
        Form: Intents(Box::new(txn.clone())), Committed(Done {}), MixedIntents(Box::new(txn)), MixedCommitted(Done {})
    );

    let put = RunWrite {
        key: b"a\0",
        value: Some(b"one"),
        sequence: U32,
        read_at: None,
        expects_absent: true,
        locked_at: None,
    };
    let delete = RunWrite { key: b"b", value: None, sequence: 0, expects_absent: false, locked_at: Some(7), ..put };
    let writes = crate::api::PutRun::mixed([put, delete].into_iter()).unwrap().run;
    let mut versions = CommittedRun::new(TIMESTAMP, true);
    assert!(versions.add(put.key, put.value, true) && versions.add(delete.key, None, false));
    let versions = versions.finish().runs;

    for (label, form) in forms.into_iter().map(|(label, form)| (label, Some(form))).chain([("first versions", None)]) {
        let runs = match form {
            Some(Form::MixedIntents(_)) => vec![writes.clone()],
            Some(Form::MixedCommitted(_)) => versions.clone(),
            _ => vec![run.clone()],
        };
        let ingested = Ingested { timestamp: TIMESTAMP, runs, form };
        golden.message(&format!("{label}, in a command"), &ingested);

        let mut number = 0;
        let mut pin = |key: &[u8], value: Option<&[u8]>| {
            number += 1;
            golden.bytes(&format!("{label}, key {number}"), key);
            if let Some(value) = value {
                golden.bytes(&format!("{label}, value {number}"), value);
            }
            Ok(())
        };
        ingested.try_for_each(&mut pin).unwrap();
    }
}
