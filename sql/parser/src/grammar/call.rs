//! Calls of functions: their arguments, their windows, and the functions that have a syntax of their own.

use sql_error::SqlError;
use sqlparser::ast::{
    CastKind, DateTimeField, DuplicateTreatment, Expr, ExtractSyntax, Function, FunctionArg, FunctionArgExpr,
    FunctionArgOperator, FunctionArgumentClause, FunctionArgumentList, FunctionArguments, Ident, ObjectName,
    TrimWhereField, Value, WindowFrame, WindowFrameBound, WindowFrameUnits, WindowSpec, WindowType,
};

use super::expression::cast;
use super::types::named_type;
use super::{Grammar, Result};
use crate::annotations::FrameExclusion;
use crate::lexer::{STRING, is_word};

impl Grammar<'_, '_> {
    /// What follows the name of a function: `(arguments) [WITHIN GROUP (…)] [FILTER (…)] [OVER …]`. If a string follows the arguments,
    /// they were the modifiers of its type.
    pub(super) fn call(&mut self, name: ObjectName) -> Result<Expr> {
        let arguments = self.parenthesized(Self::arguments)?;
        self.call_with(name, arguments)
    }

    /// The same, after the arguments.
    pub(super) fn call_with(&mut self, name: ObjectName, arguments: FunctionArgumentList) -> Result<Expr> {
        if self.at(STRING) && !arguments.args.is_empty() {
            return self.string_of_type(named_type(name, arguments.args.iter().map(ToString::to_string).collect()));
        }
        let mut call = function(name, FunctionArguments::List(arguments));
        if self.take("within") {
            self.expect("group ( order by")?;
            call.within_group = self.list(Self::sort_key)?;
            self.expect(")")?;
        }
        if self.take("filter") {
            self.expect("( where")?;
            call.filter = Some(Box::new(self.expression()?));
            self.expect(")")?;
        }
        call.over = self.behind("over", |grammar| match call.name.0[0].as_ident() {
            Some(owner) if grammar.at("(") => grammar.window(owner).map(WindowType::WindowSpec),
            _ => grammar.name().map(WindowType::NamedWindow),
        })?;
        Ok(Expr::Function(call))
    }

    /// Nothing, `*`, or `[ALL | DISTINCT] argument, … [ORDER BY …]`.
    pub(super) fn arguments(&mut self) -> Result<FunctionArgumentList> {
        let mut list = argument_list(Vec::new());
        if self.take("*") {
            list.args.push(FunctionArg::Unnamed(FunctionArgExpr::Wildcard));
        } else if !self.at(")") {
            list.duplicate_treatment =
                self.choose([("all", DuplicateTreatment::All), ("distinct", DuplicateTreatment::Distinct)]);
            list.args = self.list(Self::argument)?;
            list.clauses.extend(self.order_by()?.map(FunctionArgumentClause::OrderBy));
        }
        Ok(list)
    }

    /// `[VARIADIC] [name {=> | :=}] expression`. Only the last argument can have VARIADIC.
    pub(super) fn argument(&mut self) -> Result<FunctionArg> {
        let is_variadic = self.take("variadic");
        let mut name = None;
        if self.category().is_some() && matches!(self.peek_nth(1), "=>" | ":=") {
            name = Some(self.unreserved_word()?);
            self.advance();
        }

        let value = if is_variadic {
            self.deepen(1)?;
            Expr::Prefixed { prefix: Ident::new("VARIADIC"), value: self.boxed()? }
        } else {
            self.expression()?
        };
        if is_variadic && self.at(",") {
            return self.unexpected();
        }

        let Some(name) = name else { return Ok(positional(value)) };
        let arg = FunctionArgExpr::Expr(value);
        Ok(FunctionArg::Named { name, arg, operator: FunctionArgOperator::RightArrow })
    }

    /// `([window] [PARTITION BY …] [ORDER BY …] [frame])`, behind the name of a function or that of the window.
    pub(super) fn window(&mut self, owner: &Ident) -> Result<WindowSpec> {
        self.expect("(")?;
        let is_named = self.at_name() && !matches!(self.peek(), "partition" | "rows" | "range" | "groups");
        let window_name = is_named.then(|| self.name()).transpose()?;
        let partition_by = self.by("partition", Self::expression)?.unwrap_or_default();
        let order_by = self.order_by()?.unwrap_or_default();
        let window_frame = self.frame()?;
        if window_frame.is_some() && self.take("exclude") {
            let exclusion = match self.peek() {
                "current" => self.expect("current row").map(|()| FrameExclusion::CurrentRow),
                "group" => self.expect("group").map(|()| FrameExclusion::Group),
                "ties" => self.expect("ties").map(|()| FrameExclusion::Ties),
                _ => self.expect("no others").map(|()| FrameExclusion::NoOthers),
            }?;
            self.dialect.annotations.borrow_mut().exclusions.insert(owner.span.start, exclusion);
        }
        self.expect(")").map(|()| WindowSpec { window_name, partition_by, order_by, window_frame })
    }

    /// `[{ROWS | RANGE | GROUPS} {bound | BETWEEN bound AND bound}]`.
    fn frame(&mut self) -> Result<Option<WindowFrame>> {
        use WindowFrameUnits::{Groups, Range, Rows};
        let Some(units) = self.choose([("rows", Rows), ("range", Range), ("groups", Groups)]) else { return Ok(None) };
        let (has_end, start_bound) = (self.take("between"), self.frame_bound()?);
        let end_bound = has_end.then(|| self.expect("and").and_then(|()| self.frame_bound())).transpose()?;
        Ok(Some(WindowFrame { units, start_bound, end_bound }))
    }

    /// `CURRENT ROW`, or `{UNBOUNDED | offset} {PRECEDING | FOLLOWING}`.
    fn frame_bound(&mut self) -> Result<WindowFrameBound> {
        if self.take("current row") {
            return Ok(WindowFrameBound::CurrentRow);
        }
        let is_unbounded = matches!(self.peek_nth(1), "preceding" | "following") && self.take("unbounded");
        let offset = if is_unbounded { None } else { Some(self.boxed()?) };
        if self.take("preceding") {
            return Ok(WindowFrameBound::Preceding(offset));
        }
        self.expect("following").map(|()| WindowFrameBound::Following(offset))
    }

    /// Whether a function comes next whose name is a keyword.
    pub(super) fn at_special_call(&self) -> bool {
        match self.peek() {
            "cast" | "current_date" | "current_time" | "current_timestamp" | "localtime" | "localtimestamp" => true,
            "current_catalog" | "current_role" | "current_user" | "session_user" | "user" => true,
            "current_schema" => self.peek_nth(1) != "(",
            "collation" => self.peek_nth(1) == "for",
            "coalesce" | "greatest" | "least" | "nullif" | "grouping" | "extract" | "overlay" | "position"
            | "substring" | "trim" | "treat" | "normalize" | "xmlconcat" | "xmlelement" | "xmlexists" | "xmlforest"
            | "xmlparse" | "xmlpi" | "xmlroot" | "xmlserialize" => self.peek_nth(1) == "(",
            _ => false,
        }
    }

    /// That function.
    pub(super) fn special_call(&mut self) -> Result<Expr> {
        let (word, name) = (self.peek(), self.label()?);
        match word {
            "current_time" | "current_timestamp" | "localtime" | "localtimestamp" if self.at("(") => {
                let digits = self.parenthesized(Self::integer)?;
                Ok(call_of(name, vec![Expr::value(Value::Number(digits.to_string(), false))]))
            }
            "current_date" | "current_time" | "current_timestamp" | "localtime" | "localtimestamp" => {
                Ok(Expr::Function(function(vec![name].into(), FunctionArguments::None)))
            }
            "current_catalog" | "current_role" | "current_schema" | "current_user" | "session_user" | "user" => {
                Ok(Expr::Identifier(name))
            }
            "coalesce" | "greatest" | "least" | "grouping" => Ok(call_of(name, self.tuple(Self::expression)?)),
            "nullif" => self.parenthesized(|grammar| {
                let value = grammar.expression()?;
                grammar.expect(",")?;
                Ok(call_of(name, vec![value, grammar.expression()?]))
            }),
            "cast" => self.parenthesized(|grammar| {
                let value = grammar.boxed()?;
                grammar.expect("as")?;
                Ok(cast(CastKind::Cast, value, grammar.data_type()?))
            }),
            "position" => self.parenthesized(|grammar| {
                let expr = Box::new(grammar.restricted_expression()?);
                grammar.expect("in")?;
                Ok(Expr::Position { expr, r#in: Box::new(grammar.restricted_expression()?) })
            }),
            "normalize" => self.parenthesized(|grammar| {
                let (text, form) = (grammar.expression()?, grammar.behind(",", Self::normal_form)?);
                Ok(call_of(
                    Ident { quote_style: Some('"'), value: word.to_owned(), ..name },
                    [text].into_iter().chain(form).collect(),
                ))
            }),
            "extract" => self.parenthesized(Self::extract),
            "overlay" => self.parenthesized(|grammar| grammar.overlay(name)),
            "substring" => self.parenthesized(|grammar| grammar.substring(name)),
            "trim" => self.parenthesized(Self::trim),
            "collation" => {
                self.expect("for")?;
                let name = Ident { value: "pg_collation_for".to_owned(), ..name };
                Ok(call_of(name, vec![self.parenthesized(Self::expression)?]))
            }
            _ if word.starts_with("xml") => self.parenthesized(|grammar| grammar.xml_call(word)),
            other => Err(SqlError::unsupported(format!("the function {other}"))),
        }
    }

    /// The name of one of Unicode's normal forms, as a string.
    pub(super) fn normal_form(&mut self) -> Result<Expr> {
        let form = self.one_of(["nfc", "nfd", "nfkc", "nfkd"].map(|word| (word, word)))?;
        Ok(Expr::value(Value::SingleQuotedString(form.to_uppercase())))
    }

    fn boxed(&mut self) -> Result<Box<Expr>> {
        self.expression().map(Box::new)
    }

    /// `field FROM value`.
    fn extract(&mut self) -> Result<Expr> {
        let field = match self.peek() {
            STRING => Ident::with_quote('\'', self.string()?),
            word if is_word(word) => Ident::new(self.name()?.value.to_ascii_uppercase()),
            _ => Ident::with_quote('\'', self.name()?.value),
        };
        self.expect("from")?;
        Ok(Expr::Extract { field: DateTimeField::Custom(field), syntax: ExtractSyntax::From, expr: self.boxed()? })
    }

    /// The arguments behind the first of a function that may also be called like any other.
    fn further_arguments(&mut self, name: Ident, first: Expr) -> Result<Expr> {
        let further = self.behind(",", |grammar| grammar.list(Self::expression))?.unwrap_or_default();
        Ok(call_of(name, std::iter::once(first).chain(further).collect()))
    }

    /// `text PLACING text FROM start [FOR count]`.
    fn overlay(&mut self, name: Ident) -> Result<Expr> {
        let expr = self.boxed()?;
        let Some(overlay_what) = self.behind("placing", Self::boxed)? else {
            return self.further_arguments(name, *expr);
        };
        self.expect("from")?;
        let overlay_from = self.boxed()?;
        Ok(Expr::Overlay { expr, overlay_what, overlay_from, overlay_for: self.behind("for", Self::boxed)? })
    }

    /// `text [FROM start] [FOR count]` in either order, or `text SIMILAR pattern ESCAPE character`.
    fn substring(&mut self, name: Ident) -> Result<Expr> {
        let expr = self.boxed()?;
        if let Some(pattern) = self.behind("similar", Self::expression)? {
            self.expect("escape")?;
            return Ok(call_of(name, vec![*expr, pattern, self.expression()?]));
        }
        let (substring_from, substring_for) = (self.behind("from", Self::boxed)?, self.behind("for", Self::boxed)?);
        let substring_from = match (substring_from, &substring_for) {
            (None, None) => return self.further_arguments(name, *expr),
            (None, Some(_)) => self.behind("from", Self::boxed)?,
            (start, _) => start,
        };
        Ok(Expr::Substring { expr, substring_from, substring_for, special: false, shorthand: false })
    }

    /// `[BOTH | LEADING | TRAILING] [[characters] FROM] text [, characters]`.
    fn trim(&mut self) -> Result<Expr> {
        use TrimWhereField::{Both, Leading, Trailing};
        let trim_where = self.choose([("both", Both), ("leading", Leading), ("trailing", Trailing)]);
        let (has_from, first) = (self.take("from"), self.boxed()?);
        let (trim_what, expr) =
            if !has_from && self.take("from") { (Some(first), self.boxed()?) } else { (None, first) };
        let trim_characters = self.behind(",", |grammar| grammar.list(Self::expression))?;
        Ok(Expr::Trim { trim_where, trim_what, expr, trim_characters })
    }
}

/// A call with nothing behind its arguments.
pub fn function(name: ObjectName, args: FunctionArguments) -> Function {
    Function {
        name,
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args,
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    }
}

/// `name(args…)`.
pub fn call_of(name: Ident, args: Vec<Expr>) -> Expr {
    let args = argument_list(args.into_iter().map(positional).collect());
    Expr::Function(function(vec![name].into(), FunctionArguments::List(args)))
}

/// `pg_catalog.name(args…)`.
pub(super) fn catalog_call(name: &str, args: Vec<Expr>) -> Expr {
    let args = argument_list(args.into_iter().map(positional).collect());
    Expr::Function(function(vec![Ident::new("pg_catalog"), Ident::new(name)].into(), FunctionArguments::List(args)))
}

/// An argument without a name.
pub fn positional(value: Expr) -> FunctionArg {
    FunctionArg::Unnamed(match value {
        Expr::QualifiedWildcard(name, _) => FunctionArgExpr::QualifiedWildcard(name),
        other => FunctionArgExpr::Expr(other),
    })
}

pub(super) fn argument_list(args: Vec<FunctionArg>) -> FunctionArgumentList {
    FunctionArgumentList { duplicate_treatment: None, args, clauses: Vec::new() }
}
