//! Operators. Comparison and arithmetic are operations of their own; every other operator is a function that is named by its symbol.

use std::sync::Arc;

use sql_catalog::{Extension, RoutineDescriptor};
use sql_error::{SqlError, code};
use sql_functions::{no_function, not_unique};
use sql_types::{BinaryOperator, Datum, PgType, Type, common_type, compare, result_type};

use super::ExprBuilder;
use super::columns::Output;
use super::composite::row;
use super::sort_keys::Compared;
use crate::errors::{Result, fail, refuse_any};
use crate::tree::{Comparison, Expr, Op, SubqueryKind};

impl ExprBuilder<'_> {
    pub(crate) fn prefix_operator(&mut self, symbol: &str, value: Expr) -> Result<Expr> {
        self.require_execute(symbol, [&value])?;
        match (symbol, value.ty.base) {
            ("+", ty) if ty.is_number() => Ok(value),
            ("+", PgType::Unknown) => self.coerce(value, PgType::Float8),
            ("-", ty) if ty.is_number() || ty == PgType::Interval => self.make(Op::Negate, vec![value], ty),
            ("-", PgType::Unknown) => Err(not_unique("-", &[PgType::Unknown])),
            ("|/" | "||/", ty) if ty.is_number() || ty == PgType::Unknown => {
                let value = self.coerce(value, PgType::Float8)?;
                self.call(if symbol == "|/" { "sqrt" } else { "cbrt" }, vec![value])
            }
            _ => self.call(symbol, vec![value]),
        }
    }

    /// Applies the operator of this symbol.
    pub fn operator(&mut self, symbol: &str, mut left: Expr, mut right: Expr) -> Result<Expr> {
        use sql_types::BinaryOperator::{Add, Divide, Modulo, Multiply, Power, Subtract};

        if let Some(by) = Comparison::by_symbol(symbol) {
            return self.compare(by, left, right);
        }

        let is_text = |ty: PgType| ty.is_string() || ty.category() == 'S';
        if sql_functions::is_trigram_operator(symbol) && is_text(left.ty.base) && is_text(right.ty.base) {
            return self.trigram_operator(symbol, left, right);
        }
        self.require_execute(symbol, [&left, &right])?;

        let arithmetic = [Add, Subtract, Multiply, Divide, Modulo, Power].into_iter().find(|op| op.symbol() == symbol);
        if let Some(op) = arithmetic {
            self.cast_for_arithmetic(op, [&mut left, &mut right])?;
        }
        if let Some(op) = arithmetic
            && let [of_left, of_right] = arithmetic_types(op, left.ty.base, right.ty.base)?
            && let Some(ty) = result_type(op, of_left, of_right)
        {
            let args = vec![self.coerce(left, of_left)?, self.coerce(right, of_right)?];
            return self.make(Op::Arithmetic(op), args, ty);
        }
        let negated = matches!(symbol, "!~" | "!~*" | "!~~" | "!~~*");
        let call = self.call(&symbol[usize::from(negated)..], vec![left, right])?;
        self.not_if(negated, call)
    }

    /// Applies the user-defined implicit casts that arithmetic needs, unless the registry has an operator for the operands.
    fn cast_for_arithmetic(&mut self, op: BinaryOperator, operands: [&mut Expr; 2]) -> Result<()> {
        let is_arithmetic = |types: &[Type]| {
            let chosen = arithmetic_types(op, types[0].base, types[1].base);
            chosen.is_ok_and(|[left, right]| result_type(op, left, right).is_some())
        };
        let given = [operands[0].ty.clone(), operands[1].ty.clone()];
        if is_arithmetic(&given) {
            return Ok(());
        }

        let is_registered = |types: &[Type]| sql_functions::resolve(op.symbol(), types).is_ok();
        if is_registered(&given) || !self.implicit_cast_types(given.iter(), is_registered)?.is_empty() {
            return Ok(());
        }
        self.apply_implicit_casts(operands, is_arithmetic)
    }

    /// A similarity operator of strings, which needs `pg_trgm`.
    fn trigram_operator(&mut self, symbol: &str, left: Expr, right: Expr) -> Result<Expr> {
        let types = [left.ty.base, right.ty.base];
        if self.context.catalog.extension(self.context.session.database_id, Extension::PG_TRGM).is_none() {
            return Err(if types == [PgType::Unknown; 2] {
                not_unique(symbol, &types)
            } else {
                no_function(symbol, &types)
            });
        }
        self.call(symbol, vec![left, right])
    }

    /// Both sides of a comparison, of types that compare, and whose keys are equal where the values are.
    pub fn comparable(&mut self, symbol: &str, left: Expr, right: Expr) -> Result<[Expr; 2]> {
        let [left, right] = self.coerced_operands(symbol, left, right)?;
        match symbol {
            "=" | "<>" => self.keyed_pair([left, right], Compared::Equality),
            _ => self.keyed_pair([left, right], Compared::Order),
        }
    }

    /// Both sides of a comparison, cast to the types that its operator takes.
    pub(crate) fn coerced_operands(&mut self, symbol: &str, mut left: Expr, mut right: Expr) -> Result<[Expr; 2]> {
        self.apply_implicit_casts([&mut left, &mut right], |types| {
            comparison_types(symbol, &types[0], &types[1]).is_ok()
        })?;
        self.observe_comparison(symbol, &left.ty, &right.ty);
        let [of_left, of_right] = comparison_types(symbol, &self.with_fields(&left.ty), &self.with_fields(&right.ty))?;
        self.require_execute(symbol, [&left, &right])?;
        Ok([self.coerce(left, of_left)?, self.coerce(right, of_right)?])
    }

    pub(crate) fn compare_values(&mut self, by: Comparison, left: Expr, right: Expr) -> Result<Expr> {
        // Figures have no order: what they have of these symbols are operators like any other.
        if left.ty.base.is_geometric() || right.ty.base.is_geometric() {
            return self.checked_call(by.symbol(), vec![left, right]);
        }
        let args = self.comparable(by.symbol(), left, right)?;
        self.test(Op::Compare(by), args.into())
    }

    /// A comparison; of two rows, field by field.
    pub(crate) fn compare(&mut self, by: Comparison, left: Expr, right: Expr) -> Result<Expr> {
        let [left, right] = [left, right].map(Expr::without_declared_names);
        if left.op != Op::Row || right.op != Op::Row {
            return self.compare_values(by, left, right);
        }
        let pairs = self.field_pairs(by.symbol(), left, right)?;
        match by {
            Comparison::Equal => self.for_each_pair(Op::And, &Op::Compare(by), pairs),
            Comparison::NotEqual => self.for_each_pair(Op::Or, &Op::Compare(by), pairs),
            _ => self.test(Op::CompareRows(by), pairs.into_flattened()),
        }
    }

    fn field_pairs(&mut self, symbol: &str, left: Expr, right: Expr) -> Result<Vec<[Expr; 2]>> {
        if left.args.len() != right.args.len() {
            return fail(code::SYNTAX_ERROR, "unequal number of entries in row expressions");
        }
        left.args.into_iter().zip(right.args).map(|(left, right)| self.comparable(symbol, left, right)).collect()
    }

    fn for_each_pair(&self, connective: Op, test: &Op, pairs: Vec<[Expr; 2]>) -> Result<Expr> {
        let tests = pairs.into_iter().map(|pair| self.test(test.clone(), pair.into()));
        Ok(Expr::connect(connective, tests.collect::<Result<_>>()?))
    }

    /// The test of `CASE value WHEN other`. Rows compare as values there, so NULL fields are equal.
    pub(crate) fn case_test(&mut self, value: Expr, other: Expr) -> Result<Expr> {
        let [value, other] = [value, other].map(Expr::without_declared_names);
        // The keys of older tables keep the rule that they were computed with.
        if value.op != Op::Row || other.op != Op::Row || !self.orders_like_queries {
            return self.compare(Comparison::Equal, value, other);
        }
        let pairs = self.field_pairs("=", value, other)?;
        let differs = self.for_each_pair(Op::Or, &Op::Distinct, pairs)?;
        self.not_if(true, differs)
    }

    pub(crate) fn is_distinct(&mut self, left: Expr, right: Expr) -> Result<Expr> {
        let [left, right] = [left, right].map(Expr::without_declared_names);
        let pairs = match (&left.op, &right.op) {
            (Op::Row, Op::Row) => self.field_pairs("=", left, right)?,
            (_, Op::Const(Datum::Null)) if right.ty.base == PgType::Unknown => vec![[left, right]],
            _ => vec![self.comparable("=", left, right)?],
        };
        self.for_each_pair(Op::Or, &Op::Distinct, pairs)
    }

    pub(crate) fn between(&mut self, value: Expr, low: Expr, high: Expr) -> Result<Expr> {
        self.sharing(value, |binder, value| binder.within(value, low, high))
    }

    /// A value and two ends, either of which may be the lower.
    pub(crate) fn between_symmetric(&mut self, operands: Vec<Expr>) -> Result<Expr> {
        refuse_any(&[(operands.iter().any(|operand| operand.op == Op::Row), "BETWEEN SYMMETRIC of rows")])?;
        self.sharing(row(operands), |binder, all| {
            let mut within =
                |low: usize, high: usize| binder.within(&all.args[0], all.args[low].clone(), all.args[high].clone());
            let either = vec![within(1, 2)?, within(2, 1)?];
            binder.test(Op::Or, either)
        })
    }

    fn within(&mut self, value: &Expr, low: Expr, high: Expr) -> Result<Expr> {
        let above = self.compare(Comparison::GreaterOrEqual, value.clone(), low)?;
        let below = self.compare(Comparison::LessOrEqual, value.clone(), high)?;
        self.test(Op::And, vec![above, below])
    }

    /// One look into an array where the list has a type and does not depend on the row; else a comparison with each entry.
    pub(crate) fn in_list(&mut self, value: Expr, list: Vec<Expr>) -> Result<Expr> {
        if list.len() > 1
            && !list.iter().any(|entry| self.uses_own_columns(entry))
            && let Ok(ty) = common_type(std::iter::once(&value).chain(&list).map(|entry| entry.ty.base))
            && let Some(array) =
                ty.array().filter(|_| ty != PgType::Record && ty.relation().is_none() && !ty.is_geometric())
        {
            let elements = list.into_iter().map(|entry| self.coerce(entry, ty)).collect::<Result<_>>()?;
            return self.in_array(value, self.make(Op::Array, elements, array)?);
        }
        self.sharing(value, |binder, value| {
            let tests = list.into_iter().map(|entry| binder.compare(Comparison::Equal, value.clone(), entry));
            Ok(Expr::connect(Op::Or, tests.collect::<Result<_>>()?))
        })
    }

    pub(crate) fn in_array(&mut self, value: Expr, array: Expr) -> Result<Expr> {
        let [of_value, element] =
            comparison_types("=", &self.with_fields(&value.ty), &self.with_fields(&element_of(&array)?))?;
        self.require_overload("=", &[of_value, element])?;
        let both = [self.coerce(value, of_value)?, self.coerce(array, Type::from(element).array()?.base)?];
        let [value, mut array] = self.keyed_pair(both, Compared::Equality)?;
        if let Op::Const(Datum::Array(array)) = &mut array.op {
            array.values.sort_by(compare);
        }
        self.test(Op::In { is_sorted: array.as_const().is_some() }, vec![value, array])
    }

    /// `op ANY (…)`, and `op ALL (…)`, which holds unless the opposite holds for any.
    pub(crate) fn quantified(&mut self, symbol: &str, mut value: Expr, mut array: Expr, all: bool) -> Result<Expr> {
        if symbol == if all { "<>" } else { "=" } {
            let found = self.in_array(value, array)?;
            return self.not_if(all, found);
        }
        if array.ty.base == PgType::Unknown {
            // The operator may take a query of another type, as `tsvector @@ tsquery` and `ltree ~ lquery` do.
            let element = match sql_functions::resolve(symbol, &[value.ty.clone(), array.ty.clone()]) {
                Ok(operator) if value.ty.base.is_special() => operator.argument_types()[1],
                _ => value.ty.base.or_text(),
            };
            array = self.coerce(array, Type::from(element).array()?.base)?;
        }
        let element = element_of(&array)?;
        if value.ty.base == PgType::Unknown {
            value = self.coerce(value, element.base)?;
        }
        let test = self.quantified_test(symbol, operand(0, &value.ty), operand(1, &element), all)?;
        self.not_if(all, Expr::test(Op::Any, vec![value, array, test]))
    }

    /// ANY or ALL of an array, with a user-defined operator.
    pub(crate) fn quantified_by(
        &mut self,
        operator: &Arc<RoutineDescriptor>,
        value: Expr,
        mut array: Expr,
        all: bool,
    ) -> Result<Expr> {
        if array.ty.base == PgType::Unknown {
            let element = declared_operand(operator, 1).unwrap_or(value.ty.base.or_text());
            array = self.coerce(array, Type::from(element).array()?.base)?;
        }

        let [value, test] = self.user_test(operator, value, &element_of(&array)?, all)?;
        self.not_if(all, Expr::test(Op::Any, vec![value, array, test]))
    }

    /// The left operand of such an operator, and its test against one element. For ALL the test is negated.
    pub(crate) fn user_test(
        &mut self,
        operator: &Arc<RoutineDescriptor>,
        mut value: Expr,
        element: &Type,
        all: bool,
    ) -> Result<[Expr; 2]> {
        if value.ty.base == PgType::Unknown {
            value = self.coerce(value, declared_operand(operator, 0).unwrap_or(element.base))?;
        }

        let test = self.operator_call(operator, vec![operand(0, &value.ty), operand(1, element)])?;
        if test.ty.base != PgType::Bool {
            return fail(code::WRONG_OBJECT_TYPE, "op ANY/ALL requires operator to yield boolean");
        }
        Ok([value, self.not_if(all, test)?])
    }

    /// The kind and the operands of `values op ANY (query)` or `ALL`. The query's outputs may be cast.
    pub(crate) fn quantified_rows(
        &mut self,
        symbol: &str,
        values: Vec<Expr>,
        outputs: &mut [Output],
        all: bool,
    ) -> Result<(SubqueryKind, Vec<Expr>)> {
        check_width(outputs, values.len())?;
        let kind = if symbol == if all { "<>" } else { "=" } { SubqueryKind::In } else { SubqueryKind::Any };

        let mut args = Vec::new();
        for (mut value, output) in values.into_iter().zip(&mut *outputs) {
            if kind == SubqueryKind::In {
                [value, output.expr] = self.comparable(symbol, value, output.expr.clone())?;
            } else if value.ty.base == PgType::Unknown {
                value = self.coerce(value, output.expr.ty.base)?;
            }
            args.push(value);
        }

        if kind == SubqueryKind::Any {
            let both = args.iter().chain(outputs.iter().map(|output| &output.expr));
            let mut left: Vec<Expr> = both.enumerate().map(|(place, expr)| operand(place, &expr.ty)).collect();
            let right = left.split_off(args.len());
            let [left, right] = [left, right].map(|mut side| if side.len() == 1 { side.remove(0) } else { row(side) });
            args.push(self.quantified_test(symbol, left, right, all)?);
        }
        Ok((kind, args))
    }

    fn quantified_test(&mut self, symbol: &str, left: Expr, right: Expr, all: bool) -> Result<Expr> {
        let test = self.operator(symbol, left, right)?;
        if test.ty.base != PgType::Bool {
            return fail(code::WRONG_OBJECT_TYPE, "op ANY/ALL requires operator to yield boolean");
        }
        self.not_if(all, test)
    }

    pub(crate) fn overlaps(&mut self, left: Expr, right: Expr) -> Result<Expr> {
        for (side, period) in [("left", &left), ("right", &right)] {
            if period.op != Op::Row || period.args.len() != 2 {
                return fail(
                    code::SYNTAX_ERROR,
                    format!("wrong number of parameters on {side} side of OVERLAPS expression"),
                );
            }
        }
        self.checked_call("overlaps", left.args.into_iter().chain(right.args).collect())
    }
}

pub(crate) fn operand(place: usize, ty: &Type) -> Expr {
    Expr::new(Op::Operand(place), Vec::new(), ty.clone())
}

pub(crate) fn element_of(array: &Expr) -> Result<Type> {
    match array.ty.base.element() {
        Some(base) => Ok(Type { base, ..array.ty.clone() }),
        None if array.ty.base == PgType::Unknown => Ok(array.ty.clone()),
        None => fail(code::WRONG_OBJECT_TYPE, "op ANY/ALL (array) requires array on right side"),
    }
}

/// What the operands of a comparison are cast to.
fn comparison_types(symbol: &str, left: &Type, right: &Type) -> Result<[PgType; 2]> {
    use PgType::{Bpchar, Float4, Float8, Interval, Text, Time, Unknown, Varchar};
    let missing = || no_function(symbol, &[left.base, right.base]);
    if !left.is_comparable() || !right.is_comparable() {
        return Err(missing());
    }
    if !left.has_fields_like(right) {
        return fail(code::DATATYPE_MISMATCH, "cannot compare records of dissimilar column types");
    }
    let is_whole = |ty: PgType| ty.is_integer() || ty.is_oid();
    Ok(match [left.base, right.base] {
        [Unknown, Varchar] => [Text, Varchar],
        [Varchar, Unknown] => [Varchar, Text],
        [Unknown, ty] | [ty, Unknown] => [ty.or_text(); 2],
        [Bpchar, Varchar] | [Varchar, Bpchar] => [Bpchar; 2],
        [PgType::Citext, other] | [other, PgType::Citext] if other.is_string() => [Text; 2],
        [Time, Interval] | [Interval, Time] => [Interval; 2],
        both @ [one, other]
            if one == other || (is_whole(one) && is_whole(other)) || (one.is_string() && other.is_string()) =>
        {
            both
        }
        both @ [one, other] if one.is_row() && other.is_row() => both,
        [one, other] if one.is_product_number() && other.is_product_number() => [PgType::Ean13; 2],
        [Float4, other] if other.is_number() => [Float4, Float8],
        [other, Float4] if other.is_number() => [Float8, Float4],
        both => [common_type(both.into_iter()).map_err(|_| missing())?; 2],
    })
}

/// What the operands of arithmetic are cast to. Numbers of different types need no cast.
fn arithmetic_types(op: BinaryOperator, left: PgType, right: PgType) -> Result<[PgType; 2], SqlError> {
    use PgType::{Date, Float8, Interval, Timestamp, TimestampTz, Unknown};
    Ok(match [left, right] {
        [Unknown, Unknown] if op == BinaryOperator::Power => [Float8; 2],
        [Unknown, Unknown] => return Err(not_unique(op.symbol(), &[left, right])),
        [Date, Unknown] | [Unknown, Date] | [PgType::Time, PgType::Time] if op == BinaryOperator::Add => {
            return Err(not_unique("+", &[left, right]));
        }
        both @ ([Unknown, known] | [known, Unknown]) => {
            let alike = if op == BinaryOperator::Power && known != PgType::Numeric { Float8 } else { known };
            let choices = [alike, Interval, Float8].map(|guess| both.map(|ty| if ty == Unknown { guess } else { ty }));
            choices.into_iter().find(|[left, right]| result_type(op, *left, *right).is_some()).unwrap_or(both)
        }
        [TimestampTz, Timestamp | Date] | [Timestamp | Date, TimestampTz] => [TimestampTz; 2],
        both => both,
    })
}

/// Checks the number of a subquery's columns.
pub(crate) fn check_width(outputs: &[Output], width: usize) -> Result<()> {
    match outputs.len().cmp(&width) {
        std::cmp::Ordering::Less => fail(code::SYNTAX_ERROR, "subquery has too few columns"),
        std::cmp::Ordering::Greater => fail(code::SYNTAX_ERROR, "subquery has too many columns"),
        std::cmp::Ordering::Equal => Ok(()),
    }
}

fn declared_operand(operator: &RoutineDescriptor, side: usize) -> Option<PgType> {
    Some(operator.parameters[side].ty.pg_type()).filter(|ty| !ty.is_polymorphic())
}
