//! How a regular expression pairs letters when it ignores case.
//!
//! Index expressions and partition keys of tables from cluster version 5 keep Unicode's case folding, because stored keys
//! depend on it. Other calls use PostgreSQL's case mappings, but only if that can change their result: a query must bind
//! to the same call as an index expression in order to use the index.

use sql_functions::{Letters, Resolved};
use sql_types::{Collation, Datum, PgType};

use super::input_collation;
use crate::expressions::ExprBuilder;
use crate::tree::Expr;

impl ExprBuilder<'_> {
    /// The letters of a call, given those that follow from its collation.
    pub(crate) fn with_case_pairs(&self, function: &Resolved, args: &[Expr]) -> Letters {
        if !self.orders_like_queries || !self.applies_collations || function.letters == Letters::Ascii {
            return function.letters;
        }

        if let Some(pattern) = pattern_ignoring_case(function, args) {
            if function.extension().is_none() && self.is_turkic(input_collation(args)) {
                return Letters::Turkic;
            }
            if text_of(pattern).is_none_or(may_leave_ascii) {
                return Letters::Mapped;
            }
        }

        let has_pattern = |path: &Datum| {
            let text = sql_types::to_text(path, PgType::JsonPath, -1, &self.context.session.types);
            text.contains("like_regex") && may_leave_ascii(&text)
        };
        match args {
            [_, path, ..] if path.ty.base == PgType::JsonPath && path.as_const().is_none_or(has_pattern) => {
                Letters::Mapped
            }
            _ => function.letters,
        }
    }

    /// PostgreSQL pairs `I` with `i` under ICU, and under a database's default collation whatever its locale.
    fn is_turkic(&self, collation: Collation) -> bool {
        let locale = self.context.catalog.locale_of(self.context.session.database_id, collation);
        !collation.is_default() && locale.is_some_and(|locale| locale.icu.is_none() && locale.has_turkic_ctype())
    }
}

/// The pattern of a call that may ignore case.
fn pattern_ignoring_case<'e>(function: &Resolved, args: &'e [Expr]) -> Option<&'e Expr> {
    let [_, pattern, rest @ ..] = args else { return None };
    let is_citext = function.extension() == Some("citext");
    let takes_pattern = function.name.starts_with("regexp_")
        || matches!(function.name, "~" | "~*" | "substring" | "citext_regex")
        || (is_citext && function.name == "replace");
    if !takes_pattern || !(is_citext || pattern.ty.base.is_string()) {
        return None;
    }

    let flags = rest.iter().skip(usize::from(function.name == "regexp_replace")).filter(|arg| arg.ty.base.is_string());
    let has_flag = flags.map(text_of).any(|flags| flags.is_none_or(|flags| flags.contains('i')));
    let has_options = text_of(pattern).is_none_or(|text| text.starts_with("(?") || text.starts_with("***"));
    (is_citext || function.name == "~*" || has_flag || has_options).then_some(pattern)
}

fn text_of(expr: &Expr) -> Option<&str> {
    let value = expr.as_const()?;
    if expr.ty.base == PgType::Citext { Some(value.encoded_text()) } else { value.as_str() }
}

/// Whether a pattern may name a character outside ASCII, directly or by its code.
fn may_leave_ascii(pattern: &str) -> bool {
    let is_code = |escape: &str| escape.starts_with(['u', 'U', 'x', '2', '3', '4', '5', '6', '7']);
    !pattern.is_ascii() || pattern.split('\\').skip(1).any(is_code)
}
