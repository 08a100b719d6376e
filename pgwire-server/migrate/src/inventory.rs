//! The application's objects in a database: its tables, and a fingerprint of all definitions.

use std::collections::BTreeMap;

use anyhow::Result;
use sql_upstream::quote_identifier;

use crate::session::{Session, printable};

/// The start of a query. It defines the application's `schemas` and `relations`, without those of extensions.
pub(crate) const WITH_RELATIONS: &str = r"WITH schemas AS (
        SELECT * FROM pg_namespace
        WHERE nspname NOT LIKE 'pg\_%' AND nspname NOT IN ('information_schema', 'meridian_migration')),
    relations AS (
        SELECT c.*, s.nspname, c.oid::regclass::text AS label FROM pg_class c JOIN schemas s ON s.oid = c.relnamespace
        WHERE c.oid NOT IN (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e'))";

/// The description and the definition of each object that a dump would have.
const DEFINITIONS: &str = "
    SELECT 'schema ' || nspname::text, concat_ws(',', nspowner, nspacl) FROM schemas
    UNION ALL SELECT 'relation ' || label, concat_ws(',', oid, relkind, relpersistence, relreplident, relowner, relacl,
            relrowsecurity, relforcerowsecurity, pg_get_expr(relpartbound, oid),
            CASE WHEN relkind IN ('v', 'm') THEN pg_get_viewdef(oid) END)
        FROM relations WHERE relkind NOT IN ('i', 'I')
    UNION ALL SELECT 'column ' || label || '.' || attname::text, concat_ws(',', attnum, atttypid, atttypmod, attcollation,
            attnotnull, attidentity, attgenerated, attacl, pg_get_expr(adbin, adrelid))
        FROM relations r JOIN pg_attribute ON attrelid = r.oid LEFT JOIN pg_attrdef ON adrelid = r.oid AND adnum = attnum
        WHERE attnum > 0 AND NOT attisdropped AND relkind IN ('r', 'p', 'c')
    UNION ALL SELECT 'index ' || label, concat_ws(',', pg_get_indexdef(r.oid), indisreplident)
        FROM relations r JOIN pg_index ON indexrelid = r.oid WHERE indisvalid
    UNION ALL SELECT 'constraint ' || conname::text || ' of ' || coalesce(label, contypid::regtype::text),
            pg_get_constraintdef(c.oid)
        FROM pg_constraint c LEFT JOIN relations r ON r.oid = conrelid WHERE connamespace IN (SELECT oid FROM schemas)
    UNION ALL SELECT 'trigger ' || tgname::text || ' of ' || label, concat_ws(',', pg_get_triggerdef(t.oid), tgenabled)
        FROM relations r JOIN pg_trigger t ON tgrelid = r.oid WHERE NOT tgisinternal AND tgname <> 'meridian_migration'
    UNION ALL SELECT 'policy ' || polname::text || ' of ' || label, concat_ws(',', polcmd, polpermissive, polroles,
            pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid))
        FROM relations r JOIN pg_policy ON polrelid = r.oid
    UNION ALL SELECT 'parent ' || inhparent::regclass::text || ' of ' || label, ''
        FROM relations r JOIN pg_inherits ON inhrelid = r.oid
    UNION ALL SELECT 'sequence ' || label, concat_ws(',', seqtypid, seqincrement, seqmin, seqmax, seqcycle)
        FROM relations r JOIN pg_sequence ON seqrelid = r.oid
    UNION ALL SELECT 'routine ' || oid::regprocedure::text, concat_ws(',', prorettype, prosrc, provolatile, prosecdef,
            proconfig, proowner, proacl, pg_get_function_sqlbody(oid))
        FROM pg_proc WHERE pronamespace IN (SELECT oid FROM schemas)
    UNION ALL SELECT 'type ' || t.oid::regtype::text, concat_ws(',', typtype, typbasetype, typnotnull, typdefault,
            (SELECT array_agg(enumlabel::text ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid))
        FROM pg_type t WHERE typnamespace IN (SELECT oid FROM schemas) AND typtype IN ('d', 'e', 'r')";

/// The hash of each object's definition, by the object's description.
pub(crate) type Fingerprint = BTreeMap<String, String>;

/// A table that stores rows. Its inheritance children and partitions are tables of their own.
#[derive(Clone)]
pub(crate) struct Table {
    /// Qualified and quoted, and equal on both servers.
    pub name: String,
    /// For messages.
    pub label: String,
    /// The quoted columns in the order of their names, with commas.
    pub columns: String,
    /// The same for the primary key. Empty without one.
    pub key: String,
}

/// The size of a table on the source.
#[derive(Clone, Copy)]
pub(crate) struct Size {
    pub bytes: u64,
    /// Unknown before the first `ANALYZE` or `VACUUM`.
    pub estimated_rows: Option<u64>,
}

/// The tables, sorted by name.
pub(crate) async fn tables(session: &mut Session) -> Result<Vec<Table>> {
    let list =
        r#"string_agg('"' || replace(attname::text, '"', '""') || '"', ', ' ORDER BY attname::text COLLATE "C")"#;
    let query = format!(
        "{WITH_RELATIONS}
        SELECT nspname, relname, label, {list}, {list} FILTER (WHERE attnum = ANY (conkey))
        FROM relations r
        LEFT JOIN pg_attribute ON attrelid = r.oid AND attnum > 0 AND NOT attisdropped
        LEFT JOIN pg_constraint ON conrelid = r.oid AND contype = 'p'
        WHERE relkind = 'r' GROUP BY 1, 2, 3"
    );

    let table = |[schema, name, label, columns, key]: [String; 5]| Table {
        name: qualified(&schema, &name),
        label: printable(&label),
        columns,
        key,
    };
    let mut tables = Vec::from_iter(session.rows(&query).await?.into_iter().map(table));
    tables.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(tables)
}

/// The sizes of the source's tables, by their quoted names.
pub(crate) async fn sizes(source: &mut Session) -> Result<BTreeMap<String, Size>> {
    let query = format!(
        "{WITH_RELATIONS} SELECT nspname, relname, pg_table_size(oid), reltuples::int8 FROM relations WHERE relkind = 'r'"
    );
    let size = |[schema, name, bytes, rows]: [String; 4]| {
        (qualified(&schema, &name), Size { bytes: bytes.parse().unwrap_or(0), estimated_rows: rows.parse().ok() })
    };
    Ok(source.rows(&query).await?.into_iter().map(size).collect())
}

/// The quoted names of the `relations` that meet a condition, in the order of their OIDs.
pub(crate) async fn relations(session: &mut Session, condition: &str) -> Result<Vec<String>> {
    let query = format!("{WITH_RELATIONS} SELECT nspname, relname FROM relations r WHERE {condition} ORDER BY r.oid");
    Ok(session.rows::<2>(&query).await?.iter().map(|[schema, name]| qualified(schema, name)).collect())
}

/// The `relfilenode` of each table, as an array in text form. Rewriting or truncating a table gives it a new one.
pub(crate) async fn files(session: &mut Session) -> Result<String> {
    let query =
        format!("{WITH_RELATIONS} SELECT coalesce(array_agg(relfilenode), '{{}}') FROM relations WHERE relkind = 'r'");
    session.value(&query).await
}

/// Comparable only with another fingerprint of the same database, because it includes OIDs.
pub(crate) async fn fingerprint(session: &mut Session) -> Result<Fingerprint> {
    let query = format!(
        "{WITH_RELATIONS} SELECT object, left(md5(definition), 12) FROM ({DEFINITIONS}) AS objects (object, definition)"
    );
    Ok(session.rows::<2>(&query).await?.into_iter().map(|[object, hash]| (printable(&object), hash)).collect())
}

/// Describes how a schema differs from an earlier one.
pub(crate) fn changes(old: &Fingerprint, new: &Fingerprint) -> Vec<String> {
    let changed = new.iter().filter_map(|(object, hash)| match old.get(object) {
        None => Some(format!("{object} is new")),
        Some(old_hash) => (old_hash != hash).then(|| format!("{object} has changed")),
    });
    let dropped = old.keys().filter(|object| !new.contains_key(*object)).map(|object| format!("{object} was dropped"));
    changed.chain(dropped).collect()
}

pub(crate) fn qualified(schema: &str, name: &str) -> String {
    format!("{}.{}", quote_identifier(schema), quote_identifier(name))
}
