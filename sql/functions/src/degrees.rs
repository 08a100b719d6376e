//! Trigonometry in degrees, exact at the angles that people know: `sind(30)` is 0.5, and `tand(45)` is 1.

use sql_error::{SqlError, code};
use sql_types::Datum;
use sql_types::PgType::Float8;

use super::math::float;
use super::registry::Registry;

pub(super) fn register(r: &mut Registry) {
    r.strict("sind", &[Float8], Float8, |_, a| of_angle(a, |sine, _| sine));
    r.strict("cosd", &[Float8], Float8, |_, a| of_angle(a, |_, cosine| cosine));
    r.strict("tand", &[Float8], Float8, |_, a| of_angle(a, |sine, cosine| sine / cosine + 0.0));
    r.strict("cotd", &[Float8], Float8, |_, a| of_angle(a, |sine, cosine| cosine / sine + 0.0));
    r.strict("asind", &[Float8], Float8, |_, a| arcsine(float(&a[0])).map(Datum::Float8));
    r.strict("acosd", &[Float8], Float8, |_, a| arcsine(float(&a[0])).map(|angle| Datum::Float8(90.0 - angle)));
    r.strict("atand", &[Float8], Float8, |_, a| Ok(Datum::Float8(float(&a[0]).atan() / 1_f64.atan() * 45.0)));
    r.strict("atan2d", &[Float8; 2], Float8, |_, a| {
        Ok(Datum::Float8(float(&a[0]).atan2(float(&a[1])) / 1_f64.atan() * 45.0))
    });
}

fn out_of_range() -> SqlError {
    SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "input is out of range")
}

/// What is made of an angle's sine and cosine.
fn of_angle(angle: &[Datum], make: fn(f64, f64) -> f64) -> Result<Datum, SqlError> {
    let angle = Some(float(&angle[0])).filter(|angle| !angle.is_infinite()).ok_or_else(out_of_range)? % 360.0;
    let half = angle.abs().min(360.0 - angle.abs());
    let quarter = half.min(180.0 - half);
    let signed = |value: f64, is_negative: bool| if is_negative { -value } else { value };
    Ok(Datum::Float8(make(
        signed(sine(quarter), (angle < 0.0) != (angle.abs() > 180.0)),
        signed(sine(90.0 - quarter), half > 90.0),
    )))
}

/// From 0 to 90 degrees, in two pieces that are scaled to meet at 30.
fn sine(angle: f64) -> f64 {
    let versine = |angle: f64| 1.0 - angle.to_radians().cos();
    if angle <= 30.0 {
        angle.to_radians().sin() / 30_f64.to_radians().sin() / 2.0
    } else {
        1.0 - versine(90.0 - angle) / versine(60.0) / 2.0
    }
}

fn arcsine(value: f64) -> Result<f64, SqlError> {
    let angle = match value.abs() {
        large if large > 1.0 => return Err(out_of_range()),
        small @ ..=0.5 => small.asin() / 0.5_f64.asin() * 30.0,
        other => 90.0 - other.acos() / 0.5_f64.acos() * 60.0,
    };
    Ok(angle.copysign(value))
}
