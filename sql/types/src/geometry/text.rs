//! Figures as text: numbers between commas. A pair of them may stand in parentheses, which need no comma between them; so may the whole.
//!
//! ```text
//!   point (x,y)    lseg [(x,y),(x,y)]    box (x,y),(x,y)    line {A,B,C}    circle <(x,y),r>    path [(x,y),…] or ((x,y),…)
//! ```

use sql_error::{SqlError, checkpoint, code};

use super::{Figure, Point};
use crate::float::{format_f64, parse_f64};
use crate::input::invalid_syntax;
use crate::{PgType, TextStyle};

impl Figure {
    pub(crate) fn parse(text: &str, ty: PgType) -> Result<Figure, SqlError> {
        let (wrong, whole) = (|| invalid_syntax(ty.typname(), text), text.trim_ascii());
        let brackets: &[[char; 2]] = match ty {
            PgType::Lseg | PgType::Path => &[['[', ']']],
            PgType::Line => &[['[', ']'], ['{', '}']],
            PgType::Circle => &[['<', '>']],
            _ => &[],
        };
        let enclosed = |[open, close]: &[char; 2]| whole.strip_prefix(*open)?.strip_suffix(*close);
        // A first parenthesis is that of the first pair, unless a second follows it or none does at all.
        let is_outer =
            |inner: &&str| (ty != PgType::Point && inner.trim_ascii().starts_with('(')) || !inner.contains(['(', ')']);
        let inner = brackets.iter().find_map(enclosed).or_else(|| enclosed(&['(', ')']).filter(is_outer));
        let mut numbers = Vec::new();
        for digits in unpaired(inner.unwrap_or(whole)).ok_or_else(wrong)? {
            let number = parse_f64(digits);
            numbers.push(
                number
                    .map_err(|error| if error.code == code::INVALID_TEXT_REPRESENTATION { wrong() } else { error })?,
            );
        }
        if ty != PgType::Line || whole.starts_with('{') {
            return Figure::of_numbers(&numbers, ty, !whole.starts_with('[')).ok_or_else(wrong);
        }
        match Figure::of_numbers(&numbers, PgType::Lseg, false) {
            Some(Figure::Segment([one, other])) if !one.is_near(other) => Ok(Figure::Line(one.line(one.slope(other)))),
            _ => Err(wrong()),
        }
    }

    pub(crate) fn to_text(&self, style: TextStyle) -> String {
        let number = |value: f64| format_f64(value, style.float_digits_less);
        let pairs = self.points().iter().map(|Point { x, y }| format!("({},{})", number(*x), number(*y)));
        let pairs = pairs.collect::<Vec<_>>().join(",");
        match self {
            Figure::Point(_) | Figure::Box(_) => pairs,
            Figure::Segment(_) | Figure::Path(_, false) => format!("[{pairs}]"),
            Figure::Path(..) | Figure::Polygon(_) => format!("({pairs})"),
            Figure::Circle(_, radius) => format!("<{pairs},{}>", number(*radius)),
            Figure::Line(coefficients) => format!("{{{}}}", coefficients.map(number).join(",")),
        }
    }
}

/// What stands between the commas, without the parentheses around pairs; none if one of these lacks its other half.
fn unpaired(list: &str) -> Option<Vec<&str>> {
    let mut parts = Vec::new();
    for part in checkpoint::each(list.split(',')) {
        let is_between = |at: &usize| part[..*at].contains(')');
        let (one, next) = part.split_at(part.find('(').filter(is_between).unwrap_or(part.len()));
        parts.extend([one.trim_ascii()].into_iter().chain((!next.is_empty()).then_some(next.trim_ascii())));
    }
    for pair in parts.chunks_exact_mut(2) {
        if let Some(first) = pair[0].strip_prefix('(') {
            (pair[0], pair[1]) = (first, pair[1].strip_suffix(')')?);
        }
    }
    Some(parts)
}
