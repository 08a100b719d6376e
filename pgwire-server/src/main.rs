//! The `meridian` binary: see `meridian --help`.

#[cfg(not(feature = "jemalloc"))]
use std::alloc::System as Allocator;
use std::process::ExitCode;

use pgwire_server::allocator::Counting;
use pgwire_server::node::OpenRocksDb;
#[cfg(feature = "jemalloc")]
use tikv_jemallocator::Jemalloc as Allocator;

// The system's allocator keeps most of what a large query held; jemalloc gives it back at once.
#[global_allocator]
static ALLOCATOR: Counting<Allocator> = Counting(Allocator);

/// What jemalloc reads when the process starts: unused pages go back after this many milliseconds, by a thread of its own. An
/// arena for each processor instead of four: each keeps pages of its own. Background threads and per-CPU arenas need Linux.
#[cfg(feature = "jemalloc")]
#[allow(non_upper_case_globals, reason = "the allocator's name for it")]
#[unsafe(export_name = "_rjem_malloc_conf")]
pub static malloc_conf: &[u8] = if cfg!(target_os = "linux") {
    b"background_thread:true,percpu_arena:percpu,dirty_decay_ms:250,muzzy_decay_ms:0\0"
} else {
    b"background_thread:false,dirty_decay_ms:250,muzzy_decay_ms:0\0"
};

#[cfg(feature = "rocksdb")]
const ROCKSDB: Option<OpenRocksDb> = Some(kv_rocksdb::open);
#[cfg(not(feature = "rocksdb"))]
const ROCKSDB: Option<OpenRocksDb> = None;

/// Limits glibc's malloc, which RocksDB uses, to a few arenas, unless `MALLOC_ARENA_MAX` is set. By default nearly every thread
/// has its own, and each keeps the most that it ever held of the block cache. Letting jemalloc replace malloc would
/// deadlock the process under libfaketime.
#[cfg(all(feature = "jemalloc", target_os = "linux", target_env = "gnu"))]
fn limit_malloc_arenas() {
    const CPUS_PER_ARENA: usize = 4;

    if std::env::var_os("MALLOC_ARENA_MAX").is_none() {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        let arenas = i32::try_from(cpus / CPUS_PER_ARENA).unwrap_or(i32::MAX).max(2);
        // SAFETY: `mallopt` takes no pointers, and no other thread uses malloc yet.
        unsafe { libc::mallopt(libc::M_ARENA_MAX, arenas) };
    }
}

fn main() -> ExitCode {
    #[cfg(all(feature = "jemalloc", target_os = "linux", target_env = "gnu"))]
    limit_malloc_arenas();

    meridian_cli::main(ROCKSDB)
}
