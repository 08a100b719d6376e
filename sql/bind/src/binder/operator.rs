//! Operators. Comparison and arithmetic are operations of their own; every other operator is a function that is named by its symbol.

use std::sync::Arc;

use sql_catalog::Extension;
use sql_catalog::RoutineDescriptor;
use sql_error::{SqlError, code};
use sql_functions::{no_function, not_unique};
use sql_parser::BETWEEN_SYMMETRIC;
use sql_parser::syntax::is_absent_operand;
use sql_types::{BinaryOperator, Datum, PgType, Type, common_type, compare, result_type};
use sqlparser::ast::{self, Expr as Ast};

use super::expression::{row, unnested};
use super::literal::signed_number;
use super::sort_keys::Compared;
use super::user_operator::{misplaced, qualifier_of};
use super::{Binder, Result, fail, refuse_any};
use crate::tree::{Comparison, Expr, Op};

impl Binder<'_> {
    pub(super) fn unary(&mut self, whole: &Ast, op: ast::UnaryOperator, operand: &Ast) -> Result<Expr> {
        use ast::UnaryOperator::{Minus, Not, PGCubeRoot, PGSquareRoot, Plus};
        if op == Not {
            let condition = self.condition(operand, "NOT")?;
            return self.not_if(true, condition);
        }
        if let Some(number) = signed_number(whole) {
            return number;
        }
        let value = self.bind(operand)?;
        if let Some(operator) = self.user_operator(&[], &op.to_string(), &[&value.ty])? {
            return self.written_operator(whole, operator, vec![value]);
        }
        self.require_execute(&op.to_string(), [&value])?;
        match (op, value.ty.base) {
            (Plus, ty) if ty.is_number() => Ok(value),
            (Plus, PgType::Unknown) => self.coerce(value, PgType::Float8),
            (Minus, ty) if ty.is_number() || ty == PgType::Interval => self.make(Op::Negate, vec![value], ty),
            (Minus, PgType::Unknown) => Err(not_unique("-", &[PgType::Unknown])),
            (PGSquareRoot | PGCubeRoot, ty) if ty.is_number() || ty == PgType::Unknown => {
                let value = self.coerce(value, PgType::Float8)?;
                self.call(if op == PGSquareRoot { "sqrt" } else { "cbrt" }, vec![value])
            }
            _ => self.call(&op.to_string(), vec![value]),
        }
    }

    pub(super) fn binary(&mut self, left: &Ast, op: &ast::BinaryOperator, right: &Ast) -> Result<Expr> {
        match op {
            ast::BinaryOperator::And => return self.connective(Op::And, left, right),
            ast::BinaryOperator::Or => return self.connective(Op::Or, left, right),
            ast::BinaryOperator::Custom(name)
                if name == BETWEEN_SYMMETRIC
                    && let Ast::BinaryOp { left: one, right: other, .. } = right =>
            {
                return self.between_symmetric([left, one, other]);
            }
            _ if is_absent_operand(left) => return self.prefix_operator(op, right),
            _ => {}
        }
        let (symbol, value) = (symbol_of(op), self.bind(left)?);
        if let (Op::Row, Ast::Subquery(query), true) = (&value.op, unnested(right), is_constructor(left)) {
            return self.compare_with_row_of(value, &symbol, query);
        }
        let other = self.bind(right)?;
        let qualifier = qualifier_of(op);
        if let Some(operator) = self.user_operator(&qualifier, &symbol, &[&value.ty, &other.ty])? {
            return self.written_operator(op, operator, vec![value, other]);
        }

        let apply = |binder: &mut Self| match (op, Comparison::by_symbol(&symbol)) {
            (ast::BinaryOperator::Overlaps, _) => binder.overlaps(value, other),
            // Whole rows compare as values do: NULL fields are equal.
            (_, Some(by)) if !is_constructor(left) || !is_constructor(right) => binder.compare_values(by, value, other),
            _ => binder.operator(&symbol, value, other),
        };
        if qualifier.is_empty() { apply(self) } else { self.with_built_in_operators(apply) }
    }

    fn prefix_operator(&mut self, op: &ast::BinaryOperator, operand: &Ast) -> Result<Expr> {
        let value = self.bind(operand)?;
        match self.user_operator(&qualifier_of(op), &symbol_of(op), &[&value.ty])? {
            Some(operator) => self.written_operator(op, operator, vec![value]),
            None => self.checked_call(&symbol_of(op), vec![value]),
        }
    }

    /// Applies the operator of this symbol.
    pub fn operator(&mut self, symbol: &str, left: Expr, right: Expr) -> Result<Expr> {
        use BinaryOperator::{Add, Divide, Modulo, Multiply, Power, Subtract};
        if let Some(operator) = self.user_operator(&[], symbol, &[&left.ty, &right.ty])? {
            return self.implied_operator(operator, vec![left, right]);
        }
        if let Some(by) = Comparison::by_symbol(symbol) {
            return self.compare(by, left, right);
        }

        let is_text = |ty: PgType| ty.is_string() || ty.category() == 'S';
        if sql_functions::is_trigram_operator(symbol) && is_text(left.ty.base) && is_text(right.ty.base) {
            return self.trigram_operator(symbol, left, right);
        }
        self.require_execute(symbol, [&left, &right])?;

        let arithmetic = [Add, Subtract, Multiply, Divide, Modulo, Power].into_iter().find(|op| op.symbol() == symbol);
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

    /// A similarity operator of strings, which needs `pg_trgm`.
    fn trigram_operator(&mut self, symbol: &str, left: Expr, right: Expr) -> Result<Expr> {
        let types = [left.ty.base, right.ty.base];
        let Some(extension) = self.context.catalog.extension(self.context.session.database_id, Extension::PG_TRGM)
        else {
            return Err(if types == [PgType::Unknown; 2] {
                not_unique(symbol, &types)
            } else {
                no_function(symbol, &types)
            });
        };
        self.routines.insert(extension.id);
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
    pub(super) fn coerced_operands(&mut self, symbol: &str, mut left: Expr, mut right: Expr) -> Result<[Expr; 2]> {
        self.apply_implicit_casts([&mut left, &mut right], |types| {
            comparison_types(symbol, &types[0], &types[1]).is_ok()
        })?;
        self.refuse_user_operator(&[], symbol, &[&left.ty, &right.ty])?;
        let [of_left, of_right] = comparison_types(symbol, &self.with_fields(&left.ty), &self.with_fields(&right.ty))?;
        self.require_execute(symbol, [&left, &right])?;
        Ok([self.coerce(left, of_left)?, self.coerce(right, of_right)?])
    }

    pub(super) fn compare_values(&mut self, by: Comparison, left: Expr, right: Expr) -> Result<Expr> {
        if let Some(operator) = self.user_operator(&[], by.symbol(), &[&left.ty, &right.ty])? {
            let test = self.implied_operator(operator, vec![left, right])?;
            return self.assign_to(test, &PgType::Bool.into(), || "a comparison".to_owned());
        }
        // Figures have no order: what they have of these symbols are operators like any other.
        if left.ty.base.is_geometric() || right.ty.base.is_geometric() {
            return self.checked_call(by.symbol(), vec![left, right]);
        }
        let args = self.comparable(by.symbol(), left, right)?;
        self.test(Op::Compare(by), args.into())
    }

    /// A comparison; of two rows, field by field.
    pub(super) fn compare(&mut self, by: Comparison, left: Expr, right: Expr) -> Result<Expr> {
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
    pub(super) fn case_test(&mut self, value: Expr, other: Expr) -> Result<Expr> {
        let [value, other] = [value, other].map(Expr::without_declared_names);
        // The keys of older tables keep the rule that they were computed with.
        if value.op != Op::Row || other.op != Op::Row || !self.orders_like_queries {
            return self.compare(Comparison::Equal, value, other);
        }
        let pairs = self.field_pairs("=", value, other)?;
        let differs = self.for_each_pair(Op::Or, &Op::Distinct, pairs)?;
        self.not_if(true, differs)
    }

    pub(super) fn is_distinct(&mut self, left: &Ast, right: &Ast) -> Result<Expr> {
        let [left, right] = [self.bind(left)?, self.bind(right)?].map(Expr::without_declared_names);
        let pairs = match (&left.op, &right.op) {
            (Op::Row, Op::Row) => self.field_pairs("=", left, right)?,
            (_, Op::Const(Datum::Null)) if right.ty.base == PgType::Unknown => vec![[left, right]],
            _ => vec![self.comparable("=", left, right)?],
        };
        self.for_each_pair(Op::Or, &Op::Distinct, pairs)
    }

    pub(super) fn between(&mut self, value: &Ast, low: &Ast, high: &Ast) -> Result<Expr> {
        let (value, low, high) = (self.bind(value)?, self.bind(low)?, self.bind(high)?);
        self.sharing(value, |binder, value| binder.within(value, low, high))
    }

    /// A value and two ends, either of which may be the lower.
    fn between_symmetric(&mut self, operands: [&Ast; 3]) -> Result<Expr> {
        let operands = self.bind_all(operands)?;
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
    pub(super) fn in_list(&mut self, value: &Ast, list: &[Ast], is_negated: bool) -> Result<Expr> {
        let (value, list) = (self.bind(value)?, self.bind_all(list)?);
        if self.has_user_equality(&value, &list)? {
            return self.in_list_by_symbol(value, list, is_negated);
        }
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

    pub(super) fn in_array(&mut self, value: Expr, array: Expr) -> Result<Expr> {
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
    pub(super) fn quantified(&mut self, left: &Ast, op: &ast::BinaryOperator, right: &Ast, all: bool) -> Result<Expr> {
        let symbol = symbol_of(op);
        if let Ast::Subquery(query) = unnested(right) {
            return self.quantified_rows(left, Some(op), query, all);
        }
        let (mut value, mut array) = (self.bind(left)?, self.bind(right)?);
        if let Some(operator) = self.quantified_operator(op, &[&value.ty, &element_of(&array)?])? {
            return self.quantified_by(operator, value, array, all);
        }
        if symbol == if all { "<>" } else { "=" } {
            let found = self.in_array(value, array)?;
            return self.not_if(all, found);
        }
        if array.ty.base == PgType::Unknown {
            // The operator may take a query of another type, as `tsvector @@ tsquery` and `ltree ~ lquery` do.
            let element = match sql_functions::resolve(&symbol, &[value.ty.clone(), array.ty.clone()]) {
                Ok(operator) if value.ty.base.is_special() => operator.argument_types()[1],
                _ => value.ty.base.or_text(),
            };
            array = self.coerce(array, Type::from(element).array()?.base)?;
        }
        let element = element_of(&array)?;
        if value.ty.base == PgType::Unknown {
            value = self.coerce(value, element.base)?;
        }
        let test = self.quantified_test(&symbol, operand(0, &value.ty), operand(1, &element), all)?;
        self.not_if(all, Expr::test(Op::Any, vec![value, array, test]))
    }

    /// The user-defined operator before ANY or ALL, if it is one.
    pub(super) fn quantified_operator(
        &self,
        op: &ast::BinaryOperator,
        operands: &[&Type],
    ) -> Result<Option<Arc<RoutineDescriptor>>> {
        if self.pinned.is_some() {
            return self.pinned_routine(&vec![ast::Ident::new(symbol_of(op))].into());
        }
        let Some(operator) = self.user_operator(&qualifier_of(op), &symbol_of(op), operands)? else { return Ok(None) };
        self.require_open_schema(operator.id)?;
        if operator.returns_set {
            return Err(misplaced(&operator));
        }
        self.record_routine(op, operator.id);
        Ok(Some(operator))
    }

    /// ANY or ALL of an array, with a user-defined operator.
    pub(super) fn quantified_by(
        &mut self,
        operator: Arc<RoutineDescriptor>,
        mut value: Expr,
        mut array: Expr,
        all: bool,
    ) -> Result<Expr> {
        let declared = |side: usize| Some(operator.parameters[side].ty.pg_type()).filter(|ty| !ty.is_polymorphic());
        if array.ty.base == PgType::Unknown {
            array = self.coerce(array, Type::from(declared(1).unwrap_or(value.ty.base.or_text())).array()?.base)?;
        }
        let element = element_of(&array)?;
        if value.ty.base == PgType::Unknown {
            value = self.coerce(value, declared(0).unwrap_or(element.base))?;
        }

        let test = self.operator_call(operator, vec![operand(0, &value.ty), operand(1, &element)])?;
        if test.ty.base != PgType::Bool {
            return fail(code::WRONG_OBJECT_TYPE, "op ANY/ALL requires operator to yield boolean");
        }
        self.not_if(all, Expr::test(Op::Any, vec![value, array, self.not_if(all, test)?]))
    }

    pub(super) fn quantified_test(&mut self, symbol: &str, left: Expr, right: Expr, all: bool) -> Result<Expr> {
        let test = self.operator(symbol, left, right)?;
        if test.ty.base != PgType::Bool {
            return fail(code::WRONG_OBJECT_TYPE, "op ANY/ALL requires operator to yield boolean");
        }
        self.not_if(all, test)
    }

    /// LIKE (`~~`), ILIKE (`~~*`) and SIMILAR TO (`~`), negated by a leading `!`.
    pub(super) fn pattern_match(
        &mut self,
        symbol: &str,
        value: &Ast,
        pattern: &Ast,
        escape: Option<&ast::ValueWithSpan>,
    ) -> Result<Expr> {
        let (value, mut args) = (self.bind(value)?, vec![self.bind(pattern)?]);
        args.extend(escape.map(|escape| self.recorded_literal(escape)).transpose()?);
        let pattern = match (symbol, escape) {
            ("~" | "!~", _) => self.checked_call("similar_to_escape", args)?,
            (_, Some(_)) => self.checked_call("like_escape", args)?,
            (_, None) => args.remove(0),
        };
        self.operator(symbol, value, pattern)
    }

    fn overlaps(&mut self, left: Expr, right: Expr) -> Result<Expr> {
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

pub(super) fn operand(place: usize, ty: &Type) -> Expr {
    Expr::new(Op::Operand(place), Vec::new(), ty.clone())
}

/// Whether a row, if this is one, is written field by field.
pub(super) fn is_constructor(expr: &Ast) -> bool {
    matches!(unnested(expr), Ast::Tuple(_) | Ast::Function(_))
}

pub(super) fn symbol_of(op: &ast::BinaryOperator) -> String {
    match op {
        ast::BinaryOperator::PGCustomBinaryOperator(parts) => parts.last().cloned().unwrap_or_default(),
        other => other.to_string(),
    }
}

fn element_of(array: &Expr) -> Result<Type> {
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
