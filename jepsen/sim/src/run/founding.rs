//! How the nodes of a run come to be a cluster.

use super::liveness;
use crate::cluster::SimCluster;
use crate::nemesis;
use crate::plan::Founding;
use jepsen_workloads::history::Recorder;

/// One node after the other, and nothing goes wrong.
pub(super) async fn in_order(cluster: &SimCluster) -> Result<(), String> {
    for index in 0..cluster.len() {
        cluster.start_node(index).await.map_err(|error| format!("{error:#}"))?;
    }
    cluster.apply_links();
    Ok(())
}

/// Starts each node as soon as its predecessor has an ID, which saves the round trips of waiting for its SQL layer.
pub(super) async fn together(cluster: &SimCluster) -> Result<(), String> {
    let start = |index: usize| async move { cluster.start_node(index).await.map_err(|error| format!("{error:#}")) };
    start(0).await?;

    let others = (1..cluster.len()).map(|index| async move {
        while cluster.node(index - 1).is_none() {
            tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        }
        start(index).await
    });
    futures::future::try_join_all(others).await.map(drop)
}

/// Each at its time, beside faults. In the end all must run.
pub(super) async fn disturbed(cluster: &SimCluster, founding: &Founding) -> Result<(), String> {
    cluster.apply_links();
    for (index, at) in founding.starts.iter().copied().enumerate() {
        let starting = cluster.clone();
        cluster.spawn("first start", async move {
            tokio::time::sleep(at).await;
            // A fault may have started it before, and may end it meanwhile: in the end all of them must run.
            let _ = starting.start_node(index).await;
        });
    }
    nemesis::carry_out(cluster, &founding.faults, founding.lasts, &Recorder::new()).await;
    liveness::everybody_runs(cluster).await
}
