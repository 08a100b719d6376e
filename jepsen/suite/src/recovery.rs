//! Two of three nodes are lost with their disks, and an operator brings the cluster back from the third.

use std::time::Instant;

use anyhow::{Result, ensure};
use jepsen_harness::cluster::{Cluster, Signal};

use super::{PATIENCE, on_own_cluster};

/// See the module.
pub(super) async fn check() -> Result<String> {
    on_own_cluster("recovery", Cluster::start, judge).await
}

async fn judge(cluster: &mut Cluster) -> Result<String> {
    let client = cluster.connect(0).await?;
    client.batch_execute("CREATE TABLE kept (id int PRIMARY KEY, n int UNIQUE)").await?;
    client.batch_execute("ALTER TABLE kept SPLIT AT VALUES (300), (600)").await?;
    let lost = [cluster.node(1).node_id().await?.to_string(), cluster.node(2).node_id().await?.to_string()];
    // From here on the survivor is in every quorum, so that nothing may be missing in the end.
    cluster.node_mut(2).signal(Signal::Kill).await?;
    client.batch_execute("INSERT INTO kept SELECT g, g FROM generate_series(1, 1000) g").await?;
    cluster.node_mut(1).signal(Signal::Kill).await?;
    let begun = Instant::now();
    recover(cluster).await?;
    let client = cluster.connect(0).await?;
    let sum: i64 = client.query_one("SELECT sum(n) FROM kept", &[]).await?.get(0);
    let served = begun.elapsed();
    ensure!(sum == 500_500, "the rows sum to {sum}");
    ensure!(client.query("CHECK TABLE kept", &[]).await?.is_empty(), "CHECK TABLE finds fault");
    client.batch_execute("CREATE TABLE later (id int); INSERT INTO later VALUES (1)").await?;
    for index in [1, 2] {
        cluster.node(index).wipe()?;
        cluster.node_mut(index).start().await?;
        cluster.wait_until_node_ready(index).await?;
    }
    cluster.learn_node_ids().await?;
    cluster.node_command(0, &["decommission", &lost[0], &lost[1]]).await?;
    cluster.wait_until_replicated(PATIENCE).await?;
    let whole = begun.elapsed();
    cluster.node_mut(0).signal(Signal::Kill).await?;
    let updated = cluster.connect(1).await?.execute("UPDATE kept SET n = -n", &[]).await?;
    ensure!(updated == 1000, "the new nodes have {updated} rows");
    Ok(format!("served after {served:.1?}, three copies again after {whole:.1?}"))
}

/// The operator's steps on the first node, and the mistakes that must be refused on the way.
async fn recover(cluster: &mut Cluster) -> Result<()> {
    let file = |name| cluster.config().directory.join(name).display().to_string();
    let (data, survey, plan) = (cluster.node(0).data().display().to_string(), file("survey"), file("plan"));
    let collect = ["debug", "recover", "collect-info", "--data", &data, "-o", &survey];
    let apply = ["debug", "recover", "apply-plan", "--data", &data];
    refused(cluster, &collect, "another process uses it").await?;
    cluster.node_mut(0).signal(Signal::Terminate).await?;
    cluster.config().meridian(&collect).await?;
    let said = cluster.config().meridian(&["debug", "recover", "make-plan", &survey, "-o", &plan]).await?;
    ensure!(said.matches("goes on from").count() == 4, "{said}");
    refused(cluster, &[&apply[..], &[&plan]].concat(), "nothing was changed").await?;
    refused(cluster, &[&apply[..], &[&survey, "--yes"]].concat(), "is no plan").await?;
    cluster.config().meridian(&[&apply[..], &[&plan, "--yes"]].concat()).await?;
    cluster.restart(0).await
}

async fn refused(cluster: &Cluster, arguments: &[&str], why: &str) -> Result<()> {
    let result = cluster.config().meridian(arguments).await;
    ensure!(result.as_ref().is_err_and(|error| error.to_string().contains(why)), "expected `{why}`: {result:?}");
    Ok(())
}
