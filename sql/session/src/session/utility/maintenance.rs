//! ANALYZE and VACUUM, which both refresh statistics. CLUSTER and its like move no rows, but what they name must exist.
//!
//! All of them wait for the table locks that conflict with SHARE UPDATE EXCLUSIVE, and hold none themselves, except
//! that CLUSTER locks a table whose clustered index it changes.

use std::sync::Arc;
use std::time::Duration;

use sql_bind::dml::find_column;
use sql_bind::{find_table, name_parts, normalize};
use sql_catalog::{Catalog, DATABASE_OWNER_OID, LockMode, MAINTAIN_OID, Pin, Table, pg_catalog};
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_parser::{Maintained, StatementKind};
use sql_stats::Counter;

use crate::session::{Outcome, Session, done};

impl Session {
    /// Analyzes what is committed of all columns of these tables, or of all tables in the database, outside of the open transaction.
    pub(super) async fn analyze(
        &mut self,
        named: &[Maintained],
        (is_vacuum, is_analyze): (bool, bool),
        skips_locked: bool,
    ) -> Result<Outcome, SqlError> {
        let (tag, verb) = if is_vacuum { ("VACUUM", "vacuum") } else { ("ANALYZE", "analyze") };
        let runs = [(Counter::Vacuums, u64::from(is_vacuum)), (Counter::Analyzes, u64::from(is_analyze))];

        self.shared.manager.refresh().await?;
        self.find_maintained(named).await?;
        let skipped = wait_for_tables(self, named, skips_locked).await?;

        let (committed, view) = (self.with_private(self.shared.manager.current()), self.view());
        let own = self.open.handle.as_ref().filter(|open| open.ddl.is_some()).map(|open| open.catalog().clone());
        let catalog = own.unwrap_or_else(|| committed.clone());
        let mut tables = tables_of(named, &catalog, &view);
        tables.retain(|table| !skipped.contains(&table.id));
        let roles = catalog.enabled_in(&view);
        for name in
            named.iter().filter_map(system_table).filter(|_| !roles.has(DATABASE_OWNER_OID) && !roles.has(MAINTAIN_OID))
        {
            let message = format!("skipping \"{name}\" --- only superuser or database owner can {verb} it");
            self.warning(SqlError::new(code::WARNING, message));
        }

        let target = view.settings.integer("default_statistics_target");
        let mut has_published = false;
        for table in tables.into_iter().filter(|table| table.kind().has_storage()) {
            let name = &table.name;
            if roles.require_maintenance(&table).is_err() && !roles.has(DATABASE_OWNER_OID) {
                let message = format!("skipping \"{name}\" --- only table or database owner can {verb} it");
                self.warning(SqlError::new("01000", message));
            } else if catalog.is_private(table.id) {
                let transaction = self.handle().await?.transaction.clone();
                catalog.statistics.install_private(
                    table.id,
                    self.shared.sample(&self.apart, transaction, catalog.clone(), table.clone(), target).await?,
                );
                self.activity.statistics.lock().changes.remove(table.id);
            } else if committed.table(table.id).is_none_or(|known| known.primary.index_id != table.primary.index_id) {
                self.notice(format!("skipping \"{name}\" --- only committed rows are analyzed"));
            } else {
                // What an open transaction has changed is still to be seen.
                if self.open.statements == 0 {
                    catalog.statistics.take_modified(table.id);
                }
                self.shared.analyze(&self.apart, table.clone(), self.shared.database.now()?, target).await?;
                has_published = true;
                if let Some(recorder) = sql_execute::counting::recorder(&self.shared.resources.stats, &view) {
                    recorder.add_to_relation((table.id, None), &runs);
                }
            }
        }

        if has_published {
            Box::pin(self.shared.manager.announce_statistics()).await;
        }
        done(tag)
    }

    /// Executes a statement that has no rows to process, for the reason `why`.
    pub(super) async fn maintain(&mut self, tag: &str, why: &str, objects: &[Maintained]) -> Result<(), SqlError> {
        self.find_maintained(objects).await?;
        self.check_maintainer(objects)?;
        if !objects.is_empty() {
            wait_for_tables(self, objects, false).await?;
        }

        match objects {
            [Maintained::Index(table, index)] if self.may_record_index() => {
                Box::pin(self.ddl().cluster_using(table, index)).await?;
                self.notice(format!("{tag} moves no rows: {why}"));
            }
            _ => self.notice(format!("{tag} does nothing: {why}")),
        }
        Ok(())
    }

    /// Whether a statement is a `CLUSTER … USING` that records its index, and so needs a transaction.
    pub(in crate::session) fn records_index(&self, statement: &StatementKind) -> bool {
        matches!(statement, StatementKind::Maintenance { objects, .. } if matches!(objects[..], [Maintained::Index(..)]))
            && self.may_record_index()
    }

    /// Recording an index is DDL, after which SET TRANSACTION and PREPARE TRANSACTION fail. Released versions accept them
    /// after CLUSTER, so it records only if neither can follow. A transaction that reads the past cannot change the catalog.
    fn may_record_index(&self) -> bool {
        let has_ddl = self.open.handle.as_ref().is_some_and(|handle| handle.ddl.is_some());
        (self.is_last_statement || has_ddl) && !self.calls.is_within() && self.open.as_of.is_none()
    }

    /// Applies PostgreSQL's privileges to the objects of a maintenance statement.
    fn check_maintainer(&self, objects: &[Maintained]) -> Result<(), SqlError> {
        let (catalog, view, roles) = (self.catalog(), self.view(), self.roles());
        for object in objects {
            let name = match object {
                Maintained::Relation { name, .. } | Maintained::Index(name, _) => name,
                Maintained::Database(name) => {
                    let database = catalog.database(&normalize(name)).filter(|_| !roles.has(MAINTAIN_OID));
                    return database.map_or(Ok(()), |database| roles.require_ownership(database.securable()));
                }
            };
            if let Ok(table) = find_table(&catalog, &view, &name_parts(name)?) {
                roles.require_maintenance(&table)?;
            }
        }
        Ok(())
    }

    async fn find_maintained(&mut self, objects: &[Maintained]) -> Result<(), SqlError> {
        let find_all = |catalog: &Catalog| objects.iter().try_for_each(|object| find(object, catalog, &self.view()));
        let manager = &self.shared.manager;
        let found =
            find_all(&self.open.handle.as_ref().map_or_else(|| manager.current(), |open| open.catalog().clone()));
        if found.is_ok() || self.open.handle.as_ref().is_some_and(|open| open.ddl.is_some()) {
            return found;
        }
        // Another node may have created it a moment ago.
        manager.refresh().await?;
        find_all(&self.with_private(manager.current()))
    }
}

/// The named tables that still exist, with their partitions. Without names, all tables of the database.
fn tables_of(named: &[Maintained], catalog: &Catalog, view: &SessionView) -> Vec<Arc<Table>> {
    if named.is_empty() {
        let is_here = |id| {
            catalog.schema_by_id(id).is_some_and(|schema| schema.database_id == view.database_id && !schema.is_hidden())
        };
        return catalog.tables().filter(|table| is_here(table.schema_id)).cloned().collect();
    }

    let table_of = |object: &Maintained| match object {
        Maintained::Relation { name, .. } | Maintained::Index(name, _) => {
            find_table(catalog, view, &name_parts(name).ok()?).ok()
        }
        Maintained::Database(_) => None,
    };
    let with_partitions = |object: &Maintained| match (table_of(object), object) {
        (Some(table), Maintained::Relation { only: false, .. } | Maintained::Index(..)) => {
            catalog.with_partitions(table.id).into_iter().cloned().collect()
        }
        (table, _) => Vec::from_iter(table),
    };
    named.iter().flat_map(with_partitions).collect()
}

/// Waits for each table that the role may maintain. With SKIP_LOCKED, returns the IDs of the locked ones instead.
async fn wait_for_tables(
    session: &mut Session,
    named: &[Maintained],
    skips_locked: bool,
) -> Result<Vec<u32>, SqlError> {
    let roles = session.roles();
    let mut tables = tables_of(named, &session.catalog(), &session.view());
    tables.retain(|table| roles.require_maintenance(table).is_ok() || roles.has(DATABASE_OWNER_OID));

    // These statements begin no transaction, but a place in a queue needs a pin.
    let manager = session.shared.manager.clone();
    let spare_pin = Pin::new(&manager, &session.activity);
    let pin = session.open.handle.as_ref().map_or(&spare_pin, |handle| &handle.pin).id;
    let lock_timeout = if skips_locked { Some(Duration::ZERO) } else { session.settings.timeouts().lock };

    let mut skipped = Vec::new();
    for table in tables {
        let wanted = (table.id, LockMode::ShareUpdateExclusive);
        match manager.wait_for_turn(session.settings.base(), pin, wanted, lock_timeout).await {
            Err(error) if skips_locked && error.code == code::LOCK_NOT_AVAILABLE => {
                let message = format!("skipping \"{}\" --- lock not available", table.name);
                session.warning(SqlError::new(code::LOCK_NOT_AVAILABLE, message));
                skipped.push(table.id);
            }
            waited => waited?,
        }
    }
    Ok(skipped)
}

/// The name of the object, if it is a system table.
fn system_table(object: &Maintained) -> Option<&'static str> {
    let Maintained::Relation { name, .. } = object else { return None };
    let parts = name_parts(name).ok()?;
    let (name, qualifier) = parts.split_last()?;
    pg_catalog::table(qualifier.last().map_or("pg_catalog", String::as_str), name).map(|table| table.name)
}

fn find(object: &Maintained, catalog: &Catalog, view: &SessionView) -> Result<(), SqlError> {
    match object {
        Maintained::Relation { name, columns, .. } => {
            let parts = name_parts(name)?;
            let is_system = system_table(object).is_some();
            match find_table(catalog, view, &parts) {
                Ok(table) => columns.iter().try_for_each(|column| find_column(&table, &normalize(column)).map(drop)),
                Err(error) if error.code == code::WRONG_OBJECT_TYPE || is_system => Ok(()),
                Err(error) => Err(error),
            }
        }
        Maintained::Index(table, index) => {
            let (table, name) = (find_table(catalog, view, &name_parts(table)?)?, normalize(index));
            if table.all_indexes().any(|index| index.name == name) {
                return Ok(());
            }
            let (code, message) = match catalog.relation(table.schema_id, &name) {
                Some(_) => {
                    (code::WRONG_OBJECT_TYPE, format!("\"{name}\" is not an index for table \"{}\"", table.name))
                }
                None => {
                    (code::UNDEFINED_OBJECT, format!("index \"{name}\" for table \"{}\" does not exist", table.name))
                }
            };
            Err(SqlError::new(code, message))
        }
        Maintained::Database(name) => match catalog.database(&normalize(name)) {
            Some(database) if database.id == view.database_id => Ok(()),
            _ => Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "can only reindex the currently open database")),
        },
    }
}
