//! Lets a switch undo itself when the command is interrupted. Ending at once would leave writes paused.

use anyhow::{Result, bail};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::output::remark;

/// Whether the command was asked to stop.
#[derive(Default)]
pub(crate) struct Interrupt(watch::Sender<bool>);

impl Interrupt {
    /// Notes the first SIGINT, SIGTERM or SIGHUP, and fails at the second.
    pub async fn listen(&self) -> Result<()> {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let mut hangup = signal(SignalKind::hangup())?;

        loop {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
                // A closing terminal may send this twice.
                _ = hangup.recv(), if !*self.0.borrow() => {}
            }
            if self.0.send_replace(true) {
                bail!("interrupted twice, so writes may be paused: run the same command again");
            }
            remark!("Stopping once one side accepts writes. Interrupt again to stop now.");
        }
    }

    /// Runs work that can be undone, and fails as soon as the command is asked to stop.
    pub async fn cancels<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut is_interrupted = self.0.subscribe();
        tokio::select! {
            biased;
            _ = is_interrupted.wait_for(|is_set| *is_set) => bail!("the switch was interrupted"),
            result = work => result,
        }
    }
}
