//! The value of an expression for one row. What may wait is left to the executor, which shares [`Expr::step`] and [`Expr::apply`].

use std::borrow::{Borrow, Cow};
use std::cmp::Ordering;
use std::mem::MaybeUninit;

use sql_context::ChangedView;
use sql_context::interrupt::guarded;
use sql_error::stack::level;
use sql_error::{SqlError, checkpoint, code};
use sql_functions::FunctionContext;
use sql_types::{Datum, PgType, arithmetic, arithmetic_in_zone, cast, compare, compare_sql, negate};

use super::{Expr, Op};

/// What an expression is evaluated in.
#[derive(Clone, Copy)]
pub struct EvalContext<'a> {
    /// The columns' values, by ID.
    pub row: &'a [Datum],
    /// The values of the statement's parameters, `$1` first.
    pub params: &'a [Datum],
    /// What [`Op::Operand`] stands for.
    pub operands: &'a [Datum],
    /// What functions know of where they are called.
    pub functions: FunctionContext<'a>,
    /// Overrides the settings in `functions`, in a statement that can change them.
    pub changed_view: Option<&'a ChangedView>,
}

/// How an expression goes on that computes only the arguments which it reaches.
pub enum Step {
    /// The argument at this place is needed.
    Next(usize),
    /// This is its value.
    Done(Datum),
}

impl<'a> EvalContext<'a> {
    /// Without a row and parameters.
    pub fn new(functions: FunctionContext<'a>) -> Self {
        EvalContext { row: &[], params: &[], operands: &[], functions, changed_view: None }
    }
}

impl Expr {
    /// Its value. REQUIRES: it has nothing that [`super::Traits::WAITS`].
    #[inline]
    pub fn eval(&self, context: &EvalContext<'_>) -> Result<Datum, SqlError> {
        match self.in_place(context) {
            Some(value) => Ok(value.clone()),
            None if let Some(holds) = self.try_comparison(context.row, context.params) => Ok(Datum::Bool(holds)),
            None if let Some(value) = self.try_integer(context.row, context.params) => {
                Ok(if self.ty.base == PgType::Int4 { Datum::Int4(value as i32) } else { Datum::Int8(value) })
            }
            None => guarded(|| level(|| self.compute(context))),
        }
    }

    /// The value, borrowed where it lies somewhere already.
    #[inline]
    pub fn eval_ref<'a>(&'a self, context: &EvalContext<'a>) -> Result<Cow<'a, Datum>, SqlError> {
        match self.in_place(context) {
            Some(value) => Ok(Cow::Borrowed(value)),
            None => self.eval(context).map(Cow::Owned),
        }
    }

    /// The value, if it needs no computation.
    #[inline]
    fn in_place<'a>(&'a self, context: &EvalContext<'a>) -> Option<&'a Datum> {
        let leaf = |expr: &'a Expr| match &expr.op {
            Op::Const(value) => Some(value),
            Op::Column(id) => Some(&context.row[*id]),
            Op::Operand(place) => Some(&context.operands[*place]),
            Op::Param(number) => context.params.get(*number),
            _ => None,
        };
        match self.op {
            Op::Field(place) if let Some(Datum::Record(row)) = leaf(&self.args[0]) => row.values.get(place),
            _ => leaf(self),
        }
    }

    fn compute(&self, context: &EvalContext<'_>) -> Result<Datum, SqlError> {
        // The most frequent operations, none of which depends on the session.
        match (&self.op, &self.args[..]) {
            (Op::Compare(by), [left, right]) => {
                let (left, right) = match left.eval_ref(context) {
                    Ok(value) => (value, right.eval_ref(context).or_else(|error| right.as_late_date(context, error))?),
                    Err(error) => (left.as_late_date(context, error)?, right.eval_ref(context)?),
                };
                let order = compare_sql(&left, &right);
                Ok(truth(order.map(|order| by.holds(order))))
            }
            (Op::Arithmetic(operator), [left, right]) if self.ty.base.is_number() => {
                arithmetic(*operator, &*left.eval_ref(context)?, &*right.eval_ref(context)?)
            }
            (Op::Cast(_), [value]) if (value.ty.base, self.ty.base) == (PgType::Int4, PgType::Int8) => {
                Ok(value.eval_ref(context)?.as_i64().map_or(Datum::Null, Datum::Int8))
            }
            _ => self.compute_any(context),
        }
    }

    /// If the error is that of a date too late to be cast to a timestamp: a value between all timestamps and infinity. PostgreSQL
    /// compares such a date with a timestamp so, and the planner relies on that comparison not failing.
    #[cold]
    fn as_late_date(&self, context: &EvalContext<'_>, error: SqlError) -> Result<Cow<'static, Datum>, SqlError> {
        let (date, moment): (_, fn(i64) -> Datum) = match (&self.op, &self.args[..], self.ty.base) {
            (Op::Cast(_), [date], PgType::Timestamp) => (date, Datum::Timestamp),
            (Op::Cast(_), [date], PgType::TimestampTz) => (date, Datum::TimestampTz),
            _ => return Err(error),
        };
        let is_late = !date.is_volatile() && matches!(date.eval(context), Ok(Datum::Date(1..)));
        if is_late { Ok(Cow::Owned(moment(i64::MAX - 1))) } else { Err(error) }
    }

    #[inline(never)]
    fn compute_any(&self, context: &EvalContext<'_>) -> Result<Datum, SqlError> {
        if self.is_conditional() {
            let (mut at, mut met_null) = (0, false);
            loop {
                match self.step(at, self.args[at].eval(context)?, &mut met_null) {
                    Step::Next(next) => at = next,
                    Step::Done(value) => return Ok(value),
                }
            }
        }
        match self.operands() {
            [only] => self.apply(&mut [only.eval_ref(context)?], context),
            [left, right] => self.apply(&mut [left.eval_ref(context)?, right.eval_ref(context)?], context),
            [a, b, c] => self.apply(&mut [a.eval_ref(context)?, b.eval_ref(context)?, c.eval_ref(context)?], context),
            args => {
                let mut values = args.iter().map(|arg| arg.eval_ref(context)).collect::<Result<Vec<_>, _>>()?;
                self.apply(&mut values, context)
            }
        }
    }

    /// Whether it is computed by [`Expr::step`], from its first argument on.
    pub fn is_conditional(&self) -> bool {
        matches!(self.op, Op::And | Op::Or | Op::Case | Op::Coalesce)
    }

    /// What follows from the value of one argument.
    pub fn step(&self, at: usize, value: Datum, met_null: &mut bool) -> Step {
        let is_last = at + 1 == self.args.len();
        *met_null |= value.is_null();
        match (&self.op, value) {
            (Op::Case, value) if is_last || at % 2 == 1 => Step::Done(value),
            (Op::Case, Datum::Bool(true)) => Step::Next(at + 1),
            (Op::Case, _) => Step::Next(at + 2),
            (Op::Coalesce, value) if !value.is_null() => Step::Done(value),
            (Op::And, value @ Datum::Bool(false)) | (Op::Or, value @ Datum::Bool(true)) => Step::Done(value),
            (_, value) if is_last => Step::Done(if *met_null { Datum::Null } else { value }),
            _ => Step::Next(at + 1),
        }
    }

    /// The arguments that are computed before it is applied: all but one that has them as its operands.
    pub fn operands(&self) -> &[Expr] {
        let has_body = match &self.op {
            Op::Subquery(subquery) => subquery.kind == super::SubqueryKind::Any,
            op => matches!(op, Op::Let | Op::Any),
        };
        &self.args[..self.args.len() - usize::from(has_body)]
    }

    /// The value, given those of [`Expr::operands`].
    pub fn apply(&self, values: &mut [Cow<'_, Datum>], context: &EvalContext<'_>) -> Result<Datum, SqlError> {
        let Some(view) = context.changed_view.and_then(|changed| changed.replacing(context.functions.session)) else {
            return self.apply_in(values, context);
        };
        let functions = FunctionContext { session: &view, ..context.functions };
        self.apply_in(values, &EvalContext { functions, ..*context })
    }

    fn apply_in(&self, values: &mut [Cow<'_, Datum>], context: &EvalContext<'_>) -> Result<Datum, SqlError> {
        let settings = &context.functions.session.types;
        let take = |value: &mut Cow<'_, Datum>| std::mem::take(value).into_owned();
        let take_all = |values: &mut [Cow<'_, Datum>]| values.iter_mut().map(take).collect::<Vec<_>>();
        Ok(match (&self.op, values) {
            (Op::Compare(by), [left, right]) => truth(compare_sql(left, right).map(|order| by.holds(order))),
            (Op::Arithmetic(operator), [left, right]) => {
                arithmetic_in_zone(*operator, left, right, &settings.timezone)?
            }
            (Op::Negate, [value]) => negate(value)?,
            (Op::CompareRows(by), pairs) => truth(compare_rows(pairs).map(|order| by.holds(order))),
            (Op::Distinct, [left, right]) => Datum::Bool(compare(left, right).is_ne()),
            (Op::Not, [value]) => truth(value.as_bool().map(|value| !value)),
            (Op::IsNull, [value]) => Datum::Bool(value.is_null()),
            (Op::FieldsAreNull(wanted), [value]) => Datum::Bool(match &**value {
                Datum::Record(record) => record.values.iter().all(|field| field.is_null() == *wanted),
                _ => *wanted,
            }),
            (Op::Is(wanted), [value]) => Datum::Bool(value.as_bool() == Some(*wanted)),
            (Op::Cast(how), [value]) => {
                cast(take(value), self.args[0].ty.base, self.ty.base, self.ty.typmod, *how, settings)?
            }
            (Op::Constrain(constraints), [value]) => constraints.verify(value, context).map(|()| take(value))?,
            (Op::Call(function), values) => {
                let result = side_by_side(values, |arguments| function.call(context.functions, arguments))?;
                checkpoint::work(result.heap_bytes());
                result
            }
            (Op::In { is_sorted }, [value, array]) => match &**array {
                Datum::Array(array) => truth(is_among(value, &array.values, *is_sorted)),
                _ => Datum::Null,
            },
            (Op::Any, [value, array]) => {
                let Datum::Array(array) = &**array else { return Ok(Datum::Null) };
                let rows = array.values.iter().map(|element| Ok(vec![element.clone()]));
                self.holds_for_any(vec![take(value)], rows, context)?
            }
            (Op::Let, values) => {
                self.args[values.len()].eval(&EvalContext { operands: &take_all(values), ..*context })?
            }
            (Op::Array, values) if self.args.first().is_some_and(|first| first.ty.base == self.ty.base) => {
                Datum::nested_array(self.ty.base.element().unwrap_or(PgType::Text), take_all(values))?
            }
            (Op::Array, values) => Datum::array(self.ty.base.element().unwrap_or(PgType::Text), take_all(values)),
            (Op::Row, values) => Datum::record(self.ty.fields.clone().unwrap_or_default(), take_all(values))?,
            (Op::Field(place), [value]) => match &**value {
                Datum::Record(record) => record.values.get(*place).cloned().unwrap_or_default(),
                _ => Datum::Null,
            },
            (Op::WithField(path), [row, value]) => {
                settings.user_types.with_field(take(row), self.ty.base, path, take(value))?
            }
            (Op::Param(number), _) => {
                return Err(SqlError::new(code::UNDEFINED_PARAMETER, format!("there is no parameter ${}", number + 1)));
            }
            (Op::Routine(_), _) => return Err(SqlError::unsupported("a function that a user has made in this place")),
            (Op::Effect(_), _) => {
                return Err(SqlError::unsupported("a function of sequences or of the clock in this place"));
            }
            _ => return Err(SqlError::internal("an expression cannot be evaluated by itself")),
        })
    }

    /// Whether its last argument holds for some row, with that behind the given operands; NULL if that is not known.
    pub fn holds_for_any(
        &self,
        mut operands: Vec<Datum>,
        rows: impl Iterator<Item = Result<Vec<Datum>, SqlError>>,
        context: &EvalContext<'_>,
    ) -> Result<Datum, SqlError> {
        let (given, mut otherwise) = (operands.len(), Datum::Bool(false));
        for row in rows {
            checkpoint::step();
            operands.truncate(given);
            operands.append(&mut row?);
            match self.args[self.args.len() - 1].eval(&EvalContext { operands: &operands, ..*context })? {
                Datum::Bool(false) => {}
                Datum::Null => otherwise = Datum::Null,
                holds => return Ok(holds),
            }
        }
        Ok(otherwise)
    }
}

/// Lends scattered values as one slice without cloning them, so that `array[i]` or `document -> key` costs no copy of
/// its whole argument.
fn side_by_side<T>(values: &mut [Cow<'_, Datum>], call: impl FnOnce(&[Datum]) -> T) -> T {
    let mut copies = [const { MaybeUninit::<Datum>::uninit() }; 8];
    if values.len() > copies.len() {
        return call(&Vec::from_iter(values.iter_mut().map(|value| std::mem::take(value).into_owned())));
    }

    // SAFETY: the first `values.len()` slots are initialized with bitwise copies of values that stay borrowed until
    // `call` returns. The copies are only read, since a `Datum` has no interior mutability, and are never dropped.
    let arguments = unsafe {
        for (copy, value) in copies.iter_mut().zip(&*values) {
            std::ptr::copy_nonoverlapping::<Datum>(&**value, copy.as_mut_ptr(), 1);
        }
        std::slice::from_raw_parts(copies.as_ptr().cast::<Datum>(), values.len())
    };
    call(arguments)
}

fn truth(value: Option<bool>) -> Datum {
    value.map_or(Datum::Null, Datum::Bool)
}

/// The first pair that is not equal decides.
fn compare_rows(pairs: &[impl Borrow<Datum>]) -> Option<Ordering> {
    let mut orders = pairs.chunks(2).map(|pair| compare_sql(pair[0].borrow(), pair[1].borrow()));
    orders.find(|order| *order != Some(Ordering::Equal)).unwrap_or(Some(Ordering::Equal))
}

fn is_among(value: &Datum, elements: &[Datum], is_sorted: bool) -> Option<bool> {
    let has = |wanted: &Datum| match is_sorted {
        true => elements.binary_search_by(|element| compare(element, wanted)).is_ok(),
        false => elements.iter().any(|element| compare(element, wanted).is_eq()),
    };
    match value {
        Datum::Null => elements.is_empty().then_some(false),
        value if has(value) => Some(true),
        _ => (!has(&Datum::Null)).then_some(false),
    }
}
