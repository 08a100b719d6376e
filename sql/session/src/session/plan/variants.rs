//! The plans of a statement whose plan depends on its parameter values.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::tree::EvalContext;
use sql_context::memory::Hold;
use sql_types::Datum;

use super::Planned;

/// The estimated memory of one statement's plans for different partitions. Like that of a generic plan, its limit
/// grows with their number. The cache starts anew at the limit.
const BYTES_PER_PARTITION: usize = 8 << 10;
const BYTES_MIN: usize = 512 << 10;
const BYTES_MAX: usize = 8 << 20;

const BYTES_PER_TEXT_BYTE: usize = 64;
const BYTES_PER_TABLE: usize = 1 << 10;

/// The number of recent custom plans that are cached.
const CUSTOM_PLANS_MAX: usize = 4;
/// Plans that hold longer values are not cached.
const VALUE_BYTES_MAX: usize = 256;
const VERDICTS_MAX: usize = 256;

/// Belongs to an outline, and is discarded with it when the catalog, the statistics or the settings change.
#[derive(Default)]
pub(crate) struct Variants {
    /// Plans that hold no values, by the partitions that they read at the top level.
    by_partitions: BTreeMap<Vec<Vec<usize>>, Vec<(Arc<Planned>, Hold)>>,
    bytes: usize,
    /// Plans with the values that they hold, the newest first.
    custom: VecDeque<(Vec<Datum>, Arc<Planned>, Hold)>,
    /// For each class of values, whether a plan without them is as good.
    verdicts: BTreeMap<Vec<u8>, bool>,
    /// The number of executions so far.
    pub executions: usize,
}

impl Variants {
    /// The estimated memory of one plan of a statement.
    pub fn bytes_of(plan: &Planned, sql: &str) -> usize {
        sql.len() * BYTES_PER_TEXT_BYTE + plan.tables.len() * BYTES_PER_TABLE
    }

    pub fn parameterized(&self, partitions: &[Vec<usize>], values: &EvalContext<'_>) -> Option<Arc<Planned>> {
        let (found, _) = self.by_partitions.get(partitions)?.iter().find(|(plan, _)| plan.dependence.admits(values))?;
        Shortcut::PreparedPlans.is_taken().then(|| found.clone())
    }

    pub fn add_parameterized(&mut self, partitions: Vec<Vec<usize>>, plan: Arc<Planned>, hold: Hold) {
        let bytes = hold.bytes();
        if self.bytes + bytes > (plan.dependence.partition_count() * BYTES_PER_PARTITION).clamp(BYTES_MIN, BYTES_MAX) {
            self.by_partitions.clear();
            self.bytes = 0;
        }
        self.bytes += bytes;
        self.by_partitions.entry(partitions).or_default().push((plan, hold));
    }

    pub fn custom(&self, held: &[Datum], values: &EvalContext<'_>) -> Option<Arc<Planned>> {
        let (_, found, _) = self.custom.iter().find(|(own, plan, _)| own == held && plan.dependence.admits(values))?;
        Shortcut::PreparedPlans.is_taken().then(|| found.clone())
    }

    pub fn add_custom(&mut self, held: Vec<Datum>, plan: Arc<Planned>, hold: Hold) {
        if held.iter().all(is_cache_key) && !plan.has_frozen_time {
            self.custom.push_front((held, plan, hold));
            self.custom.truncate(CUSTOM_PLANS_MAX);
        }
    }

    pub fn verdict(&self, class: &[u8]) -> Option<bool> {
        self.verdicts.get(class).copied()
    }

    pub fn set_verdict(&mut self, class: Vec<u8>, is_as_good: bool) {
        if self.verdicts.len() == VERDICTS_MAX {
            self.verdicts.clear();
        }
        self.verdicts.insert(class, is_as_good);
    }
}

/// Whether a value is small, and identical to all that equal it. `1.0` equals `1.00`, and a day equals 24 hours.
fn is_cache_key(value: &Datum) -> bool {
    use Datum::{Bool, Date, Enum, Int2, Int4, Int8, Null, Text, Timestamp, TimestampTz, Uuid};
    matches!(
        value,
        Null | Bool(_)
            | Int2(_)
            | Int4(_)
            | Int8(_)
            | Text(_)
            | Date(_)
            | Timestamp(_)
            | TimestampTz(_)
            | Uuid(_)
            | Enum(_)
    ) && value.heap_bytes() <= VALUE_BYTES_MAX
}
