//! How large figures are, whether they meet, and how far they are from each other.
//!
//! All but lines and circles are handled by their edges. What compares each edge with each of another figure can be cancelled.

use sql_context::interrupt;
use sql_error::{SqlError, checkpoint};
use sql_types::geometry::{EPSILON, Figure, Point, is_near};

type Result<T> = std::result::Result<T, SqlError>;
type Edge = [Point; 2];

fn is_at_most(one: f64, other: f64) -> bool {
    one <= other + EPSILON
}

/// Zero of all but a circle.
pub fn radius(of: &Figure) -> f64 {
    if let Figure::Circle(_, radius) = of { *radius } else { 0.0 }
}

/// The upper right and the lower left corner of the box around a figure that is no line.
pub fn bounds(of: &Figure) -> [Point; 2] {
    let (around, by) = (Figure::box_around(of.points()), radius(of));
    [(around.points()[0], by), (around.points()[1], -by)]
        .map(|(corner, by)| Point { x: corner.x + by, y: corner.y + by })
}

/// Of a closed figure, the one from its last corner to its first comes first.
fn edges(of: &Figure) -> Vec<Edge> {
    checkpoint::allocate(3 * size_of_val(of.points()));
    let corners = of.corners();
    let is_closed = matches!(of, Figure::Box(_) | Figure::Polygon(_) | Figure::Path(_, true));
    let closing = corners.last().filter(|_| is_closed).map(|last| [*last, corners[0]]);
    closing.into_iter().chain(corners.windows(2).map(|pair| [pair[0], pair[1]])).collect()
}

pub fn length(of: &Figure) -> f64 {
    edges(of).iter().fold(0.0, |sum, [from, to]| sum + from.distance(*to))
}

pub fn area(of: &Figure) -> f64 {
    match of {
        Figure::Box([high, low]) => (high.x - low.x) * (high.y - low.y),
        Figure::Circle(_, radius) => radius * radius * std::f64::consts::PI,
        _ => edges(of).iter().map(|[from, to]| from.x * to.y - from.y * to.x).sum::<f64>().abs() / 2.0,
    }
}

/// Of a line or a segment.
pub fn slope(of: &Figure) -> f64 {
    match *of {
        Figure::Line([a, _, _]) if is_near(a, 0.0) => 0.0,
        Figure::Line([_, b, _]) if is_near(b, 0.0) => f64::INFINITY,
        Figure::Line([a, b, _]) => a / -b,
        _ => of.points()[0].slope(of.points()[1]),
    }
}

/// The slope at a right angle to one.
pub fn across(slope: f64) -> f64 {
    if slope == 0.0 { f64::INFINITY } else { -slope.recip() }
}

/// Of two figures of one type. A polygon may begin at any corner and go either way; the coefficients of a line may be multiples.
pub fn is_same(one: &Figure, other: &Figure) -> bool {
    let (ours, theirs) = (one.points(), other.points());
    let begins_at = |start: usize, step: usize| {
        checkpoint::each(ours.iter())
            .enumerate()
            .all(|(at, point)| point.is_near(theirs[(start + at * step) % theirs.len()]))
    };
    match (one, other) {
        (Figure::Line(ours), Figure::Line(theirs)) => {
            let ratio = (0..3).find(|at| !is_near(theirs[*at], 0.0)).map_or(1.0, |at| ours[at] / theirs[at]);
            (0..3).all(|at| is_near(ours[at], ratio * theirs[at])) || ours.map(f64::to_bits) == theirs.map(f64::to_bits)
        }
        _ if ours.len() != theirs.len() => false,
        (Figure::Polygon(_), _) => (0..ours.len()).any(|start| begins_at(start, 1) || begins_at(start, ours.len() - 1)),
        _ => {
            begins_at(0, 1) && (is_near(radius(one), radius(other)) || (radius(one).is_nan() && radius(other).is_nan()))
        }
    }
}

fn line_along([from, to]: Edge) -> [f64; 3] {
    from.line(from.slope(to))
}

/// None where they are parallel.
fn crossing_of_lines(one: [f64; 3], other: [f64; 3]) -> Option<Point> {
    checkpoint::step();
    let ([a, b, c], [d, e, f]) = if is_near(one[1], 0.0) { (other, one) } else { (one, other) };
    if is_near(b, 0.0) || is_near(d, a * (e / b)) {
        return None;
    }
    let x = (b * f - e * c) / (a * e - d * b);
    // Adding zero makes a negative zero plain.
    Some(Point { x: x + 0.0, y: -(a * x + c) / b + 0.0 })
}

fn is_on([from, to]: Edge, point: Point) -> bool {
    is_near(point.distance(from) + point.distance(to), from.distance(to))
}

/// An end of the edge, if it is that near.
fn crossing_of_edge(edge: Edge, line: [f64; 3]) -> Option<Point> {
    let point = crossing_of_lines(line_along(edge), line).filter(|point| is_on(edge, *point))?;
    Some(edge.into_iter().find(|end| end.is_near(point)).unwrap_or(point))
}

fn crossing_of_edges(one: Edge, other: Edge) -> Option<Point> {
    crossing_of_edge(one, line_along(other)).filter(|point| is_on(other, *point))
}

/// What two lines, two segments or two boxes have in common.
pub fn crossing(one: &Figure, other: &Figure) -> Option<Figure> {
    match (one, other) {
        (Figure::Line(one), Figure::Line(other)) => crossing_of_lines(*one, *other).map(Figure::Point),
        (Figure::Segment(one), Figure::Segment(other)) => crossing_of_edges(*one, *other).map(Figure::Point),
        _ => do_bounds_overlap(one, other).then(|| {
            let ([high, low], [its_high, its_low]) = (bounds(one), bounds(other));
            Figure::Box([
                Point { x: high.x.min(its_high.x), y: high.y.min(its_high.y) },
                Point { x: low.x.max(its_low.x), y: low.y.max(its_low.y) },
            ])
        }),
    }
}

fn do_bounds_overlap(one: &Figure, other: &Figure) -> bool {
    let reaches = |[high, _]: Edge, [_, low]: Edge| is_at_most(low.x, high.x) && is_at_most(low.y, high.y);
    reaches(bounds(one), bounds(other)) && reaches(bounds(other), bounds(one))
}

/// Whether a point is on a figure, or within it if that is closed.
fn covers(figure: &Figure, point: Point) -> bool {
    match *figure {
        Figure::Line([a, b, c]) => is_near(a * point.x + b * point.y + c, 0.0),
        Figure::Box([high, low]) => (low.x..=high.x).contains(&point.x) && (low.y..=high.y).contains(&point.y),
        Figure::Circle(center, radius) => center.distance(point) <= radius,
        Figure::Polygon(_) | Figure::Path(_, true) if has_nan(point) => covers_nan(figure, point),
        Figure::Polygon(_) | Figure::Path(_, true) => {
            let edges = edges(figure);
            let side = |[from, to]: &Edge| (to.x - from.x) * (point.y - from.y) - (point.x - from.x) * (to.y - from.y);
            let turn = |edge @ [from, to]: &Edge| match (from.y <= point.y, to.y <= point.y) {
                (true, false) if side(edge) > 0.0 => 1,
                (false, true) if side(edge) < 0.0 => -1,
                _ => 0,
            };
            edges.iter().any(|edge| is_near(side(edge), 0.0) && is_on(*edge, point))
                || edges.iter().map(turn).sum::<i64>() != 0
        }
        _ => edges(figure).into_iter().any(|edge| is_on(edge, point)),
    }
}

fn has_nan(point: Point) -> bool {
    point.x.is_nan() || point.y.is_nan()
}

/// PostgreSQL's results for a point with a NaN coordinate. Without a height, it is inside unless the whole outline is to its left.
/// With one, it is inside if an edge lies at that height, or unequal numbers of edges end there from above and from below.
fn covers_nan(outline: &Figure, point: Point) -> bool {
    if point.y.is_nan() {
        return !outline.points().iter().all(|corner| corner.x + EPSILON < point.x);
    }

    let ending = edges(outline).into_iter().filter(|[_, to]| is_near(to.y, point.y));
    let drops = Vec::from_iter(ending.map(|[from, _]| from.y - point.y));
    drops.iter().any(|drop| is_near(*drop, 0.0)) || 2 * drops.iter().filter(|drop| **drop > 0.0).count() != drops.len()
}

pub fn contains(outer: &Figure, inner: &Figure) -> Result<bool> {
    Ok(match (outer, inner) {
        (Figure::Circle(center, radius), Figure::Circle(its_center, its_radius)) => {
            is_at_most(center.distance(*its_center), radius - its_radius)
        }
        (Figure::Box([high, low]), Figure::Box([its_high, its_low])) => [(its_high, high), (low, its_low)]
            .iter()
            .all(|(less, more)| is_at_most(less.x, more.x) && is_at_most(less.y, more.y)),
        // Where the outline crosses it, an edge falls into pieces, each of which is within or without.
        (Figure::Polygon(_), Figure::Polygon(_)) => {
            let outline = edges(outer);
            for edge @ [from, _] in edges(inner) {
                let mut cuts: Vec<Point> =
                    outline.iter().filter_map(|other| crossing_of_edges(edge, *other)).chain(edge).collect();
                cuts.sort_by(|one, other| one.distance(from).total_cmp(&other.distance(from)));
                for point in cuts.windows(2).map(|ends| Figure::Segment([ends[0], ends[1]]).center()).chain([from]) {
                    if interrupt::check().map(|()| has_nan(point) || !covers(outer, point))? {
                        return Ok(false);
                    }
                }
            }
            true
        }
        _ => inner.points().iter().all(|point| covers(outer, *point)),
    })
}

pub fn intersects(one: &Figure, other: &Figure) -> Result<bool> {
    let holds_corner = |outer: &Figure, inner: &Figure| {
        matches!(outer, Figure::Box(_) | Figure::Polygon(_)) && covers(outer, inner.points()[0])
    };
    Ok(match (one, other) {
        (Figure::Box(_), Figure::Box(_)) => do_bounds_overlap(one, other),
        (Figure::Circle(center, radius), Figure::Circle(its_center, its_radius)) => {
            is_at_most(center.distance(*its_center), radius + its_radius)
        }
        (Figure::Line(one), Figure::Line(other)) => crossing_of_lines(*one, *other).is_some(),
        (Figure::Line(line), figure) | (figure, Figure::Line(line)) => {
            edges(figure).into_iter().any(|edge| crossing_of_edge(edge, *line).is_some())
        }
        _ if !do_bounds_overlap(one, other) => false,
        _ => {
            let theirs = edges(other);
            for edge in edges(one) {
                if interrupt::check().map(|()| theirs.iter().any(|its| crossing_of_edges(edge, *its).is_some()))? {
                    return Ok(true);
                }
            }
            holds_corner(one, other) || holds_corner(other, one)
        }
    })
}

/// The point of a figure that is closest to another; none where a coordinate is not a number. A path is only its edges.
pub fn closest(to: Point, on: &Figure) -> Option<Point> {
    let foot = |line: [f64; 3]| crossing_of_lines(to.line(across(slope(&Figure::Line(line)))), line);
    let on_edge = |edge: Edge| {
        let ends = if to.distance(edge[0]) < to.distance(edge[1]) { edge[0] } else { edge[1] };
        crossing_of_edge(edge, to.line(across(edge[0].slope(edge[1])))).unwrap_or(ends)
    };
    let found = match on {
        Figure::Line(line) => foot(*line),
        Figure::Point(point) | Figure::Circle(point, _) => Some(*point),
        Figure::Box(_) | Figure::Polygon(_) if covers(on, to) => Some(to),
        _ => edges(on).into_iter().map(on_edge).min_by(|one, other| to.distance(*one).total_cmp(&to.distance(*other))),
    };
    found.filter(|point| !to.distance(*point).is_nan())
}

/// The point of a segment or a box that is closest to a line or a segment. None if they are parallel.
pub fn closest_to_straight(to: &Figure, on: &Figure) -> Result<Option<Point>> {
    let gap = |point: Point, figure: &Figure| closest(point, figure).map_or(f64::NAN, |found| point.distance(found));
    let nearest = |candidates: Vec<Point>| {
        let measured = candidates.into_iter().map(|point| (gap(point, to), point)).filter(|(gap, _)| !gap.is_nan());
        measured.min_by(|one, other| one.0.total_cmp(&other.0)).map(|(_, point)| point)
    };
    let on_edge = |edge: Edge| match to {
        Figure::Line(line) => crossing_of_edge(edge, *line).map_or_else(|| vec![edge[1], edge[0]], |point| vec![point]),
        _ if let Some(point) = crossing_of_edges(edge, [to.points()[0], to.points()[1]]) => vec![point],
        _ => to.points().iter().filter_map(|end| closest(*end, &Figure::Segment(edge))).chain(edge).collect(),
    };

    Ok(match on {
        Figure::Box(_) if intersects(on, to)? || covers(on, to.points()[1]) => closest(on.center(), to),
        Figure::Segment(_) if slope(to) == slope(on) => None,
        _ => nearest(edges(on).into_iter().flat_map(on_edge).collect()),
    })
}

/// None to a path that has no edge. Between two boxes it is that of their centres.
pub fn distance(one: &Figure, other: &Figure) -> Result<Option<f64>> {
    let from = |point: Point, to: &Figure| closest(point, to).map_or(f64::NAN, |found| point.distance(found));
    Ok(Some(match (one, other) {
        (Figure::Path(points, false), _) | (_, Figure::Path(points, false)) if points.len() == 1 => return Ok(None),
        (Figure::Point(point), polygon @ Figure::Polygon(_)) | (polygon @ Figure::Polygon(_), Figure::Point(point))
            if covers(polygon, *point) =>
        {
            0.0
        }
        (Figure::Box(_), Figure::Box(_)) => one.center().distance(other.center()),
        (Figure::Point(point) | Figure::Circle(point, _), figure)
        | (figure, Figure::Point(point) | Figure::Circle(point, _)) => {
            let between = from(*point, figure) - (radius(one) + radius(other));
            if between < 0.0 { 0.0 } else { between }
        }
        _ if intersects(one, other)? => 0.0,
        (Figure::Line([a, b, c]), Figure::Line([d, e, f])) => {
            let ratio = [(a, d), (b, e)].into_iter().find(|(ours, its)| !is_near(**ours, 0.0) && !is_near(**its, 0.0));
            (c - ratio.map_or(1.0, |(ours, its)| ours / its) * f).abs() / a.hypot(*b)
        }
        _ => {
            let mut least = f64::NAN;
            for (figure, to) in [(one, other), (other, one)] {
                for corner in figure.corners() {
                    least = interrupt::check().map(|()| least.min(from(corner, to)))?;
                }
            }
            least
        }
    }))
}
