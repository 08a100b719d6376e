use sql_changes::{Ancestor, Column, Published, Rejection, RowChange, Tuple};

use super::*;

fn commit() -> Commit {
    Commit { xid: 7, timestamp: Default::default(), begin_lsn: Lsn(100), commit_lsn: Lsn(900), end_lsn: Lsn(908) }
}

fn relation(id: u32, columns: [&str; 2]) -> Relation {
    let column = |name: &str| Column { name: name.into(), type_id: 25, is_identity: name == "k", ..Column::default() };
    Relation { id, replica_identity: b'd'.into(), columns: columns.map(column).into(), ..Relation::default() }
}

fn published(name: &str) -> Published {
    let name = name.into();
    Published {
        name,
        inserts: true,
        updates: true,
        deletes: true,
        truncates: true,
        ancestor: None,
        columns: vec![0, 1],
    }
}

/// Table 1, which is a partition of table 2, whose columns are in the other order.
fn table(publications: Vec<Published>) -> RecordedTable {
    let ancestors = vec![Ancestor { relation: relation(2, ["v", "k"]), positions: vec![1, 0] }];
    RecordedTable { relation: relation(1, ["k", "v"]), ancestors, publications, ..RecordedTable::default() }
}

/// Each character is a column's value.
fn update(old: &str, new: &str) -> RowChange {
    let tuple = |values: &str| {
        let mut tuple = Vec::new();
        values.bytes().for_each(|value| Tuple::push(&mut tuple, Some(&[value])));
        Some(tuple.into())
    };
    RowChange { old: tuple(old), new: tuple(new), ..RowChange::default() }
}

fn rows(table: &RecordedTable, changes: Vec<RowChange>) -> Entry {
    Entry::Rows(Rows { table: table.to_bytes(), changes })
}

/// Decodes one transaction for a consumer of the publications `a` and `b`.
fn decode(entries: Vec<Entry>) -> Result<Vec<Output>, SqlError> {
    let options = Options { publications: vec!["a".into(), "b".into()], sends_messages: true, ..Options::default() };
    let (mut plugin, mut out) = (Pgoutput { options, ..Pgoutput::default() }, Vec::new());
    let entries = (1..).zip(entries).map(|(at, entry)| Event::Entry { lsn: Lsn(100 * at), entry, origin: None });

    for event in [Event::Begin(commit())].into_iter().chain(entries).chain([Event::Commit(commit())]) {
        plugin.format(&event, &mut Sink { settings: &TypeSettings::default(), out: &mut out })?;
    }
    Ok(out)
}

/// The printable bytes of row messages, and the types of the others.
fn summary(entries: Vec<Entry>) -> Vec<String> {
    let text = |output: &Output| match output.data[0] {
        b'I' | b'U' | b'D' => {
            output.data.iter().filter(|byte| byte.is_ascii_graphic()).map(|byte| *byte as char).collect()
        }
        kind => char::from(kind).to_string(),
    };
    decode(entries).unwrap().iter().map(text).collect()
}

#[test]
fn each_row_has_its_own_position_and_only_a_changed_key_is_sent() {
    let entry = rows(&table(vec![published("a")]), vec![update("1x", "1y"), update("1y", "2y")]);
    assert_eq!(summary(vec![entry.clone()]), ["B", "R", "UNt1ty", "UKt1nNt2ty", "C"]);

    let positions: Vec<_> = decode(vec![entry]).unwrap().iter().map(|output| output.lsn).collect();
    assert_eq!(positions, [Lsn(100), Lsn(100), Lsn(100), Lsn(100).of_row(1), Lsn(908)]);
}

#[test]
fn a_transaction_without_published_changes_sends_nothing() {
    let inserts_only = Published { updates: false, ..published("a") };
    assert_eq!(summary(vec![rows(&table(vec![inserts_only, published("other")]), vec![update("1x", "1y")])]), [""; 0]);
}

#[test]
fn a_table_is_described_again_when_it_differs() {
    let whole = rows(&table(vec![published("a")]), vec![update("1x", "1y")]);
    let narrow = rows(&table(vec![Published { columns: vec![0], ..published("a") }]), vec![update("1x", "1y")]);
    assert_eq!(summary(vec![whole.clone(), whole, narrow]), ["B", "R", "UNt1ty", "UNt1ty", "R", "UNt1", "C"]);
}

#[test]
fn row_filters_are_combined_with_or() {
    let table = table(vec![published("a"), published("b")]);
    for (outcomes, expected) in [
        ([(true, false), (true, true)], "INt2tx"),
        ([(false, true), (true, true)], "DKt1n"),
        ([(false, true), (true, false)], "UKt1nNt2tx"),
    ] {
        let rejections = (0..).zip(outcomes).map(|(publication, (rejects_old, rejects_new))| Rejection {
            publication,
            rejects_old,
            rejects_new,
            error: None,
        });
        let change = RowChange { rejections: rejections.collect(), ..update("1x", "2x") };
        assert_eq!(summary(vec![rows(&table, vec![change])])[2], expected);
    }
}

#[test]
fn the_topmost_ancestor_decides_the_columns() {
    let table = table(vec![
        Published { columns: vec![0], ..published("a") },
        Published { ancestor: Some(0), ..published("b") },
    ]);
    let truncate = Entry::Truncate(Truncate { tables: vec![table.clone()], ..Truncate::default() });
    assert_eq!(summary(vec![rows(&table, vec![update("1x", "1y")]), truncate]), ["B", "R", "UNtyt1", "C"]);
}

#[test]
fn different_column_lists_and_failed_filters_stop_the_consumer() {
    let conflicting = table(vec![Published { columns: vec![0], ..published("a") }, published("b")]);
    assert_eq!(decode(vec![rows(&conflicting, vec![update("1x", "1y")])]).unwrap_err().sqlstate(), "0A000");

    let failure = Rejection { error: Some("22012division by zero".into()), ..Rejection::default() };
    let change = RowChange { rejections: vec![failure], ..update("1x", "1y") };
    assert_eq!(decode(vec![rows(&table(vec![published("a")]), vec![change])]).unwrap_err().sqlstate(), "22012");
}

#[test]
fn a_message_outside_a_transaction_can_be_confirmed() {
    let outputs = decode(vec![Entry::Message(LogicalMessage::default())]).unwrap();
    assert_eq!(
        Vec::from_iter(outputs.iter().map(|output| (output.data[0], output.lsn, output.xid))),
        [(b'M', Lsn(908), 0)]
    );
}

#[test]
fn options_are_checked() {
    for (options, code) in [
        ("proto_version=5", "0A000"),
        ("proto_version=1 streaming=on", "0A000"),
        ("proto_version=3 streaming=parallel", "0A000"),
        ("proto_version=3 two_phase=on", "0A000"),
        ("proto_version=1 proto_version=1", "42601"),
        ("proto_version=1 origin=some", "22023"),
        ("proto_version=1 colour=red", "22023"),
    ] {
        let pairs = options.split(' ').chain(["publication_names=a"]).filter_map(|option| option.split_once('='));
        let given: Vec<_> = pairs.map(|(name, value)| (name.to_owned(), Some(value.to_owned()))).collect();
        assert_eq!(Options::parse(&given).unwrap_err().code, code, "{options}");
    }
}
