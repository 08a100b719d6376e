//! What a restore means for publications. It loads rows without recording them, so no consumer receives them.

use std::collections::BTreeSet;

use sql_catalog::{Catalog, Descriptor, TableDescriptor};
use sql_error::{SqlError, code};

use super::draft::Draft;
use crate::request::Selection;

/// Takes single tables out of the publications that listed them. An existing publication of the same name may have
/// another owner and other options by now.
pub(super) fn remove_memberships(draft: &mut Draft<'_>) {
    if !matches!(draft.request.selection, Selection::Relations(_)) {
        return;
    }

    for object in draft.objects.values_mut() {
        let Descriptor::Table(table) = object else { continue };
        for member in std::mem::take(&mut table.publications) {
            let publication = draft.source.header(member.publication_id);
            let publication = publication.map_or_else(|| "its publication".to_owned(), |own| own.to_string());
            draft.notices.push(format!("table \"{}\" is not added to {publication} again", table.name));
        }
    }
}

/// One warning for each publication that includes a table with restored rows.
pub(crate) fn warnings<'a>(catalog: &Catalog, restored: impl Iterator<Item = &'a TableDescriptor>) -> Vec<SqlError> {
    let mut names = BTreeSet::new();
    for table in restored {
        names.extend(catalog.publications_of(table).iter().map(|own| own.publication.name.clone()));
    }

    let warning = |name| {
        SqlError::new(code::WARNING, format!("publication \"{name}\" does not send the restored rows"))
            .hint("Its consumers need a new copy of the restored tables.")
    };
    names.into_iter().map(warning).collect()
}
