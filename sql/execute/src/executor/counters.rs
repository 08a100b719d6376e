//! Reads cumulative statistics, as `stats_fetch_consistency` says. A query asks the nodes once for all calls of the
//! `pg_stat_get_*` functions.

use sql_catalog::pg_catalog::StatisticsFunction;
use sql_pg_catalog::ObjectCounts;
use sql_stats::{Report, Request};
use sql_types::Datum;

use super::Execution;
use crate::Running;

impl Execution<'_> {
    pub(super) async fn read_counter(&mut self, function: StatisticsFunction, object: &Datum) -> Datum {
        let running = self.running;
        let counts = match self.object_counts.take() {
            Some(counts) => counts,
            None => {
                let report = fetch(running, Request::Relations(running.view.database_id)).await;
                Box::new(ObjectCounts::of_cluster(&running.with_current_settings().functions().to_owned(), report))
            }
        };

        let id = object.as_i64().unwrap_or_default() as u32;
        self.object_counts.insert(counts).value(function, id)
    }
}

/// The merged answers of all nodes, or those that the transaction has read before. At `cache`, [`ObjectCounts`] keeps
/// relations one by one.
pub(super) async fn fetch(running: &Running, request: Request) -> Report {
    let view = running.with_current_settings().view.clone();
    let peers = &running.resources.peers;
    let cached_together = match (view.settings.show("stats_fetch_consistency").unwrap_or_default(), request) {
        ("snapshot", Request::Databases | Request::Relations(_)) => {
            if let Ok(now) = running.resources.database.now() {
                view.activity
                    .statistics
                    .lock()
                    .fetched
                    .snapshot_micros
                    .get_or_insert((now.wall_ns / 1_000).cast_signed());
            }
            vec![Request::Databases, Request::Relations(view.database_id)]
        }
        ("cache", Request::Databases) => vec![request],
        _ => return peers.statistics(request, &view.activity).await,
    };

    let mut wanted = Report::default();
    for part in cached_together {
        let cached = view.activity.statistics.lock().fetched.reports.get(&part).cloned();
        let report = match cached {
            Some(report) => report,
            None => peers.statistics(part, &view.activity).await,
        };

        view.activity.statistics.lock().fetched.reports.entry(part).or_insert_with(|| report.clone());
        if part == request {
            wanted = report;
        }
    }
    wanted
}
