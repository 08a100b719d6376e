//! Finds and locks the objects that a statement changes.
//!
//! A statement has one catalog throughout. If an object has changed by the time it is locked, the statement is retried
//! with the newer catalog and keeps its locks.

use std::sync::Arc;

use sql_catalog::{Catalog, CatalogPart, Descriptor, EnabledRoles, LockMode, Table};
use sql_context::SessionView;
use sql_error::{SqlError, code};

use crate::context::{AllowedUse, Ddl};
use crate::state::DdlState;

impl Ddl<'_> {
    /// Prepares the transaction to change the current database.
    pub(crate) async fn begin_ddl(&mut self) -> Result<(), SqlError> {
        self.begin_ddl_of(CatalogPart::Database(self.activity.database_id)).await
    }

    /// Prepares the transaction to change a part of the catalog.
    pub(crate) async fn begin_ddl_of(&mut self, part: CatalogPart) -> Result<(), SqlError> {
        self.host.begin().await?;
        let (locker, state) = self.host.locker();
        let state = state.get_or_insert_with(|| DdlState::new(locker.pin.writer()));
        Box::pin(state.writer.enter(locker.transaction, part)).await
    }

    /// Resolves a name for a statement that is about to change the object.
    pub(crate) async fn find_to_change<T>(
        &mut self,
        find: impl Fn(&Catalog, &SessionView) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        self.host.begin().await?;
        find(&self.catalog(), &self.view())
    }

    /// Locks a table or materialized view for its owner.
    pub(crate) async fn table_to_change(&mut self, parts: &[String]) -> Result<Arc<Table>, SqlError> {
        let table = self.find_to_change(|catalog, view| sql_bind::find_table(catalog, view, parts)).await?;
        self.table_to_change_by_id(table.id).await
    }

    /// Locks a table or any view for its owner.
    pub(crate) async fn table_to_change_by_id(&mut self, id: u32) -> Result<Arc<Table>, SqlError> {
        self.locked_table_if(id, |roles, table| roles.require_ownership(table.securable())).await
    }

    /// Locks a table after a privilege check, so that an unprivileged role cannot block others.
    pub(crate) async fn locked_table_if(
        &mut self,
        id: u32,
        check: impl Fn(&EnabledRoles, &Table) -> Result<(), SqlError>,
    ) -> Result<Arc<Table>, SqlError> {
        self.table_by_id(id).iter().try_for_each(|table| check(&self.roles(), table))?;
        self.locked_table(id).await
    }

    /// Locks a table that changes along with another object, whoever owns it.
    pub(crate) async fn locked_table(&mut self, id: u32) -> Result<Arc<Table>, SqlError> {
        self.lock_tables(&[id], self.lock_mode).await?;
        self.table_by_id(id)
            .ok_or_else(|| SqlError::new(code::UNDEFINED_TABLE, format!("relation with OID {id} does not exist")))
    }

    /// Locks the tables and sequences among these objects in order to change them, in one round.
    pub(crate) async fn lock_tables(&mut self, ids: &[u32], mode: LockMode) -> Result<(), SqlError> {
        for table in ids.iter().filter_map(|id| self.table_by_id(*id)) {
            if self.allowed_use < AllowedUse::PendingEvents {
                self.host.check_no_pending_events(&table)?;
            }
            if self.allowed_use < AllowedUse::PendingEventsAndQueries {
                self.host.check_not_in_use(&table)?;
            }
        }
        self.acquire_tables(ids, mode).await
    }

    /// Locks tables that gain or lose an inheritance child or a publication. The session may be using them: a trigger can
    /// create a child of its table.
    pub(crate) async fn lock_in_use(&mut self, ids: &[u32]) -> Result<(), SqlError> {
        self.acquire_tables(ids, LockMode::ShareUpdateExclusive).await?;
        ids.iter().for_each(|id| _ = self.locked.entry(*id).or_insert(LockMode::ShareUpdateExclusive));
        Ok(())
    }

    async fn acquire_tables(&mut self, ids: &[u32], mode: LockMode) -> Result<(), SqlError> {
        let catalog = self.catalog();
        let own_schema = catalog.schema(self.activity.database_id, &self.host.settings().temporary_schema);

        let mut wanted = Vec::new();
        for table in ids.iter().filter_map(|id| catalog.table(*id)) {
            if own_schema.is_none_or(|own| own.id != table.schema_id) && self.locked.get(&table.id) < Some(&mode) {
                wanted.push(table.id);
            }
        }

        // A job locks its sequences when it publishes.
        let mut sequences = Vec::new();
        for sequence in ids.iter().filter_map(|id| catalog.sequence(*id)).filter(|_| mode >= LockMode::Share) {
            if own_schema.is_none_or(|own| own.id != sequence.schema_id) {
                sequences.push(sequence.id);
            }
        }
        if !sequences.is_empty() {
            let all = [&wanted[..], &sequences[..]].concat();
            Box::pin(self.host.locker().0.lock_tables(&all, mode)).await?;
            self.locked.extend(sequences.iter().map(|id| (*id, mode)));
        }

        // Nobody else sees the tables that the transaction has created.
        let (mut locker, state) = self.host.locker();
        wanted.retain(|id| locker.pin.committed().table(*id).is_some());
        locker.pin.check_none_retained(&wanted)?;
        if !wanted.is_empty() {
            let state = state.get_or_insert_with(|| DdlState::new(locker.pin.writer()));
            Box::pin(locker.lock_for_change(&mut state.writer, &wanted, mode)).await?;
            self.locked.extend(wanted.iter().map(|id| (*id, mode)));
        }
        self.begin_ddl().await
    }

    /// Whether no other transaction can use a table: it is locked, temporary, or not committed yet.
    pub(crate) fn has_exclusive_use(&mut self, table: &Table) -> bool {
        self.locked.get(&table.id) == Some(&LockMode::AccessExclusive)
            || self.catalog().is_temporary(table.schema_id)
            || self.host.locker().0.pin.committed().table(table.id).is_none()
    }

    /// Locks a table and its partitions at all levels.
    pub(crate) async fn lock_with_partitions(&mut self, id: u32, mode: LockMode) -> Result<(), SqlError> {
        let ids = self.catalog().ids_with_partitions(id);
        self.lock_tables(&ids, mode).await
    }

    /// Takes the table locks that writing or deleting an object needs, unless the statement has them.
    pub(crate) async fn lock_for_write(&mut self, id: u32, new: Option<&Descriptor>) -> Result<(), SqlError> {
        if self.host.locker().0.pin.committed().relation_name(id).is_some() && !self.locked.contains_key(&id) {
            self.lock_tables(&[id], self.lock_mode).await?;
        }

        if matches!(new, None | Some(Descriptor::Type(_))) {
            refuse_if_job_uses(&self.catalog(), id)?;
        }

        let Some(new) = new else { return Ok(()) };
        let mut referenced = self.state()?.writer.referenced_tables(new);
        referenced.retain(|id| !self.locked.contains_key(id));
        self.host.locker().0.use_tables(&referenced, &[]).await
    }

    /// A copy of any object, to be changed; `None` if it is gone.
    pub(crate) async fn descriptor_to_change(&mut self, id: u32) -> Result<Option<Descriptor>, SqlError> {
        if self.catalog().database_by_id(id).is_some() {
            self.begin_ddl_of(CatalogPart::Databases).await?;
            self.begin_ddl_of(CatalogPart::Database(id)).await?;
        } else if self.catalog().role(id).is_some() {
            self.begin_ddl_of(CatalogPart::Databases).await?;
        } else {
            self.lock_tables(&[id], self.lock_mode).await?;
        }
        Ok(self.catalog().descriptor(id))
    }
}

/// Protects the objects that unpublished definitions need. The dependency graph has only public ones.
fn refuse_if_job_uses(catalog: &Catalog, id: u32) -> Result<(), SqlError> {
    let Some(object) = catalog.header(id).filter(|_| catalog.table(id).is_none()) else { return Ok(()) };
    let mut changes = catalog.pending_changes();
    let Some(change) = changes.find(|change| change.uses.contains(&id)) else { return Ok(()) };

    let message = format!("{object} is being used by a schema change");
    Err(SqlError::new(code::OBJECT_IN_USE, message).hint(format!("Wait for job {}, or cancel it.", change.job)))
}
