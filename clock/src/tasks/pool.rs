//! Threads for one piece of work whose tasks start others by themselves, as those of a library do.

use std::io;

use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::Tasks;

/// A runtime of its own, without timers and I/O. Dropping it ends its tasks where they wait, and then its threads.
///
/// In simulation it has no threads and ends nothing: its tasks are as any other, and must end by themselves.
#[derive(Debug)]
pub struct TaskPool {
    /// Starts tasks there.
    pub tasks: Tasks,
    /// Dropping the first has the second end.
    owner: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl TaskPool {
    /// Drops it, and returns once its tasks have let go of what they held.
    pub async fn stop(self) {
        if let Some((is_wanted, owner)) = self.owner {
            drop(is_wanted);
            _ = owner.await;
        }
    }
}

impl Tasks {
    /// So many threads, at least 1, each of which calls `on_start` first. They have the priority of this runtime's, and [`Tasks::stop`]
    /// waits until the pool is dropped and they have ended.
    ///
    /// # Errors
    /// When the system has no threads left.
    pub async fn pool(
        &self,
        threads: usize,
        stack_bytes: usize,
        on_start: impl Fn() + Send + Sync + 'static,
    ) -> io::Result<TaskPool> {
        if self.inline_blocking {
            return Ok(TaskPool { tasks: self.clone(), owner: None });
        }
        let ((tell, told), (is_wanted, dropped)) = (oneshot::channel(), oneshot::channel());
        let own = move || {
            let mut builder = Builder::new_multi_thread();
            builder.worker_threads(threads).thread_name("meridian-pool").thread_stack_size(stack_bytes);
            match builder.on_thread_start(on_start).build() {
                Ok(runtime) => {
                    _ = tell.send(Ok(runtime.handle().clone()));
                    _ = dropped.blocking_recv();
                }
                Err(error) => _ = tell.send(Err(error)),
            }
        };
        let owner = self.launch_blocking(self.enter_scope(), Box::new(own));
        let runtime = told.await.map_err(|_| io::Error::other("its threads did not start"))??;
        Ok(TaskPool { tasks: Tasks::on(runtime), owner: Some((is_wanted, owner)) })
    }
}
