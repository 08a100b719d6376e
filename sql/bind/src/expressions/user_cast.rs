//! User-defined casts. Lookups use base types, so a cast that names a domain is never applied, as in PostgreSQL.
//!
//! A stored definition records the call of a cast's function, so creating or dropping a cast never changes its results.

use sql_catalog::{NameRules, UserCast};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_types::{CastContext, PgType, Type};

use super::ExprBuilder;
use super::observed::Coercion;
use crate::errors::{Result, fail};
use crate::tree::{Expr, Op};

/// Limit on the lists of argument types that are tried for one call.
const SIGNATURES_MAX: usize = 1024;

impl<'a> ExprBuilder<'a> {
    /// The user-defined cast between two types, or between their elements.
    pub(crate) fn user_cast(&self, from: PgType, to: PgType) -> Option<UserCast> {
        let find = |from, to| self.context.catalog.applicable_cast(self.context.session, from, to);
        let cast = (from != to).then(|| find(from, to).or_else(|| find(from.element()?, to.element()?)))??;

        let is_stored = self.is_stored || self.is_stored_text || self.views.is_within();
        (!is_stored || is_built_in_conversion(cast)).then_some(cast)
    }

    /// Converts a value with its [`ExprBuilder::user_cast`]. The caller applies the type modifier.
    pub(crate) fn apply_user_cast(&mut self, cast: UserCast, mut value: Expr, to: PgType) -> Result<Expr> {
        // Only a value that has a node can be stored with its cast.
        let tag = std::mem::take(&mut value.tag);
        let is_lost = self.observes_coercions() && tag.index().is_none();
        if !is_built_in_conversion(cast) && (is_lost || cast.target != to) {
            return Err(unsupported_cast(if is_lost { "this part of a stored definition" } else { "an array" }));
        }
        self.observe(tag, || Coercion { to, constant: None, user_cast: Some(cast) });

        let explicit = || Op::Cast(CastContext::Explicit);
        let value = match cast.function {
            Some(function) => self.support_call(function, vec![value])?,
            None if is_built_in_conversion(cast) => return self.make(explicit(), vec![value], to),
            None => self.make(explicit(), vec![value], PgType::Text)?,
        };
        if value.ty.declared() == to { Ok(value) } else { self.make(explicit(), vec![value], to) }
    }

    /// Applies the casts of [`ExprBuilder::implicit_cast_types`].
    pub(crate) fn apply_implicit_casts<'e>(
        &mut self,
        args: impl IntoIterator<Item = &'e mut Expr>,
        accepts: impl Fn(&[Type]) -> bool,
    ) -> Result<()> {
        if self.is_stored || self.context.catalog.user_casts(self.context.session.database_id).next().is_none() {
            return Ok(());
        }

        let args = Vec::from_iter(args);
        let types = self.implicit_cast_types(args.iter().map(|arg| &arg.ty), accepts)?;
        for (arg, ty) in args.into_iter().zip(&types) {
            if arg.ty.base != ty.base {
                *arg = self.cast(arg.clone(), ty, CastContext::Implicit)?;
            }
        }
        Ok(())
    }

    /// If no overload accepts these types, the types after the fewest implicit casts with which one does. Text is
    /// preferred. Empty if no cast is needed, or none helps.
    pub(crate) fn implicit_cast_types<'t>(
        &self,
        given: impl Iterator<Item = &'t Type>,
        accepts: impl Fn(&[Type]) -> bool,
    ) -> Result<Vec<Type>> {
        let FunctionContext { catalog, session } = self.context;
        let is_applied = |cast: &UserCast| {
            cast.context == CastContext::Implicit
                && catalog.domains_of(cast.target).next().is_none()
                && self.name_rules().sees(cast.id)
        };
        let casts = Vec::from_iter(catalog.user_casts(session.database_id).filter(is_applied));

        let given = Vec::from_iter(given.map(|ty| self.with_fields(ty)));
        if casts.is_empty() || accepts(&given) {
            return Ok(Vec::new());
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
        Ok(signatures.into_iter().next().unwrap_or_default())
    }

    /// The rules for the names in the text that is being bound.
    pub(crate) fn name_rules(&self) -> NameRules<'a> {
        self.context.catalog.name_rules(self.context.session).within(self.variables.routine_id())
    }
}

/// Whether a cast only changes the context of the conversion to or from text that every type has.
pub(crate) fn is_built_in_conversion(cast: UserCast) -> bool {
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

pub(crate) fn unsupported_cast(place: &str) -> SqlError {
    SqlError::unsupported(format!("this user-defined cast in {place}")).hint("Call its function, or cast through text.")
}
