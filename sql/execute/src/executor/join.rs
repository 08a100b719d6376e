//! Joins: a loop over the left rows, and for each a probe that finds the right ones.
//!
//! A probe does not know how often it will be asked, nor how large its table is. With an index it begins by looking each key up; from
//! [`LOOKUPS_ALONE`] on it may also read as many rows into a hash table each time as the look-up costs, and uses that once it is
//! whole. Whichever way would have been the better one, it takes a small multiple of that. A unique key that is found in the
//! partial table needs no lookup.
//!
//! The hash table covers rows that no lookup would read. If one of them raises an error, the probe drops the table and keeps
//! to lookups, which raise that error only if they reach the row.
//!
//! Source: the ski-rental problem (Karlin et al., "Competitive Snoopy Caching", 1988).

use std::sync::Arc;

use futures::future::BoxFuture;
use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Expr, JoinKind, Traits};
use sql_context::cpu::TimeSlice;
use sql_context::memory::Hold;
use sql_error::stack::level;
use sql_plan::QueryPlan;
use sql_plan::physical::{PhysicalNode, PhysicalPlan, Probe, Subplans};
use sql_types::Datum;

use super::buffer::{KeyTable, NumberList, RowBuffer, key_of, packed};
use super::cursor::{Cursor, Opened, Operator};
use super::lookup::ReadAhead;
use super::{Execution, Result, is_row_error, system_scan};
use crate::Running;
use crate::mutation::{self, Mutant};

/// The lookups before a hash table is started: single ones, and batched ones.
const LOOKUPS_ALONE: usize = 32;
const BATCHED_LOOKUPS_ALONE: usize = 640;

/// Reading, returning, storing and hashing a row are a step each.
const STEPS_A_ROW: usize = 4;

/// How many rows a scan reads in the time of a look-up: of one by itself, and of one in a batch.
const ROWS_A_LOOKUP: usize = 128;
const ROWS_A_BATCHED_LOOKUP: usize = 12;
/// The same for a cached system table.
const ROWS_A_CACHED_LOOKUP: usize = 6;

/// A hash table that an index can stand in for is given up at this size.
const OPTIONAL_BYTES_MAX: usize = 32 << 20;

/// What a row takes in a hash table besides its values, about.
const ENTRY_BYTES: usize = 80;

pub(super) fn nested_loop(rel: &PhysicalPlan, kind: JoinKind) -> Opened<'_> {
    Box::new(NestedLoop { rel, kind, left: ReadAhead::below(rel), right: None, is_right_empty: false })
}

struct NestedLoop<'p> {
    rel: &'p PhysicalPlan,
    kind: JoinKind,
    left: ReadAhead<'p>,
    right: Option<Cursor<'p>>,
    is_right_empty: bool,
}

impl<'p> Operator<'p> for NestedLoop<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            if let Some(right) = &mut self.right
                && right.next(run).await?
            {
                return Ok(true);
            }
            while self.left.next(run).await? {
                let outer = &self.rel.inputs[0].columns;
                run.restart(&self.rel.inputs[1], |cte| cte.outer.iter().any(|id| outer.contains(id)));

                let right = self.right.insert(Cursor::new(&self.rel.inputs[1]));
                let has_row = !self.is_right_empty && right.next(run).await?;
                if self.is_right_empty || (!has_row && run.is_always_empty(right.rel)) {
                    self.right = None;
                    let is_new = !std::mem::replace(&mut self.is_right_empty, true);
                    if is_new
                        && matches!(self.kind, JoinKind::Inner | JoinKind::Semi)
                        && only_reads(&self.rel.inputs[0])
                        && Shortcut::EmptyJoinStop.is_taken()
                    {
                        return Ok(false);
                    }
                }
                match (self.kind, has_row) {
                    (JoinKind::Semi, true) | (JoinKind::Anti, false) => self.right = None,
                    (JoinKind::Left, false) => run.set_null(&self.rel.inputs[1].columns),
                    (JoinKind::Anti, true) => {
                        self.right = None;
                        continue;
                    }
                    (_, false) => continue,
                    (_, true) => {}
                }
                return Ok(true);
            }
            Ok(false)
        })
    }
}

/// Whether nothing is lost if a plan does not run to its end.
fn only_reads(plan: &PhysicalPlan) -> bool {
    use PhysicalNode::{Cte, Lock, SharedCte};
    let mut has_effects = plan.traits().has(Traits::VOLATILE | Traits::EFFECTS | Traits::SUBQUERY);
    plan.walk(&mut |part| has_effects |= matches!(part.node, Cte { .. } | Lock { .. } | SharedCte { .. }));
    !has_effects
}

/// Rows, chained by their keys in the order in which they came. A key with a NULL equals none.
#[derive(Default)]
struct HashTable {
    rows: RowBuffer,
    /// The first and the last row of each key.
    chains: KeyTable,
    /// For each row the next one of its key; 0 for none.
    next: NumberList,
    /// Its memory in the query of a constraint, which has no account.
    held: Option<Hold>,
}

impl HashTable {
    /// Reads rows for so many steps of work. Answers whether these were all.
    async fn fill<'p>(
        &mut self,
        input: &mut Cursor<'p>,
        rel: &'p PhysicalPlan,
        keys: &'p [Expr],
        steps: usize,
        run: &mut Execution<'p>,
    ) -> Result<bool> {
        let end = run.steps.saturating_add(steps);
        while run.steps < end {
            if !input.next(run).await? {
                return Ok(true);
            }
            let at = self.rows.len();
            run.keep(&rel.columns, &mut self.rows)?;
            self.next.push(0, run)?;
            if let Some(key) = join_key(keys, run).await?
                && let Some([_, last]) =
                    self.chains.update(&key, run, |old| [old.map_or(at, |[first, _]| first), at])?
            {
                self.next.set(last, at)?;
            }
        }
        Ok(false)
    }

    /// Whether a table that lookups can replace may grow further.
    fn has_room(&mut self, run: &Execution<'_>) -> bool {
        let bytes = self.rows.bytes() + ENTRY_BYTES * self.rows.len();
        bytes < OPTIONAL_BYTES_MAX
            && (run.check.is_none()
                || self.held.get_or_insert_with(|| run.running.memory.nothing()).resize(bytes).is_ok())
    }

    async fn first<'p>(&self, values: &'p [Expr], run: &mut Execution<'p>) -> Result<Option<usize>> {
        let Some(key) = join_key(values, run).await? else { return Ok(None) };
        Ok(self.chains.get(&key)?.map(|[first, _]| first))
    }

    fn after(&self, at: usize) -> Result<Option<usize>> {
        Ok(Some(self.next.get(at)?).filter(|next| *next > 0))
    }
}

async fn join_key<'p>(exprs: &'p [Expr], run: &mut Execution<'p>) -> Result<Option<Vec<u8>>> {
    let values = run.eval_all(exprs).await?;
    (!values.iter().any(Datum::is_null)).then(|| key_of(&values)).transpose()
}

/// What a probe keeps from one time to the next.
pub(super) struct ProbeState<'p> {
    /// The values of the outer columns that its table is for.
    outer: Vec<u8>,
    /// Its table stands in for lookups whose rows depend on settings that the statement may change.
    pub follows_settings: bool,
    asked: usize,
    /// How many of the next lookups were prefetched.
    prefetched: usize,
    /// How much work may go into its table, and how much has.
    allowed: usize,
    steps: usize,
    /// The estimated rows of the whole table, once they are needed.
    expected_rows: Option<usize>,
    building: Option<Box<(HashTable, Cursor<'p>)>>,
    built: Option<Arc<HashTable>>,
}

impl<'p> ProbeState<'p> {
    fn new(rel: &'p PhysicalPlan, outer: Vec<u8>, plan: &QueryPlan, running: &Running) -> Self {
        let building = Some(Box::new((HashTable::default(), Cursor::below(rel))));
        let follows_settings =
            running.routines.is_some() && rel.inputs.len() == 2 && reads_settings(rel, &plan.subplans);
        ProbeState {
            outer,
            follows_settings,
            asked: 0,
            prefetched: 0,
            allowed: 0,
            steps: 0,
            expected_rows: None,
            building,
            built: None,
        }
    }

    /// Counts a lookup. Returns how many steps to spend on the hash table now.
    fn count_lookup(&mut self, rel: &PhysicalPlan, probe: &Probe, run: &Execution<'_>) -> usize {
        self.asked += 1;
        let steps = self.earned_steps(rel, probe, run);
        // Without an index, the hash table is the plain path.
        if !probe.is_indexed || rel.inputs.len() < 2 {
            return steps;
        }

        let steps = Shortcut::LookupHashTable.select(0, steps, if self.asked > 1 { usize::MAX } else { steps });
        Shortcut::LookupHashTable.reached_if(steps > 0);
        steps
    }

    /// The work on a hash table that the lookups so far justify.
    fn earned_steps(&mut self, rel: &PhysicalPlan, probe: &Probe, run: &Execution<'_>) -> usize {
        if !probe.is_indexed {
            // The first time may be the only one. Single rows, groups and system tables are read whole either way.
            let is_first = rel.inputs.len() == 2 && self.asked == 1;
            let is_whole = || {
                rel.inputs[0].as_scan().is_some_and(|scan| scan.access.is_point(&scan.table))
                    || has_groups(&rel.inputs[1])
                    || matches!(source_of(&rel.inputs[0]).node, PhysicalNode::System { .. })
            };
            return if is_first && !is_whole() { 0 } else { usize::MAX };
        }

        let source = source_of(&rel.inputs[0]);
        if let PhysicalNode::System { table, .. } = source.node {
            // A system table builds all its rows at once.
            let cached = system_scan::cached(table, run);
            let lookups = cached.map_or(LOOKUPS_ALONE, |cached| cached.rows.len() / ROWS_A_CACHED_LOOKUP);
            let is_by_oid = probe.keys.iter().all(|key| key.ty.base.is_oid());
            return if self.asked <= if is_by_oid { lookups } else { LOOKUPS_ALONE } { 0 } else { usize::MAX };
        }

        // Other inputs cannot pause, because lookups overwrite their columns, and a lookup may read any number of rows. They
        // are computed whole once the query has done as much work.
        if !is_resumable(&rel.inputs[0]) {
            self.allowed += STEPS_A_ROW * if self.prefetched > 0 { ROWS_A_BATCHED_LOOKUP } else { ROWS_A_LOOKUP };
            self.prefetched = self.prefetched.saturating_sub(1);
            let is_earned = ((run.steps + self.allowed) / STEPS_A_ROW) as f64 > rel.inputs[0].cost.total;
            return if is_earned && self.asked > 1 { usize::MAX } else { 0 };
        }

        let is_batched = self.prefetched > 0;
        self.prefetched = self.prefetched.saturating_sub(1);
        let (each, all) = (source_of(&rel.inputs[1]).rows, source.rows);
        if is_batched || self.asked > LOOKUPS_ALONE {
            let rows = if is_batched { ROWS_A_BATCHED_LOOKUP } else { ROWS_A_LOOKUP };
            self.allowed = self.allowed.saturating_add(STEPS_A_ROW * rows.max(each as usize));
        }
        if self.asked < LOOKUPS_ALONE {
            return 0;
        }

        // A partial table saves few lookups, so it is started only once it is likely to be finished.
        let rows = *self.expected_rows.get_or_insert_with(|| analyzed_rows(&rel.inputs[0]) as usize);
        // A part of an index conflicts with few writers, so it may be read sooner than a whole table.
        let is_narrow = matches!(&source.node, PhysicalNode::Scan(scan)
            if scan.statistics.is_some() && scan.access.paths.iter().all(|path| !path.is_whole()));
        // So may a table whose rows the lookups have probably all read.
        let are_repeating = self.asked as f64 * each > all;
        let is_early = is_batched && !is_narrow && !are_repeating && self.asked < BATCHED_LOOKUPS_ALONE;
        if is_early || self.allowed / STEPS_A_ROW < rows { 0 } else { self.allowed.saturating_sub(self.steps) }
    }

    async fn build(
        &mut self,
        rel: &'p PhysicalPlan,
        probe: &'p Probe,
        steps: usize,
        run: &mut Execution<'p>,
    ) -> Result<()> {
        /// The size of an optional table is checked after this much work.
        const CHECK_STEPS: usize = 4096;

        // The query of a constraint cannot leave its caller's thread.
        let mut slice = run.check.map(|_| TimeSlice::begin());
        let end = self.steps.saturating_add(steps);
        while self.steps < end
            && let Some(mut building) = self.building.take()
        {
            let ((table, input), before) = (&mut *building, run.steps);
            if table.fill(input, rel, &probe.keys, CHECK_STEPS.min(end - self.steps), run).await? {
                self.built = Some(Arc::new(building.0));
            } else if steps == usize::MAX || table.has_room(run) {
                self.building = Some(building);
            }
            self.steps += run.steps - before;
            if let Some(slice) = &mut slice {
                slice.give_way().await;
            }
        }
        Ok(())
    }

    async fn open(&mut self, rel: &'p PhysicalPlan, probe: &'p Probe, run: &mut Execution<'p>) -> Result<Opened<'p>> {
        if let Some((partial, _)) = self.building.as_deref_mut() {
            if self.prefetched == 0
                && partial.rows.len() > 0
                && has_unique_keys(rel)
                && let Some(at) = partial.first(&probe.values, run).await?
            {
                partial.rows.load(at, &rel.columns, &mut run.row)?;
                return Ok(super::source::unit());
            }
            // An input that has been read ahead is in memory already.
            let is_buffered = run.started.contains_key(&rel.inputs[0].id);
            if let steps @ 1.. = if is_buffered { usize::MAX } else { self.count_lookup(rel, probe, run) } {
                Box::pin(self.build(rel, probe, steps, run)).await?;
            }
        }

        Ok(match self.built.clone() {
            Some(table) => Box::new(Matches { at: table.first(&probe.values, run).await?, table, ids: &rel.columns }),
            None => Box::new(Cursor::new(&rel.inputs[1])),
        })
    }
}

/// Whether the rows or keys of a probe's hash table depend on settings.
fn reads_settings(rel: &PhysicalPlan, subplans: &Subplans) -> bool {
    let keys = if let PhysicalNode::Probe(probe) = &rel.node { probe.keys.clone() } else { Vec::new() };
    rel.inputs[0].reads_settings(subplans) || PhysicalPlan::default().filter(keys).reads_settings(subplans)
}

/// The leaf that an input of an indexed probe starts from.
fn source_of(mut rel: &PhysicalPlan) -> &PhysicalPlan {
    while let Some(input) = rel.inputs.first() {
        rel = input;
    }
    rel
}

/// Whether a plan sets all its columns anew for each row.
fn is_resumable(plan: &PhysicalPlan) -> bool {
    use PhysicalNode::{Filter, Map, Scan, SetOperation};
    match plan.node {
        Scan(_) | Filter { .. } | Map { .. } | SetOperation(_) => {
            plan.inputs.iter().all(|input| level(|| is_resumable(input)))
        }
        _ => false,
    }
}

/// The rows that a plan reads from tables with statistics.
fn analyzed_rows(plan: &PhysicalPlan) -> f64 {
    let mut rows = 0.0;
    plan.walk(&mut |part| match &part.node {
        PhysicalNode::Scan(scan) if scan.statistics.is_some() => rows += part.rows,
        _ => {}
    });
    rows
}

fn has_groups(lookup: &PhysicalPlan) -> bool {
    let mut found = false;
    lookup.walk(&mut |rel| {
        found |= matches!(rel.node, PhysicalNode::Aggregate(_) | PhysicalNode::Window(_) | PhysicalNode::Unique { .. })
    });
    found
}

/// Whether no two rows of a probe's hash table have the same key.
fn has_unique_keys(probe: &PhysicalPlan) -> bool {
    let Some(PhysicalNode::Scan(scan)) = probe.inputs.get(1).map(|lookup| &lookup.unfiltered().1.node) else {
        return false;
    };
    scan.access.is_point(&scan.table) && scan.access.paths[0].index_in(&scan.table).predicate.is_none()
}

impl<'p> Execution<'p> {
    /// Whether a probe has its hash table.
    pub(super) fn is_hashed(&self, probe: &PhysicalPlan) -> bool {
        self.probes.get(&probe.id).is_some_and(|state| state.built.is_some())
    }

    /// Whether an operator is known to give no rows, whatever the values of its outer columns.
    pub(super) fn is_always_empty(&self, mut rel: &PhysicalPlan) -> bool {
        while let PhysicalNode::Filter { .. } | PhysicalNode::Map { .. } = rel.node {
            rel = &rel.inputs[0];
        }
        match &rel.node {
            PhysicalNode::Probe(probe) if probe.outer.is_empty() => {
                let state = self.probes.get(&rel.id).filter(|state| !state.follows_settings);
                let table = state.and_then(|state| state.built.as_ref());
                table.is_some_and(|table| table.rows.len() == 0)
            }
            PhysicalNode::System { table, .. } => sql_pg_catalog::constant_rows(table).is_some_and(<[_]>::is_empty),
            _ => false,
        }
    }

    /// The rows with this key, if the probe has its hash table.
    pub(super) fn hashed_matches(&self, probe: &'p PhysicalPlan, key: &[Datum]) -> Option<Matches<'p>> {
        let table = self.probes.get(&probe.id)?.built.clone()?;
        let at = table.chains.get(&key_of(key).ok()?).ok()?.map(|[first, _]| first);
        Some(Matches { table, at, ids: &probe.columns })
    }

    /// Records that the next lookups of a probe are prefetched, and therefore cheap.
    pub(super) fn expect_batch(&mut self, rel: &'p PhysicalPlan, probe: &Probe, lookups: usize) {
        let outer = packed(self.values(&probe.outer));
        let state = self.probes.entry(rel.id).or_insert_with(|| ProbeState::new(rel, outer, self.plan, self.running));
        state.prefetched = state.prefetched.max(lookups);
    }
}

pub(super) async fn probe<'p>(rel: &'p PhysicalPlan, probe: &'p Probe, run: &mut Execution<'p>) -> Result<Opened<'p>> {
    run.follow_settings();
    let outer = packed(run.values(&probe.outer));
    let kept = run.probes.remove(&rel.id).filter(|state| state.outer == outer);
    let mut state = kept.unwrap_or_else(|| ProbeState::new(rel, outer, run.plan, run.running));

    let has_lookup = rel.inputs.len() == 2 && !mutation::is(Mutant::SubqueryCache);
    let opened: Opened<'p> = match state.open(rel, probe, run).await {
        Err(error) if has_lookup && is_row_error(&error) => Box::new(Cursor::new(&rel.inputs[1])),
        opened => opened?,
    };
    run.probes.insert(rel.id, state);
    Ok(opened)
}

/// The rows of a hash table that have one key.
pub(super) struct Matches<'p> {
    table: Arc<HashTable>,
    at: Option<usize>,
    ids: &'p [ColumnId],
}

impl Matches<'_> {
    /// Writes the next match into `row`; `false` if there is none.
    pub fn load_next(&mut self, row: &mut [Datum]) -> Result<bool> {
        let Some(at) = self.at else { return Ok(false) };
        self.at = self.table.after(at)?;
        self.table.rows.load(at, self.ids, row).map(|()| true)
    }
}

impl<'p> Operator<'p> for Matches<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(std::future::ready(self.load_next(&mut run.row)))
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        self.load_next(&mut run.row).map(Some)
    }
}

pub(super) async fn full<'p>(rel: &'p PhysicalPlan, on: &'p [Expr], run: &mut Execution<'p>) -> Result<Opened<'p>> {
    let (right, mut table) = (&rel.inputs[1], HashTable::default());
    let PhysicalNode::Probe(probe) = &right.node else {
        unreachable!("the planner hashes the right side of a full join")
    };
    table.fill(&mut Cursor::below(right), right, &probe.keys, usize::MAX, run).await?;
    let (is_matched, rest) = (vec![false; table.rows.len()], 0..table.rows.len());
    Ok(Box::new(FullJoin {
        left: Cursor::below(rel),
        ids: &right.columns,
        values: &probe.values,
        on,
        table,
        at: None,
        is_matched,
        rest,
    }))
}

struct FullJoin<'p> {
    left: Cursor<'p>,
    /// The columns of the right side.
    ids: &'p [ColumnId],
    values: &'p [Expr],
    on: &'p [Expr],
    table: HashTable,
    /// The next right row to try with the left one.
    at: Option<usize>,
    is_matched: Vec<bool>,
    /// The right rows that are still to be given if they have no match.
    rest: std::ops::Range<usize>,
}

impl<'p> FullJoin<'p> {
    async fn next_match(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        while let Some(at) = self.at {
            self.at = self.table.after(at)?;
            self.table.rows.load(at, self.ids, &mut run.row)?;
            if run.all_hold(self.on).await? {
                self.is_matched[at] = true;
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl<'p> Operator<'p> for FullJoin<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            if self.next_match(run).await? {
                return Ok(true);
            }
            if self.left.next(run).await? {
                self.at = self.table.first(self.values, run).await?;
                if !self.next_match(run).await? {
                    run.set_null(self.ids);
                }
                return Ok(true);
            }
            let Some(at) = self.rest.find(|at| !self.is_matched[*at]) else { return Ok(false) };
            run.set_null(&self.left.rel.columns);
            self.table.rows.load(at, self.ids, &mut run.row).map(|()| true)
        })
    }
}
