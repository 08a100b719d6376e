//! Finds, identifies and describes objects.
//!
//! ```text
//!   names ─ by_name ─▶ ObjectId ◀──▶ ObjectAddress (a vertex of the dependency graph)
//!                         └─▶ identity, for programs; description, for messages
//! ```
//!
//! Built-in objects and the members of extensions are not in the graph. They are identified by their rows.

pub(crate) mod by_name;
mod description;
mod identity;
mod listed;

pub use description::describe_object;
pub use identity::{ObjectIdentity, identify};

use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::Context;
use sql_catalog::pg_catalog::context::{Relation, listed_columns, shown_indexes};
use sql_catalog::{NotNullConstraint, PublicationDescriptor, Table, TypeDescriptor};
use sql_error::SqlError;

use crate::object_id::{ObjectId, default_id};
use crate::rows::has_default;

impl ObjectId {
    /// The inverse of [`ObjectId::of`].
    fn address(self, context: &Context) -> Option<ObjectAddress> {
        let (catalog, ObjectId { class, id, column }) = (&context.catalog, self);
        let column_or_whole = if column == 0 { Part::Whole } else { Part::Column(column) };

        match class {
            "pg_class" => match (context.relation(id)?, column) {
                (Relation::Table(_), _) | (Relation::Sequence(_), 0) => Some(ObjectAddress::new(id, column_or_whole)),
                (Relation::Composite(ty), 1..) => Some(ObjectAddress::new(ty.id, column_or_whole)),
                (Relation::Index(table, _), 0) => Some(ObjectAddress::new(table.id, Part::Index(id))),
                _ => None,
            },
            "pg_type" => ObjectAddress::of_type(catalog.user_types().by_oid(id).filter(|ty| !ty.is_from_extension())?),
            "pg_rewrite" => Some(ObjectAddress::new(id, Part::Rule)),
            "pg_attrdef" | "pg_constraint" | "pg_trigger" | "pg_policy" | "pg_statistic_ext" | "pg_publication_rel" => {
                let of_table = context.tables().find_map(|table| Some((table.id, self.part_of(table)?)));
                let of_domain = || {
                    let mut domains = context.types().filter(|_| class == "pg_constraint");
                    Some((domains.find(|ty| domain_constraint_name(ty, id).is_some())?.id, Part::Constraint(id)))
                };
                of_table.or_else(of_domain).map(|(descriptor, part)| ObjectAddress::new(descriptor, part))
            }
            "pg_publication_namespace" => {
                let mut publications = catalog.all::<PublicationDescriptor>(context.session.database_id);
                let publication = publications.find(|own| own.schemas.iter().any(|member| member.id == id))?;
                Some(ObjectAddress::new(publication.id, Part::PublishedSchema(id)))
            }
            _ => catalog.header(id).filter(|own| own.kind.system_table == class).map(|_| ObjectAddress::whole(id)),
        }
    }

    fn part_of(self, table: &Table) -> Option<Part> {
        let id = self.id;
        match self.class {
            "pg_attrdef" => table
                .columns
                .iter()
                .filter(|column| column.is_nameable())
                .find(|column| default_id(table.id, column.id) == id)
                .filter(|column| has_default(column))
                .map(|column| Part::Default(column.id)),
            "pg_constraint" => constraint_name(table, id).map(|_| Part::Constraint(id)),
            "pg_trigger" => table.triggers.iter().any(|own| own.id == id).then_some(Part::Trigger(id)),
            "pg_policy" => table.row_security.policies.iter().any(|own| own.id == id).then_some(Part::Policy(id)),
            "pg_publication_rel" => {
                table.publications.iter().any(|own| own.id == id).then_some(Part::PublishedTable(id))
            }
            _ => table.statistics.iter().any(|own| own.id == id).then_some(Part::Statistics(id)),
        }
    }

    /// `pg_identify_object`. An object that does not exist has only a kind and an ID.
    pub(crate) fn identify(self, context: &Context) -> Result<ObjectIdentity, SqlError> {
        match self.address(context).and_then(|object| identify(context, object)) {
            Some(found) => Ok(found),
            None => listed::identify(context, self),
        }
    }

    /// `pg_describe_object`.
    pub(crate) fn describe(self, context: &Context) -> Result<Option<String>, SqlError> {
        match self.address(context).and_then(|object| describe_object(context, object)) {
            Some(found) => Ok(Some(found)),
            None => listed::describe(context, self),
        }
    }
}

/// The name of a table's constraint, which may be a NOT NULL constraint.
fn constraint_name(table: &Table, id: u32) -> Option<String> {
    if id < NotNullConstraint::FIRST_OID {
        return table.constraints().find(|own| own.0 == id).map(|own| own.1.to_owned());
    }
    table.not_null_name(table.columns.iter().find(|column| NotNullConstraint::oid(table.id, column.id) == id)?.id)
}

/// The same for a domain.
fn domain_constraint_name(ty: &TypeDescriptor, id: u32) -> Option<String> {
    let domain = ty.domain()?;
    if id == NotNullConstraint::oid(ty.id, 0) {
        return domain.not_null_constraint(&ty.name);
    }
    domain.checks.iter().find(|check| check.id == id).map(|check| check.name.clone())
}

/// The name of the publication of a table's membership.
fn publication_name<'a>(context: &'a Context, table: &Table, member_id: u32) -> Option<&'a str> {
    let member = table.publications.iter().find(|member| member.id == member_id)?;
    Some(context.catalog.header(member.publication_id)?.name)
}

/// The names of the schema and the publication of a schema's membership.
fn published_schema(context: &Context, publication_id: u32, member_id: u32) -> Option<(&str, &str)> {
    let publication = context.catalog.get::<PublicationDescriptor>(publication_id)?;
    let member = publication.schemas.iter().find(|member| member.id == member_id)?;
    Some((context.schema_name_of(member.schema_id)?, &publication.name))
}

/// The objects that a descriptor holds, itself first.
pub fn objects_of(context: &Context, id: u32) -> Vec<ObjectAddress> {
    let catalog = &context.catalog;
    let mut parts = vec![Part::Whole];
    if let Some(table) = catalog.table(id) {
        parts.extend([Part::RowType, Part::ArrayType]);
        parts.extend(table.kind().has_query().then_some(Part::Rule));
        parts.extend(listed_columns(context, table).map(|column| Part::Column(column.id)));
        parts.extend(
            listed_columns(context, table).filter(|own| has_default(own)).map(|column| Part::Default(column.id)),
        );
        parts.extend(table.constraints().map(|(id, ..)| Part::Constraint(id)));
        parts.extend(table.listed_not_nulls(context.version()).iter().map(|own| Part::Constraint(own.id)));
        parts.extend(shown_indexes(table).map(|index| Part::Index(index.id)));
        parts.extend(table.triggers.iter().map(|trigger| Part::Trigger(trigger.id)));
        parts.extend(table.row_security.policies.iter().map(|policy| Part::Policy(policy.id)));
        parts.extend(table.statistics.iter().map(|statistics| Part::Statistics(statistics.id)));
        parts.extend(table.publications.iter().map(|member| Part::PublishedTable(member.id)));
    } else if let Some(publication) = catalog.get::<PublicationDescriptor>(id) {
        parts.extend(publication.schemas.iter().map(|member| Part::PublishedSchema(member.id)));
    } else if let Some(ty) = catalog.type_by_id(id) {
        parts.push(Part::ArrayType);
        parts.extend(ty.numbered_attributes().map(|(id, _)| Part::Column(id)));
        parts.extend(ty.domain().iter().flat_map(|domain| &domain.checks).map(|check| Part::Constraint(check.id)));
    } else if catalog.descriptor(id).is_none() {
        parts.clear();
    }
    parts.into_iter().map(|part| ObjectAddress::new(id, part)).collect()
}
