//! Looks up the comments set by COMMENT ON.

use super::Context;
use crate::{Extension, Table, TablePart};

/// The system table that has the object, its OID, the number of a column or 0, and the text.
type Comment<'c> = (&'static str, u32, u32, &'c str);

fn of_table(table: &Table) -> impl Iterator<Item = Comment<'_>> {
    table.comments.iter().map(|(part, text)| match *part {
        TablePart::Whole => ("pg_class", table.id, 0, &**text),
        TablePart::Column(id) => ("pg_class", table.id, id, &**text),
        TablePart::Index(id) => ("pg_class", id, 0, &**text),
        TablePart::Constraint(id) => ("pg_constraint", id, 0, &**text),
        TablePart::Trigger(id) => ("pg_trigger", id, 0, &**text),
        TablePart::Statistics(id) => ("pg_statistic_ext", id, 0, &**text),
        TablePart::Policy(id) => ("pg_policy", id, 0, &**text),
    })
}

/// The comments on objects of the session's database.
pub fn local(context: &Context) -> impl Iterator<Item = Comment<'_>> {
    let schemas = context.schemas().map(|schema| ("pg_namespace", schema.id, &schema.comment));
    let sequences = context.sequences().map(|sequence| ("pg_class", sequence.id, &sequence.comment));
    let others = schemas.chain(sequences).chain(context.types().map(|ty| ("pg_type", ty.id, &ty.comment)));
    let routines = context.routines().chain(context.user_operators());
    let others = others.chain(routines.map(|routine| (routine.system_table(), routine.id, &routine.comment)));
    let others = others.chain(context.objects().map(|one| (one.class().system_table(), one.id, &one.comment)));
    let others = others.chain(context.extensions().map(|extension| ("pg_extension", extension.id, &extension.comment)));
    let others = others.filter_map(|(class, id, text)| Some((class, id, 0, text.as_deref()?)));
    let others = others.chain([("pg_extension", Extension::PLPGSQL.1, 0, Extension::PLPGSQL.0.comment)]);
    others.chain(context.tables().flat_map(|table| of_table(table)))
}

/// The comments on databases and roles.
pub fn shared(context: &Context) -> impl Iterator<Item = Comment<'_>> {
    let databases = context.catalog.databases().map(|database| ("pg_database", database.id, &database.comment));
    let all = databases.chain(context.catalog.roles().map(|role| ("pg_authid", role.id, &role.comment)));
    all.filter_map(|(class, id, text)| Some((class, id, 0, text.as_deref()?)))
}

/// The comment on the object of an OID in a system table, or in any.
pub(super) fn comment_on<'c>(context: &'c Context, class: Option<&str>, id: u32) -> Option<&'c str> {
    let is_it = |found: &Comment<'_>| (found.0, found.1, found.2) == (class.unwrap_or(found.0), id, 0);
    let found = match context.catalog.table(id) {
        Some(table) => of_table(table).find(is_it),
        None => shared(context).chain(local(context)).find(is_it),
    };
    found.map(|(.., text)| text)
}
