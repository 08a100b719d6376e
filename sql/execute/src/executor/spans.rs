//! The keys that an access path comes to, once its values are known.

mod search;

use std::cmp::Ordering;

use shortcuts::Shortcut;
use sql_bind::tree::{self, Comparison, EvalContext, Expr};
use sql_catalog::{IndexColumn, RowRegion, Table};
use sql_context::interrupt::guarded;
use sql_functions::{FunctionContext, like_prefix};
use sql_plan::physical::{Bound, Equal, Path, Scan};
use sql_types::interval::DAY;
use sql_types::{CastContext, Datum, PgType, TypeSettings, cast};
use txn::GetOptions;

use super::inverted::Intersection;
use super::{Execution, Result};
use crate::codec::{check_sortable, is_possible, put_key};
use crate::regional::region_of;
use crate::vector::Search;

/// More spans than these take longer one by one than all that lies between them is likely to; unless the table is known to have so many
/// rows for each.
const SPANS_MAX: usize = 512;
const ROWS_A_SPAN: u64 = 50;

/// A part of an index, as if that had no buckets.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Span {
    /// As [`Path::index`].
    pub index: Option<usize>,
    pub start: Vec<u8>,
    /// `None` where `start` has a value for each of the index's columns, or a term, and only those are meant.
    pub end: Option<Vec<u8>>,
}

impl Span {
    pub fn end(&self) -> Vec<u8> {
        self.end.clone().unwrap_or_else(|| successor(&self.start))
    }

    /// Whether `start` is the key of a row.
    pub fn is_row(&self) -> bool {
        self.index.is_none() && self.end.is_none()
    }
}

/// A limit to the columns behind the fixed ones.
struct Limit {
    key: Vec<u8>,
    is_start: bool,
    is_inclusive: bool,
}

impl<'p> Execution<'p> {
    /// The spans in the order of their keys; those of one index do not overlap. Searches for several terms
    /// have no spans, and are returned beside them.
    pub(super) async fn spans(
        &mut self,
        scan @ Scan { source: tree::Scan { table, statistics, .. }, access }: &'p Scan,
    ) -> Result<(Vec<Span>, Vec<Intersection>)> {
        let (mut spans, mut searches) = (Vec::new(), Vec::new());
        if self.is_pruned(scan) || access.nearest().is_some() {
            return Ok((spans, searches));
        }

        for path in &access.paths {
            if path.is_search() {
                searches.extend(Box::pin(self.search(table, path, &mut spans)).await?);
            } else if let Some(hint) = path.hint()
                && !Box::pin(self.has_keys(hint)).await?
            {
                let start = table.keys(path.index_in(table)).prefix();
                spans.push(Span { index: path.index, end: Some(successor(&start)), start });
            } else {
                self.add_spans(table, path, &mut spans).await?;
            }
        }
        spans.sort_unstable();
        spans.dedup();
        let most = statistics.as_ref().map_or(0, |table| (table.rows / ROWS_A_SPAN) as usize).max(SPANS_MAX);
        let most = if access.spans_regions(table) { most * table.regions.len() } else { most };
        let region = |span: &Span| region_of(table, &span.start).map(|(region, _)| region);
        let are_too_many = access.is_rechecked
            && Shortcut::MergedSpans.is_taken_at(spans.iter().filter(|span| !span.is_row()).count(), most + 1);
        spans.dedup_by(|next, kept| {
            let is_joined =
                next.index == kept.index && ((are_too_many && region(next) == region(kept)) || next.start < kept.end());
            if is_joined {
                kept.end = Some(kept.end().max(next.end()));
            }
            is_joined
        });
        Ok((spans, searches))
    }

    /// The search of a scan that reads a vector index. Such a scan has no spans.
    pub(super) async fn vector_search(
        &mut self,
        scan: &'p Scan,
        options: GetOptions,
    ) -> Result<Option<Box<Search<'p>>>> {
        let Some((path, query)) = scan.access.nearest().filter(|_| !self.is_pruned(scan)) else { return Ok(None) };
        let mut prefixes = self.prefixes(&scan.table, path).await?;
        prefixes.sort_unstable();
        prefixes.dedup();

        // A NULL offset leaves the sum undefined.
        let wanted = &scan.access.wanted;
        let wanted = self.row_count(wanted)?.or(self.row_count(&wanted[..wanted.len().min(1)])?).unwrap_or(usize::MAX);
        let (index, query) = ((&scan.source.table, path.index_in(&scan.table)), self.eval(query).await?);
        Ok(Some(Box::new(Search::open(self.running, index, &prefixes, query, wanted, options).await?)))
    }

    /// Whether parameters and outer columns rule out all rows of a scan.
    fn is_pruned(&mut self, Scan { source, access }: &'p Scan) -> bool {
        if !access.key_tests.is_empty() && matches!(self.all_hold_now(&access.key_tests), Ok(false)) {
            return true;
        }

        // A value that cannot be computed prunes nothing. Its condition raises the error if a row reaches it.
        source.membership.as_ref().is_some_and(|membership| {
            let context = EvalContext { row: &self.row, ..self.running.eval_context() };
            membership.is_pruned(&|value| value.eval(&context).ok())
        })
    }

    /// A key for each combination of the values of a path's fixed columns.
    async fn prefixes(&mut self, table: &Table, path: &'p Path) -> Result<Vec<Vec<u8>>> {
        let Some(subquery) = path.subquery() else { return self.prefixes_for(table, path, &[]).await };

        let answer = self.answer(subquery).await?;
        let mut prefixes = Vec::new();
        for at in 0..answer.rows.len() {
            let row = answer.rows.get(at)?;
            prefixes.extend(self.prefixes_for(table, path, &row).await?);
        }
        Ok(prefixes)
    }

    /// The same for one row of the path's subquery.
    async fn prefixes_for(&mut self, table: &Table, path: &'p Path, row: &[Datum]) -> Result<Vec<Vec<u8>>> {
        let changed = self.running.changed_view();
        let (index, settings) = (path.index_in(table), &changed.as_ref().unwrap_or(&self.running.view).types);
        let mut prefixes = vec![table.keys(index).prefix()];
        for (equal, part) in path.equal.iter().zip(&index.columns) {
            let mut longer = Vec::new();
            for value in self.equal_values(table, equal, row).await? {
                let Some((key, _)) = encode(table, part, value, settings)? else { continue };
                self.spend(key.len())?;
                longer
                    .extend(prefixes.iter().map(|prefix| [&prefix[..], &key].concat()).filter(|key| is_possible(key)));
            }
            prefixes = longer;
        }
        Ok(prefixes)
    }

    async fn add_spans(&mut self, table: &Table, path: &'p Path, spans: &mut Vec<Span>) -> Result<()> {
        let prefixes = self.prefixes(table, path).await?;
        let rest = &path.index_in(table).columns[path.equal.len()..];
        let Some(limits) = self.limits(table, rest, &path.bounds).await? else { return Ok(()) };
        for prefix in prefixes {
            if rest.is_empty() {
                spans.push(Span { index: path.index, start: prefix, end: None });
                continue;
            }
            let (mut start, mut end) = (prefix.clone(), successor(&prefix));
            for limit in &limits {
                let key = [&prefix[..], &limit.key].concat();
                let key = if limit.is_start == limit.is_inclusive { key } else { successor(&key) };
                if limit.is_start { start = start.max(key) } else { end = end.min(key) }
            }
            spans.extend((start < end).then_some(Span { index: path.index, start, end: Some(end) }));
        }
        Ok(())
    }

    async fn equal_values(&mut self, table: &Table, equal: &'p Equal, row: &[Datum]) -> Result<Vec<Datum>> {
        let mut values = match equal {
            Equal::Null => return Ok(vec![Datum::Null]),
            Equal::Region(derived) => {
                let regions = possible_regions(table, derived.as_ref(), &self.context(&[]));
                regions.iter().map(|region| region.value.clone()).collect()
            }
            Equal::Value(value) => vec![self.eval(value).await?],
            Equal::Any(array) => {
                if let Datum::Array(array) = self.eval(array).await? {
                    array.values
                } else {
                    Vec::new()
                }
            }
            Equal::Rows(_, position) => vec![row[*position].clone()],
        };
        values.retain(|value| !value.is_null());
        Ok(values)
    }

    /// `None` if no row can be within them.
    async fn limits(
        &mut self,
        table: &Table,
        parts: &[IndexColumn],
        bounds: &'p [Bound],
    ) -> Result<Option<Vec<Limit>>> {
        let changed = self.running.changed_view();
        let (mut limits, settings) = (Vec::new(), &changed.as_ref().unwrap_or(&self.running.view).types);
        if let Some(first) = parts.first().filter(|_| !bounds.is_empty()) {
            let null = encode(table, first, Datum::Null, settings)?;
            limits.extend(null.map(|(key, _)| Limit { key, is_start: first.nulls_first, is_inclusive: false }));
        }
        for bound in bounds {
            let compared = match bound {
                Bound::NotNull | Bound::Search(..) | Bound::Nearest(_) => continue,
                Bound::Compare(by, values) => vec![(*by, self.eval_all(values).await?)],
                Bound::Like(pattern) => like_bounds(&self.eval(pattern).await?),
            };
            for (by, values) in compared {
                if values[0].is_null() {
                    return Ok(None);
                }
                limits.push(limit(table, parts, by, values, settings)?);
            }
        }
        Ok(Some(limits))
    }
}

/// The regions of an [`Equal::Region`]. Its expression may fail for values that no row has, which is no error of the query.
pub(super) fn possible_regions<'t>(
    table: &'t Table,
    derived: Option<&Expr>,
    context: &EvalContext<'_>,
) -> &'t [RowRegion] {
    let named = derived.and_then(|derived| {
        // As writers compute it.
        let functions = FunctionContext { session: &context.functions.session.in_default_style(), ..context.functions };
        let context = EvalContext { row: context.row, params: context.params, ..EvalContext::new(functions) };
        let value = guarded(|| derived.eval(&context)).ok()?;
        let name = if let Datum::Enum(value) = &value { &value.label } else { value.as_str()? };
        table.regions.iter().find(|region| region.name == name)
    });
    named.map_or(&table.regions, std::slice::from_ref)
}

/// It ends, and lets in what is equal so far, at the first value that the column cannot hold as it is.
fn limit(
    table: &Table,
    parts: &[IndexColumn],
    by: Comparison,
    values: Vec<Datum>,
    settings: &TypeSettings,
) -> Result<Limit> {
    let is_start = by.holds(Ordering::Greater) != parts[0].descending;
    let mut limit = Limit { key: Vec::new(), is_start, is_inclusive: by.holds(Ordering::Equal) };
    for (part, value) in parts.iter().zip(values) {
        check_sortable(&value)?;
        let encoded = match value {
            Datum::Null => None,
            Datum::TimestampTz(at)
                if table.column_by_id(part.column_id).is_some_and(|column| column.ty == PgType::Timestamp) =>
            {
                encode(table, part, local_bound(at, by, settings), settings)?.map(|(key, _)| (key, false))
            }
            value => encode(table, part, value, settings)?,
        };
        let (key, is_exact) = encoded.unwrap_or_default();
        limit.key.extend(key);
        if !is_exact {
            limit.is_inclusive = true;
            break;
        }
    }
    Ok(limit)
}

/// An inclusive bound for the local times that compare so with an instant. Local times are out of order around a change
/// of the zone's offset, so this takes the most generous offset of the adjacent days.
fn local_bound(instant: i64, by: Comparison, settings: &TypeSettings) -> Datum {
    let is_lower = by.holds(Ordering::Greater);
    let local = |shift: i64| {
        let shifted = Datum::TimestampTz(instant.checked_add(shift)?);
        match cast(shifted, PgType::TimestampTz, PgType::Timestamp, -1, CastContext::Explicit, settings) {
            Ok(Datum::Timestamp(local)) => local.checked_sub(shift),
            _ => None,
        }
    };
    if matches!(instant, i64::MIN | i64::MAX) {
        return Datum::Timestamp(instant);
    }

    let unbounded = if is_lower { i64::MIN } else { i64::MAX };
    let [before, at, after] = [-DAY, 0, DAY].map(|shift| local(shift).unwrap_or(unbounded));
    Datum::Timestamp(if is_lower { before.min(at).min(after) } else { before.max(at).max(after) })
}

/// What [`put_value`] appends and answers.
fn encode(table: &Table, part: &IndexColumn, value: Datum, settings: &TypeSettings) -> Result<Option<(Vec<u8>, bool)>> {
    let mut key = Vec::new();
    Ok(put_value(&mut key, table, part, value, settings)?.map(|is_exact| (key, is_exact)))
}

/// Appends a value as a key of a column. Answers whether it is exact rather than rounded to the column's type; `None` if it is out of
/// its range.
pub(super) fn put_value(
    key: &mut Vec<u8>,
    table: &Table,
    part: &IndexColumn,
    mut value: Datum,
    settings: &TypeSettings,
) -> Result<Option<bool>> {
    let ty = table.column_by_id(part.column_id).map_or(PgType::Unknown, |column| column.ty);
    let from = value.natural_type().unwrap_or(ty);
    let is_rounded = (ty.is_integer() && matches!(from, PgType::Numeric | PgType::Float4 | PgType::Float8))
        || (ty == PgType::Date && from != ty);
    if is_rounded {
        let Ok(rounded) = cast(value, from, ty, -1, CastContext::Explicit, settings) else { return Ok(None) };
        value = rounded;
    }
    put_key(key, &value, ty, part).map(|()| Some(!is_rounded))
}

/// The least key above all that begin with this one.
fn successor(key: &[u8]) -> Vec<u8> {
    kv_types::keys::prefix_end(key).into()
}

/// Comparisons that hold for every text that is LIKE a pattern.
fn like_bounds(pattern: &Datum) -> Vec<(Comparison, Vec<Datum>)> {
    let prefix = like_prefix(pattern.as_str().unwrap_or_default());
    let end = text_above(&prefix).map(|end| (Comparison::Less, vec![Datum::Text(end)]));
    end.into_iter().chain([(Comparison::GreaterOrEqual, vec![Datum::Text(prefix)])]).collect()
}

/// A text above all that begin with this one, if there is a near one.
fn text_above(prefix: &str) -> Option<String> {
    let mut chars = prefix.chars();
    let next = char::from_u32(u32::from(chars.next_back()?) + 1)?;
    Some(format!("{}{next}", chars.as_str()))
}
