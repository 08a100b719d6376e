//! Satisfies the recorded dependencies of the restored objects.
//!
//! An object is reused if it exists, and restored otherwise, unless it has rows. A `skip_missing` option drops the parts
//! that depend on a relation outside the selection, even if that relation exists.

use std::collections::{BTreeMap, BTreeSet};

use sql_catalog::dependency::{Edge, Part};
use sql_catalog::{Descriptor, FIRST_USER_ID, TableDescriptor, TypeDefinition};
use sql_error::{SqlError, code};

use super::draft::{Draft, contents_of, describe, is_relation};
use crate::request::{
    SKIP_FOREIGN_KEYS, SKIP_POLICIES, SKIP_ROUTINES, SKIP_SEQUENCE_OWNERS, SKIP_SEQUENCES, SKIP_VIEWS, Selection,
};

/// Adds the objects that the selected ones need, and removes those that the options allow skipping. Returns the backup's
/// OIDs of the objects for which existing ones are used.
pub(super) fn complete(draft: &mut Draft<'_>) -> Result<BTreeSet<u32>, SqlError> {
    detach_orphans(draft);
    let reused = match draft.request.selection {
        Selection::Relations(_) => add_supporting_objects(draft)?,
        Selection::Cluster | Selection::Databases(_) => BTreeSet::new(),
    };
    while skip_unsatisfied(draft)? {}
    Ok(reused)
}

/// Makes ordinary tables of the partitions and children whose parents are not restored.
fn detach_orphans(draft: &mut Draft<'_>) {
    let restored = BTreeSet::from_iter(draft.objects.keys().copied());

    // As after DETACH PARTITION, the clones of the parent's triggers go, at all levels.
    let source = draft.source;
    let mut clones = BTreeSet::new();
    for table in restored.iter().filter_map(|id| source.table(*id)) {
        let is_orphan = table.parents.iter().any(|id| !restored.contains(id));
        for trigger in table.triggers.iter().filter(|trigger| is_orphan && trigger.parent.is_some()) {
            clones.extend(source.part_tree(table.id, trigger.id).into_iter().map(|(_, id)| id));
        }
    }

    for object in draft.objects.values_mut() {
        let Descriptor::Table(table) = object else { continue };
        table.triggers.retain(|trigger| !clones.contains(&trigger.id));
        for position in 0..table.columns.len() {
            let column = &table.columns[position];
            if source.has_inherited_identity(table, column)
                && column.sequence_id.is_some_and(|id| !restored.contains(&id))
            {
                (table.columns[position].identity, table.columns[position].sequence_id) = (None, None);
            }
        }
        let missing = Vec::from_iter(table.parents.iter().copied().filter(|id| !restored.contains(id)));
        if missing.is_empty() {
            continue;
        }

        missing.iter().for_each(|parent| draft.source.unlink(table, *parent));
        table.primary.parent = None;
        table.indexes.iter_mut().for_each(|index| index.parent = None);
        table.foreign_keys.iter_mut().for_each(|key| key.parent = None);
        draft
            .notices
            .push(format!("table \"{}\" is detached from its parent, which is not being restored", table.name));
    }
}

fn add_supporting_objects(draft: &mut Draft<'_>) -> Result<BTreeSet<u32>, SqlError> {
    let source = draft.source;

    // A `regtype` constant may name an array type, which has no descriptor of its own.
    let mut supporting = BTreeMap::new();
    for database in BTreeSet::from_iter(draft.objects.keys().filter_map(|id| source.database_of(*id))) {
        let others = contents_of(source, database).filter(|id| !is_relation(source, *id) || draft.can_bring(*id));
        for object in others.filter_map(|id| source.descriptor(id)) {
            supporting.extend(object.defined_ids().into_iter().map(|id| (id, object.id())));
        }
    }

    let mut reused = BTreeSet::new();
    let mut pending = Vec::from_iter(draft.objects.values().flat_map(|object| needed_by(draft, object)));
    while let Some(needed) = pending.pop() {
        let unseen = supporting.get(&needed).filter(|id| !reused.contains(*id) && !draft.objects.contains_key(*id));
        let Some(object) = unseen.and_then(|id| source.descriptor(*id)) else { continue };

        if draft.ids.objects.contains_key(&object.id()) {
            reused.insert(object.id());
            if let Descriptor::Type(ty) = &object {
                pending.extend(ty.parts());
            }
        } else {
            pending.extend(needed_by(draft, &object));
            if is_relation(source, object.id()) {
                draft.notices.push(format!("also restoring {}", describe(&object)));
            }
            draft.objects.insert(object.id(), object);
        }
    }

    for object in draft.objects.values_mut() {
        if let Descriptor::Sequence(sequence) = object
            && !draft.selected.contains(&sequence.id)
        {
            sequence.owned_by = None;
        }
    }

    // The dependencies of SQL text are unknown.
    if let Some(object) = draft.objects.values().find(|object| source.has_legacy_text(object.id())) {
        let message = format!("cannot restore {} without its database", describe(object));
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message)
            .detail("It was backed up before its definitions were migrated from an earlier release.")
            .hint("Use RESTORE DATABASE."));
    }
    Ok(reused)
}

fn needed_by(draft: &Draft<'_>, object: &Descriptor) -> Vec<u32> {
    let edges = object.edges().into_iter().filter(|edge| !is_cut(draft, object, edge));
    let mut needed = Vec::from_iter(edges.map(|edge| draft.source.provider(object.id(), edge.referenced.descriptor)));

    // A row type that a column stores consists of further types.
    if let Descriptor::Table(table) = object {
        needed.extend(draft.source.with_dependencies(table.columns.iter().filter_map(|column| column.ty.user_oid())));
    }
    if let Descriptor::Type(ty) = object {
        needed.extend(ty.pg_type().multirange().map(sql_types::PgType::oid));
    }
    needed
}

/// Whether a dependency on a relation outside the selection counts as missing, whether or not that relation exists.
fn is_cut(draft: &Draft<'_>, object: &Descriptor, edge: &Edge) -> bool {
    let id = edge.referenced.descriptor;
    let is_other = id != object.id() && (is_relation(draft.source, id) || draft.counterparts.contains_key(&id));
    is_other
        && !draft.selected.contains(&id)
        && remove(&mut object.clone(), edge.dependent.part, false)
            .is_some_and(|skip| skip.option == SKIP_SEQUENCE_OWNERS || draft.request.has(skip.option))
}

/// Skips the objects and parts that lack a dependency. Returns whether there were any, since others may depend on them.
fn skip_unsatisfied(draft: &mut Draft<'_>) -> Result<bool, SqlError> {
    let restored = BTreeSet::from_iter(draft.objects.values().flat_map(Descriptor::defined_ids));
    let is_missing = |edge: &Edge| {
        let id = edge.referenced.descriptor;
        id >= FIRST_USER_ID && !restored.contains(&id) && !draft.ids.objects.contains_key(&id)
    };
    let broken =
        Vec::from_iter(draft.objects.values().filter_map(|object| {
            object.edges().into_iter().find(|edge| is_missing(edge) || is_cut(draft, object, edge))
        }));

    for Edge { dependent, referenced, .. } in &broken {
        let Some(mut object) = draft.objects.remove(&dependent.descriptor) else { continue };
        let name = describe(&object);
        let missing = match draft.source.descriptor(referenced.descriptor) {
            Some(missing) => format!("{}, which is not being restored", describe(&missing)),
            None => format!("an object that is not in the backup (OID {})", referenced.descriptor),
        };
        let lacks_routine = draft.source.routine(referenced.descriptor).is_some();
        let refusal = |what: &str| {
            SqlError::new(code::UNDEFINED_OBJECT, format!("cannot restore {what}: it depends on {missing}"))
        };

        let Some(Skip { part, option }) = remove(&mut object, dependent.part, lacks_routine) else {
            return Err(refusal(&name).hint("Restore them together."));
        };
        let what = part.as_ref().map_or(name.clone(), |part| format!("{part} of {name}"));
        // A whole database lacks only temporary objects, whose dependents would have ended with their session too.
        if matches!(draft.request.selection, Selection::Relations(_)) && !draft.request.has(option) {
            return Err(refusal(&what).hint(format!("Restore them together, or use the option {option}.")));
        }

        draft.notices.push(format!("skipping {what}"));
        draft.objects.extend(part.map(|_| (object.id(), object)));
    }
    Ok(!broken.is_empty())
}

/// A way to do without a dependency.
struct Skip {
    /// The part that was removed; `None` if the whole object must go.
    part: Option<String>,
    /// The option that allows it.
    option: &'static str,
}

/// Removes a part that lacks a dependency. `None` if that would lose data.
fn remove(object: &mut Descriptor, part: Part, lacks_routine: bool) -> Option<Skip> {
    let of_expression = if lacks_routine { SKIP_ROUTINES } else { SKIP_SEQUENCES };
    let (part, option) = match object {
        Descriptor::Table(view) if view.kind().has_query() && matches!(part, Part::Rule | Part::Column(_)) => {
            return Some(Skip { part: None, option: SKIP_VIEWS });
        }
        Descriptor::Routine(_) | Descriptor::Cast(_) => return Some(Skip { part: None, option: SKIP_ROUTINES }),
        Descriptor::Table(table) => remove_table_part(table, part, of_expression)?,
        Descriptor::Sequence(sequence) => {
            sequence.owned_by.take()?;
            ("the OWNED BY clause".to_owned(), SKIP_SEQUENCE_OWNERS)
        }
        Descriptor::Type(ty) => {
            let TypeDefinition::Domain(domain) = &mut ty.definition else { return None };
            let name = match part {
                Part::Default(_) => domain.default.take().map(|_| "the default".to_owned())?,
                Part::Constraint(id) => {
                    format!("constraint \"{}\"", take(&mut domain.checks, |check| check.id == id)?.name)
                }
                _ => return None,
            };
            (name, of_expression)
        }
        _ => return None,
    };
    Some(Skip { part: Some(part), option })
}

fn remove_table_part(
    table: &mut TableDescriptor,
    part: Part,
    of_expression: &'static str,
) -> Option<(String, &'static str)> {
    Some(match part {
        Part::Constraint(id) => match take(&mut table.foreign_keys, |key| key.id == id) {
            Some(key) => (format!("foreign key \"{}\"", key.name), SKIP_FOREIGN_KEYS),
            None => {
                (format!("constraint \"{}\"", take(&mut table.checks, |check| check.id == id)?.name), of_expression)
            }
        },
        Part::Default(id) => {
            let column = table.columns.iter_mut().find(|column| column.id == id)?;
            column.default.take().or_else(|| column.generated.take())?;
            column.sequence_id = None;
            column.is_computed_on_read = false;
            (format!("the expression for column \"{}\"", column.name), of_expression)
        }
        Part::Index(id) => {
            let index = take(&mut table.indexes, |index| index.id == id)?;
            table.columns.retain(|column| !column.is_virtual() || !index.needs_column(column.id));
            (format!("index \"{}\"", index.name), of_expression)
        }
        Part::Trigger(id) => {
            (format!("trigger \"{}\"", take(&mut table.triggers, |trigger| trigger.id == id)?.name), SKIP_ROUTINES)
        }
        Part::Statistics(id) => {
            let object = take(&mut table.statistics, |object| object.id == id)?;
            (format!("statistics object \"{}\"", object.name), of_expression)
        }
        Part::Policy(id) => {
            let policy = take(&mut table.row_security.policies, |policy| policy.id == id)?;
            if policy.is_permissive {
                return Some((format!("policy \"{}\"", policy.name), SKIP_POLICIES));
            }
            // The other policies alone would show more rows than before.
            table.row_security.policies.clear();
            (format!("restrictive policy \"{}\" and all other policies", policy.name), SKIP_POLICIES)
        }
        _ => return None,
    })
}

fn take<T>(items: &mut Vec<T>, is_wanted: impl Fn(&T) -> bool) -> Option<T> {
    items.iter().position(is_wanted).map(|position| items.remove(position))
}
