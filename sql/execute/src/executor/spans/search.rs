//! The keys that a search of an inverted index reads.

use sql_bind::tree::Comparison;
use sql_catalog::{IndexDescriptor, Table};
use sql_context::SessionView;
use sql_context::interrupt::guarded;
use sql_plan::physical::{Bound, Path, SearchOperator};
use sql_storage::{TermRange, ordered_term};
use sql_types::Datum;

use super::{Span, encode, like_bounds, limit, successor};
use crate::codec::term_prefix;
use crate::executor::inverted::{Intersection, Requirement, requirements, simplify};
use crate::executor::{Execution, Result};
use crate::regional::{home, region_of};

impl<'p> Execution<'p> {
    /// Adds the spans of a search, or returns the intersections that find its rows: one for each region, the gateway's
    /// last.
    pub(super) async fn search(
        &mut self,
        table: &Table,
        path: &'p Path,
        spans: &mut Vec<Span>,
    ) -> Result<Vec<Intersection>> {
        let (index, mut required) = (path.index_in(table), Vec::new());
        for bound in &path.bounds {
            if let Bound::Search(column, operator, value) = bound {
                let value = self.eval(value).await?;
                required.extend(guarded(|| required_by(table, index, *column, *operator, &value, &self.running.view))?);
            }
        }
        simplify(table, index, &mut required);

        let mut prefixes = self.prefixes(table, path).await?;
        let home = home(self.running, table);
        prefixes.sort_by_key(|prefix| (region_of(table, prefix).map(|(region, _)| region) == home, prefix.clone()));
        prefixes.dedup();

        match &required[..] {
            [] => {
                let start = table.keys(&table.primary).prefix();
                spans.push(Span { index: None, end: Some(successor(&start)), start });
            }
            [Requirement { column, terms, needed: 1 }] => {
                for prefix in prefixes.iter().map(|prefix| term_prefix(prefix, *column, &[])) {
                    let keys = terms.iter().map(|range| range.after(&prefix));
                    spans.extend(keys.map(|TermRange { start, end }| Span { index: path.index, start, end }));
                }
            }
            _ => return Ok(prefixes.iter().map(|prefix| Intersection::new(prefix, &required)).collect()),
        }
        Ok(Vec::new())
    }
}

fn required_by(
    table: &Table,
    index: &IndexDescriptor,
    column: usize,
    operator: SearchOperator,
    value: &Datum,
    session: &SessionView,
) -> Result<Vec<Requirement>> {
    let part = &index.declared_columns()[column];
    let among = |values: &[Datum]| -> Result<Vec<Requirement>> {
        let mut terms = Vec::new();
        for value in values.iter().filter(|value| !value.is_null() || operator == SearchOperator::IsNull) {
            let key = encode(table, part, value.clone(), &session.types)?;
            terms.extend(key.map(|(key, _)| TermRange::from(ordered_term(&key))));
        }
        Ok(vec![Requirement { column, terms, needed: 1 }])
    };

    let comparisons = match operator {
        SearchOperator::Symbol(symbol) => {
            return requirements(column, table.term_kind(index, column), symbol, value, session);
        }
        SearchOperator::IsNull | SearchOperator::Compare(Comparison::Equal) => {
            return among(std::slice::from_ref(value));
        }
        SearchOperator::AnyOf => return among(value.elements()),
        _ if value.is_null() => return among(&[]),
        SearchOperator::Compare(by) => vec![(by, vec![value.clone()])],
        SearchOperator::Prefix => like_bounds(value),
    };

    let mut required = Vec::new();
    for (by, values) in comparisons {
        let limit = limit(table, std::slice::from_ref(part), by, values, &session.types)?;
        // A value outside the range of the column's type has no key.
        if !limit.key.is_empty() {
            let terms = vec![TermRange::beside(&limit.key, limit.is_start, limit.is_inclusive)];
            required.push(Requirement { column, terms, needed: 1 });
        }
    }
    Ok(required)
}
