//! What the domains in a type demand of a value: of itself, of its elements, of its fields.

use std::sync::Arc;

use sql_error::{SqlError, code};
use sql_types::{Datum, PgType};

use super::{EvalContext, Expr, Traits};

/// The constraints of a type, bound.
#[derive(Clone, Debug, PartialEq)]
pub struct Constraints {
    /// The type as it was declared.
    pub(crate) ty: PgType,
    pub(crate) not_null: bool,
    /// Names and conditions, in which the value is the only column; in the order in which they are tried.
    pub(crate) checks: Vec<(String, Expr)>,
    pub(crate) elements: Option<Arc<Constraints>>,
    /// By the places of the fields.
    pub(crate) fields: Vec<(usize, Arc<Constraints>)>,
    /// Of all conditions, those of the parts included.
    pub(crate) traits: Traits,
}

impl Constraints {
    /// Whether a condition calls a routine, so that only the executor can evaluate it.
    pub fn calls_routines(&self) -> bool {
        self.traits.has(Traits::EFFECTS)
    }

    /// All conditions, including those of elements and fields.
    pub fn conditions(&self) -> Vec<&Expr> {
        let parts = self.elements.iter().chain(self.fields.iter().map(|(_, field)| field));
        self.checks.iter().map(|(_, condition)| condition).chain(parts.flat_map(|part| part.conditions())).collect()
    }

    /// Verifies a value.
    ///
    /// # Errors
    /// 23502, 23514; the errors of a condition; 0A000 if one calls a routine.
    pub fn verify(&self, value: &Datum, context: &EvalContext<'_>) -> Result<(), SqlError> {
        self.for_each_check(value, context, &mut |check, value| {
            if check.condition.traits.has(Traits::COSTLY) {
                sql_context::interrupt::check()?;
            }
            let context = EvalContext { row: std::slice::from_ref(value), ..EvalContext::new(context.functions) };
            let result = check.condition.eval_ref(&context).map_err(|error| {
                if self.calls_routines() && error.code == code::FEATURE_NOT_SUPPORTED {
                    return error.hint("A domain's constraint calls it. Use the domain's base type here.");
                }
                error
            })?;
            check.accept(&result, &context)
        })
    }

    /// Enforces NOT NULL, and visits each check with the part of the value that it applies to.
    ///
    /// # Errors
    /// 23502, and the errors of `visit`.
    pub fn for_each_check<'c, 'v>(
        &'c self,
        value: &'v Datum,
        context: &EvalContext<'_>,
        visit: &mut impl FnMut(DomainCheck<'c>, &'v Datum) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        if let Some(elements) = &self.elements {
            value.elements().iter().try_for_each(|element| elements.for_each_check(element, context, visit))?;
        }
        if let Datum::Record(record) = value {
            for (place, field) in &self.fields {
                field.for_each_check(record.values.get(*place).unwrap_or(&Datum::Null), context, visit)?;
            }
        }
        if self.not_null && value.is_null() {
            let domain = context.functions.session.types.type_name(self.ty, -1);
            let error = SqlError::new(code::NOT_NULL_VIOLATION, format!("domain {domain} does not allow null values"));
            return Err(with_domain(error, self.ty, context));
        }
        self.checks
            .iter()
            .try_for_each(|(name, condition)| visit(DomainCheck { domain: self.ty, name, condition }, value))
    }
}

/// A CHECK constraint of a domain.
pub struct DomainCheck<'a> {
    domain: PgType,
    name: &'a str,
    /// The value is its only column.
    pub condition: &'a Expr,
}

impl DomainCheck<'_> {
    /// Judges the result of the condition.
    ///
    /// # Errors
    /// 23514 if it is false. NULL passes.
    pub fn accept(&self, result: &Datum, context: &EvalContext<'_>) -> Result<(), SqlError> {
        if *result != Datum::Bool(false) {
            return Ok(());
        }
        let domain = context.functions.session.types.type_name(self.domain, -1);
        let message = format!("value for domain {domain} violates check constraint \"{}\"", self.name);
        Err(with_domain(SqlError::new(code::CHECK_VIOLATION, message).constraint(self.name), self.domain, context))
    }
}

/// Adds a domain's name and schema to an error.
fn with_domain(error: SqlError, domain: PgType, context: &EvalContext<'_>) -> SqlError {
    let catalog = context.functions.catalog;
    let Some(domain) = catalog.type_by_id(domain.oid()) else { return error };
    let Some(schema) = catalog.schema_by_id(domain.schema_id) else { return error };
    error.schema(&schema.name).data_type(&domain.name)
}
