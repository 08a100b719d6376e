//! The distances that a vector index can order by. They are summed in single precision, as in pgvector.

use sql_error::{SqlError, checkpoint};
use sql_types::special::vector::{dimensions, type_of};
use sql_types::{Datum, PgType};
use sql_vector::kernel::{Term, products_of_singles, sum_halves, sum_singles, sum_singles_of_pairs};

use crate::function::Result;

/// A distance operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Distance {
    /// Euclidean.
    L2,
    /// The negated inner product.
    InnerProduct,
    /// One minus the cosine of the angle; NaN if either vector is zero.
    Cosine,
    /// The sum of absolute differences.
    L1,
    /// The number of bits that differ.
    Hamming,
    /// Among the bits that either string has set, the fraction that only one has.
    Jaccard,
}

impl Distance {
    /// The distance of the operator class with this name.
    pub fn of_class(name: &str) -> Option<Distance> {
        Some(match name.split_once('_')?.1 {
            "l2_ops" => Distance::L2,
            "ip_ops" => Distance::InnerProduct,
            "cosine_ops" => Distance::Cosine,
            "l1_ops" => Distance::L1,
            "hamming_ops" => Distance::Hamming,
            "jaccard_ops" => Distance::Jaccard,
            _ => return None,
        })
    }

    /// The distance that an operator or a function of the extension computes for two vectors.
    pub fn of_function(name: &str) -> Option<Distance> {
        Some(match name {
            "<->" | "l2_distance" => Distance::L2,
            "<#>" => Distance::InnerProduct,
            "<=>" | "cosine_distance" => Distance::Cosine,
            "<+>" | "l1_distance" => Distance::L1,
            _ => return None,
        })
    }

    /// Its operator.
    pub fn symbol(self) -> &'static str {
        match self {
            Distance::L2 => "<->",
            Distance::InnerProduct => "<#>",
            Distance::Cosine => "<=>",
            Distance::L1 => "<+>",
            Distance::Hamming => "<~>",
            Distance::Jaccard => "<%>",
        }
    }

    /// The operator's result for two values that are not NULL.
    ///
    /// # Errors
    /// 22000 if their dimensions differ.
    pub fn between(self, left: &Datum, right: &Datum) -> Result<f64> {
        Ok(match self {
            Distance::L2 => sum(Term::SquaredDifference, left, right)?.sqrt(),
            Distance::InnerProduct => -inner_product(left, right)?,
            Distance::L1 => sum(Term::AbsoluteDifference, left, right)?,
            Distance::Cosine => cosine_distance(product_and_squares(left, right)?),
            Distance::Hamming => count_bits(left, right, |x, y| x != y)?,
            Distance::Jaccard => match count_bits(left, right, |x, y| x && y)? {
                0.0 => 1.0,
                both => 1.0 - both / count_bits(left, right, |x, y| x || y)?,
            },
        })
    }

    /// [`Distance::between`] for many pairs of stored vectors of type `ty`. `None` for bit strings, and unless all have
    /// the same dimensions.
    pub fn of_pairs(self, ty: PgType, pairs: &[[&[u8]; 2]]) -> Option<Vec<f64>> {
        if pairs.as_flattened().windows(2).any(|vectors| vectors[0].len() != vectors[1].len()) {
            return None;
        }
        let sums = |term: Term, pairs: &[[&[u8]; 2]]| {
            let sums = match ty {
                PgType::HalfVector => pairs.iter().map(|[left, right]| sum_halves(term, left, right)).collect(),
                _ => sum_singles_of_pairs(term, pairs),
            };
            sums.into_iter().map(f64::from)
        };

        Some(match self {
            Distance::L2 => sums(Term::SquaredDifference, pairs).map(f64::sqrt).collect(),
            Distance::InnerProduct => sums(Term::Product, pairs).map(|product| -product).collect(),
            Distance::L1 => sums(Term::AbsoluteDifference, pairs).collect(),
            Distance::Cosine => {
                // One side is usually the same vector in all pairs.
                let squares = |side: usize| {
                    let mut own = Vec::from_iter(pairs.iter().map(|pair| [pair[side]; 2]));
                    if own.windows(2).all(|own| std::ptr::eq(own[0][0], own[1][0])) {
                        own.truncate(1);
                    }
                    sums(Term::Product, &own).cycle()
                };
                let squares = squares(0).zip(squares(1)).map(|(left, right)| left * right);
                sums(Term::Product, pairs).zip(squares).map(cosine_distance).collect()
            }
            Distance::Hamming | Distance::Jaccard => return None,
        })
    }
}

fn cosine_distance((product, squares): (f64, f64)) -> f64 {
    1.0 - (product / squares.sqrt()).clamp(-1.0, 1.0)
}

pub(super) fn inner_product(left: &Datum, right: &Datum) -> Result<f64> {
    sum(Term::Product, left, right)
}

/// The inner product, and the product of the squared norms.
fn product_and_squares(left: &Datum, right: &Datum) -> Result<(f64, f64)> {
    if type_of(left) == PgType::HalfVector {
        return Ok((inner_product(left, right)?, inner_product(left, left)? * inner_product(right, right)?));
    }
    check_dimensions(PgType::PgVector, dimensions(left), dimensions(right))?;
    checkpoint::work(left.encoded_bytes().len());

    let [product, left, right] = products_of_singles(left.encoded_bytes(), right.encoded_bytes()).map(f64::from);
    Ok((product, left * right))
}

pub(super) fn check_dimensions(ty: PgType, left: usize, right: usize) -> Result<()> {
    if left == right {
        return Ok(());
    }
    Err(SqlError::new("22000", format!("different {} dimensions {left} and {right}", ty.typname())))
}

fn sum(term: Term, left: &Datum, right: &Datum) -> Result<f64> {
    let ty = type_of(left);
    check_dimensions(ty, dimensions(left), dimensions(right))?;
    checkpoint::work(left.encoded_bytes().len());

    let (left, right) = (left.encoded_bytes(), right.encoded_bytes());
    Ok(f64::from(match ty {
        PgType::HalfVector => sum_halves(term, left, right),
        _ => sum_singles(term, left, right),
    }))
}

fn count_bits(left: &Datum, right: &Datum, is_counted: impl Fn(bool, bool) -> bool) -> Result<f64> {
    let (Datum::Bits(left), Datum::Bits(right)) = (left, right) else {
        return Err(SqlError::internal("a distance of bit strings has other operands"));
    };
    if left.len() != right.len() {
        return Err(SqlError::new("22000", format!("different bit lengths {} and {}", left.len(), right.len())));
    }

    checkpoint::work(left.len());
    Ok(left.iter().zip(right).filter(|(x, y)| is_counted(**x, **y)).count() as f64)
}
