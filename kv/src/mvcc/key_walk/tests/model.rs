//! Random writes, and reads from snapshots of any age, compared with what plain maps say.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use clock::{Random, Timestamp};
use prost::Message;

use super::{at, row, row_number, version};
use crate::api::TxnMeta;
use crate::engine::{Engine, MemoryEngine, Overlay, Reader, WriteBatch, WriteOp};
use crate::live_index::Tuning;
use crate::mvcc::*;

const ROWS: u64 = 40;

#[derive(Clone, Default)]
struct Row {
    intent: Option<u64>,
    /// Whether each has a value, and whether it is relaxed. The value is the timestamp.
    versions: BTreeMap<u64, (bool, bool)>,
}

type Model = Vec<Row>;

/// Writes anything that the engine can be asked to, including removals that uncover an older version.
fn change(model: &mut Model, random: &Random, now: u64) -> WriteBatch {
    let write = |_| {
        let number = if random.chance(0.2) { 7 } else { random.range(0, ROWS) };
        let state = &mut model[number as usize];
        let prefix = key::prefix(&row(number)).into();
        if state.intent.take().is_some() {
            WriteOp { key: prefix, value: None }
        } else if random.chance(0.05) {
            state.intent = Some(now);
            let txn = TxnMeta { write_timestamp: at(now), ..TxnMeta::default() };
            WriteOp { key: prefix, value: Some(Intent { txn, ..Intent::default() }.encode_to_vec().into()) }
        } else if random.chance(0.15) {
            let removed = if random.chance(0.5) { state.versions.pop_first() } else { state.versions.pop_last() };
            WriteOp { key: key::version(&row(number), at(removed.map_or(0, |(time, _)| time))), value: None }
        } else {
            let (is_live, is_relaxed) = (random.chance(0.3), random.chance(0.3));
            state.versions.insert(now, (is_live, is_relaxed));
            version(number, now, is_live.then_some(&now.to_be_bytes()[..]), is_relaxed)
        }
    };
    WriteBatch { ops: (0..random.range(1, 6)).map(write).collect() }
}

fn check_scan(reader: &dyn Reader, model: &Model, random: &Random, (start, end): (u64, u64), read: u64) {
    let (reverse, max_rows, limit) = (random.chance(0.5), random.range(0, 4), read + random.range(0, 4));
    let read_at = ReadAt { uncertainty_limit: at(limit), ..ReadAt::timestamp(at(read)) };
    let found = scan(reader, &row(start), &row(end), reverse, &read_at, ScanLimits { max_rows, max_bytes: 0 }).unwrap();

    let (mut rows, mut blocked, mut uncertain, mut has_newer) = (Vec::new(), Vec::new(), None, false);
    for number in (start..end).map(|number| if reverse { start + end - 1 - number } else { number }) {
        if max_rows > 0 && (rows.len() + blocked.len()) as u64 == max_rows {
            break;
        }
        let Row { intent, versions } = &model[number as usize];
        has_newer |= intent.is_some() || versions.keys().any(|time| *time > read);
        if intent.is_some_and(|time| time <= read) {
            blocked.push(number);
            continue;
        }

        let relaxed = versions.range(read + 1..limit + 1).rfind(|(_, (_, is_relaxed))| *is_relaxed);
        uncertain = uncertain.max(relaxed.map(|(time, _)| at(*time)));
        if let Some((&time, &(is_live, is_relaxed))) = versions.range(..=read).next_back() {
            assert!(at(time) <= found.observed && (is_relaxed || at(time) <= found.observed_strict));
            rows.extend(is_live.then(|| (number, time.to_be_bytes().to_vec())));
        }
    }

    assert_eq!(Vec::from_iter(found.rows.iter().map(|row| (row_number(&row.key), row.value.to_vec()))), rows);
    assert_eq!(Vec::from_iter(found.blocked.iter().map(|intent| row_number(&intent.key))), blocked);
    assert_eq!((found.uncertain.map(|(_, timestamp)| timestamp), found.has_met_newer), (uncertain, has_newer));
    assert!(found.observed <= at(read));
}

fn check_reads(reader: &dyn Reader, model: &Model, random: &Random, now: u64) {
    let start = random.range(0, ROWS);
    let (start, end) = if random.chance(0.3) { (0, ROWS) } else { (start, random.range(start, ROWS) + 1) };
    let read = now.saturating_sub(random.range(0, if random.chance(0.8) { 4 } else { 60 }));
    check_scan(reader, model, random, (start, end), read);

    let (rows, to) = (&model[start as usize..end as usize], read + random.range(0, 3));
    let is_changed = rows.iter().any(|row| row.versions.range(read + 1..to + 1).next().is_some());
    let is_blocked = rows.iter().any(|row| row.intent.is_some_and(|time| time <= to));
    match refresh(reader, &row(start), &row(end), at(read), &ReadAt::timestamp(at(to)), Changes::Any).unwrap() {
        RefreshOutcome::Changed { .. } => assert!(is_changed),
        RefreshOutcome::Blocked(_) => assert!(is_blocked && !is_changed),
        RefreshOutcome::Unchanged => assert!(!is_blocked && !is_changed),
    }
}

#[test]
#[ignore = "slow"]
fn reads_of_any_snapshot_and_timestamp_match_the_model() {
    for seed in 0..120 {
        let random = Random::from_seed(seed);
        let bytes = if seed % 4 == 0 { 8 << 10 } else { 1 << 20 };
        let tuning = Tuning { is_checked: false, ..Tuning::simulated(seed) };
        let engine = CachedEngine::tuned(Arc::new(MemoryEngine::new()), bytes, seed, tuning);
        let mut model = vec![Row::default(); ROWS as usize];
        let mut snapshots = Vec::new();
        let mut peak_bytes = 0;

        for now in 1..150 {
            let mut batch = change(&mut model, &random, now);
            if random.chance(0.05) {
                batch.ops.push(version(ROWS, 1, Some(&vec![0; 64 << 10]), false));
                engine.ingest(&batch.sorted()).unwrap();
            } else {
                engine.write(batch).unwrap();
            }

            snapshots.insert(0, (engine.snapshot(), model.clone()));
            snapshots.truncate(8);
            for age in [random.range(0, snapshots.len() as u64), 0] {
                let (reader, model) = &snapshots[age as usize];
                let (mut overlay, mut model) = (Overlay::new(&**reader), model.clone());
                if random.chance(0.3) {
                    overlay.write_run(&change(&mut model, &random, now).sorted());
                }
                check_reads(&overlay, &model, &random, now);
            }
            peak_bytes = peak_bytes.max(engine.live_index_bytes() as u64);
        }
        assert!((1..=bytes / 2).contains(&peak_bytes), "seed {seed}: the index used {peak_bytes} bytes");
    }
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the race of real threads is what is tested")]
fn scans_that_race_writers_find_every_moving_row() {
    let engine = CachedEngine::tuned(Arc::new(MemoryEngine::new()), 1 << 20, 7, Tuning::simulated(1));
    let place = |writer: u64, time: u64| time * 7 % 20 * 2 + writer;
    let step = |writer, time| {
        let (from, to) = (place(writer, time - 1), place(writer, time));
        let ops = vec![version(from, time, None, false), version(to, time, Some(b"row"), false)];
        engine.write(WriteBatch { ops }).unwrap();
    };
    (0..2).for_each(|writer| step(writer, 1));

    let is_over = AtomicBool::new(false);
    let read = |reverse| {
        let now = ReadAt::timestamp(Timestamp::MAX);
        for _ in 0..1_000 {
            let found = scan(&*engine.snapshot(), &row(0), &row(ROWS), reverse, &now, ScanLimits::default());
            assert_eq!(found.unwrap().rows.len(), 2);
        }
        is_over.store(true, Ordering::Relaxed);
    };
    let write =
        |writer| (2..20_000).take_while(|_| !is_over.load(Ordering::Relaxed)).for_each(|time| step(writer, time));
    std::thread::scope(|threads| {
        threads.spawn(|| write(0));
        threads.spawn(|| write(1));
        threads.spawn(|| read(true));
        read(false);
    });
}
