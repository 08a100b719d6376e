//! Functions, procedures and extensions; DO and CALL. Each rule for CREATE, ALTER or DROP begins behind that word.

use sql_context::names::Category;
use sql_error::{SqlError, code};
use sqlparser::ast::{Expr, ObjectName, Statement};

use super::{Grammar, Result};
use crate::levels::check_kept;
use crate::lexer::STRING;
use crate::statement::StatementKind;
use crate::{
    NewRoutine, ObjectClass, ObjectStatement, ParameterSyntax, RoutineName, RoutineOption, RoutineStatement, TypeSyntax,
};

const MODES: [(&str, &str); 5] =
    [("in out", "inout"), ("in", "in"), ("out", "out"), ("inout", "inout"), ("variadic", "variadic")];

impl Grammar<'_, '_> {
    /// `[FUNCTION | PROCEDURE | ROUTINE]`.
    pub(super) fn routine_class(&mut self) -> Option<ObjectClass> {
        self.choose([
            ("function", ObjectClass::Function),
            ("procedure", ObjectClass::Procedure),
            ("routine", ObjectClass::Routine),
        ])
    }

    pub(super) fn function_name(&mut self) -> Result<ObjectName> {
        let first = self.unreserved_word()?;
        self.qualified_from(first)
    }

    /// `([item, …])`.
    pub(super) fn arguments_or_none<T>(&mut self, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        if self.take("( )") { Ok(Vec::new()) } else { self.tuple(item) }
    }

    /// `name [(parameter, …)]`.
    pub(super) fn routine_name(&mut self, class: ObjectClass) -> Result<RoutineName> {
        let name = self.function_name()?;
        let parameters = self.at("(").then(|| self.arguments_or_none(Self::routine_parameter)).transpose()?;
        Ok(RoutineName { class, name, parameters })
    }

    /// A type, `name%TYPE` or `table%ROWTYPE`.
    pub(super) fn type_syntax(&mut self) -> Result<TypeSyntax> {
        let behind_name = (1..).step_by(2).map(|ahead| self.peek_nth(ahead)).find(|spelling| *spelling != ".");
        if behind_name != Some("%") {
            return self.data_type().map(TypeSyntax::Named);
        }
        let name = self.function_name()?;
        Ok(if self.one_of([("% type", true), ("% rowtype", false)])? {
            TypeSyntax::TypeOf(name)
        } else {
            TypeSyntax::RowOf(name)
        })
    }

    pub(super) fn routine_parameter(&mut self) -> Result<ParameterSyntax> {
        let mode = self.choose(MODES);
        let has_name = matches!(self.category(), Some(Category::Unreserved | Category::TypeOrFunctionName))
            && !self.at("double precision")
            && !matches!(self.peek_nth(1), "," | ")" | "default" | "=" | "(" | "[" | "." | "%" | "array" | "order");
        let name = has_name.then(|| self.label()).transpose()?;
        let (mode, ty) = (mode.or_else(|| self.choose(MODES)), self.type_syntax()?);
        let default = (self.take("default") || self.take("=")).then(|| self.expression()).transpose()?;
        default.iter().try_for_each(check_kept)?;
        Ok(ParameterSyntax {
            mode: mode.unwrap_or("in"),
            has_mode: mode.is_some(),
            name,
            ty,
            default: default.as_ref().map(Expr::to_string),
        })
    }

    /// See [`NewRoutine`].
    pub(super) fn create_routine(&mut self, or_replace: bool) -> Result<RoutineStatement> {
        let (is_procedure, name) = (self.advance() == "procedure", self.function_name()?);
        let (mut parameters, mut result, mut returns_set) =
            (self.arguments_or_none(Self::routine_parameter)?, None, false);
        if !is_procedure && self.take("returns table") {
            returns_set = true;
            parameters.extend(self.tuple(|grammar| {
                Ok(ParameterSyntax {
                    mode: "table",
                    has_mode: true,
                    name: Some(grammar.unreserved_word()?),
                    ty: grammar.type_syntax()?,
                    default: None,
                })
            })?);
        } else if !is_procedure && !self.at("returns null") && self.take("returns") {
            (returns_set, result) = (self.take("setof"), Some(self.type_syntax()?));
        }
        let options = self.routine_options(true)?;
        Ok(RoutineStatement::Create(NewRoutine {
            or_replace,
            is_procedure,
            name,
            parameters,
            result,
            returns_set,
            options,
        }))
    }

    fn routine_options(&mut self, is_new: bool) -> Result<Vec<RoutineOption>> {
        let mut options = Vec::new();
        while !self.at_end() && (is_new || !self.take("restrict")) {
            if is_new && (self.at("begin atomic") || self.at("return")) {
                options.push(self.nested(Self::standard_body)?);
                break;
            }
            self.refuse_any("a routine with ", &["support", "transform", "window", "depends on"])?;
            self.take("external");
            let plain = self.choose([
                ("immutable", RoutineOption::Volatility("immutable")),
                ("stable", RoutineOption::Volatility("stable")),
                ("volatile", RoutineOption::Volatility("volatile")),
                ("strict", RoutineOption::Strict(true)),
                ("returns null on null input", RoutineOption::Strict(true)),
                ("called on null input", RoutineOption::Strict(false)),
                ("security definer", RoutineOption::SecurityDefiner(true)),
                ("security invoker", RoutineOption::SecurityDefiner(false)),
                ("leakproof", RoutineOption::Leakproof(true)),
                ("not leakproof", RoutineOption::Leakproof(false)),
            ]);
            options.push(match plain {
                Some(option) => option,
                None if is_new && self.take("as") => {
                    // Only a function in C has two strings, and it is refused when the statement runs.
                    options.extend(self.list(Self::string)?.into_iter().map(RoutineOption::Body));
                    continue;
                }
                None if is_new && self.take("language") => RoutineOption::Language(self.option_text()?.to_lowercase()),
                None if self.take("parallel") => RoutineOption::Parallel(self.folded()?),
                None if self.take("cost") => RoutineOption::Cost(self.signed_number()?),
                None if self.take("rows") => RoutineOption::Rows(self.signed_number()?),
                None => RoutineOption::Setting(self.setting_change()?),
            });
        }
        Ok(options)
    }

    /// See [`RoutineOption::StandardBody`].
    fn standard_body(&mut self) -> Result<RoutineOption> {
        let is_atomic = self.take("begin atomic");
        let (mut statements, mut returns) = (Vec::new(), Vec::new());
        while if is_atomic { !self.take("end") } else { statements.is_empty() } {
            let first = self.parser.index();
            if self.take("return") {
                self.expression()?;
                returns.push(statements.len());
                statements.push(format!("SELECT {}", self.text_since(first + 1)));
            } else if !self.at(";") {
                let verb = self.peek().to_uppercase();
                if !matches!(self.statement()?, StatementKind::Dml(_) | StatementKind::Sql(Statement::Query(_))) {
                    return Err(SqlError::unsupported(format!("{verb} in an unquoted SQL function body")));
                }
                statements.push(self.text_since(first).to_owned());
            }
            if is_atomic {
                self.expect(";")?;
            }
        }

        if self.dialect.as_of.borrow().is_some() {
            return Err(SqlError::unsupported("AS OF SYSTEM TIME within a routine"));
        }
        Ok(RoutineOption::StandardBody { is_atomic, statements, returns })
    }

    /// `{FUNCTION | PROCEDURE | ROUTINE} routine change`.
    pub(super) fn alter_routine(&mut self) -> Result<ObjectStatement> {
        let class = self.routine_class().unwrap_or(ObjectClass::Routine);
        let routine = self.routine_name(class)?;
        if self.at("owner") || self.at("rename to") || self.at("set schema") {
            return self.alter_routine_header(routine);
        }
        if self.at_end() {
            return self.unexpected();
        }
        Ok(ObjectStatement::Routine(RoutineStatement::Alter { routine, options: self.routine_options(false)? }))
    }

    /// `EXTENSION [IF NOT EXISTS] name [WITH] [SCHEMA schema] [VERSION version] [CASCADE]`.
    pub(super) fn create_extension(&mut self) -> Result<RoutineStatement> {
        self.advance();
        let (if_not_exists, name, mut schema, mut version) = (self.if_not_exists()?, self.name()?, None, None);
        let mut cascade = false;
        self.take("with");
        while !self.at_end() {
            match self.one_of(["schema", "version", "cascade"].map(|word| (word, word)))? {
                "schema" => schema = Some(self.name()?),
                "version" => version = Some(self.option_text()?),
                _ => cascade = true,
            }
        }
        Ok(RoutineStatement::CreateExtension { name, if_not_exists, schema, version, cascade })
    }

    /// `[TRUSTED] [PROCEDURAL] LANGUAGE name`, which old dumps contain. It means CREATE EXTENSION.
    pub(super) fn create_language(&mut self, or_replace: bool) -> Result<RoutineStatement> {
        self.take("trusted");
        self.take("procedural");
        self.expect("language")?;
        let name = self.name()?;
        self.refuse("handler", "CREATE LANGUAGE")?;
        Ok(RoutineStatement::CreateExtension {
            name,
            if_not_exists: or_replace,
            schema: None,
            version: None,
            cascade: false,
        })
    }

    /// `EXTENSION name UPDATE [TO version]`.
    pub(super) fn alter_extension(&mut self) -> Result<RoutineStatement> {
        self.advance();
        let name = self.name()?;
        self.refuse_any("ALTER EXTENSION … ", &["add", "drop"])?;

        self.expect("update")?;
        let version = self.take("to").then(|| self.option_text()).transpose()?;
        Ok(RoutineStatement::UpdateExtension { name, version })
    }

    /// `DO [LANGUAGE name] 'body' [LANGUAGE name]`.
    pub(super) fn do_block(&mut self) -> Result<StatementKind> {
        self.advance();
        let language = self.behind("language", Self::option_text)?;
        let body = if self.at(STRING) { self.string() } else { self.unexpected() }?;
        match language.map_or_else(|| self.behind("language", Self::option_text), |name| Ok(Some(name)))? {
            Some(name) if name.eq_ignore_ascii_case("sql") => Err(SqlError::new(
                code::FEATURE_NOT_SUPPORTED,
                "language \"sql\" does not support inline code execution",
            )),
            Some(name) if !name.eq_ignore_ascii_case("plpgsql") => {
                Err(SqlError::new(code::UNDEFINED_OBJECT, format!("language \"{name}\" does not exist")))
            }
            _ => Ok(StatementKind::Do { body }),
        }
    }

    /// `CALL name (argument, …)`.
    pub(super) fn call_procedure(&mut self) -> Result<Statement> {
        self.advance();
        let name = self.function_name()?;
        match self.nested(|grammar| grammar.call(name))? {
            Expr::Function(call) if call.over.is_none() && call.filter.is_none() => Ok(Statement::Call(call)),
            _ => self.unexpected(),
        }
    }
}
