//! Golden bytes of whole index entries. `sql-storage` pins the encoding of each type.

use serde_json::{Value, json};

use super::*;

/// An index on the given column IDs, with `options` replacing fields of the stored descriptor.
fn index(index_id: u32, column_ids: &[u32], options: Value) -> Value {
    let column = |id| json!({"column_id": id, "descending": false, "nulls_first": false});
    let columns: Vec<Value> = column_ids.iter().map(column).collect();
    let mut index =
        json!({"id": 1, "index_id": index_id, "name": "i", "columns": columns, "unique": false, "constraint": false});

    for (name, value) in options.as_object().expect("an object") {
        index[name] = value.clone();
    }
    index
}

fn table(primary: Value) -> Table {
    let column = |(id, ty): (u32, PgType)| json!({"id": id, "name": "c", "ty": ty, "typmod": -1, "nullable": true});
    let columns = [(1, PgType::Int4), (2, PgType::Text), (3, PgType::Int4), (4, PgType::Jsonb)].map(column);
    let descriptor = json!({
        "id": 16_384, "version": 1, "schema_id": 2200, "name": "t", "owner": 10, "columns": columns,
        "next_column_id": 5, "primary": primary, "has_primary_key": true, "indexes": [], "checks": [],
    });
    Table::new(serde_json::from_value(descriptor).expect("a valid descriptor"))
}

#[test]
fn index_entries_of_every_kind() {
    let mut golden = golden::open!("index_entries");
    let row = [Datum::Int4(7), Datum::Text("a".to_owned()), Datum::Null, Datum::Jsonb(r#"{"k": 1}"#.parse().unwrap())];
    let secondary = [
        ("non-unique", index(2, &[2, 3], json!({}))),
        ("covering", index(2, &[2], json!({"included": [4]}))),
        ("unique", index(2, &[2], json!({"unique": true}))),
        ("unique with a NULL", index(2, &[2, 3], json!({"unique": true}))),
        ("NULLS NOT DISTINCT", index(2, &[2, 3], json!({"unique": true, "nulls_not_distinct": true}))),
        ("deferrable", index(2, &[2], json!({"unique": true, "deferrability": "initially_deferred"}))),
        ("hash-sharded", index(2, &[2], json!({"bucket_count": 2048}))),
        ("inverted", index(2, &[4, 2], json!({"method": "gin", "operator_classes": [[2, "gin_trgm_ops"]]}))),
    ];

    for (layout, buckets) in [("plain table", None), ("hash-sharded table", Some(2048))] {
        let table = table(index(1, &[1], json!({"unique": true, "bucket_count": buckets})));
        let primary = row_entry(&table, &row, sql_types::JsonbForm::Text).unwrap();
        golden.bytes(&format!("{layout}, row key"), &primary.key);
        golden.bytes(&format!("{layout}, row value"), &primary.value);
        assert_eq!(decode_row(&table, &primary.value).unwrap(), row);

        for (kind, index) in &secondary {
            let index = serde_json::from_value(index.clone()).unwrap();
            for (number, entry) in index_entries(&table, &index, &row).unwrap().enumerate() {
                golden.bytes(&format!("{layout}, {kind}, key {number}"), &entry.key);
                golden.bytes(&format!("{layout}, {kind}, value {number}"), &entry.value);
                assert_eq!(row_key_of_entry(&table, &entry.value), primary.key);
            }
        }
    }
}

#[test]
fn a_row_with_a_large_value() {
    let mut golden = golden::open!("large_values");
    let table = table(index(1, &[1], json!({"unique": true, "has_large_value_span": true})));
    let row = [Datum::Int4(7), Datum::Text("a".repeat(10_000)), Datum::Int4(3), Datum::Null];
    let mut entry = row_entry(&table, &row, sql_types::JsonbForm::Text).unwrap();
    let values = crate::large_values::split_new(&table, &mut entry).unwrap();

    golden.bytes("row value", &entry.value);
    golden.bytes("value key", &values[0].key);
    golden.bytes("start of the value", &values[0].value[..20]);
    assert!(decode_row(&table, &entry.value).is_err(), "a value that is not loaded has no default");

    let missing = sql_storage::out_of_line::missing_values(&entry.value, |_| true).unwrap();
    let load = |stored| crate::large_values::with_stored_values(&entry.value, &missing, &[stored]);
    assert_eq!(decode_row(&table, &load(Some(values[0].value.clone())).unwrap()).unwrap(), row);
    assert_eq!(load(None).unwrap_err().code, code::DATA_CORRUPTED);
    assert_eq!(load(Some(vec![0; 10_016].into())).unwrap_err().code, code::DATA_CORRUPTED);
}

#[test]
fn index_entries_of_a_regional_table() {
    let mut golden = golden::open!("regional_index_entries");
    let mut descriptor = table(index(1, &[3, 1], json!({"unique": true, "implicit_columns": 1}))).descriptor().clone();
    let labels = json!({"enum": [{"id": 20_002, "label": "eu", "key": [128]}]});
    let regions = json!([{"id": 20_000, "schema_id": 2200, "name": "regions", "owner": 10, "definition": labels}]);
    descriptor.types = serde_json::from_value(regions).unwrap();
    descriptor.columns[2].ty = PgType::User(sql_types::UserKind::Enum, 20_000);
    descriptor.locality = sql_catalog::TableLocality::ByRow(3);
    let table = Table::new(descriptor);

    let row = [Datum::Int4(7), Datum::Text("a".to_owned()), table.regions[0].value.clone(), Datum::Null];
    golden.bytes("row key", &row_key(&table, &row).unwrap());
    let secondary = [
        ("non-unique", json!({})),
        ("unique", json!({"unique": true})),
        ("inverted", json!({"method": "gin", "operator_classes": [[2, "gin_trgm_ops"]]})),
    ];
    for (kind, mut options) in secondary {
        options["implicit_columns"] = json!(1);
        let index = serde_json::from_value(index(2, &[3, 2], options)).unwrap();
        let entry = index_entries(&table, &index, &row).unwrap().next().unwrap();
        golden.bytes(&format!("{kind}, key"), &entry.key);
        golden.bytes(&format!("{kind}, value"), &entry.value);
    }
}

#[test]
fn gist_entries() {
    let mut golden = golden::open!("gist_entries");
    let gist = serde_json::from_value(index(2, &[2, 3], json!({"method": "gist"}))).unwrap();

    for (ty, text) in [
        (PgType::Int4Multirange, "{(,-5),[1,300),[400,)}"),
        (PgType::DateRange, "empty"),
        (PgType::NumRange, "[-1.5,2]"),
        (PgType::TsRange, "[2026-01-02,2026-01-03)"),
        (PgType::Inet, "10.1.2.3/8"),
        (PgType::Circle, "<(1,5),2>"),
        (PgType::Hstore, "a=>1,b=>NULL"),
        (PgType::LtreeArray, "{a.b}"),
    ] {
        let mut descriptor = table(index(1, &[1], json!({"unique": true}))).descriptor().clone();
        descriptor.columns[2].ty = ty;
        let value = sql_types::parse_text(text, ty, -1, &Default::default()).unwrap();
        let row = [Datum::Int4(7), Datum::Text("a".to_owned()), value, Datum::Null];
        for (number, entry) in index_entries(&Table::new(descriptor), &gist, &row).unwrap().enumerate() {
            golden.bytes(&format!("{}, key {number}", ty.typname()), &entry.key);
        }
    }
}
