//! Calls of functions, and the syntax that stands for calls.

use std::sync::Arc;

use sql_catalog::pg_catalog::{LargeObjectFunction, SizeFunction, StatisticsFunction};
use sql_catalog::{Extension, pg_catalog};
use sql_error::{SqlError, code};
use sql_functions::{Resolved, no_function};
use sql_types::{CastContext, Datum, PgType, Type, cast_context};
use sqlparser::ast::{self, Expr as Ast, FunctionArg, FunctionArgExpr, FunctionArguments, TrimWhereField};

use super::coerce::check_comparable;
use super::expression::row;
use super::literal::{integer, string};
use super::{Binder, Clause, Result, fail, name_parts, normalize, refuse_any};
use crate::tree::{Advisory, Comparison, Effect, Expr, Op, SubqueryKind, TransactionFunction};

/// A call as it is written.
#[derive(Default)]
pub(super) struct CallSyntax<'s> {
    pub name: String,
    pub args: &'s [FunctionArg],
    pub is_star: bool,
    pub is_distinct: bool,
    pub order: &'s [ast::OrderByExpr],
    pub within_group: &'s [ast::OrderByExpr],
    pub filter: Option<&'s Ast>,
    /// The whole call.
    pub source: Option<&'s ast::Function>,
    /// The user-defined aggregates that the name may mean.
    pub user_aggregates: Vec<Arc<sql_catalog::RoutineDescriptor>>,
}

/// The functions that the executor computes itself: name, arguments, result.
pub(super) const EFFECTS: [(&str, &[PgType], PgType, Effect); 35] = [
    ("setseed", &[PgType::Float8], PgType::Void, Effect::SetSeed),
    ("txid_current", &[], PgType::Int8, Effect::Transaction(TransactionFunction::Id)),
    ("txid_current_if_assigned", &[], PgType::Int8, Effect::Transaction(TransactionFunction::IdIfAssigned)),
    ("pg_current_xact_id", &[], PgType::Xid8, Effect::Transaction(TransactionFunction::Id)),
    ("pg_current_xact_id_if_assigned", &[], PgType::Xid8, Effect::Transaction(TransactionFunction::IdIfAssigned)),
    ("txid_current_snapshot", &[], PgType::TxidSnapshot, Effect::Transaction(TransactionFunction::Snapshot)),
    ("pg_current_snapshot", &[], PgType::PgSnapshot, Effect::Transaction(TransactionFunction::Snapshot)),
    ("txid_status", &[PgType::Int8], PgType::Text, Effect::Transaction(TransactionFunction::Status)),
    ("pg_xact_status", &[PgType::Xid8], PgType::Text, Effect::Transaction(TransactionFunction::Status)),
    ("pg_stat_reset", &[], PgType::Void, Effect::ResetCounters),
    ("pg_stat_reset_single_table_counters", &[PgType::Oid], PgType::Void, Effect::ResetCounters),
    ("pg_stat_reset_single_function_counters", &[PgType::Oid], PgType::Void, Effect::ResetCounters),
    ("pg_statement_statistics_reset", &[], PgType::Void, Effect::ResetStatements),
    ("pg_stat_statements_reset", &[], PgType::Void, Effect::ResetStatements),
    ("pg_stat_statements_reset", &[PgType::Oid], PgType::Void, Effect::ResetStatements),
    ("pg_stat_statements_reset", &[PgType::Oid, PgType::Oid], PgType::Void, Effect::ResetStatements),
    ("pg_stat_statements_reset", &[PgType::Oid, PgType::Oid, PgType::Int8], PgType::Void, Effect::ResetStatements),
    ("pg_reload_conf", &[], PgType::Bool, Effect::ReloadConfig),
    ("pg_export_snapshot", &[], PgType::Text, Effect::ExportSnapshot),
    ("clock_timestamp", &[], PgType::TimestampTz, Effect::ClockTimestamp),
    ("nextval", &[PgType::Regclass], PgType::Int8, Effect::NextVal),
    ("currval", &[PgType::Regclass], PgType::Int8, Effect::CurrVal),
    ("pg_sequence_last_value", &[PgType::Regclass], PgType::Int8, Effect::SequenceLastValue),
    ("pg_get_sequence_data", &[PgType::Regclass], PgType::Record, Effect::SequenceData),
    ("lastval", &[], PgType::Int8, Effect::LastVal),
    ("setval", &[PgType::Regclass, PgType::Int8], PgType::Int8, Effect::SetVal),
    ("setval", &[PgType::Regclass, PgType::Int8, PgType::Bool], PgType::Int8, Effect::SetVal),
    ("pg_sleep", &[PgType::Float8], PgType::Void, Effect::Sleep),
    ("pg_sleep_for", &[PgType::Interval], PgType::Void, Effect::Sleep),
    ("pg_notification_queue_usage", &[], PgType::Float8, Effect::NotificationUsage),
    ("pg_notify", &[PgType::Text, PgType::Text], PgType::Void, Effect::Notify),
    ("pg_blocking_pids", &[PgType::Int4], PgType::Int4Array, Effect::BlockingPids),
    ("pg_cancel_backend", &[PgType::Int4], PgType::Bool, Effect::CancelBackend),
    ("pg_terminate_backend", &[PgType::Int4], PgType::Bool, Effect::TerminateBackend),
    ("pg_terminate_backend", &[PgType::Int4, PgType::Int8], PgType::Bool, Effect::TerminateBackend),
];

impl Binder<'_> {
    pub(super) fn function(&mut self, function: &ast::Function) -> Result<Expr> {
        let (name, filter) = (self.called_name(function)?, function.filter.as_deref());
        let mut call = CallSyntax { name, filter, within_group: &function.within_group, ..CallSyntax::default() };
        match &function.args {
            FunctionArguments::None => {}
            FunctionArguments::Subquery(query) if call.name == "array" => {
                return self.subquery(SubqueryKind::Array, query);
            }
            FunctionArguments::Subquery(_) => return fail(code::SYNTAX_ERROR, "syntax error at or near \"SELECT\""),
            FunctionArguments::List(list) => {
                call.is_star = matches!(list.args[..], [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)]);
                call.args = if call.is_star { &[] } else { &list.args };
                call.is_distinct = list.duplicate_treatment == Some(ast::DuplicateTreatment::Distinct);
                for clause in &list.clauses {
                    let ast::FunctionArgumentClause::OrderBy(order) = clause else {
                        return Err(SqlError::unsupported(format!("{clause} among the arguments of a function")));
                    };
                    call.order = order;
                }
            }
        }
        call.source = Some(function);
        call.user_aggregates = self.user_aggregates(&function.name, &call)?;

        let bound = match &function.over {
            Some(over) => self.window_call(&call, &function.name, over),
            None if call.is_hypothetical() => self.hypothetical_call(&call),
            None if call.is_aggregate() && !self.function_hides_aggregate(&function.name, &call)? => {
                self.aggregate_call(&call)
            }
            None => call.check_plain().and_then(|()| self.named_call(&function.name, call.args)),
        };
        let bound = bound.map_err(|error| match (error.code, function.name.0[0].as_ident()) {
            (code::UNDEFINED_FUNCTION | code::GROUPING_ERROR, Some(first)) => self.placed(error, first.span.start),
            _ => error,
        })?;
        self.place_set_function(bound)
    }

    /// The name of a called function. An extension's overload of a built-in aggregate loses its schema.
    fn called_name(&mut self, function: &ast::Function) -> Result<String> {
        let (catalog, database_id) = (self.context.catalog, self.context.session.database_id);
        if function.name.0.len() == 2
            && let [schema, name] = &name_parts(&function.name)?[..]
            && let Some(ty) = Extension::aggregated_type(name)
            && let Some(installed) = Extension::of_type(ty).and_then(|own| catalog.extension(database_id, own.name))
            && catalog.schema(database_id, schema).is_some_and(|schema| schema.id == installed.schema_id)
            && let FunctionArguments::List(list) = &function.args
            && list.args.first().is_some_and(|first| positional(first).is_ok())
            && matches!(&self.trial_arguments(&list.args)?[..], [(_, only)] if only.ty.base == ty)
        {
            self.record_extension_aggregate(function, name);
            return Ok(name.clone());
        }
        function_name(&function.name)
    }

    /// Replaces a call that returns a set by the column of its values.
    pub(super) fn place_set_function(&mut self, bound: Expr) -> Result<Expr> {
        if !bound.returns_set() {
            return Ok(bound);
        }
        match self.scope().clause {
            Clause::Output | Clause::Sets(_) => {
                let (ty, is_volatile) = (bound.ty.clone(), bound.is_volatile());
                Ok(self.intern(self.depth(), |scope| &mut scope.set_functions, bound, ty, is_volatile))
            }
            other => fail(
                code::FEATURE_NOT_SUPPORTED,
                format!("set-returning functions are not allowed in {}", other.name()),
            ),
        }
    }

    /// A call that is neither an aggregate nor a window function.
    pub(super) fn named_call(&mut self, name: &ast::ObjectName, args: &[FunctionArg]) -> Result<Expr> {
        let call = match self.made_function(name, args)? {
            Some(call) => call,
            None if let Some(ty) = self.constructed_type(name) => {
                let (spreads, args) = (args.last().and_then(spread_array).is_some(), self.arguments("", args)?);
                self.construct_range(name, ty, args, spreads)?
            }
            None => self.built_in_function(name, args)?,
        };
        Ok(self.record_call(name, args, call))
    }

    /// The user-defined range or multirange type that a function name stands for.
    pub(super) fn constructed_type(&self, name: &ast::ObjectName) -> Option<PgType> {
        if self.pinned.is_some() {
            return self.pinned_constructor(name);
        }
        let parts = name_parts(name).ok().filter(|parts| !matches!(&parts[..], [only] if is_implemented(only)))?;
        let ty = super::find_type_named(self.context.catalog, self.context.session, &parts).ok()??;
        ty.range().is_some().then_some(ty)
    }

    pub(super) fn construct_range(
        &mut self,
        name: &ast::ObjectName,
        ty: PgType,
        mut args: Vec<Expr>,
        spreads: bool,
    ) -> Result<Expr> {
        let given = Vec::from_iter(args.iter().map(|arg| arg.ty.base));
        if !spreads && matches!(given[..], [only] if only == ty || only.is_string()) {
            self.record_cast_call();
            return self.coerce(args.remove(0), ty);
        }

        let Some(function) = sql_functions::range_constructor(ty, &given, spreads) else {
            return Err(no_function(&function_name(name)?, &given));
        };
        self.record_callee(ty.oid());
        self.call_of(function, args)
    }

    pub(super) fn built_in_function(&mut self, name: &ast::ObjectName, args: &[FunctionArg]) -> Result<Expr> {
        let name = &*function_name(name)?;
        match name {
            "row" => return self.row_constructor(args),
            "grouping" => return self.grouping_call(args),
            "coalesce" if !args.is_empty() => {
                return self.coalesce(&args.iter().map(positional).collect::<Result<Vec<_>>>()?);
            }
            _ => {}
        }
        let (spreads, mut args) = (args.last().and_then(spread_array).is_some(), self.arguments(name, args)?);
        // JDBC sends a parameter of type void in the place of each output.
        args.retain(|value| !(matches!(value.op, Op::Param(_)) && value.ty.base == PgType::Void));
        if spreads { self.spread_call(name, args) } else { self.built_in_call(name, args) }
    }

    /// A call of a built-in function whose last argument stands behind VARIADIC.
    pub(super) fn spread_call(&mut self, name: &str, args: Vec<Expr>) -> Result<Expr> {
        self.require_execute(name, &args)?;
        self.call_of(sql_functions::resolve_variadic(name, &types_of(&args))?, args)
    }

    pub(super) fn built_in_call(&mut self, name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        self.require_execute(name, &args)?;
        match (name, &args[..]) {
            ("nullif", [_, _]) => self.null_if(args.remove(0), args.remove(0)),
            ("ts_stat", [_, ..]) => self.call_with_query(name, args, 0),
            ("ts_rewrite", [_, _]) => self.call_with_query(name, args, 1),
            ("timeofday", []) => {
                let now = self.effect("clock_timestamp", args)?;
                self.call("to_char", vec![now, string("Dy Mon DD HH24:MI:SS.US YYYY TZ")])
            }
            ("crosstab", [_, obsolete]) if obsolete.ty.base.is_integer() => self.crosstab(&args[..1]),
            ("crosstab", _) => self.crosstab(&args),
            ("pg_collation_for", [only]) => self.collation_for(only),
            ("pg_typeof", [only]) if let Some(declared) = self.declared_row_type(&only.ty) => {
                let row = self.coerce(only.clone(), declared)?;
                self.call(name, vec![row])
            }
            ("pg_typeof", [only]) if only.ty.domain.is_some() => {
                Ok(Expr::constant(Datum::Oid(only.ty.declared().oid()), PgType::Regtype))
            }
            (_, [row, _]) if row.ty.domain.is_some() && name.ends_with("_populate_recordset") => {
                Err(SqlError::unsupported(format!("the function {name} of a domain")))
            }
            ("json_populate_record" | "jsonb_populate_record", [row, _]) => {
                let ty = row.ty.clone();
                self.call(name, args).and_then(|made| self.constrained(made, &ty))
            }
            ("greatest" | "least", [_, ..]) => {
                let (args, ty) = self.unify(args, &name.to_uppercase())?;
                check_comparable(&ty, "ordering")?;
                self.call(name, args)
            }
            (
                "current_timestamp" | "current_time" | "localtimestamp" | "localtime",
                [Expr { op: Op::Const(Datum::Int4(digits)), .. }],
            ) => {
                let now = self.call(name, Vec::new())?;
                let ty = Type::new(now.ty.base, (*digits).min(6));
                self.cast(now, &ty, CastContext::Explicit)
            }
            (_, [only])
                if let Some(ty) = PgType::from_typname(name)
                    && (!sql_functions::exists(name) || (ty.is_special() && only.ty.base.is_string()))
                    && cast_context(only.ty.base, ty).is_some() =>
            {
                self.record_cast_call();
                self.coerce(args.remove(0), ty)
            }
            (_, [only]) if let Some(ty) = self.extension_cast(name, only.ty.base) => {
                self.record_cast_call();
                self.coerce(args.remove(0), ty)
            }
            ("age", [id]) if id.ty.base == PgType::Xid => Ok(super::xmax::age(args.remove(0))),
            _ if let Some(function) = SizeFunction::named(name) => self.size_call(function, args),
            (_, [_]) if let Some(function) = StatisticsFunction::named(name) => self.statistic(function, args),
            _ if let Some(advisory) = Advisory::named(name) => self.advisory(name, advisory, args),
            _ if EFFECTS.iter().any(|(known, ..)| *known == name) => self.effect(name, args),
            (_, [left, right])
                if !sql_functions::exists(name)
                    && let Some((symbol, sides)) = operator_named(name, [left.ty.base, right.ty.base]) =>
            {
                let mut args = self.coerce_all(args, &sides)?;
                self.with_built_in_operators(|binder| match Comparison::by_symbol(symbol) {
                    Some(by) => binder.compare_values(by, args.remove(0), args.remove(0)),
                    None => binder.operator(symbol, args.remove(0), args.remove(0)),
                })
            }
            _ => self.large_object_or_registry_call(name, args),
        }
    }

    /// The arguments in their order. Those of some built-in functions may be given by name.
    pub(super) fn arguments(&mut self, function: &str, args: &[FunctionArg]) -> Result<Vec<Expr>> {
        let parameters = named_parameters(function, args);
        let mut bound = Vec::<Option<Expr>>::new();
        let unfit =
            || SqlError::new(code::UNDEFINED_FUNCTION, format!("function {function} does not take such arguments"));
        for arg in args {
            let (place, value) = match arg {
                FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(name)) => (bound.len(), self.row_named(name)?),
                FunctionArg::Named { name, arg: FunctionArgExpr::Expr(expr), .. } if !parameters.is_empty() => (
                    parameters.iter().position(|(own, _)| *own == normalize(name)).ok_or_else(unfit)?,
                    self.bind(expr)?,
                ),
                other => (bound.len(), self.bind(spread_array(other).map_or_else(|| positional(other), Ok)?)?),
            };
            bound.resize(bound.len().max(place + 1), None);
            bound[place].replace(value).map_or(Ok(()), |_| Err(unfit()))?;
        }
        let or_default = |(place, value): (usize, Option<Expr>)| value.or_else(|| parameters[place].1.map(string));
        bound.into_iter().enumerate().map(or_default).collect::<Option<_>>().ok_or_else(unfit)
    }

    fn row_constructor(&mut self, args: &[FunctionArg]) -> Result<Expr> {
        let mut fields = Vec::new();
        for arg in args {
            match arg {
                FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(name)) => {
                    for column in self.columns_of(name)? {
                        self.use_columns(&column.expr)?;
                        fields.push(column.expr);
                    }
                }
                other => fields.push(self.bind(positional(other)?)?),
            }
        }
        Ok(row(fields))
    }

    /// A function or an operator of the registry.
    pub fn call(&mut self, name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        self.apply_implicit_casts(&mut args, |types| sql_functions::resolve(name, types).is_ok())?;
        let function = sql_functions::resolve(name, &types_of(&args))?;
        match function.extension() {
            Some(extension) => self.extension_call(extension, function, args),
            None => self.call_of(function, args),
        }
    }

    pub(super) fn call_of(&mut self, mut function: Resolved, args: Vec<Expr>) -> Result<Expr> {
        let args = self.coerce_all(args, function.argument_types())?;
        if let Some(call) = self.legacy_call(&function, &args)? {
            return Ok(call);
        }
        if function.uses_collation() {
            function.letters = self.letters_for(&function, &args)?;
        } else if function.extension() == Some("citext") && !self.context.session.types.folding.is_default() {
            function.letters = self.letters_for(&function, &[])?;
        }
        self.changes_settings |= function.volatility() == sql_functions::Volatility::Effects;
        self.collated_call(function, args)
    }

    pub(super) fn coerce_all(&mut self, args: Vec<Expr>, types: &[PgType]) -> Result<Vec<Expr>> {
        args.into_iter().zip(types).map(|(arg, ty)| self.coerce(arg, *ty)).collect()
    }

    fn effect(&mut self, name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        let given: Vec<PgType> = args.iter().map(|arg| arg.ty.base).collect();
        let found = EFFECTS.into_iter().find(|(known, wanted, ..)| *known == name && fits(&given, wanted));
        let (_, wanted, result, effect) = found.ok_or_else(|| no_function(name, &given))?;
        if let ([PgType::Regclass, ..], Some(Datum::Text(sequence))) = (wanted, args.first().and_then(Expr::as_const)) {
            let sequence = Expr::constant(Datum::Oid(self.sequence_in_literal(sequence)?), PgType::Regclass);
            self.record_replacement(&args[0], &sequence);
            args[0] = sequence;
        }
        let result =
            if effect == Effect::SequenceData { Type::record(Effect::sequence_fields()) } else { result.into() };
        Ok(Expr::new(Op::Effect(effect), self.coerce_all(args, wanted)?, result))
    }

    fn statistic(&mut self, function: StatisticsFunction, args: Vec<Expr>) -> Result<Expr> {
        let args = self.coerce_all(args, &[PgType::Oid])?;
        Ok(Expr::new(Op::Effect(Effect::Statistic(function)), args, function.result_type()))
    }

    /// The object is given by name or by OID.
    fn size_call(&mut self, function: SizeFunction, args: Vec<Expr>) -> Result<Expr> {
        let given: Vec<PgType> = args.iter().map(|arg| arg.ty.base).collect();
        let wanted: &[PgType] = match (function, &given[..]) {
            (SizeFunction::Database | SizeFunction::Tablespace, [name]) if name.is_string() => &[PgType::Name],
            (SizeFunction::Database | SizeFunction::Tablespace, [_]) => &[PgType::Oid],
            (SizeFunction::Relation, [_, _]) => &[PgType::Regclass, PgType::Text],
            (_, [_]) => &[PgType::Regclass],
            _ => return Err(no_function(function.name(), &given)),
        };
        self.measures_relations = true;
        Ok(Expr::new(Op::Effect(Effect::Size(function)), self.coerce_all(args, wanted)?, PgType::Int8))
    }

    fn large_object_or_registry_call(&mut self, name: &str, args: Vec<Expr>) -> Result<Expr> {
        let mut overloads = Vec::from_iter(LargeObjectFunction::named(name));
        if name == "obj_description"
            && args.get(1).and_then(Expr::as_const).and_then(Datum::as_str) == Some("pg_largeobject")
        {
            overloads.push((&[PgType::Oid, PgType::Name], PgType::Text, LargeObjectFunction::Comment));
        }
        if overloads.is_empty() {
            return self.call(name, args);
        }

        let given = Vec::from_iter(args.iter().map(|arg| arg.ty.base));
        let found = overloads.into_iter().find(|(wanted, ..)| fits(&given, wanted));
        let (wanted, result, function) = found.ok_or_else(|| no_function(name, &given))?;

        self.calls_routines = true;
        Ok(Expr::new(Op::Effect(Effect::LargeObject(function)), self.coerce_all(args, wanted)?, result))
    }

    /// A key is one `bigint`, or two `integer`s.
    fn advisory(&mut self, name: &str, advisory: Advisory, args: Vec<Expr>) -> Result<Expr> {
        let wanted: &[PgType] = match (advisory, args.len()) {
            (Advisory::UnlockAll, _) => &[],
            (_, 1) => &[PgType::Int8],
            _ => &[PgType::Int4; 2],
        };
        let given: Vec<PgType> = args.iter().map(|arg| arg.ty.base).collect();
        if !fits(&given, wanted) {
            return Err(no_function(name, &given));
        }
        self.uses_advisory_locks = true;
        let answers = matches!(advisory, Advisory::Lock { is_tried: true, .. } | Advisory::Unlock { .. });
        let result = if answers { PgType::Bool } else { PgType::Void };
        Ok(Expr::new(Op::Effect(Effect::Advisory(advisory)), self.coerce_all(args, wanted)?, result))
    }

    /// The functions that have a syntax of their own.
    pub(super) fn special_call(&mut self, expr: &Ast) -> Result<Expr> {
        let (name, args) = match expr {
            Ast::AtTimeZone { timestamp, time_zone } => ("timezone", self.bind_all([&**time_zone, timestamp])?),
            Ast::Extract { field, expr, .. } => {
                ("extract", vec![string(&field.to_string().trim_matches('\'').to_lowercase()), self.bind(expr)?])
            }
            Ast::Position { expr, r#in } => ("position", self.bind_all([&**r#in, expr])?),
            Ast::Substring { expr, substring_from: from, substring_for: count, .. } => {
                let mut args = self.bind_all([&**expr].into_iter().chain(from.as_deref()).chain(count.as_deref()))?;
                if from.is_none() && count.is_some() {
                    args.insert(1, integer(1));
                }
                ("substring", args)
            }
            Ast::Trim { trim_where, trim_what, expr, trim_characters } => {
                let args = [&**expr].into_iter().chain(trim_what.as_deref()).chain(trim_characters.iter().flatten());
                (trim_function(*trim_where), self.bind_all(args)?)
            }
            Ast::Overlay { expr, overlay_what, overlay_from, overlay_for } => (
                "overlay",
                self.bind_all([&**expr, overlay_what, overlay_from].into_iter().chain(overlay_for.as_deref()))?,
            ),
            other => return Err(SqlError::unsupported(format!("the expression {other}"))),
        };
        self.checked_call(name, args)
    }
}

impl CallSyntax<'_> {
    pub fn is_aggregate(&self) -> bool {
        !self.user_aggregates.is_empty() || sql_functions::is_aggregate(&self.name)
    }

    fn is_hypothetical(&self) -> bool {
        !self.within_group.is_empty() && matches!(&*self.name, "rank" | "dense_rank" | "percent_rank" | "cume_dist")
    }

    /// Refuses what only an aggregate may have.
    pub fn check_not_aggregate(&self) -> Result<()> {
        let clauses = [
            (self.is_star, "*"),
            (self.is_distinct, "DISTINCT"),
            (!self.order.is_empty(), "ORDER BY"),
            (!self.within_group.is_empty(), "WITHIN GROUP"),
            (self.filter.is_some(), "FILTER"),
        ];
        let Some((_, clause)) = clauses.iter().find(|(is_there, _)| *is_there) else { return Ok(()) };
        refuse_any(&[(sql_functions::is_absent(&self.name), &format!("the function {}", self.name))])?;
        fail(code::WRONG_OBJECT_TYPE, format!("{clause} specified, but {} is not an aggregate function", self.name))
    }

    fn check_plain(&self) -> Result<()> {
        if super::window::by_name(&self.name).is_some() {
            return fail(code::WRONG_OBJECT_TYPE, format!("window function {} requires an OVER clause", self.name));
        }
        self.check_not_aggregate()
    }
}

/// The parameters of the overload that a call with named arguments means.
fn named_parameters(function: &str, args: &[FunctionArg]) -> Vec<sql_functions::Parameter> {
    let name = |arg: &FunctionArg| if let FunctionArg::Named { name, .. } = arg { Some(normalize(name)) } else { None };
    let names = Vec::from_iter(args.iter().filter_map(name));
    if names.is_empty() {
        return Vec::new();
    }

    let count_known = |list: &Vec<sql_functions::Parameter>| {
        list.iter().skip(args.len() - names.len()).filter(|(own, _)| names.iter().any(|name| name == own)).count()
    };
    sql_functions::parameter_lists(function).min_by_key(|list| names.len() - count_known(list)).unwrap_or_default()
}

/// Whether a function of this name is there without an extension.
pub fn is_built_in(name: &str) -> bool {
    let is_special = matches!(name, "row" | "grouping" | "coalesce" | "nullif" | "pg_collation_for" | "timeofday")
        || Advisory::named(name).is_some()
        || SizeFunction::named(name).is_some();
    let needs_extension = Extension::of_function(name).is_some() && !Extension::is_always_there(name);
    is_special || (is_implemented(name) && !needs_extension)
}

/// Whether the registry or the executor computes a function of this name.
pub(super) fn is_implemented(name: &str) -> bool {
    EFFECTS.iter().any(|(known, ..)| *known == name)
        || StatisticsFunction::named(name).is_some()
        || LargeObjectFunction::named(name).next().is_some()
        || sql_functions::exists(name)
}

pub(super) fn trim_function(side: Option<TrimWhereField>) -> &'static str {
    match side {
        Some(TrimWhereField::Leading) => "ltrim",
        Some(TrimWhereField::Trailing) => "rtrim",
        _ => "btrim",
    }
}

pub(super) fn types_of(args: &[Expr]) -> Vec<Type> {
    args.iter().map(|arg| arg.ty.clone()).collect()
}

/// The name by which the registry knows a function: with its schema, unless that is `pg_catalog`.
pub(super) fn function_name(name: &ast::ObjectName) -> Result<String> {
    let parts = name_parts(name)?;
    let parts = &parts[usize::from(parts.len() > 1 && parts[0] == "pg_catalog")..];
    let unambiguous =
        |part: &String| if part.contains('.') { sql_context::names::quote_identifier(part) } else { part.clone() };
    Ok(parts.iter().map(unambiguous).collect::<Vec<_>>().join("."))
}

/// What stands behind VARIADIC, if an argument begins with that.
pub(super) fn spread_array(arg: &FunctionArg) -> Option<&Ast> {
    if let FunctionArg::Unnamed(FunctionArgExpr::Expr(Ast::Prefixed { value, .. })) = arg { Some(value) } else { None }
}

/// The value of an argument that has no name.
pub(super) fn positional(arg: &FunctionArg) -> Result<&Ast> {
    match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Ok(expr),
        FunctionArg::Unnamed(_) => fail(code::SYNTAX_ERROR, "syntax error at or near \"*\""),
        _ => Err(SqlError::unsupported("an argument by name")),
    }
}

/// The operator that is also a function of this name, as `+` is `int4pl`, and the types that it takes such arguments as.
pub(super) fn operator_named(function: &str, given: [PgType; 2]) -> Option<(&'static str, [PgType; 2])> {
    pg_catalog::operators().iter().filter(|operator| operator.function == function).find_map(|operator| {
        let declared = [PgType::from_oid(operator.sides[0])?, PgType::from_oid(operator.sides[1])?];
        let sides = [0, 1].map(|side| if declared[side].is_polymorphic() { given[side] } else { declared[side] });
        sql_functions::Polymorphism::fits(&declared, &given).then_some((operator.symbol, sides))
    })
}

/// Whether arguments of these types are taken for those without a cast.
fn fits(given: &[PgType], wanted: &[PgType]) -> bool {
    wanted.len() == given.len()
        && given.iter().zip(wanted).all(|(from, to)| cast_context(*from, *to) == Some(CastContext::Implicit))
}
