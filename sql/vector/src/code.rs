//! RaBitQ codes: the stored approximation of a point, relative to the centroid of its leaf.
//!
//! ```text
//!   scale · offset · |point|²     little-endian 32-bit floats
//!   signs of r = point − centroid     a bit for each dimension, the lowest first; set if positive
//! ```
//!
//! With `s` the vector of signs, `⟨x, r⟩` is estimated without bias by `⟨x, s⟩ · |r|² / ⟨r, s⟩`. Therefore
//! `|query − point|² ≈ |query − centroid|² + offset − scale · ⟨query, s⟩`, where only the last product depends on both.
//!
//! Source: Gao and Long, "RaBitQ: Quantizing High-Dimensional Vectors with a Theoretical Error Bound" (2024).

use crate::kernel::{Term, sum};
use crate::space::Metric;

const FACTOR_BYTES: usize = 12;

/// The length of a code for points with this many dimensions.
pub fn length(dimensions: usize) -> usize {
    FACTOR_BYTES + dimensions / 8
}

/// The code of a point.
pub fn encode(point: &[f32], centroid: &[f32]) -> Vec<u8> {
    let mut signs = vec![0_u8; point.len() / 8];
    let mut centroid_by_signs = 0.0;
    for (at, (x, c)) in point.iter().zip(centroid).enumerate() {
        signs[at / 8] |= u8::from(x > c) << (at % 8);
        centroid_by_signs += if x > c { *c } else { -*c };
    }

    let squared = sum(Term::SquaredDifference, point, centroid);
    let absolute = sum(Term::AbsoluteDifference, point, centroid);
    let scale = if absolute > 0.0 { 2.0 * squared / absolute } else { 0.0 };
    let factors = [scale, squared + scale * centroid_by_signs, sum(Term::Product, point, point)];
    factors.into_iter().flat_map(f32::to_le_bytes).chain(signs).collect()
}

/// Estimates [`Metric::rank`] for one query and many codes.
pub struct Estimator {
    metric: Metric,
    query: Vec<f32>,
    squared_length: f32,
    /// For each byte of the signs and each of its values, that part of `⟨query, s⟩`.
    products: Vec<[f32; 256]>,
}

impl Estimator {
    /// For a query that is a point.
    pub fn new(metric: Metric, query: Vec<f32>) -> Estimator {
        let of_part = |part: &[f32; 8]| {
            let mut products = [-part.iter().sum::<f32>(); 256];
            for (bit, x) in part.iter().enumerate() {
                let (without, with) = products.split_at_mut(1 << bit);
                with.iter_mut().zip(&*without).for_each(|(with, without)| *with = without + 2.0 * x);
            }
            products
        };
        let products = query.as_chunks().0.iter().map(of_part).collect();
        Estimator { metric, squared_length: sum(Term::Product, &query, &query), query, products }
    }

    /// The exact rank of a point.
    pub fn rank(&self, point: &[f32]) -> f32 {
        self.metric.rank(&self.query, point)
    }

    /// The estimates for the concatenated codes of one leaf.
    pub fn estimate(&self, centroid: &[f32], codes: &[u8]) -> Vec<f32> {
        let to_centroid = sum(Term::SquaredDifference, &self.query, centroid);
        let of_code = |code: &[u8]| {
            let (factors, signs) = code.split_at(FACTOR_BYTES);
            let factor = |at: usize| f32::from_le_bytes(factors.as_chunks().0[at]);

            let mut parts = [0.0_f32; 8];
            for (signs, products) in signs.as_chunks::<8>().0.iter().zip(self.products.as_chunks::<8>().0) {
                (0..8).for_each(|at| parts[at] += products[at][usize::from(signs[at])]);
            }

            let squared = to_centroid + factor(1) - factor(0) * parts.iter().sum::<f32>();
            match self.metric {
                Metric::Euclidean | Metric::Cosine => squared,
                Metric::InnerProduct => (squared - self.squared_length - factor(2)) / 2.0,
            }
        };
        codes.chunks_exact(length(self.query.len())).map(of_code).collect()
    }
}
