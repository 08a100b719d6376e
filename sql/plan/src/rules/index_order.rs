//! `use_index_order`: replaces a sort with the order of an index, and tells scans how many rows a LIMIT needs.

use shortcuts::Shortcut;
use sql_bind::tree::{
    Bound, Equal, Expr, JoinKind, LockPhase, Node, Op, Path, Rel, Scan, SetOperation, SortKey, Traits,
};
use sql_catalog::{IndexColumn, Table};
use sql_error::stack::level;
use sql_types::{Collator, Datum, PgType};

use super::Query;
use super::indexes::scan_below;
use super::partitions::is_hierarchy;
use crate::mutation::{self, Mutant};

/// Why rows are wanted in an order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    All,
    /// Only the first ones, for which a secondary index is worth its lookups.
    First,
    /// Only the first one that is not NULL.
    Extreme,
}

/// A sort key, and the collator whose order its column is wanted in.
type Key = (SortKey, Option<Collator>);

pub(super) fn count(rows: i64) -> Expr {
    Expr::constant(Datum::Int8(rows), PgType::Int8)
}

pub(super) fn rewrite(query: &mut Query<'_>) {
    use_indexes(&mut query.rel);
    if query.usage.needs_one_row {
        expect_few(&mut query.rel, &[count(1)]);
    }
}

fn use_indexes(rel: &mut Rel) {
    match &rel.node {
        Node::Limit(counts, ties) if ties.is_empty() && counts.iter().all(is_known_before) => {
            if let Node::Sort(_, needed) = &mut rel.inputs[0].node {
                needed.clone_from(counts);
            }
            // Rows may be skipped: all are sorted, unless an index has them in order.
            if let Rel { node: Node::Lock(_, wanted), inputs, .. } = below_recheck(&mut rel.inputs[0]) {
                wanted.clone_from(counts);
                if let Rel { node: Node::Sort(keys, _), inputs: sorted, .. } = &mut inputs[0]
                    && replaces_sort(&mut sorted[0], keys, Need::First)
                {
                    inputs[0] = sorted.remove(0);
                }
            }
            level(|| use_indexes(&mut rel.inputs[0]));
            return expect_few(&mut rel.inputs[0], counts);
        }
        Node::Sort(keys, needed) => {
            let need = if needed.is_empty() { Need::All } else { Need::First };
            if replaces_sort(&mut rel.inputs[0], keys, need) {
                *rel = rel.inputs.remove(0);
            }
        }
        _ => {}
    }
    rel.inputs.iter_mut().for_each(|input| level(|| use_indexes(input)));
}

fn replaces_sort(input: &mut Rel, keys: &[SortKey], need: Need) -> bool {
    let need = Shortcut::IndexOrder.select(None, Some(need), Some(Need::First));
    Shortcut::IndexOrder.reached_if(need.is_some_and(|need| provide(input, keys, need)))
}

/// The operator that acquires the locks which `rel` rechecks; otherwise `rel` itself.
fn below_recheck(mut rel: &mut Rel) -> &mut Rel {
    if matches!(&rel.node, Node::Lock(tables, _) if tables[0].phase == LockPhase::Recheck) {
        rel = &mut rel.inputs[0];
        while matches!(rel.node, Node::Map(_)) {
            rel = &mut rel.inputs[0];
        }
    }
    rel
}

fn is_known_before(count: &Expr) -> bool {
    !count.traits.has(Traits::VOLATILE | Traits::WAITS)
        && !count.uses(|_| true)
        && count.as_const() != Some(&Datum::Null)
}

/// Tells what streams its rows that so many are likely to suffice.
pub(super) fn expect_few(mut rel: &mut Rel, counts: &[Expr]) {
    /// The additional rows of a lookup whose rows other lookups may reject. Only a first page has those prefetched.
    const SPARE_ROWS: i64 = 7;

    let mut may_reject = false;
    loop {
        may_reject |= matches!(rel.node, Node::Join(JoinKind::Inner, _))
            || rel.unfiltered().0.iter().any(|condition| condition.traits.has(Traits::SUBQUERY));
        if is_hierarchy(rel) || matches!(&rel.node, Node::SetOperation(set) if !set.merge_order.is_empty()) {
            return rel.inputs.iter_mut().for_each(|input| expect_few(input, counts));
        }
        let place = match &mut rel.node {
            Node::Scan(scan) if may_reject && scan.access.is_lookup() => {
                return scan.access.wanted = [counts, &[count(SPARE_ROWS)]].concat();
            }
            Node::Scan(scan) => {
                if let [path] = &mut scan.access.paths[..]
                    && let Some(regional) = by_region(&scan.table, path).filter(|_| !scan.access.is_ordered)
                {
                    *path = regional;
                }
                return scan.access.wanted = counts.to_vec();
            }
            Node::Probe(_) if rel.inputs.len() == 2 => 1,
            Node::Filter(_) | Node::Map(_) => 0,
            Node::Lock(_, wanted) => {
                lock_few(wanted, counts);
                0
            }
            Node::Limit(..) => {
                if let Node::Lock(_, wanted) = &mut below_recheck(&mut rel.inputs[0]).node {
                    lock_few(wanted, counts);
                }
                return;
            }
            Node::Join(..) if streams(&rel.inputs[1]) => 0,
            _ => return,
        };
        rel.is_vectorized = false;
        rel = &mut rel.inputs[place];
    }
}

/// A whole index of a REGIONAL BY ROW table as one span per region, which can be reordered or merged.
fn by_region(table: &Table, path: &Path) -> Option<Path> {
    let is_one_span = table.is_regional() && path.equal.is_empty() && path.bounds.is_empty();
    is_one_span.then(|| Path { equal: vec![Equal::Region(None)], ..path.clone() })
}

/// Keeps a batch of locks from reaching beyond a LIMIT. Which of two is the lower may not be known yet: then rows are locked one by one.
fn lock_few(wanted: &mut Vec<Expr>, counts: &[Expr]) {
    *wanted = if wanted.is_empty() || wanted == counts { counts.to_vec() } else { vec![count(1)] };
}

/// Whether the right side of a join gives its first rows without being read whole.
fn streams(right: &Rel) -> bool {
    !matches!(&right.unfiltered().1.node, Node::Probe(probe) if !probe.is_indexed)
}

/// Makes the rows come in this order, if an index has them so.
pub(super) fn provide(rel: &mut Rel, keys: &[SortKey], need: Need) -> bool {
    provide_collated(rel, &Vec::from_iter(keys.iter().map(|key| (*key, None))), need)
}

fn provide_collated(rel: &mut Rel, keys: &[Key], need: Need) -> bool {
    let below = |input: &mut Rel, keys: &[Key]| level(|| provide_collated(input, keys, need));
    // A merge compares the columns themselves, not their sort keys.
    let may_merge = need != Need::All && is_hierarchy(rel) && keys.iter().all(|(_, collator)| collator.is_none());
    match &mut rel.node {
        Node::Scan(scan) => provide_by_index(scan, keys, need),
        Node::SetOperation(set) if may_merge => provide_by_merge(set, &mut rel.inputs, keys, need),
        Node::Filter(_) => below(&mut rel.inputs[0], keys),
        Node::Map(list) => {
            let as_virtual = |expr: &Expr| {
                let scan = scan_below(&rel.inputs[0])?;
                let (id, _) = scan.virtual_columns.iter().find(|(_, indexed)| indexed == expr)?;
                Some(scan.first + scan.table.position_of_id(*id)?)
            };
            let source = |(key, collator): &Key| {
                let (_, expr) = list.iter().find(|(id, _)| *id == key.column)?;
                let (expr, collator) = match expr.as_sort_key() {
                    Some((value, collator)) => (without_text_cast(value), Some(collator)),
                    None => (expr, *collator),
                };
                Some((SortKey { column: expr.as_column().or_else(|| as_virtual(expr))?, ..*key }, collator))
            };
            let keys = Vec::from_iter(keys.iter().map(|key| source(key).unwrap_or(*key)));
            below(&mut rel.inputs[0], &keys)
        }
        Node::Join(kind, _) if *kind != JoinKind::Full && need == Need::First && streams(&rel.inputs[1]) => {
            let is_provided = below(&mut rel.inputs[0], keys);
            rel.is_vectorized &= !is_provided;
            is_provided
        }
        Node::Probe(probe) if probe.is_indexed && need != Need::All => {
            let is_provided = below(&mut rel.inputs[1], keys);
            if is_provided {
                *rel = rel.inputs.remove(1);
            }
            is_provided
        }
        _ => false,
    }
}

/// Merges the tables of a hierarchy if their indexes have the order. An inheritance parent is often empty and has no
/// index, so it may be sorted instead.
fn provide_by_merge(set: &mut SetOperation, inputs: &mut Vec<Rel>, keys: &[Key], need: Need) -> bool {
    let by_position =
        |(key, _): &Key| Some(SortKey { column: set.columns.iter().position(|id| *id == key.column)?, ..*key });
    let Some(order) = keys.iter().map(by_position).collect::<Option<Vec<_>>>() else { return false };
    let is_root =
        |scan: &Scan| scan.membership.as_ref().is_some_and(|member| member.hierarchy.root.id == scan.table.id);

    let mut ordered = Vec::new();
    for (mut input, sources) in inputs.iter().cloned().zip(&set.sources) {
        let keys = Vec::from_iter(order.iter().map(|key| SortKey { column: sources[key.column], ..*key }));
        match provide(&mut input, &keys, need) {
            true => ordered.push(input),
            false if scan_below(&input).is_some_and(is_root) => ordered.push(input.sort(keys)),
            false => return false,
        }
    }
    (*inputs, set.merge_order) = (ordered, order);
    true
}

/// Skips a cast from `varchar` to `text`, which changes no value.
pub(super) fn without_text_cast(value: &Expr) -> &Expr {
    match (&value.op, &value.args[..]) {
        (Op::Cast(_), [inner]) if (inner.ty.base, value.ty.base) == (PgType::Varchar, PgType::Text) => inner,
        _ => value,
    }
}

/// Reads the chosen index in one direction or the other; or another index that begins with the same fixed columns.
fn provide_by_index(scan: &mut Scan, keys: &[Key], need: Need) -> bool {
    let ([path], table) = (&scan.access.paths[..], &*scan.table) else { return false };
    if path.is_search() {
        return false;
    }
    if path.spans_regions(table) && path.is_unique(table) {
        // A merge would wait for all regions, even if the rows are at home.
        return scan.access.is_point(table) && keys.iter().all(|(key, _)| scan.position(key.column).is_some());
    }

    // The same values select the same rows only under the same collations.
    let fixed = |path: &Path| {
        let collator = |part: &IndexColumn| part.collation.collator.filter(|_| !mutation::is(Mutant::SortCollation));
        let parts = path.index_in(table).columns.iter().take(path.equal.len());
        Vec::from_iter(parts.map(|part| (part.column_id, collator(part))))
    };
    let others = (0..table.indexes.len()).filter(|_| need != Need::All && path.bounds.is_empty());
    // Only the predicate of the chosen index is known to hold.
    let has_all = |index: &usize| table.indexes[*index].predicate.is_none() && !table.indexes[*index].is_inverted();
    let others = others
        .filter(has_all)
        .map(|index| Path { index: Some(index), ..path.clone() })
        .filter(|other| fixed(other) == fixed(path));
    let direction =
        |path: Path| Some(([false, true].into_iter().find(|reverse| gives(scan, &path, *reverse, keys, need))?, path));
    let candidates = std::iter::once(path.clone()).chain(others).flat_map(|path| [by_region(table, &path), Some(path)]);
    let Some((reverse, mut path)) = candidates.flatten().find_map(direction) else {
        return false;
    };
    let next = path.index_in(table).columns.get(path.equal.len()).and_then(|part| table.position_of_id(part.column_id));
    if need == Need::Extreme && next == scan.position(keys[0].0.column) {
        path.bounds.push(Bound::NotNull);
    }
    (scan.access.paths, scan.access.reverse) = (vec![path], reverse);
    scan.access.is_ordered = true;
    true
}

fn gives(scan: &Scan, path: &Path, reverse: bool, keys: &[Key], need: Need) -> bool {
    let is_fixed = |(at, _): &(usize, &IndexColumn)| matches!(path.equal.get(*at), Some(Equal::Value(_) | Equal::Null));
    // Regions are merged by the rest of their keys. Those may tie if the index was declared with the region.
    let (index, is_merged) = (path.index_in(&scan.table), path.spans_regions(&scan.table));
    if [index, &scan.table.primary]
        .into_iter()
        .any(|one| scan.table.has_deep_jsonb(one) || one.has_outdated_keys() || one.is_invalid)
    {
        return false;
    }
    let has_ties = is_merged && index.implicit_columns == 0;
    let columns = key_columns(&scan.table, path).take(if has_ties { index.columns.len() } else { usize::MAX });
    let (fixed, sorted): (Vec<_>, Vec<_>) = columns.enumerate().skip(usize::from(is_merged)).partition(is_fixed);
    let mut sorted = sorted.into_iter();
    keys.iter().all(|(key, collator)| {
        let Some(column) = scan.position(key.column).map(|position| &scan.table.columns[position]) else {
            return false;
        };
        let has_nulls = column.nullable && need != Need::Extreme;
        let is_constant = |part: &IndexColumn| part.collation.equality().is_none_or(|own| Some(own) == *collator);
        // Behind the last column of a key no two rows are alike.
        fixed.iter().any(|(_, part)| part.column_id == column.id && is_constant(part))
            || sorted.next().map_or(!has_ties, |(_, part)| {
                part.column_id == column.id
                    && part.collation.collator == *collator
                    && (part.descending != reverse) == key.descending
                    && (!has_nulls || (part.nulls_first != reverse) == key.nulls_first)
            })
    })
}

/// What the entries of an index are sorted by: its columns, then the primary key.
fn key_columns<'t>(table: &'t Table, path: &Path) -> impl Iterator<Item = &'t IndexColumn> {
    path.index_in(table).columns.iter().chain(path.index.into_iter().flat_map(|_| table.primary.declared_columns()))
}
