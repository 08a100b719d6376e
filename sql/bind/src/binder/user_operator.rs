//! User-defined operators, which are bound as calls of their functions.
//!
//! Constructs such as IN, LIKE and CASE imply an operator, and find it by its symbol. Where a user-defined one is the best
//! match but cannot be applied, the statement is refused: the built-in operator would give other results.
//!
//! Source: PostgreSQL 15 manual, 10.2 (operators).

use std::sync::Arc;

use sql_catalog::RoutineDescriptor;
use sql_catalog::pg_catalog::operators;
use sql_error::SqlError;
use sql_functions::{Polymorphism, choose_routine};
use sql_types::identifiers::qualified_name;
use sql_types::{PgType, Type, common_type};
use sqlparser::ast;

use super::{Binder, Result};
use crate::tree::{Comparison, Expr, Op};

impl Binder<'_> {
    /// Binds operators without regard to user-defined ones.
    pub(super) fn with_built_in_operators<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let was_hidden = std::mem::replace(&mut self.hides_user_operators, true);
        let bound = bind(self);
        self.hides_user_operators = was_hidden;
        bound
    }

    /// The user-defined operator that is the best match for these operands, if it is not a built-in one.
    pub(super) fn user_operator(
        &self,
        qualifier: &[String],
        symbol: &str,
        operands: &[&Type],
    ) -> Result<Option<Arc<RoutineDescriptor>>> {
        if let Some(schema) = qualifier.last().filter(|_| self.rights.checks_names && self.pinned.is_none()) {
            self.context.catalog.require_qualifier_usage(self.context.session, &[schema.as_str(), symbol])?;
        }

        // Stored definitions keep the operators that they were created with.
        let is_written =
            (self.rights.checks_names || self.recording.is_some()) && self.pinned.is_none() && !self.is_within_view();
        let catalog = self.context.catalog;
        if !catalog.has_routine_named(symbol) || !is_written || self.is_stored_text || self.hides_user_operators {
            return Ok(None);
        }

        let given = Vec::from_iter(operands.iter().map(|ty| ty.base));
        let rules = self.name_rules();
        let schemas = self.function_schemas(&[qualifier, &[symbol.to_owned()]].concat())?;
        let is_candidate = |id: u32| {
            rules.sees(id)
                && (!qualifier.is_empty()
                    || rules.may_take_call(id, operands.iter().map(|ty| ty.declared()))
                    || !has_built_in_operator(symbol, operands))
        };

        let mut candidates: Vec<(&Arc<RoutineDescriptor>, Vec<PgType>)> = Vec::new();
        for operator in catalog.overloads(&schemas, symbol, true, is_candidate) {
            let types =
                operator.inputs().map(|input| Ok(catalog.type_of(input.ty)?.base)).collect::<Result<Vec<_>>>()?;
            candidates.extend(Polymorphism::fits(&types, &given).then_some((operator, types)));
        }
        if candidates.is_empty() {
            return Ok(None);
        }

        let is_established = |operator: &RoutineDescriptor| {
            !rules.is_newer_than_body(operator)
                || rules.may_take_call(operator.id, operands.iter().map(|ty| ty.declared()))
        };
        let home = candidates.iter().find(|(own, _)| is_established(own)).map(|(own, _)| own.schema_id);
        let mut is_earlier = true;
        candidates.retain(|(operator, _)| {
            is_earlier &= Some(operator.schema_id) != home;
            is_earlier || is_established(operator)
        });

        // An exact match wins. For this test, an untyped operand has the type of the other.
        let built_in = if qualifier.is_empty() { built_in_signatures(symbol) } else { Vec::new() };
        let sides = operands.iter().zip(operands.iter().rev());
        let exact =
            Vec::from_iter(sides.map(|(own, other)| if own.base == PgType::Unknown { other } else { own }.declared()));
        let is_exact =
            |operator: &RoutineDescriptor| operator.inputs().map(|input| input.ty.pg_type()).eq(exact.iter().copied());
        if built_in.contains(&exact) {
            return Ok(None);
        }
        if let Some((operator, _)) = candidates.iter().find(|(operator, _)| is_exact(operator)) {
            return Ok(Some(Arc::clone(operator)));
        }

        candidates.retain(|(_, types)| !built_in.contains(types));
        let signatures = Vec::from_iter(candidates.iter().map(|(_, types)| types.clone()).chain(built_in));
        let chosen = choose_routine(symbol, &given, &signatures, qualifier.is_empty())?;
        Ok(chosen.and_then(|index| candidates.get(index)).map(|(operator, _)| Arc::clone(operator)))
    }

    /// Applies an operator that the statement spells out at `syntax`.
    pub(super) fn written_operator<S: 'static>(
        &mut self,
        syntax: &S,
        operator: Arc<RoutineDescriptor>,
        operands: Vec<Expr>,
    ) -> Result<Expr> {
        self.require_open_schema(operator.id)?;
        self.record_routine(syntax, operator.id);
        let call = self.operator_call(operator, operands)?;
        self.place_set_function(call)
    }

    /// Applies an operator as a part of another construct.
    pub(super) fn implied_operator(&mut self, operator: Arc<RoutineDescriptor>, operands: Vec<Expr>) -> Result<Expr> {
        if self.recording.is_some() || operator.returns_set {
            return Err(misplaced(&operator));
        }
        self.require_open_schema(operator.id)?;
        self.operator_call(operator, operands)
    }

    /// Whether a user-defined `=` or `<>` applies to an entry of an IN list.
    pub(super) fn has_user_equality(&self, value: &Expr, list: &[Expr]) -> Result<bool> {
        for symbol in ["=", "<>"].into_iter().filter(|symbol| self.context.catalog.has_routine_named(symbol)) {
            for entry in list {
                if self.user_operator(&[], symbol, &[&value.ty, &entry.ty])?.is_some() {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Whether a value is in such a list. NOT IN is defined by `<>`; the caller negates the result.
    pub(super) fn in_list_by_symbol(&mut self, value: Expr, mut list: Vec<Expr>, is_negated: bool) -> Result<Expr> {
        // Several constants get a common type, which is a domain only if all have it.
        if list.len() > 1
            && list.iter().any(|entry| entry.ty.declared() != value.ty.declared())
            && !list.iter().any(|entry| self.uses_own_columns(entry))
            && let Ok(ty) = common_type(std::iter::once(&value).chain(&list).map(|entry| entry.ty.base))
        {
            let retype = |entry| self.coerce(entry, ty).and_then(|entry| self.relabel(entry, ty.into()));
            list = list.into_iter().map(retype).collect::<Result<_>>()?;
        }

        let (by, connective) = if is_negated { (Comparison::NotEqual, Op::And) } else { (Comparison::Equal, Op::Or) };
        self.sharing(value, |binder, value| {
            let tests =
                list.into_iter().map(|entry| binder.compare(by, value.clone(), entry)).collect::<Result<_>>()?;
            binder.not_if(is_negated, Expr::connect(connective, tests))
        })
    }

    /// For the constructs that can only apply built-in operators.
    pub(super) fn refuse_user_operator(&self, qualifier: &[String], symbol: &str, operands: &[&Type]) -> Result<()> {
        self.user_operator(qualifier, symbol, operands)?.map_or(Ok(()), |operator| Err(misplaced(&operator)))
    }

    pub(super) fn operator_call(&mut self, operator: Arc<RoutineDescriptor>, operands: Vec<Expr>) -> Result<Expr> {
        let places = (0..operands.len()).collect();
        self.routine_call((operator, places), operands.into_iter().map(|operand| (None, operand)).collect())
    }
}

/// The names before the symbol in `OPERATOR(schema.symbol)`.
pub(super) fn qualifier_of(op: &ast::BinaryOperator) -> Vec<String> {
    let ast::BinaryOperator::PGCustomBinaryOperator(parts) = op else { return Vec::new() };
    parts[..parts.len() - 1].iter().flat_map(|part| qualified_name(part).unwrap_or_default()).collect()
}

/// Whether a built-in operator takes these operands.
fn has_built_in_operator(symbol: &str, operands: &[&Type]) -> bool {
    let types = Vec::from_iter(operands.iter().copied().cloned());
    let given = Vec::from_iter(types.iter().map(|ty| ty.base));
    let has_extension_type = given.iter().any(|ty| ty.is_from_extension());

    built_in_signatures(symbol).iter().any(|declared| Polymorphism::fits(declared, &given))
        || sql_functions::resolve(symbol, &types).is_ok_and(|own| own.extension().is_none() || has_extension_type)
        || (has_extension_type && Comparison::by_symbol(symbol).is_some() && common_type(given.iter().copied()).is_ok())
}

fn built_in_signatures(symbol: &str) -> Vec<Vec<PgType>> {
    let named = operators().iter().filter(|operator| operator.symbol == symbol);
    named
        .filter_map(|operator| operator.sides.into_iter().filter(|side| *side != 0).map(PgType::from_oid).collect())
        .collect()
}

pub(super) fn misplaced(operator: &RoutineDescriptor) -> SqlError {
    SqlError::unsupported(format!("the user-defined operator {} in this construct", operator.name))
        .hint("Apply the operator directly to two values, or call its function.")
}
