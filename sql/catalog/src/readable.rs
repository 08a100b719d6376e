//! Keys as people read them: by the names and values of what they belong to.
//!
//! ```text
//!   /Min   /System   /Table/accounts   /Table/accounts/accounts_pkey/5000/"eu"   /Table/16390/2   /Max
//! ```

use sql_context::SessionBase;
use sql_storage::KeyColumn;
use sql_types::{Datum, PgType, TypeSettings, to_text};

use super::owning_index_id;
use super::{Catalog, EnabledRoles, IndexDescriptor, Table, keys};

/// Characters of a value that an error shows.
const MAX_SHOWN: usize = 100;

/// Formats keys for a session. Keys contain column values, which are left out unless the session may read the table.
pub struct KeyFormatter<'a> {
    catalog: &'a Catalog,
    roles: EnabledRoles,
    database_id: u32,
}

impl<'a> KeyFormatter<'a> {
    /// For the current user of a session.
    pub fn new(catalog: &'a Catalog, session: &SessionBase) -> Self {
        KeyFormatter { catalog, roles: catalog.enabled_in(session), database_id: session.database_id }
    }

    /// As [`readable_key`].
    pub fn key(&self, key: &[u8]) -> String {
        let visible = self.visible_prefix(key);
        readable_key(self.catalog, visible) + if visible.len() < key.len() { "/<redacted>" } else { "" }
    }

    /// As [`readable_end`].
    pub fn end(&self, key: &[u8]) -> String {
        if key.is_empty() { readable_end(self.catalog, key) } else { self.key(key) }
    }

    /// A key in the words of an error, and the table it belongs to: `key (id)=(5) of table "t"`.
    pub fn in_words(&self, key: &[u8]) -> (String, Option<String>) {
        key_in_words(self.catalog, self.visible_prefix(key))
    }

    fn visible_prefix<'k>(&self, key: &'k [u8]) -> &'k [u8] {
        // The range directory is keyed by range boundaries.
        let entry = key.strip_prefix(&[kv_types::keys::META]).unwrap_or(key);
        match kv_types::keys::decode_index_prefix(entry) {
            Some((table, _, values)) if !self.may_read(table) => &key[..key.len() - values.len()],
            _ => key,
        }
    }

    fn may_read(&self, table_id: u64) -> bool {
        self.roles.is_superuser
            || find(self.catalog, table_id).is_some_and(|table| {
                self.catalog.schema_by_id(table.schema_id).is_some_and(|schema| schema.database_id == self.database_id)
                    && self.catalog.may_use_schema(&self.roles, table.schema_id)
                    && self.roles.sees_all_of(table)
            })
    }
}

/// A key of the keyspace; a boundary of a range may also be a key's first part. Tables that were dropped show as numbers.
pub fn readable_key(catalog: &Catalog, key: &[u8]) -> String {
    match key {
        [] | [kv_types::keys::META] => return "/Min".to_owned(),
        [0xff, ..] => return "/Max".to_owned(),
        [kv_types::keys::META, rest @ ..] => return readable_system("Meta", rest),
        [kv_types::keys::SYSTEM, rest @ ..] => return readable_system("System", rest),
        [kv_types::keys::TABLE] => return "/Table".to_owned(),
        _ => {}
    }
    if let Some((table, index, rest)) = kv_types::keys::decode_index_prefix(key) {
        return readable_entry(catalog, table, index, rest);
    }
    let mut rest = key.strip_prefix(&[kv_types::keys::TABLE]).unwrap_or(key);
    match kv_types::encoding::take_u64(&mut rest) {
        Ok(table) if rest.is_empty() => format!("/Table/{}", table_name(catalog, table)),
        _ => format!("/{}", key.escape_ascii()),
    }
}

/// The table and index that a key belongs to.
pub fn index_of_key<'a>(catalog: &'a Catalog, key: &[u8]) -> Option<(&'a Table, &'a IndexDescriptor)> {
    let (table, index, _) = kv_types::keys::decode_index_prefix(key)?;
    let table = find(catalog, table)?;
    Some((table, table.all_indexes().find(|known| u64::from(known.index_id) == owning_index_id(index))?))
}

/// The end of a range: empty is the end of the keyspace.
pub fn readable_end(catalog: &Catalog, key: &[u8]) -> String {
    if key.is_empty() { "/Max".to_owned() } else { readable_key(catalog, key) }
}

fn key_in_words(catalog: &Catalog, key: &[u8]) -> (String, Option<String>) {
    if let Some(words) = keys::kind_of(key).and_then(|kind| catalog_in_words(catalog, kind)) {
        return (words, None);
    }
    let found = kv_types::keys::decode_index_prefix(key).and_then(|(table, index, rest)| {
        let table = find(catalog, table)?;
        Some((table, table.all_indexes().find(|known| u64::from(known.index_id) == owning_index_id(index))?, rest))
    });
    let Some((table, index, mut rest)) = found else { return (format!("key {}", readable_key(catalog, key)), None) };
    take_bucket(index, &mut rest);
    let of_primary = index.index_id == table.primary.index_id;
    let (mut names, mut values) = (Vec::new(), Vec::new());
    for (part, (column, value)) in
        index.columns.iter().zip(key_columns(table, index, &mut rest)).skip(index.implicit_columns)
    {
        if let Some(named) = table.columns.iter().find(|named| named.id == part.column_id && !named.is_row_id()) {
            names.push(named.label());
            let text = to_text(&value, column.ty, -1, &TypeSettings::default());
            values.push(if value.is_null() { "null".to_owned() } else { sql_error::shortened(&text, MAX_SHOWN) });
        }
    }
    let words = match (names.is_empty(), of_primary) {
        (true, _) => format!("a row of table \"{}\"", table.name),
        (false, true) => format!("key ({})=({}) of table \"{}\"", names.join(", "), values.join(", "), table.name),
        (false, false) => format!(
            "key ({})=({}) of index \"{}\" of table \"{}\"",
            names.join(", "),
            values.join(", "),
            index.name,
            table.name
        ),
    };
    (words, Some(table.name.clone()))
}

/// What of the catalog a key of its own stands for.
fn catalog_in_words(catalog: &Catalog, kind: keys::Kind) -> Option<String> {
    let words = match kind {
        keys::Kind::Advisory(keys::AdvisoryKey { database, class, object, parts }) => {
            format!("advisory lock [{database},{class},{object},{parts}]")
        }
        keys::Kind::Name(name) => format!("the name \"{name}\""),
        keys::Kind::Notifications => "the queue of notifications".to_owned(),
        keys::Kind::ExplicitLocks => "the locks on tables".to_owned(),
        keys::Kind::Version => "the version of the catalog".to_owned(),
        keys::Kind::Guard(0) => "the list of databases and roles".to_owned(),
        keys::Kind::Guard(id) => format!("the definitions in database \"{}\"", catalog.database_by_id(id)?.name),
        keys::Kind::Descriptor(id) => match catalog.descriptor(id) {
            Some(crate::Descriptor::Table(table)) => format!("the definition of relation \"{}\"", table.name),
            Some(other) => format!("the definition of {}", other.header()),
            None => "a definition in the catalog".to_owned(),
        },
        keys::Kind::Sequence(id) => format!("the counter of sequence \"{}\"", catalog.sequence(id)?.name),
    };
    Some(words)
}

fn readable_system(area: &str, rest: &[u8]) -> String {
    if rest.is_empty() { format!("/{area}") } else { format!("/{area}/{}", rest.escape_ascii()) }
}

fn find(catalog: &Catalog, table: u64) -> Option<&Table> {
    u32::try_from(table).ok().and_then(|id| catalog.table(id)).map(|table| &**table)
}

fn table_name(catalog: &Catalog, table: u64) -> String {
    find(catalog, table).map_or_else(|| table.to_string(), |table| table.name.clone())
}

fn readable_entry(catalog: &Catalog, table_id: u64, index_id: u64, mut rest: &[u8]) -> String {
    let mut out = format!("/Table/{}", table_name(catalog, table_id));
    let table = find(catalog, table_id);
    let owner = owning_index_id(index_id);
    let index = table.and_then(|table| table.all_indexes().find(|index| u64::from(index.index_id) == owner));
    let (Some(table), Some(index)) = (table, index) else {
        out += &format!("/{index_id}");
        if !rest.is_empty() {
            out += &format!("/{}", rest.escape_ascii());
        }
        return out;
    };
    out += &format!("/{}", index.name);
    if owner != index_id {
        out += "/LargeValues";
    }
    if let Some(bucket) = take_bucket(index, &mut rest) {
        out += &format!("/#{bucket}");
    }
    for (column, value) in key_columns(table, index, &mut rest) {
        out += &match value {
            Datum::Null => "/NULL".to_owned(),
            Datum::Text(text) => format!("/{text:?}"),
            value => format!("/{}", to_text(&value, column.ty, -1, &TypeSettings::default())),
        };
    }
    if !rest.is_empty() {
        out += &format!("/{}", rest.escape_ascii());
    }
    out
}

/// Takes the bucket off what follows the prefix of a hash-sharded index.
fn take_bucket(index: &IndexDescriptor, rest: &mut &[u8]) -> Option<u64> {
    index.bucket_count.and_then(|_| kv_types::encoding::take_u64(rest).ok())
}

/// As many columns as the key holds whole; of an index that is not unique also those of the primary key.
fn key_columns(table: &Table, index: &IndexDescriptor, rest: &mut &[u8]) -> Vec<(KeyColumn, Datum)> {
    let behind = if index.index_id == table.primary.index_id { &[][..] } else { table.primary.declared_columns() };
    let mut values = Vec::new();
    let readable = if index.kind().has_value_keys() { usize::MAX } else { index.implicit_columns };
    for part in index.columns.iter().chain(behind).take(readable) {
        let Some(position) = table.position_of_id(part.column_id).filter(|_| !rest.is_empty()) else { break };
        let ty = table.columns[position].ty;
        let column = KeyColumn { ty, descending: part.descending, nulls_first: part.nulls_first };
        let mut ahead = *rest;
        match part.decode(&mut ahead, ty) {
            Ok(Datum::Bytea(key)) if ty != PgType::Bytea => {
                values.push((column, table.user_types().value_by_key(ty, &key).unwrap_or(Datum::Bytea(key))));
            }
            Ok(value) => values.push((column, value)),
            Err(_) => break,
        }
        *rest = ahead;
    }
    values
}
