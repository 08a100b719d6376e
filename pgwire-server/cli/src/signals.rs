//! Signals to a running node: SIGTERM and SIGINT stop it, and SIGHUP reloads its configuration.

use std::io::IsTerminal;
use std::sync::Arc;

use anyhow::{Context, Result};
use clock::Tasks;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::Notify;

use pgwire_server::node::Runtimes;

/// Returns when the process is asked to stop.
pub(super) async fn stop_signal() -> Result<()> {
    tokio::select! {
        terminated = terminate_signal() => terminated,
        interrupted = tokio::signal::ctrl_c() => interrupted.context("failed to install a signal handler"),
    }
}

/// Returns on SIGTERM.
pub(super) async fn terminate_signal() -> Result<()> {
    signal(SignalKind::terminate()).context("failed to install a signal handler")?.recv().await;
    Ok(())
}

/// From now on SIGHUP notifies the result, instead of ending the process.
pub(super) fn reload_requests(runtimes: &Runtimes) -> Result<Arc<Notify>> {
    let mut hangups = catch_hangups(runtimes)?;
    let requests = Arc::new(Notify::new());
    let sender = Arc::clone(&requests);
    drop(Tasks::on(runtimes.clients.handle().clone()).spawn("sighup", async move {
        while hangups.recv().await.is_some() {
            sender.notify_one();
        }
    }));
    Ok(requests)
}

/// From now on SIGHUP does not end the process. The result completes if one arrives because the terminal was closed.
pub(super) fn terminal_closed(runtimes: &Runtimes) -> Result<impl Future<Output = ()> + use<>> {
    let has_terminal = || std::io::stdin().is_terminal() || std::io::stdout().is_terminal();
    let had_terminal = has_terminal();
    let mut hangups = catch_hangups(runtimes)?;
    Ok(async move { while hangups.recv().await.is_some() && (!had_terminal || has_terminal()) {} })
}

fn catch_hangups(runtimes: &Runtimes) -> Result<Signal> {
    let _context = runtimes.clients.enter();
    signal(SignalKind::hangup()).context("failed to install a signal handler")
}
