//! Which system tables there are, and their columns.
//!
//! `layout.tsv` holds a line for each table of PostgreSQL 15: OID, schema, name, kind (`r` table, `v` view), columns with
//! types. Types that Meridian lacks stand there as the nearest one it has (`pg_node_tree` as text, `information_schema`'s
//! domains as what they are domains of). OIDs from 14000 are not in PostgreSQL's own catalog.
//!
//! `layout18.tsv` has the same form. It lists the tables that are new in PostgreSQL 18, or have other columns there. A table
//! thus has one or two *layouts*, each a [`SystemTable`] with the same OID. A statement gets the layout of its session's
//! version, and a stored definition the one that it was created with.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use sql_context::PostgresVersion;
use sql_types::PgType;

use crate::Extension;

/// A column of a system table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SystemColumn {
    /// Name, unique in the table.
    pub name: &'static str,
    /// Type.
    pub ty: PgType,
}

/// A table or view of `pg_catalog` or `information_schema`.
#[derive(Debug, PartialEq, Eq)]
pub struct SystemTable {
    /// PostgreSQL's OID for it.
    pub oid: u32,
    /// `pg_catalog` or `information_schema`.
    pub schema: &'static str,
    /// Name, unique in the schema.
    pub name: &'static str,
    /// `pg_class.relkind`: `r` for a table, `v` for a view.
    pub kind: char,
    /// The columns, in order.
    pub columns: Vec<SystemColumn>,
    /// The first version that has this layout.
    pub since: PostgresVersion,
}

impl SystemTable {
    /// All layouts of this table, the oldest first.
    pub fn layouts(&self) -> &'static [SystemTable] {
        &LAYOUTS[&self.oid]
    }

    /// This table's layout in a version, if that has the table.
    pub fn in_version(&self, version: PostgresVersion) -> Option<&'static SystemTable> {
        self.layouts().iter().rfind(|layout| layout.since <= version)
    }

    /// The position of a column.
    pub fn position(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name == name)
    }

    /// Whether a user's relation of the same name hides it. That holds for those that PostgreSQL's `pg_catalog` lacks.
    pub fn is_searched_last(&self) -> bool {
        const FIRST_OWN_OID: u32 = 14_000;
        self.oid >= FIRST_OWN_OID
    }

    /// Whether rows can be looked up by the column at this position, which then holds a relation's OID or name.
    pub fn is_lookup_column(&self, position: usize) -> bool {
        matches!(
            (self.name, self.columns[position].name),
            ("pg_class", "oid" | "relname")
                | ("pg_attribute", "attrelid")
                | ("pg_attrdef", "adrelid")
                | ("pg_index", "indrelid" | "indexrelid")
                | ("pg_indexes", "tablename" | "indexname")
                | ("pg_constraint", "conrelid")
                | ("pg_largeobject", "loid")
                | ("pg_largeobject_metadata", "oid")
                | ("pg_sequence", "seqrelid")
                | ("pg_trigger", "tgrelid")
                | ("tables" | "columns" | "table_constraints" | "key_column_usage", "table_name")
        )
    }

    /// The extension that a database needs in order to have it.
    pub fn extension(&self) -> Option<&'static str> {
        self.name.starts_with(Extension::PG_STAT_STATEMENTS).then_some(Extension::PG_STAT_STATEMENTS)
    }

    /// Whether PUBLIC may read it in a new database.
    pub fn is_public(&self) -> bool {
        !matches!(
            self.name,
            "pg_authid"
                | "pg_shadow"
                | "pg_statistic"
                | "pg_statistic_ext_data"
                | "pg_user_mapping"
                | "pg_largeobject"
                | "pg_config"
                | "pg_file_settings"
                | "pg_hba_file_rules"
                | "pg_ident_file_mappings"
                | "pg_replication_origin_status"
        )
    }
}

const FILES: [(PostgresVersion, &str); 2] =
    [(PostgresVersion::V15, include_str!("layout.tsv")), (PostgresVersion::V18, include_str!("layout18.tsv"))];

/// The layouts of each table, by its OID.
static LAYOUTS: LazyLock<BTreeMap<u32, Vec<SystemTable>>> = LazyLock::new(|| {
    let _suspended = sql_error::checkpoint::suspend();
    let mut layouts: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for table in FILES.into_iter().flat_map(|(since, file)| file.lines().map(move |line| parse(line, since))) {
        layouts.entry(table.oid).or_default().push(table);
    }
    layouts
});

/// The oldest layout of each table, by schema and name.
static TABLES: LazyLock<BTreeMap<&'static str, BTreeMap<&'static str, &'static SystemTable>>> = LazyLock::new(|| {
    let _suspended = sql_error::checkpoint::suspend();
    let mut schemas: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for table in LAYOUTS.values().map(|layouts| &layouts[0]) {
        schemas.entry(table.schema).or_default().insert(table.name, table);
    }
    schemas
});

/// The system table of that schema and name in PostgreSQL 15.
pub fn table(schema: &str, name: &str) -> Option<&'static SystemTable> {
    table_in(PostgresVersion::V15, schema, name)
}

/// The system table of that schema and name in a version.
pub fn table_in(version: PostgresVersion, schema: &str, name: &str) -> Option<&'static SystemTable> {
    TABLES.get(schema)?.get(name)?.in_version(version)
}

/// The layout that a stored definition reads. The column names that the definition has recorded identify it.
pub fn stored_table(schema: &str, name: &str, columns: &[String]) -> Option<&'static SystemTable> {
    let oldest = *TABLES.get(schema)?.get(name)?;
    let is_recorded = |layout: &&SystemTable| columns.iter().eq(layout.columns.iter().map(|column| column.name));
    Some(oldest.layouts().iter().find(is_recorded).unwrap_or(oldest))
}

/// The oldest layout of the system table with that OID.
pub fn table_by_oid(oid: u32) -> Option<&'static SystemTable> {
    LAYOUTS.get(&oid)?.first()
}

/// Every layout of every system table, by schema and name.
pub fn tables() -> impl Iterator<Item = &'static SystemTable> {
    TABLES.values().flat_map(BTreeMap::values).flat_map(|table| table.layouts())
}

fn parse(line: &'static str, since: PostgresVersion) -> SystemTable {
    let mut fields = line.split('\t');
    let mut next = || fields.next().expect("layout.tsv has five fields a line");
    let oid = next().parse().expect("layout.tsv starts each line with an OID");
    let (schema, name) = (next(), next());
    let kind = next().chars().next().expect("layout.tsv gives a kind");
    let columns = next().split(',').map(column).collect();
    SystemTable { oid, schema, name, kind, columns, since }
}

fn column(text: &'static str) -> SystemColumn {
    let (name, ty) = text.split_once(' ').expect("layout.tsv gives a type to each column");
    SystemColumn { name, ty: PgType::from_typname(ty).expect("layout.tsv names known types") }
}
