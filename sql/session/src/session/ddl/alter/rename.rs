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
            let before = Binder::examine_view(functions(&context), id, &context.shown_text(old)).ok();
            readers.push((
                before.filter(|before| uses_the_same(&before.definition, old)).ok_or_else(|| cannot_follow(&view))?,
                view.clone(),
            ));
        }
        self.refuse_if_in_condition(table)?;
        let descriptor = renamed(table, &self.context(), rename)?;
        let new = self.put_table(descriptor).await?;
        verify_conditions(&new, &self.context())?;
        for (before, view) in readers {
            let followed =
                followed(&view, &before, [table, &new], &self.context()).ok_or_else(|| cannot_follow(&view))?;
            self.put_table(TableDescriptor { view: Some(followed), ..view.descriptor().clone() }).await?;
        }
        Ok(new)
    }
}

fn uses_the_same(one: &ViewDefinition, other: &ViewDefinition) -> bool {
    let reads =
        |view: &ViewDefinition| view.reads.iter().map(|read| (read.table, read.columns.clone())).collect::<Vec<_>>();
    reads(one) == reads(other) && (&one.types, &one.routines) == (&other.types, &other.routines)
}

/// The definition of a view once a relation that it reads is another one; none if it would not mean the same.
fn followed(view: &Table, before: &Examined, [old, new]: [&Table; 2], context: &Context) -> Option<ViewDefinition> {
    let mut text = before.definition.query.clone();
    for Reference { bytes, column, gives_name, .. } in
        before.references.iter().rev().filter(|place| place.table == old.id)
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
    let (after, kept) = (Binder::examine_view(functions(context), view.id, &text).ok()?, view.view.as_ref()?);
    let ViewDefinition { is_materialized, is_populated, .. } = *kept;
    // A string may name a relation, as in nextval('s'), and where that leads is not compared: it needs the search path that it had.
    let strings_hold = after.definition.search_path == kept.search_path || !text.contains(['\'', '$']);
    let is_the_same = strings_hold && after.meaning == before.meaning && uses_the_same(&after.definition, kept);
    is_the_same.then(|| ViewDefinition {
        is_materialized,
        is_populated,
        time_zone: kept.time_zone.clone(),
        ..after.definition
    })
}

fn cannot_follow(view: &Table) -> SqlError {
    SqlError::unsupported(format!("a new name that the {} {} cannot follow", view.kind(), view.name))
        .hint("Drop that, and create it again afterwards.")
}
