//! The SQL/JSON constructs of PostgreSQL 16 and 17. None of their words is reserved.
//!
//! A call is read as an ordinary one until a token shows that it has clauses. The resolver decides on those without any.
//! A construct is a call of its operands, whose qualifier is the encoded [`Construct`]: see [`json_construct`].

use sql_error::{SqlError, code};
use sql_types::json::write_string;
use sql_types::sql_json::{Behavior, Column, Construct, Form, Level, Operand, Output, PathFunction, Shape, Wrapper};
use sqlparser::ast::{
    CastKind, Expr, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArgumentList, FunctionArguments,
    Ident, ObjectName, SelectItem, SetExpr, TableFactor, TableWithJoins, Value,
};

use super::call::{argument_list, function, positional};
use super::expression::cast;
use super::query::{query_of, select_of};
use super::{Grammar, Result};
use crate::lexer::STRING;

/// Limit on the depth of NESTED PATH, which adds to that of a stored definition.
const NESTING_MAX: usize = 24;

/// The construct that a function's name stands for. No name that a client writes has a brace outside quotes.
pub fn json_construct(name: &ObjectName) -> Result<Option<Construct>> {
    let first = name.0[0].as_ident().filter(|first| first.quote_style.is_none() && first.value.starts_with('{'));
    first.map(|encoded| Construct::decode(&encoded.value)).transpose()
}

impl Grammar<'_, '_> {
    /// Whether a call comes next that may have SQL/JSON clauses.
    pub(super) fn at_json_call(&self) -> bool {
        self.peek_nth(1) == "(" && form_named(self.peek()).is_some()
    }

    /// That call.
    pub(super) fn json_call(&mut self) -> Result<Expr> {
        let Some(form) = form_named(self.peek()) else { return self.unexpected() };
        let name = self.label()?;
        self.expect("(")?;
        if form == Form::Array && self.at_query() {
            let query = self.query()?;
            return self.json_array_of_query(&name, query);
        }

        let mut list = if self.at("returning") { argument_list(Vec::new()) } else { self.arguments()? };
        if self.take(")") {
            return self.call_with(vec![name].into(), list);
        }
        if let [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Subquery(first)))] = &list.args[..]
            && form == Form::Array
            && self.at_rest_of_query()
        {
            let query = self.query_from(first.clone())?;
            return self.json_array_of_query(&name, query);
        }

        let is_positional = |arg: &FunctionArg| match arg {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => !matches!(value, Expr::Prefixed { .. }),
            other => matches!(other, FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(_))),
        };
        let is_misordered = !list.clauses.is_empty() && form != Form::ArrayAggregate;
        if !list.args.iter().all(is_positional) || list.duplicate_treatment.is_some() || is_misordered {
            return self.unexpected();
        }

        let mut construct = Construct::new(form, list.args.len());
        self.json_inputs(&mut construct, &mut list)?;
        self.json_clauses(&mut construct, &mut list.args)?;
        self.expect(")")?;

        let encoded = encoded_name(&construct, &name);
        match construct.form {
            Form::ObjectAggregate | Form::ArrayAggregate if !self.at("within") => self.call_with(encoded, list),
            _ => Ok(Expr::Function(function(encoded, FunctionArguments::List(list)))),
        }
    }

    /// What follows `IS [NOT]`: `JSON [VALUE | SCALAR | ARRAY | OBJECT] [{WITH | WITHOUT} UNIQUE [KEYS]]`.
    pub(super) fn json_test(&mut self, value: Expr) -> Result<Expr> {
        use Shape::{Array, Object, Scalar};
        let word = self.label()?;
        let shape = self.choose([("value", Shape::Value), ("scalar", Scalar), ("array", Array), ("object", Object)]);

        let mut construct = Construct::new(Form::Is(shape.unwrap_or(Shape::Value)), 1);
        construct.has_unique_keys = self.json_uniqueness();
        Ok(call(&construct, &word, vec![positional(value)]))
    }

    /// `JSON_TABLE(…)`, or a call of a user's function of that name.
    pub(super) fn json_table(&mut self) -> Result<(ObjectName, Vec<FunctionArg>)> {
        let name = self.label()?;
        self.expect("(")?;
        let mut args = if self.at(")") { Vec::new() } else { self.list(Self::argument)? };
        if self.take(")") {
            return Ok((vec![name].into(), args));
        }

        let mut document = Operand::at(0);
        if args.len() == 1 {
            document = self.json_format(0)?;
            self.expect(",")?;
            args.push(self.argument()?);
        }
        let [FunctionArg::Unnamed(_), FunctionArg::Unnamed(FunctionArgExpr::Expr(path))] = &args[..] else {
            return self.unexpected();
        };
        let path = match path {
            Expr::Value(value) => match &value.value {
                Value::SingleQuotedString(text) | Value::EscapedStringLiteral(text) => Some(text.clone()),
                _ => None,
            },
            _ => None,
        };
        let message = "only string constants are supported in JSON_TABLE path specification";
        let path = path.ok_or_else(|| SqlError::new(code::FEATURE_NOT_SUPPORTED, message))?;
        args.pop();

        let path_name = self.behind("as", Self::json_name)?;
        let passing = self.json_passing(&mut args)?;
        let level = self.json_level(path, path_name, &mut args, 0)?;
        let output = Output { on_error: self.json_on_error(&mut args)?, ..Output::default() };
        self.expect(")")?;
        if self.at("with ordinality") {
            return self.unexpected();
        }

        let construct = Construct { inputs: vec![document], passing, output, ..Construct::new(Form::Table(level), 0) };
        Ok((encoded_name(&construct, &name), args))
    }

    /// The inputs after those that were read as ordinary arguments.
    fn json_inputs(&mut self, construct: &mut Construct, list: &mut FunctionArgumentList) -> Result<()> {
        let Construct { form, inputs, .. } = construct;
        let args = &mut list.args;
        match (&*form, args.len()) {
            (Form::Object | Form::Array, 0) | (Form::Path(_), 2) => {}
            (Form::Object | Form::ObjectAggregate, 1) => loop {
                self.one_of([(":", ()), ("value", ())])?;
                inputs.push(self.json_operand(args)?);
                if *form != Form::Object || !self.take(",") {
                    break;
                }
                inputs.push(Operand::at(add(args, self.expression()?)));
            },
            (Form::Array, count) => {
                inputs[count - 1] = self.json_format(count - 1)?;
                inputs.extend(self.behind(",", |g| g.list(|g| g.json_operand(args)))?.unwrap_or_default());
            }
            (Form::ArrayAggregate, 1) if !list.clauses.is_empty() => {}
            (Form::ArrayAggregate, 1) => {
                inputs[0] = self.json_format(0)?;
                list.clauses.extend(self.order_by()?.map(FunctionArgumentClause::OrderBy));
            }
            (Form::Parse | Form::Serialize, 1) => inputs[0] = self.json_format(0)?,
            (Form::Path(_), 1) => {
                inputs[0] = self.json_format(0)?;
                self.expect(",")?;
                inputs.push(Operand::at(add(args, self.expression()?)));
            }
            _ => return self.unexpected(),
        }
        Ok(())
    }

    /// The clauses after the inputs.
    fn json_clauses(&mut self, construct: &mut Construct, args: &mut Vec<FunctionArg>) -> Result<()> {
        let form = &construct.form;
        let is_object = matches!(form, Form::Object | Form::ObjectAggregate);
        if is_object || matches!(form, Form::Array | Form::ArrayAggregate) {
            let skips_nulls = self.choose([("null on null", false), ("absent on null", true)]);
            construct.skips_nulls = skips_nulls.unwrap_or(construct.skips_nulls);
        }
        construct.has_unique_keys = (is_object || *form == Form::Parse) && self.json_uniqueness();
        if matches!(form, Form::Path(_)) {
            construct.passing = self.json_passing(args)?;
        }

        let output = &mut construct.output;
        if !matches!(form, Form::Parse | Form::Path(PathFunction::Exists)) {
            output.returning = self.behind("returning", |grammar| grammar.json_type(args))?;
        }
        if *form == Form::Path(PathFunction::Query) {
            self.json_wrapping(output)?;
        }
        match form {
            Form::Path(PathFunction::Exists) => output.on_error = self.json_on_error(args)?,
            Form::Path(_) => self.json_behaviors(output, args)?,
            _ => {}
        }
        Ok(())
    }

    /// What follows the query of `JSON_ARRAY`. The result is `(SELECT JSON_ARRAYAGG(a) FROM (query) q(a))`.
    fn json_array_of_query(&mut self, name: &Ident, subquery: Box<sqlparser::ast::Query>) -> Result<Expr> {
        self.deepen(3)?;
        let mut args = vec![positional(Expr::Identifier(Ident::new("a")))];
        let mut construct = Construct::new(Form::ArrayOfQuery, 1);
        construct.inputs[0] = self.json_format(0)?;
        construct.output.returning = self.behind("returning", |grammar| grammar.json_type(&mut args))?;
        self.expect(")")?;

        let alias = Some(super::from::alias(true, Ident::new("q"), vec![Ident::new("a")]));
        let relation = TableFactor::Derived { lateral: false, subquery, alias, sample: None };
        let items = vec![SelectItem::UnnamedExpr(call(&construct, name, args))];
        let select = select_of(items, vec![TableWithJoins { relation, joins: Vec::new() }]);
        Ok(Expr::Subquery(query_of(None, Box::new(SetExpr::Select(select)))))
    }

    /// `COLUMNS (column, …)`.
    fn json_level(
        &mut self,
        path: String,
        name: Option<String>,
        args: &mut Vec<FunctionArg>,
        depth: usize,
    ) -> Result<Level> {
        if depth > NESTING_MAX {
            return Err(sql_error::stack::too_deep().detail(format!("NESTED PATH nests {NESTING_MAX} deep at most.")));
        }

        let mut level = Level { path, name, columns: Vec::new(), nested: Vec::new() };
        self.expect("columns")?;
        self.tuple(|grammar| {
            let has_path = grammar.take("nested path");
            if has_path || (grammar.peek_nth(1) == STRING && grammar.take("nested")) {
                let (path, name) = (grammar.string()?, grammar.behind("as", Self::json_name)?);
                level.nested.push(grammar.json_level(path, name, args, depth + 1)?);
            } else {
                level.columns.push(grammar.json_column(args)?);
            }
            Ok(())
        })?;
        Ok(level)
    }

    fn json_column(&mut self, args: &mut Vec<FunctionArg>) -> Result<Column> {
        let name = self.json_name()?;
        if self.take("for ordinality") {
            return Ok(Column { name, source: None, output: Output::default() });
        }

        let ty = self.json_type(args)?;
        let is_test = !ty.is_json && self.take("exists");
        let path = self.behind("path", Self::string)?.unwrap_or_else(|| {
            let mut path = "$.".to_owned();
            write_string(&name, &mut path);
            path
        });

        let mut output = Output { returning: Some(ty), ..Output::default() };
        let function = if is_test {
            output.on_error = self.json_on_error(args)?;
            PathFunction::Exists
        } else {
            self.json_wrapping(&mut output)?;
            self.json_behaviors(&mut output, args)?;
            let is_query = ty.is_json || output.wrapper.is_some() || output.omits_quotes.is_some();
            if is_query { PathFunction::Query } else { PathFunction::Value }
        };
        Ok(Column { name, source: Some((function, path)), output })
    }

    fn json_name(&mut self) -> Result<String> {
        if self.at_name() { self.folded() } else { self.unexpected() }
    }

    /// `expression [FORMAT …]`.
    fn json_operand(&mut self, args: &mut Vec<FunctionArg>) -> Result<Operand> {
        let index = add(args, self.expression()?);
        self.json_format(index)
    }

    /// `type [FORMAT …]`.
    fn json_type(&mut self, args: &mut Vec<FunctionArg>) -> Result<Operand> {
        let index = add(args, cast(CastKind::Cast, Box::new(Expr::value(Value::Null)), self.data_type()?));
        self.json_format(index)
    }

    /// `[FORMAT JSON [ENCODING UTF8]]`.
    fn json_format(&mut self, index: usize) -> Result<Operand> {
        let is_json = self.take("format json");
        let encoding = if is_json { self.behind("encoding", Self::json_name)? } else { None };
        match encoding.as_ref().map(|name| name.to_ascii_lowercase()).as_deref() {
            None | Some("utf8") => Ok(Operand { index, is_json, has_encoding: encoding.is_some() }),
            Some("utf16" | "utf32") => Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "unsupported JSON encoding")
                .hint("Only UTF8 JSON encoding is supported.")),
            Some(other) => {
                Err(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("unrecognized JSON encoding: {other}")))
            }
        }
    }

    /// `[{WITH | WITHOUT} UNIQUE [KEYS]]`.
    fn json_uniqueness(&mut self) -> bool {
        let is_unique = self.choose([("with unique", true), ("without unique", false)]);
        if is_unique.is_some() {
            self.take("keys");
        }
        is_unique == Some(true)
    }

    /// `[PASSING value AS name, …]`.
    fn json_passing(&mut self, args: &mut Vec<FunctionArg>) -> Result<Vec<(String, Operand)>> {
        let variable = |grammar: &mut Self| {
            let value = grammar.json_operand(args)?;
            grammar.expect("as")?;
            Ok((grammar.folded()?, value))
        };
        Ok(self.behind("passing", |grammar| grammar.list(variable))?.unwrap_or_default())
    }

    /// `[{WITHOUT | WITH [CONDITIONAL | UNCONDITIONAL]} [ARRAY] WRAPPER] [{KEEP | OMIT} QUOTES [ON SCALAR STRING]]`.
    fn json_wrapping(&mut self, output: &mut Output) -> Result<()> {
        output.wrapper = self.choose([
            ("without", Wrapper::Without),
            ("with conditional", Wrapper::Conditional),
            ("with unconditional", Wrapper::Unconditional),
            ("with", Wrapper::Unconditional),
        ]);
        if output.wrapper.is_some() {
            self.take("array");
            self.expect("wrapper")?;
        }

        output.omits_quotes = self.choose([("keep quotes", false), ("omit quotes", true)]);
        if output.omits_quotes.is_some() {
            self.take("on scalar string");
        }
        Ok(())
    }

    /// `[behavior ON EMPTY] [behavior ON ERROR]`.
    fn json_behaviors(&mut self, output: &mut Output, args: &mut Vec<FunctionArg>) -> Result<()> {
        let Some(first) = self.json_behavior(args)? else { return Ok(()) };
        self.expect("on")?;
        if self.take("empty") {
            (output.on_empty, output.on_error) = (Some(first), self.json_on_error(args)?);
            return Ok(());
        }
        output.on_error = Some(first);
        self.expect("error")
    }

    fn json_on_error(&mut self, args: &mut Vec<FunctionArg>) -> Result<Option<Behavior>> {
        self.json_behavior(args)?.map(|behavior| self.expect("on error").map(|()| behavior)).transpose()
    }

    fn json_behavior(&mut self, args: &mut Vec<FunctionArg>) -> Result<Option<Behavior>> {
        if let Some(value) = self.behind("default", Self::expression)? {
            return Ok(Some(Behavior::Default(add(args, value))));
        }
        Ok(self.choose([
            ("error", Behavior::Error),
            ("null", Behavior::Null),
            ("true", Behavior::True),
            ("false", Behavior::False),
            ("unknown", Behavior::Unknown),
            ("empty object", Behavior::EmptyObject),
            ("empty array", Behavior::EmptyArray),
            ("empty", Behavior::EmptyArray),
        ]))
    }
}

/// The form whose clauses a call of this name may have.
fn form_named(word: &str) -> Option<Form> {
    match word {
        "json_objectagg" => Some(Form::ObjectAggregate),
        _ => (0..=2).find_map(|count| Form::of_plain_call(word, count)),
    }
}

/// Adds an operand, and returns its index.
fn add(args: &mut Vec<FunctionArg>, value: Expr) -> usize {
    args.push(positional(value));
    args.len() - 1
}

fn encoded_name(construct: &Construct, word: &Ident) -> ObjectName {
    vec![Ident::with_span(word.span, construct.encode()), Ident::new(construct.form.name())].into()
}

fn call(construct: &Construct, word: &Ident, args: Vec<FunctionArg>) -> Expr {
    Expr::Function(function(encoded_name(construct, word), FunctionArguments::List(argument_list(args))))
}
