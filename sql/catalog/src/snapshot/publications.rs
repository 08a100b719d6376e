//! Decides which publications include a table, and with which columns and rows.
//!
//! Source: PostgreSQL's manual, "CREATE PUBLICATION", "Row Filters" and "Column Lists".

use std::sync::Arc;

use sql_context::names::{is_named, is_temporary_schema};
use sql_error::{SqlError, code};

use super::Catalog;
use crate::definition::StoredDefinition;
use crate::{ColumnDescriptor, PublicationDescriptor, PublishedTable, RelationKind, Table, TableDescriptor};

/// How one publication includes a table.
#[derive(Clone, Copy, Debug)]
pub struct TablePublication<'a> {
    /// The publication.
    pub publication: &'a PublicationDescriptor,
    /// The table whose name and columns the changes have: the table itself or, with `publish_via_partition_root`, its
    /// topmost ancestor in the publication. Its columns correspond to the table's by name.
    pub relation: &'a TableDescriptor,
    /// How many levels `relation` is above the table. Among a consumer's publications, the highest level wins.
    pub level: usize,
    /// The column list, as IDs of the columns of `relation`.
    pub column_list: Option<&'a [u32]>,
    /// The row filter, an expression over the columns of `relation`.
    pub filter: Option<&'a StoredDefinition>,
}

impl<'a> TablePublication<'a> {
    /// The columns of `relation` that are sent, in order.
    pub fn columns(&self) -> impl Iterator<Item = &'a ColumnDescriptor> + use<'a> {
        let (list, has_generated) = (self.column_list, self.publication.has_generated_columns);
        self.relation.columns.iter().filter(move |column| match list {
            Some(ids) => ids.contains(&column.id),
            None => !column.hidden && (column.generated.is_none() || (has_generated && !column.is_computed_on_read)),
        })
    }
}

impl Catalog {
    /// Whether any database has a publication.
    pub fn has_publications(&self) -> bool {
        self.has_any::<PublicationDescriptor>()
    }

    /// The publication with this name in a database.
    ///
    /// # Errors
    /// 42704.
    pub fn publication_named(&self, database_id: u32, name: &str) -> Result<&PublicationDescriptor, SqlError> {
        let found =
            self.all::<PublicationDescriptor>(database_id).find(|publication| is_named(&publication.name, name));
        found.ok_or_else(|| SqlError::new(code::UNDEFINED_OBJECT, format!("publication \"{name}\" does not exist")))
    }

    /// The tables that a publication lists, by OID, each with its membership.
    pub fn listed_tables(&self, publication_id: u32) -> impl Iterator<Item = (&Arc<Table>, &PublishedTable)> {
        let tables = self.referrers(publication_id).into_iter().filter_map(|id| self.table(id));
        tables.filter_map(move |table| Some((table, table.membership_in(publication_id)?)))
    }

    /// Whether a publication can include a table: it is a permanent, logged table that users can see.
    pub fn is_publishable(&self, table: &TableDescriptor) -> bool {
        let schema = self.schema_by_id(table.schema_id);
        table.kind() == RelationKind::Table
            && !table.is_unlogged
            && schema.is_some_and(|schema| !schema.is_hidden() && !is_temporary_schema(&schema.name))
    }

    /// The publications that include a table, by OID: directly, through a partitioned ancestor, by schema, or with all tables.
    ///
    /// A partitioned table is reported even without `publish_via_partition_root`, although only its partitions are sent then.
    pub fn publications_of<'a>(&'a self, table: &'a TableDescriptor) -> Vec<TablePublication<'a>> {
        let Some(schema) = self.schema_by_id(table.schema_id) else { return Vec::new() };
        let mut publications = self.all::<PublicationDescriptor>(schema.database_id).peekable();
        if publications.peek().is_none() || !self.is_publishable(table) {
            return Vec::new();
        }

        let lineage = self.published_lineage(table);
        publications.filter_map(|publication| inclusion(publication, &lineage)).collect()
    }

    /// [`Catalog::publications_of`] for one publication of the table's database.
    pub fn inclusion_in<'a>(
        &'a self,
        publication: &'a PublicationDescriptor,
        table: &'a TableDescriptor,
    ) -> Option<TablePublication<'a>> {
        inclusion(publication, &self.published_lineage(table)).filter(|_| self.is_publishable(table))
    }

    /// A table and the partitioned tables above it, up to a pending detach.
    fn published_lineage<'a>(&'a self, table: &'a TableDescriptor) -> Vec<&'a TableDescriptor> {
        let parent = |child: &&'a TableDescriptor| {
            self.partition_parent(child).filter(|_| !child.is_detach_pending).map(|parent| parent.descriptor())
        };
        std::iter::successors(Some(table), parent).collect()
    }
}

/// How a publication includes the first table of a lineage.
fn inclusion<'a>(
    publication: &'a PublicationDescriptor,
    lineage: &[&'a TableDescriptor],
) -> Option<TablePublication<'a>> {
    let is_unlisted_member =
        |table: &TableDescriptor| publication.has_all_tables || publication.has_schema(table.schema_id);
    let topmost =
        lineage.iter().rposition(|table| is_unlisted_member(table) || table.membership_in(publication.id).is_some())?;

    let level = if publication.is_via_root { topmost } else { 0 };
    let relation = lineage[level];

    // A table that is also included through its schema has all its rows published.
    let member = relation.membership_in(publication.id).filter(|_| !is_unlisted_member(relation));
    Some(TablePublication {
        publication,
        relation,
        level,
        column_list: member.and_then(|member| member.columns.as_deref()),
        filter: member.and_then(|member| member.filter.as_ref()),
    })
}
