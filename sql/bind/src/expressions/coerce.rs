//! Casts: asked for, by assignment, and to the type that several values have in common. Constants are folded here.

use std::sync::atomic::Ordering;

use sql_catalog::ColumnDescriptor;
use sql_error::{SqlError, code};
use sql_functions::{Polymorphism, Volatility};
use sql_types::{CastContext, Datum, PgType, Type, cast_context, common_type};

use super::ExprBuilder;
use super::columns::Output;
use super::volatility::{depends_on_catalog, depends_on_time_zone};
use crate::errors::{Result, fail};
use crate::frozen_time;
use crate::tree::{EvalContext, Expr, Op, Traits};

/// The most columns that the queries of one statement have together.
const COLUMNS_MAX: usize = 200_000;

impl ExprBuilder<'_> {
    /// An operation, or its value where that follows from constants.
    ///
    /// # Errors
    /// That of evaluating it, unless it is unreached or [defers its errors](Expr::defers_errors).
    pub(crate) fn make(&self, op: Op, args: Vec<Expr>, ty: impl Into<Type>) -> Result<Expr> {
        // Each pair of fields in a row comparison has its own collation.
        if !matches!(op, Op::CompareRows(_)) {
            self.check_collations(&args)?;
        }
        let expr = Expr::new(op, args, ty);
        let is_immutable = match &expr.op {
            // The literals of a view are read in the time zone of its maker, and computed with in that of its reader.
            _ if self.views.is_within() && depends_on_time_zone(&expr) => false,
            // An earlier `set_config` of the statement may change the time zone.
            _ if self.changes_settings && depends_on_time_zone(&expr) => false,
            // Folding would hide that a new definition is not immutable.
            _ if self.is_defining
                && !self.views.is_defining
                && (depends_on_time_zone(&expr) || depends_on_catalog(&expr)) =>
            {
                false
            }
            Op::Call(function) => function.volatility() == Volatility::Immutable && !function.returns_set(),
            // The text may be 'now'. The time zone and the catalog do not change under a plan.
            Op::Cast(_) => expr.ty.base.category() != 'D' || !expr.args[0].ty.base.is_string(),
            _ => true,
        };
        let is_constant = expr.args.iter().all(|arg| arg.as_const().is_some());
        let is_costly = expr.traits.has(Traits::COSTLY);
        if !is_immutable || !is_constant || expr.traits.has(Traits::WAITS) || (is_costly && !is_short_call(&expr)) {
            return Ok(expr);
        }
        let is_deferring_call = is_costly || matches!(&expr.op, Op::Call(function) if function.defers_errors());
        if is_deferring_call && !self.folds_costly_calls {
            return Ok(expr);
        }

        for value in expr.args.iter().filter_map(Expr::as_const) {
            for part in elements_or_self(value) {
                frozen_time::note(part.as_str().unwrap_or_default(), expr.ty.base);
            }
        }

        let defers_errors = is_deferring_call || expr.args.iter().any(|arg| arg.defers_errors);
        match expr.eval(&EvalContext::new(self.context)) {
            Ok(value) => {
                self.count_constant(&value, expr.args.iter().filter_map(Expr::as_const).map(Datum::heap_bytes).sum());
                Ok(Expr { defers_errors, ..Expr::constant(value, expr.ty) })
            }
            Err(_) if self.unreached > 0 || defers_errors => Ok(expr),
            Err(error) => Err(error),
        }
    }

    /// How much larger the constants are than their text, as with `'a'::char(1000000)`.
    pub fn constant_growth_bytes(&self) -> usize {
        self.constant_growth.load(Ordering::Relaxed).max(0).cast_unsigned()
    }

    /// Whether a constant outside views and routines may hold the time of binding, as `'now'::timestamp` does.
    pub fn may_have_read_clock(&self) -> bool {
        self.has_complex_constants.load(Ordering::Relaxed)
    }

    fn count_constant(&self, value: &Datum, replaced_bytes: usize) {
        use Datum::{Bool, Int2, Int4, Int8, Null, Oid, Text};
        let parts = elements_or_self(value);
        if !parts.iter().all(|part| matches!(part, Null | Bool(_) | Int2(_) | Int4(_) | Int8(_) | Oid(_) | Text(_))) {
            self.has_complex_constants.store(true, Ordering::Relaxed);
        }
        self.constant_growth
            .fetch_add(value.heap_bytes().cast_signed() - replaced_bytes.cast_signed(), Ordering::Relaxed);
    }

    pub(crate) fn test(&self, op: Op, args: Vec<Expr>) -> Result<Expr> {
        self.make(op, args, PgType::Bool)
    }

    pub(crate) fn not_if(&self, negated: bool, condition: Expr) -> Result<Expr> {
        if negated { self.test(Op::Not, vec![condition]) } else { Ok(condition) }
    }

    /// Gives an untyped parameter the type of its place at once, so that a later use in the same expression sees it.
    pub(crate) fn settle(&mut self, value: &Expr, ty: PgType) {
        if let (Op::Param(number), PgType::Unknown) = (&value.op, value.ty.base) {
            self.params.infer(*number, ty);
        }
    }

    /// Casts a value as far as the context allows.
    ///
    /// # Errors
    /// 42846 where it does not; what reading a literal meets.
    pub(crate) fn cast(&mut self, expr: Expr, to: &Type, how: CastContext) -> Result<Expr> {
        if to.declared().user_oid().is_none() {
            return self.convert(expr, to, how);
        }
        let to = self.context.catalog.user_types().resolve(to)?;
        if let (Op::Param(number), PgType::Unknown) = (&expr.op, expr.ty.base) {
            self.params.infer(*number, to.declared());
        }
        let is_checked = to.domain.is_none() && expr.ty.base == to.base;
        let value = self.convert(expr, &Type::new(to.base, to.typmod), how)?;
        if is_checked { Ok(value) } else { self.constrained(value, &to) }
    }

    /// The same value under another name of its type.
    pub(crate) fn relabel(&self, value: Expr, ty: Type) -> Result<Expr> {
        self.make(Op::Cast(CastContext::Explicit), vec![value], ty)
    }

    /// As [`ExprBuilder::cast`], without regard to domains.
    pub(crate) fn convert(&mut self, mut expr: Expr, to: &Type, how: CastContext) -> Result<Expr> {
        if let Some(cast) = self.user_cast(expr.ty.base, to.base).filter(|cast| cast.context <= how) {
            expr = self.apply_user_cast(cast, expr, to.base)?;
        }

        let (tag, from) = (expr.tag, expr.ty.base);
        // A stored conversion must keep its meaning after DETACH PARTITION or NO INHERIT.
        if are_different_relations(expr.ty.base, to.base)
            || self.context.catalog.is_derived_row_type(expr.ty.base, to.base)
        {
            self.observe_conversion(tag, &mut expr, from, to.base);
            return self.base_row(expr, to.base);
        }

        let mut expr = self.fit_row(expr, to, how)?;
        if expr.ty.base == PgType::Unknown {
            let written = expr.ty.clone();
            match &mut expr.op {
                Op::Param(number) => {
                    let number = *number;
                    expr = self.parameter(number, to.base)?;
                }
                Op::Const(value) => {
                    if let Datum::Text(text) = value {
                        // The fields of an interval type say what a bare number counts.
                        let typmod = if to.base == PgType::Interval { to.typmod } else { -1 };
                        let parsed = self.parse_literal(text, to.base, typmod)?;
                        self.count_constant(&parsed, text.len());
                        *value = parsed;
                    }
                    expr.ty = Type { typmod: -1, ..to.clone() };
                }
                _ => {}
            }
            expr.ty = expr.ty.collated_like([&written]);
        }
        self.observe_conversion(tag, &mut expr, from, to.base);

        if expr.ty.base == to.base && (to.typmod < 0 || to.typmod == expr.ty.typmod) {
            return Ok(expr);
        }
        if !self.can_cast(&expr, to.base, how) {
            return fail(code::CANNOT_COERCE, format!("cannot cast type {} to {}", expr.ty.base, to.base));
        }
        self.require_cast(expr.ty.base, to)?;
        if !self.applies_collations && (expr.ty.base, to.base) == (PgType::Bpchar, PgType::QChar) {
            // An index from cluster version 4 did not see the padding.
            expr = self.coerce(expr, PgType::Text)?;
        }
        if to.base == PgType::Record && expr.ty.base.relation().is_some() {
            let record = Type { base: PgType::Record, ..self.with_fields(&expr.ty) };
            return self.relabel(expr, record);
        }
        // Only a modifier makes the context matter, and GROUP BY must know a cast however it came about.
        self.make(Op::Cast(if to.typmod < 0 { CastContext::Explicit } else { how }), vec![expr], to.clone())
    }

    pub(crate) fn can_cast(&self, expr: &Expr, to: PgType, how: CastContext) -> bool {
        let defined = self.user_cast(expr.ty.base, to).map(|cast| cast.context);
        // An array's rows would be converted by position.
        let mixes_rows =
            expr.ty.base.element().zip(to.element()).is_some_and(|(from, to)| are_different_relations(from, to));
        defined.or_else(|| cast_context(expr.ty.base, to).filter(|_| !mixes_rows)).is_some_and(|least| least <= how)
    }

    /// The cast that resolution has chosen.
    pub(crate) fn coerce(&mut self, expr: Expr, to: PgType) -> Result<Expr> {
        self.cast(expr, &to.into(), CastContext::Explicit)
    }

    /// Gives the type text to what has met nothing.
    pub(crate) fn resolve_unknown(&mut self, expr: Expr) -> Result<Expr> {
        let ty = match expr.op {
            Op::Param(number) if expr.ty.base == PgType::Unknown => self.params.infer(number, PgType::Text),
            _ => expr.ty.base.or_text(),
        };
        self.coerce(expr, ty)
    }

    /// Casts a value to be stored in a column.
    pub fn assign(&mut self, expr: Expr, column: &ColumnDescriptor) -> Result<Expr> {
        self.assign_to(expr, &column.full_type(), || format!("column \"{}\"", column.name))
    }

    /// Casts a value to be given to something of that type.
    pub fn assign_to(&mut self, expr: Expr, to: &Type, what: impl FnOnce() -> String) -> Result<Expr> {
        if !self.can_cast(&expr, to.base, CastContext::Assignment) {
            let message =
                format!("{} is of type {} but expression is of type {}", what(), to.declared(), expr.ty.declared());
            let hint = "You will need to rewrite or cast the expression.";
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message).hint(hint));
        }
        self.cast(expr, to, CastContext::Assignment)
    }

    /// Casts the argument of a construct that wants one type.
    pub(crate) fn construct_argument(&mut self, expr: Expr, ty: PgType, construct: &str) -> Result<Expr> {
        if !self.can_cast(&expr, ty, CastContext::Assignment) {
            let message = format!("argument of {construct} must be type {ty}, not type {}", expr.ty.base);
            return fail(code::DATATYPE_MISMATCH, message);
        }
        self.coerce(expr, ty)
    }

    /// Brings values to one type, as CASE, UNION and their like do.
    pub(crate) fn unify(&mut self, exprs: Vec<Expr>, construct: &str) -> Result<(Vec<Expr>, Type)> {
        let base = common_type(exprs.iter().map(|expr| expr.ty.base)).or_else(|(one, other)| {
            if one.category() == other.category() {
                return fail(code::CANNOT_COERCE, format!("{construct} could not convert type {other} to {one}"));
            }
            fail(code::DATATYPE_MISMATCH, format!("{construct} types {one} and {other} cannot be matched"))
        })?;
        let base = if base == PgType::Record { self.common_ancestor(&exprs, construct).unwrap_or(base) } else { base };
        let exprs = exprs.into_iter().map(|expr| self.coerce(expr, base)).collect::<Result<Vec<_>>>()?;
        let mut types = exprs.iter().filter(|expr| expr.as_const() != Some(&Datum::Null)).map(|expr| &expr.ty);
        let ty = types.next().filter(|first| types.all(|ty| ty == *first)).cloned();
        let ty =
            Type { collation: Default::default(), has_explicit_collation: false, ..ty.unwrap_or_else(|| base.into()) };
        let mut ty = ty.collated_like(exprs.iter().map(|expr| &expr.ty));
        ty.hides_typmod = ty.domain.is_none() && exprs.iter().any(|expr| expr.ty.visible_typmod() < ty.typmod);
        Ok((exprs, ty))
    }

    /// Gives the type text to outputs that have met nothing.
    pub fn resolve_outputs(&mut self, outputs: Vec<Output>) -> Result<Vec<Output>> {
        if self.columns.len() > COLUMNS_MAX {
            return fail(code::STATEMENT_TOO_COMPLEX, format!("the statement has more than {COLUMNS_MAX} columns"));
        }
        outputs
            .into_iter()
            .map(|Output { name, expr }| Ok(Output { name, expr: self.resolve_unknown(expr)? }))
            .collect()
    }

    /// `CAST(value AS type)`.
    pub(crate) fn cast_explicitly(&mut self, value: Expr, to: Type) -> Result<Expr> {
        // A polymorphic type only checks the value's kind. Those that need an array, an enum or a range drop its domain.
        if to.base.is_polymorphic()
            && value.ty.base != PgType::Unknown
            && Polymorphism::fits(&[to.base], &[value.ty.base])
        {
            let base = Type { domain: None, ..value.ty.clone() };
            let keeps_domain = matches!(
                to.base,
                PgType::AnyElement | PgType::AnyNonArray | PgType::CompatibleElement | PgType::CompatibleNonArray
            );
            return if keeps_domain || value.ty.domain.is_none() { Ok(value) } else { self.relabel(value, base) };
        }

        let mut value = self.cast(value, &to, CastContext::Explicit)?;
        value.ty.hides_typmod = to.typmod < 0 && to.domain.is_none() && value.ty.typmod >= 0;
        if value.ty.domain == to.domain { Ok(value) } else { self.relabel(value, to) }
    }
}

/// Whether these are the row types of two relations, whose fields match by name.
pub(crate) fn are_different_relations(from: PgType, to: PgType) -> bool {
    from != to && from.relation().is_some() && to.relation().is_some()
}

/// Refuses to sort (`ordering`) or group (`equality`) values that do not compare.
pub(crate) fn check_comparable(ty: &Type, operator: &str) -> Result<()> {
    if ty.is_comparable() {
        return Ok(());
    }
    fail(code::UNDEFINED_FUNCTION, format!("could not identify an {operator} operator for type {}", ty.base))
}

fn elements_or_self(value: &Datum) -> &[Datum] {
    if let Datum::Array(array) = value { &array.values } else { std::slice::from_ref(value) }
}

/// Whether a costly call with constant arguments is quick enough to be evaluated while binding.
fn is_short_call(expr: &Expr) -> bool {
    const ARGUMENT_BYTES_MAX: usize = 1024;

    matches!(expr.op, Op::Call(_))
        && !expr.traits.has(Traits::UNBOUNDED)
        && expr.args.iter().filter_map(Expr::as_const).map(Datum::heap_bytes).sum::<usize>() <= ARGUMENT_BYTES_MAX
        && !expr.reads_settings()
}
