//! The memory limit that Linux control groups put on this process, as set by a container runtime or by systemd.
//!
//! `/proc/self/cgroup` names the process's group in each hierarchy, and `/proc/self/mountinfo` tells where that hierarchy
//! is mounted. The limits of all ancestors apply too.
#![allow(clippy::disallowed_methods, reason = "read once, before a node is assembled")]

use std::path::{Component, Path, PathBuf};

#[derive(Clone, Copy)]
enum Version {
    V1,
    V2,
}

/// The lowest limit in bytes, if there is one. `root` is the root of the file system.
pub(super) fn memory_limit(root: &Path) -> Option<usize> {
    let groups = read(&root.join("proc/self/cgroup"));
    let mounts = read(&root.join("proc/self/mountinfo"));
    let mut limits = Vec::new();
    for version in [Version::V1, Version::V2] {
        let group = Path::new(groups.lines().find_map(|line| version.group(line)).unwrap_or("/"));
        let mut mounts: Vec<_> = mounts.lines().filter_map(|line| version.mount(line)).collect();
        if mounts.is_empty() {
            mounts.push(("/".into(), version.usual_mount_point().into()));
        }

        for (mounted_group, mount_point) in mounts {
            // A mount may show only a subtree, which need not contain this process.
            let Ok(relative) = group.strip_prefix(mounted_group) else { continue };
            if relative.components().any(|part| part == Component::ParentDir) {
                continue;
            }
            for ancestor in relative.ancestors() {
                limits.extend(version.limit(&root.join(&mount_point).join(ancestor)));
            }
        }
    }
    limits.into_iter().min()
}

impl Version {
    /// Reads a line of `/proc/self/cgroup`: `ID:controllers:path`.
    fn group(self, line: &str) -> Option<&str> {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        match self {
            Version::V1 => has_memory(controllers).then_some(path),
            Version::V2 => controllers.is_empty().then_some(path),
        }
    }

    /// Reads a line of `mountinfo`. Returns the mounted group, and the mount point relative to the root.
    fn mount(self, line: &str) -> Option<(PathBuf, PathBuf)> {
        let (mount, file_system) = line.split_once(" - ")?;
        let is_wanted = match self {
            Version::V1 => file_system.starts_with("cgroup ") && has_memory(file_system.rsplit(' ').next()?),
            Version::V2 => file_system.starts_with("cgroup2 "),
        };
        let mut paths = mount.split(' ').skip(3).map(|path| path.replace("\\040", " ").replace("\\134", "\\"));
        is_wanted.then_some((paths.next()?.into(), paths.next()?.trim_start_matches('/').into()))
    }

    fn usual_mount_point(self) -> &'static str {
        match self {
            Version::V1 => "sys/fs/cgroup/memory",
            Version::V2 => "sys/fs/cgroup",
        }
    }

    /// The limit of one group. "No limit" is `max` in version 2, and a huge number in version 1.
    fn limit(self, group: &Path) -> Option<usize> {
        let limits = match self {
            Version::V1 => {
                // This includes the ancestors that a container cannot see.
                let statistics = read(&group.join("memory.stat"));
                let inherited = statistics.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
                [read(&group.join("memory.limit_in_bytes")), inherited.unwrap_or_default().to_owned()]
            }
            Version::V2 => ["memory.max", "memory.high"].map(|name| read(&group.join(name))),
        };
        limits.iter().filter_map(|text| text.trim().parse().ok()).min()
    }
}

fn has_memory(controllers: &str) -> bool {
    controllers.split(',').any(|controller| controller == "memory")
}

/// A missing file reads as empty.
fn read(path: &Path) -> String {
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests;
