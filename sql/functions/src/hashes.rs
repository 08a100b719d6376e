//! The support functions of operator classes, such as `hashtext` and `btint4cmp`, and `satisfies_hash_partition`.

use sql_catalog::PartitionStrategy;
use sql_catalog::hash::hash_value;
use sql_catalog::partition_map::PartitionMap;
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType};

use super::registry::{Arg, Call, Registry, Ret};

/// The names of the 32-bit function and of the seeded 64-bit function for each type.
const FUNCTIONS: [(&str, &str, Arg); 29] = [
    ("hashbool", "hashboolextended", Arg::Is(PgType::Bool)),
    ("hashbytea", "hashbyteaextended", Arg::Is(PgType::Bytea)),
    ("hashdate", "hashdateextended", Arg::Is(PgType::Date)),
    ("timestamptz_hash", "timestamptz_hash_extended", Arg::Is(PgType::TimestampTz)),
    ("hashint2", "hashint2extended", Arg::Is(PgType::Int2)),
    ("hashint4", "hashint4extended", Arg::Is(PgType::Int4)),
    ("hashint8", "hashint8extended", Arg::Is(PgType::Int8)),
    ("hashfloat4", "hashfloat4extended", Arg::Is(PgType::Float4)),
    ("hashfloat8", "hashfloat8extended", Arg::Is(PgType::Float8)),
    ("hashoid", "hashoidextended", Arg::Is(PgType::Oid)),
    ("hashchar", "hashcharextended", Arg::Is(PgType::QChar)),
    ("hashname", "hashnameextended", Arg::Is(PgType::Name)),
    ("hashtext", "hashtextextended", Arg::Is(PgType::Text)),
    ("hashbpchar", "hashbpcharextended", Arg::Is(PgType::Bpchar)),
    ("hashinet", "hashinetextended", Arg::Is(PgType::Inet)),
    ("hashmacaddr", "hashmacaddrextended", Arg::Is(PgType::MacAddr)),
    ("hashmacaddr8", "hashmacaddr8extended", Arg::Is(PgType::MacAddr8)),
    ("hash_numeric", "hash_numeric_extended", Arg::Is(PgType::Numeric)),
    ("hash_array", "hash_array_extended", Arg::AnyArray),
    ("hashenum", "hashenumextended", Arg::Enum),
    ("hash_range", "hash_range_extended", Arg::Range),
    ("hash_multirange", "hash_multirange_extended", Arg::Multirange),
    ("jsonb_hash", "jsonb_hash_extended", Arg::Is(PgType::Jsonb)),
    ("time_hash", "time_hash_extended", Arg::Is(PgType::Time)),
    ("timetz_hash", "timetz_hash_extended", Arg::Is(PgType::TimeTz)),
    ("timestamp_hash", "timestamp_hash_extended", Arg::Is(PgType::Timestamp)),
    ("interval_hash", "interval_hash_extended", Arg::Is(PgType::Interval)),
    ("uuid_hash", "uuid_hash_extended", Arg::Is(PgType::Uuid)),
    ("pg_lsn_hash", "pg_lsn_hash_extended", Arg::Is(PgType::Lsn)),
];

/// The B-tree comparisons of integers, except `btint2cmp`.
const COMPARISONS: [(&str, PgType, PgType); 8] = [
    ("btint24cmp", PgType::Int2, PgType::Int4),
    ("btint28cmp", PgType::Int2, PgType::Int8),
    ("btint42cmp", PgType::Int4, PgType::Int2),
    ("btint48cmp", PgType::Int4, PgType::Int8),
    ("btint4cmp", PgType::Int4, PgType::Int4),
    ("btint82cmp", PgType::Int8, PgType::Int2),
    ("btint84cmp", PgType::Int8, PgType::Int4),
    ("btint8cmp", PgType::Int8, PgType::Int8),
];

/// Whether a name is that of a hash function.
pub fn is_hash_function(name: &str) -> bool {
    name == "satisfies_hash_partition"
        || FUNCTIONS.iter().any(|(plain, extended, _)| name == *plain || name == *extended)
}

pub(super) fn register(r: &mut Registry) {
    for (name, extended, value) in FUNCTIONS {
        r.polymorphic(name, &[value], Ret::Is(PgType::Int4), |call, args| {
            hash_value(&args[0], call.types[0], 0).map(|hash| Datum::Int4(hash as i32))
        });
        r.polymorphic(extended, &[value, Arg::Is(PgType::Int8)], Ret::Is(PgType::Int8), |call, args| {
            let seed = args[1].as_i64().unwrap_or_default().cast_unsigned();
            hash_value(&args[0], call.types[0], seed).map(|hash| Datum::Int8(hash.cast_signed()))
        });
    }

    for (name, left, right) in COMPARISONS {
        r.polymorphic(name, &[Arg::Is(left), Arg::Is(right)], Ret::Is(PgType::Int4), |_, args| {
            Ok(Datum::Int4(args[0].as_i64().cmp(&args[1].as_i64()) as i32))
        });
    }
    r.polymorphic("btint2cmp", &[Arg::Is(PgType::Int2); 2], Ret::Is(PgType::Int4), |_, args| {
        Ok(Datum::Int4((args[0].as_i64().unwrap_or_default() - args[1].as_i64().unwrap_or_default()) as i32))
    });

    let args = [Arg::Is(PgType::Oid), Arg::Is(PgType::Int4), Arg::Is(PgType::Int4), Arg::Any];
    r.polymorphic("satisfies_hash_partition", &args, Ret::Is(PgType::Bool), satisfies).variadic().called_on_null();
}

fn satisfies(call: &Call<'_>, args: &[Datum]) -> Result<Datum, SqlError> {
    let invalid = |message: &str| Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
    let [Datum::Oid(id), Datum::Int4(modulus), Datum::Int4(remainder), key @ ..] = args else {
        return Ok(Datum::Bool(false));
    };
    if *modulus <= 0 {
        return invalid("modulus for hash partition must be an integer value greater than zero");
    }
    if !(0..*modulus).contains(remainder) {
        return invalid("remainder for hash partition must be at least zero and less than modulus");
    }

    let Some(table) = call.context.catalog.table(*id) else {
        return Err(SqlError::new(code::UNDEFINED_TABLE, format!("could not open relation with OID {id}")));
    };
    if table.partition_key.as_ref().is_none_or(|key| key.strategy != PartitionStrategy::Hash) {
        return invalid(&format!("\"{}\" is not a hash partitioned table", table.name));
    }

    let types = Vec::from_iter(table.declared_partition_columns().map(|(column, _)| column.ty));
    if types.len() != key.len() {
        return invalid(&format!(
            "the partition key has {} columns, but {} values were provided",
            types.len(),
            key.len()
        ));
    }
    for (number, (expected, given)) in (1..).zip(types.iter().zip(&call.types[3..])) {
        if expected != given && ![expected, given].iter().all(|ty| matches!(ty, PgType::Text | PgType::Varchar)) {
            let expected = format!("column {number} of the partition key has type {expected}");
            return invalid(&format!("{expected}, but supplied value is of type {given}"));
        }
    }
    if table.declared_partition_columns().any(|(_, class)| class.is_some()) {
        return Err(SqlError::unsupported("satisfies_hash_partition for a key with a user-defined operator class"));
    }

    let hash = PartitionMap::of_some(call.context.catalog, table, [])?.hash(key)?;
    Ok(Datum::Bool(hash % *modulus as u64 == *remainder as u64))
}
