//! How many files a process may have open, connections included.
//!
//! Shells hand down a soft limit of 1,024 so that programs with select(2) do not fail in odd ways. A server needs the hard limit.

use std::io;

/// Assumed if the limit cannot be read.
const USUAL_LIMIT: libc::rlim_t = 1_024;
/// macOS reports an infinite hard limit, but may refuse a soft limit above this.
const MACOS_OPEN_MAX: libc::rlim_t = 10_240;

/// Raises the limit as far as the system lets this process, and returns it. Warns if it is low.
pub fn raise_file_limit() -> usize {
    const LOW: libc::rlim_t = 4_096;
    let files = raise().unwrap_or_else(|error| {
        tracing::warn!(%error, "the limit of open files cannot be read");
        USUAL_LIMIT
    });
    if files < LOW {
        tracing::warn!(files, "the limit of open files is low, and bounds max_connections: raise it with ulimit -n");
    }
    files.min(1 << 30) as usize
}

fn raise() -> io::Result<libc::rlim_t> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the structure is ours and lives until the call returns.
    if unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) } != 0 {
        return Err(io::Error::last_os_error());
    }

    for wanted in [limit.rlim_max, MACOS_OPEN_MAX] {
        let raised = libc::rlimit { rlim_cur: wanted, rlim_max: limit.rlim_max };
        // SAFETY: as above.
        if wanted > limit.rlim_cur && unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raw const raised) } == 0 {
            return Ok(wanted);
        }
    }
    Ok(limit.rlim_cur)
}
