//! The numbers that are the cluster's, not a node's: kept with the system's rows, the same for all nodes, changed while they run.
//!
//! ```text
//!   founder's flags ─▶ \x03 s <name> → text  ◀─ SET CLUSTER SETTING
//!                          │ read by every node with the heartbeats, and kept among its hints
//!                          └▶ ClusterSettings ─▶ placement, checks of replicas
//! ```
//!
//! Were each node to go by a flag of its own, two leaders of one range would undo each other's copies in turn. A node that has not
//! read them yet goes by what it knew last.
//!
//! A row that is missing means the number that the node was started with: clusters were founded before there were such rows.

use parking_lot::RwLock;

use super::Settings;
use crate::api::KeyValue;
use crate::keys;
use crate::version::Feature;

/// The most voters a range can have.
pub(crate) const COPIES_MAX: usize = 9;

/// The longest duration that can be set, in milliseconds: a year.
const DURATION_MS_MAX: u64 = 365 * 86_400_000;

/// The default of [`ClusterValues::balance_requests_floor`].
pub const BALANCE_REQUESTS_FLOOR: u64 = 200;

/// What the numbers are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterValues {
    /// How many voters a range should have; odd.
    pub replication_factor: usize,
    /// How often each range's replicas are compared, in milliseconds; 0 for never.
    pub check_interval_ms: u64,
    /// How many bytes a second a node reads for that, at most; 0 to derive it from the size of its store.
    pub check_bytes_a_second: u64,
    /// A range that serves more requests a second is split; 0 for never.
    pub load_split_requests: u64,
    /// The same of milliseconds a second that go into evaluating its requests.
    pub load_split_busy_ms: u64,
    /// How many bytes a second a node sends in snapshots, at most.
    pub snapshot_bytes_a_second: u64,
    /// For how long a running transaction keeps what it reads from garbage collection, at most, in milliseconds.
    pub protection_ms_max: u64,
    /// For how long a small range is cold before it is merged, at least, in milliseconds; 0 for never.
    pub merge_after_ms: u64,
    /// For how long a range is not used before it hibernates, in milliseconds; 0 for never.
    pub hibernate_after_ms: u64,
    /// Whether leases move only because they are better elsewhere.
    pub lease_rebalancing: bool,
    /// Differences in requests a second count in full for the balance once nodes serve many more than this on average. At least 1.
    pub balance_requests_floor: u64,
    /// How long a node may be silent before its replicas are replaced, in milliseconds; 0 for each node's own setting.
    pub node_dead_after_ms: u64,
    /// How long a node that is cut off from the other regions accepts log-ins and serves stale reads, in milliseconds.
    pub cut_off_service_ms: u64,
    /// The lead time of GLOBAL ranges, in milliseconds; 0 to derive it from measurements.
    pub global_lead_ms: u64,
    /// How many bytes of changes a replication slot may retain before it is lost; 0 for no limit.
    pub slot_keep_bytes: u64,
}

/// A name that no setting has, or a value that does not fit it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSetting {
    /// There is no such setting.
    #[error("unknown cluster setting \"{0}\"")]
    Unknown(String),
    /// The value does not fit.
    #[error("invalid value for cluster setting \"{name}\": \"{value}\": {expected}")]
    Value {
        /// Which setting.
        name: &'static str,
        /// What was given.
        value: String,
        /// What would fit.
        expected: &'static str,
    },
}

/// One cluster setting, for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingInfo {
    /// Its name.
    pub name: &'static str,
    /// Its value, as it is given.
    pub value: String,
    /// What it does.
    pub description: &'static str,
}

/// All that there is to know of a setting.
struct Definition {
    name: &'static str,
    description: &'static str,
    /// What `set` takes.
    expected: &'static str,
    show: fn(&ClusterValues) -> String,
    /// `None`, and nothing changed, for a text that does not fit.
    set: fn(&mut ClusterValues, &str) -> Option<()>,
}

const DEFINITIONS: &[Definition] = &[
    Definition {
        name: REPLICATION_FACTOR,
        description: "default number of replicas of each range: 1, 3, 5, 7 or 9",
        expected: COPIES_EXPECTED,
        show: |values| values.replication_factor.to_string(),
        set: |values, text| parse_copies(text).map(|copies| values.replication_factor = copies),
    },
    Definition {
        name: CHECK_INTERVAL,
        description: "interval between consistency checks of each range: a duration, 0 for never",
        expected: DURATION_EXPECTED,
        show: |values| words_of_milliseconds(values.check_interval_ms),
        set: |values, text| parse_milliseconds(text).map(|interval_ms| values.check_interval_ms = interval_ms),
    },
    Definition {
        name: CHECK_MAX_RATE,
        description: "maximum bytes per second that a node reads for consistency checks, 0 to derive it from its data",
        expected: "expected a number of bytes, such as 8MiB or 1048576; 0 to derive it",
        show: |values| words_of_bytes(values.check_bytes_a_second),
        set: |values, text| parse_bytes(text).map(|rate| values.check_bytes_a_second = rate),
    },
    Definition {
        name: "kv.range_split.load_qps_threshold",
        description: "requests per second above which a range is split, 0 for never",
        expected: "expected a number of requests a second; 0 for never",
        show: |values| values.load_split_requests.to_string(),
        set: |values, text| text.parse().ok().map(|requests| values.load_split_requests = requests),
    },
    Definition {
        name: "kv.range_split.load_cpu_threshold",
        description: "request evaluation time per second above which a range is split: a duration, 0 for never",
        expected: DURATION_EXPECTED,
        show: |values| words_of_milliseconds(values.load_split_busy_ms),
        set: |values, text| parse_milliseconds(text).map(|busy_ms| values.load_split_busy_ms = busy_ms),
    },
    Definition {
        name: "kv.snapshot_rebalance.max_rate",
        description: "maximum bytes per second that a node sends in snapshots",
        expected: "expected a number of bytes, at least 1MiB",
        show: |values| words_of_bytes(values.snapshot_bytes_a_second),
        set: |values, text| {
            parse_bytes(text).filter(|rate| *rate >= 1 << 20).map(|rate| values.snapshot_bytes_a_second = rate)
        },
    },
    Definition {
        name: "kv.protected_timestamp.max_age",
        description: "how long a running transaction protects old versions beyond gc.ttlseconds: a duration, 0 for not at all",
        expected: DURATION_EXPECTED,
        show: |values| words_of_milliseconds(values.protection_ms_max),
        set: |values, text| parse_milliseconds(text).map(|age_ms| values.protection_ms_max = age_ms),
    },
    Definition {
        name: MERGE_AFTER,
        description: "how long a small range must have little load before it is merged: a duration, 0 for never",
        expected: DURATION_EXPECTED,
        show: |values| words_of_milliseconds(values.merge_after_ms),
        set: |values, text| parse_milliseconds(text).map(|after_ms| values.merge_after_ms = after_ms),
    },
    Definition {
        name: "kv.range_hibernation.idle_after",
        description: "maximum idle time before a range hibernates: a duration, 0 for never",
        expected: DURATION_EXPECTED,
        show: |values| words_of_milliseconds(values.hibernate_after_ms),
        set: |values, text| parse_milliseconds(text).map(|after_ms| values.hibernate_after_ms = after_ms),
    },
    Definition {
        name: "kv.allocator.lease_rebalancing.enabled",
        description: "whether leases move toward their clients and to balance load",
        expected: "expected true or false",
        show: |values| values.lease_rebalancing.to_string(),
        set: |values, text| text.to_ascii_lowercase().parse().ok().map(|is_on| values.lease_rebalancing = is_on),
    },
    Definition {
        name: LOAD_QPS_FLOOR,
        description: "mean requests per second of a node below which leases are balanced mostly by their number",
        expected: "expected a number of requests a second, at least 1",
        show: |values| values.balance_requests_floor.to_string(),
        set: |values, text| {
            text.parse::<u64>().ok().filter(|floor| *floor > 0).map(|floor| values.balance_requests_floor = floor)
        },
    },
    Definition {
        name: GLOBAL_LEAD,
        description: "how far ahead GLOBAL tables close timestamps: a duration, 0 to derive it from measured latency",
        expected: "expected a duration up to 5s; 0 to derive it from measured latency",
        show: |values| words_of_milliseconds(values.global_lead_ms),
        set: |values, text| {
            let lead_ms = parse_milliseconds(text).filter(|ms| u128::from(*ms) <= crate::api::LEAD_MAX.as_millis());
            lead_ms.map(|lead_ms| values.global_lead_ms = lead_ms)
        },
    },
    Definition {
        name: CUT_OFF_SERVICE,
        description: "how long a cut-off region accepts log-ins and serves stale reads: a duration, 0 for not at all",
        expected: DURATION_EXPECTED,
        show: |values| words_of_milliseconds(values.cut_off_service_ms),
        set: |values, text| parse_milliseconds(text).map(|service_ms| values.cut_off_service_ms = service_ms),
    },
    Definition {
        name: TIME_UNTIL_STORE_DEAD,
        description: "how long a node may be down before its replicas are replaced: a duration, 0 to use --node-dead-after",
        expected: "expected a duration from 10s to a year; 0 to use each node's --node-dead-after",
        show: |values| words_of_milliseconds(values.node_dead_after_ms),
        set: |values, text| {
            let after_ms = parse_milliseconds(text).filter(|after_ms| *after_ms == 0 || *after_ms >= 10_000);
            after_ms.map(|after_ms| values.node_dead_after_ms = after_ms)
        },
    },
    Definition {
        name: SLOT_KEEP_SIZE,
        description: "how far a replication slot may fall behind before it is lost: a number of bytes, 0 for no limit",
        expected: "expected a number of bytes, such as 8GiB; 0 for no limit",
        show: |values| words_of_bytes(values.slot_keep_bytes),
        set: |values, text| parse_bytes(text).map(|bytes| values.slot_keep_bytes = bytes),
    },
];

/// The feature that must be active before a setting may be changed, if older binaries do not know the setting.
pub fn feature_of(name: &str) -> Option<Feature> {
    match name {
        TIME_UNTIL_STORE_DEAD => Some(Feature::TIME_UNTIL_STORE_DEAD),
        CUT_OFF_SERVICE | GLOBAL_LEAD => Some(Feature::REGIONS),
        LOAD_QPS_FLOOR => Some(Feature::v6("cluster setting \"kv.allocator.load_qps_floor\"")),
        SLOT_KEEP_SIZE => Some(Feature::v6("cluster setting \"max_slot_wal_keep_size\"")),
        _ => None,
    }
}

/// The name of [`ClusterValues::slot_keep_bytes`].
const SLOT_KEEP_SIZE: &str = "max_slot_wal_keep_size";
/// The name of [`ClusterValues::replication_factor`].
pub const REPLICATION_FACTOR: &str = "cluster.replication_factor";
/// The name of [`ClusterValues::check_interval_ms`].
pub const CHECK_INTERVAL: &str = "server.consistency_check.interval";
/// The name of [`ClusterValues::check_bytes_a_second`].
pub const CHECK_MAX_RATE: &str = "server.consistency_check.max_rate";
/// The name of [`ClusterValues::global_lead_ms`].
pub const GLOBAL_LEAD: &str = "kv.closed_timestamp.lead_for_global_reads_override";
/// The name of [`ClusterValues::balance_requests_floor`].
pub const LOAD_QPS_FLOOR: &str = "kv.allocator.load_qps_floor";
/// The name of [`ClusterValues::merge_after_ms`].
pub const MERGE_AFTER: &str = "kv.range_merge.cold_after";
/// The name of [`ClusterValues::node_dead_after_ms`].
pub const TIME_UNTIL_STORE_DEAD: &str = "server.time_until_store_dead";
/// The name of [`ClusterValues::cut_off_service_ms`].
pub const CUT_OFF_SERVICE: &str = "server.cut_off_region.serve_for";

impl ClusterValues {
    /// What a node was started with.
    pub fn of(settings: &Settings) -> Self {
        ClusterValues {
            replication_factor: settings.replication_target,
            check_interval_ms: settings.check_interval_ms,
            check_bytes_a_second: settings.check_bytes_a_second,
            load_split_requests: settings.load_split_requests,
            load_split_busy_ms: settings.load_split_busy_ms,
            snapshot_bytes_a_second: settings.snapshot_bytes_a_second,
            protection_ms_max: settings.protection_ms_max,
            merge_after_ms: settings.merge_after_ms,
            hibernate_after_ms: settings.hibernate_after_ms,
            lease_rebalancing: settings.lease_rebalancing,
            balance_requests_floor: BALANCE_REQUESTS_FLOOR,
            node_dead_after_ms: 0,
            global_lead_ms: 0,
            cut_off_service_ms: 3_600_000,
            slot_keep_bytes: 8 << 30,
        }
    }

    /// How near a range is to being split for load, by its requests and its milliseconds of evaluation a second: above 1 it is.
    pub fn heat(&self, requests: f64, busy_ms: f64) -> f64 {
        let part = |load: f64, threshold: u64| if threshold == 0 { 0.0 } else { load / threshold as f64 };
        part(requests, self.load_split_requests).max(part(busy_ms, self.load_split_busy_ms))
    }

    /// Changes the setting of this name.
    ///
    /// # Errors
    /// [`InvalidSetting`].
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), InvalidSetting> {
        let found = DEFINITIONS.iter().find(|definition| definition.name == name);
        let Definition { name, expected, set, .. } = found.ok_or_else(|| InvalidSetting::Unknown(name.to_owned()))?;
        set(self, value).ok_or_else(|| InvalidSetting::Value { name, value: value.to_owned(), expected })
    }

    /// All of them, for people.
    pub fn all(&self) -> Vec<SettingInfo> {
        let info = |&Definition { name, description, show, .. }| SettingInfo { name, value: show(self), description };
        DEFINITIONS.iter().map(info).collect()
    }
}

/// A setting as it is kept, and told to other nodes.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SettingRow {
    /// Its name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its value, as it was given.
    #[prost(string, tag = "2")]
    pub value: String,
}

impl SettingRow {
    /// The setting in a row of the span of all settings; `None` for any other row.
    pub fn of(row: &KeyValue) -> Option<Self> {
        let name = row.key.strip_prefix(&keys::setting("")[..])?;
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).ok();
        Some(SettingRow { name: text(name)?, value: text(&row.value)? })
    }
}

/// The cluster's numbers as a node knows them. Share it in an `Arc`.
#[derive(Debug)]
pub struct ClusterSettings {
    /// What the node was started with.
    own: ClusterValues,
    known: RwLock<Known>,
}

#[derive(Debug)]
struct Known {
    rows: Vec<SettingRow>,
    values: ClusterValues,
}

impl ClusterSettings {
    /// Nothing is known but what the node was started with.
    pub fn new(settings: &Settings) -> Self {
        let own = ClusterValues::of(settings);
        ClusterSettings { known: RwLock::new(Known { rows: Vec::new(), values: own.clone() }), own }
    }

    /// What they are.
    pub fn get(&self) -> ClusterValues {
        self.known.read().values.clone()
    }

    /// The rows that they follow from.
    pub fn rows(&self) -> Vec<SettingRow> {
        self.known.read().rows.clone()
    }

    /// Takes note of all the rows there are. What a newer version has written is none of this node's business.
    pub fn learn(&self, rows: Vec<SettingRow>) {
        if self.known.read().rows == rows {
            return;
        }
        let mut values = self.own.clone();
        for SettingRow { name, value } in &rows {
            if let Err(error) = values.set(name, value) {
                tracing::warn!(name, value, %error, "ignoring an unknown or invalid cluster setting");
            }
        }
        *self.known.write() = Known { rows, values };
    }
}

/// What [`parse_copies`] takes.
pub(crate) const COPIES_EXPECTED: &str = "expected 1, 3, 5, 7 or 9: an even number survives no more than one fewer";

/// A number of voters.
pub(crate) fn parse_copies(text: &str) -> Option<usize> {
    text.parse().ok().filter(|copies| *copies <= COPIES_MAX && copies % 2 == 1)
}

/// Units of time, in milliseconds, the longest first.
const UNITS: [(&str, u64); 5] = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

/// What [`parse_milliseconds`] takes.
const DURATION_EXPECTED: &str = "expected a duration of at most a year, such as 24h, 30m or 10s; 0 for never";

/// One or several numbers with units, as `24h`, `1h30m`, `500ms`; 0 needs none.
fn parse_milliseconds(text: &str) -> Option<u64> {
    let mut rest = text.trim();
    if rest == "0" {
        return Some(0);
    }
    let mut sum: u64 = 0;
    while !rest.is_empty() {
        let (number, tail) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit())?);
        let (unit, tail) = tail.split_at(tail.find(|c: char| c.is_ascii_digit()).unwrap_or(tail.len()));
        let (_, factor) = UNITS.iter().find(|(name, _)| *name == unit)?;
        sum = sum.checked_add(number.parse::<u64>().ok()?.checked_mul(*factor)?)?;
        rest = tail;
    }
    (!text.trim().is_empty() && sum <= DURATION_MS_MAX).then_some(sum)
}

fn words_of_milliseconds(mut interval_ms: u64) -> String {
    if interval_ms == 0 {
        return "0".to_owned();
    }
    let mut words = String::new();
    for (unit, factor) in UNITS {
        if interval_ms >= factor {
            words.push_str(&format!("{}{unit}", interval_ms / factor));
            interval_ms %= factor;
        }
    }
    words
}

/// Units of size, the largest first.
const SIZES: [(&str, u64); 3] = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];

/// A number, with or without a unit of size.
pub(crate) fn parse_bytes(text: &str) -> Option<u64> {
    let text = text.trim();
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let unit = unit.trim();
    let factor = match unit.to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        _ => SIZES.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit))?.1,
    };
    number.parse::<u64>().ok()?.checked_mul(factor)
}

fn words_of_bytes(bytes: u64) -> String {
    match SIZES.iter().find(|(_, size)| bytes >= *size && bytes.is_multiple_of(*size)) {
        Some((unit, size)) => format!("{}{unit}", bytes / size),
        None => bytes.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usual() -> ClusterValues {
        ClusterValues::of(&Settings::default())
    }

    #[test]
    fn what_is_shown_can_be_set() {
        for (name, given, shown) in [
            (REPLICATION_FACTOR, "5", "5"),
            (CHECK_INTERVAL, "90m", "1h30m"),
            (CHECK_INTERVAL, "0", "0"),
            (CHECK_INTERVAL, "1d500ms", "1d500ms"),
            (CHECK_MAX_RATE, "16 mib", "16MiB"),
            (CHECK_MAX_RATE, "1000", "1000"),
            (LOAD_QPS_FLOOR, "2", "2"),
        ] {
            let mut values = usual();
            values.set(name, given).unwrap();
            let found = values.all().into_iter().find(|info| info.name == name).unwrap();
            assert_eq!(found.value, shown);
            let mut again = usual();
            again.set(name, &found.value).unwrap();
            assert_eq!(again, values);
        }
    }

    #[test]
    fn what_does_not_fit_is_refused_and_changes_nothing() {
        for (name, given) in [
            (REPLICATION_FACTOR, "4"),
            (REPLICATION_FACTOR, "11"),
            (REPLICATION_FACTOR, "many"),
            (CHECK_INTERVAL, ""),
            (CHECK_INTERVAL, "5"),
            (CHECK_INTERVAL, "-1s"),
            (CHECK_INTERVAL, "99999999999999999999s"),
            (CHECK_MAX_RATE, "-1"),
            (CHECK_MAX_RATE, "1 furlong"),
            (LOAD_QPS_FLOOR, "0"),
            ("cluster.colour", "blue"),
        ] {
            let mut values = usual();
            assert!(values.set(name, given).is_err(), "{name} = {given}");
            assert_eq!(values, usual());
        }
    }

    #[test]
    fn a_missing_row_means_what_the_node_was_started_with() {
        let cluster = ClusterSettings::new(&Settings { replication_target: 5, ..Settings::default() });
        let row = |name: &str, value: &str| SettingRow { name: name.to_owned(), value: value.to_owned() };
        cluster.learn(vec![row(REPLICATION_FACTOR, "3"), row("cluster.of_tomorrow", "?")]);
        assert_eq!(cluster.get().replication_factor, 3);
        cluster.learn(Vec::new());
        assert_eq!(cluster.get().replication_factor, 5);
    }
}
