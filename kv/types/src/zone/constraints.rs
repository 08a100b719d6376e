//! Conditions on the localities of nodes, and their notation.
//!
//! ```text
//!   [+region=eu, -zone=a]                        every replica in eu, and none in zone a
//!   {+region=eu: 2, "+region=us,+zone=b": 1}     at least two in eu, at least one in us/b, the others anywhere
//!   [[+region=eu], [+region=us]]                 the lease in eu, failing that in us, failing that anywhere
//! ```

use std::fmt;

use crate::locality::{Locality, Tier};

/// Tiers that a locality must have (`true`), or must not. Without any it matches all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter(Vec<(bool, Tier)>);

impl Filter {
    /// Whether the locality meets every condition.
    pub fn matches(&self, locality: &Locality) -> bool {
        self.0.iter().all(|(is_required, tier)| locality.tiers.contains(tier) == *is_required)
    }

    /// One condition or more, with commas between them.
    fn parse(text: &str) -> Option<Self> {
        let condition = |text: &str| {
            let (sign, tier) = text.trim().trim_matches('"').split_at_checked(1)?;
            let is_plain = matches!(sign, "+" | "-") && !tier.contains(['[', ']', '{', '}', '"', ':', ' ']);
            let tier = tier.parse::<Locality>().ok()?.tiers.pop()?;
            is_plain.then_some((sign == "+", tier))
        };
        text.split(',').map(condition).collect::<Option<_>>().map(Filter)
    }
}

impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let condition = |(is_required, tier): &(bool, Tier)| {
            format!("{}{}={}", if *is_required { '+' } else { '-' }, tier.name, tier.value)
        };
        f.write_str(&self.0.iter().map(condition).collect::<Vec<_>>().join(","))
    }
}

/// Where replicas may be, or must be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Constraints {
    /// What every replica meets. None is made elsewhere, even if the range then has too few.
    all: Filter,
    /// What at least so many meet, as long as there are nodes for that.
    counted: Vec<(Filter, u8)>,
}

impl Constraints {
    /// Whether a replica may be there.
    pub fn allows(&self, locality: &Locality) -> bool {
        self.all.matches(locality)
    }

    /// Whether replicas are forbidden somewhere.
    pub fn is_confining(&self) -> bool {
        !self.all.0.is_empty()
    }

    /// Whether a replica in this locality counts towards one of the constraints.
    pub fn asks_for(&self, locality: &Locality) -> bool {
        self.filters().any(|filter| filter.matches(locality))
    }

    /// The counts that voters in these places do not reach, with how many they lack.
    pub fn shortfalls<'l>(
        &self,
        voters: impl Iterator<Item = &'l Locality> + Clone,
    ) -> impl Iterator<Item = (&Filter, usize)> {
        self.counted.iter().filter_map(move |(filter, count)| {
            let there = voters.clone().filter(|voter| filter.matches(voter)).count();
            usize::from(*count).checked_sub(there).filter(|lacking| *lacking > 0).map(|lacking| (filter, lacking))
        })
    }

    /// How many replicas the counts lack together, with some in these places.
    pub fn lacking<'l>(&self, replicas: impl Iterator<Item = &'l Locality> + Clone) -> usize {
        self.shortfalls(replicas).map(|(_, lacking)| lacking).sum()
    }

    pub(super) fn counted_replicas(&self) -> usize {
        self.counted.iter().map(|(_, count)| usize::from(*count)).sum()
    }

    /// Every filter that it mentions.
    pub fn filters(&self) -> impl Iterator<Item = &Filter> {
        let all = Some(&self.all).filter(|all| !all.0.is_empty());
        all.into_iter().chain(self.counted.iter().map(|(filter, _)| filter))
    }

    /// Reads the notation; `None` if it is malformed.
    pub fn parse(text: &str) -> Option<Self> {
        let mut constraints = Constraints::default();
        if let Some(list) = between(text, '[', ']') {
            if !list.is_empty() {
                constraints.all = Filter::parse(list)?;
            }
            return Some(constraints);
        }
        let mut rest = between(text, '{', '}')?;
        while !rest.is_empty() {
            let (filter, tail) = rest.split_once(':')?;
            let (count, tail) = tail.split_once(',').unwrap_or((tail, ""));
            let count = count.trim().parse().ok().filter(|count| *count > 0)?;
            constraints.counted.push((Filter::parse(filter)?, count));
            rest = tail;
        }
        Some(constraints)
    }
}

impl fmt::Display for Constraints {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.counted.is_empty() {
            return write!(f, "[{}]", self.all);
        }
        let counted: Vec<_> = self.counted.iter().map(|(filter, count)| format!("\"{filter}\": {count}")).collect();
        write!(f, "{{{}}}", counted.join(", "))
    }
}

/// Where a lease should be, the best first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeasePreferences(Vec<Filter>);

impl LeasePreferences {
    /// How many preferences come before the first one that a locality meets: 0 is best, and what all have where there are none.
    pub fn rank(&self, locality: &Locality) -> usize {
        self.0.iter().take_while(|filter| !filter.matches(locality)).count()
    }

    /// Every filter that it mentions.
    pub fn filters(&self) -> impl Iterator<Item = &Filter> {
        self.0.iter()
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let preference = |(at, list): (usize, &str)| {
            let list = if at == 0 { list } else { list.trim_start().strip_prefix(',')? };
            Filter::parse(between(list, '[', ']')?)
        };
        let lists = between(text, '[', ']')?.split_inclusive(']');
        lists.enumerate().map(preference).collect::<Option<_>>().map(LeasePreferences)
    }
}

impl fmt::Display for LeasePreferences {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{}]", self.0.iter().map(|filter| format!("[{filter}]")).collect::<Vec<_>>().join(", "))
    }
}

fn between(text: &str, open: char, close: char) -> Option<&str> {
    Some(text.trim().strip_prefix(open)?.strip_suffix(close)?.trim())
}
