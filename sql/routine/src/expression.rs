//! Simple expressions: those that need no table, subquery or sequence, and so no statement.
//!
//! Each is bound when it is first reached, and reads its variables in place. Bound expressions are valid for one catalog
//! and one version of the settings, which includes the role and the search path. Any other expression, and any that
//! fails to bind, runs as a statement.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use shortcuts::Shortcut;
use sql_bind::Binder;
use sql_bind::tree::{EvalContext, Expr, Op, Traits};
use sql_catalog::Catalog;
use sql_catalog::pg_catalog::Context;
use sql_context::interrupt::guarded;
use sql_context::memory::PIECE_BYTES;
use sql_error::SqlError;
use sql_error::stack::{Deep, with_room};
use sql_functions::{FunctionContext, Volatility};
use sql_parser::plpgsql::Sql;
use sql_parser::{Statement, TypeSyntax};
use sql_types::{Datum, Type};

use crate::frame::Frame;
use crate::values::{fields_of, has_current_fields, has_routine_checks, variable_type};

/// A bound simple expression. Its parameter numbers are variable indexes.
pub(crate) struct SimpleExpr {
    pub expr: Deep<Expr>,
    /// The type that a statement would report.
    pub ty: Type,
    /// The variables that it reads, with their types when it was bound.
    variables: Vec<(usize, Type)>,
    /// Whether it calls a volatile built-in function. Repeating only the calls that took a certain branch would skew it.
    pub draws_random: bool,
    /// Set once a routine that it calls has needed the session.
    pub needs_session: AtomicBool,
}

/// The bound expressions and declared types of one body.
#[derive(Default)]
struct Bindings {
    catalog: Weak<Catalog>,
    settings_version: u64,
    /// By statement; `None` for one that is not a simple expression.
    expressions: Vec<OnceLock<Option<Arc<SimpleExpr>>>>,
    /// By the address of their syntax in the body.
    types: Mutex<BTreeMap<usize, Type>>,
}

/// What a body keeps between its calls.
#[derive(Default)]
pub(crate) struct BindingCache {
    latest: Mutex<Arc<Bindings>>,
    /// Set once a volatile expression has been bound.
    pub has_volatile: AtomicBool,
}

/// Evaluates the simple expressions of a body in one catalog and with one set of settings.
pub(crate) struct Evaluator<'a> {
    pub context: Context,
    statements: &'a [Statement],
    cache: &'a BindingCache,
    bindings: Arc<Bindings>,
}

impl<'a> Evaluator<'a> {
    /// Reuses the cached bindings if they are still valid.
    pub fn new(statements: &'a [Statement], cache: &'a BindingCache, context: Context, settings_version: u64) -> Self {
        let bindings = cache.latest.lock().clone();
        let is_valid =
            bindings.catalog.as_ptr() == Arc::as_ptr(&context.catalog) && bindings.settings_version == settings_version;

        let mut evaluator = Evaluator { context, statements, cache, bindings };
        if !is_valid {
            evaluator.replace_bindings(settings_version, vec![OnceLock::new(); statements.len()]);
        }
        evaluator
    }

    fn replace_bindings(&mut self, settings_version: u64, expressions: Vec<OnceLock<Option<Arc<SimpleExpr>>>>) {
        let catalog = Arc::downgrade(&self.context.catalog);
        self.bindings = Arc::new(Bindings { catalog, settings_version, expressions, types: Mutex::default() });
        *self.cache.latest.lock() = self.bindings.clone();
    }

    /// The bound form of a statement, if it is a simple expression, and the context to evaluate it in.
    #[inline]
    pub fn simple(&mut self, sql: Sql, frame: &Frame<'_>) -> Option<(&Arc<SimpleExpr>, &Context)> {
        // Records and polymorphic parameters can change their types between executions.
        if let Some(Some(bound)) = self.bindings.expressions[sql].get()
            && !frame.has_types(&bound.variables)
        {
            let mut expressions = self.bindings.expressions.clone();
            expressions[sql].take();
            self.replace_bindings(self.bindings.settings_version, expressions);
        }

        let bind = || {
            let simple = SimpleExpr::bind(&self.statements[sql], frame, &self.context)?;
            self.cache.has_volatile.fetch_or(simple.expr.traits.has(Traits::VOLATILE), Ordering::Relaxed);
            Some(simple)
        };
        let bound = self.bindings.expressions[sql].get_or_init(bind).as_ref()?;
        let is_current =
            |(variable, ty): &(usize, Type)| has_current_fields(&self.context, frame.value(*variable), ty.base);
        bound.variables.iter().all(is_current).then_some((bound, &self.context))
    }

    /// An expression that is bound already, for the variables' current types. Their rows may have outdated fields.
    #[inline]
    pub fn bound(&self, sql: Sql, frame: &Frame<'_>) -> Option<&Expr> {
        let bound = self.bindings.expressions[sql].get()?.as_ref()?;
        frame.has_types(&bound.variables).then(|| &*bound.expr)
    }

    /// Resolves the type in a declaration.
    pub fn declared_type(&self, syntax: &'a TypeSyntax) -> Result<Type, SqlError> {
        let key = std::ptr::from_ref(syntax).addr();
        if let Some(ty) = self.bindings.types.lock().get(&key) {
            return Ok(ty.clone());
        }

        let (ty, typmod) = variable_type(&self.context, syntax)?;
        let ty = self.context.catalog.type_of(ty)?;
        let mut ty = Type { typmod: if typmod < 0 { ty.typmod } else { typmod }, ..ty };
        if let TypeSyntax::TypeOf(name) = syntax
            && let [table @ .., column] = &sql_bind::name_parts(name)?[..]
            && let Ok(table) = sql_bind::find_relation(&self.context.catalog, &self.context.session, table)
        {
            ty.collation = table.column(column).map_or(ty.collation, |column| column.collation);
        }

        self.bindings.types.lock().insert(key, ty.clone());
        Ok(ty)
    }
}

impl SimpleExpr {
    #[cold]
    fn bind(statement: &Statement, frame: &Frame<'_>, context: &Context) -> Option<Arc<SimpleExpr>> {
        let variables = frame.variables();
        let functions = FunctionContext { catalog: &context.catalog, session: &context.session };
        let mut binder = Binder::of_statement(functions, statement, &[]).with_variables(Some(&variables));
        let (mut expr, columns) =
            with_room(statement.levels(), || guarded(|| binder.simple_expression(statement))).ok()??;
        // The result of a query would lose the domain, whose functions would then run again.
        let is_checked = binder.exprs.is_checked(&expr) && has_routine_checks(context, &expr.ty);
        if !is_checked && !Shortcut::SimpleExpressions.is_taken() {
            return None;
        }

        let mut draws_random = false;
        expr.walk_mut(&mut |part| match &mut part.op {
            Op::Param(number) => *number = binder.used_variables[*number],
            Op::Call(function) => draws_random |= function.volatility() >= Volatility::Volatile,
            _ => {}
        });
        let ty = if is_checked { expr.ty.clone() } else { fields_of(context, &columns).ok()?.first()?.ty.clone() };
        let simple = SimpleExpr {
            expr: Deep::new(statement.levels() + binder.exprs.view_levels, expr),
            ty,
            variables: binder.used_variables.iter().map(|at| (*at, variables.types[*at].clone())).collect(),
            draws_random,
            needs_session: AtomicBool::new(false),
        };
        // A statement's plan reserves memory for large constants.
        (binder.exprs.constant_growth_bytes() <= PIECE_BYTES).then(|| Arc::new(simple))
    }

    pub fn calls_routines(&self) -> bool {
        self.expr.traits.has(Traits::WAITS)
    }

    /// Its value. REQUIRES: it calls no routines.
    #[inline]
    pub fn eval(&self, context: &Context, frame: &Frame<'_>) -> Result<Datum, SqlError> {
        self.expr.eval(&eval_context(context, frame))
    }

    /// The element that it appends, if it is `array_append(variable, element)` or `variable || element`.
    pub fn appended_to(&self, variable: usize) -> Option<&Expr> {
        let (Op::Call(function), [array, element]) = (&self.expr.op, &self.expr.args[..]) else { return None };
        let is_append = matches!(function.name, "||" | "array_append")
            && array.op == Op::Param(variable)
            && array.ty.base.element() == Some(element.ty.base);
        is_append.then_some(element)
    }
}

#[inline]
pub(crate) fn eval_context<'a>(context: &'a Context, frame: &'a Frame<'_>) -> EvalContext<'a> {
    let functions = FunctionContext { catalog: &context.catalog, session: &context.session };
    EvalContext { params: frame.values(), ..EvalContext::new(functions) }
}
