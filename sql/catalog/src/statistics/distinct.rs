//! Estimates the number of distinct values from a sample that was drawn in two stages: parts of a table, then rows of those parts.
//!
//! Rows of one part often share a value, such as the lines of an order. Counted as repetitions, they would suggest that the sample
//! has met most values. So a value counts once for each part.
//!
//! Sources: the estimator Duj1 of Haas and Stokes (1998), which PostgreSQL uses too; Chaudhuri, Das and Srivastava (2004).

/// How a sample's rows were drawn.
#[derive(Debug)]
pub(super) struct Design {
    /// The part that each row is from.
    pub parts: Vec<u32>,
    /// The fraction of the table that was read.
    pub read_fraction: f64,
    /// The fraction of those rows that is in the sample.
    pub kept_fraction: f64,
}

impl Design {
    /// The table's distinct values, given the positions of the sample's rows that have each value; at least one group.
    pub fn estimate_distinct(&self, groups: &[&[usize]]) -> f64 {
        let (mut rows_per_pair, mut parts_per_value) = (Vec::new(), Vec::new());
        for group in groups {
            let mut parts = Vec::from_iter(group.iter().map(|row| self.parts[*row]));
            parts.sort_unstable();
            let before = rows_per_pair.len();
            rows_per_pair.extend(parts.chunk_by(|one, next| one == next).map(<[u32]>::len));
            parts_per_value.push(rows_per_pair.len() - before);
        }

        // First the pairs of a value and a part that were read, of which the sample has only some.
        let seen_fraction = rows_per_pair.len() as f64 / duj1(&rows_per_pair, self.kept_fraction);
        duj1(&parts_per_value, self.read_fraction * seen_fraction).round()
    }
}

/// The number of classes in a population, given the sizes of those in a uniform sample of this fraction of it.
fn duj1(sizes: &[usize], fraction: f64) -> f64 {
    let count = sizes.iter().sum::<usize>() as f64;
    let singles = sizes.iter().filter(|size| **size == 1).count() as f64;
    count * sizes.len() as f64 / (count - singles + singles * fraction)
}
