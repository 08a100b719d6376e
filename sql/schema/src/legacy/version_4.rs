//! Keeps descriptors readable by nodes of release 0.2, while the cluster is at version 4.
//!
//! This can be deleted when the oldest supported cluster version is 5.

use kv_types::version::Feature;
use sql_catalog::definition::Reference;
use sql_catalog::sequence_counter::SequenceState;
use sql_catalog::{Catalog, Descriptor, Locale, RoutineDescriptor, SequenceDescriptor, TypeDefinition};
use sql_error::SqlError;
use sql_types::text_search::{ENGLISH_CONFIGURATION, SIMPLE_CONFIGURATION};
use sql_types::{Collation, KeyCollation, PgType};

use crate::cluster::ClusterView;
use crate::context::Ddl;

/// Older nodes would sort and index by bytes, and know only English.
const LANGUAGES: Feature = Feature::catalog_v5("storing a linguistic collation or a text search language");

/// Refuses the collations and languages that older nodes cannot handle.
pub(crate) fn check_languages(descriptor: &Descriptor, cluster: &dyn ClusterView) -> Result<(), SqlError> {
    cluster.require(LANGUAGES).or_else(|gated| if uses_languages(descriptor) { Err(gated) } else { Ok(()) })
}

fn uses_languages(descriptor: &Descriptor) -> bool {
    let is_new = |collation: Collation| matches!(collation, Collation::Other(_));
    let is_declared = match descriptor {
        Descriptor::Table(table) => {
            let mut keys = table.all_indexes().flat_map(|index| &index.columns).map(|part| part.collation);
            table.columns.iter().any(|column| is_new(column.collation))
                || keys.any(|key| key.collator.is_some() || key.declared.is_some_and(is_new))
        }
        Descriptor::Type(ty) => {
            ty.attributes().iter().any(|field| is_new(field.ty.collation))
                || ty.domain().is_some_and(|domain| is_new(domain.over.collation))
        }
        Descriptor::Database(database) => {
            database.locale.version().is_some() || !Locale::is_bytewise(&database.locale.ctype)
        }
        _ => false,
    };

    let trees = descriptor.stored_definitions().into_iter().filter_map(|definition| definition.resolved());
    is_declared
        || trees.flat_map(|tree| tree.references()).any(|used| match used {
            Reference::Collation(_) => true,
            Reference::Object(PgType::Regconfig, id) => ![SIMPLE_CONFIGURATION, ENGLISH_CONFIGURATION].contains(&id),
            _ => false,
        })
}

/// Removes the collations from a descriptor while older nodes may still read it. The previous release accepted and ignored
/// them, so the statement must not fail. Returns a warning if a declared one was removed.
pub(crate) fn remove_gated_collations(
    descriptor: &mut Descriptor,
    catalog: &Catalog,
    cluster: &dyn ClusterView,
) -> Option<SqlError> {
    let gated = cluster.require(Feature::STORED_COLLATIONS).err()?;
    // Another node's gate may have opened first, and its collations must be kept.
    if catalog.descriptor(descriptor.id()).is_some_and(|stored| {
        let mut plain = stored.clone();
        remove_collations(&mut plain);
        plain != stored
    }) {
        return None;
    }
    remove_collations(descriptor)
        .then(|| SqlError::new("01000", gated.message.clone()).detail("The default collation is used instead."))
}

/// Returns whether a declared collation or locale was removed.
fn remove_collations(descriptor: &mut Descriptor) -> bool {
    let mut is_lost = false;
    let mut remove = |collation: &mut Collation| is_lost |= !std::mem::take(collation).is_default();
    match descriptor {
        Descriptor::Table(table) => {
            for column in &mut table.columns {
                if column.is_virtual() {
                    column.collation = Collation::Default;
                }
                remove(&mut column.collation);
                column.applies_collations = false;
            }
            for part in table.indexes.iter_mut().chain([&mut table.primary]).flat_map(|index| &mut index.columns) {
                part.collation = KeyCollation::new(None, part.collation.collator);
            }
        }
        Descriptor::Type(ty) => match &mut ty.definition {
            TypeDefinition::Composite(fields) => fields.iter_mut().for_each(|field| remove(&mut field.ty.collation)),
            TypeDefinition::Domain(domain) => remove(&mut domain.over.collation),
            TypeDefinition::Enum(_) | TypeDefinition::Range(_) | TypeDefinition::Multirange(_) => {}
        },
        Descriptor::Database(database) => is_lost = !std::mem::take(&mut database.locale).is_default(),
        _ => {}
    }
    is_lost
}

/// Nodes of version 4 cannot evaluate a default that calls a user's function.
pub(crate) fn gate_defaults(ddl: &Ddl<'_>, routine: &RoutineDescriptor) -> Result<(), SqlError> {
    let trees = routine.parameters.iter().filter_map(|parameter| parameter.default.as_ref()?.resolved());
    if trees.flat_map(|tree| tree.references()).any(|reference| matches!(reference, Reference::Routine(_))) {
        ddl.node.cluster.require(Feature::catalog_v5("a user-defined function in the default of a parameter"))?;
    }
    Ok(())
}

/// Alters a sequence without handing its counter over, or fails with `gated`.
pub(crate) async fn alter_sequence(
    ddl: &mut Ddl<'_>,
    old: &SequenceDescriptor,
    mut new: SequenceDescriptor,
    state: SequenceState,
    gated: SqlError,
) -> Result<SequenceDescriptor, SqlError> {
    let can_stay = can_keep_counter(old, &new);
    if !state.is_called && (!can_stay || new.increment != old.increment) {
        new.restart(ddl.node.manager.allocate_id().await?, state.last_value);
    } else if !can_stay {
        return Err(gated);
    }
    Ok(new)
}

/// Whether an altered sequence can continue on its counter, as it must at cluster version 4.
fn can_keep_counter(old: &SequenceDescriptor, new: &SequenceDescriptor) -> bool {
    let step = old.counter().step;
    // The value of a cycling sequence depends on its bounds and its increment.
    let changes_cycle =
        old.cycle && (old.min, old.max, old.increment, true) != (new.min, new.max, new.increment, new.cycle);
    !changes_cycle && new.increment.checked_rem(step) == Some(0) && new.increment.signum() == step.signum()
}
