//! Checks that a role may back up large objects, by their owners and ACLs instead of those of their hidden tables.
//!
//! The rule is that of `lo_get` in the past: the role needs the object as it was, and as it is now. Every change of an
//! object rewrites its metadata row, so the versions of that row stand for those of its pages.

use std::collections::BTreeMap;

use kv_types::keys;
use sql_catalog::large_objects::LargeObjectTables;
use sql_catalog::{Catalog, Descriptor, EnabledRoles, Privileges, Table};
use sql_error::SqlError;
use sql_execute::codec::{decode_row, key_prefix};
use sql_execute::large_objects::LargeObject;
use sql_types::Datum;
use txn::{Span, Timestamp};

use crate::hidden_history::has_replaced_values;
use crate::manifest::Manifest;
use crate::node::Node;
use crate::pager::Pager;
use crate::plan::since_max;
use crate::revisions::catalog_of;
use crate::selection::Selection;

/// The hidden tables of a backup that are checked here, by database.
#[derive(Default)]
pub(crate) struct CheckedObjects(Vec<(EnabledRoles, LargeObjectTables)>);

impl CheckedObjects {
    /// Leaves out the databases in which the role may read all data.
    pub fn new(current: &Catalog, selection: &Selection, role: u32) -> Result<Self, SqlError> {
        let read_all_data = current.role_named("pg_read_all_data")?.id;
        let newest = || selection.objects.values().filter_map(|history| history.descriptors().next());

        let mut checked = Vec::new();
        for object in newest() {
            let Descriptor::Schema(schema) = object else { continue };
            if !schema.is_hidden() {
                continue;
            }
            let roles = current.enabled_roles(role, schema.database_id);
            if !roles.has(read_all_data) {
                let contents = newest().filter(|one| one.schema_id() == Some(schema.id));
                let catalog = catalog_of([object].into_iter().chain(contents).cloned());
                checked.extend(LargeObjectTables::of(&catalog, schema.database_id).map(|tables| (roles, tables)));
            }
        }
        Ok(CheckedObjects(checked))
    }

    pub fn has_table(&self, id: u32) -> bool {
        self.0.iter().any(|(_, tables)| [tables.metadata.id, tables.pages.id, tables.comments.id].contains(&id))
    }

    /// The later time at which the history of a full backup must start, if the planned one has hidden contents.
    ///
    /// # Errors
    /// 42501 if the backup cannot leave them out.
    pub async fn permitted_start(&self, node: &Node, manifest: &Manifest) -> Result<Option<Timestamp>, SqlError> {
        let mut start = manifest.covered_since();
        for (roles, tables) in &self.0 {
            let (complete_since, hidden) = hidden_versions(node, roles, &tables.metadata, manifest).await?;
            // Pages may have been kept for longer than the rows that say whose they were.
            start = start.max(complete_since);

            for (id, until) in hidden {
                let Some(until) = until.filter(|until| *until <= manifest.end) else { return Err(denied(id)) };
                if until <= start {
                    continue;
                }
                let pages = rows_of(&tables.pages, &[Datum::Oid(id)])?;
                if !has_replaced_values(node, pages, start, until).await? {
                    continue;
                }
                if manifest.parent.is_some() {
                    let message = format!("permission denied to back up the history of large object {id}");
                    return Err(SqlError::denied(message).hint("Take a full backup of the present."));
                }
                start = until;
            }
        }
        Ok(Some(start).filter(|start| *start > manifest.covered_since()))
    }
}

/// The time since which the history is complete, and the objects that have a version in the backup that the role may
/// not read. With each comes the time at which the newest such version was replaced, if it was.
async fn hidden_versions(
    node: &Node,
    roles: &EnabledRoles,
    metadata: &Table,
    manifest: &Manifest,
) -> Result<(Timestamp, BTreeMap<u32, Option<Timestamp>>), SqlError> {
    let mut hidden = BTreeMap::new();
    let mut failure: Option<SqlError> = None;

    // The versions of a key arrive newest first.
    let mut previous_key = Vec::<u8>::new();
    let mut previous_timestamp = Timestamp::MIN;
    let mut is_readable_now: Option<bool> = None;
    let visit = |key: &[u8], timestamp: Timestamp, value: Option<&[u8]>| {
        let replaced_at = (key == previous_key.as_slice()).then_some(previous_timestamp);
        key.clone_into(&mut previous_key);
        previous_timestamp = timestamp;

        let row = value.and_then(|value| decode_row(metadata, value).map_err(|error| failure = Some(error)).ok());
        let object = row.as_deref().map(LargeObject::of_row);
        let may_read =
            |object: &LargeObject| roles.has(object.owner) || roles.may(object.securable(), Privileges::SELECT);
        if replaced_at.is_none() {
            is_readable_now = object.as_ref().map(may_read);
        }

        if let Some(object) = object.filter(|_| timestamp <= manifest.end)
            && !(may_read(&object) && is_readable_now.unwrap_or_else(|| roles.has(object.owner)))
        {
            hidden.entry(object.id).or_insert(replaced_at);
        }
    };

    let now = node.database.now()?.max(manifest.end);
    let pager = Pager::history(rows_of(metadata, &[])?, manifest.covered_since(), since_max(manifest), now);
    let complete_since = pager.for_each(&node.database, visit).await?;
    failure.map_or(Ok((complete_since, hidden)), Err)
}

/// The rows whose keys begin with these values.
fn rows_of(table: &Table, values: &[Datum]) -> Result<Span, SqlError> {
    let start: bytes::Bytes = key_prefix(table, &table.primary, values)?.into();
    Ok(Span { end: keys::prefix_end(&start), start })
}

fn denied(id: u32) -> SqlError {
    SqlError::denied(format!("permission denied to back up large object {id}"))
        .hint("Use a role that has SELECT on all large objects of the database, or a member of pg_read_all_data.")
}
