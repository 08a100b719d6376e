//! Executes changes in a session's transaction.

use std::collections::BTreeMap;
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_catalog::{Catalog, SubscriptionDescriptor};
use sql_error::{SqlError, code};
use sql_subscribe_state::TableState;
use sql_upstream::pgoutput::{Relation, Value};

use crate::batch::{Batch, Rules, Shape};
use crate::change::{Action, Change, Command, RowChange};
use crate::host::{LocalSession, Statement};
use crate::statement::Builder;
use crate::target::{LocalTable, Target, find_table, fires_triggers};

/// Writes the tables of one subscription.
pub(crate) struct Writer<'a> {
    pub session: Box<dyn LocalSession>,
    /// The subscribed tables.
    pub tables: BTreeMap<u32, TableState>,
    /// The deletes since the last commit whose rows were already gone.
    pub deletes_missing: u64,
    subscription: &'a SubscriptionDescriptor,
    /// The catalog that `targets` describe.
    catalog: Arc<Catalog>,
    /// By the publisher's OID.
    targets: BTreeMap<u32, Arc<Target>>,
    /// By the local OID.
    pending: BTreeMap<u32, (Arc<Target>, Batch)>,
}

impl<'a> Writer<'a> {
    pub fn new(
        session: Box<dyn LocalSession>,
        subscription: &'a SubscriptionDescriptor,
        tables: BTreeMap<u32, TableState>,
    ) -> Self {
        let (catalog, targets, pending) = (session.catalog(), BTreeMap::new(), BTreeMap::new());
        Writer { session, tables, deletes_missing: 0, subscription, catalog, targets, pending }
    }

    /// Applies changes with the same result as one by one. REQUIRES: a transaction block is open.
    pub async fn write(&mut self, changes: Vec<Change>) -> Result<(), SqlError> {
        let catalog = self.session.catalog();
        if !Arc::ptr_eq(&catalog, &self.catalog) {
            self.catalog = catalog;
            self.targets.clear();
        }

        for Change { position, action } in changes {
            match action {
                Action::Row(relation, row) => {
                    if let Some(target) = self.target(&relation, position.commit_lsn)? {
                        self.push(target, row).await?;
                    }
                }
                Action::Truncate { relations, restarts_identity } => {
                    self.flush().await?;
                    self.truncate(&relations, restarts_identity, position.commit_lsn).await?;
                }
            }
        }
        self.flush().await
    }

    /// `None` if the table is not subscribed, or its copy already has the transaction.
    fn target(&mut self, relation: &Arc<Relation>, commit_lsn: u64) -> Result<Option<Arc<Target>>, SqlError> {
        if let Some(target) = self.targets.get(&relation.id).filter(|target| Arc::ptr_eq(&target.relation, relation)) {
            return Ok(self.needs(target.local.table.id, commit_lsn).then(|| target.clone()));
        }

        let Some(local) = self.local_table(relation, commit_lsn)? else { return Ok(None) };
        let is_subscribed = |table| self.tables.contains_key(&table);
        let database = self.subscription.database_id;
        let target = Arc::new(Target::new(&self.catalog, database, local, relation.clone(), is_subscribed)?);
        self.targets.insert(relation.id, target.clone());
        Ok(Some(target))
    }

    fn local_table(&self, relation: &Relation, commit_lsn: u64) -> Result<Option<LocalTable>, SqlError> {
        let table = find_table(&self.catalog, self.subscription.database_id, &relation.schema, &relation.name)?;
        self.needs(table.id, commit_lsn).then(|| LocalTable::new(&self.catalog, self.subscription, table)).transpose()
    }

    fn needs(&self, table: u32, commit_lsn: u64) -> bool {
        self.tables.get(&table).is_some_and(|state| state.copy_lsn.is_none_or(|copy_lsn| commit_lsn >= copy_lsn))
    }

    async fn push(&mut self, target: Arc<Target>, row: RowChange) -> Result<(), SqlError> {
        if row.command == Command::Insert && row.new.contains(&Value::Unchanged) {
            return Err(SqlError::new(code::DATA_EXCEPTION, "the publisher has omitted a large value of a new row")
                .detail("An update has moved the row into the publication's row filter.")
                .hint(
                    "Skip the transaction and copy its rows. REPLICA IDENTITY FULL on the publisher prevents this.",
                ));
        }

        let table = target.local.table.id;
        let is_alone = target.is_sequential || !Shortcut::ApplyBatches.is_enabled();
        // The consumers of this database's own changes must see each one, in order.
        let database = self.catalog.database_by_id(self.subscription.database_id);
        let is_captured = database.is_some_and(|database| !database.captures.is_empty());

        let must_flush = match self.pending.get(&table) {
            Some((earlier, _)) => !Arc::ptr_eq(earlier, &target),
            None => is_alone || is_captured,
        };
        if must_flush {
            self.flush().await?;
        }

        let (_, batch) = self.pending.entry(table).or_insert_with(|| {
            let rules = target.rules.clone();
            let rules = if is_captured { Rules { keeps_order: true, may_merge: false, ..rules } } else { rules };
            (target, Batch::new(rules))
        });
        batch.push(row);
        if is_alone { self.flush().await } else { Ok(()) }
    }

    async fn flush(&mut self) -> Result<(), SqlError> {
        for (target, batch) in std::mem::take(&mut self.pending).into_values() {
            // The publisher may have exchanged deferrable keys. Deferred checks take memory until the commit, so a load is
            // checked at once. If that fails, its rows come again one by one.
            let statements = batch.into_statements();
            let is_load =
                matches!(&statements[..], [(shape, rows)] if shape.command == Command::Insert && rows.len() > 1);
            if !target.deferrable.is_empty() && !is_load {
                let sql = format!("SET CONSTRAINTS {} DEFERRED", target.deferrable.join(", "));
                self.session.execute(Statement::plain(sql, target.local.role)).await?;
            }

            for (mut shape, changes) in statements {
                // As in PostgreSQL, triggers on `UPDATE OF` a key column fire even if it is unchanged.
                if target.is_sequential {
                    shape.unchanged.retain(|column| changes[0].new[*column] == Value::Unchanged);
                }
                Shortcut::ApplyBatches.reached_if(changes.len() > 1);
                self.execute(&target, &shape, &changes).await?;
            }
        }
        Ok(())
    }

    async fn execute(&mut self, target: &Target, shape: &Shape, changes: &[RowChange]) -> Result<(), SqlError> {
        let view = self.session.view();
        let mut found = self.session.execute(Builder::new(target, changes, &view.types).write(shape)?).await?;
        if shape.command == Command::Insert {
            return Ok(());
        }
        if found == 0 && target.has_before_trigger {
            found = self.session.execute(Builder::new(target, changes, &view.types).search()?).await?;
        }

        let (expected, table) = (changes.len() as u64, &target.local.name);
        if found > expected {
            return Err(SqlError::new(code::CARDINALITY_VIOLATION, "a replicated change matches more than one row"));
        }
        if found < expected && shape.command == Command::Update {
            return Err(SqlError::new(code::NO_DATA_FOUND, "could not find the row to be updated"));
        }

        // The table ends up as on the publisher, so this conflict need not stop the job.
        if found < expected {
            self.deletes_missing += expected - found;
            let (subscription, rows) = (&self.subscription.name, expected - found);
            tracing::warn!(subscription, table, rows, "could not find the rows to be deleted");
        }
        Ok(())
    }

    /// Truncates the subscribed tables among these. The publisher has already listed those of a CASCADE.
    async fn truncate(
        &mut self,
        relations: &[Arc<Relation>],
        restarts_identity: bool,
        commit_lsn: u64,
    ) -> Result<(), SqlError> {
        let mut tables = Vec::new();
        for relation in relations {
            tables.extend(self.local_table(relation, commit_lsn)?);
        }

        // Tables that refer to each other need one statement, but no trigger may run as another table's owner.
        let has_triggers = tables.iter().any(|local| fires_triggers(&self.catalog, &local.table));
        let has_one_role = tables.windows(2).all(|pair| pair[0].role == pair[1].role);
        let mut names: BTreeMap<u32, Vec<String>> = BTreeMap::new();
        for local in &tables {
            let role = if has_triggers || has_one_role { local.role } else { self.subscription.owner };
            names.entry(role).or_default().push(local.only());
        }

        for (role, names) in names {
            let identity = if restarts_identity { "RESTART" } else { "CONTINUE" };
            let sql = format!("TRUNCATE {} {identity} IDENTITY", names.join(", "));
            self.session.execute(Statement::plain(sql, role)).await?;
        }
        Ok(())
    }
}
