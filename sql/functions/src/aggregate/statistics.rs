//! Variances, covariances and regressions: exact for numerics; for floats by sums of deviations, which do not cancel.
//!
//! Source: Youngs and Cramer, "Some Results Relevant to Choice of Sum and Sum-of-Product Algorithms" (1971).

use sql_error::SqlError;
use sql_types::{Datum, Numeric};

#[derive(Clone, Default)]
pub(super) struct Statistics {
    /// The sum of numerics, and that of their squares.
    exact: Option<[Numeric; 2]>,
    /// Of floats: the sums of `y` and `x`, and those of the products of their deviations from the mean.
    y: f64,
    x: f64,
    yy: f64,
    xx: f64,
    xy: f64,
    /// Whether a value was infinite or NaN, so that an infinite sum is no overflow.
    has_special: bool,
}

impl Statistics {
    /// Adds the row that makes them `count`.
    pub fn add(&mut self, args: &[Datum], count: i64) -> Result<(), SqlError> {
        match (&args[0], &args[args.len() - 1]) {
            (Datum::Numeric(value), _) => {
                let [sum, squares] = self.exact.get_or_insert_with(|| [Numeric::zero(), Numeric::zero()]);
                (*sum, *squares) = (sum.add(value)?, squares.add(&value.multiply(value)?)?);
            }
            (Datum::Float8(y), Datum::Float8(x)) => {
                (self.y, self.x) = (self.y + y, self.x + x);
                let rows = count as f64;
                let (dy, dx, pairs) = (y * rows - self.y, x * rows - self.x, (rows * (rows - 1.0)).max(1.0));
                // The last digit is PostgreSQL's only if this is rounded as there, which differs for one variable and for two.
                let share = |product: f64| if args.len() == 1 { product / pairs } else { product * pairs.recip() };
                (self.yy, self.xx, self.xy) =
                    (self.yy + share(dy * dy), self.xx + share(dx * dx), self.xy + share(dx * dy));
                self.has_special |= !y.is_finite() || !x.is_finite();
                if [self.y, self.x, self.yy, self.xx, self.xy].iter().any(|sum| sum.is_infinite()) && !self.has_special
                {
                    return Err(SqlError::new("22003", "value out of range: overflow"));
                }
            }
            _ => return Err(SqlError::internal("statistics of what is no number")),
        }
        Ok(())
    }

    /// The aggregate of that name over `count` rows, at least one.
    pub fn finish(&self, name: &str, count: i64) -> Result<Datum, SqlError> {
        let (divisor, is_root) = (count - i64::from(!name.ends_with("_pop")), name.starts_with("stddev"));
        if let (Some([sum, squares]), 1..) = (&self.exact, divisor) {
            let count = Numeric::from(count);
            let above = count.multiply(squares)?.subtract(&sum.multiply(sum)?)?;
            if above.is_zero() {
                return Ok(Datum::Numeric(Numeric::zero()));
            }
            let variance = above.divide(&count.multiply(&Numeric::from(divisor))?)?;
            return Ok(Datum::Numeric(if is_root { variance.sqrt_at(variance.scale()) } else { variance }));
        }
        let (&Statistics { y, x, yy, xx, xy, .. }, rows) = (self, count as f64);
        let value = match name {
            "regr_avgx" => Some(x / rows),
            "regr_avgy" => Some(y / rows),
            "regr_sxx" => Some(xx),
            "regr_syy" => Some(yy),
            "regr_sxy" => Some(xy),
            "regr_slope" => (xx != 0.0).then(|| xy / xx),
            "regr_intercept" => (xx != 0.0).then(|| (y - x * xy / xx) / rows),
            "regr_r2" => (xx != 0.0).then(|| if yy == 0.0 { 1.0 } else { xy * xy / (xx * yy) }),
            "corr" => (xx != 0.0 && yy != 0.0).then(|| xy / (xx * yy).sqrt()),
            // A variance is the covariance of a variable with itself.
            _ => (divisor > 0)
                .then(|| xy / divisor as f64)
                .map(|variance| if is_root { variance.sqrt() } else { variance }),
        };
        Ok(value.map_or(Datum::Null, Datum::Float8))
    }
}
