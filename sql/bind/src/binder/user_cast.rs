//! User-defined casts. Lookups use base types, so a cast that names a domain is never applied, as in PostgreSQL.
//!
//! A stored definition records the call of a cast's function, so creating or dropping a cast never changes its results.

use sql_catalog::UserCast;
use sql_error::{SqlError, code};
use sql_types::{CastContext, PgType, Type};
use sqlparser::ast;

use super::{Binder, Result, fail};
use crate::tree::{Expr, Op};

/// Limit on the lists of argument types that are tried for one call.
const SIGNATURES_MAX: usize = 1024;

impl Binder<'_> {
    /// The user-defined cast between two types, or between their elements.
    pub(super) fn user_cast(&self, from: PgType, to: PgType) -> Option<UserCast> {
        let find = |from, to| self.context.catalog.applicable_cast(self.context.session, from, to);
        let cast = (from != to).then(|| find(from, to).or_else(|| find(from.element()?, to.element()?)))??;

        let is_stored = self.pinned.is_some() || self.is_stored_text || self.is_within_view();
        (!is_stored || is_built_in_conversion(cast)).then_some(cast)
    }

    /// Converts a value with its [`Binder::user_cast`]. The caller applies the type modifier.
    pub(super) fn apply_user_cast(&mut self, cast: UserCast, mut value: Expr, to: PgType) -> Result<Expr> {
        let explicit = || Op::Cast(CastContext::Explicit);
        if is_built_in_conversion(cast) {
            self.record_coercion(value.tag, &mut value, to);
            return self.make(explicit(), vec![value], to);
        }
        if self.recording.is_some() || cast.target != to {
            let place = if cast.target == to { "a stored definition" } else { "an array" };
            return Err(SqlError::unsupported(format!("this user-defined cast in {place}"))
                .hint("Call its function, or cast through text."));
        }

        let value = match cast.function {
            Some(function) => self.support_call(function, vec![value])?,
            None => self.make(explicit(), vec![value], PgType::Text)?,
        };
        if value.ty.declared() == to { Ok(value) } else { self.make(explicit(), vec![value], to) }
    }

    /// In a new definition, calls the function of the cast that is spelled out at `syntax`.
    pub(super) fn record_user_cast(&mut self, syntax: &ast::DataType, value: Expr, to: PgType) -> Result<Expr> {
        let cast = self.recording.as_ref().and_then(|_| self.user_cast(value.ty.base, to));
        let function = cast.filter(|cast| cast.target == to).and_then(|cast| cast.function);
        let Some(function) = function.filter(|id| self.context.catalog.routine(*id).is_some()) else {
            return Ok(value);
        };

        self.record_routine(syntax, function);
        self.support_call(function, vec![value])
    }

    /// If no overload accepts these arguments, applies the fewest implicit casts after which one does. Text is preferred.
    pub(super) fn apply_implicit_casts<'e>(
        &mut self,
        args: impl IntoIterator<Item = &'e mut Expr>,
        accepts: impl Fn(&[Type]) -> bool,
    ) -> Result<()> {
        let catalog = self.context.catalog;
        let is_applied = |cast: &UserCast| {
            cast.context == CastContext::Implicit
                && catalog.domains_of(cast.target).next().is_none()
                && self.name_rules().sees(cast.id)
        };
        let casts = Vec::from_iter(catalog.user_casts(self.context.session.database_id).filter(is_applied));
        // A stored definition would resolve again, with the casts of that time.
        if casts.is_empty() || self.recording.is_some() || self.pinned.is_some() {
            return Ok(());
        }
        let args = Vec::from_iter(args);
        let given = Vec::from_iter(args.iter().map(|arg| self.with_fields(&arg.ty)));
        if accepts(&given) {
            return Ok(());
        }

        let cost = |types: &Vec<Type>| {
            let changed = types.iter().zip(&given).filter(|(new, old)| new.base != old.base);
            (changed.clone().count(), changed.filter(|(new, _)| new.base != PgType::Text).count())
        };
        let mut signatures = reachable_signatures(&given, &casts);
        signatures.retain(|types| accepts(types));
        signatures.sort_by_key(cost);
        if matches!(&signatures[..], [best, next, ..] if cost(best) == cost(next)) {
            return fail(code::AMBIGUOUS_FUNCTION, "several implicit casts fit these arguments equally well");
        }

        for (arg, ty) in args.into_iter().zip(signatures.first().into_iter().flatten()) {
            if arg.ty.base != ty.base {
                *arg = self.cast(arg.clone(), ty, CastContext::Implicit)?;
            }
        }
        Ok(())
    }
}

/// Whether a cast only changes the context of the conversion to or from text that every type has.
fn is_built_in_conversion(cast: UserCast) -> bool {
    cast.function.is_none() && (cast.source.is_string() || cast.target.is_string())
}

/// The argument types after casting any of the arguments; none if there are too many ways.
fn reachable_signatures(given: &[Type], casts: &[UserCast]) -> Vec<Vec<Type>> {
    let mut signatures = vec![given.to_vec()];
    for (at, ty) in given.iter().enumerate() {
        let unchanged = signatures.len();
        for cast in casts.iter().filter(|cast| cast.source == ty.base) {
            if signatures.len() > SIGNATURES_MAX {
                return Vec::new();
            }
            signatures.extend_from_within(..unchanged);
            signatures.iter_mut().rev().take(unchanged).for_each(|types| types[at] = cast.target.into());
        }
    }
    signatures
}
