//! What is built in and the same everywhere: types, functions, casts, operator classes, as PostgreSQL 15 has them.
//!
//! `<table>.tsv` holds a table's rows in COPY's text format, in the order of their OIDs, restricted to the types, functions and operators
//! there are, and to what these name. `jepsen/clients/catalog.py` writes them from PostgreSQL's, and checks that they are true.
//! `<table>_18.tsv` has the rows that PostgreSQL 16 to 18 added. Their objects exist under any `postgresql_version`, but are listed only
//! under 18.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use sql_context::{PostgresVersion, Row};
use sql_error::{SqlError, code};
use sql_types::{Datum, TypeSettings, parse_text};

use super::{SystemTable, layout};

const FILES: [(&str, &str); 15] = [
    ("pg_aggregate", include_str!("builtin/pg_aggregate.tsv")),
    ("pg_am", include_str!("builtin/pg_am.tsv")),
    ("pg_amop", include_str!("builtin/pg_amop.tsv")),
    ("pg_amproc", include_str!("builtin/pg_amproc.tsv")),
    ("pg_cast", include_str!("builtin/pg_cast.tsv")),
    ("pg_language", include_str!("builtin/pg_language.tsv")),
    ("pg_opclass", include_str!("builtin/pg_opclass.tsv")),
    ("pg_operator", include_str!("builtin/pg_operator.tsv")),
    ("pg_opfamily", include_str!("builtin/pg_opfamily.tsv")),
    // The second file is written by hand, since the OIDs of PL/pgSQL's handlers differ among builds of PostgreSQL.
    ("pg_proc", concat!(include_str!("builtin/pg_proc.tsv"), include_str!("builtin/pg_proc_languages.tsv"))),
    ("pg_range", include_str!("builtin/pg_range.tsv")),
    ("pg_tablespace", include_str!("builtin/pg_tablespace.tsv")),
    ("pg_ts_template", include_str!("builtin/pg_ts_template.tsv")),
    ("pg_ts_parser", include_str!("builtin/pg_ts_parser.tsv")),
    ("pg_type", include_str!("builtin/pg_type.tsv")),
];

const NEWER_FILES: [(&str, &str); 2] = [
    ("pg_aggregate", include_str!("builtin/pg_aggregate_18.tsv")),
    ("pg_proc", include_str!("builtin/pg_proc_18.tsv")),
];

static ROWS: LazyLock<BTreeMap<&'static str, Vec<Row>>> = LazyLock::new(|| {
    let _suspended = sql_error::checkpoint::suspend();
    let read = |(name, file): (&'static str, &'static str)| {
        let table = layout::table("pg_catalog", name).expect("the files are of tables of pg_catalog");
        let newer = NEWER_FILES.iter().filter(|(own, _)| *own == name).flat_map(|(_, file)| file.lines());
        let mut rows: Vec<Row> = file.lines().chain(newer).map(|line| parse(table, line)).collect();
        // `row_of` searches by OID.
        rows.sort_by_key(|row| row[0].as_i64());
        (name, rows)
    };
    FILES.into_iter().map(read).collect()
});

static NEWER_OIDS: LazyLock<BTreeMap<&str, BTreeSet<i64>>> = LazyLock::new(|| {
    let oid = |line: &str| line.split('\t').next()?.parse().ok();
    NEWER_FILES.into_iter().map(|(name, file)| (name, file.lines().filter_map(oid).collect())).collect()
});

/// How a function is written down.
pub struct Signature {
    /// Its result's type.
    pub result: &'static str,
    /// Its arguments' types.
    pub arguments: &'static str,
}

static SIGNATURES: LazyLock<BTreeMap<u32, Signature>> = LazyLock::new(|| {
    let _suspended = sql_error::checkpoint::suspend();
    let read = |line: &'static str| {
        let mut fields = line.split('\t');
        let mut next = || fields.next().expect("function_signatures.tsv has three fields a line");
        let oid = next().parse().expect("function_signatures.tsv starts each line with an OID");
        (oid, Signature { result: next(), arguments: next() })
    };
    let files = [
        include_str!("builtin/function_signatures.tsv"),
        include_str!("builtin/function_signatures_18.tsv"),
        include_str!("builtin/function_signatures_languages.tsv"),
    ];
    files.into_iter().flat_map(str::lines).map(read).collect()
});

/// A built-in table's rows; none for a table there is nothing to say of.
pub fn rows(table: &SystemTable) -> &'static [Row] {
    ROWS.get(table.name).map_or(&[], Vec::as_slice)
}

/// Whether PostgreSQL 15 lacks the built-in function with this OID.
pub fn is_newer(oid: u32) -> bool {
    NEWER_OIDS["pg_proc"].contains(&i64::from(oid))
}

/// The OIDs of the rows of a table that PostgreSQL 15 lacks, if there are any.
pub fn newer_rows(table: &SystemTable) -> Option<&'static BTreeSet<i64>> {
    NEWER_OIDS.get(table.name)
}

/// The signature of the function with that OID.
pub fn function_signature(oid: u32) -> Option<&'static Signature> {
    SIGNATURES.get(&oid)
}

/// The name of the function with that OID.
pub(super) fn function_name(oid: u32) -> Option<&'static str> {
    row_of("pg_proc", oid)?[1].as_str()
}

/// The OID of the function of that name, possibly qualified; none if there is not exactly one.
pub(super) fn function_id(version: PostgresVersion, name: &str) -> Option<u32> {
    let name = name.strip_prefix("pg_catalog.").unwrap_or(name);
    let mut found = functions_named(version, name);
    let (first, second) = (found.next()?, found.next());
    if second.is_some() {
        return None;
    }
    u32::try_from(first[0].as_i64()?).ok()
}

/// The OIDs of the types that the function with that OID takes.
pub(super) fn function_inputs(oid: u32) -> Option<Vec<u32>> {
    row_of("pg_proc", oid).map(inputs)
}

/// The OID of the function of that name, possibly qualified, that takes these types.
pub(super) fn function_taking(version: PostgresVersion, name: &str, types: &[u32]) -> Option<u32> {
    let name = name.strip_prefix("pg_catalog.").unwrap_or(name);
    let found = functions_named(version, name).find(|row| inputs(row) == types)?;
    u32::try_from(found[0].as_i64()?).ok()
}

/// The OID of the type of that name, which may be a pseudo-type that no value has here, such as `internal`.
pub fn built_in_type_id(name: &str) -> Option<u32> {
    let found = ROWS.get("pg_type")?.iter().find(|row| row[1].as_str() == Some(name))?;
    u32::try_from(found[0].as_i64()?).ok()
}

/// The name of a type or a pseudo-type, as `pg_type` has it.
pub fn built_in_type_name(oid: u32) -> Option<&'static str> {
    row_of("pg_type", oid)?[1].as_str()
}

/// A row of `pg_operator`.
#[derive(Debug)]
pub struct Operator {
    /// Its OID.
    pub id: u32,
    /// How it is written.
    pub symbol: &'static str,
    /// The OIDs of the types of its sides; 0 for the left one of a prefix operator.
    pub sides: [u32; 2],
    /// The name of the function that does the same.
    pub function: &'static str,
}

/// All operators that are built in.
pub fn operators() -> &'static [Operator] {
    /// The places of `oprleft`, `oprright` and `oprcode`.
    const PLACES: [usize; 3] = [7, 8, 12];
    static ALL: LazyLock<Vec<Operator>> = LazyLock::new(|| {
        let _suspended = sql_error::checkpoint::suspend();
        let read = |row: &'static Row| {
            let oid = |place: usize| u32::try_from(row[place].as_i64()?).ok();
            let [left, right, function] = PLACES.map(oid);
            Some(Operator {
                id: oid(0)?,
                symbol: row[1].as_str()?,
                sides: [left?, right?],
                function: function_name(function?)?,
            })
        };
        ROWS["pg_operator"].iter().filter_map(read).collect()
    });
    &ALL
}

pub(super) fn row_of(table: &str, oid: u32) -> Option<&'static Row> {
    let rows = ROWS.get(table)?;
    rows.binary_search_by_key(&Some(i64::from(oid)), |row| row[0].as_i64()).ok().map(|place| &rows[place])
}

/// The rows of `pg_proc` with this name that a version lists.
fn functions_named(version: PostgresVersion, name: &str) -> impl Iterator<Item = &'static Row> {
    let is_listed = move |row: &&Row| version > PostgresVersion::V15 || !is_newer(row[0].as_i64().unwrap_or(0) as u32);
    ROWS["pg_proc"].iter().filter(move |row| row[1].as_str() == Some(name)).filter(is_listed)
}

fn inputs(function: &Row) -> Vec<u32> {
    /// The place of `proargtypes`.
    const ARGUMENT_TYPES: usize = 19;
    function[ARGUMENT_TYPES].elements().iter().filter_map(|ty| u32::try_from(ty.as_i64()?).ok()).collect()
}

fn parse(table: &SystemTable, line: &str) -> Row {
    let settings = TypeSettings::default();
    let parse = |(text, ty)| match text {
        "\\N" => Datum::Null,
        text => parse_text(text, ty, -1, &settings).expect("the files hold values of their columns' types"),
    };
    let row: Row = line.split('\t').zip(table.columns.iter().map(|column| column.ty)).map(parse).collect();
    assert_eq!(row.len(), table.columns.len(), "a line of {} has other columns than the table", table.name);
    row
}

/// The built-in row of an object, given by name or OID, in a table whose first two columns are the OID and the name.
///
/// Returns `None` for an unknown OID, and 42704, which calls the object a `kind`, for an unknown name.
pub(super) fn find_object(table: &str, kind: &str, object: &Datum) -> Result<Option<&'static Row>, SqlError> {
    let mut rows = ROWS.get(table).into_iter().flatten();
    let Some(name) = object.as_str() else { return Ok(rows.find(|row| row[0].as_i64() == object.as_i64())) };

    let missing = || SqlError::new(code::UNDEFINED_OBJECT, format!("{kind} \"{name}\" does not exist"));
    rows.find(|row| row[1] == *object).map(Some).ok_or_else(missing)
}
