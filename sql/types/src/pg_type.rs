//! The types Meridian knows, with PostgreSQL's names and OIDs.
//!
//! One table holds every fact; each line makes a scalar type and its array type. A type that a user has made is only named here,
//! by its kind and OID: what it consists of is in [`crate::UserTypes`].

mod user;

pub use user::Subtype;

/// The kind of a user-defined type. It is stored as part of [`PgType::code`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum UserKind {
    /// Labels in a declared order.
    Enum,
    /// A row of named fields.
    Composite,
    /// Another type with constraints. Only declarations and the wire name one so: a value has the base type, see [`crate::Domain`].
    Domain,
    /// A range. It carries the type of its bounds, so that its values can be used without a catalog.
    Range(Subtype),
    /// The multirange of the range type whose OID is less by [`PgType::MULTIRANGE_OFFSET`].
    Multirange(Subtype),
}

macro_rules! pg_types {
    ($($variant:ident, $array:ident: $name:literal, $oid:literal, $array_oid:literal, $len:literal, $category:literal;)*) => {
        /// A type of PostgreSQL's, without its modifier (length, precision), which travels beside it as a `typmod`.
        #[allow(missing_docs)]
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum PgType {
            $($variant, $array,)*
            /// The type of this OID that a user has made.
            User(UserKind, u32),
            /// An array of that type, whose own OID is the next one.
            UserArray(UserKind, u32),
        }

        impl PgType {
            /// Every built-in type.
            pub const ALL: &'static [PgType] = &[$(PgType::$variant, PgType::$array,)*];

            /// The OID in `pg_type`.
            pub const fn oid(self) -> u32 {
                match self {
                    $(PgType::$variant => $oid, PgType::$array => $array_oid,)*
                    PgType::User(_, oid) => oid,
                    PgType::UserArray(_, oid) => oid + 1,
                }
            }

            /// The built-in type with this OID.
            pub const fn from_oid(oid: u32) -> Option<PgType> {
                match oid { $($oid => Some(PgType::$variant), $array_oid => Some(PgType::$array),)* _ => None }
            }

            /// `pg_type.typname`: the internal name, such as `int4` or `_int4`. Only the catalog knows those of users' types.
            pub const fn typname(self) -> &'static str {
                match self {
                    $(PgType::$variant => $name, PgType::$array => concat!("_", $name),)*
                    PgType::User(..) | PgType::UserArray(..) => "user-defined",
                }
            }

            /// `pg_type.typlen`: bytes of the fixed-length binary form, -1 when it varies, -2 for C strings.
            pub const fn typlen(self) -> i16 {
                match self { $(PgType::$variant => $len,)* PgType::User(UserKind::Enum, _) => 4, _ => -1 }
            }

            /// `pg_type.typcategory`.
            pub const fn category(self) -> char {
                match self {
                    $(PgType::$variant => $category,)*
                    PgType::User(UserKind::Enum, _) => 'E',
                    PgType::User(UserKind::Composite, _) => 'C',
                    PgType::User(UserKind::Domain, _) => 'U',
                    PgType::User(UserKind::Range(_) | UserKind::Multirange(_), _) => 'R',
                    _ => 'A',
                }
            }

            /// The type of an array of this one; none for arrays themselves.
            pub const fn array(self) -> Option<PgType> {
                match self {
                    $(PgType::$variant => Some(PgType::$array),)*
                    PgType::User(kind, oid) => Some(PgType::UserArray(kind, oid)),
                    _ => None,
                }
            }

            /// The type of this array's elements; none for scalars (`int2vector` and `oidvector` count as arrays).
            pub const fn element(self) -> Option<PgType> {
                match self {
                    PgType::Int2Vector => Some(PgType::Int2),
                    PgType::OidVector => Some(PgType::Oid),
                    $(PgType::$array => Some(PgType::$variant),)*
                    PgType::UserArray(kind, oid) => Some(PgType::User(kind, oid)),
                    _ => None,
                }
            }
        }
    };
}

pg_types! {
    Bool, BoolArray: "bool", 16, 1000, 1, 'B';
    Bytea, ByteaArray: "bytea", 17, 1001, -1, 'U';
    QChar, QCharArray: "char", 18, 1002, 1, 'Z';
    Name, NameArray: "name", 19, 1003, 64, 'S';
    Int8, Int8Array: "int8", 20, 1016, 8, 'N';
    Int2, Int2Array: "int2", 21, 1005, 2, 'N';
    Int2Vector, Int2VectorArray: "int2vector", 22, 1006, -1, 'A';
    Int4, Int4Array: "int4", 23, 1007, 4, 'N';
    Regproc, RegprocArray: "regproc", 24, 1008, 4, 'N';
    Text, TextArray: "text", 25, 1009, -1, 'S';
    Oid, OidArray: "oid", 26, 1028, 4, 'N';
    Tid, TidArray: "tid", 27, 1010, 6, 'U';
    Xid, XidArray: "xid", 28, 1011, 4, 'U';
    OidVector, OidVectorArray: "oidvector", 30, 1013, -1, 'A';
    Json, JsonArray: "json", 114, 199, -1, 'U';
    Float4, Float4Array: "float4", 700, 1021, 4, 'N';
    Float8, Float8Array: "float8", 701, 1022, 8, 'N';
    Bpchar, BpcharArray: "bpchar", 1042, 1014, -1, 'S';
    Varchar, VarcharArray: "varchar", 1043, 1015, -1, 'S';
    Date, DateArray: "date", 1082, 1182, 4, 'D';
    Time, TimeArray: "time", 1083, 1183, 8, 'D';
    Timestamp, TimestampArray: "timestamp", 1114, 1115, 8, 'D';
    TimestampTz, TimestampTzArray: "timestamptz", 1184, 1185, 8, 'D';
    Interval, IntervalArray: "interval", 1186, 1187, 16, 'T';
    Numeric, NumericArray: "numeric", 1700, 1231, -1, 'N';
    Regclass, RegclassArray: "regclass", 2205, 2210, 4, 'N';
    Regtype, RegtypeArray: "regtype", 2206, 2211, 4, 'N';
    Uuid, UuidArray: "uuid", 2950, 2951, 16, 'U';
    Jsonb, JsonbArray: "jsonb", 3802, 3807, -1, 'U';
    Regnamespace, RegnamespaceArray: "regnamespace", 4089, 4090, 4, 'N';
    Regrole, RegroleArray: "regrole", 4096, 4097, 4, 'N';
    Int4Range, Int4RangeArray: "int4range", 3904, 3905, -1, 'R';
    NumRange, NumRangeArray: "numrange", 3906, 3907, -1, 'R';
    TsRange, TsRangeArray: "tsrange", 3908, 3909, -1, 'R';
    TsTzRange, TsTzRangeArray: "tstzrange", 3910, 3911, -1, 'R';
    DateRange, DateRangeArray: "daterange", 3912, 3913, -1, 'R';
    Int8Range, Int8RangeArray: "int8range", 3926, 3927, -1, 'R';
    Int4Multirange, Int4MultirangeArray: "int4multirange", 4451, 6150, -1, 'R';
    NumMultirange, NumMultirangeArray: "nummultirange", 4532, 6151, -1, 'R';
    TsMultirange, TsMultirangeArray: "tsmultirange", 4533, 6152, -1, 'R';
    TsTzMultirange, TsTzMultirangeArray: "tstzmultirange", 4534, 6153, -1, 'R';
    DateMultirange, DateMultirangeArray: "datemultirange", 4535, 6155, -1, 'R';
    Int8Multirange, Int8MultirangeArray: "int8multirange", 4536, 6157, -1, 'R';
    Inet, InetArray: "inet", 869, 1041, -1, 'I';
    Cidr, CidrArray: "cidr", 650, 651, -1, 'I';
    Bit, BitArray: "bit", 1560, 1561, -1, 'V';
    Varbit, VarbitArray: "varbit", 1562, 1563, -1, 'V';
    TsVector, TsVectorArray: "tsvector", 3614, 3643, -1, 'U';
    TsQuery, TsQueryArray: "tsquery", 3615, 3645, -1, 'U';
    Regconfig, RegconfigArray: "regconfig", 3734, 3735, 4, 'N';
    Regoperator, RegoperatorArray: "regoperator", 2204, 2209, 4, 'N';
    Regprocedure, RegprocedureArray: "regprocedure", 2202, 2207, 4, 'N';
    TimeTz, TimeTzArray: "timetz", 1266, 1270, 12, 'D';
    Money, MoneyArray: "money", 790, 791, 8, 'N';
    MacAddr, MacAddrArray: "macaddr", 829, 1040, 6, 'U';
    MacAddr8, MacAddr8Array: "macaddr8", 774, 775, 8, 'U';
    Lsn, LsnArray: "pg_lsn", 3220, 3221, 8, 'U';
    Xml, XmlArray: "xml", 142, 143, -1, 'U';
    JsonPath, JsonPathArray: "jsonpath", 4072, 4073, -1, 'U';
    Point, PointArray: "point", 600, 1017, 16, 'G';
    Lseg, LsegArray: "lseg", 601, 1018, 32, 'G';
    Path, PathArray: "path", 602, 1019, -1, 'G';
    Box, BoxArray: "box", 603, 1020, 32, 'G';
    Polygon, PolygonArray: "polygon", 604, 1027, -1, 'G';
    Line, LineArray: "line", 628, 629, 24, 'G';
    Circle, CircleArray: "circle", 718, 719, 24, 'G';
    Regdictionary, RegdictionaryArray: "regdictionary", 3769, 3770, 4, 'N';
    Refcursor, RefcursorArray: "refcursor", 1790, 2201, -1, 'U';
    Xid8, Xid8Array: "xid8", 5069, 271, 8, 'U';
    PgSnapshot, PgSnapshotArray: "pg_snapshot", 5038, 5039, -1, 'U';
    TxidSnapshot, TxidSnapshotArray: "txid_snapshot", 2970, 2949, -1, 'U';
    Cid, CidArray: "cid", 29, 1012, 4, 'U';
    Regoper, RegoperArray: "regoper", 2203, 2208, 4, 'N';
    Regcollation, RegcollationArray: "regcollation", 4191, 4192, 4, 'N';
    Cube, CubeArray: "cube", 16_012, 16_013, -1, 'U';
    Citext, CitextArray: "citext", 16_000, 16_001, -1, 'S';
    Hstore, HstoreArray: "hstore", 16_002, 16_003, -1, 'U';
    Ltree, LtreeArray: "ltree", 16_004, 16_005, -1, 'U';
    Lquery, LqueryArray: "lquery", 16_006, 16_007, -1, 'U';
    Ltxtquery, LtxtqueryArray: "ltxtquery", 16_008, 16_009, -1, 'U';
    PgVector, PgVectorArray: "vector", 16_010, 16_011, -1, 'U';
    HalfVector, HalfVectorArray: "halfvec", 16_014, 16_015, -1, 'U';
    Ean13, Ean13Array: "ean13", 16_040, 16_041, -1, 'U';
    Isbn, IsbnArray: "isbn", 16_042, 16_043, -1, 'U';
    Isbn13, Isbn13Array: "isbn13", 16_044, 16_045, -1, 'U';
    Ismn, IsmnArray: "ismn", 16_046, 16_047, -1, 'U';
    Ismn13, Ismn13Array: "ismn13", 16_048, 16_049, -1, 'U';
    Issn, IssnArray: "issn", 16_050, 16_051, -1, 'U';
    Issn13, Issn13Array: "issn13", 16_052, 16_053, -1, 'U';
    Upc, UpcArray: "upc", 16_054, 16_055, -1, 'U';
    Collated, CollatedArray: "collated", 0x7fff_fe00, 0x7fff_fe01, -1, 'U';
    Record, RecordArray: "record", 2249, 2287, -1, 'P';
    Cstring, CstringArray: "cstring", 2275, 1263, -2, 'P';
    Void, VoidArray: "void", 2278, 0x7fff_ff01, 4, 'P';
    Unknown, UnknownArray: "unknown", 705, 0x7fff_ff02, -2, 'X';
    Trigger, TriggerArray: "trigger", 2279, 0x7fff_ff03, 4, 'P';
    EventTrigger, EventTriggerArray: "event_trigger", 3838, 0x7fff_ff06, 4, 'P';
    AnyElement, AnyElementArray: "anyelement", 2283, 0x7fff_ff04, 4, 'P';
    AnyArray, AnyArrayArray: "anyarray", 2277, 0x7fff_ff05, -1, 'P';
    AnyType, AnyTypeArray: "any", 2276, 0x7fff_ff10, 4, 'P';
    AnyNonArray, AnyNonArrayArray: "anynonarray", 2776, 0x7fff_ff11, 4, 'P';
    AnyEnum, AnyEnumArray: "anyenum", 3500, 0x7fff_ff12, 4, 'P';
    AnyRange, AnyRangeArray: "anyrange", 3831, 0x7fff_ff13, -1, 'P';
    AnyMultirange, AnyMultirangeArray: "anymultirange", 4537, 0x7fff_ff14, -1, 'P';
    CompatibleElement, CompatibleElementArray: "anycompatible", 5077, 0x7fff_ff15, 4, 'P';
    CompatibleArray, CompatibleArrayArray: "anycompatiblearray", 5078, 0x7fff_ff16, -1, 'P';
    CompatibleNonArray, CompatibleNonArrayArray: "anycompatiblenonarray", 5079, 0x7fff_ff17, 4, 'P';
    CompatibleRange, CompatibleRangeArray: "anycompatiblerange", 5080, 0x7fff_ff18, -1, 'P';
    CompatibleMultirange, CompatibleMultirangeArray: "anycompatiblemultirange", 4538, 0x7fff_ff19, -1, 'P';
}

impl PgType {
    /// The type in `pg_catalog` with this `typname`, such as `int4` or `_int4`.
    pub fn from_typname(name: &str) -> Option<PgType> {
        let is_internal = |ty: PgType| ty.is_pseudo_array() || matches!(ty, PgType::Collated | PgType::CollatedArray);
        PgType::ALL.iter().copied().find(|ty| ty.typname() == name && !is_internal(*ty) && !ty.is_from_extension())
    }

    /// Whether values are `Datum::Text`: text, varchar, bpchar, name, "char", and literals not yet typed.
    pub const fn is_string(self) -> bool {
        matches!(self, PgType::Text | PgType::Varchar | PgType::Bpchar | PgType::Name | PgType::QChar | PgType::Unknown)
    }

    /// Whether values are `Datum::Oid`: oid and its aliases that print as names.
    pub const fn is_oid(self) -> bool {
        matches!(
            self,
            PgType::Oid
                | PgType::Regclass
                | PgType::Regtype
                | PgType::Regproc
                | PgType::Regprocedure
                | PgType::Regnamespace
                | PgType::Regrole
                | PgType::Regconfig
                | PgType::Regdictionary
                | PgType::Regoperator
                | PgType::Regoper
                | PgType::Regcollation
                | PgType::Xid
        )
    }

    /// Whether this is bpchar or an array of it.
    pub const fn is_blank_padded(self) -> bool {
        matches!(self, PgType::Bpchar | PgType::BpcharArray)
    }

    /// Whether values have a collation.
    pub const fn is_collatable(self) -> bool {
        use PgType::{Name, NameArray, Text, TextArray, Varchar, VarcharArray};
        self.is_blank_padded() || matches!(self, Text | TextArray | Varchar | VarcharArray | Name | NameArray)
    }

    /// Whether an extension provides this type. Its OID is the same in all databases, but its name is in the extension's schema.
    pub const fn is_from_extension(self) -> bool {
        self.user_oid().is_none() && matches!(self.oid(), 16_000..16_100)
    }

    /// Whether this is a base type, or an array of one, that nodes of cluster version 5 cannot decode.
    pub fn needs_version_6(self) -> bool {
        matches!(self.element().unwrap_or(self), PgType::Regoper | PgType::Regcollation | PgType::HalfVector)
    }

    /// Whether this is pgvector's `vector` or `halfvec`.
    pub const fn is_embedding(self) -> bool {
        matches!(self, PgType::PgVector | PgType::HalfVector)
    }

    /// Whether values are figures in the plane.
    pub const fn is_geometric(self) -> bool {
        self.category() == 'G'
    }

    /// Text for `unknown`, which is what a literal is that has met nothing; any other type itself.
    pub const fn or_text(self) -> PgType {
        if matches!(self, PgType::Unknown) { PgType::Text } else { self }
    }

    /// Whether the type is int2, int4 or int8.
    pub const fn is_integer(self) -> bool {
        matches!(self, PgType::Int2 | PgType::Int4 | PgType::Int8)
    }

    /// Whether the type is a number one computes with.
    pub const fn is_number(self) -> bool {
        self.is_integer() || matches!(self, PgType::Float4 | PgType::Float8 | PgType::Numeric)
    }

    /// Whether it is known that no text of it, as `'now'` and `'today'` do, means something else at another time.
    pub const fn is_timeless(self) -> bool {
        self.is_number() || self.is_string() || matches!(self, PgType::Bool | PgType::Uuid | PgType::Bytea)
    }

    /// Whether this is an array type.
    pub const fn is_array(self) -> bool {
        self.element().is_some()
    }

    /// Whether this is `int2vector` or `oidvector`: an array that counts from 0 and has a text form of its own.
    pub const fn is_vector(self) -> bool {
        matches!(self, PgType::Int2Vector | PgType::OidVector)
    }

    /// Each built-in range type, with its multirange type and the type of its bounds.
    pub const RANGES: [(PgType, PgType, PgType); 6] = [
        (PgType::Int4Range, PgType::Int4Multirange, PgType::Int4),
        (PgType::Int8Range, PgType::Int8Multirange, PgType::Int8),
        (PgType::NumRange, PgType::NumMultirange, PgType::Numeric),
        (PgType::TsRange, PgType::TsMultirange, PgType::Timestamp),
        (PgType::TsTzRange, PgType::TsTzMultirange, PgType::TimestampTz),
        (PgType::DateRange, PgType::DateMultirange, PgType::Date),
    ];

    fn range_entry(self) -> Option<(PgType, PgType, PgType)> {
        let (subtype, oid) = match self {
            PgType::User(UserKind::Range(subtype), oid) => (subtype, oid),
            PgType::User(UserKind::Multirange(subtype), oid) => (subtype, oid.checked_sub(Self::MULTIRANGE_OFFSET)?),
            _ => {
                return PgType::RANGES.into_iter().find(|(range, multirange, _)| self == *range || self == *multirange);
            }
        };
        let multirange = PgType::User(UserKind::Multirange(subtype), oid + Self::MULTIRANGE_OFFSET);
        Some((PgType::User(UserKind::Range(subtype), oid), multirange, subtype.ty()))
    }

    /// Of a range type or a multirange type, the range type.
    pub fn range(self) -> Option<PgType> {
        self.range_entry().map(|(range, ..)| range)
    }

    /// Of a range type or a multirange type, the multirange type.
    pub fn multirange(self) -> Option<PgType> {
        self.range_entry().map(|(_, multirange, _)| multirange)
    }

    /// Of a range type or a multirange type, the type of the bounds.
    pub fn subtype(self) -> Option<PgType> {
        self.range_entry().map(|(.., subtype)| subtype)
    }

    /// Whether this is a multirange type.
    pub fn is_multirange(self) -> bool {
        self.multirange() == Some(self)
    }

    /// `pg_type.typispreferred`.
    pub const fn is_preferred(self) -> bool {
        matches!(
            self,
            PgType::Bool
                | PgType::Text
                | PgType::Oid
                | PgType::Float8
                | PgType::TimestampTz
                | PgType::Interval
                | PgType::Inet
                | PgType::Varbit
        )
    }

    /// Whether only the declaration of a routine may name it: there are no values of it.
    pub const fn has_no_values(self) -> bool {
        let scalar = if let Some(element) = self.element() { element } else { self };
        scalar.is_polymorphic() || matches!(scalar, PgType::Trigger | PgType::EventTrigger | PgType::AnyType)
    }

    /// Whether it stands for a type that the arguments of each call determine.
    pub const fn is_polymorphic(self) -> bool {
        use PgType::*;
        matches!(self, AnyElement | AnyArray | AnyNonArray | AnyEnum | AnyRange | AnyMultirange)
            || matches!(
                self,
                CompatibleElement | CompatibleArray | CompatibleNonArray | CompatibleRange | CompatibleMultirange
            )
    }

    /// The array types that PostgreSQL does not have, made by the table above for uniformity.
    const fn is_pseudo_array(self) -> bool {
        matches!(self, PgType::VoidArray | PgType::UnknownArray) || (self.has_no_values() && self.is_array())
    }
}
