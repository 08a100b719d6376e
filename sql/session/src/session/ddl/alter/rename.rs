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
//! Invariant: `view_keeps_its_meaning` (the new text is bound, and the change is refused unless each name leads where it led before).

use std::sync::Arc;

use sql_bind::{Binder, Examined, Reference, normalize};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Descriptor, Privileges, SequenceDescriptor, Table, TableDescriptor, ViewDefinition};
use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};
use sqlparser::ast::Ident;

use super::super::exists_already;
use super::super::kept::{functions, renamed, verify_conditions};
use super::super::user_type::check_no_type;
use crate::session::Session;

impl Session {
    pub(super) async fn rename_table(&mut self, table: &Table, name: String) -> Result<Arc<Table>, SqlError> {
        let catalog = self.catalog();
        if catalog.relation(table.schema_id, &name).is_some() {
            return Err(exists_already(&name));
        }
        check_no_type(&catalog, table.schema_id, &name)?;
        if let Some(schema) = catalog.schema_by_id(table.schema_id).filter(|schema| !catalog.is_temporary(schema.id)) {
            self.roles().require(schema.securable(), Privileges::CREATE)?;
        }
        self.put_renamed(table, |table| table.name = name).await
    }

    /// Its indexes and the sequences of its columns go with it.
    pub(super) async fn set_schema(&mut self, table: &Arc<Table>, schema: &Ident) -> Result<Arc<Table>, SqlError> {
        let (catalog, schema_id) = (self.catalog(), self.new_schema(schema, table.schema_id)?);
        if schema_id == table.schema_id {
            return Ok(table.clone());
        }
        let mut names =
            table.primary_key().into_iter().chain(&table.indexes).map(|index| &index.name).chain([&table.name]);
        names
            .find(|name| catalog.relation(schema_id, name).is_some())
            .map_or(Ok(()), |name| Err(exists_already(name)))?;
        check_no_type(&catalog, schema_id, &table.name)?;
        table.statistics.iter().try_for_each(|object| self.check_statistics_name(schema_id, &object.name))?;
        for sequence in catalog.owned_sequences(table.id, None) {
            let moved = SequenceDescriptor { schema_id, ..SequenceDescriptor::clone(sequence) };
            self.follow_new_name(&moved).await?;
            self.put_descriptor(Descriptor::Sequence(moved)).await?;
        }
        let table = self.locked_table(table.id).await?;
        self.put_renamed(&table, |table| table.schema_id = schema_id).await
    }

    /// The OID of the schema into which something of another one is to move.
    pub(in crate::session::ddl) fn new_schema(&mut self, name: &Ident, old: u32) -> Result<u32, SqlError> {
        let name = normalize(name);
        if name.starts_with("pg_temp") || self.catalog().is_temporary(old) {
            return Err(SqlError::new(
                code::FEATURE_NOT_SUPPORTED,
                "cannot move objects into or out of temporary schemas",
            ));
        }
        let schema = self.schema_named(&name)?;
        self.roles().require(schema.securable(), Privileges::CREATE).map(|()| schema.id)
    }

    /// Writes a table that has a new name or schema, or a column of which has a new name.
    pub(super) async fn put_renamed(
        &mut self,
        table: &Table,
        rename: impl FnOnce(&mut TableDescriptor),
    ) -> Result<Arc<Table>, SqlError> {
        let reads =
            |view: &&Arc<Table>| view.view.as_ref().is_some_and(|query| query.dependency_on(table.id).is_some());
        let mut readers = Vec::new();
        for id in self.catalog().tables().filter(reads).map(|view| view.id).collect::<Vec<_>>() {
            let (view, context) = (self.locked_table(id).await?, self.context());
            let Some(old) = &view.view else { continue };
            let before =
                as_written(old, &context).and_then(|context| examined(id, &context.shown_text(old), old, &context));
            readers.push((before.map_err(|cause| cannot_follow(&view, &cause))?, old.clone(), view.clone()));
        }
        self.refuse_if_in_condition(table)?;
        let descriptor = renamed(table, &self.context(), rename)?;
        let new = self.put_table(descriptor).await?;
        verify_conditions(&new, &self.context())?;
        for (before, kept, view) in readers {
            let followed = followed(view.id, &kept, &before, [table, &new], &self.context())
                .map_err(|cause| cannot_follow(&view, &cause))?;
            self.put_table(TableDescriptor { view: Some(followed), ..view.descriptor().clone() }).await?;
        }
        Ok(new)
    }
}

/// A string may name a relation, as in `nextval('s')`: so the text is only ever read under the view's own search path.
fn as_written(view: &ViewDefinition, context: &Context) -> Result<Context, SqlError> {
    Ok(Context { catalog: context.catalog.clone(), session: Arc::new(view.as_written(&context.session)?) })
}

/// Binds another text for the view of this OID, which has to use all that the view does, and nothing else.
fn examined(id: u32, text: &str, kept: &ViewDefinition, context: &Context) -> Result<Examined, SqlError> {
    let uses = |view: &ViewDefinition| {
        let reads = view.reads.iter().map(|read| (read.table, read.columns.clone())).collect::<Vec<_>>();
        (reads, view.types.clone(), view.routines.clone())
    };
    let examined = Binder::examine_view(functions(context), id, text)?;
    if uses(&examined.definition) == uses(kept) { Ok(examined) } else { Err(leads_elsewhere()) }
}

/// The definition of the view of this OID once a relation that it reads is another one.
fn followed(
    id: u32,
    kept: &ViewDefinition,
    before: &Examined,
    tables: [&Table; 2],
    context: &Context,
) -> Result<ViewDefinition, SqlError> {
    let text = with_new_names(before, tables, context).ok_or_else(leads_elsewhere)?;
    let after = examined(id, &text, kept, &as_written(kept, context)?)?;
    if after.meaning != before.meaning {
        return Err(leads_elsewhere());
    }
    let ViewDefinition { is_materialized, is_populated, .. } = *kept;
    Ok(ViewDefinition { is_materialized, is_populated, time_zone: kept.time_zone.clone(), ..after.definition })
}

fn with_new_names(view: &Examined, [old, new]: [&Table; 2], context: &Context) -> Option<String> {
    let mut text = view.definition.query.clone();
    for Reference { bytes, column, gives_name, .. } in
        view.references.iter().rev().filter(|place| place.table == old.id)
    {
        let (was, is, qualifier) = match column {
            Some((id, item)) => (&old.column_by_id(*id)?.name, &new.column_by_id(*id)?.name, item),
            None => (&old.name, &new.name, &context.catalog.schema_by_id(new.schema_id)?.name),
        };
        if was != is || (column.is_none() && old.schema_id != new.schema_id) {
            let alias = if *gives_name && was != is { format!(" AS {}", quote_identifier(was)) } else { String::new() };
            text.replace_range(
                bytes.clone(),
                &format!("{}.{}{alias}", quote_identifier(qualifier), quote_identifier(is)),
            );
        }
    }
    Some(text)
}

fn leads_elsewhere() -> SqlError {
    SqlError::new(code::INVALID_OBJECT_DEFINITION, "one of its names would lead to something else")
}

fn cannot_follow(view: &Table, cause: &SqlError) -> SqlError {
    SqlError::unsupported(format!("a new name that the {} {} cannot follow", view.kind(), view.name))
        .detail(format!("In its query: {}.", cause.message))
        .hint("Drop that, and create it again afterwards.")
}
