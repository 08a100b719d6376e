//! A crash after any step leaves the old store before the commit, and the new one after it.

use super::*;

fn write_store(directory: &Path, contents: &str, is_encrypted: bool) {
    for part in [ENGINE, LOG] {
        fs::create_dir_all(directory.join(part)).unwrap();
        fs::write(directory.join(part).join(contents), contents).unwrap();
    }
    if is_encrypted {
        fs::write(directory.join(kv_encryption::MARKER_FILE), contents).unwrap();
    }
}

fn names(directory: &Path) -> Vec<String> {
    let mut names = Vec::from_iter(directory.read_dir().unwrap().map(|entry| entry.unwrap().file_name()));
    names.sort();
    names.into_iter().map(|name| name.into_string().unwrap()).collect()
}

/// Opens the directory as a node does, and checks that it holds exactly this store.
fn check_store(data: &Path, contents: &str, is_encrypted: bool) {
    assert!(crate::node::Storage::exists(data));
    finish(data).unwrap();
    discard_copy(data).unwrap();

    assert_eq!(names(data).len(), 2 + usize::from(is_encrypted), "{:?}", names(data));
    assert_eq!([ENGINE, LOG].map(|part| names(&data.join(part))), [[contents], [contents]]);
    let marker = fs::read_to_string(data.join(kv_encryption::MARKER_FILE)).ok();
    assert_eq!(marker.as_deref(), is_encrypted.then_some(contents));
}

#[test]
fn conversion_is_atomic() {
    for (was_encrypted, is_encrypted) in [(false, false), (false, true), (true, false), (true, true)] {
        for steps in 0..10 {
            let directory = tempfile::tempdir().unwrap();
            let data = directory.path();
            write_store(data, "before", was_encrypted);
            write_store(&copy_path(data), "after", is_encrypted);
            if steps == 0 {
                check_store(data, "before", was_encrypted);
                continue;
            }

            commit(data).unwrap();
            let taken = (1..steps).filter(|_| step(data).unwrap()).count();
            assert!(steps < 9 || (taken >= 6 && !is_pending(data)));
            check_store(data, "after", is_encrypted);
        }
    }
}
