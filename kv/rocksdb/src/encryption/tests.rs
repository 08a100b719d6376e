//! Tests of the environment under a plain RocksDB database.

#![allow(clippy::disallowed_methods, reason = "RocksDB uses the real file system")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use kv_encryption::{HEADER_BYTES, StoreKey};
use rocksdb::{DB, DBCompressionType, IngestExternalFileOptions, IteratorMode, Options, SstFileWriter};
use tempfile::TempDir;

use super::cipher::FileCipher;
use super::{environment, repair_unfinished_files};

const MARKER: &str = "confidential";

#[test]
fn no_file_has_plaintext_and_a_reopened_database_has_all_rows() {
    let store = Store::new();
    let rows = store.fill(&store.options());

    let files = store.files();
    for kind in [".log", ".sst", ".blob", "MANIFEST-", "OPTIONS-", "CURRENT"] {
        assert!(files.keys().any(|name| name.contains(kind)), "no {kind} file");
    }
    assert_eq!(files_with_marker(&files), [""; 0]);

    assert_eq!(scan(&store.open()), rows);
}

/// The control for the test above: without encryption, the same search finds the marker.
#[test]
fn an_unencrypted_database_has_plaintext_and_is_left_alone() {
    let store = Store::new();
    let mut options = store.options();
    options.set_env(&rocksdb::Env::new().unwrap());
    store.fill(&options);

    let files = store.files();
    let found = files_with_marker(&files);
    for kind in [".log", ".sst", ".blob", "MANIFEST-", "LOG"] {
        assert!(found.iter().any(|name| name.contains(kind)), "no marker in a {kind} file");
    }

    assert_eq!(repair_unfinished_files(store.path(), &store.key).unwrap_err().kind(), ErrorKind::InvalidData);
    assert!(store.files() == files, "a file changed");
    assert!(DB::open(&store.options(), store.path()).is_err());
}

#[test]
fn every_file_has_its_own_key() {
    let store = Store::new();
    store.fill(&store.options());

    let mut keys = BTreeSet::new();
    for (name, bytes) in store.files().iter().filter(|(name, _)| *name != "LOCK") {
        let file_key = store.key.open_header(&bytes[..HEADER_BYTES]).unwrap();
        assert!(keys.insert(*file_key.as_bytes()), "{name} repeats a key");
    }
}

#[test]
fn a_wrong_key_is_refused_and_changes_no_file() {
    let mut store = Store::new();
    let rows = store.fill(&store.options());
    // This WAL has no data, so the repair examines it.
    fs::write(store.path().join("000999.log"), store.key.new_header().1).unwrap();
    let files = store.files();

    let right_key = std::mem::replace(&mut store.key, new_key());
    assert_eq!(repair_unfinished_files(store.path(), &store.key).unwrap_err().kind(), ErrorKind::InvalidData);
    let error = DB::open(&store.options(), store.path()).unwrap_err();
    assert!(error.to_string().contains("CURRENT"), "{error}");
    assert!(store.files() == files, "a file changed");

    store.key = right_key;
    assert_eq!(scan(&store.open()), rows);
}

#[test]
fn a_damaged_header_before_data_is_an_error() {
    for kind in [".log", ".sst", "MANIFEST-"] {
        let store = Store::new();
        let rows = store.fill(&store.options());
        let path = store.newest(kind);
        let intact = fs::read(&path).unwrap();

        let mut damaged = intact.clone();
        damaged[..HEADER_BYTES].fill(0);
        fs::write(&path, &damaged).unwrap();
        repair_unfinished_files(store.path(), &store.key).unwrap();
        assert!(DB::open(&store.options(), store.path()).is_err(), "opened with a damaged {kind} file");
        assert!(fs::read(&path).unwrap() == damaged, "the {kind} file changed");

        fs::write(&path, intact).unwrap();
        assert_eq!(scan(&store.open()), rows);
    }
}

#[test]
fn files_whose_creation_was_interrupted_are_emptied() {
    let key = new_key();
    let (_, header) = key.new_header();

    for remains in [&[], &header[..1], &header[..HEADER_BYTES - 1], &[0; HEADER_BYTES], &header[..]] {
        let store = Store { key: key.clone(), ..Store::new() };
        let rows = store.fill(&store.options());
        let names = ["000900.log", "000901.sst", "000902.blob", "MANIFEST-000903", "OPTIONS-000904.dbtmp"];
        for name in names {
            fs::write(store.path().join(name), remains).unwrap();
        }
        fs::write(store.path().join("notes.log"), "not RocksDB's").unwrap();

        let is_torn = !remains.is_empty() && remains != header;
        if is_torn {
            assert!(DB::open(&store.options(), store.path()).is_err(), "opened with a torn WAL header");
        }

        repair_unfinished_files(store.path(), &key).unwrap();
        let files = store.files();
        for name in names {
            assert_eq!(files[name].len(), if is_torn { 0 } else { remains.len() }, "{name}");
        }
        assert_eq!(files["notes.log"], b"not RocksDB's");
        assert_eq!(scan(&store.open()), rows);
    }
}

#[test]
fn a_database_whose_creation_was_interrupted_starts_afresh() {
    let store = Store::new();
    repair_unfinished_files(&store.path().join("missing"), &store.key).unwrap();
    for name in ["000000.dbtmp", "000001.dbtmp", "MANIFEST-000001"] {
        fs::write(store.path().join(name), [0; 100]).unwrap();
    }

    store.open().put("key", "value").unwrap();
    assert_eq!(store.open().get("key").unwrap().unwrap(), b"value");
}

#[test]
fn a_torn_wal_tail_is_dropped_and_never_written_again() {
    let store = Store::new();
    let database = store.open();
    database.put("complete", "1").unwrap();
    database.put("torn", "2").unwrap();
    drop(database);

    let wal = store.newest(".log");
    let bytes = fs::read(&wal).unwrap();
    let torn = &bytes[..bytes.len() - 3];
    fs::write(&wal, torn).unwrap();
    // Recovery deletes the WAL, so a second link shows whether it was written to first.
    let elsewhere = TempDir::new().unwrap();
    fs::hard_link(&wal, elsewhere.path().join("wal")).unwrap();

    store.open().put("later", "3").unwrap();
    assert_eq!(scan(&store.open()).into_keys().collect::<Vec<_>>(), ["complete", "later"]);
    assert!(fs::read(elsewhere.path().join("wal")).unwrap() == torn, "the WAL changed");
}

#[test]
fn recycling_a_wal_is_refused() {
    let store = Store::new();
    let mut options = store.options();
    options.set_recycle_log_file_num(1);
    let database = DB::open(&options, store.path()).unwrap();

    let error = (0..10).try_for_each(|_| database.put("key", "value").and_then(|()| database.flush())).unwrap_err();
    assert!(error.to_string().contains("cannot recycle"), "{error}");
}

#[test]
fn threads_read_one_file_at_once() {
    let store = Store::new();
    let database = store.open();
    let value = |row: usize| format!("{row:03}").repeat(200).into_bytes();
    for row in 0..32 {
        database.put(row.to_string(), value(row)).unwrap();
    }
    database.flush().unwrap();

    // These values are in one blob file, which has no cache.
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                for _ in 0..10 {
                    for (row, found) in database.multi_get((0..32).map(|row| row.to_string())).into_iter().enumerate() {
                        assert_eq!(found.unwrap().unwrap(), value(row));
                    }
                }
            });
        }
    });
}

/// The keystream is a stored format. The expected bytes are from `openssl enc -aes-256-ctr` with the IV 256.
#[test]
fn the_keystream_matches_openssl_at_any_offset() {
    let expected = [0xe22ad5c0a43d23b0b97a5695b02fd866_u128, 0xd604fd2f67c52257ef30276d21eb390d].map(u128::to_be_bytes);
    let expected = expected.as_flattened();
    let cipher = FileCipher::new(&[7; 32]);

    for start in 0..expected.len() {
        let mut bytes = vec![0; expected.len() - start];
        cipher.decrypt(4096 + start as u64, &mut bytes);
        assert_eq!(bytes, expected[start..]);
    }
}

#[test]
fn no_offset_is_encrypted_twice() {
    let cipher = FileCipher::new(&[7; 32]);
    assert!(cipher.encrypt(4096, &mut [0; 10]));
    assert!(cipher.encrypt(4106, &mut [0; 10]));

    assert!(!cipher.encrypt(4106, &mut [1; 10]));
    assert!(!cipher.encrypt(4115, &mut [1; 1]));
}

type Rows = BTreeMap<String, String>;
type Files = BTreeMap<String, Vec<u8>>;

struct Store {
    directory: TempDir,
    key: StoreKey,
}

impl Store {
    fn new() -> Self {
        Self { directory: TempDir::new().unwrap(), key: new_key() }
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    fn options(&self) -> Options {
        let mut options = Options::default();
        options.create_if_missing(true);
        options.set_env(&environment(&self.key).unwrap());
        // Compression would hide the marker.
        options.set_compression_type(DBCompressionType::None);
        options.set_enable_blob_files(true);
        options.set_min_blob_size(512);
        options
    }

    fn open(&self) -> DB {
        repair_unfinished_files(self.path(), &self.key).unwrap();
        DB::open(&self.options(), self.path()).unwrap()
    }

    /// Creates a database with rows in a compacted file, a blob file, an ingested file and the WAL.
    fn fill(&self, options: &Options) -> Rows {
        let database = DB::open(options, self.path()).unwrap();
        let key = |name: &str| format!("{MARKER} {name}");
        let mut rows = Rows::new();
        let mut put = |name: &str, value: String| {
            database.put(key(name), &value).unwrap();
            rows.insert(key(name), value);
        };

        put("blob", MARKER.repeat(1000));
        put("flushed", MARKER.to_owned());
        put("replaced", MARKER.to_owned());
        database.flush().unwrap();
        database.compact_range(None::<&str>, None::<&str>);

        // The file overlaps older data, so it needs a sequence number.
        let staged = self.path().join("staged");
        let mut writer = SstFileWriter::create(options);
        writer.open(&staged).unwrap();
        writer.put(key("replaced"), key("ingested")).unwrap();
        writer.finish().unwrap();
        let mut ingestion = IngestExternalFileOptions::default();
        ingestion.set_move_files(true);
        database.ingest_external_file_opts(&ingestion, vec![staged]).unwrap();

        put("logged", MARKER.to_owned());
        database.flush_wal(true).unwrap();

        // The info log quotes the name of a column family.
        let mut database = database;
        database.create_cf(MARKER, options).unwrap();
        database.drop_cf(MARKER).unwrap();

        rows.insert(key("replaced"), key("ingested"));
        assert_eq!(scan(&database), rows);
        rows
    }

    fn files(&self) -> Files {
        let entries = fs::read_dir(self.path()).unwrap().map(Result::unwrap);
        entries.map(|entry| (entry.file_name().into_string().unwrap(), fs::read(entry.path()).unwrap())).collect()
    }

    fn newest(&self, kind: &str) -> PathBuf {
        self.path().join(self.files().into_keys().rfind(|name| name.contains(kind)).unwrap())
    }
}

fn new_key() -> StoreKey {
    StoreKey::generate()
}

fn scan(database: &DB) -> Rows {
    let text = |bytes: Box<[u8]>| String::from_utf8(bytes.into()).unwrap();
    database.iterator(IteratorMode::Start).map(Result::unwrap).map(|(key, value)| (text(key), text(value))).collect()
}

fn files_with_marker(files: &Files) -> Vec<&str> {
    let has_marker = |bytes: &[u8]| bytes.windows(MARKER.len()).any(|window| window == MARKER.as_bytes());
    files.iter().filter(|(_, bytes)| has_marker(bytes)).map(|(name, _)| name.as_str()).collect()
}
