//! Figures in the plane: point, lseg, line, box, path, polygon, circle.
//!
//! As in PostgreSQL, coordinates are doubles, and most tests take two of them for equal if they differ by [`EPSILON`] at most.
//!
//! Invariant: `figure_is_normal` (a box has its upper right corner first; a path or a polygon has a point at least; no radius is
//! negative; a line has a direction).
//!
//! Source: PostgreSQL 15 manual, 8.8 (geometric types).

mod text;

use sql_error::{SqlError, checkpoint, code};

use crate::PgType;
use crate::input::{fixed, insufficient, invalid, take_word};

/// By how much two numbers may differ that count as equal.
pub const EPSILON: f64 = 1e-6;

/// The corners of the polygon that a circle is cast to.
const CORNERS_OF_CIRCLE: i32 = 12;

/// A place in the plane.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Point {
    /// To the right.
    pub x: f64,
    /// Upwards.
    pub y: f64,
}

/// A value of a geometric type.
#[derive(Clone, Debug, PartialEq)]
pub enum Figure {
    /// point.
    Point(Point),
    /// lseg: its ends.
    Segment([Point; 2]),
    /// line: `A`, `B` and `C` of `Ax + By + C = 0`.
    Line([f64; 3]),
    /// box: its upper right corner and its lower left one.
    Box([Point; 2]),
    /// path, and whether it is closed.
    Path(Vec<Point>, bool),
    /// polygon: its corners.
    Polygon(Vec<Point>),
    /// circle: its centre and its radius.
    Circle(Point, f64),
}

/// Whether two numbers count as equal.
pub fn is_near(one: f64, other: f64) -> bool {
    one == other || (one - other).abs() <= EPSILON
}

impl Point {
    /// How far another is.
    pub fn distance(self, other: Point) -> f64 {
        (self.x - other.x).hypot(self.y - other.y)
    }

    /// Whether another counts as the same. NaN equals only itself.
    pub fn is_near(self, other: Point) -> bool {
        [(self.x, other.x), (self.y, other.y)]
            .iter()
            .all(|(own, its)| is_near(*own, *its) || (own.is_nan() && its.is_nan()))
    }

    /// That of the line to another: infinite if that is above or below.
    pub fn slope(self, other: Point) -> f64 {
        match (is_near(self.x, other.x), is_near(self.y, other.y)) {
            (true, _) => f64::INFINITY,
            (_, true) => 0.0,
            _ => (self.y - other.y) / (self.x - other.x),
        }
    }

    /// The coefficients of the line through it that has this slope.
    pub fn line(self, slope: f64) -> [f64; 3] {
        if slope.is_infinite() {
            [-1.0, 0.0, self.x]
        } else if slope == 0.0 {
            [0.0, -1.0, self.y]
        } else {
            // Adding zero makes a negative zero plain.
            [slope, -1.0, self.y - slope * self.x + 0.0]
        }
    }
}

impl Figure {
    /// The least box around some points; NaN counts as the greatest number. REQUIRES: there is one at least.
    pub fn box_around(points: &[Point]) -> Figure {
        let higher = |one: f64, other: f64| if one.is_nan() || other.is_nan() { f64::NAN } else { one.max(other) };
        Figure::Box(points.iter().fold([points[0]; 2], |[high, low], Point { x, y }| {
            [Point { x: higher(high.x, *x), y: higher(high.y, *y) }, Point { x: low.x.min(*x), y: low.y.min(*y) }]
        }))
    }

    /// Its type.
    pub fn ty(&self) -> PgType {
        match self {
            Figure::Point(_) => PgType::Point,
            Figure::Segment(_) => PgType::Lseg,
            Figure::Line(_) => PgType::Line,
            Figure::Box(_) => PgType::Box,
            Figure::Path(..) => PgType::Path,
            Figure::Polygon(_) => PgType::Polygon,
            Figure::Circle(..) => PgType::Circle,
        }
    }

    /// The points that it is given by: a circle's centre, none of a line.
    pub fn points(&self) -> &[Point] {
        match self {
            Figure::Point(point) | Figure::Circle(point, _) => std::slice::from_ref(point),
            Figure::Segment(points) | Figure::Box(points) => points,
            Figure::Path(points, _) | Figure::Polygon(points) => points,
            Figure::Line(_) => &[],
        }
    }

    /// The mean of those.
    pub fn center(&self) -> Point {
        let mean = |of: fn(&Point) -> f64| self.points().iter().map(of).sum::<f64>() / self.points().len() as f64;
        Point { x: mean(|point| point.x), y: mean(|point| point.y) }
    }

    /// The same, but all four corners of a box, clockwise from the lower left one.
    pub fn corners(&self) -> Vec<Point> {
        match *self {
            Figure::Box([high, low]) => vec![low, Point { y: high.y, ..low }, high, Point { y: low.y, ..high }],
            _ => self.points().to_vec(),
        }
    }

    /// The polygon of so many corners on a circle.
    ///
    /// # Errors
    /// 0A000 for a radius of zero, 22023 for fewer than two corners, 54000 for too many.
    pub fn polygon_on(center: Point, radius: f64, corners: i32) -> Result<Figure, SqlError> {
        const CORNERS_MAX: i32 = 1 << 20;
        let refusal = match corners {
            _ if is_near(radius, 0.0) => {
                (code::FEATURE_NOT_SUPPORTED, "cannot convert circle with radius zero to polygon")
            }
            ..2 => (code::INVALID_PARAMETER_VALUE, "must request at least 2 points"),
            CORNERS_MAX.. => (code::PROGRAM_LIMIT_EXCEEDED, "too many points requested"),
            _ => {
                checkpoint::allocate(corners as usize * size_of::<Point>());
                let angles = (0..corners).map(|at| std::f64::consts::TAU / f64::from(corners) * f64::from(at));
                let corner =
                    |angle: f64| Point { x: center.x - radius * angle.cos(), y: center.y + radius * angle.sin() };
                return Ok(Figure::Polygon(angles.map(corner).collect()));
            }
        };
        Err(SqlError::new(refusal.0, refusal.1))
    }

    /// As a figure of another type. REQUIRES: there is such a cast.
    pub(crate) fn cast(&self, to: PgType) -> Result<Figure, SqlError> {
        let (center, points) = (self.center(), self.points());
        Ok(match (self, to) {
            _ if self.ty() == to => self.clone(),
            (_, PgType::Point) => Figure::Point(center),
            (Figure::Box(corners), PgType::Lseg) => Figure::Segment(*corners),
            (Figure::Box([high, _]), PgType::Circle) => Figure::Circle(center, center.distance(*high)),
            (_, PgType::Circle) => {
                let distances: f64 = points.iter().map(|point| point.distance(center)).sum();
                Figure::Circle(center, distances / points.len() as f64)
            }
            (Figure::Circle(_, radius), PgType::Box) => {
                let half = radius / std::f64::consts::SQRT_2;
                Figure::Box([half, -half].map(|by| Point { x: center.x + by, y: center.y + by }))
            }
            (_, PgType::Box) => Figure::box_around(points),
            (_, PgType::Path) => Figure::Path(points.to_vec(), true),
            (Figure::Circle(_, radius), _) => Figure::polygon_on(center, *radius, CORNERS_OF_CIRCLE)?,
            (Figure::Path(_, false), _) => {
                return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "open path cannot be converted to polygon"));
            }
            _ => Figure::Polygon(self.corners()),
        })
    }

    /// The binary form, on the wire and on disk: its numbers; before them, of a path whether it is closed, and of a path or a polygon how
    /// many points it has.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        checkpoint::allocate(size_of_val(self.points()));
        let count = (self.points().len() as i32).to_be_bytes();
        let (head, last) = match self {
            Figure::Path(_, is_closed) => ([&[u8::from(*is_closed)][..], &count].concat(), &[][..]),
            Figure::Polygon(_) => (count.into(), &[][..]),
            Figure::Circle(_, radius) => (Vec::new(), std::slice::from_ref(radius)),
            Figure::Line(coefficients) => (Vec::new(), &coefficients[..]),
            _ => (Vec::new(), &[][..]),
        };
        let numbers = self.points().iter().flat_map(|point| [point.x, point.y]).chain(last.iter().copied());
        head.into_iter().chain(numbers.flat_map(f64::to_be_bytes)).collect()
    }

    pub(crate) fn from_bytes(mut bytes: &[u8], ty: PgType) -> Result<Figure, SqlError> {
        let is_closed = ty == PgType::Path && *bytes.split_off_first().ok_or_else(insufficient)? != 0;
        let count = matches!(ty, PgType::Path | PgType::Polygon).then(|| take_word(&mut bytes)).transpose()?;
        let numbers =
            bytes.chunks(8).map(|number| fixed(number).map(f64::from_be_bytes)).collect::<Result<Vec<_>, _>>()?;
        let figure = Figure::of_numbers(&numbers, ty, is_closed);
        let figure = figure.filter(|figure| count.is_none_or(|count| count as usize == figure.points().len()));
        figure.ok_or_else(|| invalid(format!("invalid external \"{ty}\" value")))
    }

    /// None if that would break `figure_is_normal`.
    fn of_numbers(numbers: &[f64], ty: PgType, is_closed: bool) -> Option<Figure> {
        let points: Vec<Point> = numbers.chunks_exact(2).map(|pair| Point { x: pair[0], y: pair[1] }).collect();
        Some(match (ty, &points[..], numbers) {
            (PgType::Line, _, &[a, b, c]) if !is_near(a, 0.0) || !is_near(b, 0.0) => Figure::Line([a, b, c]),
            (PgType::Circle, &[center], &[_, _, radius]) if radius >= 0.0 || radius.is_nan() => {
                Figure::Circle(center, radius)
            }
            _ if numbers.len() != 2 * points.len() => return None,
            (PgType::Point, &[point], _) => Figure::Point(point),
            (PgType::Lseg, &[one, other], _) => Figure::Segment([one, other]),
            (PgType::Box, [_, _], _) => Figure::box_around(&points),
            (PgType::Path, [_, ..], _) => Figure::Path(points, is_closed),
            (PgType::Polygon, [_, ..], _) => Figure::Polygon(points),
            _ => return None,
        })
    }
}
