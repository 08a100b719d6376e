//! Work that may take long, apart from the threads that serve clients.
//!
//! ```text
//!   session ── run(work) ──▶ a thread of its own, of lower priority ── value ──▶ session
//!      └────── stream(…) ──▶             ″ ── rows, a batch ahead at most ──▶ as they are asked for
//!   the session lets go: cancelled, out of time, client gone ─▶ the work's token is set, and its next look at it ends the work
//! ```
//!
//! Planning and queries take as long as they take. Each has a thread, so that the system shares the processors out among them, and
//! a lower priority than what serves and replicates, so that both answer beside them. The session stays where it is and can say at any
//! time that it no longer waits.
//!
//! In simulation the same work runs inline: a second thread would make the order of events a race.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{Stream, StreamExt, TryStreamExt};
use sql_error::SqlError;
use tokio::sync::mpsc;
use tokio::task::{JoinError, JoinHandle};

use crate::cpu::MeteredThread;
use crate::interrupt::Work;
use crate::memory::{Account, Pool};
use crate::share::{Share, ThreadPermits};
use crate::{CancelToken, interrupt};

/// Items that come as they are computed.
pub type Items<T> = Pin<Box<dyn Stream<Item = Result<T, SqlError>> + Send>>;

/// Where such work runs.
#[derive(Clone, Debug)]
pub struct Apart {
    tasks: clock::Tasks,
    pool: Option<Arc<Pool>>,
}

/// Sets the token of work when whoever waited for it lets go.
struct Waiting(CancelToken);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

impl Apart {
    /// With threads from there.
    pub fn new(tasks: clock::Tasks) -> Self {
        Apart { tasks, pool: None }
    }

    /// Counts single calls in this pool when their work has no account, as in the workers of a parallel query. Threads and
    /// CPU time are charged to the pool's share.
    #[must_use]
    pub fn with_pool(&self, pool: &Arc<Pool>) -> Self {
        Apart { tasks: self.tasks.clone(), pool: (!self.tasks.is_deterministic()).then(|| pool.clone()) }
    }

    /// Work without an account.
    pub fn worker(&self, token: CancelToken) -> Work {
        Work { token, account: None, pool: self.pool.clone() }
    }

    /// Where its threads come from.
    pub fn tasks(&self) -> &clock::Tasks {
        &self.tasks
    }

    /// What work on the calling thread answers to. It is counted what it holds, but in simulation, where all have one thread.
    pub fn work(&self, token: CancelToken) -> Work {
        Work { token, account: self.pool.as_ref().map(Account::open), pool: None }
    }

    /// The value of some work. Dropping the future has the work stop.
    ///
    /// # Errors
    /// Those of the work; 57P01 when the node stops meanwhile.
    pub async fn run<T, W>(&self, work: W) -> Result<T, SqlError>
    where
        T: Send + 'static,
        W: Future<Output = Result<T, SqlError>> + Send + 'static,
    {
        let token = CancelToken::new();
        if self.tasks.is_deterministic() {
            return interrupt::scope(Work::of(token), work).await;
        }

        let permits = match self.ordinary_share() {
            Some(share) => Box::pin(share.take_thread()).await,
            None => None,
        };
        let waiting = Waiting(token.clone());
        let done = self.tasks.compute("work apart", until(self.worker(token), permits, work)).await;
        drop(waiting);
        done.unwrap_or_else(|ended| Err(ended_early(ended)))
    }

    /// The items of some work, which stays one ahead of whoever takes them. Dropping the stream has the work stop.
    pub fn stream<T, W>(&self, work: impl FnOnce(CancelToken) -> W) -> Items<T>
    where
        T: Send + 'static,
        W: Future<Output = Result<Items<T>, SqlError>> + Send + 'static,
    {
        let token = CancelToken::new();
        let work = work(token.clone());
        if self.tasks.is_deterministic() {
            return Box::pin(futures::stream::once(interrupt::scope(Work::of(token), work)).try_flatten());
        }

        let work: BoxFuture<'static, Result<Items<T>, SqlError>> = Box::pin(work);
        let Some(share) = self.ordinary_share() else { return self.start_stream(token, None, work) };
        if let Some(permits) = share.try_take_thread() {
            return self.start_stream(token, Some(permits), work);
        }

        let (apart, share) = (self.clone(), share.clone());
        let started = async move {
            let permits = share.take_thread().await;
            apart.start_stream(token, permits, work)
        };
        Box::pin(futures::stream::once(started).flatten())
    }

    /// The share whose threads are limited.
    fn ordinary_share(&self) -> Option<&Arc<Share>> {
        self.pool.as_ref()?.share().filter(|share| !share.is_superuser)
    }

    fn start_stream<T: Send + 'static>(
        &self,
        token: CancelToken,
        permits: Option<ThreadPermits>,
        work: BoxFuture<'static, Result<Items<T>, SqlError>>,
    ) -> Items<T> {
        let (sender, items) = mpsc::channel(1);
        let stop = self.worker(token.clone());
        let task = self.tasks.compute("stream apart", async move {
            // The thread is still in use while the error waits for its reader.
            let _permits = permits;
            let sending = send_all(work, &sender);
            if let Err(error) = until(stop, None, sending).await {
                // Whoever no longer listens knows why.
                let _ = sender.send(Err(error)).await;
            }
        });
        let taking = Taking { items, task: Some(task), _waiting: Waiting(token) };
        Box::pin(futures::stream::unfold(taking, |mut taking| async move {
            let item = taking.next().await?;
            Some((item, taking))
        }))
    }
}

/// The work, ended at the next place where it waits or looks at its token.
async fn until<T>(
    limits: Work,
    permits: Option<ThreadPermits>,
    work: impl Future<Output = Result<T, SqlError>>,
) -> Result<T, SqlError> {
    let _thread = MeteredThread::begin(limits.pool.as_ref().and_then(|pool| pool.share()), permits);
    let token = limits.token.clone();
    tokio::select! {
        biased;
        () = token.cancelled() => Err(SqlError::cancelled()),
        result = interrupt::scope(limits, work) => result,
    }
}

async fn send_all<T>(
    work: impl Future<Output = Result<Items<T>, SqlError>>,
    sender: &mpsc::Sender<Result<T, SqlError>>,
) -> Result<(), SqlError> {
    let mut items = work.await?;
    while let Some(item) = items.next().await {
        if sender.send(Ok(item?)).await.is_err() {
            break;
        }
    }
    Ok(())
}

/// The session's end of a stream.
struct Taking<T> {
    items: mpsc::Receiver<Result<T, SqlError>>,
    task: Option<JoinHandle<()>>,
    _waiting: Waiting,
}

impl<T> Taking<T> {
    async fn next(&mut self) -> Option<Result<T, SqlError>> {
        if let Some(item) = self.items.recv().await {
            return Some(item);
        }
        // All there was, unless the work has broken off.
        let ended = self.task.take()?.await.err()?;
        Some(Err(ended_early(ended)))
    }
}

/// Goes on with a panic of the work; else the node is stopping.
fn ended_early(ended: JoinError) -> SqlError {
    match ended.try_into_panic() {
        Ok(panic) => std::panic::resume_unwind(panic),
        Err(_) => SqlError::terminated(),
    }
}

#[cfg(test)]
mod tests;
