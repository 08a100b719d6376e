//! An encrypted file behaves as a plain one.

use std::io::ErrorKind;

use raft_groups::disk::OsDir;

use super::*;
use crate::encrypted_dir::unit::STORED_UNIT_BYTES;
use crate::{HEADER_BYTES, copy_files};

#[test]
fn a_file_matches_a_vector() {
    for seed in 0..40 {
        let random = Random::from_seed(seed);
        let dir = encrypted(&disk(seed), &key(1));
        let mut handles = [dir.create("f").unwrap(), dir.open("f").unwrap()];
        let mut model = Vec::new();
        let mut end = 0;

        for _ in 0..40 {
            let file = &mut handles[usize::from(random.chance(0.2))];
            let grain = if random.chance(0.6) { 512 } else { 1 };
            let draw = |limit: u64| random.range(0, limit) / grain * grain;

            match random.range(0, 8) {
                0 => *file = dir.open("f").unwrap(),
                1 => {
                    let len = draw(model.len() as u64 + 1500);
                    file.allocate(len).unwrap();
                    model.resize(model.len().max(len as usize), 0);
                }
                _ => {
                    let offset = if random.chance(0.5) { end } else { draw(model.len() as u64 + 1500) };
                    let bytes = noise(&random, draw(1500) + grain);
                    file.write_at(offset, &bytes).unwrap();
                    end = offset + bytes.len() as u64;
                    model.resize(model.len().max(end as usize), 0);
                    model[offset as usize..end as usize].copy_from_slice(&bytes);
                }
            }

            assert!(read_all(&**file) == model, "seed {seed}");
            let offset = random.range(0, model.len() as u64 + 1);
            let mut part = vec![0xff; random.range(0, model.len() as u64 - offset + 1) as usize];
            file.read_at(offset, &mut part).unwrap();
            assert!(model[offset as usize..].starts_with(&part), "seed {seed}");
            assert_eq!(file.read_at(model.len() as u64, &mut [0]).unwrap_err().kind(), ErrorKind::UnexpectedEof);
        }
    }
}

#[test]
fn key_before_data() {
    for seed in 0..300 {
        // A kill leaves an unsynced header for the next process to find.
        let mut disk = disk(seed);
        disk.create("f").unwrap();
        disk.sync().unwrap();
        for is_kill in [true, false] {
            lose_power_after(&disk, if is_kill { seed % 3 } else { seed / 3 % 4 });
            let _ = encrypted(&disk, &key(1)).open("f").unwrap().write_at(0, &[7; 2048]);
            disk = if is_kill { disk.kill() } else { disk.crash() };
        }

        let dir = encrypted(&disk, &key(1));
        let file = dir.open("f").expect("key_before_data: the file has data and no key");
        assert!(read_all(&*file).chunks(512).all(|unit| unit.iter().all(|byte| *byte == unit[0])));

        file.write_at(0, &[8; 2048]).unwrap();
        assert_eq!(contents(&*dir)["f"], [8; 2048]);
    }
}

#[test]
fn a_unit_that_was_changed_or_moved_reads_as_zeros() {
    let disk = disk(0);
    let dir = encrypted(&disk, &key(1));
    put(&*dir, "f", &[7; 1536]);
    put(&*dir, "other", &[7; 1536]);
    let expected = [[7; 512], [0; 512], [7; 512]].concat();
    let second = HEADER_BYTES + STORED_UNIT_BYTES;

    for offset in second..second + STORED_UNIT_BYTES {
        disk.corrupt("f", offset as u64, 1).unwrap();
        assert!(contents(&*dir)["f"] == expected, "byte {offset}");
        disk.corrupt("f", offset as u64, 1).unwrap();
    }

    let stored = contents(&disk);
    for unit in [&stored["f"][HEADER_BYTES..second], &stored["other"][second..second + STORED_UNIT_BYTES]] {
        disk.open("f").unwrap().write_at(second as u64, unit).unwrap();
        assert!(contents(&*dir)["f"] == expected);
    }
}

#[test]
fn an_append_reads_nothing_and_writes_once() {
    let disk = disk(0);
    let file = encrypted(&disk, &key(1)).create("f").unwrap();
    file.write_at(0, &[1; 8192]).unwrap();
    file.write_at(0, &[2; 512]).unwrap();

    disk.set_faults(SimFaults { read_error: 1.0, ..SimFaults::default() });
    let before = disk.operations();
    file.write_at(512, &[3; 1024]).unwrap();
    file.write_at(1536, &[4; 512]).unwrap();
    assert_eq!(disk.operations() - before, 2);
}

#[test]
fn reads_are_undisturbed_by_writes_of_other_bytes() {
    let directory = tempfile::tempdir().unwrap();
    let file = EncryptedDir::wrap(Arc::new(OsDir::open(directory.path()).unwrap()), key(1)).create("f").unwrap();
    file.write_at(0, &[7; 700]).unwrap();

    std::thread::scope(|scope| {
        scope.spawn(|| (0..500).for_each(|round| file.write_at(700, &[round as u8; 100]).unwrap()));
        scope.spawn(|| (2..500).for_each(|unit| file.write_at(unit * 512, &[9; 512]).unwrap()));
        for _ in 0..500 {
            let mut bytes = [0; 700];
            file.read_at(0, &mut bytes).unwrap();
            assert_eq!(bytes, [7; 700]);
        }
    });
}

#[test]
fn files_are_copied_into_and_out_of_encryption() {
    let (plain, middle, back) = (disk(0), disk(1), disk(2));
    for len in [0, 1, 512, 5000, (1 << 20) + (600 << 10)] {
        put(&plain, &len.to_string(), &noise(&Random::from_seed(len), len));
    }

    copy_files(&plain, &*encrypted(&middle, &key(1))).unwrap();
    copy_files(&*encrypted(&middle.crash(), &key(1)), &back).unwrap();

    let back = back.crash();
    assert!(contents(&back) == contents(&plain));
    assert_eq!(copy_files(&plain, &back).unwrap_err().kind(), ErrorKind::AlreadyExists);
}
