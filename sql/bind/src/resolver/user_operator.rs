//! Finds user-defined operators.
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
use sql_types::{PgType, Type, common_type};

use super::{Resolver, Value};
use crate::errors::Result;
use crate::tree::Comparison;

impl Resolver<'_> {
    /// The user-defined operator that is the best match for these operands, if it is not a built-in one.
    pub(super) fn user_operator(
        &self,
        qualifier: &[String],
        symbol: &str,
        operands: &[&Type],
    ) -> Result<Option<Arc<RoutineDescriptor>>> {
        let (catalog, checks_names) = (self.context.catalog, self.exprs.rights.checks_names);
        if let Some(schema) = qualifier.last().filter(|_| checks_names) {
            catalog.require_qualifier_usage(self.context.session, &[schema.as_str(), symbol])?;
        }

        // Stored text predates user-defined operators.
        if !catalog.has_routine_named(symbol) || !(checks_names || self.exprs.is_defining) || self.exprs.is_stored_text
        {
            return Ok(None);
        }
        self.require_types()?;

        let given = Vec::from_iter(operands.iter().map(|ty| ty.base));
        let rules = self.exprs.name_rules();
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
        let with_built_in = qualifier.is_empty() && !built_in_yields(symbol, &given);
        let built_in = if with_built_in { built_in_signatures(symbol) } else { Vec::new() };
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
        let chosen = choose_routine(symbol, &given, &signatures, with_built_in)?;
        Ok(chosen.and_then(|index| candidates.get(index)).map(|(operator, _)| Arc::clone(operator)))
    }

    /// The same for the operator before ANY or ALL.
    pub(super) fn quantified_operator(
        &self,
        qualifier: &[String],
        symbol: &str,
        operands: &[&Type],
    ) -> Result<Option<Arc<RoutineDescriptor>>> {
        match self.user_operator(qualifier, symbol, operands)? {
            Some(operator) if operator.returns_set => Err(misplaced(&operator)),
            found => Ok(found),
        }
    }

    /// Whether a user-defined operator applies in the comparison of a value with any of these.
    pub(super) fn implies_user_operator<'v>(
        &self,
        value: &Value,
        others: impl IntoIterator<Item = (&'static str, &'v Value)>,
    ) -> Result<bool> {
        let mut found = false;
        for (symbol, other) in others.into_iter().take_while(|_| self.infers_types) {
            found |= self.quantified_operator(&[], symbol, &[&value.expr.ty, &other.expr.ty])?.is_some();
        }
        Ok(found)
    }

    /// Checks the comparisons that the last node has implied. They can only apply built-in operators.
    pub(super) fn refuse_user_comparisons(&mut self, qualifier: &[String]) -> Result<()> {
        let comparisons = self.exprs.observed.as_mut().map(|observed| std::mem::take(&mut observed.comparisons));
        for (symbol, [left, right]) in comparisons.into_iter().flatten() {
            if let Some(operator) = self.user_operator(qualifier, &symbol, &[&left, &right])? {
                return Err(misplaced(&operator));
            }
        }
        Ok(())
    }
}

/// Whether the built-in operator for these operands came after users could define their own. Any of theirs that fits wins.
fn built_in_yields(symbol: &str, operands: &[PgType]) -> bool {
    match symbol {
        "<~>" | "<%>" | "*=" | "*<>" | "*<" | "*<=" | "*>" | "*>=" => true,
        "~~" | "!~~" => operands.contains(&PgType::Bytea),
        _ => false,
    }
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

fn misplaced(operator: &RoutineDescriptor) -> SqlError {
    SqlError::unsupported(format!("the user-defined operator {} in this construct", operator.name))
        .hint("Apply the operator directly to two values, or call its function.")
}
