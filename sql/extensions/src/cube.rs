//! cube: constructors, predicates and distances of boxes. Where two cubes meet, missing coordinates count as zeros.

use sql_error::SqlError;
use sql_types::Datum;
use sql_types::PgType::{Bool, Cube, Float8, Float8Array, Int4, Int4Array};
use sql_types::special::cube::{DIMENSIONS_MAX, Side, bounds, is_point, of_sides, sides};

use crate::function::{ORDERING, Result, boolean, comparisons, double, function, integer};
use crate::{Call, Extension, ExtensionType, Function};

pub(crate) const EXTENSION: Extension = Extension {
    types: &[ExtensionType { ty: Cube, io_functions: ["cube_in", "cube_out", "cube_recv", "cube_send"] }],
    function_groups: &[
        &comparisons(
            ["cube_eq", "cube_ne", "cube_lt", "cube_le", "cube_gt", "cube_ge", "cube_cmp"],
            ORDERING,
            &[Cube; 2],
        ),
        CONSTRUCTORS,
        PROPERTIES,
        RELATIONS,
    ],
    first_oid: 15_620,
    ..Extension::new("cube", "1.5", "data type for multidimensional cubes")
};

const CONSTRUCTORS: &[Function] = &[
    function("cube", &[Float8], Cube, |_, a| of_sides([side_of(a)])),
    function("cube", &[Float8; 2], Cube, |_, a| of_sides([side_of(a)])),
    function("cube", &[Float8Array], Cube, |_, a| of_corners(&a[0], &a[0])),
    function("cube", &[Float8Array; 2], Cube, |_, a| of_corners(&a[0], &a[1])),
    function("cube", &[Cube, Float8], Cube, add_dimension),
    function("cube", &[Cube, Float8, Float8], Cube, add_dimension),
    function("cube_subset", &[Cube, Int4Array], Cube, subset),
    function("cube_enlarge", &[Cube, Float8, Int4], Cube, enlarge),
    function("cube_union", &[Cube; 2], Cube, |_, a| of_sides(pairs(a).map(|(x, y)| [x[0].min(y[0]), x[1].max(y[1])]))),
    function("cube_inter", &[Cube; 2], Cube, |_, a| of_sides(pairs(a).map(|(x, y)| [x[0].max(y[0]), x[1].min(y[1])]))),
];

const PROPERTIES: &[Function] = &[
    function("cube_dim", &[Cube], Int4, |_, a| Ok(Datum::Int4(sides(&a[0]).len() as i32))).cheap(),
    function("cube_is_point", &[Cube], Bool, |_, a| boolean(is_point(&sides(&a[0])))).cheap(),
    function("cube_size", &[Cube], Float8, |_, a| {
        float(bounds(&a[0]).into_iter().map(|[lower, upper]| upper - lower).reduce(|x, y| x * y).unwrap_or(0.0))
    }),
    function("cube_ll_coord", &[Cube, Int4], Float8, |_, a| {
        float(nth(&bounds(&a[0]), integer(&a[1])).unwrap_or_default()[0])
    }),
    function("cube_ur_coord", &[Cube, Int4], Float8, |_, a| {
        float(nth(&bounds(&a[0]), integer(&a[1])).unwrap_or_default()[1])
    }),
    function("cube_coord", &[Cube, Int4], Float8, written_coordinate).operators(&["->"]),
    function("cube_coord_llur", &[Cube, Int4], Float8, bound).operators(&["~>"]),
];

const RELATIONS: &[Function] = &[
    function("cube_contains", &[Cube; 2], Bool, |_, a| contains(&a[0], &a[1])).operators(&["@>"]),
    function("cube_contained", &[Cube; 2], Bool, |_, a| contains(&a[1], &a[0])).operators(&["<@"]),
    function("cube_overlap", &[Cube; 2], Bool, |_, a| boolean(gaps(a).all(|gap| gap == 0.0))).operators(&["&&"]),
    function("cube_distance", &[Cube; 2], Float8, |_, a| {
        float(gaps(a).fold(0.0_f64, |sum, gap| sum + gap * gap).sqrt())
    })
    .operators(&["<->"]),
    function("distance_taxicab", &[Cube; 2], Float8, |_, a| float(gaps(a).fold(0.0, |sum, gap| sum + gap)))
        .operators(&["<#>"]),
    function("distance_chebyshev", &[Cube; 2], Float8, |_, a| float(gaps(a).fold(0.0, f64::max))).operators(&["<=>"]),
];

fn float(number: f64) -> Result {
    Ok(Datum::Float8(number))
}

/// The side between the first and the last argument.
fn side_of(a: &[Datum]) -> Side {
    [double(&a[0]), double(&a[a.len() - 1])]
}

fn add_dimension(_: &Call<'_>, a: &[Datum]) -> Result {
    of_sides(sides(&a[0]).into_iter().chain([side_of(&a[1..])]))
}

fn of_corners(first: &Datum, second: &Datum) -> Result {
    let [first, second] = [elements(first)?, elements(second)?];
    if first.len() != second.len() {
        return Err(subscript_error("the corners of a cube must have the same length"));
    }
    of_sides(first.iter().zip(second).map(|(x, y)| [double(x), double(y)]))
}

fn subset(_: &Call<'_>, a: &[Datum]) -> Result {
    let all = sides(&a[0]);
    let chosen: Option<Vec<Side>> =
        elements(&a[1])?.iter().take(DIMENSIONS_MAX + 1).map(|at| nth(&all, integer(at))).collect();
    of_sides(chosen.ok_or_else(out_of_bounds)?)
}

fn enlarge(_: &Call<'_>, a: &[Datum]) -> Result {
    let mut all = bounds(&a[0]);
    let radius = double(&a[1]);
    if radius > 0.0 {
        all.resize(all.len().max(integer(&a[2]).clamp(0, DIMENSIONS_MAX as i64) as usize), [0.0; 2]);
    }

    let moved = all.into_iter().map(|[lower, upper]| [lower - radius, upper + radius]);
    of_sides(moved.map(|[lower, upper]| if lower > upper { [lower.midpoint(upper); 2] } else { [lower, upper] }))
}

/// Counts through the first corner, then through the second.
fn written_coordinate(_: &Call<'_>, a: &[Datum]) -> Result {
    let all = sides(&a[0]);
    let coordinates = Vec::from_iter((0..2_usize).flat_map(|corner| all.iter().map(move |side| side[corner])));
    float(nth(&coordinates, integer(&a[1])).ok_or_else(out_of_bounds)?)
}

/// Counts through the lower and upper bound of each dimension. A negative position negates the result.
fn bound(_: &Call<'_>, a: &[Datum]) -> Result {
    match integer(&a[1]) {
        0 => Err(out_of_bounds()),
        at => float(nth(bounds(&a[0]).as_flattened(), at.abs()).unwrap_or(0.0) * at.signum() as f64),
    }
}

/// Dimensions that only the outer cube has are ignored, as in PostgreSQL.
fn contains(outer: &Datum, inner: &Datum) -> Result {
    boolean(!padded(bounds(outer)).zip(bounds(inner)).any(|(outer, inner)| outer[0] > inner[0] || outer[1] < inner[1]))
}

/// The distance between two cubes in each dimension.
fn gaps(a: &[Datum]) -> impl Iterator<Item = f64> {
    pairs(a).map(|(x, y)| (x[0] - y[1]).max(y[0] - x[1]).max(0.0).abs())
}

fn pairs(a: &[Datum]) -> impl Iterator<Item = (Side, Side)> {
    let [left, right] = [bounds(&a[0]), bounds(&a[1])];
    let dimensions = left.len().max(right.len());
    padded(left).zip(padded(right)).take(dimensions)
}

fn padded(sides: Vec<Side>) -> impl Iterator<Item = Side> {
    sides.into_iter().chain(std::iter::repeat([0.0; 2]))
}

/// Counts from 1.
fn nth<T: Copy>(items: &[T], position: i64) -> Option<T> {
    items.get(usize::try_from(position - 1).ok()?).copied()
}

fn elements(array: &Datum) -> Result<&[Datum]> {
    let has_null = array.elements().iter().any(Datum::is_null);
    if has_null { Err(subscript_error("array must not contain nulls")) } else { Ok(array.elements()) }
}

fn out_of_bounds() -> SqlError {
    subscript_error("cube index is out of bounds")
}

fn subscript_error(message: &str) -> SqlError {
    SqlError::new("2202E", message)
}
