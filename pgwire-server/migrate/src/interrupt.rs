//! Lets a switch undo itself when the command is interrupted. Ending at once would leave writes paused.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Result, bail, ensure};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use crate::output::remark;

/// Whether the command was asked to stop.
#[derive(Default)]
pub(crate) struct Interrupt {
    is_set: watch::Sender<bool>,
    has_begun_switch: AtomicBool,
}

impl Interrupt {
    /// Fails at SIGINT, SIGTERM or SIGHUP. Once a switch has begun, it only notes them, until a second SIGINT or SIGTERM.
    pub async fn listen(&self) -> Result<()> {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let mut hangup = (!ignores_hangups()).then(|| signal(SignalKind::hangup())).transpose()?;

        let mut requests = 0;
        loop {
            tokio::select! {
                _ = interrupt.recv() => requests += 1,
                _ = terminate.recv() => requests += 1,
                // A closing terminal may send this twice, and systemd sends it together with SIGTERM.
                () = receive(hangup.as_mut()) => {}
            }
            ensure!(
                self.has_begun_switch.load(Ordering::Relaxed),
                "interrupted; if an earlier switch was left unfinished, run the same command again to let writes resume"
            );
            ensure!(requests < 2, "interrupted twice, so writes may be paused: run the same command again");

            if !self.is_set.send_replace(true) {
                remark!("Stopping once one side accepts writes. Interrupt again to stop now.");
            }
        }
    }

    /// From now on, there may be something to undo.
    pub fn begin_switch(&self) {
        self.has_begun_switch.store(true, Ordering::Relaxed);
    }

    /// Runs work that can be undone, and fails as soon as the command is asked to stop.
    pub async fn cancels<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut is_interrupted = self.is_set.subscribe();
        tokio::select! {
            biased;
            _ = is_interrupted.wait_for(|is_set| *is_set) => bail!("the switch was interrupted"),
            result = work => result,
        }
    }
}

async fn receive(signal: Option<&mut Signal>) {
    match signal {
        Some(signal) => _ = signal.recv().await,
        None => std::future::pending().await,
    }
}

/// Whether the process was started with SIGHUP ignored, as by `nohup`.
fn ignores_hangups() -> bool {
    // SAFETY: the structure holds only numbers and outlives the call, which changes no action.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut action) == 0 && action.sa_sigaction == libc::SIG_IGN
    }
}
