//! Checks restored values against the domains of their new database, also within arrays and composite values.

use std::collections::BTreeSet;

use sql_bind::Binder;
use sql_catalog::Table;
use sql_error::{SqlError, code};
use sql_execute::Running;
use sql_execute::executor::project;
use sql_plan::Projection;
use sql_types::Datum;

use crate::ids::IdMap;
use crate::plan::RestoredTable;

/// The constraints that the values of one table may violate.
#[derive(Default)]
pub(super) struct DomainChecks {
    /// The OIDs of the domains that have become NOT NULL.
    not_null: BTreeSet<u32>,
    checks: Vec<DomainCheck>,
}

struct DomainCheck {
    domain: u32,
    name: String,
    condition: Projection,
}

impl DomainChecks {
    pub fn bind(running: &Running, ids: &IdMap, table: &RestoredTable) -> Result<Self, SqlError> {
        let mut bound = DomainChecks::default();
        for (id, domain) in table.new.types.iter().filter_map(|ty| Some((ty.id, ty.domain()?))) {
            let old = table.old.types.iter().find(|old| ids.object(old.id) == id).and_then(|old| old.domain());
            if domain.not_null && !old.is_some_and(|old| old.not_null) {
                bound.not_null.insert(id);
            }

            for check in domain.checks.iter().filter(|check| table.stale_checks.contains(&check.id)) {
                let mut binder = Binder::new(running.functions(), "", &[]);
                binder.exprs.unchecked_input(&domain.over);
                let condition = binder.exprs.domain_check(&check.expression, &domain.over)?;
                let condition = Projection::new(vec![0], vec![condition], &binder.exprs.columns);
                bound.checks.push(DomainCheck { domain: id, name: check.name.clone(), condition });
            }
        }
        Ok(bound)
    }

    pub async fn verify(&self, running: &Running, table: &Table, row: &[Datum]) -> Result<(), SqlError> {
        if self.not_null.is_empty() && self.checks.is_empty() {
            return Ok(());
        }

        for (column, value) in table.columns.iter().zip(row) {
            let mut pending = vec![(column.full_type().declared(), value)];
            while let Some((ty, value)) = pending.pop() {
                let domain = running.catalog.domains_of(ty).next();
                match (domain, value) {
                    (Some((id, domain)), _) => {
                        self.verify_value(running, id, value, &column.name).await?;
                        pending.push((domain.over.declared(), value));
                    }
                    (None, Datum::Array(array)) => {
                        pending.extend(array.values.iter().map(|value| (ty.element().unwrap_or(array.element), value)));
                    }
                    (None, Datum::Record(record)) => {
                        pending.extend(record.fields.iter().map(|field| field.ty.declared()).zip(&record.values));
                    }
                    (None, _) => {}
                }
            }
        }
        Ok(())
    }

    async fn verify_value(&self, running: &Running, domain: u32, value: &Datum, column: &str) -> Result<(), SqlError> {
        if value.is_null() && self.not_null.contains(&domain) {
            let message = format!("column \"{column}\" contains null values, which its domain does not allow");
            return Err(SqlError::new(code::NOT_NULL_VIOLATION, message));
        }

        for check in &self.checks {
            if check.domain == domain
                && Box::pin(project(&check.condition, running, vec![vec![value.clone()]])).await?[0]
                    == [Datum::Bool(false)]
            {
                let message = format!("column \"{column}\" violates domain constraint \"{}\"", check.name);
                return Err(SqlError::new(code::CHECK_VIOLATION, message));
            }
        }
        Ok(())
    }
}
