//! Index expressions from cluster version 4. They must keep their old values, or their entries could not be found again.
//!
//! That version ignored collations, ordered `"char"` as text, and dropped the blanks of a `bpchar` without a length.

use sql_functions::Resolved;
use sql_types::PgType;

use crate::errors::Result;
use crate::expressions::ExprBuilder;
use crate::tree::Expr;

impl ExprBuilder<'_> {
    /// The replacement for a call in such an index, if the function's result has changed since.
    pub(crate) fn legacy_call(&mut self, function: &Resolved, args: &[Expr]) -> Result<Option<Expr>> {
        let Some(first) = args.first().filter(|_| !self.applies_collations) else { return Ok(None) };
        let was_of_text = match function.name {
            "~~" | "~~*" | "~" | "~*" | "octet_length" => first.ty.base == PgType::Bpchar && first.ty.typmod < 0,
            "greatest" | "least" => first.ty.base == PgType::QChar,
            _ => false,
        };
        if !was_of_text {
            return Ok(None);
        }

        let texts = self.coerce_all(args.to_vec(), &vec![PgType::Text; args.len()])?;
        let call = self.call(function.name, texts)?;
        self.coerce(call, function.result.base).map(Some)
    }
}
