//! Compares an engine with an ordered map, under seeded writes, runs and dropped spans.

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::Random;
use kv_engine::{Engine, Head, Reader, WriteBatch};
use kv_types::keys;

use crate::{Open, noise, small_options};

/// What a store should hold.
pub type Model = BTreeMap<Vec<u8>, Vec<u8>>;

/// All entries that a cursor meets.
pub fn collect(reader: &dyn Reader, start: &[u8], end: &[u8], reverse: bool) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut cursor = reader.cursor(start, end, reverse);
    let mut entries = Vec::new();
    while cursor.advance().expect("reads") {
        assert!(cursor.value() == &cursor.value_bytes()[..]);
        entries.push((cursor.key().to_vec(), cursor.value().to_vec()));
    }
    entries
}

/// Asserts that cursors over a span, and a read of its first key, agree with the model.
pub fn check(reader: &dyn Reader, model: &Model, start: &[u8], end: &[u8]) {
    let expected = || model.iter().filter(|(key, _)| &key[..] >= start && (end.is_empty() || &key[..] < end));
    let agrees = |found: &[(Vec<u8>, Vec<u8>)]| {
        found.len() == expected().count()
            && found.iter().zip(expected()).all(|(entry, (key, value))| entry.0 == *key && entry.1 == *value)
    };

    assert!(agrees(&collect(reader, start, end, false)), "forward over {start:?}..{end:?}");
    let mut backward = collect(reader, start, end, true);
    backward.reverse();
    assert!(agrees(&backward), "backward over {start:?}..{end:?}");

    let found = reader.get(start).expect("reads");
    assert!(found.as_deref() == model.get(start).map(|value| &value[..]), "the value of {start:?}");
}

/// Applies a batch to the model.
pub fn apply(model: &mut Model, batch: &WriteBatch) {
    for op in &batch.ops {
        match &op.value {
            Some(value) => model.insert(op.key.to_vec(), value.to_vec()),
            None => model.remove(&op.key[..]),
        };
    }
}

/// Small writes and runs to an empty engine. Readers that were taken on the way must go on seeing what they saw.
pub fn matches_a_map(engine: &dyn Engine, seed: u64) {
    Trial { random: Random::from_seed(seed), model: Model::new(), has_large_writes: false }.run(engine, 300);
}

/// The same with runs and values of megabytes, so that files are ingested, compacted and dropped.
pub fn matches_a_map_across_restarts(open: Open) {
    for (seed, has_large_writes, steps) in [(1, false, 150), (2, true, 40)] {
        let directory = tempfile::tempdir().expect("a directory");
        let mut trial = Trial { random: Random::from_seed(seed), model: Model::new(), has_large_writes };
        for _ in 0..4 {
            let engine = open(directory.path(), &small_options()).expect("it opens");
            check(&*engine.snapshot(), &trial.model, b"", b"");
            trial.run(&*engine, steps);
        }
    }
}

struct Trial {
    random: Random,
    model: Model,
    has_large_writes: bool,
}

impl Trial {
    fn run(&mut self, engine: &dyn Engine, steps: usize) {
        let mut held = Vec::new();
        for step in 0..steps {
            self.step(engine);

            let reader = engine.snapshot();
            self.check_lookups(&*reader, &self.model);
            if !self.has_large_writes {
                check(&*reader, &self.model, &self.key(), &self.key());
            }
            if step % (steps / 3) == 0 {
                held.push((reader, self.model.clone()));
            }
        }

        for (reader, model) in &held {
            check(&**reader, model, b"", b"");
            self.check_lookups(&**reader, model);
        }
    }

    fn step(&mut self, engine: &dyn Engine) {
        match self.random.range(0, 12) {
            0 => engine.sync().expect("syncs"),
            1 => {
                engine.note_garbage(&self.key(), &self.key(), 64 << 20);
                engine.compact_if_due(true).expect("compacts");
            }
            2 if self.random.chance(0.5) => self.clear(engine),
            3 | 4 => {
                let run = if self.has_large_writes { self.large_run() } else { self.batch() };
                apply(&mut self.model, &run);
                engine.ingest(&run.sorted()).expect("ingests");
            }
            _ => self.write(engine, self.batch()),
        }
    }

    fn write(&mut self, engine: &dyn Engine, batch: WriteBatch) {
        apply(&mut self.model, &batch);
        engine.write(batch).expect("writes");
    }

    /// Drops a span, and deletes what is left of it, as a store does.
    fn clear(&mut self, engine: &dyn Engine) {
        let (start, end) = (self.key(), if self.random.chance(0.2) { Vec::new() } else { self.key() });
        if !end.is_empty() && start >= end {
            return;
        }

        engine.drop_tables(&start, &end).expect("drops");
        self.model.retain(|key, _| *key < start || (!end.is_empty() && *key >= end));

        let mut rest = WriteBatch::new();
        collect(&*engine.snapshot(), &start, &end, false).into_iter().for_each(|(key, _)| rest.delete(key));
        self.write(engine, rest);
    }

    /// One reader answers several lookups, in any order.
    fn check_lookups(&self, reader: &dyn Reader, model: &Model) {
        for _ in 0..6 {
            let prefix = if self.random.chance(0.8) { self.prefix() } else { [self.prefix(), vec![7]].concat() };
            let longer = model.range([&prefix[..], &[0]].concat()..).next();
            let first = longer.and_then(|(key, value)| Some((key.strip_prefix(&prefix[..])?, value)));
            let expected = Head {
                own: model.get(&prefix).cloned().map(Bytes::from),
                first: first.map(|(suffix, value)| (Bytes::copy_from_slice(suffix), value.clone().into())),
            };
            assert!(reader.head(&prefix).expect("reads") == expected, "the head of {prefix:?}");

            let key = self.key();
            let found = reader.get(&key).expect("reads");
            assert!(found.as_deref() == model.get(&key).map(|value| &value[..]), "the value of {key:?}");
        }
    }

    fn pick<T: Copy>(&self, choices: &[T]) -> T {
        choices[self.random.range(0, choices.len() as u64) as usize]
    }

    /// The prefix of a versioned key, on either side of where rows begin.
    fn prefix(&self) -> Vec<u8> {
        let middle: &[u8] = self.pick(&[&[][..], &[0, 0xff], &[7], &[7, 7], &[0xff]]);
        [&[self.pick(&[keys::SYSTEM, keys::TABLE, keys::TABLE + 1])], middle, &[0, 1]].concat()
    }

    /// An intent, a version, or a key that is neither.
    fn key(&self) -> Vec<u8> {
        let mut key = self.prefix();
        match self.random.range(0, 6) {
            0 => {}
            1 => key.truncate(key.len() - self.pick(&[1, 2])),
            _ => key.extend([self.pick(&[0, 7, 0xff]), self.pick(&[0, 1])]),
        }
        key
    }

    fn batch(&self) -> WriteBatch {
        let sizes: &[usize] = if self.has_large_writes { &[0, 100, 100, 100, 300 << 10, 1200 << 10] } else { &[0, 3] };
        let mut batch = WriteBatch::new();
        for _ in 0..self.random.range(0, 6) {
            match self.random.chance(0.7) {
                true => batch.put(self.key(), noise(&self.random, self.pick(sizes))),
                false => batch.delete(self.key()),
            }
        }
        batch
    }

    /// Rows that are worth a file, some of them deleted.
    fn large_run(&self) -> WriteBatch {
        let table = [keys::TABLE, 7, self.pick(&[1, 8, 9])];
        let value = noise(&self.random, 4 << 10);
        let mut batch = WriteBatch::new();
        for row in 0..self.pick(&[400, 1_600]) {
            let key = [&table[..], format!("{row:04}").as_bytes(), &[0, 1, 7]].concat();
            if self.random.chance(0.1) { batch.delete(key) } else { batch.put(key, value.clone()) }
        }
        batch
    }
}
