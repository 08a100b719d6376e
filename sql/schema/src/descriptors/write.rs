//! Writes descriptors, and records which indexes a transaction creates and drops.

use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::index_functions::{Reachable, frozen_scope, new_scope, settings_to_store};
use sql_catalog::{Descriptor, IndexDescriptor, IndexKeys, SubscriptionDescriptor, Table, TableDescriptor};
use sql_error::SqlError;
use sql_types::PgType;

use crate::access::grant;
use crate::access::role_limits;
use crate::change::row_type;
use crate::context::Ddl;
use crate::definitions;
use crate::definitions::text_search_objects;
use crate::legacy::{version_4, version_5};
use crate::not_null;
use crate::objects::ownership;
use crate::types::collation;

/// Older nodes would turn it into a UNIQUE constraint.
const SECONDARY_PRIMARY_KEYS: Feature =
    Feature::catalog_v5("a primary key with DEFERRABLE or default_row_order = row_id");

const UNENFORCED_CONSTRAINTS: Feature = Feature::v6("a NOT ENFORCED constraint");
const COMPRESSION_METHODS: Feature = Feature::v6("a compression method for a column");
const TEMPORAL_KEYS: Feature = Feature::v6("a key WITHOUT OVERLAPS");
const PARTITIONED_EXCLUSIONS: Feature = Feature::v6("an exclusion constraint on a partitioned table");

const LARGE_VALUES: Feature = Feature::v6("values that are stored apart from their rows");

impl Ddl<'_> {
    /// Writes an object. A table's version rises.
    pub(crate) async fn put_descriptor(&mut self, mut descriptor: Descriptor) -> Result<(), SqlError> {
        self.check_built_ins(&descriptor)?;
        self.record_naming(&mut descriptor)?;
        collation::check_storable(&descriptor)?;
        version_4::check_languages(&descriptor, &*self.node.cluster)?;
        let warning = version_4::remove_gated_collations(&mut descriptor, &self.context().catalog, &*self.node.cluster);
        if let Some(warning) = warning {
            self.warning(warning);
        }

        self.settle_not_null_names(&mut descriptor);
        self.clear_if_gated(&mut descriptor, version_5::ARRAY_DIMENSIONS, version_5::clear_array_dimensions);
        self.clear_if_gated(&mut descriptor, version_5::FIELD_NAMES, version_5::clear_field_names);
        self.clear_if_gated(&mut descriptor, version_5::CAST_MARKS, version_5::clear_cast_marks);

        if matches!(&descriptor, Descriptor::Routine(routine) if routine.result.pg_type() == PgType::EventTrigger) {
            self.node.cluster.require(Feature::EVENT_TRIGGERS)?;
        }
        if let Descriptor::Role(role) = &mut descriptor {
            role_limits::check_write(self, role)?;
        }
        if let Descriptor::Table(table) = &mut descriptor {
            crate::tables::inheritance::check_descriptor(self, table)?;
            self.check_columns_and_constraints(table)?;
            self.settle_large_value_span(table);
            prepare_function_indexes(self, table).await?;
            lock_text_search_objects(self, table).await?;
        }

        let context = self.context();
        let former = context.catalog.table(descriptor.id()).cloned();
        let is_new = context.catalog.header(descriptor.id()).is_none();
        definitions::summarize(&mut descriptor, &context.catalog);
        if let Descriptor::Table(table) = &mut descriptor
            && let Some(old) = context.catalog.table(table.id)
        {
            definitions::convert_missing_values(table, old)?;
        }
        if is_new {
            grant::apply_default_privileges(&mut descriptor, &context);
        }
        ownership::check_roles_exist(&mut descriptor, &context.catalog)?;
        drop(context);
        if is_new && let Descriptor::Sequence(sequence) = &descriptor {
            crate::tables::sequence::notice_if_unordered(self, sequence);
        }
        version_5::check_gated_roles(self, &mut descriptor)?;
        self.check_base_types(&descriptor)?;
        Box::pin(row_type::admit_uses(self, &descriptor)).await?;

        self.lock_for_write(descriptor.id(), Some(&descriptor)).await?;
        let transaction = self.host.transaction();
        if let Descriptor::Subscription(subscription) = &descriptor {
            Box::pin(control_job(&self.node.jobs, &transaction, subscription)).await?;
        }
        let author = role_limits::author(self);
        let state = self.state()?;
        state.writer.set_author(author);
        if let Descriptor::Table(table) = &mut descriptor {
            table.version += 1;
            table.prune_comments();
        } else if let Descriptor::Type(ty) = &mut descriptor {
            ty.prune_comments();
        }
        let (id, schema_id) = (descriptor.id(), descriptor.schema_id());
        Box::pin(state.writer.put(&transaction, descriptor)).await?;
        self.record.written.push(id);
        self.note_if_temporary(id, schema_id);

        if !self.planned_tables.contains(&id) {
            let former = former.as_ref().map(|table| table.descriptor());
            Box::pin(crate::change::residency::place_new_indexes(self, id, former)).await?;
        }
        Ok(())
    }

    /// Keeps the default names of NOT NULL constraints from following a rename. Before their gate opens, no name is stored.
    fn settle_not_null_names(&self, descriptor: &mut Descriptor) {
        if let Descriptor::Table(table) = descriptor
            && let Some(old) = self.table_by_id(table.id)
        {
            table.keep_not_null_names(&old);
        }
        self.clear_if_gated(descriptor, not_null::NOT_NULL_CONSTRAINTS, version_5::clear_not_null_names);
    }

    /// Checks a table's VIRTUAL columns, and refuses the constraints that older nodes would enforce differently.
    fn check_columns_and_constraints(&self, table: &TableDescriptor) -> Result<(), SqlError> {
        crate::tables::generated::check_computed_on_read(self, table)?;

        let is_unenforced = table.checks.iter().any(|check| check.not_enforced)
            || table.foreign_keys.iter().any(|key| key.not_enforced);
        let has_exclusion = table.indexes.iter().any(|index| index.exclusion.is_some());

        let gates = [
            (table.columns.iter().any(|column| column.not_null.has_qualifiers()), not_null::NOT_NULL_CONSTRAINTS),
            (table.columns.iter().any(|column| column.tuning.compression.is_some()), COMPRESSION_METHODS),
            (is_unenforced, UNENFORCED_CONSTRAINTS),
            (table.indexes.iter().any(IndexDescriptor::is_temporal_key), TEMPORAL_KEYS),
            (table.is_partitioned() && has_exclusion, PARTITIONED_EXCLUSIONS),
        ];
        gates.into_iter().filter(|(is_used, _)| *is_used).try_for_each(|(_, gate)| self.node.cluster.require(gate))
    }

    /// Gives a new primary index a span for large values. An existing one cannot gain it: a transaction may commit below the
    /// descriptor that it uses, so a backup between the two would lack that transaction's values.
    fn settle_large_value_span(&self, table: &mut TableDescriptor) {
        let catalog = self.catalog();
        table.indexes.iter_mut().for_each(|index| index.has_large_value_span = false);
        table.primary.has_large_value_span = match catalog.table(table.id) {
            Some(old) if old.primary.index_id == table.primary.index_id => old.primary.has_large_value_span,
            _ if !table.kind().has_storage() || table.is_partitioned() || catalog.is_temporary(table.schema_id) => {
                false
            }
            // It may have been loaded already, with the span that it inherited from the index which it replaces.
            _ => table.primary.has_large_value_span || self.node.cluster.require(LARGE_VALUES).is_ok(),
        };
    }

    /// Writes a table, and returns it as the transaction now sees it.
    pub(crate) async fn put_table(&mut self, mut descriptor: TableDescriptor) -> Result<Arc<Table>, SqlError> {
        crate::tables::row_ttl::check(self, &descriptor)?;

        // The previous release accepts and ignores these hints, so they must not fail a statement during an upgrade. A table
        // that has some already got them through a node whose gate opened earlier.
        if let Err(gated) = self.node.cluster.require(Feature::STORED_TUNING_HINTS)
            && self.table_by_id(descriptor.id).is_none_or(|old| !old.descriptor().clone().clear_gated_hints())
            && descriptor.clear_gated_hints()
        {
            self.activity.warn(gated.detail("The tuning hint was not stored."));
        }

        let has_secondary_key = |table: &TableDescriptor| table.indexes.iter().any(|index| index.is_secondary_primary);
        if has_secondary_key(&descriptor) && self.table_by_id(descriptor.id).is_none_or(|old| !has_secondary_key(&old))
        {
            self.node.cluster.require(SECONDARY_PRIMARY_KEYS)?;
        }

        let id = descriptor.id;
        self.put_descriptor(Descriptor::Table(Box::new(descriptor))).await?;
        let catalog = self.catalog();
        catalog.table(id).cloned().ok_or_else(|| SqlError::internal("a table vanished while it was written"))
    }

    /// Gives a locked table whose children have changed a new version, so that waiting statements are planned again.
    pub(crate) async fn raise_version(&mut self, id: u32) -> Result<(), SqlError> {
        let Some(table) = self.catalog().descriptor(id) else { return Ok(()) };
        Box::pin(self.put_descriptor(table)).await
    }

    pub(crate) async fn delete_descriptor(&mut self, id: u32) -> Result<(), SqlError> {
        role_limits::check_unshared(&self.catalog(), id)?;
        let transaction = self.host.transaction();
        self.lock_for_write(id, None).await?;
        if self.catalog().get::<SubscriptionDescriptor>(id).is_some() {
            Box::pin(sql_subscribe_state::remove(&transaction, id)).await?;
        }
        self.note_if_temporary(id, self.catalog().descriptor(id).and_then(|old| old.schema_id()));
        Box::pin(self.state()?.writer.delete(&transaction, id)).await
    }

    fn note_if_temporary(&mut self, id: u32, schema_id: Option<u32>) {
        let catalog = self.catalog();
        let transaction = self.host.transaction();
        if (catalog.is_private(id) || catalog.is_temporary(schema_id.unwrap_or(id)))
            && let Some(store) = self.host.temporary()
        {
            store.note_change(&transaction, &catalog, id);
        }
    }

    /// Writes a locked table with a new, empty place for each index. The old ones are cleared after the commit.
    pub(crate) async fn put_emptied(&mut self, mut table: TableDescriptor) -> Result<Arc<Table>, SqlError> {
        table.all_indexes().for_each(|index| self.mark_stale(table.id, index.index_id));
        self.give_new_places(&mut table).await?;
        let table = self.put_table(table).await?;
        self.begin_indexes(&table).await.map(|()| table)
    }

    /// Gives every index of the table a new, empty key span.
    pub(crate) async fn give_new_places(&self, table: &mut TableDescriptor) -> Result<(), SqlError> {
        for index in std::iter::once(&mut table.primary).chain(&mut table.indexes) {
            index.move_to(self.node.manager.allocate_id().await?, &table.columns);
        }
        Ok(())
    }

    /// Marks a table as one that nobody else can use before the commit.
    pub(crate) fn mark_created(&mut self, table_id: u32) {
        if let Some(state) = self.host.state() {
            state.created.insert(table_id);
        }
    }

    /// Marks an index as one that nobody sees before the commit.
    /// Each of its buckets gets a range.
    pub(crate) async fn begin_index(&mut self, table_id: u32, index: &IndexDescriptor) -> Result<(), SqlError> {
        if let Some(state) = self.host.state() {
            state.fresh.insert((table_id, index.index_id));
        }
        self.host.transaction().allow_rewind_of_loads();
        let buckets = IndexKeys::of(table_id, index).bucket_prefixes().into_iter().skip(1).map(Into::into).collect();
        self.split(table_id, buckets).await
    }

    /// The same of all of a table's.
    pub(crate) async fn begin_indexes(&mut self, table: &Table) -> Result<(), SqlError> {
        for index in table.all_indexes() {
            self.begin_index(table.id, index).await?;
        }
        Ok(())
    }

    /// Changes the index of this OID. REQUIRES: the table is locked.
    pub(crate) async fn change_index(
        &mut self,
        table: &Table,
        id: u32,
        change: impl FnOnce(&mut IndexDescriptor),
    ) -> Result<(), SqlError> {
        let mut table = table.descriptor().clone();
        change(table.indexes.iter_mut().find(|index| index.id == id).unwrap_or(&mut table.primary));
        self.put_table(table).await.map(drop)
    }

    /// Marks an index as one that nobody uses after the commit.
    pub(crate) fn mark_stale(&mut self, table_id: u32, index_id: u32) {
        if let Some(state) = self.host.state() {
            state.stale.insert((table_id, index_id));
        }
    }

    /// Removes the secondary index with this OID, and its virtual columns, from a locked table's descriptor.
    pub(crate) fn remove_index(&mut self, table: &mut TableDescriptor, id: u32) {
        for index in table.indexes.extract_if(.., |index| index.id == id) {
            table.columns.retain(|column| !column.is_virtual() || index.column_ids().all(|own| own != column.id));
            self.mark_stale(table.id, index.index_id);
        }
    }
}

/// Starts, restarts or stops a subscription's job, so that it never works by an outdated descriptor.
async fn control_job(
    jobs: &sql_jobs::Jobs,
    transaction: &txn::Transaction,
    subscription: &SubscriptionDescriptor,
) -> Result<(), SqlError> {
    let SubscriptionDescriptor { id, name, owner, .. } = subscription;
    match subscription.is_enabled {
        true => sql_subscribe_state::start(jobs, transaction, *id, name, *owner).await,
        false => sql_subscribe_state::stop(transaction, *id).await,
    }
}

/// Stores the settings of new index expressions that call user functions, and locks the functions that they reach.
async fn prepare_function_indexes(ddl: &mut Ddl<'_>, table: &mut TableDescriptor) -> Result<(), SqlError> {
    if !table.computes_with_functions() {
        return Ok(());
    }
    if ddl.table_by_id(table.id).is_none_or(|old| !old.computes_with_functions()) {
        let gate = ddl.node.cluster.require(Feature::RESOLVED_DEFINITIONS);
        gate.map_err(|error| error.detail("An index or a generated column calls a user-defined function."))?;
    }

    let context = ddl.context();
    let mut reached = Vec::new();
    let mut names_objects = false;
    for column in table.columns.iter_mut().filter(|column| column.is_virtual()) {
        let is_new = column.function_settings.is_empty() && column.called_functions().next().is_some();
        if is_new {
            column.function_settings = settings_to_store(definitions::functions(&context), column);
        }

        // A column's new type may have selected other overloads.
        let old = context.catalog.table(table.id).and_then(|old| old.column_by_id(column.id));
        if is_new || old.is_some_and(|old| !old.called_functions().eq(column.called_functions())) {
            if ddl.has_name_rules() {
                column.scope = Some(Box::new(new_scope(definitions::functions(&context), column, table.owner)));
            }

            let reachable = Reachable::of(&context.catalog, column);
            reached.extend(reachable.executed());
            names_objects |=
                reachable.seen.iter().any(|id| context.catalog.user_objects().any(|object| object.id == *id));
        } else if column.scope.as_ref().and_then(|scope| scope.owner).is_some_and(|owner| owner != table.owner) {
            column.scope = Some(Box::new(frozen_scope(&context.catalog, column)));
        }
    }

    // A configuration may use any dictionary of the database.
    if names_objects {
        reached.extend(text_search_objects(&context.catalog, table.schema_id));
    }

    let transaction = ddl.host.transaction();
    Box::pin(ddl.state()?.writer.keep_unchanged(&transaction, &reached)).await
}

/// Keeps text search rules unchanged until a new index that uses them is committed, and so can be found and rebuilt.
async fn lock_text_search_objects(ddl: &mut Ddl<'_>, table: &TableDescriptor) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let is_new = |id: u32| catalog.table(table.id).is_none_or(|old| old.column_by_id(id).is_none());
    let uses_text_search = table.columns.iter().any(|column| {
        let tree = column.generated.as_ref().filter(|_| column.is_virtual() && is_new(column.id));
        let mut nodes = tree.and_then(|stored| stored.resolved()).into_iter().flat_map(|tree| &tree.nodes);
        nodes.any(|node| matches!(node.ty.base, PgType::Regconfig | PgType::Regdictionary))
    });
    if !uses_text_search {
        return Ok(());
    }

    let objects = text_search_objects(&catalog, table.schema_id);
    let transaction = ddl.host.transaction();
    Box::pin(ddl.state()?.writer.keep_unchanged(&transaction, &objects)).await
}
