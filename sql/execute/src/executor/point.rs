//! One row by its primary key: the commonest statement there is, which needs no operators, spans or pages.
//!
//! It reads what a [`Reader`](super::Reader) of the same scan would. The setting `vectorize = always` has queries go that way instead,
//! so that tests hold the two against each other.

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_bind::tree::{EvalContext, Expr, Traits};
use sql_context::Row;
use sql_plan::QueryPlan;
use sql_plan::physical::{Equal, PhysicalNode, Scan};
use sql_types::Datum;
use txn::{KeyValue, LockStrength};

use super::Result;
use super::expression::{all_hold, values_of};
use super::spans::{possible_regions, put_value};
use crate::Running;
use crate::codec::is_possible;
use crate::mutation::{self, Mutant};

/// The scan of a plan that finds one row by its primary key, whatever conditions it tests on that.
#[derive(Clone, Copy)]
pub(crate) struct PointRead<'p> {
    plan: &'p QueryPlan,
    scan: &'p Scan,
}

impl<'p> PointRead<'p> {
    /// If that is all the plan does, and none of its expressions waits or takes long.
    pub fn of(plan: &'p QueryPlan) -> Option<Self> {
        let PhysicalNode::Scan(scan) = &plan.root.unfiltered().1.node else { return None };
        let is_by_key =
            !scan.table.kind().has_query() && scan.access.is_point(&scan.table) && scan.access.paths[0].index.is_none();
        (is_by_key && !plan.traits.has(Traits::WAITS | Traits::COSTLY) && Shortcut::PointRead.is_taken())
            .then_some(PointRead { plan, scan })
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

    /// What the plan makes of the stored row; `None` if that does not meet its conditions.
    pub fn output(self, stored: &[u8], running: &Running) -> Result<Option<Row>> {
        let (conditions, scanned) = self.plan.root.unfiltered();
        let (mut row, first) = (Row::new(), self.scan.first);
        row.resize_with(self.plan.columns.len(), Datum::default);
        let is_wanted = |position| scanned.columns.contains(&(first + position));
        self.scan.table.codec.decode_some(stored, is_wanted, &mut row[first..])?;
        let context = EvalContext { row: &row, ..running.eval_context() };
        all_hold(conditions, &context)?.then(|| values_of(&self.plan.outputs, &context)).transpose()
    }
}
