//! A transaction's changes to the catalog.
//!
//! ```text
//!   put, delete      lock objects and names ─▶ have they changed since the statement began? ─▶ yes: retry the statement
//!   next statement   apply the commits of others to the transaction's copy
//!   commit           lock the version key ─▶ the same once more ─▶ write the descriptors, release the table locks
//! ```
//!
//! Invariant (`catalog_is_consistent`): concurrent DDL leaves no duplicate name, dangling reference or lost update. Object
//! locks are unreplicated and only make transactions wait. The invariant rests on the check at the commit, so it holds
//! when they are lost.

mod budget;
mod claims;
mod entries;
mod legacy;
mod merge;

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_context::SessionBase;
use sql_error::{RetryScope, SqlError, code};
use txn::{LockStrength, Transaction};

use crate::peer_message::{CatalogUpdate, SyncRequest};
use crate::{Catalog, CatalogManager, CatalogPart, Descriptor, LockMode, TableLocks, keys, private, store, zones};
pub use budget::Author;
use claims::{Claims, Resource};

/// Changes the catalog within a transaction. Nothing is stored before the commit, so a clone serves as a savepoint.
#[derive(Clone, Debug)]
pub struct CatalogWriter {
    /// The catalog as the transaction sees it, including its own changes.
    pub catalog: Arc<Catalog>,
    manager: Arc<CatalogManager>,
    /// The committed catalog that the changes apply to.
    base: Arc<Catalog>,
    /// The descriptors to store; `None` to delete.
    changes: imbl::OrdMap<u32, Option<Arc<Descriptor>>>,
    /// Tables that get a new version even if they are unchanged.
    touched: imbl::OrdSet<u32>,
    claims: Claims,
    /// The locks to take together; see [`CatalogWriter::gather_locks`].
    gathered: Option<Claims>,
    /// The guards that it holds against DDL of the previous release.
    guards: BTreeSet<CatalogPart>,
    budget: budget::Budget,
}

/// A commit that other nodes may not know of yet.
#[must_use = "other nodes learn of the commit late unless it is published"]
pub struct Committed {
    manager: Arc<CatalogManager>,
    news: Option<SyncRequest>,
    /// A node that misses the news would go on with outdated definitions or privileges.
    is_awaited: bool,
}

impl CatalogWriter {
    /// A writer without changes, on a committed catalog.
    pub fn new(manager: &Arc<CatalogManager>, base: Arc<Catalog>) -> Self {
        CatalogWriter {
            catalog: base.clone(),
            manager: manager.clone(),
            base,
            changes: imbl::OrdMap::new(),
            touched: imbl::OrdSet::new(),
            claims: Claims::default(),
            gathered: None,
            guards: BTreeSet::new(),
            budget: budget::Budget::default(),
        }
    }

    /// Holds the following writes to the limits of an ordinary role, or to none.
    pub fn set_author(&mut self, author: Option<Author>) {
        self.budget.author = author;
    }

    /// Whether the commit will store nothing.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.touched.is_empty()
    }

    /// Whether the commit will store or delete an object.
    pub fn has_changed(&self, id: u32) -> bool {
        self.changes.contains_key(&id) || self.touched.contains(&id)
    }

    /// Whether the transaction has locked an object to change it.
    pub(crate) fn has_locked(&self, id: u32) -> bool {
        self.claims.strength(&Resource::Object(id)) > LockStrength::KeyShare
    }

    /// Writes an object.
    ///
    /// # Errors
    /// Those of waiting for a lock. 40001 with [`RetryScope::Statement`] if a concurrent commit conflicts with the change.
    pub async fn put(&mut self, transaction: &Transaction, descriptor: Descriptor) -> Result<(), SqlError> {
        self.change(transaction, descriptor.id(), Some(descriptor)).await
    }

    /// Removes an object.
    ///
    /// # Errors
    /// As [`CatalogWriter::put`].
    pub async fn delete(&mut self, transaction: &Transaction, id: u32) -> Result<(), SqlError> {
        self.change(transaction, id, None).await
    }

    async fn change(&mut self, transaction: &Transaction, id: u32, new: Option<Descriptor>) -> Result<(), SqlError> {
        let mut catalog = Catalog::clone(&self.catalog);
        store::replace_objects(&mut catalog, vec![(id, new.clone())]);
        self.budget.admit(&self.base, &self.catalog, &catalog, id)?;
        if matches!(new, Some(Descriptor::Sequence(_))) {
            catalog.uncommitted_sequences.insert(id);
        }

        let is_temporary = catalog.is_temporary(new.as_ref().and_then(Descriptor::schema_id).unwrap_or(id));
        if is_temporary && self.catalog.header(id).is_none() && self.manager.has_object_locks() {
            catalog.private.insert(id);
        }
        let stays_private = match new {
            Some(_) => catalog.is_private(id) && private::may_stay_private(&catalog, id),
            None => catalog.private.remove(&id).is_some(),
        };
        if stays_private {
            self.catalog = Arc::new(catalog);
            return Ok(());
        }
        self.store(transaction, catalog, id, new).await
    }

    /// Makes a private object a stored one. Does nothing for other objects.
    ///
    /// # Errors
    /// As [`CatalogWriter::put`].
    pub async fn share(&mut self, transaction: &Transaction, id: u32) -> Result<(), SqlError> {
        if !self.catalog.is_private(id) {
            return Ok(());
        }
        self.store(transaction, Catalog::clone(&self.catalog), id, self.catalog.descriptor(id)).await
    }

    /// Adopts `catalog`, and has the commit store an object with the private objects connected to it.
    async fn store(
        &mut self,
        transaction: &Transaction,
        mut catalog: Catalog,
        id: u32,
        mut new: Option<Descriptor>,
    ) -> Result<(), SqlError> {
        let ids = if new.is_some() { private::stored_together(&catalog, id) } else { BTreeSet::from([id]) };
        let private = ids.iter().filter(|id| catalog.is_private(**id));
        if private.filter_map(|id| catalog.descriptor(*id)?.schema_id()).any(|schema| !catalog.is_temporary(schema)) {
            return Err(SqlError::new(code::INVALID_SCHEMA_NAME, "the temporary schema was concurrently dropped"));
        }

        let mut wanted = Claims::default();
        ids.iter().for_each(|id| wanted.extend(Claims::of_change(&self.base, &catalog, *id)));
        if entries::has_entries(&self.base, id) && !self.manager.has_entry_locks() {
            wanted.add(Resource::Object(id), LockStrength::NoKeyUpdate);
        }
        match &mut self.gathered {
            Some(gathered) => gathered.extend(wanted),
            None => self.acquire(transaction, wanted).await?,
        }

        for stored in ids {
            let descriptor = if stored == id { new.take() } else { catalog.descriptor(stored) };
            self.changes.insert(stored, descriptor.map(Arc::new));
            catalog.private.remove(&stored);
        }
        self.catalog = Arc::new(catalog);
        Ok(())
    }

    /// Postpones the locks of the following writes until [`CatalogWriter::lock_gathered`].
    pub fn gather_locks(&mut self) {
        self.gathered.get_or_insert_default();
    }

    /// Takes the postponed locks in one request. A statement that `commits_next`, and is retried if that fails, leaves
    /// the search for conflicts to its commit.
    ///
    /// # Errors
    /// As [`CatalogWriter::put`].
    pub async fn lock_gathered(&mut self, transaction: &Transaction, commits_next: bool) -> Result<(), SqlError> {
        let wanted = self.gathered.take().unwrap_or_default();
        if !commits_next {
            return self.acquire(transaction, wanted).await;
        }
        transaction.lock_unreplicated(&wanted.keys()).await?;
        self.add_claims(wanted)
    }

    /// The committed tables to which writing this object would add references.
    pub fn referenced_tables(&self, new: &Descriptor) -> Vec<u32> {
        let referenced = claims::added_uses(&self.catalog, new);
        referenced.into_iter().filter(|id| self.base.table(*id).is_some()).collect()
    }

    /// Locks objects before the statement decides how to change them.
    ///
    /// # Errors
    /// As [`CatalogWriter::put`].
    pub(crate) async fn lock_objects(&mut self, transaction: &Transaction, ids: &[u32]) -> Result<(), SqlError> {
        let mut wanted = Claims::default();
        ids.iter().for_each(|id| wanted.add(Resource::Object(*id), LockStrength::NoKeyUpdate));
        self.acquire(transaction, wanted).await
    }

    /// Keeps other transactions from changing these objects until this one ends.
    ///
    /// # Errors
    /// As [`CatalogWriter::put`].
    pub async fn keep_unchanged(&mut self, transaction: &Transaction, ids: &[u32]) -> Result<(), SqlError> {
        let mut wanted = Claims::default();
        ids.iter().for_each(|id| wanted.add(Resource::Object(*id), LockStrength::Share));
        self.acquire(transaction, wanted).await
    }

    /// Locks tables and gives them new versions, which outdates their plans. A new foreign key does not change the
    /// descriptor of the table that it references, for example.
    pub(crate) async fn touch(
        &mut self,
        transaction: &Transaction,
        tables: &[u32],
        mode: LockMode,
    ) -> Result<(), SqlError> {
        let mut wanted = Claims::default();
        tables.iter().for_each(|id| wanted.add(Resource::Object(*id), LockStrength::Exclusive));
        let wanted = wanted.without(&self.claims);

        if mode < LockMode::AccessExclusive || !self.manager.has_object_locks() {
            self.lock_objects(transaction, tables).await?;
        } else if !wanted.is_empty() {
            // The table lock has waited for all who change or reference the tables. So the strongest object lock is free,
            // which saves an upgrade, and the catalog can be read at the same time.
            let keys = wanted.keys();
            let (locked, refreshed) = futures::join!(transaction.lock_unreplicated(&keys), self.manager.refresh());
            locked.map_err(SqlError::from).and(refreshed)?;
            self.add_claims(wanted)?;
        }

        self.touched.extend(tables.iter().copied());
        Ok(())
    }

    /// Has the statement retried if one of the session's roles has changed since it began.
    pub(crate) fn check_roles(&self, session: &SessionBase) -> Result<(), SqlError> {
        let current = self.manager.current();
        let roles = self.base.memberships_of(session.user().id, session.database_id);
        match roles.iter().all(|id| self.base.role(*id) == current.role(*id)) {
            true => Ok(()),
            false => Err(concurrent_change("the current role").retrying(RetryScope::Statement)),
        }
    }

    async fn acquire(&mut self, transaction: &Transaction, wanted: Claims) -> Result<(), SqlError> {
        let wanted = wanted.without(&self.claims);
        if wanted.is_empty() {
            return Ok(());
        }

        transaction.lock_unreplicated(&wanted.keys()).await?;
        self.manager.refresh().await?;
        self.add_claims(wanted)
    }

    /// Records locks that were granted, unless the node knows of a commit that conflicts with them.
    fn add_claims(&mut self, wanted: Claims) -> Result<(), SqlError> {
        if let Some(what) = wanted.conflict(&self.base, &self.manager.current()) {
            return Err(concurrent_change(&what).retrying(RetryScope::Statement));
        }
        self.claims.extend(wanted);
        Ok(())
    }

    /// Applies the commits of other transactions up to `newest`.
    ///
    /// # Errors
    /// 40001 if one conflicts with this transaction, which must have lost a lock.
    pub fn rebase(&mut self, newest: &Arc<Catalog>) -> Result<(), SqlError> {
        if newest.version <= self.base.version {
            return Ok(());
        }
        if let Some(what) = self.claims.conflict(&self.base, newest) {
            return Err(concurrent_change(&what));
        }

        let mut objects = Vec::new();
        for id in self.base.changed_objects(newest) {
            let Some(own) = self.changes.get_mut(&id) else {
                objects.push((id, newest.descriptor(id)));
                continue;
            };
            if let Some(merged) = own.as_deref().and_then(|ours| merge_changes(&self.base, ours, newest)) {
                *own = Some(Arc::new(merged.clone()));
                objects.push((id, Some(merged)));
            }
        }

        let catalog = Arc::make_mut(&mut self.catalog);
        store::replace_objects(catalog, objects);
        catalog.version = newest.version;
        self.base = newest.clone();
        Ok(())
    }

    /// Commits the transaction. If it changes the catalog, the commit also releases `locks`.
    ///
    /// # Errors
    /// As [`Transaction::commit`] and [`CatalogWriter::rebase`].
    pub async fn commit(&mut self, transaction: &Transaction, locks: &mut TableLocks) -> Result<Committed, SqlError> {
        assert!(self.gathered.is_none(), "catalog_is_consistent: a change commits without its locks");
        let manager = self.manager.clone();
        if self.is_empty() {
            transaction.commit().await?;
            return Ok(Committed { manager, news: None, is_awaited: false });
        }

        // The version key is read all the time, so a commit at an older snapshot would only be pushed.
        transaction.refresh_to_now().await?;
        let newest = manager.lock_version(transaction).await?;
        locks.check_held(&newest)?;
        self.rebase(&newest)?;
        self.budget.check_commit(&newest, &self.catalog)?;

        let ids = BTreeSet::from_iter(self.changes.keys().chain(&self.touched).copied());
        claims::assert_consistent(&newest, &self.catalog, &ids);
        zones::publish(transaction, &newest, &self.catalog, &ids).await?;
        for id in &ids {
            crate::provisional_zones::follow(transaction, &newest, &self.catalog, *id).await?;
        }
        for part in &self.guards {
            store::write_counter(transaction, keys::guard_key(*part), newest.version + 1).await?;
        }

        let update = CatalogUpdate {
            objects: ids.iter().map(|id| (*id, self.to_store(*id))).collect(),
            locks: newest.explicit_locks.iter().filter(|lock| !locks.owns(lock)).cloned().collect(),
            ..CatalogUpdate::default()
        };
        if !manager.has_object_locks() {
            legacy::refuse_new_trees(&update, &newest)?;
        }

        // A node that does not find a new relation, type or schema looks for a newer catalog by itself.
        let is_found_by_name = |object: &Descriptor| {
            use Descriptor::{Database, Schema, Sequence, Table, Type};
            matches!(object, Database(_) | Schema(_) | Sequence(_) | Table(_) | Type(_))
        };
        let is_awaited =
            update.objects.iter().any(|(id, new)| !new.iter().all(is_found_by_name) || newest.header(*id).is_some());

        let news = manager.commit_version(transaction, &newest, &self.catalog, update).await?;
        locks.forget();
        Ok(Committed { manager, news: Some(news), is_awaited })
    }

    fn to_store(&self, id: u32) -> Option<Descriptor> {
        let mut descriptor = match self.changes.get(&id) {
            Some(own) => own.as_deref()?.clone(),
            None => self.base.descriptor(id)?,
        };
        if let (Descriptor::Table(table), Some(old)) = (&mut descriptor, self.base.table(id)) {
            table.version = table.version.max(old.version + 1);
            // DDL of the previous release may be queued behind this transaction.
            table.lock.clone_from(&old.lock);
        }
        Some(descriptor)
    }
}

impl Committed {
    /// Sends the commit to the other nodes.
    ///
    /// # Errors
    /// If it is unknown whether all nodes have a change that they must not miss.
    pub async fn publish(self) -> Result<(), SqlError> {
        match self.news {
            Some(news) if self.is_awaited => self.manager.deliver(news).await?,
            Some(news) => self.manager.broadcast(news).await,
            None => {}
        }
        Ok(())
    }
}

/// Combines a transaction's version of an object with the newest one, if their locks let both change it.
fn merge_changes(base: &Catalog, ours: &Descriptor, newest: &Catalog) -> Option<Descriptor> {
    let id = ours.id();
    let Descriptor::Table(table) = ours else {
        return entries::merge(base.descriptor(id)?, ours, newest.descriptor(id)?);
    };

    let (old, new) = (base.table(id)?, newest.table(id)?);
    merge::only_adds_indexes(old, table).then(|| Descriptor::Table(Box::new(merge::add_indexes(old, table, new))))
}

fn concurrent_change(what: &str) -> SqlError {
    let message = format!("could not serialize access due to a concurrent change of {what}");
    let error = SqlError::new(code::SERIALIZATION_FAILURE, message);
    error.hint("Roll back, and try the transaction again.").retrying(RetryScope::Transaction)
}
