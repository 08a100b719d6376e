//! Evidence from the operating system that a thread in a long call is still working. Only Linux provides any.

/// The prefixes of the names of the engines' flush and compaction threads.
const ENGINE_THREAD_PREFIXES: [&str; 2] = ["fjall", "rocksdb"];

/// The kernel's ID of a thread.
pub(super) type ThreadId = u32;

/// The calling thread; 0 if the system does not say.
pub(super) fn current() -> ThreadId {
    fn look_up() -> Option<ThreadId> {
        std::fs::read_link("/proc/thread-self").ok()?.file_name()?.to_str()?.parse().ok()
    }
    std::thread_local!(static ID: ThreadId = look_up().unwrap_or(0));
    ID.with(|id| *id)
}

/// What threads are doing. The defaults give no evidence of progress.
pub(super) trait ThreadActivity {
    /// Whether the thread is running or waiting for a CPU.
    fn is_runnable(&self, _thread: ThreadId) -> bool {
        false
    }

    /// Whether the thread, a flush or a compaction is waiting for the disk, as opposed to a lock.
    fn is_engine_in_disk_io(&self, _thread: ThreadId) -> bool {
        false
    }

    /// Bytes that the thread has read and written.
    fn io_bytes(&self, _thread: ThreadId) -> u64 {
        0
    }

    /// Bytes that flushes and compactions have read and written.
    fn background_io_bytes(&self) -> u64 {
        0
    }
}

/// A simulated node has no threads of its own.
pub(super) struct NoThreads;

impl ThreadActivity for NoThreads {}

/// This process's threads, according to `/proc`.
pub(super) struct ProcessThreads;

fn read(thread: ThreadId, file: &str) -> String {
    std::fs::read_to_string(format!("/proc/self/task/{thread}/{file}")).unwrap_or_default()
}

fn has_state(thread: ThreadId, state: char) -> bool {
    read(thread, "stat").rsplit_once(") ").is_some_and(|(_, fields)| fields.starts_with(state))
}

fn engine_threads() -> impl Iterator<Item = ThreadId> {
    let entries = std::fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let threads = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<ThreadId>().ok());
    threads.filter(|thread| {
        let name = read(*thread, "comm");
        ENGINE_THREAD_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
    })
}

impl ThreadActivity for ProcessThreads {
    fn is_runnable(&self, thread: ThreadId) -> bool {
        has_state(thread, 'R')
    }

    fn is_engine_in_disk_io(&self, thread: ThreadId) -> bool {
        has_state(thread, 'D') || engine_threads().any(|worker| has_state(worker, 'D'))
    }

    fn io_bytes(&self, thread: ThreadId) -> u64 {
        let counters = read(thread, "io");
        let bytes = counters.lines().filter_map(|line| line.strip_prefix("rchar: ").or(line.strip_prefix("wchar: ")));
        bytes.filter_map(|count| count.parse::<u64>().ok()).sum()
    }

    fn background_io_bytes(&self) -> u64 {
        engine_threads().map(|thread| self.io_bytes(thread)).sum()
    }
}
