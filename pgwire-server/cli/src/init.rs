//! `meridian init`.

use anyhow::Result;
use kv::message::{NodeAnswerKind, NodeRequestKind, Ping};

use super::args::Init;
use super::remote::Remote;

pub(super) fn run(init: &Init) -> Result<()> {
    let request = match init.defaults.settings() {
        defaults if defaults.is_empty() => NodeRequestKind::Init(Ping {}),
        defaults => NodeRequestKind::InitWithDefaults(defaults),
    };
    Remote::run(&init.host, async |remote| match remote.ask(request).await? {
        NodeAnswerKind::Done(_) => {
            println!("the cluster is being founded; nodes started with --join come in by themselves");
            Ok(())
        }
        _ => Err(remote.strange()),
    })
}
