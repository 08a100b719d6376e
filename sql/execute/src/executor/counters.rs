//! The `pg_stat_get_*` functions. A query asks the nodes once, however many rows call them.

use sql_catalog::pg_catalog::StatisticsFunction;
use sql_pg_catalog::ObjectCounts;
use sql_stats::Request;
use sql_types::Datum;

use super::Execution;

impl Execution<'_> {
    pub(super) async fn read_counter(&mut self, function: StatisticsFunction, object: &Datum) -> Datum {
        let running = self.running;
        let counts = match self.object_counts.take() {
            Some(counts) => counts,
            None => {
                let request = Request::Relations(running.view.database_id);
                let report = running.resources.peers.statistics(request, &running.view.activity).await;
                Box::new(ObjectCounts::new(&running.catalog, report))
            }
        };

        let id = object.as_i64().unwrap_or_default() as u32;
        self.object_counts.insert(counts).value(&running.catalog, function, id)
    }
}
