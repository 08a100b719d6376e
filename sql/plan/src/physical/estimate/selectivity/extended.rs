//! Estimates for columns that CREATE STATISTICS has named together. The object that covers most of the columns in question goes first.
//!
//! Source: PostgreSQL's manual, "Multivariate Statistics Examples".

use std::cmp::Ordering;
use std::collections::BTreeMap;

use sql_bind::tree::Scan;
use sql_catalog::ExtendedStatistics;
use sql_types::Datum;

use super::{Column, Subject, order};

/// A column has this value, or one that is not known yet.
type Equality<'a> = (Column<'a>, Option<&'a Datum>);

/// Those on the columns of one object, by their places in it.
type Covered<'a> = BTreeMap<usize, Equality<'a>>;

/// The statistics of a scan's objects, each with its columns and expressions.
fn objects(scan: &Scan) -> impl Iterator<Item = (Vec<Subject>, &ExtendedStatistics)> {
    // Several objects may name one expression. A query's expression is recognized as the first of them.
    let first_equal = |id| {
        let form = scan.analyzed_expressions.iter().find(|(own, _)| *own == id).map(|(_, form)| form);
        let first = scan.analyzed_expressions.iter().find(|(_, own)| Some(own) == form);
        Subject::Expression(scan.first, first.map_or(id, |(id, _)| *id))
    };

    scan.statistics.iter().flat_map(|statistics| statistics.extended(&scan.table)).map(move |(object, found)| {
        let positions = scan.table.positions_of_ids(&object.columns);
        let columns = positions.iter().map(|position| Subject::Column(scan.first + position));
        (columns.chain(object.expression_ids().map(first_equal)).collect(), found)
    })
}

/// Removes the columns whose combinations were counted, and returns how many they have.
pub(super) fn take_combinations(scan: &Scan, ids: &mut BTreeMap<Subject, Option<f64>>) -> f64 {
    let (mut sets, mut combinations) = (Vec::new(), 1.0);
    for (columns, found) in objects(scan) {
        sets.extend(
            found.distinct.iter().map(|(set, count)| (Vec::from_iter(set.places().map(|at| columns[at])), count)),
        );
    }
    sets.sort_by_key(|(set, _)| std::cmp::Reverse(set.len()));
    for (set, count) in sets {
        if set.iter().all(|id| ids.contains_key(id)) {
            ids.retain(|id, _| !set.contains(id));
            combinations *= count;
        }
    }
    combinations
}

/// The fraction for which all of these equalities hold, on columns of these scans.
pub(super) fn all_equal<'a>(scans: impl IntoIterator<Item = &'a Scan>, mut rest: Vec<Equality<'a>>) -> f64 {
    let covered = |columns: &[Subject], all: &[Equality<'a>]| -> Covered<'a> {
        all.iter().filter_map(|one| Some((columns.iter().position(|id| *id == one.0.id)?, *one))).collect()
    };
    let (mut objects, mut fraction) = (Vec::from_iter(scans.into_iter().flat_map(objects)), 1.0);
    objects.sort_by_key(|(columns, found)| (std::cmp::Reverse(covered(columns, &rest).len()), found.common.is_empty()));
    for (columns, found) in objects {
        let own = covered(&columns, &rest);
        if own.len() > 1
            && let Some(together) = by_common_values(found, &own).or_else(|| by_dependencies(found, &own))
        {
            rest.retain(|(column, _)| !columns.contains(&column.id));
            fraction *= together;
        }
    }
    fraction * independently(&rest)
}

fn independently<'a: 'e, 'e>(equalities: impl IntoIterator<Item = &'e Equality<'a>>) -> f64 {
    equalities.into_iter().map(|(column, value)| column.equal(*value)).product()
}

/// What the common combinations have of it is known; the other rows are taken to be independent. `None` unless all values are known, and
/// either some combination has them or the other rows are too few for what independence would give.
fn by_common_values(found: &ExtendedStatistics, equalities: &Covered<'_>) -> Option<f64> {
    let values = equalities.iter().map(|(at, (_, value))| Some((*at, (*value)?))).collect::<Option<Vec<_>>>()?;
    let (mut matching, mut expected, mut others) = (0.0, independently(equalities.values()), 1.0);
    for common in &found.common {
        others -= common.fraction;
        if values
            .iter()
            .all(|(at, value)| !value.is_null() && order(&common.values[*at], value) == Some(Ordering::Equal))
        {
            matching += common.fraction;
            expected -= common.base_fraction;
        }
    }
    let one_row = 1.0 / equalities.values().next()?.0.rows;
    (matching > 0.0 || others < expected).then(|| one_row.max(matching + expected.min(others).max(0.0)))
}

/// As far as the other columns determine one, its equality is taken to agree with theirs. `None` where none depends on the others.
fn by_dependencies(found: &ExtendedStatistics, equalities: &Covered<'_>) -> Option<f64> {
    let usable = found
        .dependencies
        .iter()
        .filter(|one| one.from.places().chain([one.to]).all(|at| equalities.contains_key(&at)));
    let (strongest, mut rest) = (usable.max_by(|one, other| one.degree.total_cmp(&other.degree))?, equalities.clone());
    let implied = independently(&rest.remove(&strongest.to));
    let rest = by_dependencies(found, &rest).unwrap_or_else(|| independently(rest.values()));
    Some(strongest.degree * rest.min(implied) + (1.0 - strongest.degree) * rest * implied)
}
