//! How well a vector matches a query, by PostgreSQL's two measures. Each step is rounded as it is there, so that ranks are equal.
//!
//! Sources: PostgreSQL 15 manual, 12.3.3; Clarke, Cormack and Tudhope, "Relevance Ranking for One to Three Term Queries", 1999.

use std::collections::{BTreeMap, BTreeSet};

use sql_context::interrupt;
use sql_error::SqlError;
use sql_types::tsquery::{Kind, Operator, Term, TsQuery};
use sql_types::tsvector::{POSITION_MAX, Position};
use sql_types::{Datum, TsVector};

use super::matching::{lexemes_of, matches, weighted};

/// Of D, C, B and A.
const DEFAULT_WEIGHTS: [f32; 4] = [0.1, 0.2, 0.4, 1.0];

/// Stands for the positions of a lexeme that has none.
const NOWHERE: &[Position] = &[Position { place: POSITION_MAX, weight: 0 }];

/// What the squares' reciprocals add up to, as far as PostgreSQL has it.
const SUM_OF_RECIPROCALS: f64 = 1.644_934_066_85;

pub(super) struct Ranking<'a> {
    weights: [f32; 4],
    vector: &'a TsVector,
    query: &'a TsQuery,
    /// A bit for each of what the rank is divided by.
    normalization: i64,
}

impl<'a> Ranking<'a> {
    /// Of `([weights,] vector, query [, normalization])`.
    pub fn of(mut arguments: &'a [Datum]) -> Result<Self, SqlError> {
        let mut weights = DEFAULT_WEIGHTS;
        if let [Datum::Array(given), rest @ ..] = arguments {
            let given = given
                .values
                .get(..weights.len())
                .ok_or_else(|| SqlError::new("2202E", "array of weight is too short"))?;
            for (weight, given) in weights.iter_mut().zip(given) {
                match given {
                    Datum::Float4(..0.0) => {}
                    Datum::Float4(given @ ..=1.0) => *weight = *given,
                    Datum::Null => return Err(SqlError::new("22004", "array of weight must not contain nulls")),
                    _ => return Err(SqlError::new("22023", "weight out of range")),
                }
            }
            arguments = rest;
        }
        let normalization = arguments.get(2).and_then(Datum::as_i64).unwrap_or(0);
        Ok(Ranking {
            weights,
            vector: super::vector(&arguments[0])?,
            query: super::query(&arguments[1])?,
            normalization,
        })
    }

    /// `ts_rank`.
    pub fn by_frequency(&self) -> Result<f32, SqlError> {
        let terms: BTreeMap<&str, &Term> = self.query.terms().map(|term| (&*term.word, term)).collect();
        if terms.is_empty() || self.vector.lexemes().is_empty() {
            return Ok(0.0);
        }
        let positions =
            |term| lexemes_of(self.vector, term).map(|(_, at)| if at.is_empty() { NOWHERE } else { at }).collect();
        let found: Vec<Vec<&[Position]>> = terms.into_values().map(positions).collect();
        let wants_all = matches!(self.query.parts().next(), Some(Kind::Pair(Operator::And | Operator::Phrase(_), _)));
        let rank = if wants_all && found.len() > 1 { self.nearness(&found)? } else { self.frequency(&found) };
        let rank = self.divisors(f64::log2, 1.0).fold(rank, |rank, divisor| (f64::from(rank) / divisor) as f32);
        Ok(if self.is_bounded() { rank / (rank + 1.0) } else { rank })
    }

    /// Each further position of a word counts less, but the heaviest in full.
    fn frequency(&self, found: &[Vec<&[Position]>]) -> f32 {
        let of_word = |positions: &[Position]| {
            let shares =
                positions.iter().zip(1_u32..).map(|(at, nth)| (self.weight(at), self.weight(at) / (nth * nth) as f32));
            let heaviest = shares.clone().fold((-1.0, 0.0), |best, next| if next.0 > best.0 { next } else { best });
            f64::from(heaviest.0 + shares.map(|(_, share)| share).sum::<f32>() - heaviest.1) / SUM_OF_RECIPROCALS
        };
        found.iter().flatten().fold(0.0_f32, |rank, positions| (f64::from(rank) + of_word(positions)) as f32)
            / found.len() as f32
    }

    /// Each two positions of different terms count as an independent chance, the more the nearer they are.
    fn nearness(&self, found: &[Vec<&[Position]>]) -> Result<f32, SqlError> {
        let mut rank = None;
        for (at, own) in found.iter().enumerate().flat_map(|(at, words)| words.iter().map(move |own| (at, *own))) {
            for others in found[..at].iter().filter_map(|words| words.last().copied()) {
                interrupt::check()?;
                for (one, other) in own.iter().flat_map(|one| others.iter().map(move |other| (one, other))) {
                    let nearness = match one.place.abs_diff(other.place) {
                        0 if own != NOWHERE && others != NOWHERE => continue,
                        distance @ 1..=100 => (1.0 / (1.005 + 0.05 * (f64::from(distance) / 1.5 - 2.0).exp())) as f32,
                        _ => 1e-30,
                    };
                    let chance = (self.weight(one) * self.weight(other) * nearness).sqrt();
                    rank = Some(rank.map_or(chance, |rank: f32| {
                        (1.0 - (1.0 - f64::from(rank)) * (1.0 - f64::from(chance))) as f32
                    }));
                }
            }
        }
        Ok(rank.unwrap_or(1e-20))
    }

    /// `ts_rank_cd`: each shortest stretch that matches counts, the more the fewer other words are in it.
    pub fn by_cover_density(&self) -> Result<f32, SqlError> {
        let mut hits = BTreeSet::new();
        for term in self.query.terms() {
            lexemes_of(self.vector, term).for_each(|(word, all)| hits.extend(weighted(all, term).map(|at| (at, word))));
        }
        let (hits, mut rank, mut middles) = (Vec::from_iter(hits), 0.0, Vec::new());
        let mut rest = &hits[..];
        while let Some(last) = self.first_match((0..rest.len()).map(|last| (last, &rest[..=last])))? {
            let first = self.first_match((0..=last).rev().map(|first| (first, &rest[first..=last])))?.unwrap_or(0);
            let (cover, from, to) = (&rest[first..=last], rest[first].0.place, rest[last].0.place);
            let weight = cover.len() as f64 / cover.iter().map(|(at, _)| 1.0 / f64::from(self.weight(at))).sum::<f64>();
            let others = usize::from(to - from).checked_sub(last - first).unwrap_or((last - first) / 2);
            rank += weight / (1 + others) as f64;
            middles.push(f64::from(from + to) / 2.0);
            rest = &rest[first + 1..];
        }
        if middles.is_empty() {
            return Ok(0.0);
        }
        let density: f64 = middles.windows(2).filter(|two| two[1] > two[0]).map(|two| 1.0 / (two[1] - two[0])).sum();
        let spread = if density > 0.0 { middles.len() as f64 / density } else { 1.0 };
        let rank = self.divisors(f64::ln, spread).fold(rank, |rank, divisor| rank / divisor);
        Ok(if self.is_bounded() { rank / (rank + 1.0) } else { rank } as f32)
    }

    /// The number of the first stretch that matches by itself.
    fn first_match<'h>(
        &self,
        stretches: impl Iterator<Item = (usize, &'h [(Position, &'h String)])>,
    ) -> Result<Option<usize>, SqlError> {
        for (number, stretch) in stretches {
            interrupt::check()?;
            if matches(
                &TsVector::normalized(stretch.iter().map(|(at, word)| (String::clone(word), vec![*at])))?,
                self.query,
            ) {
                return Ok(Some(number));
            }
        }
        Ok(None)
    }

    fn weight(&self, position: &Position) -> f32 {
        self.weights[usize::from(position.weight)]
    }

    fn divisors(&self, logarithm: fn(f64) -> f64, spread: f64) -> impl Iterator<Item = f64> {
        let lexemes = self.vector.lexemes();
        let (length, unique) =
            (lexemes.iter().map(|(_, at)| at.len().max(1)).sum::<usize>() as f64, lexemes.len() as f64);
        let all = [(1, logarithm(length + 1.0)), (2, length), (4, spread), (8, unique), (16, (unique + 1.0).log2())];
        all.into_iter().filter(|(bit, _)| self.normalization & bit != 0).map(|(_, divisor)| divisor)
    }

    /// Whether the rank is brought below 1 in the end.
    fn is_bounded(&self) -> bool {
        self.normalization & 32 != 0
    }
}
