//! Checks restored values against the domains of their new database, also within arrays and composite values.

use std::collections::BTreeSet;

use sql_bind::Binder;
use sql_catalog::{CheckDescriptor, Descriptor, DomainDefinition, Table};
use sql_error::{SqlError, code};
use sql_execute::Running;
use sql_execute::executor::Projection;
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
            let old = backed_up_domain(ids, table, id);
            if domain.not_null && !old.as_ref().is_some_and(|old| old.not_null) {
                bound.not_null.insert(id);
            }

            for check in domain.checks.iter().filter(|check| !check.not_valid) {
                let mut binder = Binder::new(running.functions(), "", &[]);
                binder.unchecked_input(&domain.over);
                let condition = binder.domain_check(&check.expression, &domain.over)?;
                let condition = Projection::new(vec![0], vec![condition], &binder.columns);

                // A mutable check held when the value was written, and need not hold now.
                let mut old_checks = old.iter().flat_map(|old| &old.checks);
                let is_new = !old_checks.any(|old| !old.not_valid && old.expression == check.expression);
                let is_immutable = condition.calls_only_immutable() && !reads_clock_or_session(check);
                if is_new || is_immutable || table.stale_checks.contains(&check.id) {
                    bound.checks.push(DomainCheck { domain: id, name: check.name.clone(), condition });
                }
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
                && Box::pin(check.condition.apply(running, vec![vec![value.clone()]])).await?[0] == [Datum::Bool(false)]
            {
                let message = format!("column \"{column}\" violates domain constraint \"{}\"", check.name);
                return Err(SqlError::new(code::CHECK_VIOLATION, message));
            }
        }
        Ok(())
    }
}

/// The backup's definition of the domain that has this OID now.
fn backed_up_domain(ids: &IdMap, table: &RestoredTable, id: u32) -> Option<DomainDefinition> {
    let old = table.old.types.iter().find(|old| ids.object(old.id) == id)?;
    let Descriptor::Type(translated) = ids.descriptor(Descriptor::Type(old.clone())) else { return None };
    translated.domain().cloned()
}

fn reads_clock_or_session(check: &CheckDescriptor) -> bool {
    let mut calls = check.expression.resolved().into_iter().flat_map(|tree| tree.built_in_calls());
    calls.any(|name| {
        name.starts_with("current_")
            || name.starts_with("localtime")
            || matches!(name, "now" | "age" | "statement_timestamp" | "transaction_timestamp" | "session_user" | "user")
    })
}
