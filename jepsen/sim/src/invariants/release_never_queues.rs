//! Heartbeats, pushes and intent resolution never wait for admission.

use super::super::audit::Audited;
use super::Invariant;

/// See the module.
#[derive(Debug, Default)]
pub struct ReleaseNeverQueues;

impl Invariant for ReleaseNeverQueues {
    fn name(&self) -> &'static str {
        "release_never_queues"
    }

    fn audited(&mut self, audited: &Audited, _true_ns: u64) -> Result<(), String> {
        match audited {
            Audited::Queued { range, releases } if *releases > 0 => {
                Err(format!("range {range} queued {releases} requests that keep locks alive or release them"))
            }
            _ => Ok(()),
        }
    }
}
