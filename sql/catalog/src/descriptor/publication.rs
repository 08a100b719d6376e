//! Publications: named sets of tables whose changes logical replication sends.
//!
//! A table's membership is stored in the table's descriptor, like a policy. Its row filter and column list then follow
//! the table through renames and rewrites, and adding a table does not rewrite a list of all the others.

use serde::{Deserialize, Serialize};

use super::header::{Kind, catalog_object};
use super::visit::{IdKind, Ids, VisitIds, Visitor, visit_fields};
use super::{Deferrability, IndexDescriptor, TableDescriptor};
use crate::definition::StoredDefinition;

/// A publication. Needs cluster version 6.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PublicationDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Rises with each change of its options or members.
    #[serde(rename = "version")]
    pub version: u64,
    /// Its database.
    #[serde(rename = "database_id")]
    pub database_id: u32,
    /// Name, unique in the database.
    #[serde(rename = "name")]
    pub name: String,
    /// The role that owns it.
    #[serde(rename = "owner")]
    pub owner: u32,
    /// `FOR ALL TABLES`. It then lists neither schemas nor tables.
    #[serde(rename = "has_all_tables")]
    pub has_all_tables: bool,
    /// `FOR TABLES IN SCHEMA`.
    #[serde(rename = "schemas")]
    pub schemas: Vec<PublishedSchema>,
    /// The option `publish`.
    #[serde(rename = "actions")]
    pub actions: PublishedActions,
    /// The option `publish_via_partition_root`.
    #[serde(rename = "is_via_root")]
    pub is_via_root: bool,
    /// `publish_generated_columns = stored`. A column list overrides it.
    #[serde(rename = "has_generated_columns")]
    pub has_generated_columns: bool,
    /// Set by COMMENT ON.
    #[serde(rename = "comment")]
    pub comment: Option<String>,
}

/// The kinds of change that a publication sends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "each is named as it is written")]
pub struct PublishedActions {
    #[serde(rename = "insert")]
    pub insert: bool,
    #[serde(rename = "update")]
    pub update: bool,
    #[serde(rename = "delete")]
    pub delete: bool,
    #[serde(rename = "truncate")]
    pub truncate: bool,
}

/// A schema's membership in a publication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublishedSchema {
    /// Its OID in `pg_publication_namespace`.
    #[serde(rename = "id")]
    pub id: u32,
    /// The schema.
    #[serde(rename = "schema_id")]
    pub schema_id: u32,
}

/// A table's membership in a publication that lists it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PublishedTable {
    /// Its OID in `pg_publication_rel`.
    #[serde(rename = "id")]
    pub id: u32,
    /// The publication.
    #[serde(rename = "publication_id")]
    pub publication_id: u32,
    /// The column list, as ascending column IDs.
    #[serde(rename = "columns", default, skip_serializing_if = "Option::is_none")]
    pub columns: Option<Vec<u32>>,
    /// The row filter: an immutable boolean expression of built-in functions, stored like a CHECK constraint.
    #[serde(rename = "filter", default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<StoredDefinition>,
}

catalog_object!(PublicationDescriptor { kind: |_| PublicationDescriptor::KIND, parent: Database(database_id) });

visit_fields! {
    PublicationDescriptor {
        ids: [id: Own, database_id: Reference, owner: Role],
        nested: [schemas],
        plain: [version, name, has_all_tables, actions, is_via_root, has_generated_columns, comment]
    }
    PublishedSchema { ids: [id: Own, schema_id: Reference], nested: [], plain: [] }
    PublishedTable { ids: [id: Own, publication_id: Reference], nested: [filter], plain: [columns] }
}

impl PublicationDescriptor {
    /// Its kind.
    pub const KIND: Kind = Kind::new("publication", "pg_publication");

    /// Whether it includes all tables of this schema by `FOR TABLES IN SCHEMA`.
    pub fn has_schema(&self, schema_id: u32) -> bool {
        self.schemas.iter().any(|member| member.schema_id == schema_id)
    }

    /// Whether it includes tables that it does not list. Only a superuser may create such a publication, or give it away.
    pub fn needs_superuser(&self) -> bool {
        self.has_all_tables || !self.schemas.is_empty()
    }
}

impl PublishedActions {
    /// The default of the option `publish`.
    pub const ALL: Self = Self { insert: true, update: true, delete: true, truncate: true };
}

impl TableDescriptor {
    /// Its membership in a publication that lists it.
    pub fn membership_in(&self, publication_id: u32) -> Option<&PublishedTable> {
        self.publications.iter().find(|member| member.publication_id == publication_id)
    }

    /// Whether it has `REPLICA IDENTITY FULL`.
    pub fn has_full_identity(&self) -> bool {
        self.replica_identity == Some('f')
    }

    /// The index whose declared columns identify a row to consumers. There is none with `FULL` or `NOTHING`, after the
    /// chosen index was dropped, or if the primary key is missing or deferrable, or has a hidden column.
    pub fn identity_index(&self) -> Option<&IndexDescriptor> {
        let index = match self.replica_identity {
            None => self.primary_constraint(),
            Some('i') => self.all_indexes().find(|index| index.is_replica_identity),
            Some(_) => None,
        };
        index.filter(|index| self.identifies_rows(index))
    }

    /// Whether a unique index tells rows apart after every change, by the columns that consumers get. A deferrable one
    /// has duplicates within a transaction, and hidden columns are never sent.
    pub fn identifies_rows(&self, index: &IndexDescriptor) -> bool {
        let is_visible = |id: u32| self.column_by_id(id).is_some_and(|column| !column.hidden);
        index.deferrability == Deferrability::NotDeferrable
            && index.declared_columns().iter().all(|part| is_visible(part.column_id))
    }
}
