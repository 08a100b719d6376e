//! Zone configurations: how many replicas the ranges of a span have, where they and their leases go, how large they grow, and how
//! long they keep old versions.
//!
//! ```text
//!   \x03 z <owner> ─▶ spans with options ── read by every node ──▶ Zones: key ─▶ Zone
//!
//!   ├────────────────────── default ──────────────────────┤     a span inherits what it does not set
//!   ├ system ┤      ├────────── table ──────────┤               from the spans around it
//!                          ├── index ──┤
//! ```
//!
//! A range is split where the zone changes, and never merged over such a boundary.
//!
//! The module knows nothing of tables: whoever owns a row says which spans it is about.
//!
//! Source: the variables and their notation are those of CockroachDB's replication zones.

mod constraints;
mod spans;
mod survival;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use crate::settings::SYSTEM_REPLICAS;
pub use constraints::{Constraints, Filter, LeasePreferences};
pub use spans::{SpanConfig, SpanConfigs, ZoneOptions, Zones};
pub use survival::Survival;

use crate::locality::Locality;
use crate::settings::Settings;
use crate::settings::cluster::{COPIES_EXPECTED, COPIES_MAX, parse_bytes, parse_copies};

/// The name of [`Zone::num_replicas`].
pub const NUM_REPLICAS: &str = "num_replicas";
/// The name of [`Zone::num_voters`].
pub const NUM_VOTERS: &str = "num_voters";
const RANGE_MIN_BYTES: &str = "range_min_bytes";
const RANGE_MAX_BYTES: &str = "range_max_bytes";
/// The name of [`Zone::gc_ttl`].
pub const GC_TTL_SECONDS: &str = "gc.ttlseconds";
/// The name of [`Zone::constraints`].
pub const CONSTRAINTS: &str = "constraints";
/// The name of [`Zone::voter_constraints`].
pub const VOTER_CONSTRAINTS: &str = "voter_constraints";
/// The name of [`Zone::lease_preferences`].
pub const LEASE_PREFERENCES: &str = "lease_preferences";
/// The name of [`Zone::global_reads`].
pub const GLOBAL_READS: &str = "global_reads";
/// The name of [`Zone::survival_goal`].
pub const SURVIVAL_GOAL: &str = "survival_goal";
/// The name of [`Zone::home_region`].
pub const HOME_REGION: &str = "home_region";

/// The least that [`Zone::range_max_bytes`] can be set to: a range costs about as much memory.
const RANGE_MAX_BYTES_MIN: u64 = 1 << 20;

/// The most replicas a range can have.
const REPLICAS_MAX: usize = 32;

/// What holds for the ranges of a span.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Zone {
    /// How many replicas a range should have; `None` for the cluster's replication factor.
    pub num_replicas: Option<usize>,
    /// Where they may be, and must be.
    pub constraints: Constraints,
    /// How many of them vote; `None` for all. Odd.
    pub num_voters: Option<usize>,
    /// Where those may be, and must be, beside that.
    pub voter_constraints: Constraints,
    /// Where the lease should be.
    pub lease_preferences: LeasePreferences,
    /// How long versions that were overwritten stay readable.
    pub gc_ttl: Duration,
    /// A range with fewer bytes of keys and values may be merged; `None` for a quarter of the maximum.
    pub range_min_bytes: Option<u64>,
    /// A range with more is split.
    pub range_max_bytes: u64,
    /// The ranges close timestamps ahead of the present, so that every replica serves current reads.
    pub global_reads: bool,
    /// The failure that must leave a quorum of voters. The system ranges have the strongest goal of any zone.
    pub survival_goal: Option<Survival>,
    /// The region of the leaseholder, in a zone that is derived from a table's locality.
    pub home_region: Option<String>,
}

/// Why a zone cannot be as it is asked to be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidZone {
    /// There is no such variable.
    #[error("unknown zone configuration variable \"{0}\"")]
    Unknown(String),
    /// The variable cannot be set by hand.
    #[error("zone configuration variable \"{0}\" is not supported")]
    Unsupported(String),
    /// The value does not fit.
    #[error("invalid value for zone configuration variable \"{name}\": \"{value}\": {expected}")]
    Value {
        /// Which variable.
        name: String,
        /// What was given.
        value: String,
        /// What would fit.
        expected: &'static str,
    },
    /// The values do not fit each other, or the cluster.
    #[error("{0}")]
    Impossible(String),
}

impl Zone {
    /// What holds where nobody has configured anything.
    pub fn of(settings: &Settings) -> Self {
        Zone {
            num_replicas: None,
            constraints: Constraints::default(),
            num_voters: None,
            voter_constraints: Constraints::default(),
            lease_preferences: LeasePreferences::default(),
            gc_ttl: Duration::from_millis(settings.gc_ttl_ms),
            range_min_bytes: None,
            range_max_bytes: settings.range_split_bytes,
            global_reads: false,
            survival_goal: None,
            home_region: None,
        }
    }

    /// How many replicas vote, in a cluster of this replication factor: an odd number, whatever has come together by inheritance.
    pub fn voters(&self, replication_factor: usize) -> usize {
        let most = self.num_replicas.unwrap_or(replication_factor).min(self.num_voters.unwrap_or(COPIES_MAX));
        most.saturating_sub(1) | 1
    }

    /// Whether a voter may be there.
    pub fn allows_voter(&self, locality: &Locality) -> bool {
        self.constraints.allows(locality) && self.voter_constraints.allows(locality)
    }

    /// A range with fewer bytes may be merged.
    pub fn min_bytes(&self) -> u64 {
        self.range_min_bytes.unwrap_or(self.range_max_bytes / 4)
    }

    /// Changes the variable of this name.
    ///
    /// # Errors
    /// [`InvalidZone`]; nothing is changed then.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), InvalidZone> {
        let refuse = |expected| InvalidZone::Value { name: name.to_owned(), value: value.to_owned(), expected };
        match name {
            NUM_REPLICAS => {
                let count = value.parse().ok().filter(|count| (1..=REPLICAS_MAX).contains(count));
                self.num_replicas = Some(count.ok_or_else(|| refuse("expected a number from 1 to 32"))?);
            }
            NUM_VOTERS => self.num_voters = Some(parse_copies(value).ok_or_else(|| refuse(COPIES_EXPECTED))?),
            CONSTRAINTS | VOTER_CONSTRAINTS => {
                let expected =
                    "expected a list such as [+region=eu, -zone=a], or counts such as {+region=eu: 2, +region=us: 1}";
                let constraints = if name == CONSTRAINTS { &mut self.constraints } else { &mut self.voter_constraints };
                *constraints = Constraints::parse(value).ok_or_else(|| refuse(expected))?;
            }
            LEASE_PREFERENCES => {
                let expected = "expected a list of lists such as [[+region=eu], [+region=us]]";
                self.lease_preferences = LeasePreferences::parse(value).ok_or_else(|| refuse(expected))?;
            }
            GC_TTL_SECONDS => {
                let seconds = value.parse::<u32>().ok().filter(|seconds| *seconds > 0);
                let seconds = seconds.ok_or_else(|| refuse("expected a number of seconds from 1 to 4294967295"))?;
                self.gc_ttl = Duration::from_secs(seconds.into());
            }
            RANGE_MIN_BYTES => {
                self.range_min_bytes = Some(parse_bytes(value).ok_or_else(|| refuse("expected a number of bytes"))?);
            }
            RANGE_MAX_BYTES => {
                let bytes = parse_bytes(value).filter(|bytes| *bytes >= RANGE_MAX_BYTES_MIN);
                self.range_max_bytes = bytes.ok_or_else(|| refuse("expected a number of bytes, at least 1MiB"))?;
            }
            GLOBAL_READS => {
                self.global_reads = value.to_ascii_lowercase().parse().map_err(|_| refuse("expected true or false"))?;
            }
            SURVIVAL_GOAL => {
                let goal = [Survival::Zone, Survival::Region].into_iter().find(|goal| goal.name() == value);
                self.survival_goal = Some(goal.ok_or_else(|| refuse("expected zone or region"))?);
            }
            HOME_REGION => self.home_region = Some(value.to_owned()),
            _ => return Err(InvalidZone::Unknown(name.to_owned())),
        }
        Ok(())
    }

    /// Every variable with its value, as [`Zone::set`] takes it. The numbers of replicas are left out where they are the cluster's,
    /// and the multi-region variables where they are not set.
    pub fn variables(&self) -> Vec<(&'static str, String)> {
        let others = [
            (CONSTRAINTS, self.constraints.to_string()),
            (VOTER_CONSTRAINTS, self.voter_constraints.to_string()),
            (LEASE_PREFERENCES, self.lease_preferences.to_string()),
            (GC_TTL_SECONDS, self.gc_ttl.as_secs().to_string()),
            (RANGE_MIN_BYTES, self.min_bytes().to_string()),
            (RANGE_MAX_BYTES, self.range_max_bytes.to_string()),
        ];
        let numbers =
            self.num_replicas.into_iter().flat_map(|all| [(NUM_REPLICAS, all), (NUM_VOTERS, self.voters(all))]);
        let regional = [
            self.global_reads.then(|| (GLOBAL_READS, true.to_string())),
            self.survival_goal.map(|goal| (SURVIVAL_GOAL, goal.name().to_owned())),
            self.home_region.clone().map(|region| (HOME_REGION, region)),
        ];
        let numbers = numbers.map(|(name, count)| (name, count.to_string()));
        numbers.chain(others).chain(regional.into_iter().flatten()).collect()
    }

    /// Refuses what contradicts itself, or names a place where none of these nodes stands. That there are too few nodes is no reason:
    /// more may come.
    ///
    /// # Errors
    /// [`InvalidZone::Impossible`].
    pub fn validate(&self, nodes: &[Locality]) -> Result<(), InvalidZone> {
        let (min, max, counted) = (self.min_bytes(), self.range_max_bytes, self.constraints.counted_replicas());
        let mut of_voters = self.voter_constraints.filters().chain(self.lease_preferences.filters());
        let is_met_by_voter =
            |filter: &Filter| nodes.iter().any(|node| filter.matches(node) && self.allows_voter(node));
        let (voters, placed) = (self.num_voters.or(self.num_replicas), self.voter_constraints.counted_replicas());
        let is_met = |filter: &Filter| nodes.iter().any(|node| filter.matches(node) && self.constraints.allows(node));
        let words = if min >= max {
            format!("range_min_bytes ({min}) must be less than range_max_bytes ({max})")
        } else if let Some(replicas) = self.num_replicas.filter(|replicas| counted > *replicas) {
            format!("the constraints place {counted} replicas, but num_replicas is {replicas}")
        } else if let Some((voters, replicas)) = voters.zip(self.num_replicas).filter(|(voters, all)| voters > all) {
            format!("num_voters ({voters}) must not be more than num_replicas ({replicas})")
        } else if let Some(voters) = voters.filter(|voters| *voters != self.voters(*voters)) {
            format!("all {voters} replicas would vote unless num_voters is set: {COPIES_EXPECTED}")
        } else if let Some(voters) = voters.filter(|voters| placed > *voters) {
            format!("the voter constraints place {placed} voters, but there are {voters}")
        } else if let Some(filter) = self.constraints.filters().find(|filter| !is_met(filter)) {
            format!("\"{filter}\" matches no node that may hold a replica")
        } else if let Some(filter) = of_voters.find(|filter| !is_met_by_voter(filter)) {
            format!("\"{filter}\" matches no node that may hold a voter")
        } else {
            return Ok(());
        };
        Err(InvalidZone::Impossible(words))
    }

    /// How far voters in these places are from what is asked of them together; 0 when they fit. A replica that a constraint lacks
    /// weighs more than that none stands where the lease is wanted most. So many non-voters make up for what voters leave open.
    /// The survival goal is not counted: see [`Survival::excess`].
    pub fn misfit<'l>(&self, voters: impl Iterator<Item = &'l Locality> + Clone, non_voters: usize) -> usize {
        let lacking = self.voter_constraints.lacking(voters.clone())
            + self.constraints.lacking(voters.clone()).saturating_sub(non_voters);
        let best = voters.map(|voter| self.lease_preferences.rank(voter)).min();
        2 * lacking + usize::from(best != Some(0))
    }
}

impl Default for Zone {
    fn default() -> Self {
        Zone::of(&Settings::default())
    }
}
