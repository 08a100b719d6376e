//! Where a node stands.

use std::fmt;
use std::str::FromStr;

/// Where a node stands: tiers from the widest to the narrowest, `region=eu,zone=a`.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Message)]
pub struct Locality {
    /// The tiers, widest first.
    #[prost(message, repeated, tag = "1")]
    pub tiers: Vec<Tier>,
}

/// One tier of a locality.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Message)]
pub struct Tier {
    /// What kind of place: `region`, `zone`.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Which one.
    #[prost(string, tag = "2")]
    pub value: String,
}

impl Locality {
    /// The value of the named tier.
    pub fn tier(&self, name: &str) -> Option<&str> {
        self.tiers.iter().find(|tier| tier.name == name).map(|tier| tier.value.as_str())
    }

    /// How many leading tiers both have in common.
    pub fn common_tiers(&self, other: &Locality) -> usize {
        self.tiers.iter().zip(&other.tiers).take_while(|(a, b)| a == b).count()
    }
}

impl fmt::Display for Locality {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, tier) in self.tiers.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            write!(f, "{comma}{}={}", tier.name, tier.value)?;
        }
        Ok(())
    }
}

/// The text is no locality.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a locality such as region=eu,zone=a, found {0:?}")]
pub struct InvalidLocality(String);

impl FromStr for Locality {
    type Err = InvalidLocality;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = || InvalidLocality(text.to_owned());
        let mut tiers = Vec::new();
        for tier in text.split(',').map(str::trim).filter(|tier| !tier.is_empty()) {
            let (name, value) = tier.split_once('=').ok_or_else(invalid)?;
            if name.is_empty() || value.is_empty() {
                return Err(invalid());
            }
            tiers.push(Tier { name: name.to_owned(), value: value.to_owned() });
        }
        Ok(Locality { tiers })
    }
}
