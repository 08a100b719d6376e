//! Applies new names, and refuses those that are taken.
//!
//! A table's indexes, sequences and statistics share its schema with those of the table that it is a copy of. They follow
//! its new name, and get a number if that is not enough.

use std::collections::BTreeSet;

use sql_catalog::{Catalog, Descriptor, Header, TableDescriptor};
use sql_context::names::{generated_name, truncated};
use sql_error::{SqlError, code};

use super::draft::{Draft, describe};
use crate::request::Selection;

/// Names a translated object. `catalog` has the existing objects, and the restored ones that precede it.
pub(super) fn assign(
    draft: &mut Draft<'_>,
    catalog: &Catalog,
    old_id: u32,
    object: &mut Descriptor,
) -> Result<(), SqlError> {
    let request = draft.request;
    let new_name = match &request.selection {
        Selection::Databases(ids) | Selection::Relations(ids) => {
            request.new_name.as_ref().filter(|_| ids.contains(&old_id))
        }
        Selection::Cluster => None,
    };
    if let Some((name, new_name)) = object.header_mut().name.zip(new_name) {
        name.clone_from(new_name);
    }

    if matches!(request.selection, Selection::Relations(_)) {
        match object {
            Descriptor::Table(table) => {
                if request.new_name.is_some() && new_name.is_none() {
                    let schema_id = table.schema_id;
                    make_unique(draft, "child table", &mut table.name, |name| is_taken(catalog, schema_id, name));
                }
                name_parts(draft, catalog, table);
            }
            Descriptor::Sequence(sequence) if sequence.owned_by.is_some() => {
                make_unique(draft, "sequence", &mut sequence.name, |name| is_taken(catalog, sequence.schema_id, name));
            }
            _ => {}
        }
    }
    check_free(catalog, object)
}

fn name_parts(draft: &mut Draft<'_>, catalog: &Catalog, table: &mut TableDescriptor) {
    let schema_id = table.schema_id;
    let mut own = BTreeSet::from([table.name.clone()]);
    for index in table.has_primary_key.then_some(&mut table.primary).into_iter().chain(&mut table.indexes) {
        make_unique(draft, "index", &mut index.name, |name| {
            own.contains(name) || catalog.relation(schema_id, name).is_some()
        });
        own.insert(index.name.clone());
    }

    own.clear();
    for object in &mut table.statistics {
        make_unique(draft, "statistics object", &mut object.name, |name| {
            let neighbours = catalog.contents_of(schema_id).filter_map(|id| catalog.table(id));
            own.contains(name) || neighbours.flat_map(|other| &other.statistics).any(|other| other.name == name)
        });
        own.insert(object.name.clone());
    }
}

fn make_unique(draft: &mut Draft<'_>, kind: &str, name: &mut String, is_taken: impl Fn(&str) -> bool) {
    if let (Selection::Relations(ids), Some(new)) = (&draft.request.selection, &draft.request.new_name)
        && let Some(old) = ids.first().and_then(|id| draft.source.table(*id))
        && let Some(suffix) = name.strip_prefix(&format!("{}_", old.name))
    {
        *name = truncated(&format!("{new}_{suffix}")).to_owned();
    }

    if is_taken(name)
        && let Some(free) =
            (1..u32::MAX).map(|number| generated_name(name, "", &number.to_string())).find(|name| !is_taken(name))
    {
        draft.notices.push(format!("{kind} \"{name}\" will be named \"{free}\", because its name is taken"));
        *name = free;
    }
}

fn is_taken(catalog: &Catalog, schema_id: u32, name: &str) -> bool {
    catalog.relation(schema_id, name).is_some() || catalog.type_in(schema_id, name).is_some()
}

fn check_free(catalog: &Catalog, object: &Descriptor) -> Result<(), SqlError> {
    const OTHER_DATABASE: &str = "Restore into another database with the option into_db.";
    const OTHER_NAME: &str = "Drop or rename it, or use the option new_table_name or into_db.";

    let Header { id, kind, name, parent, .. } = object.header();
    let database = || catalog.database_of(parent.id()?);
    let has_namesake =
        || parent.id().and_then(|parent| catalog.object_named(parent, kind.word, name)).is_some_and(|old| old.id != id);

    let (code, hint) = match object {
        Descriptor::Database(new) if catalog.database(&new.name).is_some_and(|old| old.id != new.id) => {
            (code::DUPLICATE_DATABASE, "Drop or rename it, or use the option new_db_name.")
        }
        Descriptor::Schema(_) if has_namesake() => (code::DUPLICATE_SCHEMA, OTHER_DATABASE),
        Descriptor::Table(new) if is_taken(catalog, new.schema_id, &new.name) => (code::DUPLICATE_TABLE, OTHER_NAME),
        Descriptor::Sequence(new) if catalog.relation(new.schema_id, &new.name).is_some() => {
            (code::DUPLICATE_TABLE, OTHER_NAME)
        }
        Descriptor::Type(new)
            if catalog.type_in(new.schema_id, &new.name).is_some()
                || (new.pg_type().is_row() && is_taken(catalog, new.schema_id, &new.name)) =>
        {
            (code::DUPLICATE_OBJECT, OTHER_DATABASE)
        }
        Descriptor::Routine(new)
            if catalog.overloads_of(&[new.schema_id], new).iter().any(|old| old.signature() == new.signature()) =>
        {
            (code::DUPLICATE_FUNCTION, OTHER_DATABASE)
        }
        Descriptor::Extension(new) if database().is_some_and(|id| catalog.extension(id, &new.name).is_some()) => {
            (code::DUPLICATE_OBJECT, OTHER_DATABASE)
        }
        Descriptor::Cast(new)
            if database().is_some_and(|id| catalog.user_cast(id, new.source, new.target).is_some()) =>
        {
            (code::DUPLICATE_OBJECT, OTHER_DATABASE)
        }
        Descriptor::OperatorGroup(new)
            if catalog.operator_group_in(new.schema_id, new.class.is_some(), &new.name, new.method).is_none() =>
        {
            return Ok(());
        }
        Descriptor::Table(_) | Descriptor::Sequence(_) | Descriptor::Type(_) | Descriptor::Routine(_) => return Ok(()),
        _ if has_namesake() => (code::DUPLICATE_OBJECT, OTHER_DATABASE),
        _ => return Ok(()),
    };
    Err(SqlError::new(code, format!("{} already exists", describe(object))).hint(hint))
}
