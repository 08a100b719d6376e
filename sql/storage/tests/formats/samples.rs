//! Values of every type that can be stored.

use std::sync::Arc;

use sql_types::{Datum, EnumValue, Field, PgType, TypeSettings, UserKind, UserType, UserTypes, parse_text};

const ENUM: PgType = PgType::User(UserKind::Enum, 16_384);
const COMPOSITE: PgType = PgType::User(UserKind::Composite, 16_386);

pub struct Sample {
    pub label: String,
    pub ty: PgType,
    pub value: Datum,
}

/// The literals of every type, an array of each type, and NULL.
pub fn all() -> Vec<Sample> {
    let mut samples = vec![Sample { label: "NULL".to_owned(), ty: PgType::Int4, value: Datum::Null }];

    for ty in PgType::ALL.iter().copied().chain([ENUM, COMPOSITE]) {
        let literals = literals(ty);
        samples.extend(literals.iter().map(|literal| parse(ty, literal)));

        if let (Some(literal), Some(array)) = (literals.first(), ty.array()) {
            let Sample { label, value, .. } = parse(ty, literal);
            let value = Datum::array(ty, vec![value, Datum::Null]);
            samples.push(Sample { label: format!("array[{label}, NULL]"), ty: array, value });
        }
    }

    // Cluster version 4 drops the blanks of a bpchar.
    samples.push(Sample { value: "a".into(), ..parse(PgType::Bpchar, "a ") });
    samples
}

pub fn parse(ty: PgType, literal: &str) -> Sample {
    let label = format!("{} '{literal}'", ty.typname());
    let settings = TypeSettings { user_types: user_types(), ..TypeSettings::default() };
    let value = parse_text(literal, ty, -1, &settings).unwrap_or_else(|error| panic!("{label}: {error}"));
    Sample { label, ty, value }
}

pub fn user_types() -> Arc<UserTypes> {
    let open = EnumValue { type_oid: ENUM.oid(), key: vec![0x80], label: "open".to_owned() };
    let field = |name: &str, ty: PgType| Field { name: name.to_owned(), ty: ty.into() };

    let mut types = UserTypes::default();
    types.insert(ENUM.oid(), UserType::Enum(vec![Arc::new(open)]));
    types.insert(
        COMPOSITE.oid(),
        UserType::Composite([field("n", PgType::Int4), field("state", ENUM)].into(), Vec::new()),
    );
    Arc::new(types)
}

fn literals(ty: PgType) -> &'static [&'static str] {
    use PgType::*;

    match ty {
        Bool => &["true", "false"],
        Int2 => &["300", "-32768"],
        Int4 => &["300", "0", "1", "-1", "-300", "2147483647"],
        Int8 => &["4328719365", "-9223372036854775808", "9223372036854775807"],
        Float4 | Float8 => &["1.1", "-1.5", "0", "-0", "Infinity", "-Infinity", "NaN"],
        Numeric => &["12.50", "0", "-0.001", "1200", "123456789012345678901234.5", "Infinity", "-Infinity", "NaN"],
        Money => &["12.34", "-0.01"],
        Bpchar => &["Größe", "", "b "],
        Text | Varchar | Name => &["Größe", "", "a "],
        QChar => &["r"],
        Bytea => &["\\x0001ff", ""],
        Date => &["2026-01-02", "0044-03-15 BC", "infinity", "-infinity"],
        Time => &["03:04:05.678", "24:00"],
        TimeTz => &["03:04:05.678+02"],
        Timestamp | TimestampTz => &["2026-01-02 03:04:05.678+02", "1969-12-31", "infinity", "-infinity"],
        Interval => &["1 year 2 days 03:04:05.678", "-36 hours"],
        Uuid => &["00112233-4455-6677-8899-aabbccddeeff"],
        Json | Jsonb => &[r#"{"bb":[1.50,null,true,false],"c":{"d":"é"}}"#, "[]", "{}", "-7", r#""a""#, "null"],
        JsonPath => &["strict $.a[*] ? (@ > 1)"],
        Xml => &["<a>b</a>"],
        Inet => &["192.0.2.1/24", "2001:db8::1"],
        Cidr => &["192.0.2.0/24", "2001:db8::/32"],
        MacAddr => &["08:00:2b:01:02:03"],
        MacAddr8 => &["08:00:2b:01:02:03:04:05"],
        Bit | Varbit => &["101000001", ""],
        TsVector => &["cat:1A,2B,3C,4 dog", ""],
        TsQuery => &["cat:AB & !dog:* | a <2> b"],
        Lsn => &["16/B374D848"],
        Tid => &["(1,2)"],
        Collated => &[],
        Regdictionary => &["3765"],
        Cid => &["258"],
        Cube => &["(1.5,0)", "(3,0,-1),(-2,0,0)"],
        Xid8 => &["4328719365"],
        PgSnapshot | TxidSnapshot => &["10:20:12,15"],
        Citext | Refcursor => &["GrÖße", ""],
        Hstore => &["bb=>1, c=>NULL", ""],
        Ltree => &["top.Öl_1", ""],
        Lquery => &["a.*{1,2}.!b@|c*"],
        Ltxtquery => &["a & !(b% | c)"],
        PgVector | HalfVector => &["[1.5,-2,-0]"],
        Ean13 | Isbn | Isbn13 => &["9780306406157", "9780306406157!"],
        Ismn | Ismn13 => &["M-1234-5678-5"],
        Issn | Issn13 => &["0378-5955"],
        Upc => &["036000291452"],
        Point => &["(1,2.5)"],
        Lseg | Box => &["((1,2),(3,4))"],
        Path => &["[(1,2),(3,4)]", "((1,2),(3,4))"],
        Polygon => &["((0,0),(1,2),(3,0))"],
        Line => &["{1,2,3}"],
        Circle => &["<(1,2),3>"],
        Int4Range | Int8Range | NumRange => &["[1,5)", "(1,5]", "(,)", "empty"],
        DateRange | TsRange | TsTzRange => &["[2026-01-02,2026-02-03]", "(2026-01-02,)"],
        Int4Multirange | Int8Multirange | NumMultirange => &["{[1,3),[5,)}", "{}"],
        DateMultirange | TsMultirange | TsTzMultirange => &["{(,2026-01-02),[2026-02-03,2026-03-04]}"],
        Oid | Xid | Regclass | Regtype | Regproc | Regprocedure | Regoper | Regoperator | Regnamespace | Regrole
        | Regcollation => &["4000000000"],
        Regconfig => &["english", "simple"],
        Int2Vector | OidVector => &["1 2"],
        Int4Array => &["{}", "{{1,2},{3,4}}", "[0:1]={1,2}", "[2:3]={1,2}"],
        ENUM => &["open"],
        COMPOSITE => &["(7,open)", "(,)"],
        // No column has a pseudo-type.
        Cstring | Record | Void | Unknown => &[],
        _ if ty.has_no_values() => &[],
        _ if ty.is_array() => &[],
        _ => panic!("add literals of type {} to pin its encoding", ty.typname()),
    }
}
