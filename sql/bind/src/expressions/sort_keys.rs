//! Makes operations that compare strings follow a collation, by applying them to sort keys.
//!
//! ```text
//!   a < b          sort_key(a) < sort_key(b)
//!   ORDER BY a     ORDER BY sort_key(a)
//!   max(a)         uncollated(max(collated(a)))
//!   a = b          unchanged, unless the collation is nondeterministic; likewise IN, GROUP BY, DISTINCT and UNION
//! ```
//!
//! Invariant: in a bound tree, a comparison of bare strings compares bytes. No operator of any execution mode needs to
//! know about collations.

use std::sync::Arc;

use sql_catalog::definition::SortFamily;
use sql_catalog::string_order::OrderRules;
use sql_error::{SqlError, code};
use sql_functions::{AggregateFunction, COLLATED, Resolved, SORT_KEY, StringOrder, UNCOLLATED, resolve};
use sql_types::{Collation, PgType, Type};

use super::ExprBuilder;
use super::collation::{implicit_mismatch, input_collation};
use crate::errors::Result;
use crate::tree::{AggregateCall, Expr, Op};

/// The part of a collation that an operation depends on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compared {
    Equality,
    Order,
}

impl ExprBuilder<'_> {
    /// The expression to order a value by.
    pub(crate) fn sortable(&self, value: Expr) -> Result<Expr> {
        self.keyed(value, Compared::Order)
    }

    /// The value whose default order is that of `value` in this operator family.
    pub(crate) fn in_family(&mut self, value: Expr, family: Option<SortFamily>) -> Result<Expr> {
        let mut text = match family {
            None => return Ok(value),
            Some(SortFamily::Image) => return self.call(sql_functions::RECORD_IMAGE, vec![value]),
            Some(SortFamily::Pattern) if value.ty.base == PgType::Citext => {
                let text = self.coerce(value, PgType::Text)?;
                self.call("lower", vec![text])?
            }
            Some(SortFamily::Pattern) => value,
        };
        text.ty.collation = Collation::C;
        Ok(text)
    }

    /// A value's sort key, or the value if it needs none.
    pub(crate) fn keyed(&self, value: Expr, compared: Compared) -> Result<Expr> {
        let order = self.order_of_key(&value, compared)?;
        self.key_call(SORT_KEY, value, order)
    }

    /// The same for the operands of a comparison, under their common collation.
    pub(crate) fn keyed_pair(&self, both: [Expr; 2], compared: Compared) -> Result<[Expr; 2]> {
        let order = self.common_order(&both, compared)?;
        let [left, right] = both;
        Ok([self.key_call(SORT_KEY, left, order.clone())?, self.key_call(SORT_KEY, right, order)?])
    }

    /// Like [`ExprBuilder::keyed`], but [`ExprBuilder::uncollated`] can recover the value.
    pub(crate) fn collated(&self, value: Expr, compared: Compared) -> Result<Expr> {
        let order = self.order_of_key(&value, compared)?;
        self.key_call(COLLATED, value, order)
    }

    /// Undoes [`ExprBuilder::collated`] for a value that had the type `ty`.
    pub(crate) fn uncollated(&self, value: Expr, ty: &Type) -> Result<Expr> {
        if value.ty.base != PgType::Collated {
            return Ok(value);
        }
        let mut function = resolve(UNCOLLATED, std::slice::from_ref(&value.ty))?;
        function.result = ty.clone();
        self.make(Op::Call(Arc::new(function)), vec![value], ty.clone())
    }

    /// A call of a built-in function, which may compare its arguments or parts of them.
    pub(crate) fn collated_call(&self, mut function: Resolved, mut args: Vec<Expr>) -> Result<Expr> {
        let ty = function.result.clone();
        match function.name {
            "greatest" | "least" if let Some(order) = self.common_order(&args, Compared::Order)? => {
                let ty = ty.collated_like(args.iter().map(|arg| &arg.ty));
                let args = args.into_iter().map(|arg| self.key_call(COLLATED, arg, Some(order.clone())));
                function.result = PgType::Collated.into();
                let call = self.make(Op::Call(Arc::new(function)), args.collect::<Result<_>>()?, PgType::Collated)?;
                return self.uncollated(call, &ty);
            }
            "@>" | "<@" | "&&" | "array_position" | "array_positions" if args[0].ty.base.is_array() => {
                let keys = self.keyed_pair([args.remove(0), args.remove(0)], Compared::Equality)?;
                args.splice(..0, keys);
            }
            "array_sort" => {
                super::coerce::check_comparable(&args[0].ty, "ordering")?;
                function.order = self.order_of_key(&args[0], Compared::Order)?;
            }
            "citext_lt" | "citext_le" | "citext_gt" | "citext_ge" | "citext_cmp" => {
                args = self.keyed_pair([args.remove(0), args.remove(0)], Compared::Order)?.into();
            }
            _ if matches!(input_collation(&args), Collation::Other(_))
                && let Some(operation) = bytewise_search(&function)
                && self.common_order(&args, Compared::Equality)?.is_some() =>
            {
                return Err(nondeterministic(operation));
            }
            _ => {}
        }
        self.make(Op::Call(Arc::new(function)), args, ty)
    }

    /// Applies collations to an aggregate's ORDER BY and DISTINCT. The executor unwraps the arguments after those.
    pub(crate) fn collate_aggregate(&self, call: &mut AggregateCall) -> Result<()> {
        let arity = call.function.arity();
        let values = &call.args[..arity];
        self.check_collations(values)?;
        if call.function.name == "mode" && self.is_nondeterministic(self.common_order(values, Compared::Equality)?) {
            return Err(nondeterministic("mode"));
        }

        for key in &mut call.order {
            if let order @ Some(_) = self.order_of_key(&call.args[key.column], Compared::Order)? {
                call.args.push(self.key_call(SORT_KEY, call.args[key.column].clone(), order)?);
                key.column = call.args.len() - 1;
            }
        }

        if self.collate_extreme(&mut call.function, &mut call.args)? {
            call.is_distinct = false;
        }
        for arg in call.args.iter_mut().take(if call.is_distinct { arity } else { 0 }) {
            *arg = match call.function.name {
                "count" => self.keyed(arg.clone(), Compared::Equality)?,
                _ => self.collated(arg.clone(), Compared::Order)?,
            };
        }
        Ok(())
    }

    /// Applies a collation to `min` or `max`. Returns whether the result now needs [`ExprBuilder::uncollated`].
    pub(crate) fn collate_extreme(&self, function: &mut AggregateFunction, args: &mut [Expr]) -> Result<bool> {
        let ("min" | "max", [value, ..]) = (function.name, args) else { return Ok(false) };
        // PostgreSQL has no such aggregates for "char", and compares it as text.
        if value.ty.base == PgType::QChar {
            return Ok(false);
        }
        let order @ Some(_) = self.string_order(&value.ty, Compared::Order)? else { return Ok(false) };

        *value = self.key_call(COLLATED, value.clone(), order)?;
        function.result = value.ty.clone();
        Ok(true)
    }

    pub(crate) fn key_call(&self, name: &str, value: Expr, order: Option<StringOrder>) -> Result<Expr> {
        if order.is_none() {
            return Ok(value);
        }
        let ty = match name {
            COLLATED => PgType::Collated,
            _ if matches!(order, Some(StringOrder::Untyped(_))) => value.ty.base,
            _ if value.ty.base.is_array() => PgType::ByteaArray,
            _ => PgType::Bytea,
        };

        let mut function = resolve(name, std::slice::from_ref(&value.ty))?;
        (function.order, function.result) = (order, ty.into());
        self.make(Op::Call(Arc::new(function)), vec![value], ty)
    }

    fn order_of_key(&self, key: &Expr, compared: Compared) -> Result<Option<StringOrder>> {
        if key.ty.collation == Collation::Indeterminate && !key.is_leaf() {
            return Err(implicit_mismatch());
        }
        self.string_order(&key.ty, compared)
    }

    fn common_order(&self, operands: &[Expr], compared: Compared) -> Result<Option<StringOrder>> {
        if operands.iter().any(|operand| operand.ty.base.is_collatable()) {
            self.check_collations(operands)?;
            let Some(rules) = self.order_rules(compared)? else { return Ok(None) };
            return rules.of_collation(self.context.catalog, input_collation(operands));
        }

        // An operand whose fields are known decides for the untyped records that it is compared with.
        let is_untyped = |ty: &Type| ty.base.element().unwrap_or(ty.base) == PgType::Record && ty.fields.is_none();
        let are_untyped = operands.iter().all(|operand| is_untyped(&operand.ty));
        let mut deciding = operands.iter().filter(|operand| are_untyped || !is_untyped(&operand.ty));
        deciding.find_map(|operand| self.string_order(&operand.ty, compared).transpose()).transpose()
    }

    /// `None` if comparing the bytes of such values gives the right result.
    pub(crate) fn string_order(&self, ty: &Type, compared: Compared) -> Result<Option<StringOrder>> {
        self.order_rules(compared)?.map_or(Ok(None), |rules| rules.of_type(self.context.catalog, ty))
    }

    /// Whether an operation that can only compare bytes must refuse values with this order of equality. Untyped records
    /// are refused only if the statement has a column with a nondeterministic collation.
    pub(crate) fn is_nondeterministic(&self, order: Option<StringOrder>) -> bool {
        let is_certain =
            |ty: &Type| matches!(self.string_order(ty, Compared::Equality), Ok(Some(own)) if own.is_certain());
        order.is_some_and(|order| order.is_certain() || self.columns.iter().any(|column| is_certain(&column.ty)))
    }

    fn order_rules(&self, compared: Compared) -> Result<Option<OrderRules>> {
        let needs_order = compared == Compared::Order;
        let default = match needs_order {
            true => self.context.catalog.collator(self.context.session.database_id, Collation::Default)?,
            false => None,
        };
        Ok(self.applies_collations.then_some(OrderRules {
            default,
            needs_order,
            is_complete: self.orders_like_queries,
        }))
    }
}

/// The error for an operation that can only compare bytes.
pub(crate) fn nondeterministic(operation: &str) -> SqlError {
    SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("nondeterministic collations are not supported for {operation}"))
}

/// What to call a function in that error, if it is such an operation.
fn bytewise_search(function: &Resolved) -> Option<&'static str> {
    match function.name {
        "~~" | "like" => Some("LIKE"),
        "~~*" => Some("ILIKE"),
        "position" | "strpos" | "replace" | "split_part" | "string_to_array" | "string_to_table" | "starts_with"
        | "^@" => Some("substring searches"),
        name @ ("array_remove" | "array_replace") => Some(name),
        name if sql_functions::is_hash_function(name) && name.starts_with("hash") => Some(name),
        "upper" | "lower" | "initcap" | "casefold" => None,
        _ => function.uses_collation().then_some("regular expressions"),
    }
}
