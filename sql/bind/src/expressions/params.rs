//! The types of a statement's parameters, found while binding, and their values.

use sql_error::code;
use sql_types::{PgType, Type};

use super::ExprBuilder;
use super::columns::Clause;
use crate::errors::{Result, fail};
use crate::tree::{Expr, Op};
use crate::values::ParamValues;

/// For each parameter its type; `Unknown` while it has met nothing, `None` while it was not mentioned.
#[derive(Debug)]
pub struct ParamTypes(Vec<Option<PgType>>);

impl ParamTypes {
    pub(crate) fn given(types: &[Option<PgType>]) -> Self {
        ParamTypes(types.to_vec())
    }

    /// The type of the parameter of this number (from 0), which becomes `wanted` if it had none.
    pub(crate) fn infer(&mut self, number: usize, wanted: PgType) -> PgType {
        self.0.resize(self.0.len().max(number + 1), None);
        let known = self.0[number].filter(|ty| *ty != PgType::Unknown);
        *self.0[number].insert(known.unwrap_or(wanted))
    }

    /// The types so far, for another binder to start from.
    pub fn so_far(&self) -> Vec<Option<PgType>> {
        self.0.clone()
    }

    /// How many there are so far.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All types; text for those that have met nothing.
    ///
    /// # Errors
    /// 42P18 for one that was left out.
    pub fn finish(&self) -> Result<Vec<PgType>> {
        let finish = |(number, ty): (usize, &Option<PgType>)| match ty {
            Some(ty) => Ok(ty.or_text()),
            None => fail(
                code::INDETERMINATE_DATATYPE,
                format!("could not determine data type of parameter ${}", number + 1),
            ),
        };
        self.0.iter().enumerate().map(finish).collect()
    }
}

impl ExprBuilder<'_> {
    /// A reference to a parameter, or its value in a clause that decides the plan. Other clauses keep the reference,
    /// because GROUP BY, DISTINCT and ORDER BY compare their expressions.
    pub(crate) fn parameter_or_value(&self, number: usize, ty: Type) -> Expr {
        if let ParamValues::Known { values, substituted } = self.values
            && substituted.contains(&number)
            && matches!(self.clause(), Clause::Row("WHERE" | "JOIN/ON" | "FROM" | "LIMIT" | "OFFSET"))
            && !matches!(ty.base, PgType::Unknown | PgType::Void)
            && let Some(value) = values.get(number)
        {
            return Expr::constant(value.clone(), ty);
        }
        Expr::new(Op::Param(number), Vec::new(), ty)
    }
}
