//! COLLATE clauses, and the functions that depend on a collation.
//!
//! A collation is part of an expression's type, and passes from arguments to results: see [`Type::collated_like`]. It takes
//! effect when an operation is bound, here or in `sort_keys`, so plans need not look at types for it.

use sql_catalog::string_order::indeterminate;
use sql_error::SqlError;
use sql_functions::{Letters, Resolved};
use sql_types::{Collation, Datum, PgType, Type};

use super::ExprBuilder;
use crate::errors::{Result, fail};
use crate::names::check_collatable;
use crate::tree::Expr;

pub(crate) const COLLATION_MISMATCH: &str = "42P21";

/// The collation of an operation on these arguments.
pub(crate) fn input_collation(args: &[Expr]) -> Collation {
    Type::from(PgType::Text).collated_like(args.iter().map(|arg| &arg.ty)).collation
}

/// Whether two expressions have the same value and the same collation.
pub(crate) fn is_same_key(one: &Expr, other: &Expr) -> bool {
    one == other && one.ty.effective_collation() == other.ty.effective_collation()
}

/// The error for a sort or grouping key that combines strings whose collations conflict.
pub(crate) fn implicit_mismatch() -> SqlError {
    SqlError::new(COLLATION_MISMATCH, "collation mismatch between implicit collations")
        .hint("You can choose the collation by applying the COLLATE clause to one or both expressions.")
}

impl ExprBuilder<'_> {
    /// `COLLATION FOR (value)`.
    pub(crate) fn collation_for(&self, value: &Expr) -> Result<Expr> {
        check_collatable(value.ty.base)?;
        let is_known = value.ty.base != PgType::Unknown || value.ty.has_explicit_collation;
        let name = self.context.to_owned().object_name(value.ty.effective_collation().oid()).filter(|_| is_known);
        Ok(Expr::constant(name.map_or(Datum::Null, Datum::Text), PgType::Text))
    }

    /// Whether the text may have been stored by an earlier release, which checked less.
    pub(crate) fn is_from_catalog(&self) -> bool {
        self.is_stored_text || !self.has_text || self.views.is_within() || self.is_stored
    }

    /// Rejects arguments with different COLLATE clauses.
    pub(crate) fn check_collations(&self, args: &[Expr]) -> Result<()> {
        let mut explicit = args.iter().filter(|arg| arg.ty.has_explicit_collation).map(|arg| arg.ty.collation);
        let Some(first) = explicit.next() else { return Ok(()) };

        // Under a linguistic locale, the choice between "default" and "C" would change the order.
        let is_linguistic = |collation| {
            matches!(self.context.catalog.collator(self.context.session.database_id, collation), Ok(Some(_)))
        };
        let is_stored = self.is_from_catalog() || self.variables.is_routine();
        let differs = |other: Collation| {
            other.conflicts_with(first) || (!is_stored && is_linguistic(other) != is_linguistic(first))
        };
        let Some(other) = explicit.find(|other| differs(*other)) else { return Ok(()) };

        let [first, other] =
            [first, other].map(|one| self.context.catalog.object(one.oid()).map_or("", |one| &one.name));
        fail(COLLATION_MISMATCH, format!("collation mismatch between explicit collations \"{first}\" and \"{other}\""))
    }

    /// The characters that a function of these arguments treats as letters.
    pub(crate) fn letters_for(&self, function: &Resolved, args: &[Expr]) -> Result<Letters> {
        if !self.applies_collations {
            return Ok(Letters::Unicode);
        }
        let collation = input_collation(args);
        if collation == Collation::Indeterminate {
            return Err(indeterminate(&format!("{}() function", function.name)));
        }

        Ok(match self.context.catalog.locale_of(self.context.session.database_id, collation) {
            Some(locale) if let Some(collator) = locale.case_rules()? => Letters::Icu(collator),
            Some(locale) if locale.is_ascii() => Letters::Ascii,
            _ => Letters::Unicode,
        })
    }
}
