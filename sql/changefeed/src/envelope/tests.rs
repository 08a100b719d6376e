use serde_json::{Value, json};
use sql_changes::{Column, RecordedTable, Relation, Tuple};

use super::{Encoder, Source};

const SOURCE: Source = Source { lsn: 40, xid: Some(7), commit_ns: 2_000_000, read_ns: 3_000_000 };

/// A table whose first column is its primary key.
fn encoder(types: &[u32]) -> Encoder {
    let column = |(at, type_id): (usize, &u32)| Column {
        name: format!("c{at}"),
        type_id: *type_id,
        is_primary_key: at == 0,
        ..Column::default()
    };
    let columns = types.iter().enumerate().map(column).collect();
    let relation = Relation { id: 1, schema: "s".into(), name: "t".into(), columns, ..Relation::default() };
    let table = RecordedTable { relation, ..RecordedTable::default() };
    assert!(Encoder::new(&table, &[2], "d").is_none());
    Encoder::new(&table, &[1], "d").unwrap()
}

fn tuple(values: &[&str]) -> Vec<u8> {
    let mut tuple = Vec::new();
    values.iter().for_each(|value| Tuple::push(&mut tuple, Some(value.as_bytes())));
    tuple
}

#[test]
fn numbers_keep_their_digits_and_text_stays_on_one_line() {
    let row = tuple(&["9007199254740993", "1.2300", "-Infinity", "t", "a\n\"b"]);
    let mut out = Vec::new();
    encoder(&[20, 1700, 701, 16, 25]).row(&mut out, SOURCE, None, Some(&row)).unwrap();

    let expected = concat!(
        r#"{"key":{"c0":9007199254740993},"before":null,"#,
        r#""after":{"c0":9007199254740993,"c1":1.2300,"c2":"-Infinity","c3":true,"c4":"a\n\"b"},"#,
        r#""source":{"connector":"meridian","db":"d","schema":"s","table":"t","snapshot":"false","#,
        r#""txId":7,"lsn":40,"ts_ms":2,"ts_us":2000},"op":"c","ts_ms":3}"#,
        "\n",
    );
    assert_eq!(String::from_utf8(out).unwrap(), expected);
}

#[test]
fn a_new_key_is_a_delete_and_an_insert() {
    let (old, new, mut out) = (tuple(&["1", "x"]), tuple(&["2", "x"]), Vec::new());
    assert_eq!(encoder(&[23, 25]).row(&mut out, SOURCE, Some(&old), Some(&new)).unwrap(), 2);

    let messages: Vec<Value> = str::from_utf8(&out).unwrap().lines().map(|line| line.parse().unwrap()).collect();
    let parts =
        Vec::from_iter(messages.iter().map(|message| json!([message["op"], message["key"], message["before"]])));
    assert_eq!(parts, [json!(["d", {"c0": 1}, {"c0": 1}]), json!(["c", {"c0": 2}, null])]);
    assert_eq!(Vec::from_iter(messages.iter().map(|message| message["source"]["lsn"].as_u64())), [Some(40), Some(41)]);
}
