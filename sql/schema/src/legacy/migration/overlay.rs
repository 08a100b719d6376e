//! Shows resolved definitions to one DDL statement, and stores its results in the form of the cluster version.

use std::collections::BTreeSet;
use std::sync::Arc;

use kv_types::version::Feature;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Catalog, Descriptor};
use sql_error::SqlError;
use sql_parser::{AccessStatement, ObjectStatement, StatementKind, TableElement, TableStatement};
use sql_pg_catalog::legacy;

use super::text;
use crate::context::Ddl;
use crate::state::DdlState;

/// Other sessions share the thread, so resolving pauses after this many descriptors.
const DESCRIPTORS_PER_YIELD: usize = 8;

/// The catalog before a statement, in both forms.
pub(crate) struct Overlay {
    stored: Arc<Catalog>,
    resolved: Arc<Catalog>,
}

impl Overlay {
    /// Resolves legacy text in the transaction's catalog. Returns `None` once the database is migrated.
    pub async fn begin(ddl: &mut Ddl<'_>, statement: &StatementKind) -> Result<Option<Overlay>, SqlError> {
        ddl.host.begin().await?;
        let stored = ddl.catalog();

        // Domains are always resolved, because new tables copy them.
        let needs_all = uses_existing_definitions(statement);
        let ids = stored.legacy_descriptors_of(ddl.activity.database_id);
        let ids = Vec::from_iter(ids.filter(|id| needs_all || stored.type_by_id(*id).is_some()));

        let mut resolved = stored.clone();
        for chunk in ids.chunks(DESCRIPTORS_PER_YIELD) {
            let context = Context { catalog: resolved, session: ddl.view() };
            resolved = legacy::with_resolved(&context, chunk.to_vec()).catalog;
            tokio::task::yield_now().await;
        }

        if !Arc::ptr_eq(&stored, &resolved) {
            let (locker, state) = ddl.host.locker();
            state.get_or_insert_with(|| DdlState::new(locker.pin.writer())).writer.catalog = resolved.clone();
        } else if ddl.node.cluster.require(Feature::RESOLVED_DEFINITIONS).is_ok() {
            return Ok(None);
        }
        Ok(Some(Overlay { stored, resolved }))
    }

    /// Stores the descriptors that the statement wrote or whose text it outdated, and puts the others back.
    ///
    /// # Errors
    /// 0A000 for a definition that needs cluster version 5, and the errors of locking a dependent object.
    pub async fn finish(self, ddl: &mut Ddl<'_>) -> Result<(), SqlError> {
        let context = ddl.context();
        let written = self.resolved.changed_objects(&context.catalog);
        let affected = self.affected_by(&written, &context.catalog);

        for id in &self.stored.changed_objects(&self.resolved) - &written {
            tokio::task::yield_now().await;
            let Some(stored) = self.stored.descriptor(id) else { continue };
            let is_unaffected = affected.as_ref().is_some_and(|affected| !affected.contains(&id));
            if is_unaffected || self.with_valid_text(&context, id).as_ref() == Some(&stored) {
                Arc::make_mut(&mut ddl.state()?.writer.catalog).insert(stored);
            } else if let Some(resolved) = ddl.descriptor_to_change(id).await? {
                ddl.put_descriptor(resolved).await?;
                self.store_as_text(ddl, id).await?;
            }
        }

        for id in written {
            self.store_as_text(ddl, id).await?;
        }
        Ok(())
    }

    /// The descriptors whose text may mean something else after the statement; `None` for all. Text can name types, schemas
    /// and relations without depending on them directly, as in an array literal.
    fn affected_by(&self, written: &BTreeSet<u32>, after: &Catalog) -> Option<BTreeSet<u32>> {
        let mut affected = BTreeSet::new();
        for &id in written {
            match (self.resolved.descriptor(id), after.descriptor(id)) {
                (Some(Descriptor::Table(old)), Some(Descriptor::Table(new)))
                    if old.name == new.name && old.schema_id == new.schema_id =>
                {
                    affected.extend(self.resolved.referrers(id))
                }
                (_, None) | (None, Some(Descriptor::Table(_) | Descriptor::Sequence(_))) => {}
                _ => return None,
            }
        }
        Some(affected)
    }

    /// A descriptor after the statement, with its former text wherever that still has the same meaning.
    fn with_valid_text(&self, context: &Context, id: u32) -> Option<Descriptor> {
        let mut descriptor = context.catalog.descriptor(id)?;
        if let Some((stored, resolved)) = self.stored.descriptor(id).zip(self.resolved.descriptor(id)) {
            text::restore(context, &mut descriptor, stored, resolved);
        }
        Some(descriptor)
    }

    async fn store_as_text(&self, ddl: &mut Ddl<'_>, id: u32) -> Result<(), SqlError> {
        let Err(gate) = ddl.node.cluster.require(Feature::RESOLVED_DEFINITIONS) else { return Ok(()) };
        let context = ddl.context();
        let has_trees = |catalog: &Catalog| catalog.descriptor(id).is_some_and(|descriptor| descriptor.has_trees());

        // A stored tree comes from a node whose gate opened earlier.
        if has_trees(&self.stored) || !has_trees(&context.catalog) {
            return Ok(());
        }

        let Some(mut descriptor) = self.with_valid_text(&context, id) else { return Ok(()) };
        text::print(&context, &mut descriptor)
            .map_err(|cause| gate.detail(format!("As text, it would fail with: {}.", cause.message)))?;

        let transaction = ddl.host.transaction();
        ddl.state()?.writer.put(&transaction, descriptor).await
    }
}

/// Resolving takes time in proportion to the database's definitions, so frequent statements that neither read nor affect
/// existing ones skip it.
fn uses_existing_definitions(statement: &StatementKind) -> bool {
    match statement {
        StatementKind::Table(table) => match &**table {
            TableStatement::Create { elements, base, .. } => {
                base.is_some() || elements.iter().any(|element| matches!(element, TableElement::Like(..)))
            }
            TableStatement::CreateView { or_replace, .. } => *or_replace,
            TableStatement::CreateAs { .. }
            | TableStatement::CreateMaterialized { .. }
            | TableStatement::CreateSequence(_)
            | TableStatement::Refresh { .. } => false,
            _ => true,
        },
        StatementKind::Object(object) => match &**object {
            ObjectStatement::Comment { .. } => false,
            ObjectStatement::Access(access) => {
                matches!(access, AccessStatement::DropOwned { .. } | AccessStatement::Policy(_))
            }
            _ => true,
        },
        StatementKind::Sql(sqlparser::ast::Statement::Truncate(_)) => false,
        _ => true,
    }
}
