//! Finds and locks the objects that a statement changes.

use std::sync::Arc;

use sql_catalog::{Catalog, CatalogPart, Descriptor, EnabledRoles, Table};
use sql_context::SessionView;
use sql_error::{SqlError, code};

use crate::context::Ddl;

impl Ddl<'_> {
    /// Prepares the transaction to change the current database.
    pub(crate) async fn begin_ddl(&mut self) -> Result<(), SqlError> {
        self.begin_ddl_of(CatalogPart::Database(self.activity.database_id)).await
    }

    /// Prepares the transaction to change a part of the catalog.
    pub(crate) async fn begin_ddl_of(&mut self, part: CatalogPart) -> Result<(), SqlError> {
        self.host.begin_ddl_of(part).await
    }

    /// What a name stands for, for a statement that is about to change it.
    pub async fn find_to_change<T>(
        &mut self,
        find: impl Fn(&Catalog, &SessionView) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        self.host.begin().await?;
        let (catalog, view) = (self.catalog(), self.view());
        if let Ok(found) = find(&catalog, &view) {
            return Ok(found);
        }
        // Another node may have created it since this one last looked. Whoever changes the catalog sees it as it is.
        self.begin_ddl().await?;
        let (catalog, view) = (self.catalog(), self.view());
        find(&catalog, &view)
    }

    /// The table or the materialized view of that name, locked against everybody else, for its owner to change it.
    pub(crate) async fn table_to_change(&mut self, parts: &[String]) -> Result<Arc<Table>, SqlError> {
        let table = self.find_to_change(|catalog, view| sql_bind::find_table(catalog, view, parts)).await?;
        self.table_to_change_by_id(table.id).await
    }

    /// The same by its ID, be it a plain view.
    pub(crate) async fn table_to_change_by_id(&mut self, id: u32) -> Result<Arc<Table>, SqlError> {
        self.locked_table_if(id, |roles, table| roles.require_ownership(table.securable())).await
    }

    /// The same for whoever passes a test. That is made before the table is locked, which keeps others waiting, and again afterwards.
    pub(crate) async fn locked_table_if(
        &mut self,
        id: u32,
        test: impl Fn(&EnabledRoles, &Table) -> Result<(), SqlError>,
    ) -> Result<Arc<Table>, SqlError> {
        self.table_by_id(id).iter().try_for_each(|table| test(&self.roles(), table))?;
        let table = self.locked_table(id).await?;
        test(&self.roles(), &table).map(|()| table)
    }

    /// The same for anybody: it changes along with something else.
    pub(crate) async fn locked_table(&mut self, id: u32) -> Result<Arc<Table>, SqlError> {
        let gone = |name: &str| SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"));
        let table = self.table_by_id(id).ok_or_else(|| gone(&id.to_string()))?;
        self.host.lock_for_ddl(&table).await?;
        self.table_by_id(id).ok_or_else(|| gone(&table.name))
    }

    /// A copy of any object that nobody else can change from now on; none if it is gone.
    pub(crate) async fn descriptor_to_change(&mut self, id: u32) -> Result<Option<Descriptor>, SqlError> {
        if self.table_by_id(id).is_some() {
            self.locked_table(id).await?;
        } else if self.catalog().database_by_id(id).is_some() {
            self.begin_ddl_of(CatalogPart::Databases).await?;
            self.begin_ddl_of(CatalogPart::Database(id)).await?;
        } else {
            self.begin_ddl().await?;
        }
        Ok(self.catalog().descriptor(id))
    }
}
