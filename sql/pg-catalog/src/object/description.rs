//! Describes objects of the dependency graph as PostgreSQL's messages do.

use std::sync::Arc;

use sql_catalog::definition::FieldOwner;
use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::Context;
use sql_catalog::pg_catalog::context::Relation;
use sql_catalog::{CastDescriptor, OperatorGroup, Table, TypeDescriptor};
use sql_context::names::quote_identifier;

use super::{constraint_name, domain_constraint_name, publication_name, published_schema};

/// An object's kind and name, such as `column a of table t`. `None` if it does not exist.
pub fn describe_object(context: &Context, object: ObjectAddress) -> Option<String> {
    let (catalog, id) = (&context.catalog, object.descriptor);

    if let Some(table) = catalog.table(id) {
        table_part(context, table, object.part)
    } else if let Some(ty) = catalog.type_by_id(id) {
        type_part(context, ty, object.part)
    } else if let Part::PublishedSchema(member) = object.part {
        let (schema, publication) = published_schema(context, id, member)?;
        Some(format!("publication of schema {schema} in publication {publication}"))
    } else if let Some(cast) = catalog.get::<CastDescriptor>(id) {
        Some(format!("cast from {} to {}", context.type_name(cast.source, -1), context.type_name(cast.target, -1)))
    } else if let Some(group) = catalog.get::<OperatorGroup>(id) {
        let name = match context.is_operator_group_visible(group) {
            true => quote_identifier(&group.name),
            false => context.name_in_schema(group.schema_id, &group.name),
        };
        let kind = OperatorGroup::kind(group.class.is_some()).word;
        Some(format!("{kind} {name} for access method {}", group.method.name()))
    } else if let Some(routine) = catalog.routine(id) {
        let kind = if routine.operator.is_some() { "operator" } else { "function" };
        Some(format!("{kind} {}", context.routine_signature(routine)))
    } else if let Some(sequence) = catalog.sequence(id) {
        Some(format!("sequence {}", context.display_name(&Relation::Sequence(sequence.clone()))))
    } else {
        let object = catalog.header(id)?;
        let name = catalog.object(id).filter(|_| object.kind.word != "extension").and_then(|_| context.object_name(id));
        Some(format!("{} {}", object.kind.word, name.as_deref().unwrap_or(object.name)))
    }
}

fn table_part(context: &Context, table: &Arc<Table>, part: Part) -> Option<String> {
    let name = context.display_name(&Relation::Table(table.clone()));
    let whole = format!("{} {name}", table.kind());

    Some(match part {
        Part::Whole => whole,
        Part::RowType => format!("type {name}"),
        Part::ArrayType => format!("type {name}[]"),
        Part::Column(id) => format!("column {} of {whole}", table.column_by_id(id)?.name),
        Part::Default(id) => format!("default value for column {} of {whole}", table.column_by_id(id)?.name),
        Part::Rule => table.view.as_ref().map(|_| format!("rule _RETURN on {whole}"))?,
        Part::Index(id) => {
            let index = table.all_indexes().find(|index| index.id == id)?;
            format!("index {}", context.display_name(&Relation::Index(table.clone(), Box::new(index.clone()))))
        }
        Part::Constraint(id) => format!("constraint {} on {whole}", constraint_name(table, id)?),
        Part::Trigger(id) => format!("trigger {} on {whole}", table.triggers.iter().find(|own| own.id == id)?.name),
        Part::Policy(id) => {
            format!("policy {} on {whole}", table.row_security.policies.iter().find(|own| own.id == id)?.name)
        }
        Part::Statistics(id) => format!("statistics object {}", context.statistics_name(id)?),
        Part::PublishedTable(id) => {
            format!("publication of {whole} in publication {}", publication_name(context, table, id)?)
        }
        Part::PublishedSchema(_) => return None,
    })
}

fn type_part(context: &Context, ty: &TypeDescriptor, part: Part) -> Option<String> {
    let name = context.type_name(ty.pg_type(), -1);

    Some(match part {
        Part::Whole => format!("type {name}"),
        Part::Default(_) => format!("default value for type {name}"),
        Part::ArrayType => format!("type {name}[]"),
        Part::Column(id) => {
            let attributes = context.catalog.declared_fields(FieldOwner::Type(ty.id));
            format!("column {} of composite type {name}", attributes.iter().find(|own| own.0 == id)?.1)
        }
        Part::Constraint(id) => format!("constraint {}", domain_constraint_name(ty, id)?),
        _ => return None,
    })
}
