//! Golden bytes of every SQL type in rows, index keys and packed values.

mod samples;

use std::sync::Arc;

use samples::Sample;
use sql_storage::{
    KeyColumn, RowCodec, StoredColumn, decode_key, encode_key, is_key_type, key_keeps_value, pack_portable, terms_of,
    unpack,
};
use sql_types::{Datum, Field, JsonbForm, PgType, Type, UserKind, UserType, UserTypes, compare};

/// Unlike `==`, this treats NaN as equal to itself and tells the two zeros apart.
fn assert_identical(decoded: &Datum, value: &Datum, label: &str) {
    assert_eq!(format!("{decoded:?}"), format!("{value:?}"), "{label}");
}

#[test]
fn rows() {
    let mut golden = golden::open!("rows");
    let column = |id, ty| StoredColumn { id, ty, typmod: -1, missing: Datum::Null };

    for Sample { label, ty, value } in samples::all() {
        let codec = RowCodec::new([column(1, ty)]).with_types(samples::user_types());
        let bytes = golden.bytes(&label, codec.encode(std::slice::from_ref(&value)));
        assert_identical(&codec.decode(&bytes).unwrap()[0], &value, &label);
    }

    let codec = RowCodec::new([column(40, PgType::Int4), column(1, PgType::Bool), column(3, PgType::Text)]);
    let row = [Datum::Int4(7), Datum::Bool(true), Datum::Null];
    assert_eq!(codec.decode(&golden.bytes("columns 40, 1 and 3", codec.encode(&row))).unwrap(), row);
}

#[test]
fn binary_jsonb() {
    let mut golden = golden::open!("binary_jsonb");
    let codec = RowCodec::new([StoredColumn { id: 1, ty: PgType::Jsonb, typmod: -1, missing: Datum::Null }]);
    let long = format!(r#"["{}"]"#, "x".repeat(255));

    for (label, text) in
        [("scalar", "-7"), ("every kind", r#"{"bb":[1.50,null,true,false,[]],"c":{"d":"é"}}"#), ("wide offsets", &long)]
    {
        let row = [Datum::Jsonb(text.parse().unwrap())];
        assert_eq!(codec.decode(&golden.bytes(label, codec.encode_as(&row, JsonbForm::Binary))).unwrap(), row);
    }
}

#[test]
fn padding_is_restored_but_not_stored() {
    let codec = RowCodec::new([StoredColumn { id: 1, ty: PgType::Bpchar, typmod: 4 + 3, missing: Datum::Null }]);
    let row = [Datum::Padded("a  ".to_owned())];

    assert_eq!(codec.encode(&row), b"\x0c\x01a");
    assert_eq!(codec.decode(b"\x0c\x01a").unwrap(), row);
}

/// Statistics, shipped expressions and the batches of distributed queries contain packed values.
#[test]
fn packed_values() {
    let mut golden = golden::open!("packed_values");

    for Sample { label, value, .. } in samples::all() {
        let mut bytes = Vec::new();
        pack_portable(&mut bytes, &value);
        golden.bytes(&label, &bytes);
        assert_identical(&unpack(&mut &bytes[..]).unwrap(), &value, &label);
    }
}

#[test]
fn index_keys() {
    let mut golden = golden::open!("index_keys");

    for Sample { label, ty, value } in samples::all().into_iter().filter(|it| Type::from(it.ty).is_comparable()) {
        for (direction, column) in [("asc", KeyColumn::ascending(ty)), ("desc", KeyColumn::descending(ty))] {
            let mut key = Vec::new();
            encode_key(&mut key, &value, &column);
            golden.bytes(&format!("{label} {direction}"), &key);

            // Values of jsonb and of user-defined types are read from the row, never from a key.
            if is_key_type(ty) && ty.user_oid().is_none() {
                let mut rest = &key[..];
                let decoded = decode_key(&mut rest, &column).unwrap();
                assert!(rest.is_empty() && compare(&decoded, &value).is_eq(), "{label} decodes to {decoded:?}");
                assert!(!key_keeps_value(ty) || decoded == value, "{label} decodes to {decoded:?}");
            }
        }
    }
}

#[test]
fn inverted_index_terms() {
    let mut golden = golden::open!("inverted_index_terms");
    let long = samples::parse(PgType::TextArray, &format!("{{{}}}", "x".repeat(300)));

    for Sample { label, value, .. } in [
        samples::parse(PgType::Int4Array, "{1,300,NULL}"),
        samples::parse(PgType::TextArray, r#"{a,"b "}"#),
        samples::parse(PgType::Jsonb, r#"{"a":{"b":[1.50,"x",null,true]},"c":{}}"#),
        samples::parse(PgType::TsVector, "cat:1A dog"),
        samples::parse(PgType::Text, "Öl a"),
        Sample { label: "an element of 300 bytes".to_owned(), ..long },
    ] {
        for (number, term) in terms_of(&value).iter().enumerate() {
            golden.bytes(&format!("{label} term {number}"), term);
        }
    }
}

#[test]
fn type_codes() {
    let mut golden = golden::open!("type_codes");

    for &ty in PgType::ALL {
        golden.json(ty.typname(), ty);
    }
    let subtype = golden.json("Subtype", sql_types::Subtype::of(PgType::Float8).unwrap());
    for (label, kind) in golden::variants!(UserKind: Enum, Composite, Domain, Range(subtype), Multirange(subtype)) {
        golden.json(label, PgType::User(kind, 16_384));
        golden.json(&format!("{label}, array"), PgType::UserArray(kind, 16_384));
    }
}

#[test]
fn row_type_oids_follow_from_the_relation() {
    assert_eq!(PgType::row_of(16_384).oid(), 0x4000_8000);
    assert_eq!(PgType::relation_of_oid(0x4000_8001), Some(16_384));
}

#[test]
fn dropped_fields_keep_their_slots() {
    let ty = PgType::row_of(16_384);
    let version = |values: &[&str], dropped_slots: Vec<usize>| {
        let field = |name: &&str| Field { name: name.to_string(), ty: PgType::Text.into() };
        let fields: Arc<[Field]> = values.iter().map(field).collect();
        let mut types = UserTypes::default();
        types.insert(ty.oid(), UserType::Composite(fields.clone(), dropped_slots));

        let codec = RowCodec::new([StoredColumn { id: 1, ty, typmod: -1, missing: Datum::Null }]);
        let row = Datum::record(fields, values.iter().map(|value| Datum::from(*value)).collect()).unwrap();
        (codec.with_types(Arc::new(types)), [row])
    };
    let (old_codec, old_row) = version(&["a", "b", "c", "d", "e", "f"], Vec::new());
    let (codec, row) = version(&["b", "e"], vec![0, 2, 3, 5]);

    assert_eq!(codec.encode(&row), b"\x0c\x09\x00\x04\x01b\x00\x00\x04\x01e");
    assert_eq!(codec.decode(&codec.encode(&row)).unwrap(), row);
    assert_eq!(codec.decode(&old_codec.encode(&old_row)).unwrap(), row);
}
