//! Literals and parameters.

use sql_catalog::definition::Constant;
use sql_functions::FunctionContext;
use sql_types::{Datum, PgType, Type};

use super::ExprBuilder;
use crate::errors::Result;
use crate::tree::Expr;

impl ExprBuilder<'_> {
    /// The value of a constant node.
    pub(crate) fn constant(&mut self, constant: &Constant, ty: &Type) -> Result<Expr> {
        let FunctionContext { catalog, session } = self.context;
        let value = match constant {
            Constant::Text(text) if ty.base == PgType::Unknown => Datum::Text(text.clone()),
            _ => catalog.constant_value(constant, ty.base, session.types.folding)?,
        };

        // The fields of a composite constant may have domains.
        let value = Expr::constant(value, ty.clone());
        if ty.base.user_oid().is_some() { self.constrained(value, ty) } else { Ok(value) }
    }

    /// The parameter of this number, from 0, whose type becomes `wanted` if it had none.
    pub(crate) fn parameter(&mut self, number: usize, wanted: PgType) -> Result<Expr> {
        let ty = self.context.catalog.user_types().resolve(&self.params.infer(number, wanted).into())?;
        self.constrained(self.parameter_or_value(number, ty.base.into()), &ty)
    }
}

pub(crate) fn null() -> Expr {
    Expr::constant(Datum::Null, PgType::Unknown)
}

pub(crate) fn string(text: &str) -> Expr {
    Expr::constant(text.into(), PgType::Unknown)
}

pub(crate) fn integer(value: i32) -> Expr {
    Expr::constant(Datum::Int4(value), PgType::Int4)
}
