//! The types of SQL/JSON constructs. Each becomes a call of [`SQL_JSON`] or of one of its variants.

use std::collections::BTreeSet;
use std::sync::Arc;

use PgType::{Bytea, Json, Jsonb};
use sql_error::{SqlError, code};
use sql_functions::{SQL_JSON, SQL_JSON_STABLE, SQL_JSON_TABLE};
use sql_types::sql_json::{Behavior, Construct, Form, Level, Operand, Output, PathFunction, Wrapper};
use sql_types::{CastContext, Datum, Field, PgType, Special, Type, json_path};

use super::ExprBuilder;
use super::overloads::types_of;
use super::volatility::any_part;
use crate::errors::{Result, fail, refuse_any};
use crate::tree::{Expr, Op};

impl ExprBuilder<'_> {
    /// Applies a construct other than an aggregate to its operands.
    pub(crate) fn sql_json(&mut self, construct: &Construct, mut args: Vec<Expr>) -> Result<Expr> {
        let form = &construct.form;
        let passed = construct.passing.iter().map(|(_, operand)| operand);
        for (position, input) in construct.inputs.iter().chain(passed).enumerate() {
            let value = args[input.index].clone();
            args[input.index] = match (form, position) {
                (Form::Path(_), 1) => self.json_path(value)?,
                _ => self.resolve_unknown(value)?,
            };
            check_format(*input, args[input.index].ty.base)?;
        }
        if let Some(first) = construct.inputs.first() {
            check_document(form, *first, args[first.index].ty.base)?;
        }

        let returning = returned_type(&construct.output, &args)?;
        match form {
            Form::Is(_) => self.json_call(construct, args, PgType::Bool.into()),
            Form::Table(level) => {
                let row = self.json_columns(level, construct.output.on_error, &mut args)?;
                self.json_call(construct, args, row)
            }
            Form::Path(function) => {
                let ty = returning.unwrap_or_else(|| match function {
                    PathFunction::Exists => PgType::Bool.into(),
                    PathFunction::Value => PgType::Text.into(),
                    PathFunction::Query => Jsonb.into(),
                });
                self.json_output(*function, &construct.output, &ty, None, &mut args)?;
                let value = self.json_call(construct, args, Type::new(ty.base, ty.typmod))?;
                self.constrained(value, &ty)
            }
            _ => self.json_constructor(construct, args, returning),
        }
    }

    fn json_constructor(&mut self, construct: &Construct, args: Vec<Expr>, returning: Option<Type>) -> Result<Expr> {
        let has_jsonb = construct.inputs.iter().any(|input| !input.is_json && args[input.index].ty.base == Jsonb);
        let ty = returning.unwrap_or_else(|| match construct.form {
            Form::Serialize => PgType::Text.into(),
            Form::Object | Form::Array if has_jsonb => Jsonb.into(),
            _ => Json.into(),
        });
        if construct.form == Form::Serialize && !is_textual(ty.base) {
            let message = format!("cannot use type {} in RETURNING clause of JSON_SERIALIZE()", ty.declared());
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message).hint("Try returning a string type or bytea."));
        }
        check_constructed(&ty)?;

        let built = if matches!(ty.declared(), Jsonb | Bytea) || ty.base == Bytea { ty.base } else { Json };
        let is_container = matches!(construct.form, Form::Object | Form::Array);
        let members = construct.inputs.iter().filter(|input| is_container && !input.is_json);
        let members = Vec::from_iter(members.map(|input| args[input.index].ty.clone()));

        let value = self.json_call(construct, args, built.into())?;
        let mut value = self.cast(value, &ty, CastContext::Assignment)?;
        value.ty = value.ty.clone().collated_like(members.iter());
        Ok(value)
    }

    fn json_call(&mut self, construct: &Construct, mut args: Vec<Expr>, ty: Type) -> Result<Expr> {
        // The operands that only name a type must not be checked against its domain.
        let levels = if let Form::Table(level) = &construct.form { level.all() } else { Vec::new() };
        let outputs = levels.iter().flat_map(|level| &level.columns).map(|column| &column.output);
        for operand in outputs.chain([&construct.output]).filter_map(|output| output.returning) {
            args[operand.index] = Expr::constant(Datum::Null, PgType::Text);
        }

        let has_stable_path = matches!(construct.form, Form::Path(_)) && !is_immutable_path(&args[1]);
        let is_stable =
            has_stable_path || has_stable_text(ty.base) || args.iter().any(|arg| has_stable_text(arg.ty.base));
        let (name, result) = match (&construct.form, &ty.fields) {
            (Form::Table(_), Some(fields)) => {
                (SQL_JSON_TABLE, Datum::record(fields.clone(), vec![Datum::Null; fields.len()])?)
            }
            _ => (if is_stable { SQL_JSON_STABLE } else { SQL_JSON }, Datum::Null),
        };

        args.insert(0, Expr::constant(Datum::Text(construct.encode()), PgType::Text));
        args.insert(1, Expr::constant(result, ty.clone()));
        let mut function = sql_functions::resolve(name, &types_of(&args))?;
        function.result = ty.clone();

        // The result does not take the collation of an operand.
        let mut value = Expr::new(Op::Call(Arc::new(function)), args, ty.clone());
        value.ty = ty;
        Ok(value)
    }

    fn json_path(&mut self, path: Expr) -> Result<Expr> {
        if !self.can_cast(&path, PgType::JsonPath, CastContext::Explicit) {
            let message = format!("JSON path expression must be of type jsonpath, not of type {}", path.ty.base);
            return fail(code::DATATYPE_MISMATCH, message);
        }
        self.coerce(path, PgType::JsonPath)
    }

    /// The row type of `JSON_TABLE`.
    fn json_columns(&mut self, root: &Level, on_error: Option<Behavior>, args: &mut [Expr]) -> Result<Type> {
        if !matches!(on_error, None | Some(Behavior::Error | Behavior::EmptyArray)) {
            return Err(SqlError::syntax("invalid ON ERROR behavior")
                .detail("Only EMPTY [ ARRAY ] or ERROR is allowed in the top-level ON ERROR clause."));
        }

        let (mut fields, mut names) = (Vec::new(), BTreeSet::new());
        for level in root.all() {
            let mut own = level.name.iter().chain(level.columns.iter().map(|column| &column.name));
            if let Some(name) = own.find(|name| !names.insert(*name)) {
                return fail(code::DUPLICATE_ALIAS, format!("duplicate JSON_TABLE column or path name: {name}"));
            }
            if level.columns.iter().filter(|column| column.source.is_none()).count() > 1 {
                return fail(code::SYNTAX_ERROR, "only one FOR ORDINALITY column is allowed");
            }
            json_path::parse(&level.path)?;

            for column in &level.columns {
                let ty = returned_type(&column.output, args)?.unwrap_or_else(|| PgType::Int4.into());
                if let Some((function, path)) = &column.source {
                    json_path::parse(path)?;
                    self.json_output(function.for_column(ty.base), &column.output, &ty, Some(&column.name), args)?;
                }
                fields.push(Field { name: column.name.clone(), ty });
            }
        }
        Ok(Type::record(fields.into()))
    }

    /// Checks the clauses of a query function or a column, and converts their defaults.
    fn json_output(
        &mut self,
        function: PathFunction,
        output: &Output,
        ty: &Type,
        column: Option<&str>,
        args: &mut [Expr],
    ) -> Result<()> {
        if output.returning.is_some_and(|operand| operand.is_json) {
            if function == PathFunction::Value {
                return fail(code::SYNTAX_ERROR, "cannot specify FORMAT JSON in RETURNING clause of JSON_VALUE()");
            }
            if !is_document(ty.base) {
                return fail(code::FEATURE_NOT_SUPPORTED, "cannot use JSON format with non-string output types");
            }
        }
        if output.omits_quotes == Some(true) && output.wrapper.is_some_and(|wrapper| wrapper != Wrapper::Without) {
            return fail(
                code::SYNTAX_ERROR,
                "SQL/JSON QUOTES behavior must not be specified when WITH WRAPPER is used",
            );
        }

        for (behavior, event) in [(output.on_empty, "EMPTY"), (output.on_error, "ERROR")] {
            behavior.into_iter().try_for_each(|behavior| check_behavior(function, behavior, event, column))?;
            if let Some(Behavior::Default(index)) = behavior {
                args[index] = self.json_default(args[index].clone(), ty)?;
            }
        }

        // Constraints are checked outside the call, where ON ERROR cannot handle a violation.
        let has_constraints = self.constraints_of(ty.declared())?.is_some();
        refuse_any(&[
            (has_constraints && column.is_some(), "a JSON_TABLE column of a domain with constraints"),
            (
                has_constraints && output.on_error != Some(Behavior::Error),
                "RETURNING a domain with constraints without ERROR ON ERROR",
            ),
        ])
    }

    fn json_default(&mut self, value: Expr, ty: &Type) -> Result<Expr> {
        if any_part(&value, |part| matches!(part.op, Op::Subquery(_))) {
            let message = "can only specify a constant, non-aggregate function, or operator expression for DEFAULT";
            return fail(code::DATATYPE_MISMATCH, message);
        }
        if any_part(&value, |part| matches!(part.op, Op::Column(_))) {
            return fail(code::DATATYPE_MISMATCH, "DEFAULT expression must not contain column references");
        }
        // It is evaluated whether or not it is needed.
        refuse_any(&[(value.is_volatile(), "a volatile DEFAULT in an SQL/JSON function")])?;

        let how = if ty.base.category() == 'S' { CastContext::Assignment } else { CastContext::Explicit };
        match value.ty.base {
            Jsonb => Ok(value),
            _ if self.can_cast(&value, ty.base, how) => self.cast(value, &Type::new(ty.base, ty.typmod), how),
            from => fail(code::CANNOT_COERCE, format!("cannot cast behavior expression of type {from} to {}", ty.base)),
        }
    }
}

/// The type after RETURNING, or after a column's name.
pub(crate) fn returned_type(output: &Output, args: &[Expr]) -> Result<Option<Type>> {
    let Some(operand) = output.returning else { return Ok(None) };
    let ty = &args[operand.index].ty;

    if matches!(ty.base.category(), 'P' | 'X') {
        return fail(code::FEATURE_NOT_SUPPORTED, "returning pseudo-types is not supported in SQL/JSON functions");
    }
    if operand.has_encoding && ty.base != Bytea {
        return fail(code::FEATURE_NOT_SUPPORTED, "cannot set JSON encoding for non-bytea output types");
    }
    Ok(Some(ty.clone()))
}

/// Refuses a type that a constructor cannot return.
pub(crate) fn check_constructed(ty: &Type) -> Result<()> {
    if is_document(ty.base) {
        Ok(())
    } else {
        fail(code::CANNOT_COERCE, format!("cannot cast type json to {}", ty.base))
    }
}

/// Whether a form without clauses takes inputs of these types.
pub(crate) fn accepts(form: &Form, types: &[Type]) -> bool {
    let is_path = |ty: PgType| ty == PgType::JsonPath || ty.category() == 'S';
    types.first().is_none_or(|first| check_document(form, Operand::at(0), first.base.or_text()).is_ok())
        && (!matches!(form, Form::Path(_)) || is_path(types[1].base.or_text()))
}

pub(crate) fn is_textual(ty: PgType) -> bool {
    ty.category() == 'S' || ty == Bytea
}

fn is_document(ty: PgType) -> bool {
    is_textual(ty) || matches!(ty, Json | Jsonb)
}

fn check_format(input: Operand, ty: PgType) -> Result<()> {
    if input.has_encoding && ty != Bytea {
        return fail(code::DATATYPE_MISMATCH, "JSON ENCODING clause is only allowed for bytea input type");
    }
    if input.is_json && !is_document(ty) {
        return fail(code::DATATYPE_MISMATCH, "cannot use non-string types with explicit FORMAT JSON clause");
    }
    Ok(())
}

/// Checks the type of the first input, where that must be a document.
fn check_document(form: &Form, input: Operand, ty: PgType) -> Result<()> {
    match form {
        Form::Path(_) | Form::Table(_) if !is_document(ty) || (ty == Bytea && !input.is_json) => {
            fail(code::CANNOT_COERCE, format!("cannot cast type {ty} to jsonb"))
        }
        _ if is_document(ty) => Ok(()),
        Form::Is(_) => fail(code::DATATYPE_MISMATCH, format!("cannot use type {ty} in IS JSON predicate")),
        Form::Parse => fail(code::CANNOT_COERCE, format!("cannot cast type {ty} to json")),
        Form::Serialize => {
            fail(code::DATATYPE_MISMATCH, "cannot use non-string types with implicit FORMAT JSON clause")
        }
        _ => Ok(()),
    }
}

fn check_behavior(function: PathFunction, behavior: Behavior, event: &str, column: Option<&str>) -> Result<()> {
    use Behavior::{EmptyArray, EmptyObject, Error, False, True, Unknown};
    let is_truth = matches!(behavior, True | False | Unknown);
    let (is_allowed, allowed, kind) = match function {
        PathFunction::Exists => (is_truth || behavior == Error, "ERROR, TRUE, FALSE, or UNKNOWN", "EXISTS"),
        PathFunction::Value => {
            (!is_truth && !matches!(behavior, EmptyArray | EmptyObject), "ERROR, NULL, or DEFAULT expression", "scalar")
        }
        PathFunction::Query => {
            (!is_truth, "ERROR, NULL, EMPTY ARRAY, EMPTY OBJECT, or DEFAULT expression", "formatted")
        }
    };
    if is_allowed {
        return Ok(());
    }

    let (column, place) = match column {
        Some(name) => (format!(" for column \"{name}\""), format!("{kind} columns")),
        None => (String::new(), format!("{}()", Form::Path(function).name().to_ascii_uppercase())),
    };
    Err(SqlError::syntax(format!("invalid ON {event} behavior{column}"))
        .detail(format!("Only {allowed} is allowed in ON {event} for {place}.")))
}

/// Whether the text of a value may depend on a setting or on the catalog.
fn has_stable_text(ty: PgType) -> bool {
    let ty = ty.element().unwrap_or(ty);
    let ty = ty.subtype().unwrap_or(ty);
    matches!(ty.category(), 'C' | 'D' | 'E' | 'P' | 'T') || ty == PgType::Money || (ty.is_oid() && ty != PgType::Oid)
}

/// Whether a path is constant and has no method for dates or times, which may read the time zone.
fn is_immutable_path(path: &Expr) -> bool {
    const METHODS: [&str; 6] = [".date(", ".datetime(", ".time(", ".time_tz(", ".timestamp(", ".timestamp_tz("];

    match path.as_const().map(Datum::as_special) {
        Some(Some(Special::JsonPath(text))) => json_path::parse(text).is_ok_and(|path| {
            let canonical = path.to_string();
            !METHODS.iter().any(|method| canonical.contains(method))
        }),
        constant => constant.is_some(),
    }
}
