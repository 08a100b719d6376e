//! COLLATE clauses, and the order of strings.
//!
//! A collation is part of an expression's type, and passes from arguments to results: see [`Type::collated_like`]. It takes
//! effect when a call is bound, so plans do not depend on it.

use sql_error::{SqlError, code};
use sql_functions::{BYTE_OF, Letters};
use sql_types::{Collation, PgType, Type};
use sqlparser::ast::{self, ObjectName};

use super::{Binder, Result, fail, name_parts};
use crate::tree::Expr;

/// The collation that a COLLATE clause names for values of a type.
///
/// # Errors
/// 0A000 for an unsupported collation, 42804 for a type that has none.
pub fn find_collation(name: &ObjectName, ty: PgType) -> Result<Collation> {
    if !ty.or_text().is_collatable() {
        return fail(code::DATATYPE_MISMATCH, format!("collations are not supported by type {ty}"));
    }
    let found = name_parts(name)?.last().and_then(|name| Collation::named(name));
    found.ok_or_else(|| SqlError::unsupported(format!("the collation {name}")))
}

impl Binder<'_> {
    /// `expr COLLATE name`.
    pub(super) fn collate(&mut self, expr: &ast::Expr, name: &ObjectName) -> Result<Expr> {
        let mut value = self.bind(expr)?;
        if value.ty.base.or_text().is_collatable() || !(self.is_from_catalog() || self.is_in_routine()) {
            value.ty.collation = find_collation(name, value.ty.base)?;
            value.ty.has_explicit_collation = true;
        }
        Ok(value)
    }

    /// Whether the text may have been stored by an earlier release, which checked less.
    pub(super) fn is_from_catalog(&self) -> bool {
        self.is_stored_text || self.text.is_empty() || self.is_within_view() || self.pinned.is_some()
    }

    /// Whether the text is a routine's body. An earlier release may have stored it, but its names need privileges.
    pub(super) fn is_in_routine(&self) -> bool {
        !matches!(self.variables, super::variable::Known::None)
    }

    /// Rejects arguments with different COLLATE clauses.
    pub(super) fn check_collations(&self, args: &[Expr]) -> Result<()> {
        let mut explicit = args.iter().filter(|arg| arg.ty.has_explicit_collation).map(|arg| arg.ty.collation.name());
        if let Some(first) = explicit.next()
            && let Some(other) = explicit.find(|other| *other != first)
            && !(self.is_from_catalog() || self.is_in_routine())
        {
            return fail(
                "42P21",
                format!("collation mismatch between explicit collations \"{first}\" and \"{other}\""),
            );
        }
        Ok(())
    }

    /// The characters that a function of these arguments treats as letters.
    pub(super) fn letters_for(&self, args: &[Expr]) -> Letters {
        let collation = Type::from(PgType::Text).collated_like(args.iter().map(|arg| &arg.ty)).collation;
        let database = self.context.catalog.database_by_id(self.context.session.database_id);
        let is_ascii = !collation.is_default() || database.is_some_and(|database| database.locale.is_ascii());
        if is_ascii && self.applies_collations { Letters::Ascii } else { Letters::Unicode }
    }

    /// The expression to order a value by. A `"char"` is held and indexed as escaped text, but ordered by its byte.
    pub(super) fn sortable(&mut self, value: Expr) -> Result<Expr> {
        if value.ty.base == PgType::QChar && self.applies_collations {
            self.call(BYTE_OF, vec![value])
        } else {
            Ok(value)
        }
    }
}
