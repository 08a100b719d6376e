//! Computes the descriptors that a restore publishes.
//!
//! ```text
//!   match existing objects by name ─▶ add or skip dependencies ─▶ new OIDs ─▶ owners and grants ─▶ regions ─▶ names
//! ```
//!
//! A plan is a pure function of the request and the two catalogs. The job plans again in the transaction that publishes,
//! which repeats every check against the newest catalog.

mod dependencies;
mod draft;
mod matching;
mod names;
pub(crate) mod placement;
mod privileges;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_catalog::{Catalog, Descriptor, Table};
use sql_error::SqlError;

use self::draft::Draft;
use crate::ids::{IdMap, defined_ids};
use crate::request::{RestoreRequest, SCHEMA_ONLY, Selection};

/// The result of a restore, apart from the rows.
pub(crate) struct Plan {
    /// The descriptors to write, each after its database and schema.
    pub descriptors: Vec<Descriptor>,
    /// The empty schemas that a cluster restore removes.
    pub removed: Vec<u32>,
    /// This cluster's catalog after the restore.
    pub catalog: Arc<Catalog>,
    /// The tables that have rows to load.
    pub tables: Vec<RestoredTable>,
    /// The OID of each sequence in the backup and in this cluster.
    pub sequences: Vec<(u32, u32)>,
    pub ids: IdMap,
    /// One sentence for each difference from the backup.
    pub notices: Vec<String>,
}

/// A table in the backup and in this cluster. Their columns and indexes correspond by position.
pub(crate) struct RestoredTable {
    pub old: Table,
    pub new: Arc<Table>,
    /// Whether their databases have different locales.
    pub changes_locale: bool,
    /// The IDs of the index expressions and generated columns that may have other values in this cluster.
    pub stale_columns: BTreeSet<u32>,
    /// The new OIDs of the checks that may have other results in this cluster.
    pub stale_checks: BTreeSet<u32>,
    /// Whether its rows may break a check, a domain or a partition bound, or have a stale generated column.
    pub needs_validation: bool,
}

fn locale_of(catalog: &Catalog, schema_id: u32) -> Option<&sql_catalog::Locale> {
    Some(&catalog.database_by_id(catalog.schema_by_id(schema_id)?.database_id)?.locale)
}

impl Plan {
    /// The number of consecutive OIDs that [`Plan::new`] needs.
    pub fn id_count(source: &Catalog, selection: &Selection) -> u32 {
        replaceable_ids(source, selection).len() as u32 + 1
    }

    /// Plans restoring from the catalog `source` into `target`, with the OIDs from `first_id` on.
    pub fn new(source: &Catalog, target: &Catalog, request: &RestoreRequest, first_id: u32) -> Result<Plan, SqlError> {
        let mut draft = Draft::new(source, target, request, first_id);
        privileges::check_request(&draft)?;
        matching::match_existing(&mut draft)?;
        let reused = dependencies::complete(&mut draft)?;
        privileges::check_objects(&draft, &reused)?;

        assign_ids(&mut draft, first_id);
        matching::check_compatible(&draft, &reused)?;
        matching::check_range_pairs(&draft, &reused)?;

        let mut objects = Vec::from_iter(std::mem::take(&mut draft.objects).into_values());
        objects.sort_by_key(creation_order);
        let removed = matching::replaced_schemas(&draft);
        let mut catalog = target.clone();
        catalog.version = 0;
        removed.iter().for_each(|id| catalog.remove(*id));

        let mut descriptors = Vec::new();
        for old in &objects {
            let mut new = draft.ids.descriptor(old.clone());
            reset_state(&mut new, request);
            privileges::adjust(&mut draft, &catalog, &mut new)?;
            placement::adjust(&mut draft, &catalog, &mut new)?;
            names::assign(&mut draft, &catalog, old.id(), &mut new)?;
            catalog.insert(new.clone());
            descriptors.push(new);
        }

        // Tables hold copies of their types, and those may be existing ones.
        for new in &mut descriptors {
            if let Descriptor::Table(table) = new
                && let Some(locale) = locale_of(&catalog, table.schema_id)
            {
                table.text_rules.folding = locale.folding;
            }
            sql_schema::summarize(new, &catalog);
            catalog.insert(new.clone());
        }
        for table in descriptors.iter().filter_map(|new| catalog.table(new.id())) {
            crate::folding::check_bounds(&catalog, table)?;
        }
        matching::check_function_indexes(&draft, &objects, &catalog)?;

        let mut tables = Vec::new();
        let mut sequences = Vec::new();
        for (old, new) in objects.into_iter().zip(&descriptors).filter(|_| !request.has(SCHEMA_ONLY)) {
            match (old, catalog.table(new.id())) {
                (Descriptor::Table(old), Some(new)) if new.kind().has_storage() => {
                    let changes_locale = locale_of(source, old.schema_id) != locale_of(&catalog, new.schema_id);
                    tables.push(RestoredTable {
                        old: Table::new(*old),
                        new: new.clone(),
                        changes_locale,
                        stale_columns: BTreeSet::new(),
                        stale_checks: BTreeSet::new(),
                        needs_validation: false,
                    });
                }
                (Descriptor::Sequence(old), _) => sequences.push((old.id, new.id())),
                _ => {}
            }
        }
        let Draft { ids, notices, .. } = draft;
        Ok(Plan { descriptors, removed, catalog: Arc::new(catalog), tables, sequences, ids, notices })
    }

    /// The table and index IDs of the spans to load.
    pub fn indexes(&self) -> Vec<(u32, u32)> {
        let tables = self.tables.iter().map(|table| &table.new);
        tables.flat_map(|table| table.all_indexes().map(|index| (table.id, index.index_id))).collect()
    }
}

/// The OIDs of everything that the restore could create. They do not depend on this cluster's catalog.
fn replaceable_ids(source: &Catalog, selection: &Selection) -> BTreeSet<u32> {
    let mut objects = draft::selected_objects(source, selection);
    let databases = BTreeSet::from_iter(objects.iter().filter_map(|id| draft::database_of(source, *id)));
    for database in databases {
        objects.extend(draft::contents_of(source, database).filter(|id| !draft::is_relation(source, *id)));
    }
    objects.into_iter().filter_map(|id| source.descriptor(id)).flat_map(|object| defined_ids(&object)).collect()
}

/// New OIDs keep the order of the old ones, so a type's three OIDs stay consecutive.
fn assign_ids(draft: &mut Draft<'_>, first_id: u32) {
    let selection = &draft.request.selection;
    let fresh = BTreeMap::from_iter(replaceable_ids(draft.source, selection).into_iter().zip(first_id + 1..));

    for object in draft.objects.values() {
        for id in defined_ids(object) {
            let is_replacement = *selection == Selection::Cluster && draft.ids.objects.contains_key(&id);
            if !is_replacement {
                draft.ids.objects.insert(id, fresh[&id]);
            }
        }
        if let Descriptor::Role(role) = object {
            draft.ids.roles.insert(role.id, draft.ids.object(role.id));
        }
    }
}

fn creation_order(object: &Descriptor) -> u8 {
    match object {
        Descriptor::Role(_) => 0,
        Descriptor::Database(_) => 1,
        Descriptor::Schema(_) => 2,
        Descriptor::Extension(_) | Descriptor::Object(_) | Descriptor::Type(_) | Descriptor::Routine(_) => 3,
        Descriptor::Table(_) => 4,
        Descriptor::Sequence(_) => 5,
    }
}

/// Removes the state that belongs to the cluster that was backed up.
fn reset_state(object: &mut Descriptor, request: &RestoreRequest) {
    let Descriptor::Table(table) = object else { return };
    table.version = 1;
    table.discard_pending_change();
    table.lock = None;
    table.row_id_floor_ns = None;
    table.prune_comments();

    if let Some(view) = table.view.as_mut().filter(|view| view.is_materialized && request.has(SCHEMA_ONLY)) {
        view.is_populated = false;
    }
}
