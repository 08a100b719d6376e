use super::memory_limit;

const V2: &str = "30 24 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n";

fn limit(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<usize> {
    let root = tempfile::tempdir().unwrap();
    for (path, content) in [("proc/self/cgroup", groups), ("proc/self/mountinfo", mounts)].iter().chain(files) {
        let path = root.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, format!("{content}\n")).unwrap();
    }
    memory_limit(root.path())
}

#[test]
fn the_lowest_limit_of_a_service_and_its_slices_applies() {
    let of = |slice, max, high| {
        let files = [
            ("cg/system.slice/memory.max", slice),
            ("cg/system.slice/db.service/memory.max", max),
            ("cg/system.slice/db.service/memory.high", high),
            ("cg/system.slice/other.service/memory.max", "1"),
        ];
        limit("0::/system.slice/db.service", V2, &files)
    };
    assert_eq!(of("max", "500", "max"), Some(500));
    assert_eq!(of("300", "500", "max"), Some(300));
    assert_eq!(of("max", "500", "400"), Some(400));
    assert_eq!(of("max", "max", "max"), None);
}

#[test]
fn version_1_is_read_through_a_mount_of_a_subtree() {
    let groups = "5:cpu:/other\n4:blkio,memory:/docker/a:b/db\n0::/";
    let mounts = format!("{V2}31 24 0:27 /docker/a:b /my\\040memory rw - cgroup cgroup rw,blkio,memory");
    let own = ("my memory/db/memory.limit_in_bytes", "700");
    assert_eq!(limit(groups, &mounts, &[own]), Some(700));
    let inherited = ("my memory/memory.stat", "cache 1\nhierarchical_memory_limit 600");
    assert_eq!(limit(groups, &mounts, &[own, inherited]), Some(600));
}

#[test]
fn a_namespace_root_applies_only_to_processes_inside_it() {
    assert_eq!(limit("0::/", V2, &[("cg/memory.max", "900")]), Some(900));
    assert_eq!(limit("0::/../outside", V2, &[("cg/memory.max", "900")]), None);
}

#[test]
fn the_usual_mount_points_are_read_without_proc() {
    assert_eq!(limit("", "", &[("sys/fs/cgroup/memory.max", "900")]), Some(900));
    assert_eq!(limit("", "", &[("sys/fs/cgroup/memory/memory.limit_in_bytes", "800")]), Some(800));
    assert_eq!(limit("", "", &[]), None);
}
