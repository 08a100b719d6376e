//! Makes the descriptors of a backup independent of what it leaves out: running jobs, parent tables and other databases.

use std::collections::BTreeSet;

use sql_catalog::{Descriptor, RoleDescriptor, TableDescriptor};
use sql_error::SqlError;
use sql_jobs::JobId;
use txn::{Database, Timestamp};

use crate::manifest::{Manifest, Revision};
use crate::revisions::{decode, descriptor_span, visible_at};
use crate::selection::Selection;

/// Removes unfinished schema changes from the revision of a timestamp. Unless the whole cluster is backed up, a role
/// keeps only its name, and its settings in the backup's databases.
pub(crate) async fn sanitize(
    database: &Database,
    manifest: &Manifest,
    timestamp: Timestamp,
    descriptor: &mut Descriptor,
) -> Result<(), SqlError> {
    match descriptor {
        Descriptor::Table(table) => {
            if table.foreign_keys.iter().any(|key| key.not_valid)
                && let Some(pending) = &mut table.pending
                && pending.provisional_keys.is_empty()
            {
                let timestamp = timestamp.max(manifest.covered_since());
                pending.provisional_keys =
                    sql_schema::keys_being_added(database, JobId(pending.job), timestamp).await?;
            }
            table.discard_pending_change();
            table.lock = None;
        }
        Descriptor::Role(role) if !manifest.scope.is_cluster() => {
            let mut settings = std::mem::take(&mut role.settings);
            settings.retain(|(database, ..)| manifest.whole_databases.contains(database));
            *role = RoleDescriptor { settings, ..RoleDescriptor::new(role.id, &role.name) };
        }
        // It may contain a password, which the backup's role may have no right to.
        Descriptor::Subscription(subscription) => subscription.connection.clear(),
        _ => {}
    }
    Ok(())
}

/// Gives each partition whose parent is not selected the zone variables that it inherits, as DETACH would. It gets a
/// further revision wherever those changed. `all` are the revisions of all descriptors.
pub(crate) fn inherit_zones(selection: &mut Selection, all: &[Revision]) -> Result<(), SqlError> {
    let selected = BTreeSet::from_iter(selection.objects.keys().copied());
    let missing_parent = |object: &Descriptor| parent_of(object).filter(|id| !selected.contains(id));

    for object in selection.objects.values_mut() {
        let mut timestamps = changes_above(all, object.descriptors().filter_map(missing_parent).collect())?;
        if timestamps.is_empty() {
            continue;
        }
        timestamps.extend(object.revisions.iter().map(|(timestamp, _)| *timestamp));

        let mut revisions = Vec::new();
        for timestamp in timestamps {
            let Some((_, own)) = object.revisions.iter().find(|(since, _)| *since <= timestamp) else { continue };
            let mut own = own.clone();
            let parent = own.as_ref().and_then(missing_parent);
            if let Some(Descriptor::Table(table)) = &mut own {
                inherit_zone(table, parent, all, timestamp)?;
            }
            revisions.push((timestamp, own));
        }
        revisions.dedup_by(|later, earlier| later.1 == earlier.1);
        revisions.reverse();
        object.revisions = revisions;
    }
    Ok(())
}

fn inherit_zone(
    table: &mut TableDescriptor,
    mut parent: Option<u32>,
    all: &[Revision],
    timestamp: Timestamp,
) -> Result<(), SqlError> {
    while let Some((_, value)) = parent.and_then(|id| visible_at(revisions_of(all, id), timestamp).next()) {
        let ancestor = decode(value)?;
        parent = parent_of(&ancestor);
        if let Descriptor::Table(ancestor) = ancestor {
            for (name, value) in ancestor.zone {
                table.zone.entry(name).or_insert(value);
            }
        }
    }
    Ok(())
}

/// The timestamps of the revisions of some tables, and of all that were ever above them.
fn changes_above(all: &[Revision], mut tables: Vec<u32>) -> Result<BTreeSet<Timestamp>, SqlError> {
    let mut seen = BTreeSet::new();
    let mut timestamps = BTreeSet::new();
    while let Some(id) = tables.pop() {
        if !seen.insert(id) {
            continue;
        }
        for revision in revisions_of(all, id) {
            timestamps.insert(revision.timestamp);
            tables.extend(revision.value.as_deref().map(decode).transpose()?.as_ref().and_then(parent_of));
        }
    }
    Ok(timestamps)
}

fn revisions_of(all: &[Revision], id: u32) -> &[Revision] {
    let key = [&descriptor_span().start[..], &id.to_be_bytes()[..]].concat();
    let rest = &all[all.partition_point(|revision| revision.key[..] < key[..])..];
    &rest[..rest.partition_point(|revision| revision.key[..] == key[..])]
}

fn parent_of(object: &Descriptor) -> Option<u32> {
    let Descriptor::Table(table) = object else { return None };
    table.parents.first().copied().filter(|_| table.is_partition())
}
