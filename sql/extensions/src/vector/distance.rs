//! The distances that a vector index can order by. They are summed in single precision, as in pgvector.

use sql_error::{SqlError, checkpoint};
use sql_types::special::vector::{dimensions, type_of};
use sql_types::{Datum, PgType};
use sql_vector::kernel::{Term, products_of_singles, sum_halves, sum_singles};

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
            Distance::Cosine => {
                let (product, squares) = product_and_squares(left, right)?;
                1.0 - (product / squares.sqrt()).clamp(-1.0, 1.0)
            }
            Distance::Hamming => count_bits(left, right, |x, y| x != y)?,
            Distance::Jaccard => match count_bits(left, right, |x, y| x && y)? {
                0.0 => 1.0,
                both => 1.0 - both / count_bits(left, right, |x, y| x || y)?,
            },
        })
    }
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
