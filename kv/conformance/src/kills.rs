//! Kills a process that writes as fast as its engine allows, over and over. The test starts itself again as that process.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use bytes::Bytes;
use clock::Random;
use kv_engine::{Engine, WriteBatch};

use crate::{Open, noise, small_options};

/// Names the store of the process that is to be killed, and so tells it from the test.
const DIRECTORY_VARIABLE: &str = "MERIDIAN_KILLED_ENGINE";
const KILLS: u64 = 5;
/// How long the process may be silent before the test fails.
const PATIENCE: Duration = Duration::from_secs(60);
/// Small enough to stay with their keys, and large enough to be stored apart.
const VALUE_BYTES: [usize; 2] = [64 << 10, 1 << 20];
/// A key that is no row. It holds the number of values, and is written in one batch with each.
const COUNT_KEY: &[u8] = b"\x01count";

/// Whatever the process reported is found afterwards, however many memtables were waiting. `test` is the calling test's name.
pub fn survives_kills(open: Open, test: &str) {
    let open = |path: &Path| open(path, &small_options()).expect("it opens after a kill");
    if let Some(path) = std::env::var_os(DIRECTORY_VARIABLE) {
        return write_until_killed(&*open(Path::new(&path)));
    }

    let directory = tempfile::tempdir().expect("a directory");
    let random = Random::from_seed(1);
    for kill in 0..KILLS {
        let values = random.range(40, 120);
        let newest = kill_after(test, directory.path(), values).unwrap_or_else(|error| panic!("kill {kill}: {error}"));
        let found = count(&*open(directory.path()));
        assert!(found > newest, "kill {kill}: value {newest} was written, but only {found} are found");
    }
}

fn key(number: u64) -> Vec<u8> {
    [b"k".as_slice(), &number.to_be_bytes()].concat()
}

/// Every so many values, one is ingested ahead of its batch.
fn is_ingested(number: u64) -> bool {
    number.is_multiple_of(12)
}

/// The number of values that the store claims to have, after checking that it has exactly those.
fn count(engine: &dyn Engine) -> u64 {
    let reader = engine.snapshot();
    let counted = reader.get(COUNT_KEY).expect("reads");
    let count = counted.map_or(0, |count| u64::from_be_bytes(count[..].try_into().expect("a number")));

    let has = |number: u64| reader.get(&key(number)).expect("reads").is_some();
    assert_eq!((0..count).find(|number| !has(*number)), None, "prefix_survives: one of {count} values is lost");
    assert!(!has(count + u64::from(is_ingested(count))), "batch_atomic: a value beyond {count} is there");
    count
}

fn write_until_killed(engine: &dyn Engine) {
    let values = VALUE_BYTES.map(|bytes| Bytes::from(noise(&Random::from_seed(2), bytes)));
    let mut out = std::io::stdout().lock();
    for number in count(engine).. {
        let mut batch = WriteBatch::new();
        batch.put(key(number), values[usize::from(number % 4 == 0)].clone());
        if is_ingested(number) {
            engine.ingest(&std::mem::take(&mut batch).sorted()).expect("ingests");
        }
        batch.put(COUNT_KEY, (number + 1).to_be_bytes().to_vec());
        engine.write(batch).expect("writes");

        writeln!(out, "\nwrote {number}").and_then(|()| out.flush()).expect("the test reads");
    }
}

/// Kills its process when dropped.
struct Writer(Child);

impl Drop for Writer {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs the process until it has written so many values. Returns the last one that it reported.
fn kill_after(test: &str, path: &Path, values: u64) -> Result<u64, mpsc::RecvTimeoutError> {
    let mut command = Command::new(std::env::current_exe().expect("this program has a path"));
    command.args(["--exact", test, "--nocapture"]).env(DIRECTORY_VARIABLE, path).stdout(Stdio::piped());
    let mut writer = Writer(command.spawn().expect("it starts"));
    let lines = BufReader::new(writer.0.stdout.take().expect("it is piped")).lines();

    let (report, reports) = mpsc::channel();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            let written = lines.map_while(Result::ok).filter_map(|line| line.strip_prefix("wrote ")?.parse().ok());
            written.map(|number: u64| report.send(number)).find(Result::is_err)
        });

        let mut newest = 0;
        let heard = (0..values).try_for_each(|_| reports.recv_timeout(PATIENCE).map(|number| newest = number));
        drop(writer);
        heard.map(|()| reports.iter().last().unwrap_or(newest))
    })
}
