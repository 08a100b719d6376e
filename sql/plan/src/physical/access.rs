//! The one chooser of access paths: which index a scan reads, and which part of it.
//!
//! ```text
//!   a = $1 + 1    a IN (…)    a = ANY ($1)    a IN (SELECT …)    a IS NULL      fix a column
//!   a < $1    (a, b) > ($1, $2)    a LIKE 'abc%'    a ~ '^abc'                  bound the next
//!   a @> $1    a && $1    a ? $1    a ?| $1    a ?& $1    a LIKE $1    a % $1   search an inverted index
//!   … OR …                                                                      a path for each side
//! ```
//!
//! A value is any expression that is not volatile and does not use the table. An integer column that is compared as a numeric, and
//! a date that is compared as a timestamp, still use their index: the value is rounded when the scan starts.
//!
//! An expression that an index has counts as a column. A partial index is read only where its predicate follows from the conditions.
//!
//! The path that fixes most is taken, unless statistics say that another reads far less. They may be old, so they overrule nothing narrowly.

mod kind;
mod regions;
mod search;

use shortcuts::Shortcut;
use sql_bind::tree::{Comparison, Expr, Op, Scan, SubqueryKind, Traits};
use sql_catalog::{ColumnStatistics, IndexColumn};
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use super::estimate::{INDEXED_ROWS, rows_of_path};
use super::prefix::required_prefix;
use super::scan::{Access, Bound, Equal, Path, SearchOperator};

/// A path is left for another when it reads so many times as many rows, and so many more.
const OVERRULED_FACTOR: f64 = 3.0;
const OVERRULED_ROWS: f64 = 30.0;

/// Indexed calls of users' functions and the rare terms of inverted indexes have no statistics. One of their values is taken to match at most
/// this fraction of the rows.
const UNKNOWN_VALUE_FRACTION: f64 = 0.005;

/// The most combinations of the values of several lists.
const COMBINATIONS_MAX: usize = 256;

/// IS NOT NULL narrows an index if at least this fraction of the column is NULL.
const SPARSE_FRACTION: f64 = 0.9;

/// A secondary index that leads to so many rows, and to this fraction of its table, is slower than to read all of that.
const WIDE_ROWS: f64 = 1_000.0;
const WIDE_FRACTION: f64 = 0.1;

/// Chooses for a scan under these conditions, and takes those away that hold for all rows which it then finds.
pub(super) fn choose(scan: &Scan, conditions: &mut Vec<Expr>) -> Access {
    if conditions.iter().any(|condition| condition.as_const().is_some()) {
        // Those that are true are gone.
        return Access { paths: Vec::new(), ..Access::default() };
    }
    let all: Vec<&Expr> = conditions.iter().collect();
    let (path, exact) = best_path(scan, &all);
    match union(scan, &all, all.len(), &path) {
        Some(paths) if Shortcut::IndexUnion.is_taken() => Access { paths, ..Access::default() },
        _ => by_path(scan, path, &exact, conditions),
    }
}

/// Paths for all arms of an OR among the first `count` conditions, if they are better than the `single` path.
fn union(scan: &Scan, conditions: &[&Expr], count: usize, single: &Path) -> Option<Vec<Path>> {
    // One path keeps the order of its index.
    let rest = &single.index_in(&scan.table).columns[single.equal.len()..];
    let is_served = |or: &Expr| !single.bounds.is_empty() && bound(scan, rest, or).is_some();

    let of_arm = |or: &Expr, arm: &Expr| {
        let others = conditions.iter().copied().filter(|other| !std::ptr::eq(*other, or));
        let tests = Vec::from_iter(parts_of(arm).iter().chain(others));
        let (path, _) = best_path(scan, &tests);
        let paths = level(|| union(scan, &tests, parts_of(arm).len(), &path)).unwrap_or_else(|| vec![path]);
        paths.iter().all(|path| is_better(scan, path, single)).then_some(paths)
    };
    let ors = conditions[..count]
        .iter()
        .filter(|test| test.op == Op::Or && !single.is_unique(&scan.table) && !is_served(test));
    let unions =
        ors.filter_map(|or| Some(or.args.iter().map(|arm| of_arm(or, arm)).collect::<Option<Vec<_>>>()?.concat()));
    unions.min_by_key(|paths| {
        paths.iter().map(|path| rows_of_path(scan, path).unwrap_or(INDEXED_ROWS)).sum::<f64>() as u64
    })
}

fn parts_of(arm: &Expr) -> &[Expr] {
    if arm.op == Op::And { &arm.args } else { std::slice::from_ref(arm) }
}

/// As [`choose`], for one index that may have a useful order. `None` if it may lack some of the rows.
pub(super) fn along(scan: &Scan, index: Option<usize>, conditions: &mut Vec<Expr>) -> Option<Access> {
    let all = Vec::from_iter(conditions.iter());
    if index
        .map(|at| &scan.table.indexes[at])
        .is_some_and(|index| !index.kind().has_value_keys() || !scan.is_covered(index, &all))
    {
        return None;
    }
    let (path, exact) = path_along(scan, index, &all);
    Some(by_path(scan, path, &exact, conditions))
}

/// The narrowest search that returns rows in approximately ascending order of one of these equal values.
pub(super) fn nearest(scan: &Scan, conditions: &[Expr], values: &[Expr]) -> Option<Access> {
    let all = &Vec::from_iter(conditions);
    let of_index = |place| values.iter().find_map(|value| kind::for_nearest(scan, place, all, value));
    let paths = (0..scan.table.indexes.len()).filter_map(of_index);
    let path = paths.max_by_key(|path| (path.equal.len(), path.index_in(&scan.table).predicate.is_some()))?;
    Some(Access { paths: vec![path], is_ordered: true, ..Access::default() })
}

/// Whether a path fixes and bounds all columns that another does.
pub(super) fn is_as_narrow(scan: &Scan, path: &Path, other: &Path) -> bool {
    let narrowed = |path: &Path| {
        let count = path.equal.len() + usize::from(path.bounds.iter().any(|bound| !matches!(bound, Bound::NotNull)));
        let parts = path.index_in(&scan.table).columns.iter().take(count);
        parts.skip(usize::from(matches!(path.equal[..], [Equal::Region(None), ..]))).map(|part| part.column_id)
    };
    !other.is_search() && narrowed(other).all(|id| narrowed(path).any(|own| own == id))
}

/// Removes the conditions at the `exact` positions, unless the path's rows must be tested again.
fn by_path(scan: &Scan, path: Path, exact: &[usize], conditions: &mut Vec<Expr>) -> Access {
    let is_rechecked =
        exact.is_empty() || is_wide(scan, &path) || path.equal.iter().any(|equal| matches!(equal, Equal::Rows(..)));
    let mut places = 0..;
    let implied = conditions
        .extract_if(.., |_| !is_rechecked && places.next().is_some_and(|place| exact.contains(&place)))
        .collect();
    let key_tests = key_tests(scan, &path, conditions);
    Access { paths: vec![path], is_rechecked, implied, key_tests, ..Access::default() }
}

/// Restates comparisons of a looked-up column for the outer column: `a = outer.a AND a > 5` needs `outer.a > 5`.
fn key_tests(scan: &Scan, path: &Path, conditions: &[Expr]) -> Vec<Expr> {
    let mut tests = Vec::new();
    for (equal, part) in path.equal.iter().zip(&path.index_in(&scan.table).columns) {
        let Equal::Value(outer @ Expr { op: Op::Column(_), .. }) = equal else { continue };
        for condition in conditions {
            if let (Op::Compare(_) | Op::In { .. }, [key, value]) = (&condition.op, &condition.args[..])
                && matches!(value.op, Op::Const(_) | Op::Param(_))
                && key.ty.base == outer.ty.base
                && scan.is_column(part.column_id, key)
                && part.collation.equality().is_none()
                && Shortcut::Simplification.is_taken()
            {
                tests.push(Expr::test(condition.op.clone(), vec![outer.clone(), value.clone()]));
            }
        }
    }
    tests
}

/// Keys are computed before any condition is tested. This makes them NULL where a condition without columns rules out all
/// rows, since they may fail then: `$1 <> '' AND id = $1::int`.
pub(super) fn guard(access: &mut Access, conditions: &[Expr]) {
    let is_guard = |test: &&Expr| !test.uses(|_| true) && !test.traits.has(Traits::WAITS | Traits::VOLATILE);
    let guards = Vec::from_iter(conditions.iter().filter(is_guard).cloned());
    if guards.is_empty() {
        return;
    }

    let guard = Expr::connect(Op::And, guards);
    let wrap = |key: &mut Expr| {
        if !key.is_leaf() {
            let null = Expr::constant(Datum::Null, key.ty.clone());
            *key = Expr::new(Op::Case, vec![guard.clone(), key.clone(), null], key.ty.clone());
        }
    };
    for path in &mut access.paths {
        for equal in &mut path.equal {
            if let Equal::Value(key) | Equal::Any(key) = equal {
                wrap(key);
            }
        }
        for bound in &mut path.bounds {
            match bound {
                Bound::Compare(_, keys) => keys.iter_mut().for_each(wrap),
                Bound::Like(key) | Bound::Search(.., key) | Bound::Nearest(key) => wrap(key),
                Bound::NotNull => {}
            }
        }
    }
}

/// Whether a path is certain to lead through a secondary index to much of its table. Its conditions are tested again, so that it can be
/// given up where its order is of no use.
pub(super) fn is_wide(scan: &Scan, path: &Path) -> bool {
    let is_known = |value: &Expr| value.as_const().is_some();
    let is_fixed = |equal: &Equal| match equal {
        Equal::Value(value) | Equal::Any(value) | Equal::Rows(value, _) => is_known(value),
        Equal::Null | Equal::Region(_) => true,
    };
    let Some(table) = scan.statistics.as_ref().filter(|_| path.index.is_some()) else { return false };
    if path.index_in(&scan.table).predicate.is_some() {
        return false;
    }

    // Counts alone cannot tell a rare value or a short range from an average one.
    let is_guessed = |(at, part): (usize, &IndexColumn)| {
        let column = scan.table.column_by_id(part.column_id).and_then(|column| table.column(column));
        !matches!(path.equal.get(at), Some(Equal::Null | Equal::Region(_)))
            && column.is_some_and(ColumnStatistics::lacks_values)
    };
    let is_bounded = |bound: &Bound| match bound {
        Bound::Compare(_, values) => values.iter().all(is_known),
        // Testing such an operator on every row may cost more than fetching the matches.
        Bound::Search(_, SearchOperator::Symbol(symbol), _) if *symbol != "=" => false,
        Bound::Search(column, _, value) => {
            is_known(value) && !is_guessed((path.equal.len(), &path.index_in(&scan.table).declared_columns()[*column]))
        }
        Bound::Like(_) | Bound::NotNull | Bound::Nearest(_) => false,
    };
    let used_columns = path.equal.len() + usize::from(!path.bounds.is_empty() && !path.is_search());

    path.equal.iter().all(is_fixed)
        && !path.index_in(&scan.table).columns.iter().take(used_columns).enumerate().any(is_guessed)
        && path.bounds.iter().all(is_bounded)
        && rows_of_path(scan, path).is_some_and(|rows| rows >= WIDE_ROWS.max(WIDE_FRACTION * table.rows as f64))
}

/// The whole table, or as much of it as lies in the regions of a path.
pub(super) fn whole_table(scan: &Scan, path: &Path) -> Access {
    let region = path.equal.first().filter(|first| scan.table.is_regional() && !matches!(first, Equal::Region(None)));
    Access { paths: vec![Path { equal: Vec::from_iter(region.cloned()), ..Path::default() }], ..Access::default() }
}

/// The narrowest path, and the places of the conditions that it says exactly.
fn best_path(scan: &Scan, conditions: &[&Expr]) -> (Path, Vec<usize>) {
    let secondary = (0..scan.table.indexes.len()).filter_map(|place| kind::for_conditions(scan, place, conditions));
    secondary.fold(path_along(scan, None, conditions), |best, next| {
        if is_better(scan, &next.0, &best.0) && Shortcut::SecondaryIndexes.is_taken() { next } else { best }
    })
}

fn is_better(scan: &Scan, one: &Path, other: &Path) -> bool {
    if score(scan, one) > score(scan, other) { !overrules(scan, other, one) } else { overrules(scan, one, other) }
}

fn overrules(scan: &Scan, one: &Path, other: &Path) -> bool {
    let Some(table) = scan.statistics.as_ref().filter(|_| !other.is_unique(&scan.table)) else { return false };
    // Rows move into a partial index at any time, as the new jobs of a queue do, so its size alone proves nothing.
    if one.is_whole()
        && other.equal.iter().any(|equal| matches!(equal, Equal::Value(value) if value.as_const().is_none()))
    {
        return false;
    }

    let has_value =
        one.is_search() || matches!(one.equal_within_region(&scan.table), [.., Equal::Value(_) | Equal::Any(_)]);
    let guess = has_value.then_some(UNKNOWN_VALUE_FRACTION * table.rows as f64);
    let rows = rows_of_path(scan, one).or(guess).zip(rows_of_path(scan, other));
    rows.is_some_and(|(one, other)| one * OVERRULED_FACTOR + OVERRULED_ROWS < other)
}

fn score(scan: &Scan, path: &Path) -> (bool, usize, usize, usize, bool, bool) {
    // A region narrows all indexes alike.
    let columns = path.equal_within_region(&scan.table);
    let has_region = columns.len() < path.equal.len() && !matches!(path.equal[0], Equal::Region(None));
    let single = columns.iter().filter(|equal| matches!(equal, Equal::Value(_))).count();
    let nulls = columns.iter().filter(|equal| matches!(equal, Equal::Null)).count();
    let is_partial = path.index_in(&scan.table).predicate.is_some();
    // A search counts as a list of values does, unless it only bounds ordered columns.
    let is_selective = |bound: &Bound| {
        use SearchOperator::{AnyOf, Compare, Symbol};
        matches!(bound, Bound::Search(_, Symbol(_) | AnyOf | Compare(Comparison::Equal), _))
    };
    let fixed = columns.len() - nulls + usize::from(path.bounds.iter().any(is_selective));
    (path.is_unique(&scan.table), fixed, single, path.bounds.len().min(2) + nulls, is_partial, has_region)
}

fn path_along(scan: &Scan, index: Option<usize>, conditions: &[&Expr]) -> (Path, Vec<usize>) {
    match scan.table.is_regional() {
        true => regions::path_along(scan, index, conditions),
        false => extend_path(scan, Path { index, ..Path::default() }, conditions),
    }
}

/// Fixes and bounds the next columns of a path.
fn extend_path(scan: &Scan, mut path: Path, conditions: &[&Expr]) -> (Path, Vec<usize>) {
    let (given, mut exact) = (path.equal.len(), Vec::new());
    let index = path.index_in(&scan.table);
    let parts = &index.columns[..scan.table.searchable_columns(index)];
    for (at, part) in parts.iter().enumerate().skip(given) {
        let is_list = |equal: &Equal| matches!(equal, Equal::Any(_) | Equal::Rows(..));
        let found =
            conditions.iter().enumerate().filter_map(|(place, condition)| Some((place, equal(scan, part, condition)?)));
        let found = found
            .min_by_key(|(_, (equal, _))| (matches!(equal, Equal::Null), is_list(equal)))
            .filter(|(_, (equal, _))| !is_list(equal) || may_combine(&path.equal[given..], equal));
        let Some((place, (equal, is_exact))) = found else {
            // The keys of other types may be too long to be bounds as they are, and the spans of a list may be joined.
            let is_short = |part: &IndexColumn| {
                scan.table
                    .column_by_id(part.column_id)
                    .is_some_and(|column| column.ty.is_integer() || column.ty.category() == 'D')
            };
            let may_be_exact = parts[given..=at].iter().all(is_short) && !path.equal[given..].iter().any(is_list);
            for (place, condition) in conditions.iter().enumerate() {
                let Some(bound) = bound(scan, &parts[at..], condition) else { continue };
                path.bounds.push(bound);
                exact.extend((may_be_exact && compares_as_it_is(scan, part, condition)).then_some(place));
            }
            break;
        };
        path.equal.push(equal);
        exact.extend(is_exact.then_some(place));
    }
    (path, exact)
}

/// Whether a list of values may follow these. Lists multiply, unless they are columns of one subquery.
fn may_combine(earlier: &[Equal], list: &Equal) -> bool {
    let length = |equal: &Equal| match equal {
        Equal::Any(array) if let Some(array) = array.as_const() => array.elements().len().max(1),
        Equal::Any(_) | Equal::Rows(..) => usize::MAX,
        _ => 1,
    };
    let is_same_query = |equal: &Equal| match (equal, list) {
        (Equal::Rows(Expr { op: Op::Subquery(one), .. }, _), Equal::Rows(Expr { op: Op::Subquery(other), .. }, _)) => {
            one.id == other.id
        }
        _ => false,
    };

    let combinations = earlier.iter().filter(|equal| !is_same_query(equal)).map(length).fold(1, usize::saturating_mul);
    combinations == 1 || combinations.saturating_mul(length(list)) <= COMBINATIONS_MAX
}

/// Whether an expression is a column of an index: with the keys that it has (`true`), which integers of all widths share, or under a cast
/// that only keeps their order.
fn as_key(scan: &Scan, part: &IndexColumn, expr: &Expr) -> Option<bool> {
    match expr.as_sort_key() {
        Some((value, collator)) => as_value(scan, part, value).filter(|_| part.collation.collator == Some(collator)),
        // Identical strings have equal keys under every collation.
        None => as_value(scan, part, expr).map(|is_exact| is_exact && part.collation.equality().is_none()),
    }
}

/// Like [`as_key`], without regard to collations.
fn as_value(scan: &Scan, part: &IndexColumn, expr: &Expr) -> Option<bool> {
    use PgType::{Date, Float8, Int2, Int4, Int8, Numeric, Text, Timestamp, TimestampTz, Varchar};
    if scan.is_column(part.column_id, expr) {
        return Some(true);
    }
    match (&expr.op, expr.args.first().map(|arg| arg.ty.base), expr.ty.base) {
        (Op::Cast(_), Some(Int2 | Int4), Int4 | Int8 | Numeric | Float8)
        | (Op::Cast(_), Some(Int8), Numeric)
        | (Op::Cast(_), Some(Date), Timestamp | TimestampTz)
        | (Op::Cast(_), Some(PgType::Cidr), PgType::Inet)
        | (Op::Cast(_), Some(Varchar), Text)
            if expr.ty.typmod < 0 =>
        {
            scan.is_column(part.column_id, &expr.args[0]).then_some(expr.ty.base.is_integer())
        }
        _ => None,
    }
}

/// Whether a condition compares a column with one value whose key is of the column's kind.
fn compares_as_it_is(scan: &Scan, part: &IndexColumn, condition: &Expr) -> bool {
    matches!((&condition.op, &condition.args[..]), (Op::Compare(_), [one, other])
        if (one.ty.base == other.ty.base || (one.ty.base.is_integer() && other.ty.base.is_integer()))
            && [one, other].into_iter().any(|side| as_key(scan, part, side) == Some(true)))
}

fn is_value(scan: &Scan, expr: &Expr) -> bool {
    !expr.uses(|id| scan.position(id).is_some())
}

/// What a condition fixes a column to, and whether that is all that it says.
fn equal(scan: &Scan, part: &IndexColumn, condition: &Expr) -> Option<(Equal, bool)> {
    let (key, equal) = match (&condition.op, &condition.args[..]) {
        (Op::Compare(Comparison::Equal), [key, value] | [value, key]) if is_value(scan, value) => {
            return as_key(scan, part, key).map(|is_exact| (Equal::Value(value.clone()), is_exact));
        }
        (Op::In { .. }, [key, array]) if is_value(scan, array) => {
            return as_key(scan, part, key).map(|is_exact| (Equal::Any(array.clone()), is_exact));
        }
        (Op::Subquery(subquery), keys)
            if matches!(subquery.kind, SubqueryKind::In | SubqueryKind::Keys) && subquery.outer.is_empty() =>
        {
            let position = keys.iter().position(|key| as_key(scan, part, key).is_some())?;
            (&keys[position], Equal::Rows(condition.clone(), position))
        }
        (Op::IsNull, [key]) => (key, Equal::Null),
        (Op::Column(_), _) => (condition, Equal::Value(Expr::boolean(true))),
        (Op::Not, [key]) => (key, Equal::Value(Expr::boolean(false))),
        _ => return None,
    };
    as_key(scan, part, key).map(|is_exact| (equal, is_exact))
}

/// How a condition bounds these columns, from the first on.
fn bound(scan: &Scan, parts: &[IndexColumn], condition: &Expr) -> Option<Bound> {
    match (&condition.op, &condition.args[..]) {
        (Op::Compare(Comparison::Equal | Comparison::NotEqual), _) => None,
        (Op::Compare(by) | Op::CompareRows(by), pairs) => {
            [(0, *by), (1, by.swapped())].into_iter().find_map(|(side, by)| {
                let fits = |(pair, part): &(&[Expr], &IndexColumn)| {
                    part.descending == parts[0].descending
                        && (as_key(scan, part, &pair[side]).is_some() || is_zoned(scan, part, &pair[side]))
                        && pair[side].as_sort_key().is_some() == part.collation.collator.is_some()
                        && is_value(scan, &pair[1 - side])
                };
                let values: Vec<Expr> =
                    pairs.chunks(2).zip(parts).take_while(fits).map(|(pair, _)| pair[1 - side].clone()).collect();
                let by = if 2 * values.len() < pairs.len() { inclusive(by) } else { by };
                (!values.is_empty()).then_some(Bound::Compare(by, values))
            })
        }
        (Op::Call(function), [key, pattern])
            if function.name == "~~" && key.ty.base == PgType::Text && is_value(scan, pattern) =>
        {
            let is_open = matches!(pattern.as_const(), Some(Datum::Text(text)) if text.starts_with(['%', '_']));
            as_key(scan, &parts[0], key)
                .filter(|_| !is_open && parts[0].collation.collator.is_none())
                .map(|_| Bound::Like(pattern.clone()))
        }
        (Op::Call(_), _) if parts[0].collation.collator.is_none() => {
            let (key, prefix) = required_prefix(condition)?;
            as_key(scan, &parts[0], key)?;
            let pattern = prefix.replace('\\', r"\\").replace('%', r"\%").replace('_', r"\_") + "%";
            Some(Bound::Like(Expr::constant(Datum::Text(pattern), PgType::Text)))
        }
        (Op::Not, [test]) if test.op == Op::IsNull && scan.is_column(parts[0].column_id, &test.args[0]) => {
            let column = scan.statistics.as_ref()?.column(scan.table.column_by_id(parts[0].column_id)?)?;
            (column.null_fraction >= SPARSE_FRACTION).then_some(Bound::NotNull)
        }
        (Op::Or, arms) => keyset_bound(scan, &parts[..1], arms),
        _ => None,
    }
}

/// The bound `a >= $1`, which follows from `a > $1 OR (a = $1 AND …)`.
fn keyset_bound(scan: &Scan, part: &[IndexColumn], arms: &[Expr]) -> Option<Bound> {
    let first = arms.iter().find(|arm| matches!(arm.op, Op::Compare(_)))?;
    let Bound::Compare(by, values) = bound(scan, part, first)? else { return None };
    let is_tie =
        |test: &Expr| matches!(equal(scan, &part[0], test), Some((Equal::Value(value), true)) if value == values[0]);

    let follows = values[0].is_leaf() && arms.iter().all(|arm| arm == first || parts_of(arm).iter().any(is_tie));
    follows.then(|| Bound::Compare(inclusive(by), values))
}

pub(super) fn inclusive(by: Comparison) -> Comparison {
    match by {
        Comparison::Less => Comparison::LessOrEqual,
        Comparison::Greater => Comparison::GreaterOrEqual,
        _ => by,
    }
}

/// Whether an expression is a `timestamp` column in the session's time zone, as in a comparison with `now()`.
fn is_zoned(scan: &Scan, part: &IndexColumn, expr: &Expr) -> bool {
    matches!((&expr.op, &expr.args[..]), (Op::Cast(_), [column])
        if (column.ty.base, expr.ty.base) == (PgType::Timestamp, PgType::TimestampTz)
            && expr.ty.typmod < 0
            && scan.is_column(part.column_id, column))
}
