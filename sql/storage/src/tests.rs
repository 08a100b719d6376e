use proptest::prelude::*;
use sql_types::numeric::BigInt;
use sql_types::{Cut, Datum, Dimension, Interval, Numeric, PgType, compare, range};

use super::*;

const TYPES: [PgType; 34] = [
    PgType::Bool,
    PgType::Int2,
    PgType::Int4,
    PgType::Int8,
    PgType::Float4,
    PgType::Float8,
    PgType::Numeric,
    PgType::Text,
    PgType::Bpchar,
    PgType::Bytea,
    PgType::Date,
    PgType::Time,
    PgType::Timestamp,
    PgType::TimestampTz,
    PgType::Interval,
    PgType::Uuid,
    PgType::Json,
    PgType::Jsonb,
    PgType::Oid,
    PgType::Int4Array,
    PgType::TextArray,
    PgType::Int8Range,
    PgType::NumRange,
    PgType::NumMultirange,
    PgType::NumRangeArray,
    PgType::Inet,
    PgType::Cidr,
    PgType::Varbit,
    PgType::VarbitArray,
    PgType::TsVector,
    PgType::TimeTz,
    PgType::Money,
    PgType::MacAddr,
    PgType::Lsn,
];

fn numeric() -> impl Strategy<Value = Numeric> {
    prop_oneof![
        8 => (any::<i64>(), 0..12u32).prop_map(|(digits, scale)| Numeric::new(digits, scale)),
        4 => (-30..30i64, 0..3u32).prop_map(|(digits, scale)| Numeric::new(digits, scale)),
        2 => (any::<i128>(), 0..40u32).prop_map(|(digits, scale)| Numeric::new(BigInt::from(digits), scale)),
        1 => prop_oneof![Just(Numeric::NaN), Just(Numeric::Infinity), Just(Numeric::NegativeInfinity)],
    ]
}

/// The values whose text matches a pattern.
fn written(pattern: &'static str, ty: PgType) -> BoxedStrategy<Datum> {
    let read = move |text: String| sql_types::parse_text(&text, ty, -1, &sql_types::TypeSettings::default());
    pattern.prop_map(move |text| read(text).expect("the pattern is of the type")).boxed()
}

/// Values of a type, NULL among them.
fn datum(ty: PgType) -> BoxedStrategy<Datum> {
    let interval = (-20..20i32, -90..90i32, -200_000_000_000..200_000_000_000i64);
    let value = match ty {
        PgType::Bool => any::<bool>().prop_map(Datum::Bool).boxed(),
        PgType::Int2 => any::<i16>().prop_map(Datum::Int2).boxed(),
        PgType::Int4 => any::<i32>().prop_map(Datum::Int4).boxed(),
        PgType::Int8 => prop_oneof![any::<i64>(), -300..300i64].prop_map(Datum::Int8).boxed(),
        PgType::Float4 => any::<f32>().prop_map(Datum::Float4).boxed(),
        PgType::Float8 => any::<f64>().prop_map(Datum::Float8).boxed(),
        PgType::Numeric => numeric().prop_map(Datum::Numeric).boxed(),
        PgType::Bpchar => "[ab]{0,3}".prop_map(Datum::Text).boxed(),
        PgType::Bytea => proptest::collection::vec(0..3u8, 0..4).prop_map(Datum::Bytea).boxed(),
        PgType::Date => any::<i32>().prop_map(Datum::Date).boxed(),
        PgType::Time => (0..86_400_000_000i64).prop_map(Datum::Time).boxed(),
        PgType::Timestamp => any::<i64>().prop_map(Datum::Timestamp).boxed(),
        PgType::TimestampTz => any::<i64>().prop_map(Datum::TimestampTz).boxed(),
        PgType::Interval => interval.prop_map(|(m, d, u)| Datum::Interval(Interval::new(m, d, u))).boxed(),
        PgType::Inet | PgType::Cidr => written(r"([01]\.0\.(0|128)\.[01]|[01]::[01])/(0|8|9|17|32)", PgType::Inet)
            .prop_map(
                move |value| if let Datum::Network(network) = value { Datum::Network(network.cast(ty)) } else { value },
            )
            .boxed(),
        PgType::Varbit => written("1?0{0,9}[01]{0,2}", ty),
        PgType::TsVector => written("([ab]{1,2}(:[12][AB]?(,3)?)? ){0,3}", ty),
        PgType::TimeTz => written("[012][0-3]:[03]0[+-]0[0-2]", ty),
        PgType::Money => written(r"-?[0-9]{1,3}\.[05]", ty),
        PgType::MacAddr => written("[0f]{12}", ty),
        PgType::Lsn => written("[01F]{1,8}/[01F]{1,8}", ty),
        PgType::Uuid => any::<[u8; 16]>().prop_map(Datum::Uuid).boxed(),
        PgType::Json => Just(Datum::Json("{\"a\": 1}".into())).boxed(),
        PgType::Jsonb => Just(Datum::Jsonb("[1, 2]".parse().unwrap())).boxed(),
        PgType::Oid => any::<u32>().prop_map(Datum::Oid).boxed(),
        ty if let Some(subtype) = ty.subtype() => ranges(ty, subtype).boxed(),
        ty => match ty.element() {
            Some(element) => array(element).boxed(),
            None => "\\PC{0,8}".prop_map(Datum::Text).boxed(),
        },
    };
    prop_oneof![1 => Just(Datum::Null), 6 => value].boxed()
}

fn ranges(ty: PgType, subtype: PgType) -> impl Strategy<Value = Datum> {
    let bound = || (datum(subtype), any::<bool>());
    proptest::collection::vec((bound(), bound()), 1..if ty.is_multirange() { 4 } else { 2 }).prop_map(move |bounds| {
        let spans = bounds.into_iter().filter_map(|((lower, has_lower), (upper, has_upper))| {
            range::span(ty, Cut::lower(lower, has_lower), Cut::upper(upper, has_upper)).ok()?
        });
        Datum::range(ty, range::union(spans.collect()))
    })
}

/// Arrays of many shapes; often of NULLs alone, so that the shapes decide their order.
fn array(element: PgType) -> impl Strategy<Value = Datum> {
    let dimension = (-1..3, 0..4).prop_map(|(lower, length)| Dimension { lower, length });
    let values = prop_oneof![proptest::collection::vec(datum(element), 9), Just(vec![Datum::Null; 9])];
    (proptest::collection::vec(dimension, 1..3), values).prop_map(move |(dimensions, mut values)| {
        values.truncate(Dimension::count_elements(&dimensions).expect("a small array"));
        Datum::shaped_array(element, values, &dimensions).expect("as many values as it has")
    })
}

#[test]
fn arrays_from_1_have_no_shape_in_their_bytes() {
    let (ty, array) = (PgType::BoolArray, Datum::array(PgType::Bool, vec![Datum::Bool(true), Datum::Null]));
    let codec = RowCodec::new([column(1, ty, Datum::Null)]);
    assert_eq!(codec.encode(std::slice::from_ref(&array)), [12, 3, 2, 6, 0]);
    let mut key = Vec::new();
    encode_key(&mut key, &array, &KeyColumn::ascending(ty));
    assert_eq!(key, [2, 0x11, 2, 0xff, 1]);
}

fn column(id: u32, ty: PgType, missing: Datum) -> StoredColumn {
    StoredColumn { id, ty, typmod: -1, missing }
}

/// NaN is unlike itself to `PartialEq`.
fn same(left: &Datum, right: &Datum) -> bool {
    format!("{left:?}") == format!("{right:?}")
}

proptest! {
    #[test]
    fn row_round_trip(row in TYPES.map(datum)) {
        let codec = RowCodec::new(TYPES.iter().enumerate().map(|(id, ty)| column(id as u32 * 3 + 1, *ty, Datum::Null)));
        let back = codec.decode(&codec.encode(&row)).expect("what was encoded");
        prop_assert!(row.iter().zip(&back).all(|(a, b)| same(a, b)), "{row:?} {back:?}");
    }

    #[test]
    fn what_is_read_undecoded_is_what_decodes(row in TYPES.map(datum), wanted in any::<u64>()) {
        let codec = RowCodec::new(TYPES.iter().enumerate().map(|(id, ty)| column(id as u32 + 1, *ty, Datum::Null)));
        let (is_wanted, mut read) = (|place: usize| wanted >> place & 1 == 1, Vec::new());
        let give = |place: usize, value: StoredValue<'_>| {
            read.push(match value {
                StoredValue::Integer(value) => integer_datum(value, TYPES[place])?,
                StoredValue::Text(text) => text.into(),
                StoredValue::Decoded(value) => value,
                StoredValue::Encoded(value) => {
                    let mut packed = Vec::new();
                    value.pack(&mut packed);
                    unpack(&mut &packed[..])?
                }
            });
            Ok(())
        };
        codec.only(is_wanted).read(&codec.encode(&row), give).expect("what was encoded");
        let expected: Vec<&Datum> = (0..row.len()).filter(|place| is_wanted(*place)).map(|place| &row[place]).collect();
        prop_assert_eq!(format!("{read:?}"), format!("{expected:?}"));
    }

    #[test]
    fn key_order_and_round_trip(
        (ty, left, right) in (0..TYPES.len()).prop_map(|index| TYPES[index])
            .prop_filter("a key type", |ty| is_key_type(*ty))
            .prop_flat_map(|ty| (Just(ty), datum(ty), datum(ty))),
        descending in any::<bool>(),
    ) {
        let key_column = if descending { KeyColumn::descending(ty) } else { KeyColumn::ascending(ty) };
        let key = |datum: &Datum| {
            let mut out = Vec::new();
            encode_key(&mut out, datum, &key_column);
            // What follows must not matter.
            out.push(0x80);
            out
        };
        let order = compare(&left, &right);
        let order = if descending { order.reverse() } else { order };
        prop_assert_eq!(key(&left).cmp(&key(&right)), order, "{:?} {:?}", &left, &right);
        let encoded = key(&left);
        let mut input = &encoded[..];
        let back = decode_key(&mut input, &key_column).expect("what was encoded");
        prop_assert_eq!(input, &[0x80][..]);
        prop_assert!(compare(&back, &left).is_eq());
        if key_keeps_value(ty) {
            prop_assert!(same(&back, &left));
        }
    }

    #[test]
    fn garbage_is_refused_not_panicked_on(bytes in proptest::collection::vec(any::<u8>(), 0..40)) {
        let codec = RowCodec::new(TYPES.iter().enumerate().map(|(id, ty)| column(id as u32, *ty, Datum::Null)));
        let _ = codec.decode(&bytes);
        for ty in TYPES {
            let _ = decode_key(&mut &bytes[..], &KeyColumn::ascending(ty));
        }
    }
}

#[test]
fn columns_come_and_go() {
    let written = RowCodec::new([column(1, PgType::Int4, Datum::Null), column(2, PgType::Text, Datum::Null)]);
    let bytes = written.encode(&[Datum::Int4(7), Datum::from("gone")]);
    let later = RowCodec::new([column(3, PgType::Int8, Datum::Int8(42)), column(1, PgType::Int4, Datum::Null)]);
    assert_eq!(later.decode(&bytes), Ok(vec![Datum::Int8(42), Datum::Int4(7)]));
    let explicit = later.encode(&[Datum::Null, Datum::Int4(8)]);
    assert_eq!(later.decode(&explicit), Ok(vec![Datum::Null, Datum::Int4(8)]), "NULL is not absence");
}

#[test]
fn a_small_row_is_small() {
    let codec = RowCodec::new([column(1, PgType::Int4, Datum::Null), column(2, PgType::Int4, Datum::Null)]);
    assert_eq!(codec.encode(&[Datum::Int4(1), Datum::Int4(-500)]).len(), 5);
}

#[test]
fn keys_of_jsonb_sort_as_its_values_do() {
    let ordered = [
        "[]",
        "null",
        r#""a""#,
        r#""b""#,
        "-1",
        "9",
        "10",
        "false",
        "true",
        "[1]",
        "[1, 2]",
        "{}",
        r#"{"a": 1}"#,
        r#"{"a": 2}"#,
        r#"{"a": 1, "b": 2}"#,
    ];
    let value = |text: &str| Datum::Jsonb(text.parse().unwrap());
    let key = |text: &str| {
        let mut out = Vec::new();
        encode_key(&mut out, &value(text), &KeyColumn::ascending(PgType::Jsonb));
        out
    };
    for pair in ordered.windows(2) {
        assert!(key(pair[0]) < key(pair[1]), "{pair:?}");
        assert!(compare(&value(pair[0]), &value(pair[1])).is_lt(), "{pair:?}");
    }
    assert_eq!(key("[1.0]"), key("[1]"));
}
