//! Joins: a loop over the left rows, and for each a probe that finds the right ones.
//!
//! A probe does not know how often it will be asked, nor how large its table is. With an index it begins by looking each key up; from
//! [`LOOKUPS_ALONE`] on it also reads as many rows into a hash table each time as the look-up costs, and uses that once it is
//! whole. Whichever way would have been the better one, it takes a small multiple of that.
//!
//! Source: the ski-rental problem (Karlin et al., "Competitive Snoopy Caching", 1988).

use std::sync::Arc;

use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, Expr, JoinKind, Node, Probe, Rel};
use sql_types::Datum;

use super::buffer::{KeyMap, RowBuffer, key_of, packed};
use super::cursor::{Cursor, Opened, Operator};
use super::lookup::ReadAhead;
use super::{Execution, Result, identity};

const LOOKUPS_ALONE: usize = 32;

/// How many rows a scan reads in the time of a look-up: of one by itself, and of one in a batch.
const ROWS_A_LOOKUP: usize = 128;
const ROWS_A_BATCHED_LOOKUP: usize = 16;

/// A hash table that an index can stand in for is given up at this size.
const OPTIONAL_BYTES_MAX: usize = 32 << 20;

/// What a row takes in a hash table besides its values, about.
const ENTRY_BYTES: usize = 80;

pub(super) fn nested_loop(rel: &Rel, kind: JoinKind) -> Opened<'_> {
    Box::new(NestedLoop { rel, kind, left: Cursor::below(rel), ahead: ReadAhead::of(rel), right: None })
}

struct NestedLoop<'p> {
    rel: &'p Rel,
    kind: JoinKind,
    left: Cursor<'p>,
    ahead: Option<ReadAhead<'p>>,
    right: Option<Cursor<'p>>,
}

impl<'p> NestedLoop<'p> {
    async fn next_left(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        match &mut self.ahead {
            Some(ahead) => ahead.next(&mut self.left, run).await,
            None => self.left.next(run).await,
        }
    }
}

impl<'p> Operator<'p> for NestedLoop<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            if let Some(right) = &mut self.right
                && right.next(run).await?
            {
                return Ok(true);
            }
            while self.next_left(run).await? {
                let right = self.right.insert(Cursor::new(&self.rel.inputs[1]));
                let has_row = right.next(run).await?;
                // A scan that was begun for this row is of no use for another.
                run.looked_up = None;
                match (self.kind, has_row) {
                    (JoinKind::Semi, true) | (JoinKind::Anti, false) => self.right = None,
                    (JoinKind::Left, false) => run.set_null(&right.rel.columns),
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

/// Rows, chained by their keys in the order in which they came. A key with a NULL equals none.
#[derive(Default)]
struct HashTable {
    rows: RowBuffer,
    /// The first and the last row of each key.
    chains: KeyMap<[usize; 2]>,
    /// For each row the next one of its key; 0 for none.
    next: Vec<usize>,
}

impl HashTable {
    /// Reads rows for so many steps of work. Answers whether these were all.
    async fn fill<'p>(
        &mut self,
        input: &mut Cursor<'p>,
        rel: &'p Rel,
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
            self.next.push(0);
            if let Some(key) = join_key(keys, run).await? {
                self.chains
                    .entry(key)
                    .and_modify(|[_, last]| self.next[std::mem::replace(last, at)] = at)
                    .or_insert([at; 2]);
            }
        }
        Ok(false)
    }

    async fn first<'p>(&self, values: &'p [Expr], run: &mut Execution<'p>) -> Result<Option<usize>> {
        Ok(join_key(values, run).await?.and_then(|key| self.chains.get(&key)).map(|[first, _]| *first))
    }

    fn after(&self, at: usize) -> Option<usize> {
        Some(self.next[at]).filter(|next| *next > 0)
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
    asked: usize,
    /// How much work may go into its table, and how much has.
    allowed: usize,
    steps: usize,
    building: Option<Box<(HashTable, Cursor<'p>)>>,
    built: Option<Arc<HashTable>>,
}

impl Execution<'_> {
    /// Whether a probe has its hash table.
    pub(super) fn is_hashed(&self, probe: &Rel) -> bool {
        self.probes.get(&identity(probe)).is_some_and(|state| state.built.is_some())
    }
}

pub(super) async fn probe<'p>(rel: &'p Rel, probe: &'p Probe, run: &mut Execution<'p>) -> Result<Opened<'p>> {
    let outer = packed(run.values(&probe.outer));
    let mut state =
        run.probes.remove(&identity(rel)).filter(|state| state.outer == outer).unwrap_or_else(|| ProbeState {
            outer,
            asked: 0,
            allowed: 0,
            steps: 0,
            building: Some(Box::new((HashTable::default(), Cursor::below(rel)))),
            built: None,
        });
    state.asked += 1;
    if let Some(mut building) = state.building.take() {
        let allowed = match (probe.is_indexed, rel.inputs.len(), state.asked) {
            (true, _, ..=LOOKUPS_ALONE) => 0,
            (true, ..) => {
                // Reading, giving, keeping and hashing a row are a step each.
                state.allowed += 4 * if run.looked_up.is_some() { ROWS_A_BATCHED_LOOKUP } else { ROWS_A_LOOKUP };
                state.allowed.saturating_sub(state.steps)
            }
            // It may be the only time.
            (false, 2, 1) => 0,
            _ => usize::MAX,
        };
        let ((table, input), before) = (&mut *building, run.steps);
        if table.fill(input, rel, &probe.keys, allowed, run).await? {
            state.built = Some(Arc::new(building.0));
        } else if table.rows.bytes() + ENTRY_BYTES * table.rows.len() < OPTIONAL_BYTES_MAX {
            state.building = Some(building);
        }
        state.steps += run.steps - before;
    }
    let built = state.built.clone();
    run.probes.insert(identity(rel), state);
    Ok(match built {
        Some(table) => Box::new(Matches { at: table.first(&probe.values, run).await?, table, ids: &rel.columns }),
        None => Box::new(Cursor::new(&rel.inputs[1])),
    })
}

struct Matches<'p> {
    table: Arc<HashTable>,
    at: Option<usize>,
    ids: &'p [ColumnId],
}

impl<'p> Operator<'p> for Matches<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let Some(at) = self.at else { return Ok(false) };
            self.at = self.table.after(at);
            self.table.rows.load(at, self.ids, &mut run.row).map(|()| true)
        })
    }
}

pub(super) async fn full<'p>(rel: &'p Rel, on: &'p [Expr], run: &mut Execution<'p>) -> Result<Opened<'p>> {
    let (right, mut table) = (&rel.inputs[1], HashTable::default());
    let Node::Probe(probe) = &right.node else { unreachable!("the planner hashes the right side of a full join") };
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
            self.at = self.table.after(at);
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
