//! Computes the descriptors that a restore publishes.
//!
//! ```text
//!   match existing objects by name ─▶ add or skip dependencies ─▶ new OIDs ─▶ owners and grants ─▶ regions ─▶ names
//! ```
//!
//! Tables are planned with their recorded dependencies first, and then again with as many `extras` as pass the same checks.
//!
//! A plan is a pure function of the request and the two catalogs. The job plans again in the transaction that publishes,
//! which repeats every check against the newest catalog.

mod additions;
mod counterparts;
mod dependencies;
mod draft;
mod extras;
pub(crate) mod links;
mod matching;
mod names;
pub(crate) mod placement;
mod precedence;
mod privileges;
pub(crate) mod publications;
mod staleness;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_catalog::{Catalog, Descriptor, IndexDescriptor, IndexKeys, Table};
use sql_error::SqlError;

use self::draft::Draft;
use self::extras::{Extra, Extras};
use self::links::Links;
use self::staleness::Staleness;
use crate::ids::IdMap;
use crate::request::{REHEARSAL, RestoreRequest, SCHEMA_ONLY, Selection};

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
    pub links: Links,
    pub staleness: Staleness,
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

impl RestoredTable {
    /// The corresponding keys of an index in the backup and in this cluster: its entries, then its large values.
    pub fn keys_of(
        &self,
        old: &IndexDescriptor,
        new: &IndexDescriptor,
    ) -> impl Iterator<Item = (IndexKeys, IndexKeys)> + use<> {
        IndexKeys::all_of(self.old.id, old).zip(IndexKeys::all_of(self.new.id, new))
    }
}

fn locale_of(catalog: &Catalog, schema_id: u32) -> Option<&sql_catalog::Locale> {
    Some(&catalog.database_by_id(catalog.schema_by_id(schema_id)?.database_id)?.locale)
}

impl Plan {
    /// Whether a table of this plan stores large objects.
    pub fn stores_large_objects(&self, table: &RestoredTable) -> bool {
        self.catalog.schema_by_id(table.new.schema_id).is_some_and(|schema| schema.is_hidden())
    }

    /// The notice that the backup has only some of the large objects that this plan restores.
    pub fn large_object_notice(&self, snapshot: &sql_backup::Snapshot) -> Option<String> {
        let is_partial = snapshot.lacks_large_objects && self.tables.iter().any(|own| self.stores_large_objects(own));
        is_partial.then(|| "the backup has only the large objects of the role that took it".to_owned())
    }

    /// The number of consecutive OIDs that [`Plan::new`] needs.
    pub fn id_count(source: &Catalog, selection: &Selection) -> u32 {
        replaceable_ids(source, selection).len() as u32 + 1
    }

    /// Plans restoring from the catalog `source` into `target`, with the OIDs from `first_id` on.
    pub fn new(source: &Catalog, target: &Catalog, request: &RestoreRequest, first_id: u32) -> Result<Plan, SqlError> {
        let with = |extras: &[Extra]| Candidate::new(Draft::new(source, target, request, first_id), extras, first_id);
        let mut best = with(&[])?;
        let Extras { wanted, mut left_out } = Extras::of(&best.draft);

        // Bisection finds the extras that fail. Those are tried again, since they may have needed a later one.
        let mut accepted: Vec<Extra> = Vec::new();
        let mut rest = Vec::from_iter(wanted);
        while !rest.is_empty() {
            let mut failed = Vec::new();
            let mut groups = vec![&rest[..]];
            while let Some(group) = groups.pop() {
                let tried = [&accepted[..], group].concat();
                match with(&tried) {
                    Ok(better) => (best, accepted) = (better, tried),
                    Err(error) if group.len() == 1 => failed.push((group[0].clone(), error.message.clone())),
                    Err(_) => groups.extend(group.chunks(group.len().div_ceil(2)).rev()),
                }
            }

            if failed.len() == rest.len() {
                left_out.extend(failed.drain(..).map(|(extra, reason)| (extra.describe(source), reason)));
            }
            rest = failed.into_iter().map(|(extra, _)| extra).collect();
        }

        accepted.retain(|extra| !matches!(extra, Extra::Object(id) if !best.draft.objects.contains_key(id)));
        if !request.has(REHEARSAL) {
            best.draft
                .notices
                .extend(accepted.iter().map(|extra| format!("also restoring {}", extra.describe(source))));
        }
        let left_out = Vec::from_iter(left_out.iter().map(|(name, reason)| format!("leaving out {name}: {reason}")));
        best.draft.notices.extend_from_slice(&left_out);
        best.draft.links.left_out = left_out;
        Ok(best.into_plan())
    }

    /// The table and index IDs of the spans to load.
    pub fn indexes(&self) -> Vec<(u32, u32)> {
        let tables = self.tables.iter().map(|table| &table.new);
        tables.flat_map(|table| table.all_indexes().map(|index| (table.id, index.index_id))).collect()
    }
}

/// A restore that has passed all checks with one choice of extras.
struct Candidate<'a> {
    draft: Draft<'a>,
    descriptors: Vec<Descriptor>,
    removed: Vec<u32>,
    catalog: Catalog,
    staleness: Staleness,
}

impl<'a> Candidate<'a> {
    fn new(mut draft: Draft<'a>, extras: &[Extra], first_id: u32) -> Result<Self, SqlError> {
        let source = draft.source;
        privileges::check_request(&draft)?;
        matching::match_existing(&mut draft)?;
        for extra in extras {
            if let Extra::Object(id) = extra {
                draft.objects.extend(source.descriptor(*id).map(|object| (*id, object)));
            }
        }
        publications::remove_memberships(&mut draft);
        let reused = dependencies::complete(&mut draft)?;
        privileges::check_objects(&draft, &reused)?;

        assign_ids(&mut draft, first_id);
        matching::check_compatible(&draft, &reused)?;
        matching::check_range_pairs(&draft, &reused)?;
        counterparts::connect(&mut draft)?;

        let removed = matching::replaced_schemas(&draft);
        let mut catalog = draft.target.clone();
        catalog.version = 0;
        removed.iter().for_each(|id| catalog.remove(*id));
        let descriptors = translate(&mut draft, &mut catalog)?;

        for extra in extras {
            match extra {
                Extra::ForeignKey { table, key } if let Some(old) = source.table(*table) => {
                    additions::add_key(&mut draft, &catalog, old, *key)?;
                }
                Extra::Policy { table, policy } if let Some(old) = source.table(*table) => {
                    additions::add_policy(&mut draft, old, *policy)?;
                }
                _ => {}
            }
        }

        let staleness = Staleness::of(&draft, &catalog)?;
        Ok(Candidate { draft, descriptors, removed, catalog, staleness })
    }

    fn into_plan(self) -> Plan {
        let Candidate { draft, descriptors, removed, catalog, staleness } = self;
        let Draft { source, request, objects, ids, links, mut notices, .. } = draft;

        let mut tables = Vec::new();
        let mut sequences = Vec::new();
        for (id, old) in objects.into_iter().filter(|_| !request.has(SCHEMA_ONLY)) {
            match (old, catalog.table(ids.object(id))) {
                (Descriptor::Table(old), Some(new)) if new.kind().has_storage() => {
                    let stale = staleness.tables.get(&new.id).cloned().unwrap_or_default();
                    for column in new.columns.iter().filter(|own| !own.is_virtual() && stale.columns.contains(&own.id))
                    {
                        notices.push(format!("recomputing column \"{}\" of table \"{}\"", column.name, new.name));
                    }
                    for name in &stale.kept {
                        notices.push(format!(
                            "keeping column \"{name}\" of table \"{}\": its function may read tables",
                            new.name
                        ));
                    }
                    tables.push(RestoredTable {
                        changes_locale: locale_of(source, old.schema_id) != locale_of(&catalog, new.schema_id),
                        old: Table::new(*old),
                        new: new.clone(),
                        stale_columns: stale.columns,
                        stale_checks: stale.checks,
                        needs_validation: staleness.needs_validation(&catalog, new),
                    });
                }
                (Descriptor::Sequence(_), _) => sequences.push((id, ids.object(id))),
                _ => {}
            }
        }
        Plan { descriptors, removed, catalog: Arc::new(catalog), tables, sequences, ids, links, staleness, notices }
    }
}

/// Gives the draft's objects their final form, and adds them to `catalog`.
fn translate(draft: &mut Draft<'_>, catalog: &mut Catalog) -> Result<Vec<Descriptor>, SqlError> {
    let mut objects = Vec::from_iter(draft.objects.values().cloned());
    objects.sort_by_key(creation_order);

    let mut descriptors = Vec::new();
    let precedence = precedence::Precedence::of(draft);
    for mut old in objects {
        if precedence.is_some() {
            precedence::Precedence::complete_scopes(draft.source, &mut old);
        }

        let old_id = old.id();
        let mut new = draft.ids.descriptor(old);
        reset_state(&mut new, draft.request);
        publications::keep_slots(draft.target, &mut new);
        privileges::adjust(draft, catalog, &mut new)?;
        if let Some(precedence) = &precedence {
            precedence.adjust(draft, catalog, &mut new);
        }
        placement::adjust(draft, catalog, &mut new)?;
        placement::report_lost_confinement(draft, catalog, old_id, &new);
        names::assign(draft, catalog, old_id, &mut new)?;
        catalog.insert(new.clone());
        descriptors.push(new);
    }

    // Tables hold copies of their types, and those may be existing ones.
    for new in &mut descriptors {
        if let Descriptor::Table(table) = new
            && let Some(locale) = locale_of(catalog, table.schema_id)
        {
            table.text_rules.folding = locale.folding;
        }
        sql_schema::summarize(new, catalog);
        catalog.insert(new.clone());
    }
    for table in descriptors.iter().filter_map(|new| catalog.table(new.id())) {
        crate::folding::check_bounds(catalog, table)?;
    }

    for role in privileges::roles_with_settings(draft) {
        catalog.insert(role.clone());
        descriptors.push(role);
    }
    Ok(descriptors)
}

/// The OIDs of everything that the restore could create. They do not depend on this cluster's catalog.
fn replaceable_ids(source: &Catalog, selection: &Selection) -> Vec<u32> {
    let mut objects = draft::selected_objects(source, selection);
    let mut relations = BTreeSet::new();
    for database in BTreeSet::from_iter(objects.iter().filter_map(|id| source.database_of(*id))) {
        objects.extend(draft::contents_of(source, database).filter(|id| !draft::is_relation(source, *id)));
        relations.extend(draft::contents_of(source, database).filter(|id| draft::is_without_rows(source, *id)));
    }

    // Views and sequences outside the selection come last, because nodes of version 5 number only the rest.
    let defined = |ids: &BTreeSet<u32>| {
        BTreeSet::from_iter(ids.iter().filter_map(|id| source.descriptor(*id)).flat_map(|object| object.defined_ids()))
    };
    defined(&objects).into_iter().chain(defined(&(&relations - &objects))).collect()
}

/// New OIDs keep the order of the old ones, so a type's three OIDs stay consecutive.
fn assign_ids(draft: &mut Draft<'_>, first_id: u32) {
    let selection = &draft.request.selection;
    let fresh = BTreeMap::from_iter(replaceable_ids(draft.source, selection).into_iter().zip(first_id + 1..));

    for object in draft.objects.values() {
        for id in object.defined_ids() {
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
        _ => 6,
    }
}

/// Removes the state that belongs to the cluster that was backed up.
fn reset_state(object: &mut Descriptor, request: &RestoreRequest) {
    // The slot has moved on since the backup, and the original subscription may still use it. Choosing a
    // publisher needs a privilege, so that is not taken from a file either.
    if let Descriptor::Subscription(subscription) = object {
        subscription.is_enabled = false;
        subscription.slot_name = None;
        subscription.connection.clear();
    }

    let Descriptor::Table(table) = object else { return };
    table.version = 1;
    table.lock = None;
    table.row_id_floor_ns = None;
    table.prune_comments();

    if let Some(view) = table.view.as_mut().filter(|view| view.is_materialized && request.has(SCHEMA_ONLY)) {
        view.is_populated = false;
    }
}
