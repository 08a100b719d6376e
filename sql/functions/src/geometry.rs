//! Functions and operators of the geometric types. What they compute is in [`relations`].
//!
//! Source: PostgreSQL 15 manual, 9.11 (geometric functions and operators).

mod relations;

use PgType::{Bool, Box, Circle, Float8, Int4, Line, Lseg, Path, Polygon};
use sql_error::{SqlError, code};
use sql_types::geometry::{EPSILON, Figure, Point, is_near};
use sql_types::{CastContext, Datum, PgType, Special, cast, cast_context};

use super::registry::{Body, Call, Registry};
use super::specials::division_by_zero;
use relations::{
    area, bounds, closest, closest_to_straight, contains, crossing, distance, intersects, is_same, length, slope,
};

type Result<T = Datum> = std::result::Result<T, SqlError>;

const POINT: PgType = PgType::Point;
const ALL: [PgType; 7] = [POINT, Lseg, Line, Box, Path, Polygon, Circle];

pub(super) fn register(r: &mut Registry) {
    constructors(r);
    measures(r);
    transformations(r);
    comparisons(r);
    positions(r);
    meetings(r);
    directions(r);
}

fn figure(datum: &Datum) -> Result<&Figure> {
    match datum.as_special() {
        Some(Special::Figure(figure)) => Ok(figure),
        _ => Err(SqlError::internal("a figure is expected")),
    }
}

/// The first point of a figure that is no line.
fn point(datum: &Datum) -> Result<Point> {
    figure(datum).map(|figure| figure.points()[0])
}

fn float(datum: &Datum) -> f64 {
    if let Datum::Float8(value) = datum { *value } else { f64::NAN }
}

fn give(figure: Figure) -> Result {
    Ok(Special::Figure(figure).into())
}

fn measure(a: &[Datum], of: fn(&Figure) -> f64) -> Result {
    Ok(Datum::Float8(of(figure(&a[0])?)))
}

fn test(a: &[Datum], holds: fn(&Figure, &Figure) -> bool) -> Result {
    Ok(Datum::Bool(holds(figure(&a[0])?, figure(&a[1])?)))
}

/// The first argument as a figure of the result's type.
fn converted(call: &Call<'_>, a: &[Datum]) -> Result {
    cast(a[0].clone(), call.types[0], call.result, -1, CastContext::Explicit, call.settings())
}

fn constructors(r: &mut Registry) {
    for (from, to) in ALL.into_iter().flat_map(|from| ALL.map(|to| (from, to))) {
        if cast_context(from, to).is_some() {
            r.strict(to.typname(), &[from], to, converted);
        }
    }
    r.strict("point", &[Float8; 2], POINT, |_, a| give(Figure::Point(Point { x: float(&a[0]), y: float(&a[1]) })));
    r.strict("lseg", &[POINT; 2], Lseg, |_, a| give(Figure::Segment([point(&a[0])?, point(&a[1])?])));
    r.strict("line", &[POINT; 2], Line, |_, a| match (point(&a[0])?, point(&a[1])?) {
        (one, other) if one.is_near(other) => {
            Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "invalid line specification: must be two distinct points"))
        }
        (one, other) => give(Figure::Line(one.line(one.slope(other)))),
    });
    for (name, ty) in [("box", POINT), ("bound_box", Box)] {
        r.strict(name, &[ty; 2], Box, |_, a| {
            give(Figure::box_around(&[figure(&a[0])?.points(), figure(&a[1])?.points()].concat()))
        });
    }
    r.strict("circle", &[POINT, Float8], Circle, |_, a| match float(&a[1]) {
        ..0.0 => Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "the radius of a circle cannot be negative")),
        radius => give(Figure::Circle(point(&a[0])?, radius)),
    });
    r.strict("polygon", &[Int4, Circle], Polygon, |_, a| {
        give(Figure::polygon_on(point(&a[1])?, relations::radius(figure(&a[1])?), a[0].as_i64().unwrap_or(0) as i32)?)
    });
    r.strict("diagonal", &[Box], Lseg, converted);
    r.strict("pclose", &[Path], Path, |_, a| give(Figure::Path(figure(&a[0])?.corners(), true)));
    r.strict("popen", &[Path], Path, |_, a| give(Figure::Path(figure(&a[0])?.corners(), false)));
}

fn measures(r: &mut Registry) {
    for (name, ty) in [("box_center", Box), ("circle_center", Circle), ("lseg_center", Lseg), ("poly_center", Polygon)]
    {
        r.strict(name, &[ty], POINT, converted);
    }
    for (name, types) in [("center", &[Box, Circle][..]), ("@@", &[Box, Circle, Lseg, Polygon])] {
        types.iter().for_each(|ty| _ = r.strict(name, &[*ty], POINT, converted));
    }
    for ty in [Box, Circle, Path] {
        r.strict("area", &[ty], Float8, |_, a| match figure(&a[0])? {
            Figure::Path(_, false) => Ok(Datum::Null),
            closed => Ok(Datum::Float8(area(closed))),
        });
    }
    for (name, ty) in [("length", Lseg), ("length", Path), ("@-@", Lseg), ("@-@", Path)] {
        r.strict(name, &[ty], Float8, |_, a| measure(a, length));
    }
    for (name, ty) in [("npoints", Path), ("npoints", Polygon), ("#", Path), ("#", Polygon)] {
        r.strict(name, &[ty], Int4, |_, a| Ok(Datum::Int4(figure(&a[0])?.points().len() as i32)));
    }
    r.strict("radius", &[Circle], Float8, |_, a| measure(a, relations::radius));
    r.strict("diameter", &[Circle], Float8, |_, a| measure(a, |circle| 2.0 * relations::radius(circle)));
    r.strict("width", &[Box], Float8, |_, a| measure(a, |of| bounds(of)[0].x - bounds(of)[1].x));
    r.strict("height", &[Box], Float8, |_, a| measure(a, |of| bounds(of)[0].y - bounds(of)[1].y));
    r.strict("slope", &[POINT; 2], Float8, |_, a| Ok(Datum::Float8(point(&a[0])?.slope(point(&a[1])?))));
    r.strict("isclosed", &[Path], Bool, |_, a| Ok(Datum::Bool(matches!(figure(&a[0])?, Figure::Path(_, true)))));
    r.strict("isopen", &[Path], Bool, |_, a| Ok(Datum::Bool(matches!(figure(&a[0])?, Figure::Path(_, false)))));
    for (ty, part) in [(POINT, Float8), (Lseg, POINT)] {
        r.strict("figure[]=", &[ty, part, Int4], ty, with_part).called_on_null();
    }
    // What subscripts stand for, which count from zero.
    for (ty, part) in [(POINT, Float8), (Line, Float8), (Lseg, POINT), (Box, POINT)] {
        r.strict("figure[]", &[ty, Int4], part, |_, a| {
            let parts = match figure(&a[0])? {
                Figure::Point(point) => vec![Datum::Float8(point.x), Datum::Float8(point.y)],
                Figure::Line(coefficients) => coefficients.map(Datum::Float8).into(),
                other => other.points().iter().map(|point| give(Figure::Point(*point))).collect::<Result<_>>()?,
            };
            Ok(a[1].as_i64().and_then(|at| parts.get(usize::try_from(at).ok()?).cloned()).unwrap_or_default())
        });
    }
}

/// A point or a segment after an assignment to a subscript. A NULL figure or part changes nothing.
fn with_part(_: &Call<'_>, a: &[Datum]) -> Result {
    let Some(at) = a[2].as_i64() else {
        return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "array subscript in assignment must not be null"));
    };
    if a[0].is_null() || a[1].is_null() {
        return Ok(a[0].clone());
    }

    give(match (figure(&a[0])?, at) {
        (Figure::Point(before), 0) => Figure::Point(Point { x: float(&a[1]), ..*before }),
        (Figure::Point(before), 1) => Figure::Point(Point { y: float(&a[1]), ..*before }),
        (Figure::Segment([_, end]), 0) => Figure::Segment([point(&a[1])?, *end]),
        (Figure::Segment([start, _]), 1) => Figure::Segment([*start, point(&a[1])?]),
        _ => return Err(SqlError::new(code::ARRAY_SUBSCRIPT_ERROR, "array subscript out of range")),
    })
}

/// Points are complex numbers to these: multiplying turns and scales around the origin.
fn transformations(r: &mut Registry) {
    fn overflow() -> SqlError {
        SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: overflow")
    }
    fn moved(a: &[Datum], radius_by: f64, change: fn(Point, Point) -> Point) -> Result {
        let (before, by) = (figure(&a[0])?, point(&a[1])?);
        let points: Vec<Point> = before.points().iter().map(|point| change(*point, by)).collect();
        let are_finite = |points: &[Point]| points.iter().all(|point| point.x.is_finite() && point.y.is_finite());
        let radius = if let Figure::Circle(_, radius) = before { *radius } else { 0.0 };
        let radius_overflows = radius.is_finite() && (radius * radius_by).is_infinite();
        if (radius_overflows || (!are_finite(&points) && are_finite(before.points()))) && are_finite(&[by]) {
            return Err(overflow());
        }
        give(match before {
            Figure::Box(_) => Figure::box_around(&points),
            Figure::Path(_, is_closed) => Figure::Path(points, *is_closed),
            Figure::Circle(_, radius) => Figure::Circle(points[0], radius * radius_by),
            _ => Figure::Point(points[0]),
        })
    }
    for ty in [POINT, Box, Path, Circle] {
        r.strict("+", &[ty, POINT], ty, |_, a| moved(a, 1.0, |p, by| Point { x: p.x + by.x, y: p.y + by.y }));
        r.strict("-", &[ty, POINT], ty, |_, a| moved(a, 1.0, |p, by| Point { x: p.x - by.x, y: p.y - by.y }));
        r.strict("*", &[ty, POINT], ty, |_, a| {
            let by = point(&a[1])?;
            moved(a, by.x.hypot(by.y), |p, by| Point { x: p.x * by.x - p.y * by.y, y: p.x * by.y + p.y * by.x })
        });
        r.strict("/", &[ty, POINT], ty, |_, a| match point(&a[1])? {
            Point { x: 0.0, y: 0.0 } => Err(division_by_zero()),
            Point { x, y } if x.is_finite() && y.is_finite() && (x * x + y * y).is_infinite() => Err(overflow()),
            by => moved(a, by.x.hypot(by.y).recip(), |p, by| {
                let square = by.x * by.x + by.y * by.y;
                Point { x: (p.x * by.x + p.y * by.y) / square, y: (p.y * by.x - p.x * by.y) / square }
            }),
        });
    }
    r.strict("+", &[Path; 2], Path, |_, a| match (figure(&a[0])?, figure(&a[1])?) {
        (Figure::Path(first, false), Figure::Path(second, false)) => {
            give(Figure::Path([&first[..], second].concat(), false))
        }
        _ => Ok(Datum::Null),
    });
}

/// Boxes and circles compare by their areas, segments by their lengths, paths by how many points they have.
fn comparisons(r: &mut Registry) {
    fn size(of: &Figure) -> f64 {
        match of {
            Figure::Segment(_) => length(of),
            Figure::Path(points, _) => points.len() as f64,
            _ => area(of),
        }
    }
    for ty in [Box, Circle, Lseg, Path] {
        r.strict("<", &[ty; 2], Bool, |_, a| test(a, |one, other| size(one) + EPSILON < size(other)));
        r.strict("<=", &[ty; 2], Bool, |_, a| test(a, |one, other| size(one) <= size(other) + EPSILON));
        r.strict(">", &[ty; 2], Bool, |_, a| test(a, |one, other| size(one) > size(other) + EPSILON));
        r.strict(">=", &[ty; 2], Bool, |_, a| test(a, |one, other| size(one) + EPSILON >= size(other)));
    }
    for ty in [Box, Circle, Path] {
        r.strict("=", &[ty; 2], Bool, |_, a| test(a, |one, other| is_near(size(one), size(other))));
    }
    r.strict("<>", &[Circle; 2], Bool, |_, a| test(a, |one, other| (size(one) - size(other)).abs() > EPSILON));
    for (name, ty) in [("=", Lseg), ("=", Line), ("~=", POINT), ("~=", Box), ("~=", Polygon), ("~=", Circle)] {
        r.strict(name, &[ty; 2], Bool, |_, a| test(a, is_same));
    }
    for ty in [POINT, Lseg] {
        r.strict("<>", &[ty; 2], Bool, |_, a| test(a, |one, other| !is_same(one, other)));
    }
}

/// Where one figure lies beside another, by the boxes around them. Those of polygons are compared exactly.
fn positions(r: &mut Registry) {
    /// `holds` gets the upper right and lower left corners of both, and the tolerance.
    fn lies(a: &[Datum], holds: fn([Point; 2], [Point; 2], f64) -> bool) -> Result {
        let (one, other) = (figure(&a[0])?, figure(&a[1])?);
        Ok(Datum::Bool(holds(bounds(one), bounds(other), if one.ty() == Polygon { 0.0 } else { EPSILON })))
    }
    let (wholly, extended) = (&[POINT, Box, Polygon, Circle][..], &[Box, Polygon, Circle][..]);
    let (below, above): (Body, Body) = (
        |_, a| lies(a, |[high, _], [_, low], slack| high.y + slack < low.y),
        |_, a| lies(a, |[_, low], [high, _], slack| low.y > high.y + slack),
    );
    let all: [(&str, &[PgType], Body); 12] = [
        ("<<", wholly, |_, a| lies(a, |[high, _], [_, low], slack| high.x + slack < low.x)),
        (">>", wholly, |_, a| lies(a, |[_, low], [high, _], slack| low.x > high.x + slack)),
        ("<<|", wholly, below),
        ("|>>", wholly, above),
        ("<^", &[POINT], below),
        (">^", &[POINT], above),
        ("<^", &[Box], |_, a| lies(a, |[high, _], [_, low], slack| high.y <= low.y + slack)),
        (">^", &[Box], |_, a| lies(a, |[_, low], [high, _], slack| low.y + slack >= high.y)),
        ("&<", extended, |_, a| lies(a, |[one, _], [other, _], slack| one.x <= other.x + slack)),
        ("&>", extended, |_, a| lies(a, |[_, one], [_, other], slack| one.x + slack >= other.x)),
        ("&<|", extended, |_, a| lies(a, |[one, _], [other, _], slack| one.y <= other.y + slack)),
        ("|&>", extended, |_, a| lies(a, |[_, one], [_, other], slack| one.y + slack >= other.y)),
    ];
    for (name, types, body) in all {
        types.iter().for_each(|ty| _ = r.strict(name, &[*ty; 2], Bool, body));
    }
}

fn meetings(r: &mut Registry) {
    let alike = |types: &[PgType]| types.iter().map(|ty| [*ty; 2]).collect::<Vec<_>>();
    for [outer, inner] in
        [Box, Path, Polygon, Circle].map(|ty| [ty, POINT]).into_iter().chain(alike(&[Box, Polygon, Circle]))
    {
        r.strict("@>", &[outer, inner], Bool, |_, a| Ok(Datum::Bool(contains(figure(&a[0])?, figure(&a[1])?)?)));
    }
    let within = [[Lseg, Box], [Lseg, Line], [Box, Box], [Polygon, Polygon], [Circle, Circle]];
    for pair in ALL[1..].iter().map(|ty| [POINT, *ty]).chain(within) {
        r.strict("<@", &pair, Bool, |_, a| Ok(Datum::Bool(contains(figure(&a[1])?, figure(&a[0])?)?)));
    }
    let crossed = [alike(&[Box, Lseg, Line, Path]), vec![[Lseg, Box], [Lseg, Line], [Line, Box]]].concat();
    for (name, pairs) in [("&&", alike(&[Box, Polygon, Circle])), ("?#", crossed)] {
        for pair in pairs {
            r.strict(name, &pair, Bool, |_, a| Ok(Datum::Bool(intersects(figure(&a[0])?, figure(&a[1])?)?)));
        }
    }
    let unlike = ALL[1..].iter().map(|ty| [POINT, *ty]).chain([[Lseg, Box], [Lseg, Line], [Polygon, Circle]]);
    for pair in unlike.flat_map(|[one, other]| [[one, other], [other, one]]).chain(alike(&ALL)) {
        r.strict("<->", &pair, Float8, |_, a| {
            Ok(distance(figure(&a[0])?, figure(&a[1])?)?.map_or(Datum::Null, Datum::Float8))
        });
    }
    for (ty, result) in [(Lseg, POINT), (Line, POINT), (Box, Box)] {
        r.strict("#", &[ty; 2], result, |_, a| crossing(figure(&a[0])?, figure(&a[1])?).map_or(Ok(Datum::Null), give));
    }
    for ty in [Lseg, Line, Box] {
        r.strict("##", &[POINT, ty], POINT, |_, a| {
            closest(point(&a[0])?, figure(&a[1])?).map(Figure::Point).map_or(Ok(Datum::Null), give)
        });
    }
    for pair in [[Lseg, Lseg], [Lseg, Box], [Line, Lseg]] {
        r.strict("##", &pair, POINT, |_, a| {
            closest_to_straight(figure(&a[0])?, figure(&a[1])?)?.map(Figure::Point).map_or(Ok(Datum::Null), give)
        });
    }
}

fn directions(r: &mut Registry) {
    /// Whether a line has this slope, or the two points of anything else are alike in this coordinate.
    fn runs(a: &[Datum], wanted: f64, of: fn(Point) -> f64) -> Result {
        Ok(Datum::Bool(match (figure(&a[0])?, a.get(1)) {
            (line @ Figure::Line(_), _) => slope(line) == wanted,
            (Figure::Point(one), Some(other)) => is_near(of(*one), of(point(other)?)),
            (segment, _) => is_near(of(segment.points()[0]), of(segment.points()[1])),
        }))
    }
    for args in [&[POINT; 2][..], &[Lseg], &[Line]] {
        for (horizontal, vertical) in [("?-", "?|"), ("ishorizontal", "isvertical")] {
            r.strict(horizontal, args, Bool, |_, a| runs(a, 0.0, |point| point.y));
            r.strict(vertical, args, Bool, |_, a| runs(a, f64::INFINITY, |point| point.x));
        }
    }
    for (ty, (parallel, perpendicular)) in
        [Lseg, Line].into_iter().flat_map(|ty| [(ty, ("?||", "?-|")), (ty, ("isparallel", "isperp"))])
    {
        r.strict(parallel, &[ty; 2], Bool, |_, a| test(a, |one, other| is_near(slope(one), slope(other))));
        r.strict(perpendicular, &[ty; 2], Bool, |_, a| {
            test(a, |one, other| is_near(slope(one), relations::across(slope(other))))
        });
    }
}
