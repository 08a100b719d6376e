//! One row by its primary key: the commonest statement there is, which needs no operators, spans or pages.
//!
//! It reads what a [`Reader`](super::Reader) of the same scan would. The setting `vectorize = always` has queries go that way instead,
//! so that tests hold the two against each other.

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_bind::tree::{EvalContext, Expr, Op, Subquery, SubqueryKind, Traits};
use sql_context::Row;
use sql_error::stack::level;
use sql_plan::QueryPlan;
use sql_plan::physical::{Equal, PhysicalNode, PhysicalPlan, Scan};
use sql_storage::out_of_line::has_references;
use sql_types::Datum;
use txn::{GetOptions, KeyValue, LockStrength, OwnWrites};

use super::Result;
use super::expression::{all_hold, values_of};
use super::scan::codec_of;
use super::spans::{possible_regions, put_value};
use crate::Running;
use crate::codec::is_possible;
use crate::large_values::ValueLoader;
use crate::mutation::{self, Mutant};

/// A plan that finds one row by its primary key, whatever it tests and computes on that row.
#[derive(Clone, Copy)]
pub(crate) struct PointRead<'p> {
    plan: &'p QueryPlan,
    /// Set if the plan's only output is a subquery that does the read, as in `RETURN (SELECT …)`.
    subquery: Option<&'p Subquery>,
    root: &'p PhysicalPlan,
    scan: &'p Scan,
}

impl<'p> PointRead<'p> {
    /// If that is all the plan does, and none of its expressions waits or takes long.
    pub fn of(plan: &'p QueryPlan) -> Option<Self> {
        let subquery = match (&plan.root.node, &plan.outputs[..]) {
            (PhysicalNode::Unit, [Expr { op: Op::Subquery(subquery), .. }])
                if matches!(subquery.kind, SubqueryKind::Scalar | SubqueryKind::Exists) =>
            {
                Some(&**subquery)
            }
            _ => None,
        };
        let (root, traits) =
            subquery.map_or((&plan.root, plan.traits), |subquery| (plan.subplan(subquery), subquery.traits));

        let mut source = root;
        while let PhysicalNode::Filter { .. } | PhysicalNode::Map { .. } = source.node {
            source = &source.inputs[0];
        }
        let PhysicalNode::Scan(scan) = &source.node else { return None };

        let is_by_key =
            !scan.table.kind().has_query() && scan.access.is_point(&scan.table) && scan.access.paths[0].index.is_none();
        (is_by_key && !traits.has(Traits::WAITS | Traits::UNBOUNDED) && Shortcut::PointRead.is_taken())
            .then_some(PointRead { plan, subquery, root, scan })
    }

    /// Whether the row may be in several regions.
    pub fn searches_regions(self) -> bool {
        matches!(self.scan.access.paths[0].equal[0], Equal::Region(_))
    }

    /// The result of the plan. REQUIRES: if it [searches regions](Self::searches_regions), it `is_before_writes`.
    pub async fn query(self, is_before_writes: bool, running: &Running) -> Result<Option<Row>> {
        let mut stored = match is_before_writes {
            true => self.get(LockStrength::None, running).await?,
            false => Box::pin(self.get_before_statement(running)).await?,
        };
        if let Some(stored) = stored.as_mut().filter(|stored| has_references(&stored.value)) {
            Box::pin(self.load_values(stored, is_before_writes, running)).await?;
        }

        let mut row = Row::new();
        row.resize_with(self.plan.columns.len(), Datum::default);
        let is_found = stored.map_or(Ok(false), |stored| self.compute(self.root, &stored.value, &mut row, running))?;

        Ok(match self.subquery {
            Some(subquery) if subquery.kind == SubqueryKind::Exists => Some(vec![Datum::Bool(is_found)]),
            Some(subquery) if is_found => Some(vec![row.swap_remove(subquery.columns[0])]),
            Some(_) => Some(vec![Datum::Null]),
            None if is_found => {
                Some(values_of(&self.plan.outputs, &EvalContext { row: &row, ..running.eval_context() })?)
            }
            None => None,
        })
    }

    /// Loads the large values that the plan uses.
    async fn load_values(self, stored: &mut KeyValue, is_before_writes: bool, running: &Running) -> Result<()> {
        let mut source = self.root;
        while let Some(input) = source.inputs.first() {
            source = input;
        }

        let codec = codec_of(self.scan, |id| source.columns.contains(id));
        let own_writes = if is_before_writes { OwnWrites::All } else { OwnWrites::BeforeStatement };
        let loader = ValueLoader::after(&running.transaction, GetOptions { own_writes, ..GetOptions::default() });
        loader.load(std::slice::from_mut(stored), &|id| codec.has_column(id)).await
    }

    /// The stored row without the writes of the statement whose snapshot is used.
    async fn get_before_statement(self, running: &Running) -> Result<Option<KeyValue>> {
        let Some(key) = self.key(&[], running)? else { return Ok(None) };
        let options =
            GetOptions { own_writes: OwnWrites::BeforeStatement, skips_absent: true, ..GetOptions::default() };
        let found =
            running.transaction.get_within(std::slice::from_ref(&key), options, usize::MAX).await?.pop().flatten();
        crate::counting::count_scan(running, self.scan, 1, found.is_some().into());
        Ok(found.map(|value| KeyValue { key, value }))
    }

    /// The stored row, locked so. REQUIRES: its statement has written nothing yet.
    pub async fn get(self, lock: LockStrength, running: &Running) -> Result<Option<KeyValue>> {
        let found = if let Equal::Region(derived) = &self.scan.access.paths[0].equal[0] {
            Box::pin(self.search_regions(derived.as_ref(), lock, running)).await?
        } else {
            let Some(key) = self.key(&[], running)? else { return Ok(None) };
            running.transaction.get_row(key.clone(), lock).await?.map(|value| KeyValue { key, value })
        };
        crate::counting::count_scan(running, self.scan, 1, found.is_some().into());
        Ok(found)
    }

    /// Looks in the gateway's region, and then in all others at once.
    async fn search_regions(
        self,
        derived: Option<&Expr>,
        lock: LockStrength,
        running: &Running,
    ) -> Result<Option<KeyValue>> {
        let (mut home, mut remote) = (Vec::new(), Vec::new());
        for region in possible_regions(&self.scan.table, derived, &running.eval_context()) {
            let is_home = running.view.gateway_region.as_deref() == Some(&region.name);
            let keys = if is_home { &mut home } else { &mut remote };
            keys.extend(self.key(&region.key, running)?);
        }

        match running.transaction.get_any(&home, lock).await? {
            None if !mutation::is(Mutant::LocalMissIsFinal) => Ok(running.transaction.get_any(&remote, lock).await?),
            found => Ok(found),
        }
    }

    /// `None` if no row can have those values. `region` is the encoded first column, if the path leaves that open.
    fn key(self, region: &[u8], running: &Running) -> Result<Option<Bytes>> {
        let (table, context) = (&*self.scan.table, running.eval_context());
        let (mut key, mut can_exist) = (table.keys(&table.primary).prefix(), true);
        key.extend_from_slice(region);
        let columns = self.scan.access.paths[0].equal.iter().zip(&table.primary.columns);
        for (equal, part) in columns.skip(usize::from(!region.is_empty())) {
            let Equal::Value(value) = equal else { unreachable!("a point has one value for each column") };
            let value = value.eval(&context)?;
            can_exist &= !value.is_null() && put_value(&mut key, table, part, value, &running.view.types)?.is_some();
        }
        Ok((can_exist && is_possible(&key)).then(|| table.keys(&table.primary).stored(key).into()))
    }

    /// Fills in the columns of an operator. Returns whether the stored row meets its conditions.
    fn compute(self, operator: &PhysicalPlan, stored: &[u8], row: &mut Row, running: &Running) -> Result<bool> {
        let Some(input) = operator.inputs.first() else {
            let first = self.scan.first;
            let is_wanted = |position| operator.columns.contains(&(first + position));
            self.scan.table.codec.decode_some(stored, is_wanted, &mut row[first..])?;
            return Ok(true);
        };
        if !level(|| self.compute(input, stored, row, running))? {
            return Ok(false);
        }

        for (id, value) in operator.unmapped().0 {
            row[*id] = value.eval(&EvalContext { row, ..running.eval_context() })?;
        }
        all_hold(operator.unfiltered().0, &EvalContext { row, ..running.eval_context() })
    }
}
