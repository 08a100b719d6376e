//! Counts the memory of one guarded computation on a thread that has no query's account.
//!
//! The account is opened at the first check, so short computations never have one. It is closed when the computation
//! ends: from then on, the owner of the result counts it.

use std::cell::RefCell;
use std::sync::Arc;

use sql_error::SqlError;

use crate::memory::{Account, Pool, held_by_thread};

thread_local! {
    static ACCOUNT: RefCell<Option<Arc<Account>>> = const { RefCell::new(None) };
}

/// Closes the account when dropped.
pub(super) struct Release;

impl Drop for Release {
    #[inline]
    fn drop(&mut self) {
        ACCOUNT.take();
    }
}

/// Reserves the thread's allocations above `baseline`, or since the first check, and checks that `wanted_bytes` fit too.
pub(super) fn check(pool: &Arc<Pool>, baseline: Option<i64>, wanted_bytes: usize) -> Result<(), SqlError> {
    ACCOUNT.with_borrow_mut(|account| {
        let account =
            account.get_or_insert_with(|| Account::above(pool, baseline.or_else(held_by_thread).unwrap_or(0)));
        account.reconcile()?;
        account.room_for(wanted_bytes)
    })
}
