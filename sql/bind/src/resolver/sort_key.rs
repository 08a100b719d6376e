//! The direction of a sort key, and its operator after USING.
//!
//! Only the `<` and `>` members of btree operator families can sort. Those of user-defined families are refused.

use sql_catalog::IndexMethod;
use sql_catalog::definition::{NodeId, SortFamily, SortKey};
use sql_error::{SqlError, code};
use sql_parser::sort_key_parts;
use sql_types::{PgType, Type};
use sqlparser::ast;

use super::{Resolver, Value, opaque};
use crate::errors::{Result, refuse_any};
use crate::tree::Expr;

impl<'a> Resolver<'a> {
    /// The keys of an ORDER BY that cannot name result columns, and their values.
    pub(super) fn sort_values(&mut self, keys: &'a [ast::OrderByExpr]) -> Result<(Vec<SortKey<NodeId>>, Vec<Expr>)> {
        let resolve = |key: &'a ast::OrderByExpr| {
            let Value { node, expr } = self.expression(sort_key_parts(key).0)?;
            Ok((self.ordered(node, &expr.ty, key)?, expr))
        };
        keys.iter().map(resolve).collect()
    }

    /// A key of type `ty`, with the clauses that are written after it.
    pub(super) fn ordered<T>(&mut self, key: T, ty: &Type, syntax: &ast::OrderByExpr) -> Result<SortKey<T>> {
        let operator = Vec::from_iter(sort_key_parts(syntax).1.iter().map(|part| part.value.clone()));
        let (family, is_descending) = match operator.split_last() {
            Some((symbol, qualifier)) => self.ordering_operator(qualifier, symbol, ty)?,
            None => (None, syntax.options.asc == Some(false)),
        };
        Ok(SortKey { key, is_descending, nulls_first: syntax.options.nulls_first.unwrap_or(is_descending), family })
    }

    /// The family of an operator, unless that is the default, and whether it sorts in descending order.
    fn ordering_operator(
        &mut self,
        qualifier: &[String],
        symbol: &str,
        ty: &Type,
    ) -> Result<(Option<SortFamily>, bool)> {
        self.require_types()?;
        let ty = if ty.base == PgType::Unknown { PgType::Text.into() } else { ty.clone() };

        if let Some(operator) = self.user_operator(qualifier, symbol, &[&ty, &ty])? {
            refuse_any(&[(self.is_ordering_member(operator.id), "sorting by a user-defined operator family")])?;
        } else {
            let operand = opaque(0, Vec::new(), ty.clone());
            self.exprs.operator(symbol, operand.clone(), operand)?;

            let is_descending = symbol.contains('>');
            match symbol {
                "<" | ">" if ty.is_comparable() => return Ok((None, is_descending)),
                "#<#" | "#>#" if ty.base == PgType::Hstore => return Ok((None, is_descending)),
                "~<~" | "~>~" => return Ok((Some(SortFamily::Pattern), is_descending)),
                "*<" | "*>" => return Ok((Some(SortFamily::Image), is_descending)),
                _ => {}
            }
        }

        let message = format!("operator {symbol} is not a valid ordering operator");
        let hint = "Ordering operators must be \"<\" or \">\" members of btree operator families.";
        Err(SqlError::new(code::WRONG_OBJECT_TYPE, message).hint(hint))
    }

    /// Whether an operator is the `<` or the `>` of a user-defined btree family.
    fn is_ordering_member(&self, operator: u32) -> bool {
        let context = self.context.to_owned();
        let groups = context.operator_groups().filter(|group| group.method == IndexMethod::Btree);
        let members =
            Vec::from_iter(groups.flat_map(|group| &group.members).filter(|member| member.object == operator));
        members.iter().any(|member| member.slot.is_operator && matches!(member.slot.number, 1 | 5))
    }
}
