//! Sums over the components of two vectors, with SIMD instructions that are chosen at run time.
//!
//! Every processor adds in the same order, without fused operations, and so gets the same bits. Vectors of fewer than
//! [`LANES`] components are summed from left to right.

use multiversion::multiversion;

/// The number of independent partial sums.
pub const LANES: usize = 32;

/// Enough independent sums to keep a processor's adders busy.
const PAIRS_AT_ONCE: usize = 8;

/// A term of a sum over pairs of components.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Term {
    /// `x * y`.
    Product,
    /// `(x - y)²`.
    SquaredDifference,
    /// `|x - y|`.
    AbsoluteDifference,
}

impl Term {
    /// Its value for one pair.
    #[inline(always)]
    pub fn of(self, x: f32, y: f32) -> f32 {
        match self {
            Term::Product => x * y,
            Term::SquaredDifference => (x - y) * (x - y),
            Term::AbsoluteDifference => (x - y).abs(),
        }
    }
}

/// The sum over two points of equal length.
#[multiversion(targets("x86_64+avx512f", "x86_64+avx2"))]
pub fn sum(term: Term, left: &[f32], right: &[f32]) -> f32 {
    sum_of(term, left, right, |x| x)
}

/// The sum over big-endian 32-bit floats, from left to right. Only the terms are computed side by side: indexes and
/// partitions on a distance have stored its last bits, which another order of additions would change.
#[multiversion(targets("x86_64+avx512f+avx512bw", "x86_64+avx2"))]
pub fn sum_singles(term: Term, left: &[u8], right: &[u8]) -> f32 {
    let [sum] = match term {
        Term::Product => in_order(left, right, |x, y| [Term::Product.of(x, y)]),
        Term::SquaredDifference => in_order(left, right, |x, y| [Term::SquaredDifference.of(x, y)]),
        Term::AbsoluteDifference => in_order(left, right, |x, y| [Term::AbsoluteDifference.of(x, y)]),
    };
    sum
}

/// The sums of `x * y`, `x * x` and `y * y`, each as [`sum_singles`] gives it.
#[multiversion(targets("x86_64+avx512f+avx512bw", "x86_64+avx2"))]
pub fn products_of_singles(left: &[u8], right: &[u8]) -> [f32; 3] {
    in_order(left, right, |x, y| [x * y, x * x, y * y])
}

/// [`sum_singles`] of many pairs. Each addition waits for the one before it, so several pairs are summed side by side.
///
/// # Panics
/// If the vectors differ in length.
#[multiversion(targets("x86_64+avx512f+avx512bw", "x86_64+avx2"))]
pub fn sum_singles_of_pairs(term: Term, pairs: &[[&[u8]; 2]]) -> Vec<f32> {
    let (groups, rest) = pairs.as_chunks();
    let mut sums = Vec::with_capacity(pairs.len());
    for group in groups {
        sums.extend(match term {
            Term::Product => side_by_side(group, |x, y| Term::Product.of(x, y)),
            Term::SquaredDifference => side_by_side(group, |x, y| Term::SquaredDifference.of(x, y)),
            Term::AbsoluteDifference => side_by_side(group, |x, y| Term::AbsoluteDifference.of(x, y)),
        });
    }
    sums.extend(rest.iter().map(|[left, right]| sum_singles(term, left, right)));
    sums
}

#[inline(always)]
fn side_by_side(pairs: &[[&[u8]; 2]; PAIRS_AT_ONCE], term: impl Fn(f32, f32) -> f32) -> [f32; PAIRS_AT_ONCE] {
    const STEP_BYTES: usize = LANES * size_of::<f32>();
    let length = pairs[0][0].len();
    assert!(pairs.as_flattened().iter().all(|vector| vector.len() == length));

    let (mut sums, mut terms) = ([0.0; PAIRS_AT_ONCE], [[0.0; LANES]; PAIRS_AT_ONCE]);
    for start in (0..length).step_by(STEP_BYTES) {
        let end = length.min(start + STEP_BYTES);
        for ([left, right], terms) in pairs.iter().zip(&mut terms) {
            let components = left[start..end].as_chunks().0.iter().zip(right[start..end].as_chunks().0);
            for ((x, y), slot) in components.zip(terms) {
                *slot = term(f32::from_be_bytes(*x), f32::from_be_bytes(*y));
            }
        }
        for at in 0..LANES.min((end - start) / size_of::<f32>()) {
            sums.iter_mut().zip(&terms).for_each(|(sum, terms)| *sum += terms[at]);
        }
    }
    sums
}

#[inline(always)]
fn in_order<const N: usize>(left: &[u8], right: &[u8], terms: impl Fn(f32, f32) -> [f32; N]) -> [f32; N] {
    let pairs = left.as_chunks().0.iter().zip(right.as_chunks().0);
    pairs.fold([0.0; N], |sums, (x, y)| {
        let terms = terms(f32::from_be_bytes(*x), f32::from_be_bytes(*y));
        std::array::from_fn(|at| sums[at] + terms[at])
    })
}

/// The sum over finite, big-endian 16-bit floats.
#[multiversion(targets("x86_64+avx512f+avx512bw", "x86_64+avx2"))]
pub fn sum_halves(term: Term, left: &[u8], right: &[u8]) -> f32 {
    sum_of(term, left.as_chunks().0, right.as_chunks().0, widen)
}

/// Converts a finite half without branches. Subnormal values avoid subnormal arithmetic, which is slow.
#[inline(always)]
fn widen(bytes: [u8; 2]) -> f32 {
    const SMALLEST: f32 = 1.0 / (1 << 24) as f32;
    let bits = u32::from(u16::from_be_bytes(bytes));
    let magnitude = bits & 0x7fff;

    let normal = f32::from_bits((magnitude << 13) + (112 << 23));
    let value = if magnitude < 0x400 { magnitude as i32 as f32 * SMALLEST } else { normal };
    f32::from_bits(value.to_bits() | (bits & 0x8000) << 16)
}

/// Gives each term a loop of its own.
#[inline(always)]
fn sum_of<T: Copy>(term: Term, left: &[T], right: &[T], read: impl Fn(T) -> f32 + Copy) -> f32 {
    match term {
        Term::Product => in_lanes(left, right, |x, y| Term::Product.of(read(x), read(y))),
        Term::SquaredDifference => in_lanes(left, right, |x, y| Term::SquaredDifference.of(read(x), read(y))),
        Term::AbsoluteDifference => in_lanes(left, right, |x, y| Term::AbsoluteDifference.of(read(x), read(y))),
    }
}

#[inline(always)]
fn in_lanes<T: Copy>(left: &[T], right: &[T], term: impl Fn(T, T) -> f32) -> f32 {
    let ((left, left_rest), (right, right_rest)) = (left.as_chunks::<LANES>(), right.as_chunks::<LANES>());
    let mut lanes = [0.0_f32; LANES];
    for (left, right) in left.iter().zip(right) {
        for lane in 0..LANES {
            lanes[lane] += term(left[lane], right[lane]);
        }
    }

    let quarters: [f32; LANES / 4] =
        std::array::from_fn(|at| (lanes[at] + lanes[at + 16]) + (lanes[at + 8] + lanes[at + 24]));
    let total = quarters.iter().fold(0.0, |total, quarter| total + quarter);
    left_rest.iter().zip(right_rest).fold(total, |total, (x, y)| total + term(*x, *y))
}
