//! Drops objects together with their dependents. Every kind of DROP ends here.
//!
//! ```text
//!   search the graph ─▶ refuse, unless CASCADE ─▶ lock the affected tables ─▶ report ─▶ remove
//! ```
//!
//! Knows nothing of privileges. Callers check them on the targets; as in PostgreSQL, CASCADE needs none on dependents.

use std::collections::{BTreeMap, BTreeSet};

use kv_types::version::Feature;
use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{DatabaseDescriptor, Descriptor, DropPlan, PublicationDescriptor, TablePart, TypeDefinition};
use sql_error::{SqlError, code};
use sql_pg_catalog::describe_object;
use sql_types::PgType;

use crate::change::put_with_row_work;
use crate::change::type_change::{Alteration, storing_column};
use crate::context::Ddl;
use crate::objects::row_id::set_row_id_key;

/// Maximum number of dependents listed in a message, as in PostgreSQL.
const LISTED_MAX: usize = 100;

/// Drops `targets`, which may depend on each other. Any table may have changed afterwards.
///
/// # Errors
/// 2BP01 if a target is an internal part of another object, or if others depend on it and `cascade` is off.
pub(crate) async fn drop_objects(ddl: &mut Ddl<'_>, targets: &[ObjectAddress], cascade: bool) -> Result<(), SqlError> {
    let plan = locked_plan(ddl, targets, cascade).await?;
    report_cascades(ddl, &plan);
    ddl.record.drop_targets.extend(targets);
    ddl.record.cascaded.extend(plan.cascades.iter().map(|(object, _)| *object));
    Box::pin(remove(ddl, &plan)).await
}

/// [`drop_objects`] for whole descriptors.
pub(crate) async fn drop_descriptors(ddl: &mut Ddl<'_>, ids: &[u32], cascade: bool) -> Result<(), SqlError> {
    let targets: Vec<_> = ids.iter().copied().map(ObjectAddress::whole).collect();
    drop_objects(ddl, &targets, cascade).await
}

/// Drops a descriptor, if it still exists, with CASCADE and without a notice.
pub(crate) async fn drop_silently(ddl: &mut Ddl<'_>, id: u32) -> Result<(), SqlError> {
    let plan = locked_plan(ddl, &[ObjectAddress::whole(id)], true).await?;
    Box::pin(remove(ddl, &plan)).await
}

/// An object's kind and name, for a message.
pub(crate) fn describe(context: &Context, object: ObjectAddress) -> String {
    describe_object(context, object).unwrap_or_else(|| format!("object {}", object.oid()))
}

async fn locked_plan(ddl: &mut Ddl<'_>, targets: &[ObjectAddress], cascade: bool) -> Result<DropPlan, SqlError> {
    let context = ddl.context();
    refuse_internal_parts(&context, targets)?;

    let plan = DropPlan::new(&context.catalog, targets);
    crate::objects::region_type::check_drop(&context.catalog, &plan)?;
    if !cascade && !plan.cascades.is_empty() {
        return Err(still_needed(&context, targets, &plan));
    }

    // Dropping a partition changes where its parent routes rows.
    let dropped = plan.parts.iter().filter(|(_, parts)| parts.contains(&Part::Whole));
    let parents = dropped.filter_map(|(id, _)| Some(context.catalog.partition_parent(context.catalog.table(*id)?)?.id));
    let ids = Vec::from_iter(BTreeSet::from_iter(plan.parts.keys().copied().chain(parents)));
    ddl.lock_tables(&ids, ddl.lock_mode).await?;
    Ok(plan)
}

fn refuse_internal_parts(context: &Context, targets: &[ObjectAddress]) -> Result<(), SqlError> {
    for target in targets {
        if let Some(owner) =
            context.catalog.partition_owner(*target).or_else(|| context.catalog.internal_owner(*target))
            && !targets.iter().any(|other| other.contains(owner))
        {
            let [target, owner] = [*target, owner].map(|object| describe(context, object));
            let message = format!("cannot drop {target} because {owner} requires it");
            let hint = format!("You can drop {owner} instead.");
            return Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message).hint(hint));
        }
    }
    Ok(())
}

fn still_needed(context: &Context, targets: &[ObjectAddress], plan: &DropPlan) -> SqlError {
    let message = match targets {
        [only] => format!("cannot drop {} because other objects depend on it", describe(context, *only)),
        _ => "cannot drop desired object(s) because other objects depend on them".to_owned(),
    };
    let lines = plan.cascades.iter().map(|(dependent, referenced)| {
        format!("{} depends on {}", describe(context, *dependent), describe(context, *referenced))
    });

    SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message)
        .detail(listed(lines))
        .hint("Use DROP ... CASCADE to drop the dependent objects too.")
}

fn report_cascades(ddl: &mut Ddl<'_>, plan: &DropPlan) {
    let context = ddl.context();
    let list =
        listed(plan.cascades.iter().map(|(object, _)| format!("drop cascades to {}", describe(&context, *object))));

    match plan.cascades.len() {
        0 => {}
        1 => ddl.notice(list),
        count => {
            ddl.host.notice(SqlError::new("00000", format!("drop cascades to {count} other objects")).detail(list))
        }
    }
}

fn listed(lines: impl ExactSizeIterator<Item = String>) -> String {
    let rest = match lines.len().saturating_sub(LISTED_MAX) {
        0 => None,
        1 => Some("and 1 other object".to_owned()),
        count => Some(format!("and {count} other objects")),
    };
    lines.take(LISTED_MAX).chain(rest).collect::<Vec<_>>().join("\n")
}

/// Tables go first: a type changes together with the tables that still use it, whose definitions must bind by then.
async fn remove(ddl: &mut Ddl<'_>, plan: &DropPlan) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let (whole, partial): (BTreeMap<_, _>, BTreeMap<_, _>) =
        plan.parts.iter().map(|(id, parts)| (*id, parts)).partition(|(_, parts)| parts.contains(&Part::Whole));
    let (relations, others): (Vec<u32>, Vec<u32>) = whole.keys().partition(|id| catalog.table(**id).is_some());

    for (id, parts) in &partial {
        if catalog.table(*id).is_some() {
            remove_table_parts(ddl, *id, parts, plan).await?;
        }
    }
    for id in relations {
        delete(ddl, id).await?;
    }

    for (id, parts) in &partial {
        if let Some(ty) = catalog.type_by_id(*id) {
            remove_type_parts(ddl, ty.pg_type(), parts).await?;
        } else if let Some(publication) = catalog.get::<PublicationDescriptor>(*id) {
            let mut publication = PublicationDescriptor { version: publication.version + 1, ..publication.clone() };
            publication.schemas.retain(|member| !parts.contains(&Part::PublishedSchema(member.id)));
            ddl.put_descriptor(Descriptor::Publication(publication)).await?;
        }
    }
    for id in others {
        forget_default_privileges(ddl, id).await?;
        forget_member_privileges(ddl, id).await?;
        delete(ddl, id).await?;
    }
    Ok(())
}

/// Deletes a locked descriptor whatever depends on it. A table's rows are cleared after the commit.
pub(crate) async fn delete(ddl: &mut Ddl<'_>, id: u32) -> Result<(), SqlError> {
    if let Some(table) = ddl.table_by_id(id).filter(|table| table.kind().has_storage()) {
        table.all_indexes().for_each(|index| ddl.mark_stale(id, index.index_id));
    }
    ddl.delete_descriptor(id).await
}

/// The default privileges of a schema are stored with its database.
async fn forget_default_privileges(ddl: &mut Ddl<'_>, id: u32) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let database = catalog.schema_by_id(id).and_then(|schema| catalog.database_by_id(schema.database_id));
    let Some(mut database) = database.map(|database| DatabaseDescriptor::clone(database)) else { return Ok(()) };

    if database.default_privileges.extract_if(.., |entry| entry.schema_id == id).count() > 0 {
        ddl.put_descriptor(Descriptor::Database(database)).await?;
    }
    Ok(())
}

/// The privileges on an extension's functions, types and views are stored with its database too.
async fn forget_member_privileges(ddl: &mut Ddl<'_>, id: u32) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let Some(Descriptor::Extension(extension)) = catalog.descriptor(id) else { return Ok(()) };
    let database_id = catalog.schema_by_id(extension.schema_id).map_or(ddl.activity.database_id, |own| own.database_id);
    let Some(Descriptor::Database(mut database)) = catalog.descriptor(database_id) else { return Ok(()) };

    let name = Some(extension.name.as_str());
    if database.built_in_acls.0.extract_if(.., |(object, _)| object.extension() == name).count() > 0 {
        ddl.put_descriptor(Descriptor::Database(database)).await?;
    }
    Ok(())
}

async fn remove_table_parts(
    ddl: &mut Ddl<'_>,
    id: u32,
    parts: &BTreeSet<Part>,
    plan: &DropPlan,
) -> Result<(), SqlError> {
    let old = ddl.locked_table(id).await?;
    let mut table = old.descriptor().clone();

    for part in parts {
        match *part {
            Part::Column(id) => table.columns.retain(|column| column.id != id),
            Part::Default(id) => {
                if let Some(column) = table.columns.iter_mut().find(|column| column.id == id) {
                    column.default = None;
                    column.sequence_id.take_if(|sequence| plan.parts.contains_key(sequence));
                }
            }
            Part::Index(id) => ddl.remove_index(&mut table, id),
            Part::Constraint(id) => {
                table.checks.retain(|check| check.id != id);
                table.foreign_keys.retain(|key| key.id != id);
            }
            Part::Trigger(id) => table.remove_part(TablePart::Trigger(id)),
            Part::Policy(id) => table.remove_part(TablePart::Policy(id)),
            Part::Statistics(id) => table.statistics.retain(|statistics| statistics.id != id),
            Part::PublishedTable(id) => table.publications.retain(|member| member.id != id),
            Part::Whole | Part::Rule | Part::RowType | Part::ArrayType | Part::PublishedSchema(_) => {
                return Err(SqlError::internal("an internal part is dropped without its relation"));
            }
        }
    }

    if parts.contains(&Part::Index(old.primary.id)) {
        set_row_id_key(ddl, &mut table).await?;
        return put_with_row_work(ddl, &old, table).await;
    }
    ddl.put_table(table).await.map(drop)
}

async fn remove_type_parts(ddl: &mut Ddl<'_>, ty: PgType, parts: &BTreeSet<Part>) -> Result<(), SqlError> {
    let mut alteration = Alteration::begin(ddl, ty).await?;

    if let TypeDefinition::Domain(domain) = &mut alteration.ty.definition {
        domain.checks.retain(|check| !parts.contains(&Part::Constraint(check.id)));
        domain.default.take_if(|_| parts.contains(&Part::Default(0)));
    }
    for part in parts {
        let Some(position) = alteration.ty.numbered_attributes().position(|(id, _)| *part == Part::Column(id)) else {
            continue;
        };
        let is_stored = storing_column(&alteration.context.catalog, ty.oid()).is_some();
        if is_stored {
            ddl.node.cluster.require(Feature::ROW_TYPES).map_err(|gated| {
                gated.detail("Dropping an attribute of a type that a table stores needs the same format.")
            })?;
        }
        alteration.ty.remove_attribute(position, is_stored);
    }

    alteration.finish(ddl).await
}
