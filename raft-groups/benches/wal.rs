//! How fast the shared log is on this machine's disk, beside the disk itself: `cargo bench -p raft-groups`.
//!
//! Each group appends one entry, waits until it is synced, and appends the next. The bare rate is that of one
//! thread that writes one page into preallocated space and makes it durable, over and over, in each way that Linux has. `MERIDIAN_BENCH_DIR` names
//! the directory to measure in; without it, one is made in the system's temporary directory.
#![allow(clippy::disallowed_types, reason = "it measures what lies behind the seam of the disk")]

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use clock::Tasks;
use raft_groups::disk::{Dir, OsDir};
use raft_groups::{GroupId, LogEntry, LogPosition, Wal, WalOptions};

const RUN: Duration = Duration::from_secs(1);
const PAYLOAD_BYTES: usize = 128;
const GROUPS: [u64; 3] = [1, 16, 256];
/// A group purges its log down to half of this whenever it gets so long.
const LOG_ENTRIES: u64 = 200;

fn main() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let home = std::env::var_os("MERIDIAN_BENCH_DIR").map_or(home.path().to_owned(), PathBuf::from);
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let profile = if cfg!(debug_assertions) { "dev" } else { "release" };
    println!("{cores} cores, {profile} build, {PAYLOAD_BYTES}-byte payloads, {RUN:?} a line, in {}", home.display());
    println!(
        "{:>22} {:>12} {:>10} {:>10} {:>10} {:>12} {:>14}",
        "", "appends/s", "fsyncs/s", "p50 µs", "p99 µs", "bytes/append", "CPU µs/append"
    );
    bare_ways(&home.join("bare"));
    for groups in GROUPS {
        shared_log(&home.join(format!("wal-{groups}")), groups);
    }
}

fn micros(sorted: &[Duration], quantile: f64) -> u128 {
    let place = ((sorted.len() as f64 * quantile) as usize).min(sorted.len().saturating_sub(1));
    sorted.get(place).map_or(0, Duration::as_micros)
}

/// The processor time of this process, with that of the kernel's threads that serve its ring.
fn processor_time() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the answer outlives the call.
    unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &raw mut time) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// What one bare write takes to the disk, aligned as O_DIRECT wants it.
#[repr(align(4096))]
struct Page([u8; 4096]);

/// Writes a page at an offset, and returns once it is durable.
type DurableWrite<'a> = &'a mut dyn FnMut(&File, u64, &Page) -> io::Result<()>;

/// The ways in which the log could make a batch durable. It takes the first.
fn bare_ways(path: &Path) {
    let mut write = |file: &File, offset, page: &Page| file.write_all_at(&page.0, offset);
    let mut write_and_sync =
        |file: &File, offset, page: &Page| write(file, offset, page).and_then(|()| file.sync_data());
    bare(path, "pwrite, fdatasync", 0, &mut write_and_sync);
    bare(path, "O_DSYNC", libc::O_DSYNC, &mut write);
    #[cfg(target_os = "linux")]
    bare(path, "O_DSYNC, O_DIRECT", libc::O_DSYNC | libc::O_DIRECT, &mut write);
    #[cfg(target_os = "linux")]
    match io_uring::IoUring::new(2) {
        Ok(mut ring) => bare(path, "io_uring", 0, &mut |file, offset, page| by_ring(&mut ring, file, offset, page)),
        Err(error) => println!("{:>22} is not to be had here: {error}", "io_uring"),
    }
}

/// A write and a sync that is linked to it, in one system call.
#[cfg(target_os = "linux")]
fn by_ring(ring: &mut io_uring::IoUring, file: &File, offset: u64, Page(bytes): &Page) -> io::Result<()> {
    use std::os::fd::AsRawFd;

    use io_uring::{opcode, squeue, types};

    let file = types::Fd(file.as_raw_fd());
    let write = opcode::Write::new(file, bytes.as_ptr(), bytes.len() as u32).offset(offset).build();
    let sync = opcode::Fsync::new(file).flags(types::FsyncFlags::DATASYNC).build();
    // SAFETY: the file and the bytes outlive both operations, which are waited for below.
    unsafe { ring.submission().push_multiple(&[write.flags(squeue::Flags::IO_LINK), sync]) }
        .map_err(io::Error::other)?;
    ring.submit_and_wait(2)?;
    let failure = ring.completion().map(|done| done.result()).min().filter(|result| *result < 0);
    failure.map_or(Ok(()), |result| Err(io::Error::from_raw_os_error(-result)))
}

#[allow(clippy::disallowed_methods, reason = "a benchmark measures")]
fn bare(path: &Path, label: &str, flags: i32, write: DurableWrite<'_>) {
    const FILE_BYTES: usize = 16 << 20;
    std::fs::write(path, vec![0; FILE_BYTES]).expect("there is room");
    let file = match File::options().write(true).custom_flags(flags).open(path) {
        Ok(file) => file,
        Err(error) => return println!("{label:>22} is not to be had here: {error}"),
    };
    file.sync_all().expect("the disk works");
    let (page, mut times) = (Page([7; _]), Vec::new());
    let (start, used) = (Instant::now(), processor_time());
    while start.elapsed() < RUN {
        let begin = Instant::now();
        write(&file, (times.len() * page.0.len() % FILE_BYTES) as u64, &page).expect("the disk works");
        times.push(begin.elapsed());
    }
    let rate = times.len() as f64 / start.elapsed().as_secs_f64();
    print_line(label, rate, page.0.len() as u64, processor_time() - used, times);
}

/// Of appends that took these times, and so much processor time together.
fn print_line(label: &str, syncs_a_second: f64, bytes: u64, used: Duration, mut times: Vec<Duration>) {
    times.sort_unstable();
    let (rate, used) = (times.len() as f64 / RUN.as_secs_f64(), used.as_micros() / times.len().max(1) as u128);
    let (p50, p99) = (micros(&times, 0.5), micros(&times, 0.99));
    println!("{label:>22} {rate:>12.0} {syncs_a_second:>10.0} {p50:>10} {p99:>10} {bytes:>12} {used:>14}");
}

#[allow(clippy::disallowed_methods, reason = "a benchmark measures")]
fn shared_log(path: &Path, groups: u64) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime = runtime.expect("a runtime starts");
    let dir: Arc<dyn Dir> = Arc::new(OsDir::open(path).expect("the directory can be made"));
    let wal = Wal::open(dir, WalOptions::default(), Tasks::on(runtime.handle().clone())).expect("the log opens");
    // The first spare segments are made now, as on a node that has run for a while.
    std::thread::sleep(Duration::from_millis(300));
    let stop = Arc::new(AtomicBool::new(false));
    let before = wal.stats();
    let (start, used) = (Instant::now(), processor_time());
    let writers: Vec<_> =
        (1..=groups).map(|id| runtime.spawn(append_until(wal.group(GroupId(id)), stop.clone()))).collect();
    std::thread::sleep(RUN);
    stop.store(true, Ordering::Relaxed);
    let times: Vec<Duration> = writers.into_iter().flat_map(|w| runtime.block_on(w).expect("a writer ends")).collect();
    let seconds = start.elapsed().as_secs_f64();
    let after = wal.stats();
    let fsyncs = (after.batches - before.batches) as f64 / seconds;
    let bytes = (after.bytes - before.bytes) / times.len().max(1) as u64;
    print_line(&format!("log, {groups} groups"), fsyncs, bytes, processor_time() - used, times);
    runtime.block_on(wal.close());
}

#[allow(clippy::disallowed_methods, reason = "a benchmark measures")]
async fn append_until(log: raft_groups::GroupLog, stop: Arc<AtomicBool>) -> Vec<Duration> {
    let payload = Bytes::from(vec![7; PAYLOAD_BYTES]);
    let mut times = Vec::new();
    let mut index = 0;
    while !stop.load(Ordering::Relaxed) {
        let begin = Instant::now();
        let entry = LogEntry { position: LogPosition::new(1, 0, index), payload: payload.clone() };
        let (told, synced) = tokio::sync::oneshot::channel();
        log.append(vec![entry], Box::new(move |outcome| drop(told.send(outcome))));
        synced.await.expect("an answer comes").expect("the disk works");
        times.push(begin.elapsed());
        if index % LOG_ENTRIES == LOG_ENTRIES - 1 {
            log.purge(LogPosition::new(1, 0, index - LOG_ENTRIES / 2));
        }
        index += 1;
    }
    times
}
