//! Which fraction of the rows satisfies conditions: by statistics where a column has them, else by the kind of condition.
//!
//! Conditions count as independent, but for the bounds of one column, the equalities between two tables, and what [`extended`] statistics cover.
//!
//! Source: Selinger and others, "Access Path Selection in a Relational Database Management System" (1979).

mod extended;
mod sources;

use std::cmp::Ordering;
use std::collections::BTreeMap;

use sql_bind::tree::{ColumnId, Columns, Comparison, Expr, Op, Scan};
use sql_catalog::{ColumnStatistics, ExpressionId};
use sql_error::stack::level;
use sql_functions::like_prefix;
use sql_types::{Datum, compare};

use crate::logical::conditions::{as_hint, implied};
use crate::logical::moment;
use crate::physical::prefix::required_prefix;
use crate::physical::scan::{Bound, Equal, Path, SearchOperator};

/// The fractions that are guessed for an equality, for two bounds of one column, for a pattern, and for any other condition.
pub(crate) const EQUAL: f64 = 0.01;
const BETWEEN: f64 = 0.005;
const PATTERN: f64 = 0.05;
pub(crate) const OTHER: f64 = 0.3;

/// How many values a list is taken to have that is not known yet.
pub(crate) const UNKNOWN_LENGTH: f64 = 10.0;

/// What statistics tell of the columns of a plan.
#[derive(Default)]
pub(crate) struct Analyzed<'a> {
    /// Those that have statistics, by their first columns.
    scans: BTreeMap<ColumnId, &'a Scan>,
    computed: BTreeMap<ColumnId, &'a Expr>,
    /// The columns that take their values from a table's column.
    derived: BTreeMap<ColumnId, Column<'a>>,
}

/// What a [`Column`] stands for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Column(ColumnId),
    /// An expression of a statistics object, with the first column of its scan.
    Expression(ColumnId, ExpressionId),
}

/// A column or an expression that has statistics.
#[derive(Clone, Copy)]
struct Column<'a> {
    id: Subject,
    /// The first column of its scan.
    scan: ColumnId,
    rows: f64,
    distinct: Option<f64>,
    analyzed_ns: u64,
    statistics: &'a ColumnStatistics,
}

impl<'a> Analyzed<'a> {
    pub fn is_empty(&self) -> bool {
        self.scans.is_empty()
    }

    /// How many values a column has, where that is known.
    pub fn distinct(&self, id: ColumnId) -> Option<f64> {
        self.column_by_id(id)?.distinct
    }

    /// The rows of a column's table that have its most common value.
    pub fn commonest_rows(&self, id: ColumnId) -> Option<f64> {
        let column = self.column_by_id(id)?;
        Some(column.rows * column.statistics.common_fractions.first()?)
    }

    /// Whether a column is known to have NULLs.
    pub fn has_nulls(&self, id: ColumnId) -> bool {
        self.column_by_id(id).is_some_and(|column| column.statistics.null_fraction > 0.0)
    }

    /// How many combinations of values these columns have, where that is known. One that is computed counts as those it is
    /// made of, unless its expression has statistics.
    pub fn combinations(&self, ids: &[ColumnId]) -> Option<f64> {
        let (mut rest, mut seen, mut open) = (BTreeMap::new(), Columns::new(), ids.to_vec());
        while let Some(id) = open.pop() {
            match self.computed.get(&id).filter(|expr| !expr.is_volatile()) {
                _ if !seen.insert(id) => {}
                Some(expr) if let Some(column) = self.expression(expr) => _ = rest.insert(column.id, column.distinct),
                Some(expr) => open.extend(expr.columns()),
                None => _ = rest.insert(Subject::Column(id), self.distinct(id)),
            }
        }
        let together: f64 = self.scans.values().map(|scan| extended::take_combinations(scan, &mut rest)).product();
        rest.values().try_fold(together, |all, distinct| Some(all * (*distinct)?))
    }

    fn column_by_id(&self, id: ColumnId) -> Option<Column<'a>> {
        if let Some(column) = self.derived.get(&id) {
            return Some(*column);
        }
        let (_, scan) = self.scans.range(..=id).next_back()?;
        Column::of(scan, scan.position(id)?)
    }

    fn column(&self, expr: &Expr) -> Option<Column<'a>> {
        let value = match (&expr.op, &expr.args[..]) {
            (Op::Cast(_), [inner]) if inner.ty.base.category() == expr.ty.base.category() => inner,
            _ => expr.as_sort_key().map_or(expr, |(value, _)| value),
        };
        match value.as_column() {
            Some(id) => self.column_by_id(id),
            None => self.expression(value).or_else(|| self.expression(expr)),
        }
    }

    /// The statistics of an expression that is indexed, or named by a statistics object.
    fn expression(&self, expr: &Expr) -> Option<Column<'a>> {
        if expr.is_leaf() {
            return None;
        }

        self.scans.values().find_map(|scan| {
            let mut named = scan.analyzed_expressions.iter().filter(|(_, form)| form == expr);
            let mut indexed = scan.virtual_columns.iter().filter(|(_, form)| form == expr);
            let of_index = |(id, _): &(u32, Expr)| Column::of(scan, scan.table.position_of_id(*id)?);
            named.find_map(|(id, _)| Column::of_expression(scan, *id, expr)).or_else(|| indexed.find_map(of_index))
        })
    }

    /// The fraction for which all of them hold.
    pub fn all<'e>(&self, conditions: impl IntoIterator<Item = &'e Expr>) -> f64 {
        let (mut fraction, mut pairs, mut bounded) = (1.0, Vec::new(), BTreeMap::new());
        for condition in conditions {
            match (&condition.op, &condition.args[..]) {
                _ if let Some(test) = self.expression(condition) => fraction *= test.equal(Some(&Datum::Bool(true))),
                (Op::Compare(Comparison::Equal), [one, other]) => pairs.push((one, other)),
                (Op::Compare(Comparison::NotEqual), [one, other]) if !self.is_empty() => {
                    fraction *= self.unless_null(one, 1.0 - self.equalities([(one, other)]));
                }
                (Op::Compare(by) | Op::CompareRows(by), [one, other, ..])
                    if by.holds(Ordering::Less) != by.holds(Ordering::Greater) =>
                {
                    let (column, by, value) = match (self.column(one), self.column(other)) {
                        (Some(column), None) => (column, *by, other),
                        (None, Some(column)) => (column, by.swapped(), one),
                        _ => {
                            fraction *= OTHER;
                            continue;
                        }
                    };
                    bounded.entry(column.id).or_insert((column, Vec::new())).1.push((by, value));
                }
                _ => fraction *= level(|| self.other(condition)).unwrap_or(OTHER),
            }
        }
        bounded.values().fold(fraction * self.equalities(pairs), |all, (column, bounds)| all * column.within(bounds))
    }

    /// The fraction for which all of these pairs are equal.
    pub fn equalities<'e>(&self, pairs: impl IntoIterator<Item = (&'e Expr, &'e Expr)>) -> f64 {
        let (mut fraction, mut joins, mut fixed) = (1.0, BTreeMap::new(), Vec::new());
        for (one, other) in pairs {
            match (self.column(one), self.column(other)) {
                (Some(one), Some(other)) => {
                    let matched = |key: Column<'_>, value: Column<'_>| {
                        key.equal(None) * (1.0 - value.statistics.null_fraction).max(1.0 / value.rows)
                    };
                    let own = matched(one, other).min(matched(other, one));
                    let join = joins.entry((one.scan.min(other.scan), one.scan.max(other.scan))).or_insert(1.0_f64);
                    // Together they are no more than a key of the smaller table.
                    *join = (*join * own).max(join.min(own).min(1.0 / one.rows.min(other.rows)));
                }
                (Some(column), None) => fixed.push((column, other.as_const())),
                (None, Some(column)) => fixed.push((column, one.as_const())),
                (None, None) => fraction *= EQUAL,
            }
        }
        let scans = Columns::from_iter(fixed.iter().map(|(column, _)| column.scan));
        fraction
            * extended::all_equal(scans.iter().map(|first| self.scans[first]), fixed)
            * joins.values().product::<f64>()
    }

    /// The fraction that is left by what a disjunction over several tables implies for each. That was tested, and counted, before it.
    fn implied_by(&self, condition: &Expr) -> f64 {
        let mut by_scan = BTreeMap::<_, Columns>::new();
        for column in condition.columns().into_iter().filter_map(|id| self.column_by_id(id)) {
            by_scan.entry(column.scan).or_default().extend(column.column_id());
        }
        let restrictions =
            by_scan.values().filter(|_| by_scan.len() > 1).filter_map(|columns| implied(condition, columns));
        restrictions.map(|restriction| self.all([&restriction])).product::<f64>().max(f64::MIN_POSITIVE)
    }

    /// Takes the rows in which a value is NULL out of a fraction.
    fn unless_null(&self, value: &Expr, fraction: f64) -> f64 {
        self.column(value)
            .map_or(fraction, |column| (fraction - column.statistics.null_fraction).max(1.0 / column.rows))
    }

    /// The fraction for which an operator holds, if it asks for terms that are common in an inverted index.
    fn with_terms(&self, key: &Expr, operator: &str, value: &Expr) -> Option<f64> {
        let column = self.column(key)?;
        let scan @ Scan { table, statistics, .. } = *self.scans.get(&column.scan)?;
        let id = table.columns[scan.position(column.column_id()?)?].id;

        let mut indexes = table
            .indexes
            .iter()
            .filter(|index| index.kind().has_terms() && index.declared_columns()[0].column_id == id);
        indexes.find_map(|index| statistics.as_ref()?.searched_fraction(table, index, operator, value.as_const()?))
    }

    fn other(&self, condition: &Expr) -> Option<f64> {
        Some(match (&condition.op, &condition.args[..]) {
            _ if as_hint(condition).is_some() => 1.0,
            _ if self.is_empty() => return None,
            (Op::And, parts) => self.all(parts),
            (Op::Or, parts) => {
                let any = 1.0 - parts.iter().map(|part| 1.0 - self.all([part])).product::<f64>();
                (any / self.implied_by(condition)).min(1.0)
            }
            (Op::Not, [inner]) if matches!(inner.op, Op::In { .. }) => {
                self.unless_null(&inner.args[0], 1.0 - self.all([inner]))
            }
            (Op::Not, [inner]) => 1.0 - self.all([inner]),
            (Op::IsNull, [value]) => self.column(value)?.statistics.null_fraction,
            (Op::In { .. }, [value, array]) => match self.column(value) {
                Some(column) => column.among(array),
                None if array.op == Op::Array => (EQUAL * array.args.len() as f64).min(OTHER),
                None => (EQUAL * array.as_const()?.elements().len() as f64).min(OTHER),
            },
            _ if let Some(column) = self.column(condition) => column.equal(Some(&Datum::Bool(true))),
            _ if let Some((text, prefix)) = required_prefix(condition) => {
                self.column(text).map_or(BETWEEN, |column| column.starting_with(&prefix))
            }
            (Op::Call(function), [key, value]) if let Some(fraction) = self.with_terms(key, function.name, value) => {
                fraction
            }
            (Op::Call(function), _) if matches!(function.name, "@>" | "<@" | "&&" | "@@") => EQUAL,
            (Op::Call(function), _) if function.name.starts_with('~') => PATTERN,
            (Op::Call(function), _) if function.name.starts_with("!~") => 1.0 - PATTERN,
            _ => return None,
        })
    }
}

/// How many rows a path leads to; `None` where statistics do not tell.
pub(crate) fn rows_of_path(scan: &Scan, path: &Path) -> Option<f64> {
    let (mut rows, index) = (scan.statistics.as_ref()?.rows as f64, path.index_in(&scan.table));
    if let Some(predicate) = index.predicate {
        rows *= indexed_fraction(scan, path, scan.virtual_column(predicate).last()?);
    }
    let column = |at: usize| Column::of(scan, scan.table.position_of_id(index.columns.get(at)?.column_id)?);
    let mut fixed = Vec::new();
    for (at, equal) in path.equal.iter().enumerate() {
        match equal {
            // Statistics may predate the region column.
            _ if at < index.implicit_columns && column(at).is_none() => {}
            Equal::Value(value) => fixed.push((column(at)?, value.as_const())),
            Equal::Any(list) | Equal::Rows(list, _) => rows *= column(at)?.among(list),
            Equal::Region(_) => {}
            Equal::Null => rows *= column(at)?.statistics.null_fraction,
        }
    }
    rows *= extended::all_equal([scan], fixed);
    if path.is_search() {
        return Some(rows * searched_fraction(scan, path, |at| column(index.implicit_columns + at))?);
    }

    let mut bounds = Vec::new();
    for bound in &path.bounds {
        match bound {
            Bound::Compare(by, values) => bounds.push((*by, &values[0])),
            Bound::Like(pattern) => {
                let known = column(path.equal.len()).zip(pattern.as_const().and_then(Datum::as_str));
                rows *= known.map_or(BETWEEN, |(column, pattern)| column.starting_with(&like_prefix(pattern)));
            }
            Bound::NotNull if path.bounds.len() == 1 => {
                rows *= column(path.equal.len()).map_or(1.0, |column| 1.0 - column.statistics.null_fraction);
            }
            Bound::NotNull | Bound::Search(..) | Bound::Nearest(_) => {}
        }
    }
    Some(if bounds.is_empty() { rows } else { rows * column(path.equal.len())?.within(&bounds) })
}

/// The fraction of a path's rows that its partial index has. Tests of the columns that the path narrows would count twice.
fn indexed_fraction(scan: &Scan, path: &Path, predicate: &Expr) -> f64 {
    let narrowed = path.index_in(&scan.table).columns.iter().take(path.equal.len() + path.bounds.len().min(1));
    let narrowed =
        Columns::from_iter(narrowed.filter_map(|part| Some(scan.first + scan.table.position_of_id(part.column_id)?)));
    let tests = if predicate.op == Op::And { &predicate.args[..] } else { std::slice::from_ref(predicate) };

    let analyzed = Analyzed { scans: [(scan.first, scan)].into(), ..Analyzed::default() };
    analyzed.all(tests.iter().filter(|test| test.uses(|id| !narrowed.contains(&id))))
}

/// The fraction of the rows that a search of an inverted index finds, if it only compares ordered columns or asks for
/// common terms.
fn searched_fraction<'a>(scan: &Scan, path: &Path, column: impl Fn(usize) -> Option<Column<'a>>) -> Option<f64> {
    let by_terms = |at: usize, symbol: &str, value: &Expr| {
        let statistics = scan.statistics.as_ref().filter(|_| at == 0)?;
        statistics.searched_fraction(&scan.table, path.index_in(&scan.table), symbol, value.as_const()?)
    };

    let mut fraction = 1.0;
    let mut bounds = BTreeMap::<usize, Vec<_>>::new();
    for bound in &path.bounds {
        let Bound::Search(at, operator, value) = bound else { continue };
        match operator {
            SearchOperator::Compare(Comparison::Equal) => fraction *= column(*at)?.equal(value.as_const()),
            // It also fetches the other rows that have all the value's terms.
            SearchOperator::Symbol("=") => {
                fraction *= column(*at)?.equal(value.as_const()).max(by_terms(*at, "=", value).unwrap_or(0.0));
            }
            SearchOperator::Compare(by) => bounds.entry(*at).or_default().push((*by, value)),
            SearchOperator::AnyOf => fraction *= column(*at)?.among(value),
            SearchOperator::IsNull => fraction *= column(*at)?.statistics.null_fraction,
            SearchOperator::Symbol(symbol) => fraction *= by_terms(*at, symbol, value)?,
            SearchOperator::Prefix => return None,
        }
    }
    bounds.iter().try_fold(fraction, |fraction, (at, bounds)| Some(fraction * column(*at)?.within(bounds)))
}

impl<'a> Column<'a> {
    fn of(scan: &'a Scan, position: usize) -> Option<Self> {
        let statistics = scan.statistics.as_ref()?.column(&scan.table.columns[position])?;
        Column::new(scan, Subject::Column(scan.first + position), statistics)
    }

    fn of_expression(scan: &'a Scan, id: ExpressionId, expr: &Expr) -> Option<Self> {
        let statistics = scan.statistics.as_ref()?.expression(id).filter(|found| found.ty == expr.ty.base)?;
        Column::new(scan, Subject::Expression(scan.first, id), statistics)
    }

    fn new(scan: &'a Scan, id: Subject, statistics: &'a ColumnStatistics) -> Option<Self> {
        let table = scan.statistics.as_ref()?;
        let (rows, analyzed_ns) = (table.rows as f64, table.taken_ns);
        Some(Column { id, scan: scan.first, rows, analyzed_ns, distinct: statistics.distinct, statistics })
    }

    fn column_id(self) -> Option<ColumnId> {
        if let Subject::Column(id) = self.id { Some(id) } else { None }
    }

    fn common(self) -> impl Iterator<Item = (&'a Datum, &'a f64)> {
        self.statistics.common_values.iter().zip(&self.statistics.common_fractions)
    }

    /// The fraction that is neither NULL nor common.
    fn rest(self) -> f64 {
        (1.0 - self.statistics.null_fraction - self.statistics.common_fractions.iter().sum::<f64>()).max(0.0)
    }

    /// The fraction that has this value, or one that is not known yet. A value that was not seen may have come since.
    fn equal(self, value: Option<&Datum>) -> f64 {
        let Some(distinct) = self.distinct else { return EQUAL };
        let Some(value) = value else { return (1.0 - self.statistics.null_fraction) / distinct };
        match self.common().find(|(common, _)| order(common, value) == Some(Ordering::Equal)) {
            Some((_, fraction)) => *fraction,
            None => {
                (self.rest() / (distinct - self.statistics.common_values.len() as f64).max(1.0)).max(1.0 / self.rows)
            }
        }
    }

    fn among(self, list: &Expr) -> f64 {
        let of_array = |array: &Datum| array.elements().iter().map(|value| self.equal(Some(value))).sum();
        let length = if matches!(list.op, Op::Array) { list.args.len() as f64 } else { UNKNOWN_LENGTH };
        list.as_const().map_or(length * self.equal(None), of_array).min(1.0)
    }

    fn starting_with(self, prefix: &str) -> f64 {
        let [first, last] = [prefix.to_owned(), format!("{prefix}{}", char::MAX)].map(Datum::Text);
        self.between(&[(Comparison::GreaterOrEqual, &first), (Comparison::LessOrEqual, &last)], BETWEEN)
    }

    fn within(self, bounds: &[(Comparison, &Expr)]) -> f64 {
        let has_side = |side| bounds.iter().any(|(by, _)| by.holds(side));
        let guess = if has_side(Ordering::Less) && has_side(Ordering::Greater) { BETWEEN } else { OTHER };
        let values: Option<Vec<_>> =
            bounds.iter().map(|(_, value)| moment::approximate(value, self.analyzed_ns)).collect();
        values
            .map_or(guess, |values| self.between(&Vec::from_iter(bounds.iter().map(|(by, _)| *by).zip(&values)), guess))
    }

    fn between(self, bounds: &[(Comparison, &Datum)], guess: f64) -> f64 {
        if self.statistics.lacks_values() {
            return (self.rest() * self.part_by_width(bounds).unwrap_or(guess)).max(self.equal(None));
        }

        let holds = |value| bounds.iter().all(|(by, bound)| order(value, bound).is_some_and(|order| by.holds(order)));
        let common: f64 = self.common().filter(|(value, _)| holds(value)).map(|(_, fraction)| fraction).sum();
        let part = bounds.iter().try_fold((0.0_f64, 1.0_f64), |(from, to), (by, bound)| {
            let at = self.place_in_histogram(bound)?;
            Some(if by.holds(Ordering::Less) { (from, to.min(at)) } else { (from.max(at), to) })
        });
        (common + self.rest() * part.map_or(guess, |(from, to)| (to - from).max(0.0))).max(1.0 / self.rows)
    }

    /// The fraction of a column's integers or dates that lies between two bounds, if its values are consecutive.
    fn part_by_width(self, bounds: &[(Comparison, &Datum)]) -> Option<f64> {
        let (mut first, mut last) = (f64::NEG_INFINITY, f64::INFINITY);
        for (by, bound) in bounds {
            let at = if let Datum::Date(days) = bound { f64::from(*days) } else { bound.as_i64()? as f64 };
            let excluded = if by.holds(Ordering::Equal) { 0.0 } else { 1.0 };
            if by.holds(Ordering::Less) { last = last.min(at - excluded) } else { first = first.max(at + excluded) }
        }

        // The more a range exceeds the number of values, the likelier it is that they are sparse.
        let part = (last - first + 1.0).max(0.0) / self.statistics.distinct?;
        part.is_finite().then(|| if part <= 1.0 { part } else { part.recip().max(BETWEEN) })
    }

    /// From 0 at its first bound to 1 at its last.
    fn place_in_histogram(self, value: &Datum) -> Option<f64> {
        let bounds = &self.statistics.histogram;
        order(bounds.first()?, value)?;
        let below = bounds.partition_point(|bound| order(bound, value) == Some(Ordering::Less));
        if below == 0 || below == bounds.len() {
            return Some(if below == 0 { 0.0 } else { 1.0 });
        }
        let within = match [&bounds[below - 1], value, &bounds[below]].map(on_scale) {
            [Some(low), Some(at), Some(high)] if (high - low).is_normal() => (at - low) / (high - low),
            _ => 0.5,
        };
        Some((below as f64 - 1.0 + within) / (bounds.len() - 1) as f64)
    }
}

/// Numbers, and points in time, of whatever type on one scale.
fn on_scale(value: &Datum) -> Option<f64> {
    const MICROS_A_DAY: f64 = 86_400e6;
    match value {
        Datum::Date(days) => Some(f64::from(*days) * MICROS_A_DAY),
        Datum::Timestamp(at) | Datum::TimestampTz(at) => Some(*at as f64),
        Datum::Float4(number) => Some(f64::from(*number)),
        Datum::Float8(number) => Some(*number),
        Datum::Numeric(number) => Some(number.to_f64()),
        _ => value.as_i64().map(|number| number as f64),
    }
}

fn order(one: &Datum, other: &Datum) -> Option<Ordering> {
    // The bound is a sort key. Statistics are in byte order, which approximates that of a collation.
    if let (Datum::Text(one) | Datum::Padded(one), Datum::Bytea(key)) = (one, other) {
        return Some(one.as_str().cmp(sql_types::Collator::string_of(key)?));
    }
    // A `character(n)` column has padded values, and a constant may not.
    if let (Datum::Padded(one), Datum::Text(other)) | (Datum::Text(one), Datum::Padded(other)) = (one, other) {
        return Some(one.trim_end_matches(' ').cmp(other.trim_end_matches(' ')));
    }
    match one.natural_type() == other.natural_type() {
        true => Some(compare(one, other)),
        false => on_scale(one)?.partial_cmp(&on_scale(other)?),
    }
}
