//! Runs a scan whose rows its statement changes. It stays in the session's task, and hands over the rows as they are stored.

use std::sync::Arc;

use sql_error::SqlError;
use sql_plan::QueryPlan;
use txn::{KeyValue, LockStrength};

use super::scan::{Decoders, TableScan};
use super::{Execution, Reader, Result};
use crate::Running;
use crate::profile::Stopwatch;

pub(crate) struct StoredRows<'p> {
    scan: TableScan<'p>,
    run: Execution<'p>,
}

impl<'p> StoredRows<'p> {
    /// Every row that the access path finds is locked, whether or not the conditions accept it. The large values at the
    /// `unread` positions are not loaded.
    pub async fn open(plan: &'p QueryPlan, lock: LockStrength, unread: &[usize], running: &'p Running) -> Result<Self> {
        let scan = plan.root.as_scan().ok_or_else(|| SqlError::internal("only a scan has stored rows"))?;
        let mut run = Execution::new(running, plan);
        let reader = Reader::new(scan, lock, &mut run).await?;

        let decoders = Arc::new(Decoders::returning(&plan.root, scan, |id| !unread.contains(&(id - scan.first))));
        Ok(StoredRows { scan: TableScan::resume(&plan.root, scan, decoders, reader, Vec::new(), &run), run })
    }

    /// The accepted rows of the next page, perhaps none.
    pub async fn next(&mut self) -> Result<Option<Vec<KeyValue>>> {
        let stopwatch = Stopwatch::start(&self.run.running.profile);
        let page = self.scan.next_stored(&mut self.run).await?;
        if let Some(statistics) = &mut self.run.statistics {
            let counted = statistics.entry(self.run.plan.root.id).or_default();
            counted.count(counted.loops == 0, page.as_ref().map_or(0, Vec::len), stopwatch.elapsed());
        }
        Ok(page)
    }
}
