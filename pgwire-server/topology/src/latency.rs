//! Simulated round-trip times between regions.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use crate::duration::parse_duration;

/// The round-trip time between each pair of regions. Regions are numbered from 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Latency {
    /// The same for all pairs.
    Uniform(Duration),
    /// One for each pair of named regions.
    Matrix {
        /// In order of first mention.
        regions: Vec<String>,
        /// By the lower and the higher region number.
        round_trips: BTreeMap<(usize, usize), Duration>,
    },
}

impl Latency {
    /// No delay at all.
    pub const NONE: Latency = Latency::Uniform(Duration::ZERO);

    /// Three regions about as far apart as California, Virginia and Ireland.
    pub fn global() -> Latency {
        "us-west:us-east=66ms,us-east:eu-west=84ms,us-west:eu-west=150ms".parse().expect("the matrix is complete")
    }

    /// The regions that a matrix names. Empty for a uniform latency.
    pub fn regions(&self) -> &[String] {
        match self {
            Latency::Uniform(_) => &[],
            Latency::Matrix { regions, .. } => regions,
        }
    }

    /// Zero within a region.
    pub fn round_trip(&self, from: usize, to: usize) -> Duration {
        match self {
            _ if from == to => Duration::ZERO,
            Latency::Uniform(round_trip) => *round_trip,
            Latency::Matrix { round_trips, .. } => round_trips[&(from.min(to), from.max(to))],
        }
    }
}

impl FromStr for Latency {
    type Err = String;

    fn from_str(text: &str) -> Result<Latency, String> {
        if !text.contains([':', '=', ',']) {
            return parse_duration(text).map(Latency::Uniform);
        }

        let (mut regions, mut round_trips) = (Vec::new(), BTreeMap::new());
        for entry in text.split(',') {
            let malformed = || format!("expected REGION:REGION=DURATION, as in us:eu=80ms, found `{entry}`");
            let (pair, duration) = entry.split_once('=').ok_or_else(malformed)?;
            let (from, to) = pair.split_once(':').ok_or_else(malformed)?;
            let (from, to) = (number_of(from.trim(), &mut regions)?, number_of(to.trim(), &mut regions)?);
            if from == to {
                return Err(format!("`{pair}` must name two different regions"));
            }
            if round_trips.insert((from.min(to), from.max(to)), parse_duration(duration.trim())?).is_some() {
                return Err(format!("the round trip `{pair}` is given twice"));
            }
        }

        let mut pairs = (0..regions.len()).flat_map(|to| (0..to).map(move |from| (from, to)));
        match pairs.find(|pair| !round_trips.contains_key(pair)) {
            Some((from, to)) => Err(format!("the round trip `{}:{}` is missing", regions[from], regions[to])),
            None => Ok(Latency::Matrix { regions, round_trips }),
        }
    }
}

/// Adds the region if it is new.
fn number_of(name: &str, regions: &mut Vec<String>) -> Result<usize, String> {
    if name.is_empty() || !name.chars().all(|character| character.is_alphanumeric() || "-_.".contains(character)) {
        return Err(format!("invalid region name `{name}`: use letters, digits, `-`, `_` and `.`"));
    }
    Ok(regions.iter().position(|region| region == name).unwrap_or_else(|| {
        regions.push(name.to_owned());
        regions.len() - 1
    }))
}

impl fmt::Display for Latency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Latency::Uniform(round_trip) => write!(f, "{} ms", round_trip.as_millis()),
            Latency::Matrix { regions, round_trips } => {
                let pairs = round_trips.iter().map(|((from, to), time)| {
                    format!("{} to {} {} ms", regions[*from], regions[*to], time.as_millis())
                });
                f.write_str(&Vec::from_iter(pairs).join(", "))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_matrix_is_symmetric_and_names_its_regions() {
        let latency: Latency = "b:a=10ms, c:a = 20ms,b:c=1s".parse().unwrap();
        assert_eq!(latency.regions(), ["b", "a", "c"]);
        let matrix = [0, 1, 2].map(|from| [0, 1, 2].map(|to| latency.round_trip(from, to).as_millis()));
        assert_eq!(matrix, [[0, 10, 1000], [10, 0, 20], [1000, 20, 0]]);
    }

    #[test]
    fn an_invalid_matrix_is_refused_with_the_cause() {
        for (text, cause) in [
            ("a:b=1ms,b:c=2ms", "`a:c` is missing"),
            ("a:b=1ms,b:a=2ms", "given twice"),
            ("a:a=1ms", "different regions"),
            ("a:b=1", "needs a unit"),
            ("1ms,2ms", "expected REGION:REGION=DURATION"),
            ("a:b'=1ms", "invalid region name"),
        ] {
            assert!(text.parse::<Latency>().unwrap_err().contains(cause), "{text}");
        }
    }
}
