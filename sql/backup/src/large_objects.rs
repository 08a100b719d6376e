//! Selects the large objects that a role may back up, by their owners instead of the owner of their hidden tables.
//!
//! Any role can create an object, so those of other roles must not stop a backup. They are left out, with a warning: their
//! keys become empty files in the manifest, which the export skips. Every change of an object rewrites its metadata row,
//! so the versions of that row stand for those of its pages.

use bytes::Bytes;
use kv_types::keys;
use sql_catalog::large_objects::LargeObjectTables;
use sql_catalog::{Catalog, Descriptor, EnabledRoles, Table};
use sql_error::SqlError;
use sql_execute::codec::{decode_row, key_prefix};
use sql_execute::large_objects::LargeObject;
use sql_types::Datum;
use txn::{ExportPosition, Span, Timestamp};

use crate::hidden_history::has_replaced_values;
use crate::manifest::{DataFile, Manifest};
use crate::node::Node;
use crate::pager::Pager;
use crate::plan::since_max;
use crate::revisions::catalog_of;
use crate::selection::Selection;

/// The number of OIDs that a warning lists.
const LISTED_MAX: usize = 10;

/// The hidden tables of a backup that are checked here, by database.
#[derive(Default)]
pub(crate) struct CheckedObjects(Vec<(EnabledRoles, LargeObjectTables)>);

/// The objects that a backup leaves out.
#[derive(Default)]
pub(crate) struct Omissions {
    /// Empty files that cover their rows.
    pub files: Vec<DataFile>,
    ids: Vec<u32>,
}

/// Whose an object is, during the time that a backup covers and now.
#[derive(Clone, Copy, PartialEq)]
enum Ownership {
    Own,
    /// It belonged to another role until then, and had other contents.
    OwnSince(Timestamp),
    Foreign,
}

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

    /// The later time at which the history of a full backup must start, so that it can have all of the role's objects.
    pub async fn permitted_start(&self, node: &Node, manifest: &Manifest) -> Result<Option<Timestamp>, SqlError> {
        if manifest.parent.is_some() || manifest.history_start.is_none() {
            return Ok(None);
        }

        let mut start = manifest.covered_since();
        for (roles, tables) in &self.0 {
            let (complete_since, objects) = ownerships(node, roles, tables, manifest).await?;
            // Pages may have been kept for longer than the rows that say whose they were.
            start = start.max(complete_since);
            for (_, ownership) in objects {
                if let Ownership::OwnSince(since) = ownership {
                    start = start.max(since);
                }
            }
        }
        Ok(Some(start).filter(|start| *start > manifest.covered_since()))
    }

    /// The objects that have contents of other roles in the backup.
    pub async fn omissions(&self, node: &Node, manifest: &Manifest) -> Result<Omissions, SqlError> {
        let mut omissions = Omissions::default();
        for (roles, tables) in &self.0 {
            let (_, objects) = ownerships(node, roles, tables, manifest).await?;
            for run in objects.split(|(_, ownership)| *ownership == Ownership::Own) {
                let Some(((first, _), (last, _))) = run.first().zip(run.last()) else { continue };
                for table in [&tables.metadata, &tables.pages, &tables.comments] {
                    let start = ExportPosition::before(rows_of(table, Some(*first))?.start);
                    let end = ExportPosition::before(rows_of(table, Some(*last))?.end);
                    omissions.files.push(DataFile { start, end, ..DataFile::default() });
                }
                omissions.ids.extend(run.iter().map(|(id, _)| *id));
            }
        }
        omissions.files.sort_by(|one, other| one.start.key.cmp(&other.start.key));
        Ok(omissions)
    }
}

impl Omissions {
    /// `None` if nothing is left out.
    pub fn warning(&self) -> Option<String> {
        let mut listed = Vec::from_iter(self.ids.iter().take(LISTED_MAX).map(u32::to_string)).join(", ");
        if self.ids.len() > LISTED_MAX {
            listed += &format!(" and {} more", self.ids.len() - LISTED_MAX);
        }
        (!listed.is_empty()).then(|| {
            format!("the backup lacks large objects of other roles, which only pg_read_all_data may back up: {listed}")
        })
    }
}

/// The time since which the history is complete, and the objects of a backup in the order of their keys. One entry may
/// stand for several consecutive objects of the role.
async fn ownerships(
    node: &Node,
    roles: &EnabledRoles,
    tables: &LargeObjectTables,
    manifest: &Manifest,
) -> Result<(Timestamp, Vec<(u32, Ownership)>), SqlError> {
    let mut objects = Vec::<(u32, Ownership)>::new();
    let mut failure: Option<SqlError> = None;

    // The versions of a key arrive newest first.
    let mut previous_key = Vec::<u8>::new();
    let mut previous_timestamp = Timestamp::MIN;
    let mut last_owner: Option<u32> = None;
    let visit = |key: &[u8], timestamp: Timestamp, value: Option<&[u8]>| {
        let replaced_at = (key == previous_key.as_slice()).then_some(previous_timestamp);
        key.clone_into(&mut previous_key);
        previous_timestamp = timestamp;
        if replaced_at.is_none() {
            last_owner = None;
        }

        let row =
            value.and_then(|value| decode_row(&tables.metadata, value).map_err(|error| failure = Some(error)).ok());
        let Some(object) = row.as_deref().map(LargeObject::of_row) else { return };
        let is_own_now = roles.has(*last_owner.get_or_insert(object.owner));
        if timestamp > manifest.end {
            return;
        }

        let ownership = match replaced_at {
            _ if is_own_now && roles.has(object.owner) => Ownership::Own,
            Some(since) if is_own_now && since <= manifest.end => Ownership::OwnSince(since),
            _ => Ownership::Foreign,
        };
        match &objects[..] {
            [.., (id, known)] if *id == object.id && *known != Ownership::Own => return,
            [.., (id, _)] if *id == object.id => _ = objects.pop(),
            [.., (_, Ownership::Own), (_, Ownership::Own)] => _ = objects.pop(),
            _ => {}
        }
        objects.push((object.id, ownership));
    };

    let now = node.database.now()?.max(manifest.end);
    let pager = Pager::history(rows_of(&tables.metadata, None)?, manifest.covered_since(), since_max(manifest), now);
    let complete_since = pager.for_each(&node.database, visit).await?;
    failure.map_or(Ok(()), Err)?;

    for (id, ownership) in &mut objects {
        if let Ownership::OwnSince(since) = *ownership
            && (since <= complete_since
                || !has_replaced_values(node, rows_of(&tables.pages, Some(*id))?, complete_since, since).await?)
        {
            *ownership = Ownership::Own;
        }
    }
    Ok((complete_since, objects))
}

/// The rows of one object, or of all.
fn rows_of(table: &Table, id: Option<u32>) -> Result<Span, SqlError> {
    let start: Bytes = key_prefix(table, &table.primary, id.map(Datum::Oid).as_slice())?.into();
    Ok(Span { end: keys::prefix_end(&start), start })
}
