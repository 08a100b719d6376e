//! Finds history that a role must not back up: values that were gone before it could read their table.
//!
//! ```text
//!   a row is written ─▶ it is deleted ─▶ the role becomes the owner ─▶ BACKUP … WITH revision_history
//! ```

use std::collections::BTreeMap;

use sql_catalog::{Catalog, Descriptor, TableDescriptor};
use sql_error::SqlError;
use txn::{Span, Timestamp};

use crate::manifest::{IndexSpan, Manifest};
use crate::node::Node;
use crate::pager::{Pager, format_time};
use crate::selection::Selection;

/// A time during which the role could not read a table.
struct Gap<'a> {
    since: Timestamp,
    /// When it gained access or the table was dropped; the present if that was after the backup's timestamp.
    until: Timestamp,
    /// The table's definitions during the gap; at least one.
    versions: Vec<&'a TableDescriptor>,
    /// Its definition at `until`.
    outcome: Option<&'a TableDescriptor>,
}

/// The later time at which the history of a full backup must start, if the planned one has hidden values.
/// `is_exempt` selects the tables that the caller checks itself.
///
/// # Errors
/// 42501 if the backup cannot leave them out.
pub(crate) async fn permitted_start(
    node: &Node,
    selection: &Selection,
    manifest: &Manifest,
    role: u32,
    is_exempt: impl Fn(u32) -> bool,
) -> Result<Option<Timestamp>, SqlError> {
    let current = node.manager.current();
    if current.enabled_roles(role, 0).is_superuser {
        return Ok(None);
    }

    let mut gaps = gaps(selection, &current, role, manifest.covered_since(), node.database.now()?);
    gaps.retain(|gap| !is_exempt(gap.versions[0].id));
    while let Some(gap) = gaps.pop() {
        if !has_lost_values(node, &gap).await? {
            continue;
        }
        if manifest.parent.is_none() && gap.until <= manifest.end {
            return Ok(Some(gap.until));
        }

        let message = format!("permission denied to back up the history of \"{}\"", gap.versions[0].name);
        return Err(SqlError::denied(message)
            .detail(format!("You could not read it at {}, and it has changed since.", format_time(gap.since)))
            .hint("Take a full backup of the present."));
    }
    Ok(None)
}

/// Replays the catalog's history from `start`. The gaps are in the order of their ends.
fn gaps<'a>(
    selection: &'a Selection,
    current: &'a Catalog,
    role: u32,
    start: Timestamp,
    now: Timestamp,
) -> Vec<Gap<'a>> {
    let mut changes = BTreeMap::<Timestamp, Vec<(u32, Option<&Descriptor>)>>::new();
    for (id, history) in &selection.objects {
        for (timestamp, descriptor) in history.revisions.iter().rev() {
            changes.entry(start.max(*timestamp)).or_default().push((*id, descriptor.as_ref()));
        }
    }

    // Has only roles, databases and schemas.
    let mut catalog = Catalog::empty(0);
    let mut tables = BTreeMap::<u32, &TableDescriptor>::new();
    let mut open = BTreeMap::<u32, Gap<'a>>::new();
    let mut closed = Vec::new();
    for (timestamp, changed) in changes {
        let mut affected = Vec::from_iter(changed.iter().map(|(id, _)| *id));
        let mut affects_all = false;
        for (id, descriptor) in changed {
            match descriptor {
                Some(Descriptor::Table(table)) if table.kind().has_storage() => _ = tables.insert(id, &**table),
                Some(other @ (Descriptor::Role(_) | Descriptor::Database(_) | Descriptor::Schema(_))) => {
                    catalog.insert(other.clone());
                    affects_all = true;
                }
                Some(_) => {}
                None => _ = tables.remove(&id),
            }
        }
        if affects_all {
            affected.extend(tables.keys());
        }

        for id in affected {
            match tables.get(&id).copied() {
                Some(table) if !could_read(&catalog, role, table) => {
                    let outcome = current.table(id).map(|table| table.descriptor());
                    let gap =
                        open.entry(id).or_insert(Gap { since: timestamp, until: now, versions: Vec::new(), outcome });
                    if gap.versions.last().is_none_or(|last| !std::ptr::eq(*last, table)) {
                        gap.versions.push(table);
                    }
                }
                outcome => closed.extend(open.remove(&id).map(|gap| Gap { until: timestamp, outcome, ..gap })),
            }
        }
    }
    closed.extend(open.into_values());
    closed
}

fn could_read(catalog: &Catalog, role: u32, table: &TableDescriptor) -> bool {
    let database = catalog.schema_by_id(table.schema_id).map_or(0, |schema| schema.database_id);
    let roles = catalog.enabled_roles(role, database);
    catalog.role(role).is_some() && roles.sees_all_of(table) && catalog.may_use_schema(&roles, table.schema_id)
}

/// Whether anything that the table held during the gap was dropped, deleted or overwritten by its end.
async fn has_lost_values(node: &Node, gap: &Gap<'_>) -> Result<bool, SqlError> {
    let Some(table) = gap.outcome else { return Ok(true) };
    let has_lost_storage = gap.versions.iter().any(|old| {
        old.primary.index_id != table.primary.index_id
            || old.columns.iter().any(|column| column.is_nameable() && table.column_by_id(column.id).is_none())
    });
    if has_lost_storage {
        return Ok(true);
    }

    let rows = IndexSpan { table_id: table.id, index_id: table.primary.index_id, ..IndexSpan::default() };
    has_replaced_values(node, rows.keys(), gap.since, gap.until).await
}

/// Whether a value of the span was deleted or overwritten between two times.
pub(crate) async fn has_replaced_values(
    node: &Node,
    span: Span,
    since: Timestamp,
    until: Timestamp,
) -> Result<bool, SqlError> {
    // The versions of a key arrive newest first.
    let mut previous_key = Vec::<u8>::new();
    let mut is_lost = false;
    let visit = |key: &[u8], _: Timestamp, value: Option<&[u8]>| {
        is_lost |= value.is_some() && key == previous_key.as_slice();
        key.clone_into(&mut previous_key);
    };
    Pager::history(span, since, until, until).for_each(&node.database, visit).await?;
    Ok(is_lost)
}
