//! Looks up the comments set by COMMENT ON.

use super::Context;
use crate::{Catalog, Extension, FIRST_USER_ID, NotNullConstraint, Table, TablePart, TypeDescriptor};

/// The system table that has the object, its OID, the number of a column or 0, and the text.
type Comment<'c> = (&'static str, u32, u32, &'c str);

fn of_table(table: &Table) -> impl Iterator<Item = Comment<'_>> {
    let of_not_nulls = table.columns.iter().filter_map(|column| {
        Some(("pg_constraint", NotNullConstraint::oid(table.id, column.id), 0, column.not_null.comment.as_deref()?))
    });
    let of_parts = table.comments.iter().map(|(part, text)| match *part {
        TablePart::Whole => ("pg_class", table.id, 0, &**text),
        TablePart::Column(id) => ("pg_class", table.id, id, &**text),
        TablePart::Index(id) => ("pg_class", id, 0, &**text),
        TablePart::Constraint(id) => ("pg_constraint", id, 0, &**text),
        TablePart::Trigger(id) => ("pg_trigger", id, 0, &**text),
        TablePart::Statistics(id) => ("pg_statistic_ext", id, 0, &**text),
        TablePart::Policy(id) => ("pg_policy", id, 0, &**text),
    });
    of_parts.chain(of_not_nulls)
}

fn of_type_parts(ty: &TypeDescriptor) -> impl Iterator<Item = Comment<'_>> {
    ty.part_comments.iter().map(|(part, text)| match *part {
        TablePart::Column(id) => ("pg_class", ty.relation_id(), id, &**text),
        TablePart::Constraint(id) => ("pg_constraint", id, 0, &**text),
        _ => ("pg_constraint", NotNullConstraint::oid(ty.id, 0), 0, &**text),
    })
}

/// The comments on an object and on its parts.
fn of_object(catalog: &Catalog, id: u32) -> Vec<Comment<'_>> {
    if let Some(table) = catalog.table(id) {
        return of_table(table).collect();
    }
    let own = catalog.header(id).and_then(|own| Some((own.kind.system_table, id, 0, own.comment?)));
    own.into_iter().chain(catalog.type_by_id(id).into_iter().flat_map(|ty| of_type_parts(ty))).collect()
}

/// The comment on an attribute of the composite type that has this row of `pg_class`.
pub(super) fn comment_on_attribute(context: &Context, relation: u32, number: u32) -> Option<&str> {
    let ty = context.composites().find(|ty| ty.relation_id() == relation)?;
    of_type_parts(ty).find(|(_, _, own, _)| *own == number).map(|(.., text)| text)
}

/// The comments on objects of the session's database.
pub fn local(context: &Context) -> impl Iterator<Item = Comment<'_>> {
    let own = context.object_ids().flat_map(|id| of_object(&context.catalog, id));
    own.chain([("pg_extension", Extension::PLPGSQL.1, 0, Extension::PLPGSQL.0.comment)])
}

/// The comments on databases and roles.
pub fn shared(context: &Context) -> impl Iterator<Item = Comment<'_>> {
    let catalog = &context.catalog;
    let ids = catalog.databases().map(|database| database.id).chain(catalog.roles().map(|role| role.id));
    ids.flat_map(|id| of_object(catalog, id))
}

/// The comment on the object of an OID in a system table, or in any.
pub(super) fn comment_on<'c>(context: &'c Context, class: Option<&str>, id: u32) -> Option<&'c str> {
    let is_it = |found: &Comment<'_>| (found.0, found.1, found.2) == (class.unwrap_or(found.0), id, 0);
    let catalog = &context.catalog;
    let is_local = catalog.database_of(id) == Some(context.session.database_id);
    let found = match (is_local && id >= FIRST_USER_ID) || catalog.table(id).is_some() {
        true => of_object(catalog, id).into_iter().find(is_it),
        false => shared(context).chain(local(context)).find(is_it),
    };
    found.map(|(.., text)| text)
}
