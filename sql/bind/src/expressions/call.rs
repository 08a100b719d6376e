//! Calls of built-in functions.

use sql_catalog::Extension;
use sql_catalog::definition::{Call, CallSyntax, Callee};
use sql_catalog::pg_catalog::{self, FunctionEntry, SessionFunction, SizeFunction, StatisticsFunction};
use sql_error::SqlError;
use sql_functions::{Resolved, no_function};
use sql_types::{CastContext, Datum, PgType, Type, cast_context};

use super::ExprBuilder;
use super::coerce::check_comparable;
use super::literal::string;
use super::observed::Coercion;
use super::overloads::{Argument, named_arguments, positional_arguments, types_of};
use super::window::is_window_function;
use crate::errors::Result;
use crate::tree::{Advisory, Comparison, Effect, Expr, Op, TransactionFunction};

/// The functions that the executor computes itself: name, arguments, result.
pub(crate) const EFFECTS: [(&str, &[PgType], PgType, Effect); 38] = [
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
    ("pg_sleep_until", &[PgType::TimestampTz], PgType::Void, Effect::Sleep),
    ("pg_notification_queue_usage", &[], PgType::Float8, Effect::NotificationUsage),
    ("query_to_xml", &[PgType::Text, PgType::Bool, PgType::Bool, PgType::Text], PgType::Xml, Effect::QueryToXml),
    ("table_to_xml", &[PgType::Regclass, PgType::Bool, PgType::Bool, PgType::Text], PgType::Xml, Effect::QueryToXml),
    ("pg_notify", &[PgType::Text, PgType::Text], PgType::Void, Effect::Notify),
    ("pg_blocking_pids", &[PgType::Int4], PgType::Int4Array, Effect::BlockingPids),
    ("pg_cancel_backend", &[PgType::Int4], PgType::Bool, Effect::CancelBackend),
    ("pg_terminate_backend", &[PgType::Int4], PgType::Bool, Effect::TerminateBackend),
    ("pg_terminate_backend", &[PgType::Int4, PgType::Int8], PgType::Bool, Effect::TerminateBackend),
];

impl ExprBuilder<'_> {
    /// A call that is neither an aggregate nor a window function. `ty` is the type of its node.
    pub(crate) fn function_call(&mut self, call: &Call, ty: &Type, mut values: Vec<Expr>) -> Result<Expr> {
        match &call.callee {
            Callee::Routine(id) => {
                let routine = self.routine(*id)?;
                match call.syntax {
                    CallSyntax::Any | CallSyntax::All => {
                        self.quantified_by(routine, values.remove(0), values.remove(0), call.syntax == CallSyntax::All)
                    }
                    _ if routine.operator.is_some() => self.operator_call(routine, values),
                    _ => self.call_of_routine(routine, without_outputs(named_arguments(call, values))),
                }
            }
            Callee::Constructor(_) => {
                let given = Vec::from_iter(values.iter().map(|value| value.ty.base));
                let function = sql_functions::range_constructor(ty.base, &given, call.is_variadic);
                self.call_of(function.ok_or_else(|| no_function(&ty.base.to_string(), &given))?, values)
            }
            Callee::BuiltIn(name) if call.syntax == CallSyntax::Keyword => self.call(name, values),
            Callee::BuiltIn(name) | Callee::Extension(_, name) => {
                let mut args = positional_arguments(name, call, values)?;
                args.retain(|value| !is_output_placeholder(value));
                if call.is_variadic { self.spread_call(name, args) } else { self.built_in_call(name, args) }
            }
        }
    }

    /// A call of a built-in function whose last argument stands behind VARIADIC.
    pub(crate) fn spread_call(&mut self, name: &str, args: Vec<Expr>) -> Result<Expr> {
        self.require_execute(name, &args)?;
        if is_session_function(name) {
            return self.session_call(name, args, true);
        }
        if name == sql_functions::PUBLICATION_TABLES {
            let names = args.into_iter().map(|arg| self.coerce(arg, PgType::TextArray)).collect::<Result<_>>()?;
            return self.call(name, names);
        }
        self.call_of(sql_functions::resolve_variadic(name, &types_of(&args))?, args)
    }

    pub(crate) fn built_in_call(&mut self, name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        self.require_execute(name, &args)?;
        match (name, &args[..]) {
            ("nullif", [_, _]) => self.null_if(args.remove(0), args.remove(0)),
            ("coalesce", [_, ..]) => self.coalesce(args),
            ("timeofday", []) => {
                let now = self.effect("clock_timestamp", args)?;
                self.call("to_char", vec![now, string("Dy Mon DD HH24:MI:SS.US YYYY TZ")])
            }

            ("age", [id]) if id.ty.base == PgType::Xid => {
                Ok(Expr::new(Op::Effect(Effect::Transaction(TransactionFunction::Age)), args, PgType::Int4))
            }
            ("xmltable", _) => self.xml_table(args),
            ("timestamptz", [day, time])
                if matches!([day.ty.base, time.ty.base], [PgType::Date, PgType::Time | PgType::TimeTz]) =>
            {
                let sum = self.operator("+", args.remove(0), args.remove(0))?;
                self.coerce(sum, PgType::TimestampTz)
            }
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
            (_, [only]) if let Some(ty) = self.function_cast(name, only.ty.base) => self.coerce(args.remove(0), ty),
            _ if let Some(function) = SizeFunction::named(name) => self.size_call(function, args),
            (_, [_]) if let Some(function) = StatisticsFunction::named(name) => self.statistic(function, args),
            _ if let Some(advisory) = Advisory::named(name) => self.advisory(name, advisory, args),
            _ if EFFECTS.iter().any(|(known, ..)| *known == name) => self.effect(name, args),
            (_, [left, right])
                if !sql_functions::exists(name)
                    && let Some((symbol, sides)) = operator_named(name, [left.ty.base, right.ty.base]) =>
            {
                let mut args = self.coerce_all(args, &sides)?;
                match Comparison::by_symbol(symbol) {
                    Some(by) => self.compare_values(by, args.remove(0), args.remove(0)),
                    None => self.operator(symbol, args.remove(0), args.remove(0)),
                }
            }
            _ if is_session_function(name) => self.session_call(name, args, false),
            _ => self.call(name, args),
        }
    }

    /// The type that a call such as `int4(value)` casts to, if it is a cast.
    pub(crate) fn function_cast(&self, name: &str, from: PgType) -> Option<PgType> {
        let is_cast = |ty: &PgType| {
            (!sql_functions::exists(name) || (ty.is_special() && from.is_string())) && cast_context(from, *ty).is_some()
        };
        PgType::from_typname(name).filter(is_cast).or_else(|| self.extension_cast(name, from))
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

    pub(crate) fn call_of(&mut self, mut function: Resolved, args: Vec<Expr>) -> Result<Expr> {
        let args = self.coerce_all(args, function.argument_types())?;
        if let Some(call) = self.legacy_call(&function, &args)? {
            return Ok(call);
        }
        if function.uses_collation() {
            function.letters = self.letters_for(&function, &args)?;
        } else if function.extension() == Some("citext") && !self.context.session.types.folding.is_default() {
            function.letters = self.letters_for(&function, &[])?;
        }
        function.reads_large_objects = function.name == "obj_description"
            && args.get(1).and_then(Expr::as_const).is_none_or(|class| class.as_str() == Some("pg_largeobject"));
        self.changes_settings |= function.volatility() == sql_functions::Volatility::Effects;
        self.collated_call(function, args)
    }

    pub(crate) fn coerce_all(&mut self, args: Vec<Expr>, types: &[PgType]) -> Result<Vec<Expr>> {
        args.into_iter().zip(types).map(|(arg, ty)| self.coerce(arg, *ty)).collect()
    }

    fn effect(&mut self, name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        let given: Vec<PgType> = args.iter().map(|arg| arg.ty.base).collect();
        let found = EFFECTS.into_iter().find(|(known, wanted, ..)| *known == name && fits(&given, wanted));
        let (_, wanted, result, effect) = found.ok_or_else(|| no_function(name, &given))?;
        if effect == Effect::QueryToXml {
            // A view's reader runs the query. Other definitions may be evaluated without a session.
            let is_in_view = self.views.is_defining && !self.views.open.is_empty();
            if (self.is_defining || self.views.is_defining) && !is_in_view {
                return Err(SqlError::unsupported(format!("{name} in a stored definition other than a view")));
            }
            self.calls_routines = true;
        } else if let ([PgType::Regclass, ..], Some(Datum::Text(sequence))) =
            (wanted, args.first().filter(|name| !name.defers_errors).and_then(Expr::as_const))
        {
            let sequence = Expr::constant(Datum::Oid(self.sequence_in_literal(sequence)?), PgType::Regclass);
            let constant = sequence.as_const().cloned();
            self.observe(args[0].tag, || Coercion { to: PgType::Regclass, constant, user_cast: None });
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

    /// With `spreads`, the last argument follows VARIADIC.
    fn session_call(&mut self, name: &str, args: Vec<Expr>, spreads: bool) -> Result<Expr> {
        let given = Vec::from_iter(args.iter().map(|arg| arg.ty.base));
        let found = SessionFunction::overloads(name, given.len(), spreads).find(|(wanted, _)| fits(&given, wanted));
        let (wanted, function) = found.ok_or_else(|| no_function(name, &given))?;

        self.calls_routines = true;
        Ok(Expr::new(Op::Effect(Effect::Session(function)), self.coerce_all(args, &wanted)?, function.result()))
    }
}

fn is_session_function(name: &str) -> bool {
    SessionFunction::names().any(|known| known == name)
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
pub(crate) fn is_implemented(name: &str) -> bool {
    EFFECTS.iter().any(|(known, ..)| *known == name)
        || StatisticsFunction::named(name).is_some()
        || is_session_function(name)
        || sql_functions::exists(name)
}

/// The operator that is also a function of this name, as `+` is `int4pl`, and the types that it takes such arguments as.
pub(crate) fn operator_named(function: &str, given: [PgType; 2]) -> Option<(&'static str, [PgType; 2])> {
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

/// JDBC sends a parameter of type void in the place of each output, and PostgreSQL ignores those.
pub(crate) fn is_output_placeholder(value: &Expr) -> bool {
    matches!(value.op, Op::Param(_)) && value.ty.base == PgType::Void
}

fn without_outputs(mut args: Vec<Argument>) -> Vec<Argument> {
    args.retain(|(_, value)| !is_output_placeholder(value));
    args
}

/// Whether a call of this name may be a built-in function, aggregate or cast.
pub(crate) fn has_built_in_name(name: &str) -> bool {
    is_built_in(name) || PgType::from_typname(name).is_some() || !FunctionEntry::built_in(name).is_empty()
}

/// Whether one of those takes arguments of these types. `has_names` is set if some have a name, or follow VARIADIC.
pub(crate) fn built_in_accepts(name: &str, types: &[Type], has_names: bool) -> bool {
    let given = Vec::from_iter(types.iter().map(|ty| ty.base));
    let is_cast_or_operator = match given[..] {
        [only] => PgType::from_typname(name).is_some_and(|ty| cast_context(only, ty).is_some()),
        [left, right] => operator_named(name, [left, right]).is_some(),
        _ => false,
    };
    if is_cast_or_operator || sql_functions::AggregateFunction::resolve(name, types).is_ok() {
        return true;
    }
    if !is_built_in(name) && !sql_functions::is_aggregate(name) && !is_window_function(name) {
        return false;
    }

    if sql_functions::exists(name) {
        return sql_functions::resolve(name, types).is_ok()
            || (has_names && sql_functions::parameter_lists(name).next().is_some())
            || (has_names && sql_functions::resolve_variadic(name, types).is_ok())
            || matches!(name, "greatest" | "least");
    }

    // The executor computes it, or it has a syntax of its own.
    let signatures = FunctionEntry::built_in(name);
    let fits = |declared: &[PgType]| sql_functions::Polymorphism::fits(declared, &given);
    signatures.is_empty()
        || signatures.iter().any(|own| fits(&own.inputs))
        || EFFECTS.iter().any(|(known, inputs, ..)| *known == name && fits(inputs))
        || SessionFunction::overloads(name, given.len(), false).any(|(inputs, _)| fits(&inputs))
}
