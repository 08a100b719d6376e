//! Expressions. Binding has put a cast wherever one is needed.

use std::cmp::Ordering;
use std::sync::Arc;

use sql_catalog::{RoutineDescriptor, RoutineVolatility};
use sql_error::stack::level;
use sql_functions::{Resolved, StringOrder, Volatility};
use sql_types::{BinaryOperator, CastContext, Datum, PgType, Special, Type, json_path};

use super::effect::Effect;
use super::{ColumnId, Columns, Constraints, Rel};

/// An operation on arguments.
#[derive(Clone, Debug)]
pub struct Expr {
    /// What is done.
    pub op: Op,
    /// What it is done with.
    pub args: Vec<Expr>,
    /// The type of its value.
    pub ty: Type,
    /// Of itself and all that it is made of.
    pub traits: Traits,
    /// Its origin, while a definition is being resolved.
    pub tag: Tag,
    /// It is a constant that was folded from a costly call, or from an operation on such a constant. This folding must
    /// only improve plans: an operation that fails on the value stays unfolded, and fails if a row reaches it.
    /// Comparisons ignore this field.
    pub defers_errors: bool,
}

/// Links an expression to the binder's record of the syntax that it came from. Comparisons ignore it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tag(u32);

impl Tag {
    pub(crate) fn new(index: usize) -> Tag {
        Tag(index as u32 + 1)
    }

    pub(crate) fn index(self) -> Option<usize> {
        (self.0 as usize).checked_sub(1)
    }
}

impl PartialEq for Expr {
    fn eq(&self, other: &Expr) -> bool {
        let is_same_op = match (self.as_const(), other.as_const()) {
            (Some(left), Some(right)) => is_same_constant(left, right),
            _ => self.op == other.op,
        };
        is_same_op && self.args == other.args && self.ty == other.ty && self.traits == other.traits
    }
}

/// NaN is the same constant as NaN, and 0 is not the same as -0, even within another value.
fn is_same_constant(left: &Datum, right: &Datum) -> bool {
    match (left, right) {
        (Datum::Float4(left), Datum::Float4(right)) => left.to_bits() == right.to_bits(),
        (Datum::Float8(left), Datum::Float8(right)) => left.to_bits() == right.to_bits(),
        _ if left != right => is_same_path(left, right),
        (Datum::Array(_), _) => left.elements().iter().zip(right.elements()).all(|(a, b)| is_same_constant(a, b)),
        // These hold floats in many shapes, whose signs their debug form shows.
        (Datum::Record(_) | Datum::Range(_) | Datum::Special(_), _) => format!("{left:?}") == format!("{right:?}"),
        _ => true,
    }
}

/// A JSON path keeps the text that it was written with, but a stored definition has the printed form.
fn is_same_path(left: &Datum, right: &Datum) -> bool {
    let printed = |value: &Datum| match value.as_special() {
        Some(Special::JsonPath(text)) => json_path::parse(text).ok().map(|path| path.to_string()),
        _ => None,
    };
    printed(left).is_some_and(|left| printed(right) == Some(left))
}

/// What an expression does with its arguments.
#[derive(Clone, Debug, PartialEq)]
pub enum Op {
    /// This value.
    Const(Datum),
    /// The value of a column in the row at hand.
    Column(ColumnId),
    /// By its number, from 0.
    Param(usize),
    /// The last argument, in which [`Op::Operand`] stands for the others: they are computed once however often they are used.
    Let,
    /// A value of the nearest [`Op::Let`], [`Op::Any`] or quantified subquery around it, by its place.
    Operand(usize),
    /// `+`, `-`, `*`, `/`, `%` or `^`.
    Arithmetic(BinaryOperator),
    /// `-` before one argument.
    Negate,
    /// A comparison of two arguments; NULL if either is.
    Compare(Comparison),
    /// `<`, `<=`, `>` or `>=` of two rows, whose fields are the arguments pair by pair.
    CompareRows(Comparison),
    /// `IS DISTINCT FROM`.
    Distinct,
    /// AND of any number of arguments, from the left.
    And,
    /// OR likewise.
    Or,
    /// NOT.
    Not,
    /// `IS NULL`, of a value as a whole.
    IsNull,
    /// Whether all fields of a row are NULL (`true`), or none is.
    FieldsAreNull(bool),
    /// `IS TRUE`, `IS FALSE`.
    Is(bool),
    /// Conditions and results in turn, then the result for none.
    Case,
    /// The first argument that is not NULL.
    Coalesce,
    /// To the expression's type.
    Cast(CastContext),
    /// Its argument, if that is what the domains in the expression's type allow.
    Constrain(Arc<Constraints>),
    /// A function or an operator of the registry.
    Call(Arc<Resolved>),
    /// Whether a value equals an element of an array.
    In {
        /// The elements are in order, and can be searched by halves.
        is_sorted: bool,
    },
    /// A value, an array, and a test of the value and an element as operands: whether it holds for any.
    Any,
    /// `ARRAY[…]`; with a dimension more than its arguments have, if they are of its own type.
    Array,
    /// `ROW(…)`.
    Row,
    /// The field of a row at this place, from 0.
    Field(usize),
    /// A row of a composite type, with the second argument in the field that these places lead to.
    WithField(Box<[usize]>),
    /// A function that the executor computes itself.
    Effect(Effect),
    /// A routine that a user has made, of its inputs. The session executes it.
    Routine(Arc<RoutineCall>),
    /// What is made of the rows of a query.
    Subquery(Arc<Subquery>),
}

/// A routine, with the types that it has in one call.
#[derive(Clone, Debug, PartialEq)]
pub struct RoutineCall {
    /// Which one.
    pub routine: Arc<RoutineDescriptor>,
    /// Those of all its parameters.
    pub types: Vec<Type>,
    /// That of its value, or of each of them.
    pub result: Type,
    /// Whether the call computes index entries.
    pub is_for_index: bool,
    /// Whether it is part of a policy that [`Effect::CurrentPolicy`] tests again.
    pub is_rechecked: bool,
    /// The relation whose definition has the call, unless the routine is immutable.
    pub definition_of: Option<u32>,
    /// It returns a set in a select list, where rows may be computed as they are needed. In FROM, all are computed first.
    pub is_in_select_list: bool,
    /// It is a step of an aggregate, whose owner was found to have EXECUTE. The current user needs none.
    pub is_authorized: bool,
}

impl RoutineCall {
    /// What its one value is called in FROM, if that is not as the function is.
    pub fn column_name(&self) -> Option<&str> {
        let output = self.routine.parameters.iter().find(|parameter| parameter.mode.is_output());
        output.map(|output| output.name.as_str()).filter(|name| !name.is_empty())
    }
}

/// A comparison operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// `=`.
    Equal,
    /// `<>`.
    NotEqual,
    /// `<`.
    Less,
    /// `<=`.
    LessOrEqual,
    /// `>`.
    Greater,
    /// `>=`.
    GreaterOrEqual,
}

/// A query within an expression.
#[derive(Clone, Debug)]
pub struct Subquery {
    /// Tells it from the statement's other ones.
    pub id: usize,
    /// The highest ID of the WITH queries around it. Those that it reads with a higher ID are its own.
    pub enclosing_cte: Option<usize>,
    /// Of its text: a subquery in GROUP BY is recognised where it is written again.
    pub fingerprint: u64,
    /// What is made of its rows.
    pub kind: SubqueryKind,
    /// What gives them.
    pub rel: Rel,
    /// The columns that it selects.
    pub columns: Vec<ColumnId>,
    /// The columns of enclosing queries that it depends on.
    pub outer: Vec<ColumnId>,
    /// Of all that it computes.
    pub traits: Traits,
}

/// What is made of a subquery's rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubqueryKind {
    /// Whether there is one.
    Exists,
    /// The value of the only one; NULL for none, 21000 for more.
    Scalar,
    /// An array of their values.
    Array,
    /// An array with a dimension more than the rows have, which are arrays.
    NestedArray,
    /// Whether one equals the arguments.
    In,
    /// Whether the last argument holds for one, with the other arguments and the row as its operands.
    Any,
    /// A hint of the planner, which is always true: another condition rejects all rows whose arguments equal no row of it.
    /// Its ID is the complement of the ID of that condition's subquery.
    Keys,
}

/// What must be known of a computation to move it, repeat it, or choose where it runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traits(u8);

impl Traits {
    /// Whether evaluation may change anything.
    pub fn has_side_effects(self) -> bool {
        self.has(Traits::VOLATILE) && self.has(Traits::EFFECTS)
    }

    /// It may differ from call to call.
    pub const VOLATILE: Traits = Traits(1);
    /// It does something besides giving a value, so that it must not be begun again.
    pub const EFFECTS: Traits = Traits(2);
    /// It may wait, and so needs the executor.
    pub const WAITS: Traits = Traits(4);
    /// Its time or memory may be out of proportion to its arguments.
    pub const COSTLY: Traits = Traits(8);
    /// It has a subquery.
    pub const SUBQUERY: Traits = Traits(16);
    /// It calls a routine that may read what its own statement has written so far, or changes a setting that later rows depend on.
    pub const SEES_WRITES: Traits = Traits(32);
    /// It reads a system table.
    pub const SYSTEM: Traits = Traits(64);
    /// It is costly, and may take long even if its arguments are short.
    pub const UNBOUNDED: Traits = Traits(128);

    /// Whether it has any of these.
    pub fn has(self, any: Traits) -> bool {
        self.0 & any.0 != 0
    }

    fn when(self, holds: bool) -> Traits {
        if holds { self } else { Traits::default() }
    }
}

impl std::ops::BitOr for Traits {
    type Output = Traits;

    fn bitor(self, other: Traits) -> Traits {
        Traits(self.0 | other.0)
    }
}

impl PartialEq for Subquery {
    fn eq(&self, other: &Self) -> bool {
        (self.fingerprint, self.kind, &self.outer) == (other.fingerprint, other.kind, &other.outer)
    }
}

impl Op {
    pub(crate) fn traits(&self) -> Traits {
        match self {
            Op::Call(function) => {
                Traits::COSTLY.when(!function.is_cheap())
                    | Traits::UNBOUNDED.when(function.is_unbounded())
                    | Traits::WAITS.when(function.waits())
                    | Traits::VOLATILE.when(function.volatility() >= Volatility::Volatile)
                    | (Traits::EFFECTS | Traits::WAITS | Traits::SEES_WRITES)
                        .when(function.volatility() == Volatility::Effects)
            }
            Op::Arithmetic(BinaryOperator::Power) => Traits::COSTLY | Traits::UNBOUNDED,
            Op::Constrain(constraints) => constraints.traits,
            Op::Effect(Effect::Size(_) | Effect::Statistic(_) | Effect::SequenceData) => {
                Traits::VOLATILE | Traits::WAITS
            }
            // Reading a sequence changes nothing, so the planner may skip it for unused columns and filtered rows.
            Op::Effect(Effect::SequenceValue | Effect::SequenceLastValue | Effect::SequenceIsCalled) => Traits::WAITS,
            Op::Effect(Effect::CurrentPolicy | Effect::Transaction(super::TransactionFunction::Snapshot)) => {
                Traits::WAITS
            }
            Op::Effect(Effect::Session(_) | Effect::QueryToXml) => {
                Traits::VOLATILE | Traits::EFFECTS | Traits::WAITS | Traits::SEES_WRITES
            }
            Op::Effect(_) => Traits::VOLATILE | Traits::EFFECTS | Traits::WAITS,
            Op::Routine(call) => {
                let is_volatile = call.routine.volatility == RoutineVolatility::Volatile;
                Traits::EFFECTS | Traits::WAITS | (Traits::VOLATILE | Traits::SEES_WRITES).when(is_volatile)
            }
            Op::Subquery(subquery) => subquery.traits | Traits::SUBQUERY | Traits::WAITS,
            _ => Traits::default(),
        }
    }
}

impl Expr {
    /// An operation whose value has this type.
    pub fn new(op: Op, args: Vec<Expr>, ty: impl Into<Type>) -> Expr {
        let mut ty: Type = ty.into();
        if !matches!(op, Op::Let) {
            // A string that is cast to name keeps its collation, rather than taking "C".
            ty = ty.collated_like(args.iter().map(|arg| match (&arg.op, &arg.args[..]) {
                (Op::Cast(_), [inner])
                    if inner.ty.base.is_collatable()
                        && arg.ty.collation.is_default()
                        && !arg.ty.has_explicit_collation =>
                {
                    &inner.ty
                }
                _ => &arg.ty,
            }));
        }
        let mut expr = Expr { op, args, ty, traits: Traits::default(), tag: Tag::default(), defers_errors: false };
        expr.derive_traits();
        expr
    }

    /// Sets its traits from its operation and its arguments.
    pub fn derive_traits(&mut self) {
        let Expr { op, args, ty, .. } = &*self;
        // The text of a row within a row has each quote twice.
        let is_record = ty.base == PgType::Record;
        let nests_rows = is_record && args.iter().any(|arg| arg.ty.base.element().unwrap_or(arg.ty.base).is_row());
        let own = op.traits() | Traits::COSTLY.when(is_record) | Traits::UNBOUNDED.when(nests_rows);
        self.traits = match (op, &args[..]) {
            // Reading a field of a record variable costs no more than reading a variable.
            (Op::Field(_), [row]) if row.is_leaf() => own,
            _ => args.iter().fold(own, |traits, arg| traits | arg.traits),
        };
    }

    /// A value of this type.
    pub fn constant(value: Datum, ty: impl Into<Type>) -> Expr {
        Expr::new(Op::Const(value), Vec::new(), ty)
    }

    /// A reference to a column of this type.
    pub fn column(id: ColumnId, ty: impl Into<Type>) -> Expr {
        Expr::new(Op::Column(id), Vec::new(), ty)
    }

    /// TRUE or FALSE.
    pub fn boolean(value: bool) -> Expr {
        Expr::constant(Datum::Bool(value), PgType::Bool)
    }

    /// An operation whose result is a boolean.
    pub fn test(op: Op, args: Vec<Expr>) -> Expr {
        Expr::new(op, args, PgType::Bool)
    }

    /// AND or OR of any number of conditions.
    pub fn connect(op: Op, mut parts: Vec<Expr>) -> Expr {
        match parts.len() {
            0 => Expr::boolean(op == Op::And),
            1 => parts.remove(0),
            _ => Expr::test(op, parts),
        }
    }

    /// The operands of nested ANDs, or ORs, side by side.
    pub fn split(self, op: &Op) -> Vec<Expr> {
        let (mut parts, mut todo) = (Vec::new(), vec![self]);
        while let Some(next) = todo.pop() {
            if next.op == *op { todo.extend(next.args.into_iter().rev()) } else { parts.push(next) }
        }
        parts
    }

    /// Its value, if it is a constant.
    pub fn as_const(&self) -> Option<&Datum> {
        if let Op::Const(value) = &self.op { Some(value) } else { None }
    }

    /// The column, if it is a reference to one.
    pub fn as_column(&self) -> Option<ColumnId> {
        if let Op::Column(id) = self.op { Some(id) } else { None }
    }

    /// The value and its order, if it computes a sort key of any kind.
    pub fn as_ordered(&self) -> Option<(&Expr, &StringOrder)> {
        let Op::Call(function) = &self.op else { return None };
        self.args.first().zip(function.order.as_ref())
    }

    /// The strings and their collator, if it computes a sort key.
    pub fn as_sort_key(&self) -> Option<(&Expr, sql_types::Collator)> {
        let Op::Call(function) = &self.op else { return None };
        let Some(StringOrder::Strings(collator)) = function.order else { return None };
        Some((self.args.first()?, collator))
    }

    /// Whether it is a constant, a column or a parameter: nothing is lost by computing it twice.
    pub fn is_leaf(&self) -> bool {
        matches!(self.op, Op::Const(_) | Op::Column(_) | Op::Param(_))
    }

    /// Whether it is a call that gives any number of values.
    pub fn returns_set(&self) -> bool {
        match &self.op {
            Op::Call(function) => function.returns_set(),
            Op::Routine(call) => call.routine.returns_set,
            Op::Effect(Effect::Session(function)) => function.returns_set(),
            _ => false,
        }
    }

    /// Whether it may differ from one evaluation to the next.
    pub fn is_volatile(&self) -> bool {
        self.traits.has(Traits::VOLATILE)
    }

    /// Whether it is volatile outside its uncorrelated subqueries, which run only once.
    pub fn is_volatile_per_row(&self) -> bool {
        let runs_once = matches!(&self.op, Op::Subquery(subquery) if subquery.outer.is_empty());
        self.is_volatile()
            && ((!runs_once && self.op.traits().has(Traits::VOLATILE))
                || self.args.iter().any(|arg| level(|| arg.is_volatile_per_row())))
    }

    /// Visits itself and its arguments, but not the inside of subqueries.
    pub fn walk<'a>(&'a self, visit: &mut impl FnMut(&'a Expr)) {
        visit(self);
        for arg in &self.args {
            level(|| arg.walk(visit));
        }
    }

    /// As [`Expr::walk`], arguments first.
    pub fn walk_mut(&mut self, visit: &mut impl FnMut(&mut Expr)) {
        for arg in &mut self.args {
            level(|| arg.walk_mut(visit));
        }
        visit(self);
    }

    /// Visits the columns that it depends on, through its subqueries too.
    pub fn for_each_column(&self, mut visit: impl FnMut(ColumnId)) {
        self.walk(&mut |part| match &part.op {
            Op::Column(id) => visit(*id),
            Op::Subquery(subquery) => subquery.outer.iter().copied().for_each(&mut visit),
            _ => {}
        });
    }

    /// The columns that it depends on, through its subqueries too.
    pub fn columns(&self) -> Columns {
        let mut columns = Columns::new();
        self.for_each_column(|id| _ = columns.insert(id));
        columns
    }

    /// Whether it depends on such a column.
    pub fn uses(&self, is_such: impl Fn(ColumnId) -> bool) -> bool {
        let mut found = false;
        self.for_each_column(|id| found |= is_such(id));
        found
    }

    /// The sequence that it is the next value of, if a constant names that.
    pub fn drawn_sequence(&self) -> Option<u32> {
        match (&self.op, self.args.first()?.as_const()) {
            (Op::Cast(_) | Op::Constrain(_), _) => self.args[0].drawn_sequence(),
            (Op::Effect(Effect::NextVal | Effect::NextIdentity), Some(Datum::Oid(id))) => Some(*id),
            _ => None,
        }
    }
}

impl Comparison {
    const SYMBOLS: [(Comparison, &str); 6] = [
        (Comparison::Equal, "="),
        (Comparison::NotEqual, "<>"),
        (Comparison::Less, "<"),
        (Comparison::LessOrEqual, "<="),
        (Comparison::Greater, ">"),
        (Comparison::GreaterOrEqual, ">="),
    ];

    /// The comparison that is written so, if there is one.
    pub fn by_symbol(symbol: &str) -> Option<Comparison> {
        Self::SYMBOLS.iter().find(|(_, known)| *known == symbol).map(|(comparison, _)| *comparison)
    }

    /// How it is written.
    pub fn symbol(self) -> &'static str {
        Self::SYMBOLS[self as usize].1
    }

    /// The operator that holds for swapped operands.
    pub fn swapped(self) -> Comparison {
        match self {
            Comparison::Less => Comparison::Greater,
            Comparison::LessOrEqual => Comparison::GreaterOrEqual,
            Comparison::Greater => Comparison::Less,
            Comparison::GreaterOrEqual => Comparison::LessOrEqual,
            same => same,
        }
    }

    /// The operator that holds where this one does not.
    pub fn negated(self) -> Comparison {
        match self {
            Comparison::Equal => Comparison::NotEqual,
            Comparison::NotEqual => Comparison::Equal,
            Comparison::Less => Comparison::GreaterOrEqual,
            Comparison::LessOrEqual => Comparison::Greater,
            Comparison::Greater => Comparison::LessOrEqual,
            Comparison::GreaterOrEqual => Comparison::Less,
        }
    }

    /// Whether it holds for operands that compare so.
    pub fn holds(self, ordering: Ordering) -> bool {
        match self {
            Comparison::Equal => ordering.is_eq(),
            Comparison::NotEqual => ordering.is_ne(),
            Comparison::Less => ordering.is_lt(),
            Comparison::LessOrEqual => ordering.is_le(),
            Comparison::Greater => ordering.is_gt(),
            Comparison::GreaterOrEqual => ordering.is_ge(),
        }
    }
}
