//! Maps vectors to the points that a tree indexes. The mapping is part of the stored format.
//!
//! A point is the vector, scaled to unit length for cosine distances, padded with zeros, and randomly rotated. The rotation
//! keeps all distances, and spreads each vector's length evenly over the dimensions, so that one bit describes each well.
//!
//! Source: Ailon and Chazelle, "The Fast Johnson-Lindenstrauss Transform" (2006).

use crate::kernel::{Term, sum};

/// Points have a multiple of this many dimensions. Short vectors thereby get codes of a useful length.
const DIMENSION_STEP: usize = 64;

/// Rounds of sign flips and Hadamard transforms.
const ROUNDS: usize = 4;

/// Larger components are cut to this, so that sums of squares stay finite.
const COMPONENT_MAX: f32 = 1e15;

/// How a tree ranks points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metric {
    /// By Euclidean distance.
    Euclidean,
    /// By the Euclidean distance of their directions.
    Cosine,
    /// By descending inner product. The tree is still clustered by Euclidean distance.
    InnerProduct,
}

impl Metric {
    /// A number that is smaller for nearer points. It has the scale of [`crate::code::Estimator`].
    pub fn rank(self, query: &[f32], point: &[f32]) -> f32 {
        match self {
            Metric::Euclidean | Metric::Cosine => sum(Term::SquaredDifference, query, point),
            Metric::InnerProduct => -sum(Term::Product, query, point),
        }
    }
}

/// The points of one tree.
#[derive(Clone, Debug)]
pub struct Space {
    metric: Metric,
    /// For each round, the sign of each dimension: 1 or -1.
    signs: [Vec<f32>; ROUNDS],
}

impl Space {
    /// The space for vectors of this length, with the rotation that follows from `seed`.
    pub fn new(metric: Metric, dimensions: usize, seed: u64) -> Space {
        let mut state = seed;
        let signs = std::array::from_fn(|_| {
            let words = (0..dimensions.div_ceil(DIMENSION_STEP)).map(|_| split_mix(&mut state));
            words
                .flat_map(|word| (0..u64::BITS).map(move |bit| if word >> bit & 1 == 0 { 1.0 } else { -1.0 }))
                .collect()
        });
        Space { metric, signs }
    }

    /// Its metric.
    pub fn metric(&self) -> Metric {
        self.metric
    }

    /// The length of its points.
    pub fn dimensions(&self) -> usize {
        self.signs[0].len()
    }

    /// The point of a vector with finite components.
    pub fn point(&self, mut vector: Vec<f32>) -> Vec<f32> {
        if self.metric == Metric::Cosine {
            let length = vector.iter().map(|x| f64::from(*x) * f64::from(*x)).sum::<f64>().sqrt();
            let factor = if length > 0.0 { length.recip() } else { 0.0 };
            vector.iter_mut().for_each(|x| *x = (f64::from(*x) * factor) as f32);
        }
        vector.iter_mut().for_each(|x| *x = x.clamp(-COMPONENT_MAX, COMPONENT_MAX));
        vector.resize(self.dimensions(), 0.0);

        // The transform needs a power of two, so it takes the first and the last dimensions in turn.
        let block = 1 << vector.len().ilog2();
        for (round, signs) in self.signs.iter().enumerate() {
            vector.iter_mut().zip(signs).for_each(|(x, sign)| *x *= sign);
            let start = if round % 2 == 0 { 0 } else { vector.len() - block };
            hadamard(&mut vector[start..start + block]);
            // After a transform of the whole vector, this would undo its last step.
            if block < vector.len() {
                mix_halves(&mut vector);
            }
        }
        vector
    }
}

fn hadamard(values: &mut [f32]) {
    let mut width = 1;
    while width < values.len() {
        values.chunks_exact_mut(2 * width).for_each(butterfly);
        width *= 2;
    }

    let factor = (values.len() as f32).sqrt().recip();
    values.iter_mut().for_each(|x| *x *= factor);
}

/// Carries values between two blocks that hardly overlap.
fn mix_halves(values: &mut [f32]) {
    butterfly(values);
    values.iter_mut().for_each(|x| *x *= std::f32::consts::FRAC_1_SQRT_2);
}

#[inline]
fn butterfly(values: &mut [f32]) {
    let (low, high) = values.split_at_mut(values.len() / 2);
    low.iter_mut().zip(high).for_each(|(x, y)| (*x, *y) = (*x + *y, *x - *y));
}

/// The SplitMix64 generator. A library's generator could change its output.
fn split_mix(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mixed = (*state ^ *state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ mixed >> 31
}
