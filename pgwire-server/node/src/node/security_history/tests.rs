//! Sequences of runs on one store, by this binary and by the release of format 4.

use std::time::Duration;

use raft_groups::disk::OsDir;
use tempfile::TempDir;

use super::SecurityMode::{Certificates, Insecure, Unspecified};
use super::*;

struct Store(TempDir);

impl Store {
    fn new() -> Self {
        Store(TempDir::new().unwrap())
    }

    fn dir(&self) -> Arc<dyn Dir> {
        Arc::new(OsDir::open(self.0.path()).unwrap())
    }

    fn ceiling(&self) -> CeilingCell {
        CeilingCell::new(DurableCell::new(self.dir(), "ceiling"))
    }

    fn raise_ceiling(&self, through: &dyn CeilingStore) {
        through.persist(self.ceiling().read().unwrap().plus(Duration::from_secs(1))).unwrap();
    }

    fn run(&self, mode: SecurityMode, format: Option<u32>) -> Result<(), HistoryError> {
        open(&self.dir(), mode, format, self.ceiling()).map(|ceiling| self.raise_ceiling(&*ceiling))
    }

    fn run_earlier_release(&self) {
        self.raise_ceiling(&self.ceiling());
    }
}

#[test]
fn a_store_of_the_first_release_needs_no_flag_throughout_its_upgrade() {
    let store = Store::new();
    store.run_earlier_release();

    for format in [1, 4, 4, 5, 5] {
        assert!(store.run(Unspecified, Some(format)).is_ok(), "format {format}");
    }
}

#[test]
fn a_rollback_makes_the_history_unknown_even_after_finalization() {
    let store = Store::new();
    store.run(Unspecified, Some(1)).unwrap();
    store.run_earlier_release();
    store.run(Insecure, Some(4)).unwrap();

    for format in [4, 5] {
        assert!(matches!(store.run(Unspecified, Some(format)), Err(HistoryError::Unknown)), "format {format}");
    }
}

#[test]
fn certificates_count_before_the_node_has_joined_a_cluster() {
    let store = Store::new();
    store.run(Certificates, None).unwrap();

    assert!(matches!(store.run(Unspecified, None), Err(HistoryError::Secured)));
}

#[test]
fn a_damaged_marker_makes_the_history_unknown() {
    let store = Store::new();
    store.run(Unspecified, Some(1)).unwrap();
    store.dir().open(NEVER_SECURED).unwrap().write_at(0, &[0xff; 1024]).unwrap();

    assert!(matches!(store.run(Unspecified, Some(4)), Err(HistoryError::Unknown)));
    assert!(store.run(Insecure, Some(4)).is_ok());
}
