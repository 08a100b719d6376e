//! Calls of the functions that read a system view. Each reads it once for a statement.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_catalog::Privileges;
use sql_catalog::pg_catalog::ViewFunction;
use sql_types::{Datum, Field};

use super::{Execution, Result, system_scan};

/// The values by the function's name and by its argument.
pub(super) type ViewResults = BTreeMap<&'static str, BTreeMap<Option<i64>, Vec<Datum>>>;

impl Execution<'_> {
    /// The values of a call: exactly one, unless the function returns a set.
    pub(super) async fn read_view(&mut self, function: &'static ViewFunction, args: &[Datum]) -> Result<Vec<Datum>> {
        if args.iter().any(Datum::is_null) && !function.takes_null {
            return Ok(Vec::from_iter((!function.returns_set).then_some(Datum::Null)));
        }

        // Unlike its view, this function needs a privilege.
        if function.name == "pg_sequence_parameters" {
            let running = self.running.with_current_settings();
            let sequence = running.sequence(args[0].as_i64().unwrap_or_default() as u32)?;
            let any = Privileges::SELECT | Privileges::UPDATE | Privileges::USAGE;
            running.catalog.enabled_in(&running.view).require(sequence.securable(), any)?;
        }

        if !self.view_results.contains_key(function.name) {
            let field = |(name, ty): &(&str, sql_types::PgType)| Field { name: (*name).to_owned(), ty: (*ty).into() };
            let fields: Arc<[Field]> = function.columns.iter().map(field).collect();
            let mut by_key = BTreeMap::<_, Vec<_>>::new();
            for row in self.joined_rows(function).await? {
                let mut values = Vec::from_iter(function.positions.iter().map(|position| row[*position].clone()));
                let value = if values.len() == 1 { values.remove(0) } else { Datum::record(fields.clone(), values)? };
                by_key.entry(function.key.and_then(|key| row[key].as_i64())).or_default().push(value);
            }
            self.view_results.insert(function.name, by_key);
        }

        let (by_key, key) = (&self.view_results[function.name], args.first().and_then(Datum::as_i64));
        if function.takes_null && matches!(key, None | Some(-1)) {
            return Ok(by_key.values().flatten().cloned().collect());
        }
        let missing = || Vec::from_iter((!function.returns_set).then(|| function.missing.clone()));
        Ok(by_key.get(&key).cloned().unwrap_or_else(missing))
    }

    /// The left join of the function's views. The key is the first column of all but the first.
    async fn joined_rows(&mut self, function: &ViewFunction) -> Result<Vec<Vec<Datum>>> {
        let mut rows = system_scan::all_rows(function.view, self).await?;
        for view in &function.joined {
            let others = system_scan::all_rows(view, self).await?;
            let mut by_key = BTreeMap::from_iter(others.into_iter().map(|other| (other[0].as_i64(), other)));
            for row in &mut rows {
                let other = by_key.remove(&function.key.and_then(|key| row[key].as_i64()));
                row.extend(other.unwrap_or_else(|| vec![Datum::Null; view.columns.len()]));
            }
        }
        Ok(rows)
    }
}
