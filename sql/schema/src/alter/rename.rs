//! New names and schemas of relations, new names of columns; and the views that read them.
//!
//! A view is kept as text. Its stars are written out, and each place that names what is renamed gets the new name, with the old one as
//! its alias where the query goes on to use that:
//!
//! ```text
//!   SELECT a FROM t WHERE a > 0   ── RENAME a TO b ─▶   SELECT t.b AS a FROM t WHERE t.b > 0
//!                                 ── RENAME TO u ───▶   SELECT a FROM public.u AS t WHERE a > 0
//! ```
//!
//! An alias cannot be schema-qualified, so it fails where the query has another relation named `t`. The qualifiers then
//! get the new name instead. The table's own policies are rewritten in the same way if they name its schema.
//!
//! Invariant: `view_keeps_its_meaning` (the new text is bound, and the change is refused unless each name leads where it led before).

use std::ops::Range;
use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::{Binder, Examined, Qualifier, Reference, normalize};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Descriptor, Privileges, SequenceDescriptor, Table, TableDescriptor, ViewDefinition};
use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};
use sql_parser::qualified_names;
use sqlparser::ast::Ident;

use crate::cluster::ClusterView;
use crate::context::Ddl;
use crate::dependents::refuse_if_in_condition;
use crate::kept::{draft, functions, renamed, verify_conditions};
use crate::names::exists_already;
use crate::schema::schema_named;
use crate::sequence::follow_new_name;
use crate::statistics::check_statistics_name;
use crate::user_type::check_no_type;

/// The object that a stored text belongs to.
#[derive(Clone, Copy)]
enum Owner<'a> {
    View(u32),
    Policy(&'a Arc<Table>),
}

/// How a query refers to a relation after it is renamed.
#[derive(Clone, Copy, PartialEq)]
enum Naming {
    OldNameAsAlias,
    NewName,
}

/// Bytes of a text, and their replacement.
type Edit = (Range<usize>, String);

pub(super) async fn rename_table(ddl: &mut Ddl<'_>, table: &Table, name: String) -> Result<Arc<Table>, SqlError> {
    let catalog = ddl.catalog();
    if catalog.relation(table.schema_id, &name).is_some() {
        return Err(exists_already(&name));
    }
    check_no_type(&catalog, table.schema_id, &name)?;
    if let Some(schema) = catalog.schema_by_id(table.schema_id).filter(|schema| !catalog.is_temporary(schema.id)) {
        ddl.roles().require(schema.securable(), Privileges::CREATE)?;
    }
    put_renamed(ddl, table, |table| table.name = name).await
}

/// Its indexes and the sequences of its columns go with it.
pub(super) async fn set_schema(ddl: &mut Ddl<'_>, table: &Arc<Table>, schema: &Ident) -> Result<Arc<Table>, SqlError> {
    let (catalog, schema_id) = (ddl.catalog(), new_schema(ddl, schema, table.schema_id)?);
    if schema_id == table.schema_id {
        return Ok(table.clone());
    }
    let mut names = table.primary_key().into_iter().chain(&table.indexes).map(|index| &index.name).chain([&table.name]);
    names.find(|name| catalog.relation(schema_id, name).is_some()).map_or(Ok(()), |name| Err(exists_already(name)))?;
    check_no_type(&catalog, schema_id, &table.name)?;
    table.statistics.iter().try_for_each(|object| check_statistics_name(ddl, schema_id, &object.name))?;
    for sequence in catalog.owned_sequences(table.id, None) {
        let moved = SequenceDescriptor { schema_id, ..SequenceDescriptor::clone(sequence) };
        follow_new_name(ddl, &moved).await?;
        ddl.put_descriptor(Descriptor::Sequence(moved)).await?;
    }
    let table = ddl.locked_table(table.id).await?;
    put_renamed(ddl, &table, |table| table.schema_id = schema_id).await
}

/// The OID of the schema into which something of another one is to move.
pub(crate) fn new_schema(ddl: &mut Ddl<'_>, name: &Ident, old: u32) -> Result<u32, SqlError> {
    let name = normalize(name);
    if name.starts_with("pg_temp") || ddl.catalog().is_temporary(old) {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "cannot move objects into or out of temporary schemas"));
    }
    let schema = schema_named(ddl, &name)?;
    ddl.roles().require(schema.securable(), Privileges::CREATE).map(|()| schema.id)
}

/// Writes a table that has a new name or schema, or a column of which has a new name.
pub(super) async fn put_renamed(
    ddl: &mut Ddl<'_>,
    table: &Table,
    rename: impl FnOnce(&mut TableDescriptor),
) -> Result<Arc<Table>, SqlError> {
    let reads = |view: &&Arc<Table>| view.view.as_ref().is_some_and(|query| query.dependency_on(table.id).is_some());
    let mut readers = Vec::new();
    for id in ddl.catalog().tables().filter(reads).map(|view| view.id).collect::<Vec<_>>() {
        let (view, context) = (ddl.locked_table(id).await?, ddl.context());
        let Some(old) = &view.view else { continue };
        let before = examined_as_stored(Owner::View(id), old, &context);
        readers.push((before.map_err(|cause| cannot_follow(&view, &cause))?, old.clone(), view.clone()));
    }
    refuse_if_in_condition(ddl, table)?;

    let policies = schema_qualified_policies(table, &ddl.context())?;
    let descriptor = renamed(table, &ddl.context(), rename)?;
    let mut new = ddl.put_table(descriptor).await?;
    if policies.iter().any(Option::is_some) {
        let descriptor = with_followed_policies(&policies, table, &new, &ddl.context(), &*ddl.node.cluster)?;
        new = ddl.put_table(descriptor).await?;
    }
    verify_conditions(&new, &ddl.context())?;
    for (before, kept, view) in readers {
        let followed =
            followed(Owner::View(view.id), &kept, &before, [table, &new], &ddl.context(), &*ddl.node.cluster)
                .map_err(|cause| cannot_follow(&view, &cause))?;
        ddl.put_table(TableDescriptor { view: Some(followed), ..view.descriptor().clone() }).await?;
    }
    Ok(new)
}

/// A string may name a relation, as in `nextval('s')`: so the text is only ever read under the view's own search path.
fn as_written(view: &ViewDefinition, context: &Context) -> Result<Context, SqlError> {
    Ok(Context { catalog: context.catalog.clone(), session: Arc::new(view.as_written(&context.session)?) })
}

/// Binds a stored definition, with its stars written out.
fn examined_as_stored(owner: Owner<'_>, stored: &ViewDefinition, context: &Context) -> Result<Examined, SqlError> {
    let context = as_written(stored, context)?;
    examined(owner, &context.shown_text(stored), stored, &context)
}

/// Binds another text for a definition. It must have exactly the same dependencies.
fn examined(owner: Owner<'_>, text: &str, kept: &ViewDefinition, context: &Context) -> Result<Examined, SqlError> {
    let uses = |view: &ViewDefinition| {
        let reads = view.reads.iter().map(|read| (read.table, read.columns.clone())).collect::<Vec<_>>();
        (reads, view.types.clone(), view.routines.clone())
    };
    let examined = match owner {
        Owner::View(id) => Binder::examine_view(functions(context), id, text)?,
        Owner::Policy(table) => Binder::examine_policy(functions(context), table, text)?,
    };
    if uses(&examined.definition) == uses(kept) { Ok(examined) } else { Err(leads_elsewhere()) }
}

/// A definition after a relation that it reads was renamed or moved.
fn followed(
    owner: Owner<'_>,
    kept: &ViewDefinition,
    before: &Examined,
    tables: [&Table; 2],
    context: &Context,
    cluster: &dyn ClusterView,
) -> Result<ViewDefinition, SqlError> {
    let rewritten = |naming| {
        let text = with_new_names(before, tables, naming, context).ok_or_else(leads_elsewhere)?;
        let after = examined(owner, &text, kept, &as_written(kept, context)?)?;
        if after.meaning == before.meaning { Ok(after) } else { Err(leads_elsewhere()) }
    };
    let after = rewritten(Naming::OldNameAsAlias).or_else(|_| rewritten(Naming::NewName))?;
    if after.has_same_named_tables {
        cluster.require(Feature::STORED_SAME_NAMED_TABLES)?;
    }

    let ViewDefinition { is_materialized, is_populated, .. } = *kept;
    Ok(ViewDefinition { is_materialized, is_populated, time_zone: kept.time_zone.clone(), ..after.definition })
}

fn with_new_names(view: &Examined, [old, new]: [&Table; 2], naming: Naming, context: &Context) -> Option<String> {
    let mut edits = if old.name == new.name && old.schema_id == new.schema_id {
        column_edits(view, old, new)?
    } else {
        let schema = &context.catalog.schema_by_id(new.schema_id)?.name;
        relation_edits(view, [old, new], schema, naming)
    };
    edits.sort_by_key(|(bytes, _)| std::cmp::Reverse(bytes.start));

    let mut text = view.definition.query.to_string();
    for (bytes, replacement) in edits {
        text.replace_range(bytes, &replacement);
    }
    Some(text)
}

fn column_edits(view: &Examined, old: &Table, new: &Table) -> Option<Vec<Edit>> {
    let mut edits = Vec::new();
    for Reference { bytes, column, gives_name, .. } in view.references.iter().filter(|place| place.table == old.id) {
        let Some((id, qualifier)) = column else { continue };
        let (was, is) = (&old.column_by_id(*id)?.name, &new.column_by_id(*id)?.name);

        if was != is {
            let alias = if *gives_name { format!(" AS {}", quote_identifier(was)) } else { String::new() };
            edits.push((bytes.clone(), format!("{qualifier}.{}{alias}", quote_identifier(is))));
        }
    }
    Some(edits)
}

fn relation_edits(view: &Examined, [old, new]: [&Table; 2], new_schema: &str, naming: Naming) -> Vec<Edit> {
    let full_name = format!("{}.{}", quote_identifier(new_schema), quote_identifier(&new.name));
    let alias = (naming == Naming::OldNameAsAlias && old.name != new.name).then(|| quote_identifier(&old.name));
    let mut edits = Vec::new();

    for place in view.references.iter().filter(|place| place.table == old.id && place.column.is_none()) {
        let item = match &alias {
            Some(alias) if place.gives_name => format!("{full_name} AS {alias}"),
            _ => full_name.clone(),
        };
        edits.push((place.bytes.clone(), item));
    }

    for Qualifier { bytes, has_schema, .. } in view.qualifiers.iter().filter(|place| place.table == old.id) {
        if *has_schema || naming == Naming::NewName {
            edits.push((bytes.clone(), alias.as_ref().unwrap_or(&full_name).clone()));
        }
    }
    edits
}

fn policy_conditions(table: &mut TableDescriptor) -> impl Iterator<Item = &mut ViewDefinition> {
    table.row_security.policies.iter_mut().flat_map(|policy| [&mut policy.using, &mut policy.check]).flatten()
}

/// One entry for each of [`policy_conditions`]: the bound condition if its text has `schema.table`, otherwise `None`.
fn schema_qualified_policies(table: &Table, context: &Context) -> Result<Vec<Option<Examined>>, SqlError> {
    let mut descriptor = table.descriptor().clone();
    let table = draft(&descriptor);

    let examine = |condition: &mut ViewDefinition| {
        let names_table = qualified_names(&condition.query).iter().any(|(_, [_, name])| normalize(name) == table.name);
        let examined = names_table.then(|| examined_as_stored(Owner::Policy(&table), condition, context));
        examined.transpose().map_err(|cause| policy_cannot_follow(&table, &cause))
    };
    policy_conditions(&mut descriptor).map(examine).collect()
}

/// The renamed table, with the conditions from [`schema_qualified_policies`] rewritten.
fn with_followed_policies(
    policies: &[Option<Examined>],
    old: &Table,
    new: &Arc<Table>,
    context: &Context,
    cluster: &dyn ClusterView,
) -> Result<TableDescriptor, SqlError> {
    let mut descriptor = new.descriptor().clone();
    for (condition, before) in policy_conditions(&mut descriptor).zip(policies) {
        if let Some(before) = before {
            *condition = followed(Owner::Policy(new), condition, before, [old, new], context, cluster)
                .map_err(|cause| policy_cannot_follow(old, &cause))?;
        }
    }
    Ok(descriptor)
}

fn policy_cannot_follow(table: &Table, cause: &SqlError) -> SqlError {
    SqlError::unsupported(format!("a rename that would change a policy on table \"{}\"", table.name))
        .detail(format!("In its condition: {}.", cause.message))
        .hint("Drop the policy, and create it again afterwards.")
}

fn leads_elsewhere() -> SqlError {
    SqlError::new(code::INVALID_OBJECT_DEFINITION, "one of its names would lead to something else")
}

fn cannot_follow(view: &Table, cause: &SqlError) -> SqlError {
    SqlError::unsupported(format!("a new name that the {} {} cannot follow", view.kind(), view.name))
        .detail(format!("In its query: {}.", cause.message))
        .hint("Drop that, and create it again afterwards.")
}
