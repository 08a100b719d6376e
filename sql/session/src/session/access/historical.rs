//! Access control for `AS OF SYSTEM TIME`.
//!
//! The statement is planned with the old tables and the current privileges, policies and routines
//! ([`Catalog::for_historical_reader`]). It is refused where an access decision would still rest on the past: on an old
//! view definition, on a former owner, or on old rows of a table that guards other data and that [`super::recheck`]
//! cannot replace with its current rows.
//!
//! Access that the role has [gained](super::gained) since covers only the rows that it can also read at present.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::RelationRead;
use sql_catalog::{Catalog, EnabledRoles, Table};
use sql_context::SessionBase;
use sql_error::{RetryScope, SqlError, code};
use txn::{KeyValue, ScanRequest, Transaction, TxnOptions};

use super::gained::{AccessChange, GainedRead};
use super::guards::Guards;
use super::present::PolicyTester;
use super::reader_id;
use crate::shared::Shared;

/// Bytes of a guard table that are compared at a time.
const PAGE_BYTES: usize = 1 << 20;

/// The access state of a historical transaction.
pub(in crate::session) struct HistoricalAccess {
    past: Arc<Catalog>,
    current: Arc<Catalog>,
    /// The role for which the transaction's catalog was derived from these two.
    reader: Option<u32>,
    /// Whether each guard table that the outermost statement has compared is unchanged.
    compared: BTreeMap<u32, bool>,
    /// The outermost statement decides access by routines, so all that they read is a guard.
    pub(super) routines_are_guards: bool,
    /// A statement was denied a changed table. A routine may have caught the error.
    pub(super) was_denied: bool,
    /// The views that the outermost statement has found to still show their old rows, and under which settings.
    pub(super) verified_views: BTreeMap<u32, Arc<SessionBase>>,
    /// A policy has read a table that has changed since. This outlasts the statement, as its cursor may.
    pub(super) has_outdated_policies: bool,
    /// Tests policies at the present time, for the outermost statement.
    pub(super) tester: Option<Box<PolicyTester>>,
    /// The transaction only serves the checks of another one, and shows its rows to nobody.
    pub(super) is_unchecked: bool,
    /// Such a transaction may go by the privileges of its own time.
    has_past_privileges: bool,
    /// The outermost statement's reads that rely on new access, with the settings under which their rows were verified.
    pub(super) gained: BTreeMap<GainedRead, Option<Arc<SessionBase>>>,
}

/// What runs a statement.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Caller {
    Client,
    Routine {
        definition_of: Option<u32>,
    },
    /// A routine of a policy that is tested at the present time too.
    RecheckedPolicy,
}

impl HistoricalAccess {
    /// REQUIRES: [`HistoricalAccess::follow`] before `past` is used.
    pub fn new(past: Arc<Catalog>) -> Self {
        let current = past.clone();
        HistoricalAccess {
            past,
            current,
            reader: None,
            compared: BTreeMap::new(),
            routines_are_guards: false,
            was_denied: false,
            verified_views: BTreeMap::new(),
            has_outdated_policies: false,
            tester: None,
            is_unchecked: false,
            has_past_privileges: false,
            gained: BTreeMap::new(),
        }
    }

    /// Begins a statement. Returns the catalog to plan it with, if that has changed.
    pub fn follow(&mut self, current: Arc<Catalog>, session: &SessionBase, is_outermost: bool) -> Option<Catalog> {
        if is_outermost {
            self.compared.clear();
            self.gained.clear();
            self.verified_views.clear();
            self.tester = None;
            self.was_denied = false;
            self.routines_are_guards = false;
        }

        let reader = reader_id(session);
        let is_derived = self.reader == Some(reader) && self.current.version == current.version;
        if is_derived || self.past.version == current.version {
            return None;
        }

        let catalog = match self.has_past_privileges {
            true => Catalog::clone(&self.past),
            false => self.past.for_historical_reader(&current, &current.enabled_roles(reader, session.database_id)),
        };
        self.current = current;
        self.reader = Some(reader);
        Some(catalog)
    }

    /// Takes effect at the next [`HistoricalAccess::follow`].
    pub(super) fn use_past_privileges(&mut self) {
        assert!(self.is_unchecked, "a client's transaction must use the current privileges");
        self.has_past_privileges = true;
        self.reader = None;
    }

    /// Notes the reads that rely on new access, of a statement that was planned with `planned`.
    pub(super) fn note_reads(&mut self, planned: &Catalog, session: &SessionBase, reads: &[Arc<RelationRead>]) {
        let change = AccessChange { past: &self.past, planned, current: &self.current, session };
        for gained in reads.iter().filter_map(|read| change.gained(read)) {
            self.gained.entry(gained).or_default();
        }
    }

    /// Whether one of these reads relies on new access to a view.
    pub(super) fn has_gained_view(
        &self,
        planned: &Catalog,
        session: &SessionBase,
        reads: &[Arc<RelationRead>],
    ) -> bool {
        let change = AccessChange { past: &self.past, planned, current: &self.current, session };
        reads.iter().any(|read| read.table.is_plain_view() && change.gained(read).is_some())
    }

    /// Whether a table and its descendants have the same values now. Needs no memory for their rows.
    pub(super) async fn is_unchanged(
        &mut self,
        shared: &Shared,
        transaction: &Transaction,
        id: u32,
    ) -> Result<bool, SqlError> {
        let has_same_types = self
            .past
            .table(id)
            .zip(self.current.table(id))
            .is_some_and(|(old, now)| old.descriptor().types == now.descriptor().types);
        Ok(has_same_types && self.first_changed(shared, transaction, &BTreeSet::from([id])).await?.is_none())
    }

    /// Checks a statement that was planned with `catalog` and uses these relations. Returns the views whose guard tables
    /// have changed, which the caller must still check.
    ///
    /// # Errors
    /// 42501; 40001 if the privileges of a relation have changed since it was planned.
    pub(super) async fn check(
        &mut self,
        shared: &Shared,
        transaction: &Transaction,
        catalog: &Catalog,
        session: &SessionBase,
        used: &[u32],
        caller: Caller,
    ) -> Result<Vec<Arc<Table>>, SqlError> {
        let reader = catalog.enabled_roles(reader_id(session), session.database_id);
        if reader.is_superuser || self.is_unchecked {
            return Ok(Vec::new());
        }
        for table in used.iter().filter_map(|id| catalog.table(*id)) {
            self.check_definition(shared, transaction, &reader, table).await?;
        }

        let policies = Guards::of_policies(catalog, &reader, used);
        let mut rechecked = BTreeSet::new();
        let mut required = BTreeSet::new();
        match catalog.rechecks_policies {
            true => rechecked = policies.relations,
            false => required = policies.relations,
        }

        let mut views = Vec::new();
        let is_elevated = session.users.definer.as_ref().is_some_and(|definer| !reader.has(definer.id));
        if caller == Caller::RecheckedPolicy {
            rechecked.extend(used);
        } else if let Caller::Routine { definition_of: Some(id) } = caller
            && let Some(view) =
                catalog.table(id).filter(|view| Guards::of_view(catalog, &reader, view, used).calls_routines)
        {
            let read = BTreeSet::from_iter(used.iter().copied());
            views.extend(self.first_changed(shared, transaction, &read).await?.map(|_| view.clone()));
        } else if is_elevated || (caller != Caller::Client && self.routines_are_guards) {
            required.extend(used);
        }
        self.routines_are_guards |= policies.calls_routines && !catalog.rechecks_policies;

        if let Some(table) = self.first_changed(shared, transaction, &required).await? {
            self.was_denied = true;
            return Err(denied(&table, "A policy, view or routine decides access by it, and it has changed since."));
        }
        if !self.has_outdated_policies {
            self.has_outdated_policies = self.first_changed(shared, transaction, &rechecked).await?.is_some();
        }

        for table in used.iter().filter_map(|id| catalog.table(*id)) {
            let guards = Guards::of_view(catalog, &reader, table, used);
            self.routines_are_guards |= guards.calls_routines;
            if self.first_changed(shared, transaction, &guards.relations).await?.is_some() {
                views.push(table.clone());
            }
        }
        Ok(views)
    }

    /// One of these relations, or of their descendants, that has changed since the snapshot of `transaction`.
    pub(super) async fn first_changed(
        &mut self,
        shared: &Shared,
        transaction: &Transaction,
        relations: &BTreeSet<u32>,
    ) -> Result<Option<Arc<Table>>, SqlError> {
        let ids = Vec::from_iter(relations.iter().flat_map(|id| self.past.table_tree(*id)).map(|table| table.id));
        for id in ids {
            let Some(table) = self.past.table(id) else { continue };
            let is_same = match self.compared.get(&id) {
                Some(known) => *known,
                None => {
                    self.current.table(id).is_some_and(|now| has_same_layout(table, now))
                        && self.past.has_same_children(&self.current, id)
                        && has_same_rows(shared, transaction, table).await?
                }
            };

            self.compared.insert(id, is_same);
            if !is_same {
                return Ok(Some(table.clone()));
            }
        }
        Ok(None)
    }

    async fn check_definition(
        &self,
        shared: &Shared,
        transaction: &Transaction,
        reader: &EnabledRoles,
        table: &Table,
    ) -> Result<(), SqlError> {
        let Some(now) = self.current.table(table.id) else {
            let owner = shared.manager.last_owner(table.id, transaction.read_timestamp()).await?;
            return match owner.is_some_and(|owner| reader.has(owner)) {
                true => Ok(()),
                false => Err(denied(table, "It was dropped since. Only its last owner may read it.")),
            };
        };

        // A node that has not heard of an acknowledged REVOKE still sees the lock that it took.
        if now.lock.is_some() {
            shared.manager.refresh().await?;
            if shared.manager.current().table(now.id).is_none_or(|newest| newest.version != now.version) {
                let message = format!("restart transaction: relation \"{}\" was altered concurrently", now.name);
                return Err(SqlError::new(code::SERIALIZATION_FAILURE, message).retrying(RetryScope::Transaction));
            }
        }

        if table.view != now.view && !reader.has(now.owner) {
            return Err(denied(table, "Its definition has changed since. Only its owner may read the old one."));
        }
        if now.row_security.is_enabled && !reader.sees_all_of(now) && !self.policies_fit_past(now) {
            return Err(denied(table, "Its policies use columns that were added or renamed since."));
        }
        Ok(())
    }

    /// Whether the column names in a table's current policies meant the same columns in the past.
    fn policies_fit_past(&self, table: &Table) -> bool {
        let conditions = table.row_security.policies.iter().filter_map(|policy| policy.using.as_ref());

        conditions.flat_map(|condition| &condition.reads).all(|read| {
            let name = |catalog: &Catalog, id: u32| Some(catalog.table(read.table)?.column_by_id(id)?.name.clone());
            read.columns.iter().all(|id| name(&self.past, *id) == name(&self.current, *id))
        })
    }
}

/// Whether the same names lead to the same stored values in both versions of a relation.
fn has_same_layout(old: &Table, now: &Table) -> bool {
    let mut columns = old.columns.iter().filter(|column| column.is_nameable());

    (old.schema_id, &old.name, old.primary.index_id) == (now.schema_id, &now.name, now.primary.index_id)
        && old.view == now.view
        && columns.all(|column| now.column_by_id(column.id).is_some_and(|now| now.name == column.name))
}

/// Whether a table has the same rows now as at the snapshot of `past`.
async fn has_same_rows(shared: &Shared, past: &Transaction, table: &Table) -> Result<bool, SqlError> {
    if table.is_plain_view() {
        return Ok(true);
    }
    let present = shared.database.begin(TxnOptions::default())?;
    present.set_non_blocking(true);

    let mut old_rows = RowReader::new(past, table);
    let mut new_rows = RowReader::new(&present, table);
    let is_same = loop {
        let old = old_rows.next().await?;
        let new = new_rows.next().await?;
        if old != new || old.is_none() {
            break old == new;
        }
    };

    present.commit().await?;
    Ok(is_same)
}

/// Reads the stored rows of a table, a page at a time.
struct RowReader<'a> {
    transaction: &'a Transaction,
    request: Option<ScanRequest>,
    requested_bytes: usize,
    page: std::vec::IntoIter<KeyValue>,
}

impl<'a> RowReader<'a> {
    fn new(transaction: &'a Transaction, table: &Table) -> Self {
        let (start, end) = table.index_span(&table.primary);
        RowReader {
            transaction,
            request: Some(ScanRequest::over(start, end)),
            requested_bytes: 0,
            page: Vec::new().into_iter(),
        }
    }

    async fn next(&mut self) -> Result<Option<KeyValue>, SqlError> {
        while self.page.as_slice().is_empty()
            && let Some(mut request) = self.request.take()
        {
            request.max_bytes = Shortcut::VerificationPages.next_page_bytes(PAGE_BYTES, &mut self.requested_bytes);
            let page = self.transaction.scan(&request).await?;
            self.request = page.resume.map(|rest| request.resumed(rest));
            self.page = page.rows.into_iter();
        }
        Ok(self.page.next())
    }
}

pub(super) fn denied(table: &Table, reason: &str) -> SqlError {
    SqlError::denied(format!("permission denied to read {} {} as of that time", table.kind(), table.name))
        .detail(reason)
        .hint("Read at a later time, or without AS OF SYSTEM TIME.")
}
