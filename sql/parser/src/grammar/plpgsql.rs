//! PL/pgSQL. The SQL in a body is only cut out here, by the words that end it, and is parsed by itself afterwards.

mod cursor;

use sql_error::stack::too_deep;
use sql_error::{SqlError, code};
use sqlparser::tokenizer::Token;

use super::{Grammar, Result};
use crate::cursor_statement::CursorOptions;
use crate::lexer::{END, STRING};
use crate::plpgsql::{
    Access, Action, Block, CASE_OPERAND, Declaration, Iteration, NameConflict, Program, Raise, Source, Sql, Step,
    Target,
};

/// How deep statements may nest.
const DEPTH_MAX: usize = 100;

const RAISE_OPTIONS: [&str; 9] =
    ["message", "detail", "hint", "errcode", "column", "constraint", "datatype", "table", "schema"];

/// What is known while a body is read.
#[derive(Default)]
struct Body {
    /// The SQL that was cut out. The query of a cursor has that cursor's options.
    texts: Vec<(String, Option<CursorOptions>)>,
    /// The declarations in scope, the innermost last.
    declared: Vec<cursor::Declared>,
    /// The blocks and loops around the statement at hand: their labels, and whether they are loops.
    around: Vec<(Option<String>, bool)>,
}

impl Body {
    fn add(&mut self, text: String) -> Sql {
        self.texts.push((text, None));
        self.texts.len() - 1
    }
}

impl<'g> Grammar<'g, '_> {
    /// A body that is the whole text, and the texts of its SQL.
    pub fn program(&mut self) -> Result<(Program, Vec<(String, Option<CursorOptions>)>)> {
        let choices = [
            ("error", NameConflict::Error),
            ("use_variable", NameConflict::UseVariable),
            ("use_column", NameConflict::UseColumn),
        ];
        let (mut conflict, mut prints_strict_params) = (None, None);
        while self.take("#") {
            if self.take("print_strict_params") {
                prints_strict_params = Some(self.one_of([("on", true), ("off", false)])?);
            } else {
                self.expect("variable_conflict")?;
                conflict = Some(self.one_of(choices)?);
            }
        }

        let (mut body, label) = (Body::default(), self.block_label()?);
        let block = self.block(label, &mut body)?;
        self.take(";");
        if self.peek() != END || self.dialect.lexemes.error.is_some() {
            return self.unexpected();
        }
        Ok((Program { conflict, prints_strict_params, block }, body.texts))
    }

    fn block_label(&mut self) -> Result<Option<String>> {
        self.behind("<<", |grammar| grammar.folded().and_then(|label| grammar.expect(">>").map(|()| label)))
    }

    /// The label that may be repeated at the end of a block or a loop.
    fn end_label(&mut self, label: Option<&String>) -> Result<()> {
        match self.category().map(|_| self.folded()).transpose()? {
            Some(last) if Some(&last) != label => {
                Err(SqlError::syntax(format!("end label \"{last}\" differs from block's label")))
            }
            _ => Ok(()),
        }
    }

    fn block(&mut self, label: Option<String>, body: &mut Body) -> Result<Block> {
        let (mut declarations, mut handlers, declares) =
            (Vec::<(String, Declaration)>::new(), Vec::new(), self.at("declare"));
        while declares && !self.at("begin") {
            if !self.take("declare") {
                let name = self.folded()?;
                if declarations.iter().any(|(earlier, _)| *earlier == name) {
                    return Err(SqlError::syntax(format!("duplicate declaration at or near \"{name}\"")));
                }
                let declaration = self.declaration(body)?;
                body.declare(label.as_ref(), &name, &declaration);
                declarations.push((name, declaration));
                self.expect(";")?;
            }
        }
        self.expect("begin")?;
        body.around.push((label.clone(), false));
        let steps = self.steps(body)?;
        let has_handlers = self.take("exception");
        while has_handlers && (handlers.is_empty() || self.at("when")) {
            self.expect("when")?;
            let mut conditions = vec![self.error_condition()?];
            while self.take("or") {
                conditions.push(self.error_condition()?);
            }
            self.expect("then")?;
            handlers.push((conditions, self.steps(body)?));
        }
        body.around.pop();
        body.declared.truncate(body.declared.len() - declarations.len());
        self.expect("end")?;
        self.end_label(label.as_ref()).map(|()| Block { label, declarations, steps, handlers })
    }

    fn error_condition(&mut self) -> Result<String> {
        let Some(sqlstate) = self.behind("sqlstate", Self::string)? else { return self.folded() };
        if sql_error::is_sqlstate(&sqlstate) { Ok(sqlstate) } else { Err(SqlError::syntax("invalid SQLSTATE code")) }
    }

    fn declaration(&mut self, body: &mut Body) -> Result<Declaration> {
        if self.take("alias for") {
            return self.variable_name().map(Declaration::Alias);
        }
        if matches!(self.peek(), "cursor" | "scroll") || self.at("no scroll") {
            return self.bound_cursor(body).map(Declaration::Cursor);
        }
        let (is_constant, ty) = (self.take("constant"), self.type_syntax()?);
        let is_array = self.array_decoration()?;
        let collation = self.behind("collate", Self::qualified_name)?;
        let is_not_null = self.take("not null");
        let has_default = self.take(":=") || self.take("=") || self.take("default");
        let default = has_default.then(|| self.value(&[], body)).transpose()?;
        if is_not_null && !has_default {
            return Err(SqlError::new(
                code::NULL_VALUE_NOT_ALLOWED,
                "a variable must have a default value, since it's declared NOT NULL",
            ));
        }
        Ok(Declaration::Variable { ty, is_array, collation, is_constant, is_not_null, default })
    }

    /// `[ARRAY] [[length]] …`, and whether any of it is there. A type's name has already taken its own.
    fn array_decoration(&mut self) -> Result<bool> {
        let mut is_array = self.take("array");
        while self.take("[") {
            if !self.at("]") {
                self.integer()?;
            }
            self.expect("]")?;
            is_array = true;
        }
        Ok(is_array)
    }

    fn variable_name(&mut self) -> Result<String> {
        let Token::Placeholder(name) = self.token() else { return self.folded() };
        let name = name.clone();
        self.advance();
        Ok(name)
    }

    fn target(&mut self) -> Result<Target> {
        let mut parts = vec![self.variable_name()?];
        while self.take(".") {
            parts.push(self.folded()?);
        }
        Ok(parts)
    }

    /// The text up to a semicolon or one of these tokens, outside all parentheses and CASE expressions.
    fn text_until(&mut self, ends: &[&str]) -> Result<&'g str> {
        let (first, mut depth, mut last) = (self.parser.index(), 0_usize, "");
        while self.peek() != ";" && (depth > 0 || last == "." || !ends.contains(&self.peek())) {
            depth = match self.peek() {
                END => return self.unexpected(),
                "(" | "[" => depth + 1,
                "case" if last != "." && last != "as" => depth + 1,
                ")" | "]" if depth == 0 => return self.unexpected(),
                "end" if last == "." || last == "as" => depth,
                ")" | "]" | "end" => depth.saturating_sub(1),
                _ => depth,
            };
            last = self.advance();
        }
        Ok(if first == self.parser.index() { "" } else { self.text_since(first) })
    }

    /// An expression that ends so.
    fn value(&mut self, ends: &[&str], body: &mut Body) -> Result<Sql> {
        match self.text_until(ends)? {
            "" => self.unexpected(),
            text => Ok(body.add(format!("SELECT {text}"))),
        }
    }

    fn optional_value(&mut self, body: &mut Body) -> Result<Option<Sql>> {
        (!self.at(";")).then(|| self.value(&[], body)).transpose()
    }

    fn steps(&mut self, body: &mut Body) -> Result<Vec<Step>> {
        if self.dialect.depth.get() > DEPTH_MAX {
            return Err(too_deep());
        }
        let mut steps = Vec::new();
        while !matches!(self.peek(), "end" | "exception" | "else" | "elsif" | "elseif" | "when" | END) {
            let line = self.parser.peek_token_ref().span.start.line;
            steps.push(Step { line, action: self.nested(|grammar| grammar.action(body))? });
            self.expect(";")?;
        }
        Ok(steps)
    }

    fn action(&mut self, body: &mut Body) -> Result<Action> {
        let behind_name = (1..).step_by(2).map(|ahead| self.peek_nth(ahead)).find(|spelling| *spelling != ".");
        if matches!(behind_name, Some(":=" | "=" | "[")) {
            return self.assignment_to_variable(body);
        }
        let label = self.block_label()?;
        Ok(match self.peek() {
            "declare" | "begin" => Action::Block(Box::new(self.block(label, body)?)),
            "loop" | "while" | "for" | "foreach" => self.repetition(label, body)?,
            _ if label.is_some() => return self.unexpected(),
            "if" | "case" => self.choice(body)?,
            "exit" | "continue" => self.leave(body)?,
            "open" | "fetch" | "move" | "close" => self.cursor_action(body)?,
            "commit" | "rollback" => Action::EndTransaction {
                commits: self.advance() == "commit",
                chains: !self.take("and no chain") && self.take("and chain"),
            },
            _ if self.take("null") => Action::Nothing,
            _ if self.take("return next") => Action::ReturnNext(self.optional_value(body)?),
            _ if self.take("return query") => Action::ReturnQuery(self.source_of_rows(body)?),
            _ if self.take("return") => Action::Return(self.optional_value(body)?),
            _ if self.take("raise") => Action::Raise(Box::new(self.raise(body)?)),
            _ if self.take("assert") => Action::Assert {
                condition: self.value(&[","], body)?,
                message: self.behind(",", |grammar| grammar.value(&[], body))?,
            },
            _ if self.take("perform") => Action::Perform(self.value(&[], body)?),
            _ if self.take("get") => self.diagnostics()?,
            _ => self.run(body)?,
        })
    }

    fn assignment_to_variable(&mut self, body: &mut Body) -> Result<Action> {
        let (target, mut path) = (self.target()?, Vec::new());
        while let Some(is_field) = self.choose([(".", true), ("[", false)]) {
            path.push(if is_field { Access::Field(self.folded()?) } else { self.subscript_of_target(body)? });
        }
        self.one_of([(":=", ()), ("=", ())])?;
        Ok(Action::Assign { target, path, value: self.value(&[], body)? })
    }

    /// `index]` or `[lower]:[upper]]`.
    fn subscript_of_target(&mut self, body: &mut Body) -> Result<Access> {
        let lower = (!self.at(":")).then(|| self.value(&["]", ":"], body)).transpose()?;
        let access = match (lower, self.take(":")) {
            (Some(index), false) => Access::Index(index),
            _ => Access::Slice([lower, (!self.at("]")).then(|| self.value(&["]"], body)).transpose()?]),
        };
        self.expect("]").map(|()| access)
    }

    /// IF or CASE.
    fn choice(&mut self, body: &mut Body) -> Result<Action> {
        let (is_if, mut branches) = (self.advance() == "if", Vec::new());
        let operand = (!is_if && !self.at("when")).then(|| self.value(&["when"], body)).transpose()?;
        while if is_if { branches.is_empty() || self.take("elsif") || self.take("elseif") } else { self.take("when") } {
            let condition = match operand {
                Some(_) => {
                    self.text_until(&["then"]).map(|list| body.add(format!("SELECT \"{CASE_OPERAND}\" IN ({list})")))?
                }
                None => self.value(&["then"], body)?,
            };
            self.expect("then")?;
            branches.push((condition, self.steps(body)?));
        }
        let otherwise = self.behind("else", |grammar| grammar.steps(body))?.or_else(|| is_if.then(Vec::new));
        self.expect(if is_if { "end if" } else { "end case" })?;
        Ok(Action::Choose { operand, branches, otherwise })
    }

    fn repetition(&mut self, label: Option<String>, body: &mut Body) -> Result<Action> {
        let iteration = if self.take("for") {
            self.iteration(body)?
        } else if self.take("foreach") {
            let targets = self.list(Self::target)?;
            let slice = self.behind("slice", Self::signed_number)?.map_or(Ok(0), |digits| digits.parse());
            let slice = slice.map_err(|_| SqlError::syntax("SLICE must be a non-negative integer"))?;
            self.expect("in array")?;
            Iteration::Elements(targets, slice, self.value(&["loop"], body)?)
        } else {
            Iteration::While(self.behind("while", |grammar| grammar.value(&["loop"], body))?)
        };
        self.expect("loop")?;
        body.around.push((label.clone(), true));
        let steps = self.steps(body)?;
        body.around.pop();
        self.expect("end loop")?;
        self.end_label(label.as_ref()).map(|()| Action::Loop { label, iteration, steps })
    }

    /// What follows FOR.
    fn iteration(&mut self, body: &mut Body) -> Result<Iteration> {
        let targets = self.list(Self::target)?;
        self.expect("in")?;
        if self.at_bound_cursor(body) {
            return self.cursor_loop(&targets, body);
        }
        if self.at("execute") {
            return Ok(Iteration::Rows(targets, self.source_of_rows(body)?));
        }
        let (is_reverse, first) = (self.take("reverse"), self.text_until(&["loop", ".."])?);
        match (&targets.concat()[..], self.at("..")) {
            (_, false) if !is_reverse && !first.is_empty() => {
                Ok(Iteration::Rows(targets, Source::Written(body.add(first.to_owned()))))
            }
            ([name], true) => {
                self.advance();
                let (from, to) = (body.add(format!("SELECT {first}")), self.value(&["loop", "by"], body)?);
                let by = self.behind("by", |grammar| grammar.value(&["loop"], body))?;
                Ok(Iteration::Integers { name: name.clone(), is_reverse, from, to, by })
            }
            _ => self.unexpected(),
        }
    }

    fn leave(&mut self, body: &mut Body) -> Result<Action> {
        let is_exit = self.advance() == "exit";
        let label = (!self.at(";") && !self.at("when")).then(|| self.folded()).transpose()?;
        let is_it = |(own, is_loop): &&(Option<String>, bool)| if label.is_some() { *own == label } else { *is_loop };
        let message = match (body.around.iter().rfind(is_it), &label) {
            (None, Some(label)) => {
                format!("there is no label \"{label}\" attached to any block or loop enclosing this statement")
            }
            (None, None) => format!("{} cannot be used outside a loop", if is_exit { "EXIT" } else { "CONTINUE" }),
            (Some((_, false)), Some(label)) if !is_exit => {
                format!("block label \"{label}\" cannot be used in CONTINUE")
            }
            _ => {
                return Ok(Action::Leave {
                    is_exit,
                    label,
                    condition: self.behind("when", |grammar| grammar.value(&[], body))?,
                });
            }
        };
        Err(SqlError::syntax(message))
    }

    /// `query`, or `EXECUTE text [USING value, …]`.
    fn source_of_rows(&mut self, body: &mut Body) -> Result<Source> {
        if self.take("execute") {
            return Ok(Source::Execute(self.value(&["using", "loop"], body)?, self.using(body)?));
        }
        match self.text_until(&[])? {
            "" => self.unexpected(),
            text => Ok(Source::Written(body.add(text.to_owned()))),
        }
    }

    fn using(&mut self, body: &mut Body) -> Result<Vec<Sql>> {
        let values =
            self.behind("using", |grammar| grammar.list(|grammar| grammar.value(&[",", "into", "loop"], body)))?;
        Ok(values.unwrap_or_default())
    }

    /// `[INTO [STRICT] target, …]`.
    fn targets_behind_into(&mut self) -> Result<Option<(bool, Vec<Target>)>> {
        self.behind("into", |grammar| Ok((grammar.take("strict"), grammar.list(Self::target)?)))
    }

    /// A statement of SQL, or EXECUTE.
    fn run(&mut self, body: &mut Body) -> Result<Action> {
        let (source, into) = if self.take("execute") {
            let (text, into, using) =
                (self.value(&["into", "using"], body)?, self.targets_behind_into()?, self.using(body)?);
            (Source::Execute(text, using), if into.is_some() { into } else { self.targets_behind_into()? })
        } else {
            let (first, mut last) = (self.parser.index(), "");
            while !matches!(self.peek(), ";" | END)
                && (!self.at("into") || matches!(last, "insert" | "merge" | "." | "as"))
            {
                last = self.advance();
            }
            if last.is_empty() {
                return self.unexpected();
            }
            let (before, into, behind) = (self.text_since(first), self.targets_behind_into()?, self.text_until(&[])?);
            (Source::Written(body.add(format!("{before} {behind}").trim_end().to_owned())), into)
        };
        let (is_strict, into) = into.unwrap_or_default();
        Ok(Action::Run { source, into, is_strict })
    }

    fn raise(&mut self, body: &mut Body) -> Result<Raise> {
        let levels =
            [("debug", "DEBUG"), ("log", "LOG"), ("info", "INFO"), ("notice", "NOTICE"), ("warning", "WARNING")];
        let mut raise =
            Raise { level: if self.take("exception") { None } else { self.choose(levels) }, ..Raise::default() };
        if self.at(STRING) {
            let format = self.string()?;
            while self.take(",") {
                raise.arguments.push(self.value(&[",", "using"], body)?);
            }
            let places = format.replace("%%", "").matches('%').count();
            if places != raise.arguments.len() {
                let count = if places > raise.arguments.len() { "few" } else { "many" };
                return Err(SqlError::syntax(format!("too {count} parameters specified for RAISE")));
            }
            raise.format = Some(format);
        } else if !self.at(";") && !self.at("using") {
            raise.condition = Some(self.error_condition()?);
        }
        if self.take("using") {
            raise.options = self.list(|grammar| {
                let option = grammar.one_of(RAISE_OPTIONS.map(|word| (word, word)))?;
                grammar.one_of([("=", ()), (":=", ())])?;
                Ok((option, grammar.value(&[","], body)?))
            })?;
        }
        Ok(raise)
    }

    fn diagnostics(&mut self) -> Result<Action> {
        let is_stacked = !self.take("current") && self.take("stacked");
        self.expect("diagnostics")?;
        let items = self.list(|grammar| {
            let target = grammar.target()?;
            grammar.one_of([("=", ()), (":=", ())])?;
            Ok((target, grammar.folded()?))
        })?;
        Ok(Action::Diagnostics { is_stacked, items })
    }
}
