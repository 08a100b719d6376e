//! `meridian init`.

use std::time::Duration;

use anyhow::Result;
use kv::message::{NodeAnswerKind, NodeRequestKind, Ping};
use tokio::time::{sleep, timeout};

use super::args::Init;
use super::remote::Remote;

const START_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) fn run(init: &Init) -> Result<()> {
    let request = match init.defaults.settings() {
        defaults if defaults.is_empty() => NodeRequestKind::Init(Ping {}),
        defaults => NodeRequestKind::InitWithDefaults(defaults),
    };
    Remote::run(&init.host, async |remote| match remote.ask(request).await? {
        NodeAnswerKind::Done(_) => {
            println!("the cluster is being founded; nodes started with --join come in by themselves");
            if timeout(START_TIMEOUT, until_started(remote)).await.is_err() {
                eprintln!("warning: the node has not started after {} s; see its log", START_TIMEOUT.as_secs());
            }
            Ok(())
        }
        _ => Err(remote.strange()),
    })
}

/// A node refuses other commands, such as `node status`, until it has started.
async fn until_started(remote: &Remote) {
    while remote.ask(NodeRequestKind::Ping(Ping {})).await.is_err() {
        sleep(POLL_INTERVAL).await;
    }
}
