//! Indexes and their parts.

use kv_types::zone::ZoneOptions;
use serde::{Deserialize, Serialize};
use sql_extensions::vector::Distance;
use sql_types::KeyCollation;

use super::constraint::{Deferrability, Exclusion};
use super::index_method::{IndexKind, IndexMethod};

/// The place of a new table's primary index; all others are OIDs that were drawn for them.
pub const FIRST_INDEX_ID: u32 = 1;

/// An index, the primary one included.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct IndexDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Its place in the table's keyspace; a truncated or rebuilt index gets a new one. Never used a second time, not even after a
    /// rollback: what was written there may still be on its way, or on its way out.
    #[serde(rename = "index_id")]
    pub index_id: u32,
    /// Name, unique in the schema.
    #[serde(rename = "name")]
    pub name: String,
    /// The columns it is sorted by.
    #[serde(rename = "columns")]
    pub columns: Vec<IndexColumn>,
    /// How many leading `columns` were not declared: 1 if REGIONAL BY ROW put the region column there, otherwise 0.
    #[serde(rename = "implicit_columns", default, skip_serializing_if = "is_zero")]
    pub implicit_columns: usize,
    /// INCLUDE: the IDs of further columns. Its entries do not hold them, since each leads to its row before anything is read of that.
    #[serde(rename = "included", default, skip_serializing_if = "Vec::is_empty")]
    pub included: Vec<u32>,
    /// How it is kept.
    #[serde(rename = "method", default)]
    pub method: IndexMethod,
    /// The operator classes that are not their columns' default ones, by the IDs of those.
    #[serde(rename = "operator_classes", default, skip_serializing_if = "Vec::is_empty")]
    pub operator_classes: Vec<(u32, String)>,
    /// The parameters of each declared column's operator class; empty if none has any. They are shown, and have no effect.
    #[serde(rename = "class_options", default, skip_serializing_if = "Vec::is_empty")]
    pub class_options: Vec<Vec<(String, String)>>,
    /// Whether no two rows may have the same (non-NULL) values.
    #[serde(rename = "unique")]
    pub unique: bool,
    /// Whether NULL is a value like any other there.
    #[serde(rename = "nulls_not_distinct", default, skip_serializing_if = "std::ops::Not::not")]
    pub nulls_not_distinct: bool,
    /// Whether it belongs to a PRIMARY KEY, UNIQUE or EXCLUDE constraint of the same name.
    #[serde(rename = "constraint")]
    pub constraint: bool,
    /// When that constraint is checked.
    #[serde(rename = "deferrability", default, skip_serializing_if = "Deferrability::is_immediate")]
    pub deferrability: Deferrability,
    /// It is the primary key of a table that is stored by row ID: because of `default_row_order`, or because the key is
    /// DEFERRABLE or WITHOUT OVERLAPS, and may hold duplicates for a while.
    #[serde(rename = "is_secondary_primary", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_secondary_primary: bool,
    /// On a partition: the OID of the parent table's index that it is attached to.
    #[serde(rename = "parent", default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<u32>,
    /// CLUSTER ON has named it. It is shown, and has no effect.
    #[serde(rename = "is_clustered", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_clustered: bool,
    /// REPLICA IDENTITY USING INDEX has named it.
    #[serde(rename = "is_replica_identity", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_replica_identity: bool,
    /// A restore or a template copy could not compute its expressions, so it has no entries until it is rebuilt. An index
    /// without expressions or a predicate is never invalid, so primary and foreign keys need not check this.
    #[serde(rename = "is_invalid", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_invalid: bool,
    /// What an EXCLUDE constraint forbids.
    #[serde(rename = "exclusion", default, skip_serializing_if = "Option::is_none")]
    pub exclusion: Option<Exclusion>,
    /// Of a partial index: the virtual column that is true for the rows which have an entry.
    #[serde(rename = "predicate", default, skip_serializing_if = "Option::is_none")]
    pub predicate: Option<u32>,
    /// Over how many buckets it is hash-sharded, if it is.
    #[serde(rename = "bucket_count", default, skip_serializing_if = "Option::is_none")]
    pub bucket_count: Option<u32>,
    /// Of a primary index: its rows may keep large values in a [second span](crate::IndexKeys::of_large_values). It never changes
    /// for an `index_id`, so the span is placed and backed up for as long as it can have values.
    #[serde(rename = "has_large_value_span", default, skip_serializing_if = "std::ops::Not::not")]
    pub has_large_value_span: bool,
    /// Storage parameters. They are shown, and only `lists` has an effect.
    #[serde(rename = "options", default, skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<(String, String)>,
    /// Parts of it that can have zones of their own.
    #[serde(rename = "partitions", default, skip_serializing_if = "Vec::is_empty")]
    pub partitions: Vec<PartitionDescriptor>,
    /// What its zone sets.
    #[serde(rename = "zone", default, skip_serializing_if = "ZoneOptions::is_empty")]
    pub zone: ZoneOptions,
}

/// A named part of an index.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PartitionDescriptor {
    /// Name, unique in the index.
    #[serde(rename = "name")]
    pub name: String,
    /// Its values, as SQL text.
    #[serde(rename = "values")]
    pub values: String,
    /// Its keys `[start, end)` behind the index's prefix; an empty end is that of the index.
    #[serde(rename = "spans")]
    pub spans: Vec<(Vec<u8>, Vec<u8>)>,
    /// What its zone sets.
    #[serde(rename = "zone")]
    pub zone: ZoneOptions,
}

/// A column of an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexColumn {
    /// Which.
    #[serde(rename = "column_id")]
    pub column_id: u32,
    /// From the largest to the smallest.
    #[serde(rename = "descending")]
    pub descending: bool,
    /// NULLs before all other values.
    #[serde(rename = "nulls_first")]
    pub nulls_first: bool,
    /// The order of its strings.
    #[serde(rename = "collation", default, skip_serializing_if = "KeyCollation::is_default")]
    pub collation: KeyCollation,
}

impl IndexColumn {
    /// Ascending, with NULLs last and strings in byte order.
    pub fn ascending(column_id: u32) -> Self {
        IndexColumn { column_id, descending: false, nulls_first: false, collation: KeyCollation::default() }
    }
}

impl IndexDescriptor {
    /// Whether two rows with the same values would have one key, so that there are never two, not even for a moment.
    pub fn has_unique_keys(&self) -> bool {
        self.unique && self.deferrability.is_immediate()
    }

    /// Whether it belongs to a key WITHOUT OVERLAPS. Such an index is not `unique`: it has an exclusion constraint.
    pub fn is_temporal_key(&self) -> bool {
        self.exclusion.as_ref().is_some_and(|exclusion| exclusion.is_temporal_key)
    }

    /// Whether it was declared UNIQUE or PRIMARY KEY, with or without overlaps.
    pub fn is_declared_unique(&self) -> bool {
        self.unique || self.is_temporal_key()
    }

    /// Whether its constraint is checked by looking for other rows, once a row is written.
    pub fn is_checked_afterwards(&self) -> bool {
        self.exclusion.is_some() || !self.deferrability.is_immediate()
    }

    /// The IDs of its columns, and of its predicate.
    pub fn column_ids(&self) -> impl Iterator<Item = u32> {
        self.columns.iter().map(|part| part.column_id).chain(self.predicate)
    }

    /// Its structure.
    pub fn kind(&self) -> IndexKind {
        self.method.kind()
    }

    /// Of a vector index: the columns that select a tree, the column of the vectors, and their distance.
    pub fn vector_parts(&self) -> Option<(&[IndexColumn], u32, Distance)> {
        let (last, prefix) = self.columns.split_last().filter(|_| self.kind() == IndexKind::Vector)?;
        // The only default class is Euclidean.
        let distance = self.operator_class(last.column_id).map_or(Some(Distance::L2), Distance::of_class)?;
        Some((prefix, last.column_id, distance))
    }

    /// The value of a numeric storage parameter, if it is set.
    pub fn numeric_option(&self, name: &str) -> Option<f64> {
        self.options.iter().find(|(own, _)| own == name)?.1.trim().parse().ok()
    }

    /// The operator class that was declared for the column of this ID, unless that is the default one.
    pub fn operator_class(&self, column_id: u32) -> Option<&str> {
        self.operator_classes.iter().find(|(id, _)| *id == column_id).map(|(_, name)| name.as_str())
    }

    /// The access method that it or its exclusion constraint was declared with.
    pub fn declared_method(&self) -> IndexMethod {
        self.exclusion.as_ref().and_then(|exclusion| IndexMethod::named(&exclusion.method)).unwrap_or(self.method)
    }

    /// Whether it cannot do without the column of this ID.
    pub fn needs_column(&self, id: u32) -> bool {
        self.column_ids().any(|own| own == id) || self.included.contains(&id)
    }

    /// The storage parameter that carries a constraint's bucket count in dumps, and the digits of its value before the count.
    ///
    /// pg_dump writes key constraints itself, so they can have no comment. PostgreSQL accepts this obsolete parameter and ignores it.
    pub const SHARDING_PARAMETER: (&'static str, &'static str) = ("vacuum_cleanup_index_scale_factor", "0.10007432");

    /// Its storage parameters as `pg_class` shows them.
    pub fn shown_options(&self) -> Vec<(String, String)> {
        let mut options = self.options.clone();
        if let Some(count) = self.bucket_count.filter(|_| self.constraint) {
            let (name, prefix) = Self::SHARDING_PARAMETER;
            options.retain(|(own, _)| own != name);
            options.push((name.to_owned(), format!("{prefix}{count:04}")));
        }
        options
    }

    /// What follows its columns where it is defined, with a space before it; nothing unless it is hash-sharded.
    pub fn sharding_clause(&self) -> String {
        self.bucket_count.map(|count| format!(" USING HASH WITH (bucket_count = {count})")).unwrap_or_default()
    }
}

fn is_zero<T: Default + PartialEq>(count: &T) -> bool {
    *count == T::default()
}
