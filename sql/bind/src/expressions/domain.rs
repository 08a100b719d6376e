//! Domains: a value that becomes one, or an array or a composite with one in it, passes an [`Op::Constrain`].
//!
//! Constraints are not folded, as PostgreSQL does not fold them: a value that is never computed is never refused.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_types::{PgType, Type};

use super::ExprBuilder;
use crate::errors::Result;
use crate::tree::{Constraints, Expr, Op, Traits};

/// The constraints that a statement has bound already, by declared type; `None` where there are none.
pub(crate) type KnownConstraints = BTreeMap<PgType, Option<Arc<Constraints>>>;

thread_local! {
    /// The types whose constraints are being bound. A cycle can pass through the binders of function bodies and defaults.
    static IN_PROGRESS: RefCell<BTreeSet<PgType>> = const { RefCell::new(BTreeSet::new()) };
}

/// A type's entry in [`IN_PROGRESS`].
struct InProgress(PgType);

impl InProgress {
    fn begin(ty: PgType) -> Result<Self> {
        if !IN_PROGRESS.with_borrow_mut(|types| types.insert(ty)) {
            return Err(
                sql_error::stack::too_deep().detail("A constraint of a domain converts a value to that domain.")
            );
        }
        Ok(InProgress(ty))
    }
}

impl Drop for InProgress {
    fn drop(&mut self) {
        IN_PROGRESS.with_borrow_mut(|types| types.remove(&self.0));
    }
}

impl ExprBuilder<'_> {
    /// A value that was read as the base of a type, as a value of the type itself.
    pub fn constrained(&mut self, value: Expr, to: &Type) -> Result<Expr> {
        let mut ty = Type { domain: to.domain, ..value.ty.clone() };
        if !to.collation.is_default() && !ty.has_explicit_collation {
            ty.collation = to.collation;
        }
        let all = self.constraints_of(to.declared())?;
        match all.as_ref().and_then(|all| self.remaining_constraints(all, &value)) {
            Some(constraints) => {
                self.calls_routines |= constraints.calls_routines();
                Ok(Expr::new(Op::Constrain(constraints), vec![value], ty))
            }
            None if all.is_some() || to.domain.is_some() => self.relabel(value, ty),
            None => Ok(value),
        }
    }

    /// The constraints that a value has yet to pass. As in PostgreSQL, a role that only copies a value of a domain, by
    /// itself or into a row, does not run the domain's functions.
    fn remaining_constraints(&self, constraints: &Arc<Constraints>, value: &Expr) -> Option<Arc<Constraints>> {
        if !constraints.calls_routines() {
            return Some(constraints.clone());
        }
        if value.ty.declared() == constraints.ty && self.is_checked(value) {
            return None;
        }

        let row = if matches!(value.op, Op::Cast(_)) { &value.args[0] } else { value };
        if row.op != Op::Row {
            return Some(constraints.clone());
        }
        let fields = constraints.fields.iter().filter_map(|(place, field)| match row.args.get(*place) {
            Some(arg) => Some((*place, self.remaining_constraints(field, arg)?)),
            None => Some((*place, field.clone())),
        });
        Some(Arc::new(Constraints { fields: fields.collect(), ..Constraints::clone(constraints) }))
    }

    /// Whether a value has passed the constraints of its type, when it was stored, assigned or cast.
    pub fn is_checked(&self, value: &Expr) -> bool {
        match value.op {
            Op::Column(id) => {
                let origin = self.columns.get(id).and_then(|column| column.origin.as_ref());
                let stored =
                    origin.filter(|(table, _)| !table.is_plain_view()).and_then(|(table, at)| table.columns.get(*at));
                stored.is_some_and(|column| column.full_type().declared() == value.ty.declared())
            }
            // A routine's variable. A client's parameter has the base type. Assigning a field does not check its row.
            Op::Param(_) => value.ty.domain.is_some() && !value.ty.base.is_row(),
            Op::Constrain(_) => true,
            _ => false,
        }
    }

    /// What the domains in a declared type demand; `None` if they demand nothing.
    pub fn constraints_of(&mut self, declared: PgType) -> Result<Option<Arc<Constraints>>> {
        if declared.user_oid().is_none() {
            return Ok(None);
        }
        if let Some(known) = self.constraints.get(&declared) {
            return Ok(known.clone());
        }
        let _in_progress = InProgress::begin(declared)?;
        let bound = self.bind_constraints(declared)?;
        let demands =
            bound.not_null || !bound.checks.is_empty() || bound.elements.is_some() || !bound.fields.is_empty();
        let bound = demands.then(|| Arc::new(bound));
        self.constraints.insert(declared, bound.clone());
        Ok(bound)
    }

    /// Adds a column without a name, for a value that is yet to be checked against the domains of its type.
    pub fn unchecked_input(&mut self, ty: &Type) -> Expr {
        let id = self.new_column(Type { domain: None, ..ty.clone() });
        self.column(id)
    }

    /// The type of VALUE in a domain's check. As in PostgreSQL, it has the collation of the underlying type.
    pub(crate) fn checked_type(&self, over: &Type) -> Result<Type> {
        let collation = self.context.catalog.user_types().resolve(&over.declared().into())?.collation;
        Ok(Type { collation, ..over.clone() })
    }

    /// The constraints of the innermost domain come first, and those of one domain in the order of their names.
    fn bind_constraints(&mut self, ty: PgType) -> Result<Constraints> {
        let catalog = self.context.catalog;
        let domains: Vec<_> = catalog.domains_of(ty).map(|(_, domain)| domain).collect();
        let (mut checks, mut fields) = (Vec::new(), Vec::new());
        for domain in domains.iter().rev() {
            let first = checks.len();
            for check in &domain.checks {
                checks.push((check.name.clone(), self.domain_check(&check.expression, &domain.over)?));
            }
            checks[first..].sort_by(|one, other| one.0.cmp(&other.0));
        }
        let base = domains.last().map_or(ty, |domain| domain.over.declared());
        let elements = base.element().map(|element| self.constraints_of(element)).transpose()?.flatten();
        for (place, field) in catalog.user_types().fields(base).into_iter().flat_map(|all| all.iter()).enumerate() {
            fields.extend(self.constraints_of(field.ty.declared())?.map(|constraints| (place, constraints)));
        }
        let of_parts = elements.iter().chain(fields.iter().map(|(_, field)| field)).map(|part| part.traits);
        let traits =
            checks.iter().map(|(_, check)| check.traits).chain(of_parts).fold(Traits::default(), |all, one| all | one);
        Ok(Constraints { ty, not_null: domains.iter().any(|domain| domain.not_null), checks, elements, fields, traits })
    }
}
