//! Files against a model, the Raft log and rotation under power loss, and the mutants that these tests must catch.

mod files;
mod formats;
mod keys;
mod log;
mod rotation;

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Arc;

use clock::Random;
use raft_groups::disk::{Dir, File, SimDir, SimFaults};

use crate::{EncryptedDir, StoreKey, mutation};

#[test]
fn every_mutant_is_caught() {
    let catchers = [
        ("wrong-key-truncates", "log::a_wrong_key_is_an_error_and_changes_no_byte"),
        ("recycled-keeps-key", "log::nonce_once"),
        ("data-before-key", "files::key_before_data"),
        ("rewrite-reseals", "log::acknowledged_entries_survive_power_loss_at_every_operation"),
        ("rewrap-overwrites-key", "rotation::rotation_resumes_after_power_loss_at_every_operation"),
    ];
    assert_eq!(catchers.map(|(mutant, _)| mutant), mutation::NAMES);

    for (mutant, test) in catchers.into_iter().filter(|_| cfg!(debug_assertions)) {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", &format!("tests::{test}")]).env(clock::mutation::VARIABLE, mutant);
        let report = String::from_utf8(command.output().unwrap().stdout).unwrap();
        assert!(report.contains("0 passed; 1 failed"), "{test} does not catch {mutant}:\n{report}");
    }
}

fn key(number: u8) -> StoreKey {
    StoreKey::from_bytes([number; 32])
}

fn disk(seed: u64) -> SimDir {
    SimDir::new(Random::from_seed(seed))
}

fn encrypted(disk: &SimDir, key: &StoreKey) -> Arc<dyn Dir> {
    EncryptedDir::wrap(Arc::new(disk.clone()), key.clone())
}

/// Lets so many more operations succeed.
fn lose_power_after(disk: &SimDir, operations: u64) {
    disk.set_faults(SimFaults { power_loss_after: Some(disk.operations() + operations), ..SimFaults::default() });
}

fn read_all(file: &dyn File) -> Vec<u8> {
    let mut bytes = vec![0xff; file.len().unwrap() as usize];
    file.read_at(0, &mut bytes).unwrap();
    bytes
}

fn contents(dir: &dyn Dir) -> BTreeMap<String, Vec<u8>> {
    dir.list().unwrap().into_iter().map(|name| (name.clone(), read_all(&*dir.open(&name).unwrap()))).collect()
}

fn put(dir: &dyn Dir, name: &str, bytes: &[u8]) {
    let file = dir.create(name).unwrap();
    file.write_at(0, bytes).unwrap();
    file.sync_all().unwrap();
    dir.sync().unwrap();
}

fn noise(random: &Random, len: u64) -> Vec<u8> {
    let words = (0..len.div_ceil(16)).flat_map(|_| random.next_u128().to_le_bytes());
    words.take(len as usize).collect()
}
