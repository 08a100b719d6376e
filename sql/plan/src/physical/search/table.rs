//! Plans the scan of a table: by the most selective index, by one that has the required order, or by the keys of a hint.

use shortcuts::Shortcut;
use sql_bind::tree::{self, Expr, Op};
use sql_catalog::Table;

use super::{Search, sort};
use crate::logical::conditions::{as_hint, take};
use crate::physical::estimate::{UNKNOWN_LENGTH, cost, rows_read};
use crate::physical::facts::Facts;
use crate::physical::index_only::covering_index;
use crate::physical::order::{collator_for, distinguished_column, is_of_table, provided_by_index};
use crate::physical::plan::{Cost, PhysicalNode, PhysicalPlan};
use crate::physical::properties::{OrderKey, Planned, Required, row_count};
use crate::physical::scan::{Access, Bound, Equal, Path, Scan};
use crate::physical::{access, partitions};

/// The additional rows of a lookup whose rows other lookups may reject. Only a first page has those prefetched.
const SPARE_ROWS: i64 = 7;

/// The most that a first page grows to for the rows which a scan's own conditions reject.
const FILTERED_PAGE_ROWS: f64 = 16.0;

/// Costs decide between two indexes only if they differ by this factor, and the selective one reads this many rows.
/// Statistics may be old, and matching rows may cluster at the far end of an index.
const COST_FACTOR_MIN: f64 = 2.0;
const COMPARED_ROWS_MIN: f64 = 100.0;

/// An access path, and the conditions that are left to test.
struct Candidate {
    access: Access,
    conditions: Vec<Expr>,
}

pub(super) fn plan(search: &Search<'_>, scan: &tree::Scan, mut required: Required) -> Planned {
    required.order.retain(|_| Shortcut::IndexOrder.is_enabled());
    if let Some(first) = required.order.first_mut()
        && is_not_null(scan, first).is_some_and(|test| required.conditions.contains(&test))
    {
        first.nulls_first = None;
    }

    let hints = take(&mut required.conditions, |condition| as_hint(condition).is_some());
    if let Some(planned) = by_vector_index(search, scan, &required) {
        return planned;
    }

    let is_only_use = required.order.is_empty() && scan.membership.is_none() && hints.is_empty();
    let mut conditions =
        if is_only_use { std::mem::take(&mut required.conditions) } else { required.conditions.clone() };

    let access = access::choose(scan, &mut conditions);
    let selective = build(search, scan, Candidate { access, conditions }, &required);
    let best = match selective.sorted == required.order.len() {
        true => selective,
        false => by_ordered_index(search, scan, &selective, &required).unwrap_or(selective),
    };
    hints.iter().fold(best, |best, hint| by_hint(search, scan, hint, &best, &required).unwrap_or(best))
}

/// A scan that provides an approximate order. Its requester compares it with a sort.
fn by_vector_index(search: &Search<'_>, scan: &tree::Scan, required: &Required) -> Option<Planned> {
    let key = required.order.first().filter(|key| key.is_approximate)?;
    let access = access::nearest(scan, &required.conditions, &key.values)?;
    let candidate = Candidate { access, conditions: required.conditions.clone() };
    Some(Planned { sorted: 1, ..build(search, scan, candidate, required) })
}

/// A scan that looks up the keys of a hint, if that costs less than testing the subquery for the rows of the `plain` scan.
fn by_hint(
    search: &Search<'_>,
    scan: &tree::Scan,
    hint: &Expr,
    plain: &Planned,
    required: &Required,
) -> Option<Planned> {
    let chosen = plain.plan.scan_below()?;
    let is_large = scan.statistics.is_some() && rows_read(chosen) >= COMPARED_ROWS_MIN;
    if chosen.access.is_lookup()
        || scan.table.is_regional()
        || !Shortcut::ReversedSemiJoins.select(false, is_large, true)
    {
        return None;
    }

    let candidate = |index: Option<usize>| {
        let mut conditions = [std::slice::from_ref(hint), &required.conditions].concat();
        let access = access::along(scan, index, &mut conditions)?;
        access.paths[0].hint()?;
        Some(build(search, scan, Candidate { access, conditions }, required))
    };
    let is_usable = |at: &usize| !scan.table.indexes[*at].is_invalid && Shortcut::SecondaryIndexes.is_enabled();
    let indexes = (0..scan.table.indexes.len()).filter(is_usable);
    let candidates = std::iter::once(None).chain(indexes.map(Some)).filter_map(candidate);
    let mut hinted = candidates.min_by(|one, other| one.plan.cost.total.total_cmp(&other.plan.cost.total))?;

    let keys = search.planner.subplan(as_hint(hint)?);
    let plan = &mut hinted.plan;
    plan.scale(UNKNOWN_LENGTH.recip(), 1.0);
    let total = keys.cost.total + cost::of_lookups(plan.cost, keys.rows);
    plan.scale(keys.rows, 1.0);
    plan.cost = Cost { startup: keys.cost.total, total, shared: keys.cost.total };

    // Under a limit, the plain scan reads until enough of its rows have passed the subquery.
    let wanted =
        if required.order.is_empty() { required.wanted_rows() } else { rows_before_stop(search, plain, required) };
    let tested = plain.plan.rows * (wanted / plan.rows.max(1.0)).min(1.0);
    let pays = total < plain.plan.cost_of(tested) + (tested - plan.rows).max(0.0) * cost::JOINED_ROW;
    Shortcut::ReversedSemiJoins.is_taken_if(pays).then_some(hinted)
}

/// The cheapest scan that provides more of the order than the most selective one, if it is worth its cost.
fn by_ordered_index(
    search: &Search<'_>,
    scan: &tree::Scan,
    selective: &Planned,
    required: &Required,
) -> Option<Planned> {
    let chosen = selective.plan.scan_below()?;
    let is_forced = Shortcut::IndexOrder.select(false, false, true);
    let is_costed = scan.statistics.is_some() && rows_read(chosen) >= COMPARED_ROWS_MIN;
    let cost = |planned: &Planned| planned.plan.cost_of(rows_before_stop(search, planned, required));

    let candidate = |index: Option<usize>| {
        let mut conditions = required.conditions.clone();
        // If the requester discards NULLs, a partial index need not have them.
        if index.is_some_and(|at| scan.table.indexes[at].predicate.is_some()) && required.order[0].nulls_first.is_none()
        {
            conditions.extend(is_not_null(scan, &required.order[0]).filter(|test| !conditions.contains(test)));
        }
        let access = access::along(scan, index, &mut conditions)?;
        let is_as_narrow =
            matches!(&chosen.access.paths[..], [path] if access::is_as_narrow(scan, &access.paths[0], path));
        let keeps_lookup = access.is_lookup() || !chosen.access.is_lookup();
        let planned = build(search, scan, Candidate { access, conditions }, required);
        if planned.sorted <= selective.sorted || !keeps_lookup {
            return None;
        }

        let pays = match (is_as_narrow, required.wanted.is_empty()) {
            (true, true) => {
                chosen.access.paths[0].index.is_some() && planned.plan.cost.total <= selective.plan.cost.total
            }
            (true, false) => !is_costed || cost(&planned) <= cost(selective) * COST_FACTOR_MIN,
            (false, true) => false,
            (false, false) => is_costed && cost(&planned) * COST_FACTOR_MIN < cost(selective),
        };
        (pays || (is_forced && is_as_narrow)).then_some(planned)
    };

    let indexes = std::iter::once(None).chain((0..scan.table.indexes.len()).map(Some));
    indexes.filter_map(candidate).min_by(|one, other| match is_costed {
        true => cost(one).total_cmp(&cost(other)).then(other.sorted.cmp(&one.sorted)),
        false => other.sorted.cmp(&one.sorted),
    })
}

/// The condition that a sort key is not NULL.
fn is_not_null(scan: &tree::Scan, key: &OrderKey) -> Option<Expr> {
    let id = key.values.iter().filter_map(distinguished_column).find(|id| scan.position(*id).is_some())?;
    let column = Expr::column(id, scan.table.columns[id - scan.first].full_type());
    Some(Expr::test(Op::Not, vec![Expr::test(Op::IsNull, vec![column])]))
}

/// The rows that a scan returns until the wanted ones are known. A partial order adds a run of rows with equal keys.
fn rows_before_stop(search: &Search<'_>, Planned { plan, sorted }: &Planned, required: &Required) -> f64 {
    match *sorted {
        0 => f64::INFINITY,
        all if all == required.order.len() => required.wanted_rows(),
        prefix => required.wanted_rows() + sort::rows_per_run(search, plan, &required.order[..prefix]),
    }
}

fn build(search: &Search<'_>, scan: &tree::Scan, candidate: Candidate, required: &Required) -> Planned {
    let Candidate { mut access, conditions } = candidate;
    let sorted = provide_order(scan, &mut access, &required.order);
    Shortcut::IndexOrder.reached_if(sorted > 0);

    if !required.wanted.is_empty() {
        expect_few(&scan.table, &mut access, required);
    } else if required.is_unordered && sorted == 0 {
        if access.is_rechecked && matches!(&access.paths[..], [path] if access::is_wide(scan, path)) {
            access = access::whole_table(scan, &access.paths[0]);
        }
        access.is_unordered = Shortcut::BulkReads.is_taken();
    }
    access::guard(&mut access, &conditions);
    if !conditions.is_empty() {
        access.key_tests.extend(Facts::gates_of(&[&access.implied[..], &conditions].concat()));
    }

    let mut scan = Scan { source: scan.clone(), access };
    allow_for_filter(search, &mut scan, &conditions, required.wanted_rows());
    partitions::add_tests(&mut scan, &required.conditions);
    Planned { plan: search.filter(estimated(search, scan), conditions), sorted }
}

/// Enlarges a tiny first page, if the conditions are likely to reject most of it. A locking scan would conflict more.
fn allow_for_filter(search: &Search<'_>, scan: &mut Scan, conditions: &[Expr], wanted: f64) {
    if wanted >= FILTERED_PAGE_ROWS || scan.statistics.is_none() || scan.membership.is_some() || scan.access.is_lookup()
    {
        return;
    }

    let extra = (wanted / search.estimator.selectivity(conditions)).min(FILTERED_PAGE_ROWS) - wanted;
    if extra > wanted && search.used_columns().is_some() && Shortcut::ScanPages.is_enabled() {
        scan.access.wanted.push(row_count(extra as i64));
    }
}

/// The cost of a scan depends on whether its index has all columns. That is decided again once the plan is pruned.
fn estimated(search: &Search<'_>, mut scan: Scan) -> PhysicalPlan {
    if scan.access.paths.iter().any(|path| path.index.is_some())
        && let Some(used) = search.used_columns()
    {
        let own = used.range(scan.first..scan.first + scan.table.columns.len());
        scan.access.covering_index = covering_index(&scan, &Vec::from_iter(own.copied()));
    }

    let keys = match &scan.access.paths[..] {
        [path] if path.hint().is_none() && scan.statistics.is_some() => {
            path.subquery().map(|query| search.planner.subplan(query).rows)
        }
        _ => None,
    };
    let mut plan = search.build(PhysicalNode::Scan(Box::new(scan)), Vec::new());
    if let Some(keys) = keys.filter(|keys| *keys < UNKNOWN_LENGTH) {
        plan.scale(keys / UNKNOWN_LENGTH, 1.0);
    }
    plan
}

/// Chooses the direction that provides most of an order. Returns the number of provided keys.
fn provide_order(scan: &tree::Scan, access: &mut Access, order: &[OrderKey]) -> usize {
    let ([path], [first, ..]) = (&access.paths[..], order) else { return 0 };
    let table = &*scan.table;
    if access.is_point(table) {
        return order.iter().take_while(|key| is_of_table(scan, key)).count();
    }
    if path.spans_regions(table) && path.is_unique(table) {
        // A merge would wait for all regions, even if the rows are at home.
        return 0;
    }

    let regional = by_region(table, path);
    let choices = regional.iter().chain([path]).flat_map(|path| [(path, false), (path, true)]);
    let choices = choices.map(|(path, reverse)| (provided_by_index(scan, path, reverse, order), path, reverse));
    let Some((sorted @ 1.., path, reverse)) = choices.min_by_key(|(sorted, ..)| std::cmp::Reverse(*sorted)) else {
        return 0;
    };

    let mut path = path.clone();
    let next = path.index_in(table).columns.get(path.equal.len());
    if first.nulls_first.is_none()
        && !matches!(path.bounds[..], [Bound::NotNull])
        && next.is_some_and(|part| collator_for(scan, part, first).is_some())
    {
        path.bounds.push(Bound::NotNull);
    }
    access.paths = vec![path];
    access.reverse = reverse;
    access.is_ordered = true;
    sorted
}

fn expect_few(table: &Table, access: &mut Access, required: &Required) {
    access.wanted.clone_from(&required.wanted);
    if required.may_reject && access.is_lookup() {
        access.wanted.push(row_count(SPARE_ROWS));
    } else if let [path] = &mut access.paths[..]
        && let Some(regional) = by_region(table, path).filter(|_| !access.is_ordered)
    {
        *path = regional;
    }
}

/// A whole index of a REGIONAL BY ROW table as one span per region, which can be reordered or merged.
fn by_region(table: &Table, path: &Path) -> Option<Path> {
    let is_one_span = table.is_regional() && path.equal.is_empty() && path.bounds.is_empty();
    is_one_span.then(|| Path { equal: vec![Equal::Region(None)], ..path.clone() })
}
