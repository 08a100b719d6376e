//! What the writes of a statement leave to be done at its end.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use sql_catalog::Command;
use sql_context::Row;
use sql_context::memory::{ClientMemory, Hold};
use sql_error::SqlError;
use sql_types::row_bytes;

use super::prefetch::Prefetched;
use crate::deferred::Subject;
use crate::routines::TriggerCall;

/// What a key takes in a set besides its bytes.
const KEY_OVERHEAD_BYTES: usize = 64;

/// See the module.
#[derive(Debug)]
pub struct Pending {
    /// The keys that went, for each foreign key that acts on that; behind each the key that it became, if it was updated.
    pub(super) removals: BTreeMap<Removal, Vec<Row>>,
    pub(super) checks: Checks,
    /// The AFTER triggers that are to fire, in this order.
    pub(super) after_rows: Vec<TriggerCall>,
    pub(super) after_statement: Vec<TriggerCall>,
    /// What it has begun to do to tables that have triggers.
    pub(super) begun: BTreeSet<(u32, Command)>,
    /// Of the rows that an ON CONFLICT is at.
    pub(super) prefetched: Option<Prefetched>,
    /// The keys of the rows that it must not change a second time.
    touched: BTreeSet<Bytes>,
    held: Hold,
}

/// What is to be checked, each with the values that its subject says.
pub(super) type Checks = BTreeMap<Subject, Vec<Row>>;

/// A foreign key whose referenced rows were changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Removal {
    /// The table that has it, and its OID.
    pub table: u32,
    pub constraint: u32,
    pub is_update: bool,
}

impl Pending {
    /// Nothing.
    pub fn new(memory: &ClientMemory) -> Self {
        Pending {
            removals: BTreeMap::new(),
            checks: Checks::new(),
            after_rows: Vec::new(),
            after_statement: Vec::new(),
            begun: BTreeSet::new(),
            prefetched: None,
            touched: BTreeSet::new(),
            held: memory.nothing(),
        }
    }

    pub(super) fn check_later(&mut self, subject: Subject, values: Row) -> Result<(), SqlError> {
        self.held.grow(row_bytes(&values))?;
        self.checks.entry(subject).or_default().push(values);
        Ok(())
    }

    pub(super) fn act_later(&mut self, removal: Removal, values: Row) -> Result<(), SqlError> {
        self.held.grow(row_bytes(&values))?;
        self.removals.entry(removal).or_default().push(values);
        Ok(())
    }

    pub(super) fn fire_later(&mut self, call: TriggerCall) -> Result<(), SqlError> {
        self.held.grow(size_of::<TriggerCall>() + call.old.heap_bytes() + call.new.heap_bytes())?;
        self.after_rows.push(call);
        Ok(())
    }

    /// Notes that a row is changed. Answers whether this is the first time.
    pub(super) fn touch(&mut self, key: &Bytes) -> Result<bool, SqlError> {
        self.held.grow(KEY_OVERHEAD_BYTES + key.len())?;
        Ok(self.touched.insert(key.clone()))
    }

    pub(super) fn is_touched(&self, key: &Bytes) -> bool {
        self.touched.contains(key)
    }
}
