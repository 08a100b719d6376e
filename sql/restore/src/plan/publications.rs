//! What a restore means for publications. It loads rows without recording them, so no consumer receives them.

use std::collections::BTreeSet;

use sql_catalog::{CaptureScope, Catalog, CatalogObject, Descriptor, TableDescriptor};
use sql_error::{SqlError, code};

use super::draft::Draft;
use crate::request::{REHEARSAL, Selection};

/// Takes single tables out of the publications that listed them. An existing publication of the same name may have
/// another owner and other options by now.
pub(super) fn remove_memberships(draft: &mut Draft<'_>) {
    if !matches!(draft.request.selection, Selection::Relations(_)) {
        return;
    }

    for object in draft.objects.values_mut() {
        let Descriptor::Table(table) = object else { continue };
        let members = std::mem::take(&mut table.publications);
        for member in members.iter().filter(|_| !draft.request.has(REHEARSAL)) {
            let publication = draft.source.header(member.publication_id);
            let publication = publication.map_or_else(|| "its publication".to_owned(), |own| own.to_string());
            draft.notices.push(format!("table \"{}\" is not added to {publication} again", table.name));
        }
    }
}

/// Slots belong to this cluster. A database loses those in its backup, and keeps those of the database that it replaces.
pub(super) fn keep_slots(target: &Catalog, object: &mut Descriptor) {
    let Descriptor::Database(database) = object else { return };
    let replaced = target.database_by_id(database.id);
    database.captures = replaced.map(|old| old.captures.clone()).unwrap_or_default();
    database.has_change_records = replaced.is_some_and(|old| old.has_change_records);
}

/// One warning for each publication, and each slot of all tables, that includes a table with restored rows.
pub(crate) fn warnings<'a>(catalog: &Catalog, restored: impl Iterator<Item = &'a TableDescriptor>) -> Vec<SqlError> {
    let mut senders = BTreeSet::new();
    for table in restored.filter(|table| catalog.is_publishable(table)) {
        senders.extend(catalog.publications_of(table).iter().map(|own| own.publication.header().to_string()));

        let database = catalog.database_of(table.id).and_then(|id| catalog.database_by_id(id));
        let captures = database.into_iter().flat_map(|database| &database.captures);
        let of_all = captures.filter(|capture| capture.scope == CaptureScope::AllTables);
        senders.extend(of_all.map(|capture| format!("replication slot \"{}\"", capture.slot)));
    }

    let warning = |sender| {
        SqlError::new(code::WARNING, format!("{sender} does not send the restored rows"))
            .hint("Its consumers need a new copy of the restored tables.")
    };
    senders.into_iter().map(warning).collect()
}
