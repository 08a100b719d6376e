//! The descriptors that `lo_open` returns. They last until they are closed, or their transaction or subtransaction ends.

use std::sync::Arc;

use sql_context::memory::Hold;
use sql_error::{SqlError, code};
use sql_execute::large_objects::LargeObjectStore;
use txn::{NestedStatement, StatementView};

/// The open descriptors of a transaction, by number. A clone is cheap.
#[derive(Clone, Default)]
pub(crate) struct Descriptors {
    open: Option<imbl::OrdMap<i32, Descriptor>>,
    /// How many have been opened so far.
    opened: u64,
}

/// An open large object.
#[derive(Clone)]
pub(super) struct Descriptor {
    pub id: u32,
    pub offset: u64,
    /// Set if it is only for reading.
    pub snapshot: Option<Arc<Snapshot>>,
    serial: u64,
    _hold: Arc<Hold>,
}

/// The data as it was when a descriptor was opened.
pub(super) struct Snapshot {
    store: LargeObjectStore,
    /// `None` for a fork, which has a view of its own.
    view: Option<StatementView>,
}

impl Snapshot {
    /// Saves the view of the current statement, which `store` reads.
    pub async fn take(store: &LargeObjectStore) -> Result<Self, SqlError> {
        let transaction = store.transaction.fork().await?;
        let view = Arc::ptr_eq(&transaction, &store.transaction).then(|| transaction.suspend());
        let store = LargeObjectStore { transaction, ..store.clone() };
        Ok(Snapshot { store, view })
    }

    /// A store that reads it, for as long as the statement lasts.
    pub fn resume(&self) -> (LargeObjectStore, Option<NestedStatement>) {
        (self.store.clone(), self.view.clone().map(|view| self.store.transaction.resume(view)))
    }
}

impl Descriptors {
    /// Opens a descriptor under the lowest free number. Dumps rely on that.
    pub(super) fn open(&mut self, id: u32, snapshot: Option<Snapshot>, hold: Hold) -> i32 {
        let open = self.open.get_or_insert_default();
        let count = open.len() as i32;
        let has_gap = open.get_max().is_some_and(|(last, _)| *last >= count);
        let number = if has_gap { (0..count).find(|number| !open.contains_key(number)) } else { None }.unwrap_or(count);

        let snapshot = snapshot.map(Arc::new);
        open.insert(number, Descriptor { id, offset: 0, snapshot, serial: self.opened, _hold: Arc::new(hold) });
        self.opened += 1;
        number
    }

    pub(super) fn get(&mut self, number: i32) -> Result<&mut Descriptor, SqlError> {
        let invalid = || SqlError::new(code::UNDEFINED_OBJECT, format!("invalid large-object descriptor: {number}"));
        self.open.as_mut().and_then(|open| open.get_mut(&number)).ok_or_else(invalid)
    }

    pub(super) fn close(&mut self, number: i32) {
        if let Some(open) = &mut self.open {
            open.remove(&number);
        }
    }

    pub(super) fn close_if(&mut self, is_closed: impl Fn(&Descriptor) -> bool) {
        let closed = self.open.iter().flatten().filter(|(_, descriptor)| is_closed(descriptor));
        for number in Vec::from_iter(closed.map(|(number, _)| *number)) {
            self.close(number);
        }
    }

    /// Separates the descriptors so far from later ones.
    pub fn mark(&self) -> u64 {
        self.opened
    }

    /// Closes those that were opened since a mark. The others keep their offsets.
    pub fn close_since(&mut self, mark: u64) {
        if self.opened > mark {
            self.close_if(|descriptor| descriptor.serial >= mark);
        }
    }
}
