//! Serves a historical read whose guard tables or privileges have changed, by deciding access at the present time too.
//!
//! Invariant: a row under a policy is shown only if the policy holds both with the old and with the current rows of its
//! guard tables. The first keeps a new member out of the past, and the second keeps a former member out.

use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::RelationRead;
use sql_bind::tree::RoutineCall;
use sql_catalog::Catalog;
use sql_context::SessionBase;
use sql_error::{RetryScope, SqlError};
use sql_execute::KeptRows;
use sql_types::Datum;
use txn::Timestamp;

use super::gained::GainedRead;
use super::guards::Guards;
use super::historical::{Caller, HistoricalAccess, denied};
use super::present::{Compared, PolicyTester, are_rows_witnessed, values_still_returned};
use super::reader_id;
use crate::session::Session;

/// Rather than compare more rows, a follower read moves to the present.
const FOLLOWER_ROWS_MAX: usize = 1_000;

impl Session {
    /// Makes a historical transaction test policies at the present time too, and treat views as security barriers, if
    /// a plan may need either. Returns whether the statement must be planned again.
    pub(in crate::session) async fn starts_rechecking(
        &mut self,
        used: &[u32],
        reads: &[Arc<RelationRead>],
        calls_routines: bool,
    ) -> Result<bool, SqlError> {
        let Some(handle) = self.open.handle.as_mut().filter(|handle| !handle.catalog.rechecks_policies) else {
            return Ok(false);
        };
        let Some(access) = handle.access.as_mut().filter(|access| !access.is_unchecked) else { return Ok(false) };

        let session = self.settings.base();
        let reader = handle.catalog.enabled_roles(reader_id(session), session.database_id);
        let guards = Guards::of_policies(&handle.catalog, &reader, used);

        // The tables that a routine reads are known only when it runs.
        let is_needed = (guards.calls_routines && calls_routines)
            || access.has_gained_view(&handle.catalog, session, reads)
            || Box::pin(access.first_changed(&self.shared, &handle.transaction, &guards.relations)).await?.is_some();
        if is_needed {
            let mut catalog = Catalog::clone(&handle.catalog);
            catalog.rechecks_policies = true;
            // No cached plan fits it.
            catalog.version = 0;
            handle.catalog = Arc::new(catalog);
        }
        Ok(is_needed)
    }

    /// Checks a historical statement that uses these relations.
    ///
    /// # Errors
    /// As [`HistoricalAccess::check`].
    pub(in crate::session) async fn check_historical_access(&mut self, used: &[u32]) -> Result<(), SqlError> {
        let Some(handle) = &mut self.open.handle else { return Ok(()) };
        let Some(access) = &mut handle.access else { return Ok(()) };
        let caller = match self.calls.is_within() {
            true if self.calls.is_rechecked => Caller::RecheckedPolicy,
            true => Caller::Routine { definition_of: self.calls.definition_of.as_ref().map(|(id, _)| *id) },
            false => Caller::Client,
        };

        let then = handle.transaction.read_timestamp();
        let session = self.settings.base();
        let views = access.check(&self.shared, &handle.transaction, &handle.catalog, session, used, caller).await?;
        for view in views {
            // A routine of the view may run as another role than the one that reads the view.
            let settings = match &self.calls.definition_of {
                Some((id, outside)) if *id == view.id => outside.clone(),
                _ => self.settings.base().clone(),
            };
            if self.historical_access()?.verified_views.get(&view.id).is_some_and(|known| Arc::ptr_eq(known, &settings))
            {
                continue;
            }

            let mut past = self.unchecked_reader(settings.clone(), then).await?;
            let present = self.unchecked_reader(settings.clone(), self.shared.database.now()?).await?;
            if !are_rows_witnessed(&mut past, [None, Some(present)], Compared::View(&view), usize::MAX).await? {
                return Err(denied(
                    &view,
                    "It decides access, and no longer shows some of the rows that it showed then.",
                ));
            }
            self.historical_access()?.verified_views.insert(view.id, settings);
        }

        if !self.historical_access()?.gained.is_empty() {
            Box::pin(self.check_gained_reads(used)).await?;
        }
        Ok(())
    }

    /// Must precede [`Session::check_historical_access`] for each plan.
    pub(in crate::session) fn note_past_reads(&mut self, reads: &[Arc<RelationRead>]) {
        if let Some(handle) = &mut self.open.handle
            && let Some(access) = handle.access.as_mut().filter(|access| !access.is_unchecked)
        {
            access.note_reads(&handle.catalog, self.settings.base(), reads);
        }
    }

    /// Refuses a read that would show a row which its role could read neither then nor now.
    ///
    /// The statement's conditions play no part, since a refusal would then tell whether a hidden row meets them.
    async fn check_gained_reads(&mut self, used: &[u32]) -> Result<(), SqlError> {
        let settings = self.settings.base().clone();
        let may_advance =
            self.open.statements == 0 && self.open.as_of.as_ref().is_some_and(|as_of| as_of.is_follower_read());

        let gained = self.historical_access()?.gained.clone();
        for (read, verified) in gained {
            let is_verified = verified.is_some_and(|known| !read.is_filtered || Arc::ptr_eq(&known, &settings));
            if is_verified || !used.contains(&read.table) {
                continue;
            }
            if self.shows_nothing_new(&read, may_advance).await? {
                self.historical_access()?.gained.insert(read, Some(settings.clone()));
                continue;
            }

            let catalog = self.catalog();
            let table = catalog.table(read.table).ok_or_else(|| SqlError::internal("a plan's relation is missing"))?;
            let error = denied(table, "It had rows or values that you could not read then, and cannot read now.");
            let Some(as_of) = self.open.as_of.as_mut().filter(|_| may_advance) else { return Err(error) };
            as_of.timestamp = self.shared.database.now()?;
            return Err(error.retrying(RetryScope::Transaction));
        }
        Ok(())
    }

    async fn shows_nothing_new(&mut self, read: &GainedRead, may_give_up: bool) -> Result<bool, SqlError> {
        let shared = self.shared.clone();
        let transaction = self.open_handle().transaction.clone();
        let compares_storage = !read.is_filtered && !may_give_up && Shortcut::UnchangedPast.is_taken();
        if compares_storage && self.historical_access()?.is_unchanged(&shared, &transaction, read.table).await? {
            return Ok(true);
        }

        let settings = self.settings.base().clone();
        let then = transaction.read_timestamp();
        let mut former = None;
        if read.had_privileges {
            let mut reader = self.unchecked_reader(settings.clone(), then).await?;
            reader.historical_access()?.use_past_privileges();
            reader.adopt_catalog()?;
            former = Some(reader);
        }

        let mut past = self.unchecked_reader(settings.clone(), then).await?;
        let present = self.unchecked_reader(settings, shared.database.now()?).await?;
        let rows_max = if may_give_up { FOLLOWER_ROWS_MAX } else { usize::MAX };
        are_rows_witnessed(&mut past, [former, Some(present)], Compared::Read(read), rows_max).await
    }

    /// Evaluates [`sql_bind::tree::Effect::CurrentPolicy`]. REQUIRES: the row has passed the policies of the past.
    pub(in crate::session) async fn recheck_policy(&mut self, args: &[Datum]) -> Result<bool, SqlError> {
        let access = self.historical_access()?;
        if !access.has_outdated_policies {
            return Ok(true);
        }

        let kept = access.tester.take();
        let settings_version = self.settings.version();
        let mut tester = match kept.filter(|tester| tester.settings_version == settings_version) {
            Some(tester) => tester,
            None => {
                let present = self.unchecked_reader(self.settings.base().clone(), self.shared.database.now()?).await?;
                Box::new(PolicyTester::new(present, settings_version))
            }
        };

        let catalog = self.catalog();
        let passes = tester.passes(&catalog, &args[1..]).await?;
        self.historical_access()?.tester = Some(tester);
        Ok(passes)
    }

    /// The old values of a call that was just denied a changed table, if the same call still returns them all.
    pub(in crate::session) async fn recheck_call(
        &mut self,
        call: Arc<RoutineCall>,
        args: Vec<Datum>,
    ) -> Result<Option<KeptRows>, SqlError> {
        // A caller that decides access could grant it because a value is missing from the old result.
        let settings = self.settings.base().clone();
        let is_guard =
            settings.users.definer.is_some() || self.calls.is_rechecked || self.calls.definition_of.is_some();
        let Ok(access) = self.historical_access() else { return Ok(None) };
        if is_guard || access.routines_are_guards || !std::mem::take(&mut access.was_denied) {
            return Ok(None);
        }

        let then = self.open_handle().transaction.read_timestamp();
        let mut past = self.unchecked_reader(settings.clone(), then).await?;
        let mut present = self.unchecked_reader(settings, self.shared.database.now()?).await?;
        values_still_returned(&mut past, &mut present, call, args).await
    }

    /// A session that takes no table locks, since those could queue behind DDL that waits for this session.
    async fn unchecked_reader(
        &mut self,
        settings: Arc<SessionBase>,
        time: Timestamp,
    ) -> Result<Box<Session>, SqlError> {
        let mut reader = Box::pin(self.open_reader(settings, Some(time))).await?;
        reader.historical_access()?.is_unchecked = true;
        Ok(reader)
    }

    fn historical_access(&mut self) -> Result<&mut HistoricalAccess, SqlError> {
        let access = self.open.handle.as_mut().and_then(|handle| handle.access.as_deref_mut());
        access.ok_or_else(|| SqlError::internal("the transaction is not historical"))
    }
}
