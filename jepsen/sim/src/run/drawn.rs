//! What a run follows from: its options, and the numbers and faults drawn from its seed.

use std::time::Duration;

use clock::Random;
use jepsen_workloads::workload::{
    Load, backup, changes, housekeeping, notify, online_ddl, pipeline, prepared, regional, vectors,
};

use super::RunOptions;
use crate::plan::harsh::{has_merges, has_returning, has_starved};
use crate::plan::{self, Founding, Planned};
use crate::settings::SimSettings;

/// When a node is taken for dead, at the latest, where that happens within a run, in milliseconds.
pub(super) const DEAD_AFTER_MS_MAX: u64 = 12_000;

/// The faults of a run, beside its workload.
pub fn plan_of(options: &RunOptions, nodes: usize) -> Vec<Planned> {
    if options.grey.is_some() {
        return Vec::new();
    }
    let mut plan = if regional::is_regional(&options.workload) {
        plan::regional::draw(options.seed, options.duration)
    } else {
        plan::draw(options.seed, nodes, options.duration, options.plain)
    };
    if [online_ddl::NAME, backup::NAME].contains(&options.workload.as_str()) {
        // A job takes dozens of consecutive commits, so under all faults few would get past their first step.
        let random = Random::from_seed(options.seed).fork("faults beside jobs");
        let share = random.range(2, 10) as f64 / plan.len().max(10) as f64;
        plan.retain(|_| random.chance(share));
    }
    retain(options, &mut plan);
    plan
}

/// The clients of a run. Regional ones pace themselves; the others share [`SimSettings::rate`].
pub(super) fn load_of(options: &RunOptions) -> Load {
    let load = Load { clients: 6, duration: options.duration, seed: options.seed, pause: Duration::ZERO };
    if !regional::is_regional(&options.workload) {
        return load;
    }

    let clients = 2 * load.clients;
    // Operations take about as long again as the pause.
    Load { clients, pause: Duration::from_millis(500 * clients as u64 / options.rate.max(1)), ..load }
}

/// How the cluster of a run is founded, where something disturbs it.
pub fn founding_of(options: &RunOptions, nodes: usize) -> Option<Founding> {
    if options.plain || options.grey.is_some() || regional::is_regional(&options.workload) {
        return None;
    }
    let mut founding = plan::founding::draw(options.seed, nodes)?;
    retain(options, &mut founding.faults);
    Some(founding)
}

fn retain(options: &RunOptions, faults: &mut Vec<Planned>) {
    if let Some(numbers) = &options.faults {
        faults.retain(|planned| numbers.contains(&planned.number));
    }
}

/// The numbers of a run: mostly the usual ones, sometimes far from them, so that what is rare in production is not here.
pub fn settings_of(options: &RunOptions) -> SimSettings {
    if regional::is_regional(&options.workload) {
        return regional_settings(options);
    }

    let random = Random::from_seed(options.seed).fork("settings");
    let one_of = |choices: &[u64]| choices[usize::try_from(random.range(0, choices.len() as u64)).unwrap_or(0)];
    let usual = kv::Settings::default();
    let kv = kv::Settings {
        lease_duration_ms: one_of(&[1_000, 2_000, 2_000, 4_000]),
        range_split_bytes: one_of(&[24 << 10, 256 << 20, 256 << 20]),
        gc_ttl_ms: one_of(&[5_000, usual.gc_ttl_ms]),
        gc_interval_ms: one_of(&[1_000, usual.gc_interval_ms]),
        // A simulated disk is small, and its free room is what a fault says it is.
        disk_floor_bytes: 64 << 10,
        disk_ballast_bytes: 16 << 10,
        // One bulk write of the overload fault.
        bulk_window_bytes: 100,
        ..usual
    };
    let compact_after_entries = one_of(&[100, 10_000]);
    let groups = raft_groups::GroupConfig {
        compact_after_entries,
        keep_entries: compact_after_entries / 2,
        // No simulated node leads as many groups as it takes otherwise.
        quiesce_above_leaders: [0, 0, 2, 64][Random::from_seed(options.seed).fork("quiescence").range(0, 4) as usize],
        ..raft_groups::GroupConfig::default()
    };
    let mut settings = SimSettings {
        nodes: usize::try_from(one_of(&[3, 3, 3, 5])).unwrap_or(3),
        clock_error: Duration::from_millis(one_of(&[2, 2, 20, 100])),
        kv,
        groups,
        rate: Some(options.rate),
        // Nodes probe other regions and treat their loss specially, so both kinds of cluster need seeds.
        tier: if !options.plain && random.fork("tier").chance(0.25) { "region" } else { "rack" },
        has_backfills: options.workload == online_ddl::NAME,
        ..SimSettings::default()
    };
    match options.grey {
        None => make_rarer(options, &mut settings),
        Some(_) => use_default_timing(options, &mut settings),
    }
    if settings.has_backfills && options.grey.is_none() {
        stress_jobs(options, &mut settings);
    }
    match options.workload.as_str() {
        backup::NAME => allow_backups(&mut settings),
        prepared::NAME | changes::NAME | vectors::NAME | housekeeping::NAME => settings.upgrades = false,
        pipeline::NAME => share_write_buffers(options, &mut settings),
        // Several notifications should be pending at once.
        notify::NAME => settings.rate = settings.rate.map(|rate| 3 * rate),
        _ => {}
    }
    settings
}

/// Restores are compared with historical reads at the end of the run, so all versions must last until then.
fn allow_backups(settings: &mut SimSettings) {
    let usual = kv::Settings::default();
    settings.kv.gc_ttl_ms = usual.gc_ttl_ms;
    // Loads pause before they commit.
    settings.kv.record_retention_ms = usual.record_retention_ms;
    settings.thinking = settings.thinking.min(Duration::from_millis(30));
    settings.rate = settings.rate.map(|rate| 2 * rate);

    settings.has_backfills = true;
    settings.follower_reads = false;
    settings.upgrades = false;
}

/// Production timing, except that replicas are placed and ranges merge sooner.
fn regional_settings(options: &RunOptions) -> SimSettings {
    let random = Random::from_seed(options.seed).fork("regional settings");
    let one_of = |choices: &[u64]| choices[random.range(0, choices.len() as u64) as usize];
    let topology = plan::regional::topology(options.seed);
    let mut settings = SimSettings {
        nodes: topology.node_count(),
        topology: Some(topology),
        clock_error: Duration::from_millis(one_of(&[1, 5, 20, 20, 100, 100, 250])),
        rate: None,
        has_backfills: options.workload == regional::UNIQUE,
        follower_reads: options.workload != regional::UNIQUE && random.chance(0.25),
        stalled_commits: if random.chance(0.15) { 0.05 } else { 0.0 },
        ..SimSettings::default()
    };

    let kv = &mut settings.kv;
    kv.disk_floor_bytes = 64 << 10;
    kv.disk_ballast_bytes = 16 << 10;
    kv.placement_interval_ms = 250;
    kv.merge_after_ms = random.range(200, 1_500);
    kv.hibernate_after_ms = one_of(&[500, kv.hibernate_after_ms]);
    settings.groups.quiesce_above_leaders = one_of(&[0, 0, 64]) as usize;
    if random.chance(0.25) {
        // Others meet every write as an intent.
        settings.transactions.write_buffer_bytes = 0;
    }
    settings.kv.lease_transfers_max = one_of(&[1, 4, 1_000]) as usize;
    settings
}

/// In some runs a transaction counts as large after a few writes. It borrows from its gateway's buffer, which has room for
/// one or two of them, and commits more than one batch.
fn share_write_buffers(options: &RunOptions, settings: &mut SimSettings) {
    let random = Random::from_seed(options.seed).fork("shared buffer");
    if random.chance(0.6) {
        settings.transactions.write_buffer_bytes = random.range(0, 400) as usize;
        settings.transactions.shared_buffer_bytes = (random.range(1, 3) as usize) << 20;
        if random.chance(0.5) {
            settings.transactions.write_batch_bytes = 256;
        }
    }
}

/// Old versions go after a second and ranges merge quickly, so that jobs depend on their protected timestamps.
fn stress_jobs(options: &RunOptions, settings: &mut SimSettings) {
    let random = Random::from_seed(options.seed).fork("jobs");
    settings.kv.gc_ttl_ms = 1_000;
    settings.kv.gc_interval_ms = 250;
    settings.kv.gc_garbage_bytes_min = 0;
    settings.kv.merge_after_ms = random.range(200, 1_500);

    settings.sql.dropped_poll_ms = 1_000;
    if random.chance(0.6) {
        settings.sql.catalog_lease_ms = random.range(600, 1_500);
    }

    // Every step of a change waits for the open transactions, and each backfill should meet several writes.
    settings.thinking = settings.thinking.min(Duration::from_millis(100));
    settings.rate = settings.rate.map(|rate| 2 * rate);
}

/// The recovery bound is promised for default lease durations, range sizes and retention, also for idle ranges.
fn use_default_timing(options: &RunOptions, settings: &mut SimSettings) {
    let (kv, usual) = (&mut settings.kv, kv::Settings::default());
    kv.lease_duration_ms = usual.lease_duration_ms;
    kv.range_split_bytes = usual.range_split_bytes;
    kv.gc_ttl_ms = usual.gc_ttl_ms;

    let random = Random::from_seed(options.seed).fork("hibernation");
    if random.chance(0.5) {
        kv.hibernate_after_ms = random.range(1, 500);
    }
}

/// What is rarer still, each drawn by itself.
fn make_rarer(options: &RunOptions, settings: &mut SimSettings) {
    let random = |what: &str| Random::from_seed(options.seed).fork(what);
    // Clients mostly do not think; sometimes for longer than locks are waited for in silence, or than heartbeats take.
    let thinking_ms = [0, 0, 0, 0, 30, 300, 300, 2_000];
    let choice = random("thinking").range(0, thinking_ms.len() as u64);
    settings.thinking = Duration::from_millis(thinking_ms[usize::try_from(choice).unwrap_or(0)]);
    let buffers = random("buffers");
    if buffers.chance(0.3) {
        // Every write is met by others before its transaction commits.
        settings.transactions.write_buffer_bytes = 0;
    }
    if buffers.chance(0.1) {
        settings.transactions.read_span_bytes = 64;
        settings.transactions.intent_span_bytes = 64;
    }
    if random("row cache").chance(0.3) {
        // An entry or two in each shard.
        settings.kv.row_cache_bytes = 32 << 10;
    }
    let garbage = random("garbage");
    // To fill the tables of scans takes one transaction longer than that.
    if garbage.chance(0.15) && options.workload != "scan" {
        settings.kv.gc_ttl_ms = garbage.range(500, 3_000);
        settings.kv.gc_interval_ms = 250;
        settings.kv.gc_garbage_bytes_min = 0;
    }
    if random("protection").chance(0.75) {
        // So that transactions outlive what they read.
        settings.kv.protection_ms_max = 0;
    }
    let death = random("death");
    if death.chance(0.4) {
        settings.kv.node_dead_after_ms = death.range(settings.kv.node_suspect_after_ms + 1_000, DEAD_AFTER_MS_MAX);
    }
    let promises = random("promises");
    settings.prelude = match options.workload.as_str() {
        // What must hold of each key by itself holds without commit wait, too.
        "register" if promises.chance(if settings.clock_error > Duration::from_millis(10) { 0.6 } else { 0.2 }) => {
            Some(crate::session::RELAXED)
        }
        _ => None,
    };
    if settings.prelude.is_some() && promises.chance(0.5) {
        // Nobody waits for clocks, however far they are apart: but who is told late what others' clocks say must look above its own.
        settings.clock_error = Duration::from_millis(100);
        settings.far = Some(Duration::from_millis(promises.range(40, 120)));
        settings.rate = settings.rate.map(|rate| 4 * rate);
    }
    if matches!(options.workload.as_str(), "scan" | "bank" | "set") && random("column cache").chance(0.5) {
        // Tables are too small here to be read through the column cache otherwise.
        settings.prelude = Some("SET vectorize = 'always'");
    }
    if matches!(options.workload.as_str(), "scan" | "bank" | "monotonic") && random("distsql").chance(0.3) {
        settings.prelude = Some("SET vectorize = 'always'; SET distsql = 'always'");
    }
    if random("runs").chance(0.5) {
        // Where nothing is buffered, every insert but a transaction's first is a run.
        settings.transactions.run_keys_min = 1;
    }
    if random("bulk").chance(0.3) {
        // The runs of one index overlap.
        settings.transactions.bulk_batch_bytes = 512;
    }
    if !options.plain {
        make_smaller(options, settings);
        close_timestamps(options, settings);
        settings.upgrades = !options.no_upgrade && random("upgrade").chance(0.15);
        settings.kv.finalize_after_ms = 1_000;
    }
}

/// In some runs followers are read at, and timestamps are closed so close behind the present that writes are still under way there.
fn close_timestamps(options: &RunOptions, settings: &mut SimSettings) {
    let random = Random::from_seed(options.seed).fork("closed timestamps");
    let one_of = |choices: &[u64]| choices[usize::try_from(random.range(0, choices.len() as u64)).unwrap_or(0)];
    // The follower reader scans raw keys, which would include indexes that are being built or cleared.
    if !matches!(options.workload.as_str(), "ddl" | "catalog" | "temporary" | online_ddl::NAME) && random.chance(0.4) {
        let lag_ms = one_of(&[20, 20, 200, 3_000]);
        settings.follower_reads = true;
        settings.kv.closed_timestamp_lag_ms = lag_ms;
        settings.kv.closed_timestamp_interval_ms = one_of(&[20, 50, 200]);
        settings.kv.follower_reads_idle_ms = 1_500;
        settings.transactions.closed_timestamp_lag = Duration::from_millis(lag_ms);
    }
}

/// Thresholds that take much to reach in production, reached by little; so that what is done beyond them is done at all.
fn make_smaller(options: &RunOptions, settings: &mut SimSettings) {
    let random = Random::from_seed(options.seed).fork("thresholds");
    let one_of = |choices: &[u64]| choices[usize::try_from(random.range(0, choices.len() as u64)).unwrap_or(0)];
    let snapshot_bytes = one_of(&[64, 1 << 10, 16 << 10]);
    if random.chance(0.35) {
        settings.kv.snapshot_batch_bytes = usize::try_from(snapshot_bytes).unwrap_or(usize::MAX);
    }
    let (entries, kept) = (random.range(4, 60), random.range(0, 4));
    let (bytes, lag_bytes) = (random.range(1 << 10, 32 << 10), random.range(0, 64 << 10));
    if random.chance(0.3) {
        let groups = &mut settings.groups;
        (groups.compact_after_entries, groups.keep_entries) = (entries, kept);
        (groups.compact_after_bytes, groups.keep_bytes, groups.lag_bytes) = (bytes, bytes / 4, lag_bytes);
    }
    let retention_ms = random.range(1_500, 8_000);
    if random.chance(0.25) {
        settings.kv.record_retention_ms = retention_ms;
    }
    let range_bytes = random.range(4 << 10, 16 << 10);
    if random.chance(0.1) {
        settings.kv.range_split_bytes = range_bytes;
    }
    let patience_ms = random.range(1_000, 8_000);
    if random.chance(0.5) {
        settings.kv.learner_patience_ms = patience_ms;
    }
    let checks = Random::from_seed(options.seed).fork("checks");
    if checks.chance(0.5) {
        settings.kv.check_interval_ms = checks.range(200, 4_000);
        // At the slowest a check takes many seconds, in which everything may happen to who is at it.
        settings.kv.check_bytes_a_second =
            [16 << 10, 256 << 10, 8 << 20][usize::try_from(checks.range(0, 3)).unwrap_or(0)];
    }
    let dead_after_ms = random.range(2_500, 4_000);
    if has_returning(options.seed, settings.nodes) {
        settings.kv.node_suspect_after_ms = 1_800;
        settings.kv.node_dead_after_ms = dead_after_ms;
    }
    if Random::from_seed(options.seed).fork("stalled commits").chance(0.4) {
        settings.stalled_commits = 0.1;
    }
    if Random::from_seed(options.seed).fork("stalled writes").chance(0.25) {
        // What is acknowledged has often not applied when its client comes back.
        settings.stalled_writes = 0.3;
    }
    let catalog = Random::from_seed(options.seed).fork("catalog");
    if options.workload == "ddl" && catalog.chance(0.6) {
        // A fault of a second or two outlasts it.
        settings.sql.catalog_lease_ms = catalog.range(300, 1_200);
    }
    let bounds = Random::from_seed(options.seed).fork("bounds of ranges");
    if has_merges(options.seed) {
        settings.kv.merge_after_ms = bounds.range(10, 1_500);
    }
    if bounds.chance(0.5) {
        settings.kv.hibernate_after_ms = bounds.range(1, 500);
    }
    if bounds.chance(0.15) {
        settings.kv.load_split_requests = bounds.range(5, 40);
    }
    if has_starved(options.seed) {
        let starved = Random::from_seed(options.seed).fork("beside the starved");
        settings.transactions.write_buffer_bytes = 0;
        settings.kv.gc_interval_ms = 250;
        // Long enough for a workload's tables to be filled, row by row: no transaction commits that lasts longer.
        settings.kv.record_retention_ms = starved.range(1_200, 2_500);
        settings.thinking = Duration::from_millis(starved.range(10, 200));
    }
}
