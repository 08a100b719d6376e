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
    /// Verifies a value.
    ///
    /// # Errors
    /// 23502, 23514; what a condition meets.
    pub fn verify(&self, value: &Datum, context: &EvalContext<'_>) -> Result<(), SqlError> {
        if let Some(elements) = &self.elements {
            value.elements().iter().try_for_each(|element| elements.verify(element, context))?;
        }
        if let Datum::Record(record) = value {
            for (place, field) in &self.fields {
                field.verify(record.values.get(*place).unwrap_or(&Datum::Null), context)?;
            }
        }
        let domain = || context.functions.session.types.type_name(self.ty, -1);
        if self.not_null && value.is_null() {
            let message = format!("domain {} does not allow null values", domain());
            return Err(SqlError::new(code::NOT_NULL_VIOLATION, message));
        }
        let context = EvalContext { row: std::slice::from_ref(value), ..EvalContext::new(context.functions) };
        for (name, condition) in &self.checks {
            if condition.traits.has(Traits::COSTLY) {
                sql_context::interrupt::check()?;
            }
            // A check that is NULL holds.
            if *condition.eval_ref(&context)? == Datum::Bool(false) {
                let message = format!("value for domain {} violates check constraint \"{name}\"", domain());
                return Err(SqlError::new(code::CHECK_VIOLATION, message).constraint(name));
            }
        }
        Ok(())
    }
}
