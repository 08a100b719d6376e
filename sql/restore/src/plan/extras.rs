//! Lists the objects that restored tables should come with, but whose absence must not cost the user the rows.
//!
//! These are the objects that only routine bodies or values name, and those that DROP TABLE … CASCADE removes.

use std::collections::BTreeSet;

use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::{CastDescriptor, Catalog, Descriptor, ParameterMode, RoutineDescriptor};

use super::draft::{Draft, describe, is_relation, needs_of};
use super::matching::has_same_meaning;
use crate::request::{
    REHEARSAL, SCHEMA_ONLY, SKIP_FOREIGN_KEYS, SKIP_POLICIES, SKIP_ROUTINES, SKIP_SEQUENCES, SKIP_VIEWS,
};

/// Something to restore if possible, by its OIDs in the backup.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Extra {
    Object(u32),
    ForeignKey { table: u32, key: u32 },
    Policy { table: u32, policy: u32 },
}

#[derive(Default)]
pub(super) struct Extras {
    pub wanted: BTreeSet<Extra>,
    /// The name of each object that cannot be restored, and the reason.
    pub left_out: BTreeSet<(String, String)>,
}

impl Extra {
    pub fn describe(&self, source: &Catalog) -> String {
        let name = |table: u32, part: Part| describe_part(source, ObjectAddress::new(table, part));
        match self {
            Extra::Object(id) => name(*id, Part::Whole),
            Extra::ForeignKey { table, key } => name(*table, Part::Constraint(*key)),
            Extra::Policy { table, policy } => name(*table, Part::Policy(*policy)),
        }
    }
}

impl Extras {
    /// REQUIRES: the draft is complete without them.
    pub fn of(draft: &Draft<'_>) -> Extras {
        let mut extras = Extras::default();
        for (database_id, objects) in draft.tables_by_database() {
            extras.add_needed(draft, database_id, &objects);
            // The dependents of a copy belong to the original.
            if draft.request.new_name.is_none() && !draft.request.has(REHEARSAL) {
                extras.add_dependents(draft, database_id, &objects);
            }
        }
        extras
    }

    fn add_needed(&mut self, draft: &Draft<'_>, database_id: u32, objects: &[&Descriptor]) {
        let named = draft.named_by_values();
        // An existing object that was redefined has other needs, which are not the restore's concern.
        let follows = |id: u32| {
            let both = draft.source.descriptor(id).zip(draft.existing(id));
            both.is_none_or(|(old, new)| has_same_meaning(&draft.ids.descriptor(old), &new))
        };

        let needs = needs_of(draft.source, database_id);
        let of_restored = needs.of_objects(objects, named, &|id| draft.existing(id).is_none());
        for id in needs.of_objects(objects, named, &follows) {
            let is_there = draft.ids.objects.contains_key(&id) || draft.ids.namesakes.contains_key(&id);
            let is_publication = draft.source.get::<sql_catalog::PublicationDescriptor>(id).is_some();
            if is_there || is_publication || (draft.source.schema_by_id(id).is_some() && !named.contains(&id)) {
                continue;
            }

            let option = if draft.source.sequence(id).is_some() { SKIP_SEQUENCES } else { SKIP_VIEWS };
            if may_disturb(draft, id, of_restored.contains(&id)) {
                self.leave_out(draft, ObjectAddress::whole(id), "it could change the meaning of existing calls");
            } else if !is_relation(draft.source, id) || (draft.can_bring(id) && !draft.request.has(option)) {
                self.wanted.insert(Extra::Object(id));
            } else {
                self.leave_out(
                    draft,
                    ObjectAddress::whole(id),
                    "routines, triggers or values that name it will not find it",
                );
            }
        }
    }

    fn add_dependents(&mut self, draft: &Draft<'_>, database_id: u32, objects: &[&Descriptor]) {
        let source = draft.source;
        let general = general_obstacle(draft, database_id);
        let mut seen = BTreeSet::new();
        let mut pending = Vec::from_iter(objects.iter().map(|object| object.id()));
        pending.retain(|id| draft.selected.contains(id));

        while let Some(id) = pending.pop() {
            for dependent in source.edges_to(id).into_iter().map(|edge| edge.dependent) {
                let holder = dependent.descriptor;
                let is_view = source.table(holder).is_some_and(|table| table.kind().has_query());
                let is_whole = is_view || is_routine_or_cast(source, holder);
                let dependent = if is_whole { ObjectAddress::whole(holder) } else { dependent };
                if draft.selected.contains(&holder)
                    || follows_parent(draft, dependent)
                    || source.database_of(holder) != Some(database_id)
                    || !seen.insert(dependent)
                {
                    continue;
                }

                pending.extend(is_whole.then_some(holder));
                if draft.objects.contains_key(&holder) {
                    continue;
                }
                match (general.map(str::to_owned).or_else(|| obstacle(draft, dependent)), dependent.part) {
                    (Some(reason), _) => self.leave_out(draft, dependent, &reason),
                    (None, Part::Policy(policy)) => _ = self.wanted.insert(Extra::Policy { table: holder, policy }),
                    (None, Part::Constraint(key)) => _ = self.wanted.insert(Extra::ForeignKey { table: holder, key }),
                    (None, _) => _ = self.wanted.insert(Extra::Object(holder)),
                }
            }
        }
    }

    fn leave_out(&mut self, draft: &Draft<'_>, object: ObjectAddress, reason: &str) {
        if !self.wanted.contains(&Extra::Object(object.descriptor)) {
            self.left_out.insert((describe_part(draft.source, object), reason.to_owned()));
        }
    }
}

/// Whether a part of a partition returns with its parent's. It does not if the partition was detached since the backup.
fn follows_parent(draft: &Draft<'_>, part: ObjectAddress) -> bool {
    let source = draft.source;
    let existing = |part: ObjectAddress| draft.counterparts.get(&part.descriptor).map(|other| other.new.id);
    let mut owners = std::iter::successors(source.partition_owner(part), |owner| source.partition_owner(*owner));
    let Some(partition) = existing(part) else { return owners.next().is_some() };

    let parent_of = |id: &u32| draft.target.table(*id)?.parents.first().copied();
    let ancestors = Vec::from_iter(std::iter::successors(parent_of(&partition), parent_of));
    owners.filter_map(existing).any(|id| ancestors.contains(&id))
}

/// Whether a routine may have been replaced or dropped on purpose, so that its return would break other code.
/// `is_for_restored` is false if only routines that still exist lead to it.
fn may_disturb(draft: &Draft<'_>, id: u32, is_for_restored: bool) -> bool {
    if let Some(cast) = draft.source.get::<CastDescriptor>(id) {
        let types = [cast.source, cast.target].map(|ty| draft.ids.pg_type(ty).user_oid());
        return !is_for_restored && types.into_iter().flatten().all(|id| draft.target.type_by_id(id).is_some());
    }

    let Some(routine) = draft.source.routine(id) else { return false };
    let is_flexible = |routine: &RoutineDescriptor| {
        routine.inputs().any(|input| input.default.is_some() || input.mode == ParameterMode::Variadic)
    };
    let mut overloads = draft.target.overloads_of(&[draft.ids.object(routine.schema_id)], routine);
    overloads.retain(|other| draft.ids.objects.values().all(|id| *id != other.id));
    overloads.into_iter().any(|other| !is_for_restored || is_flexible(other) || is_flexible(routine))
}

fn is_routine_or_cast(catalog: &Catalog, id: u32) -> bool {
    catalog.routine(id).is_some() || catalog.get::<CastDescriptor>(id).is_some()
}

/// Why the tables of a database get none of their dependents back.
fn general_obstacle(draft: &Draft<'_>, database_id: u32) -> Option<&'static str> {
    let request = draft.request;
    let database = draft.source.database_by_id(database_id)?;
    if request.into_database.as_ref().is_some_and(|name| *name != database.name) {
        Some("the restore is into another database")
    } else if request.has(SCHEMA_ONLY) {
        Some("the option schema_only is set")
    } else {
        request.connections.is_none().then_some("the cluster's upgrade is not finalized")
    }
}

/// Why a dependent is not even tried.
fn obstacle(draft: &Draft<'_>, dependent: ObjectAddress) -> Option<String> {
    let holder = dependent.descriptor;
    let option = match (draft.source.table(holder), dependent.part) {
        (Some(table), Part::Constraint(id)) if table.foreign_keys.iter().any(|key| key.id == id) => SKIP_FOREIGN_KEYS,
        (Some(_), Part::Policy(_)) => SKIP_POLICIES,
        (_, Part::Whole) if draft.ids.objects.contains_key(&holder) => return Some("it exists".to_owned()),
        (Some(view), _) if view.is_plain_view() => SKIP_VIEWS,
        (None, _) if is_routine_or_cast(draft.source, holder) => SKIP_ROUTINES,
        _ => return Some("it depends on a restored relation, but was not selected".to_owned()),
    };

    if dependent.part != Part::Whole && !draft.counterparts.contains_key(&holder) {
        return Some("its table does not exist".to_owned());
    }
    if dependent.part == Part::Whole {
        let object = draft.source.descriptor(holder)?;
        let owner = draft.ids.roles.get(&object.header().owner?).copied().unwrap_or(draft.ids.unused);
        if !draft.roles(0).has(owner) {
            return Some("another role owns it".to_owned());
        }
        if !draft.ids.objects.contains_key(&object.schema_id()?) {
            return Some("its schema does not exist".to_owned());
        }
        if option == SKIP_VIEWS && !draft.can_bring(holder) {
            return Some("it reads a table that does not exist".to_owned());
        }
    }
    draft.request.has(option).then(|| format!("the option {option} is set"))
}

fn describe_part(source: &Catalog, object: ObjectAddress) -> String {
    if let Some(cast) = source.get::<CastDescriptor>(object.descriptor) {
        let [from, to] = [cast.source, cast.target]
            .map(|ty| source.type_by_id(ty.oid()).map_or_else(|| ty.to_string(), |own| own.name.clone()));
        return format!("the cast from {from} to {to}");
    }

    let whole = source.descriptor(object.descriptor).as_ref().map(describe).unwrap_or_default();
    let part = source.table(object.descriptor).and_then(|table| {
        Some(match object.part {
            Part::Column(id) => ("column", &table.column_by_id(id)?.name),
            Part::Default(id) => ("the expression for column", &table.column_by_id(id)?.name),
            Part::Index(id) => ("index", &table.indexes.iter().find(|own| own.id == id)?.name),
            Part::Trigger(id) => ("trigger", &table.triggers.iter().find(|own| own.id == id)?.name),
            Part::Policy(id) => ("policy", &table.row_security.policies.iter().find(|own| own.id == id)?.name),
            Part::Constraint(id) => match table.foreign_keys.iter().find(|own| own.id == id) {
                Some(key) => ("foreign key", &key.name),
                None => ("constraint", &table.checks.iter().find(|own| own.id == id)?.name),
            },
            _ => return None,
        })
    });
    part.map_or_else(|| whole.clone(), |(kind, name)| format!("{kind} \"{name}\" of {whole}"))
}
