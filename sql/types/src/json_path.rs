//! A JSON path, read into a tree and written as PostgreSQL writes it.
//!
//! Source: PostgreSQL 15 manual, 8.14.7.
#![allow(missing_docs, reason = "the parts of the tree are named as the language names them")]

mod format;

use std::cmp::Ordering;

use sql_error::{SqlError, checkpoint, code};

use crate::{BinaryOperator, Jsonb, JsonbRef, Numeric, decimal_notation, json};

/// How deep the tree may be, since it is walked on the stack.
const DEPTH_MAX: usize = 64;

/// The item methods of PostgreSQL 15, except `datetime`.
const METHODS: &str = "type size double abs floor ceiling keyvalue";
const NEWER_METHODS: &str = "bigint boolean decimal integer number string date time time_tz timestamp timestamp_tz";

pub struct Path {
    pub is_lax: bool,
    /// Its text has a method, an escape or a notation of numbers that cluster version 5 lacks.
    pub has_newer_syntax: bool,
    pub expression: Expression,
}

/// What gives a sequence of items.
pub enum Expression {
    Literal(Jsonb),
    Root,
    /// `@`.
    Current,
    Last,
    Variable(String),
    Steps(Box<Expression>, Vec<Step>),
    /// Whether it is a minus.
    Signed(bool, Box<Expression>),
    Arithmetic(BinaryOperator, Box<[Expression; 2]>),
    Predicate(Box<Predicate>),
}

impl Expression {
    fn is_string_or_variable(&self) -> bool {
        match self {
            Expression::Literal(value) => value.root().as_str().is_some(),
            other => matches!(other, Expression::Variable(_)),
        }
    }
}

pub enum Step {
    Member(String),
    AllMembers,
    AllElements,
    /// Places, or ranges of them.
    Elements(Vec<(Expression, Option<Expression>)>),
    /// `.**`, between two levels; `last` is the greatest number.
    Descendants(u32, u32),
    Filter(Predicate),
    /// With its arguments, which are precisions and scales.
    Method(&'static str, Vec<i64>),
    /// With its template.
    DateTime(Option<String>),
}

/// What is true, false or unknown.
pub enum Predicate {
    /// It holds for these orders.
    Compare(&'static [Ordering], Expression, Expression),
    StartsWith(Expression, Expression),
    /// With the pattern and XQuery's flags.
    Like(Expression, String, String),
    Exists(Expression),
    IsUnknown(Box<Predicate>),
    Not(Box<Predicate>),
    And(Vec<Predicate>),
    Or(Vec<Predicate>),
}

/// # Errors
/// 42601 for what is no path.
pub fn parse(text: &str) -> Result<Path, SqlError> {
    if text.trim_ascii().is_empty() {
        let message = format!("invalid input syntax for type jsonpath: \"{text}\"");
        return Err(SqlError::new(code::INVALID_TEXT_REPRESENTATION, message));
    }
    let mut parser = Parser { rest: text, depth: 0, filters: 0, subscripts: 0, has_newer_syntax: false };
    let is_lax = parser.eat("lax") || !parser.eat("strict");
    let expression = parser.disjunction()?;
    let path = Path { is_lax, has_newer_syntax: parser.has_newer_syntax, expression };
    if parser.rest.trim_ascii().is_empty() { Ok(path) } else { Err(parser.unexpected()) }
}

fn is_of_name(c: char) -> bool {
    !c.is_ascii_whitespace() && !"?%$.[]{}()|&!=<>@#,*:-+/\\\"".contains(c)
}

fn of_predicate(predicate: Predicate) -> Expression {
    Expression::Predicate(Box::new(predicate))
}

struct Parser<'a> {
    rest: &'a str,
    depth: usize,
    /// How many filters and subscripts are around this place.
    filters: usize,
    subscripts: usize,
    has_newer_syntax: bool,
}

impl<'a> Parser<'a> {
    fn unexpected(&self) -> SqlError {
        let place =
            self.rest.split_ascii_whitespace().next().map_or("end".to_owned(), |near| format!("or near \"{near}\""));
        SqlError::new(code::SYNTAX_ERROR, format!("syntax error at {place} of jsonpath input"))
    }

    /// Takes a symbol, or a whole word in any case.
    fn eat(&mut self, token: &str) -> bool {
        checkpoint::step();
        let found = self.rest.trim_ascii_start().split_at_checked(token.len()).filter(|(head, rest)| {
            head.eq_ignore_ascii_case(token) && !(token.ends_with(is_of_name) && rest.starts_with(is_of_name))
        });
        found.map(|(_, rest)| self.rest = rest).is_some()
    }

    fn expect(&mut self, token: &str) -> Result<(), SqlError> {
        if self.eat(token) { Ok(()) } else { Err(self.unexpected()) }
    }

    fn take_while(&mut self, belongs: impl Fn(char) -> bool) -> &'a str {
        let (taken, rest) = self.rest.split_at(self.rest.find(|c| !belongs(c)).unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }

    fn deepen(&mut self) -> Result<(), SqlError> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            Err(SqlError::new(code::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded"))
        } else {
            Ok(())
        }
    }

    fn predicate(&self, expression: Expression) -> Result<Predicate, SqlError> {
        if let Expression::Predicate(predicate) = expression { Ok(*predicate) } else { Err(self.unexpected()) }
    }

    /// An operand, which a predicate cannot be.
    fn value(&self, expression: Expression) -> Result<Expression, SqlError> {
        if matches!(expression, Expression::Predicate(_)) { Err(self.unexpected()) } else { Ok(expression) }
    }

    fn disjunction(&mut self) -> Result<Expression, SqlError> {
        self.joined("||", Predicate::Or, |parser| parser.joined("&&", Predicate::And, Parser::comparison))
    }

    fn joined(
        &mut self,
        symbol: &str,
        join: fn(Vec<Predicate>) -> Predicate,
        operand: fn(&mut Self) -> Result<Expression, SqlError>,
    ) -> Result<Expression, SqlError> {
        let mut all = vec![operand(self)?];
        while self.eat(symbol) {
            all.push(operand(self)?);
        }
        if all.len() == 1 {
            return Ok(all.remove(0));
        }
        all.into_iter().map(|one| self.predicate(one)).collect::<Result<_, _>>().map(join).map(of_predicate)
    }

    fn comparison(&mut self) -> Result<Expression, SqlError> {
        use Ordering::{Equal, Greater, Less};
        const OPERATORS: [(&str, &[Ordering]); 7] = [
            ("==", &[Equal]),
            ("!=", &[Less, Greater]),
            ("<>", &[Less, Greater]),
            ("<=", &[Less, Equal]),
            (">=", &[Greater, Equal]),
            ("<", &[Less]),
            (">", &[Greater]),
        ];
        if self.eat("!") {
            let operand = self.primary()?;
            return Ok(of_predicate(Predicate::Not(Box::new(self.predicate(operand)?))));
        }
        let left = self.sum()?;
        Ok(of_predicate(if let Some((_, orders)) = OPERATORS.into_iter().find(|(symbol, _)| self.eat(symbol)) {
            let right = self.sum()?;
            Predicate::Compare(orders, self.value(left)?, self.value(right)?)
        } else if self.eat("starts") {
            self.expect("with")?;
            match self.primary()? {
                start if start.is_string_or_variable() => Predicate::StartsWith(self.value(left)?, start),
                _ => return Err(self.unexpected()),
            }
        } else if self.eat("like_regex") {
            let pattern = self.string()?;
            let flags = if self.eat("flag") { self.string()? } else { String::new() };
            regexp_flags(&flags)?;
            Predicate::Like(self.value(left)?, pattern, flags)
        } else {
            return Ok(left);
        }))
    }

    fn sum(&mut self) -> Result<Expression, SqlError> {
        use BinaryOperator::{Add, Divide, Modulo, Multiply, Subtract};
        self.chain(&[Add, Subtract], |parser| parser.chain(&[Multiply, Divide, Modulo], Parser::signed))
    }

    fn chain(
        &mut self,
        operators: &[BinaryOperator],
        operand: fn(&mut Self) -> Result<Expression, SqlError>,
    ) -> Result<Expression, SqlError> {
        let (depth, mut left) = (self.depth, operand(self)?);
        while let Some(operator) = operators.iter().find(|operator| self.eat(operator.symbol())) {
            self.deepen()?;
            let right = operand(self)?;
            left = Expression::Arithmetic(*operator, Box::new([self.value(left)?, self.value(right)?]));
        }
        self.depth = depth;
        Ok(left)
    }

    fn signed(&mut self) -> Result<Expression, SqlError> {
        self.deepen()?;
        let is_minus = self.eat("-");
        let expression = if is_minus || self.eat("+") {
            let operand = self.signed()?;
            Expression::Signed(is_minus, Box::new(self.value(operand)?))
        } else {
            let start = self.primary()?;
            let steps = std::iter::from_fn(|| self.step().transpose()).collect::<Result<Vec<_>, _>>()?;
            if steps.is_empty() { start } else { Expression::Steps(Box::new(start), steps) }
        };
        self.depth -= 1;
        Ok(expression)
    }

    /// What follows an opening parenthesis.
    fn parenthesized(&mut self) -> Result<Expression, SqlError> {
        self.deepen()?;
        let inner = self.disjunction()?;
        self.depth -= 1;
        self.expect(")").map(|()| inner)
    }

    fn primary(&mut self) -> Result<Expression, SqlError> {
        let misplaced = |message| Err(SqlError::new(code::SYNTAX_ERROR, message));
        self.rest = self.rest.trim_ascii_start();
        Ok(if self.eat("(") {
            let inner = self.parenthesized()?;
            if !self.eat("is") {
                return Ok(inner);
            }
            self.expect("unknown")?;
            of_predicate(Predicate::IsUnknown(Box::new(self.predicate(inner)?)))
        } else if self.eat("exists") {
            self.expect("(")?;
            let inner = self.parenthesized()?;
            of_predicate(Predicate::Exists(self.value(inner)?))
        } else if self.eat("$") {
            match self.take_while(is_of_name) {
                "" if self.rest.starts_with('"') => Expression::Variable(self.string()?),
                "" => Expression::Root,
                name => Expression::Variable(name.to_owned()),
            }
        } else if self.eat("@") {
            return if self.filters > 0 {
                Ok(Expression::Current)
            } else {
                misplaced("@ is not allowed in root expressions")
            };
        } else if self.eat("last") {
            return if self.subscripts > 0 {
                Ok(Expression::Last)
            } else {
                misplaced("LAST is allowed only in array subscripts")
            };
        } else if self.rest.starts_with('"') {
            Expression::Literal(Jsonb::string(&self.string()?))
        } else if self.rest.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
            Expression::Literal(self.number()?)
        } else {
            Expression::Literal(match self.take_while(is_of_name) {
                "null" => JsonbRef::NULL.into(),
                word => JsonbRef::boolean(word.parse().map_err(|_| self.unexpected())?).into(),
            })
        })
    }

    fn number(&mut self) -> Result<Jsonb, SqlError> {
        let before = self.rest;
        if let [b'0', b'x' | b'X' | b'o' | b'O' | b'b' | b'B', b'0'..=b'9' | b'a'..=b'f' | b'A'..=b'F', ..] =
            before.as_bytes()
        {
            let digits = decimal_notation(self.take_while(is_of_name)).ok_or_else(|| self.unexpected())?;
            self.has_newer_syntax = true;
            return Ok(Jsonb::number(&digits.parse()?));
        }

        let is_digit = |c: char| c.is_ascii_digit() || c == '_';
        let has_leading_zero = self.take_while(is_digit).len() > 1 && before.starts_with('0');
        for marks in [&['.'][..], &['e', 'E']] {
            if let Some(rest) = self.rest.strip_prefix(marks) {
                self.rest = rest.strip_prefix(['+', '-']).filter(|_| marks.len() > 1).unwrap_or(rest);
                self.take_while(is_digit);
            }
        }
        let written = &before[..before.len() - self.rest.len()];
        self.has_newer_syntax |= written.contains('_');
        match decimal_notation(written).as_deref().unwrap_or(written).parse::<Numeric>() {
            Ok(number) if !has_leading_zero && !self.rest.starts_with(is_of_name) => Ok(Jsonb::number(&number)),
            _ => Err(self.unexpected()),
        }
    }

    fn string(&mut self) -> Result<String, SqlError> {
        self.expect("\"")?;
        let value = self.escaped_while(|c| c != '"')?;
        self.rest = self.rest.strip_prefix('"').ok_or_else(|| self.unexpected())?;
        Ok(value)
    }

    /// Reads escapes, and the characters that `belongs` accepts.
    fn escaped_while(&mut self, belongs: fn(char) -> bool) -> Result<String, SqlError> {
        // It is rewritten as JSON writes strings, which has fewer escapes.
        let mut quoted = String::from('"');
        while let Some(next) = self.rest.chars().next().filter(|next| *next == '\\' || belongs(*next)) {
            self.rest = &self.rest[next.len_utf8()..];
            match next {
                '\\' => quoted += &self.escape()?,
                control @ ..' ' => quoted += &format!("\\u{:04x}", u32::from(control)),
                other => quoted.push(other),
            }
        }
        json::unescape(&(quoted + "\""))
    }

    /// Reads the text after a backslash, and returns it in JSON's notation.
    fn escape(&mut self) -> Result<String, SqlError> {
        let mut chars = self.rest.chars();
        let (letter, after) = (chars.next().ok_or_else(|| self.unexpected())?, chars.as_str());
        let (digits, rest) = match letter {
            'u' if let Some(braced) = after.strip_prefix('{') => {
                self.has_newer_syntax = true;
                braced.split_once('}').filter(|(digits, _)| digits.len() <= 6)
            }
            'u' => after.split_at_checked(4),
            'x' => after.split_at_checked(2),
            'v' => Some(("b", after)),
            _ => {
                self.rest = after;
                return Ok(if "\"\\bfnrt".contains(letter) { format!("\\{letter}") } else { letter.to_string() });
            }
        }
        .filter(|(digits, _)| digits.bytes().all(|byte| byte.is_ascii_hexdigit()))
        .ok_or_else(|| self.unexpected())?;

        let point = u32::from_str_radix(digits, 16).map_err(|_| self.unexpected())?;
        self.rest = rest;
        match point {
            ..=0xffff => Ok(format!("\\u{point:04x}")),
            _ => char::from_u32(point).map(String::from).ok_or_else(|| self.unexpected()),
        }
    }

    fn step(&mut self) -> Result<Option<Step>, SqlError> {
        Ok(Some(if self.eat(".") {
            self.behind_dot()?
        } else if self.eat("[") {
            let step = if self.eat("*") { Step::AllElements } else { self.subscripts()? };
            self.expect("]")?;
            step
        } else if self.eat("?") {
            self.expect("(")?;
            self.filters += 1;
            let condition = self.parenthesized()?;
            self.filters -= 1;
            Step::Filter(self.predicate(condition)?)
        } else {
            return Ok(None);
        }))
    }

    fn subscripts(&mut self) -> Result<Step, SqlError> {
        let mut all = Vec::new();
        self.subscripts += 1;
        while all.is_empty() || self.eat(",") {
            all.push((self.sum()?, if self.eat("to") { Some(self.sum()?) } else { None }));
        }
        self.subscripts -= 1;
        Ok(Step::Elements(all))
    }

    fn behind_dot(&mut self) -> Result<Step, SqlError> {
        if self.eat("**") {
            if !self.eat("{") {
                return Ok(Step::Descendants(0, u32::MAX));
            }
            let first = self.level()?;
            let last = if self.eat("to") { self.level()? } else { first };
            return self.expect("}").map(|()| Step::Descendants(first, last));
        }
        if self.eat("*") {
            return Ok(Step::AllMembers);
        }
        self.rest = self.rest.trim_ascii_start();
        let name = self.take_while(is_of_name);
        if self.rest.starts_with('\\') && !name.starts_with(|c: char| c.is_ascii_digit()) {
            self.has_newer_syntax = true;
            return Ok(Step::Member(name.to_owned() + &self.escaped_while(is_of_name)?));
        }
        if name.is_empty() || name.starts_with(|c: char| c.is_ascii_digit()) {
            return if name.is_empty() { self.string().map(Step::Member) } else { Err(self.unexpected()) };
        }
        if !self.eat("(") {
            return Ok(Step::Member(name.to_owned()));
        }
        if name.eq_ignore_ascii_case("datetime") {
            let template = self.rest.trim_ascii_start().starts_with('"').then(|| self.string()).transpose()?;
            return self.expect(")").map(|()| Step::DateTime(template));
        }

        let find = |methods: &'static str| methods.split(' ').find(|method| name.eq_ignore_ascii_case(method));
        let newer = find(NEWER_METHODS);
        self.has_newer_syntax |= newer.is_some();

        let method = find(METHODS).or(newer).ok_or_else(|| self.unexpected())?;
        let arguments_max = if method == "decimal" { 2 } else { usize::from(method.starts_with("time")) };
        let mut arguments = Vec::new();
        while !self.eat(")") {
            if arguments.len() == arguments_max || !(arguments.is_empty() || self.eat(",")) {
                return Err(self.unexpected());
            }
            let is_negative = method == "decimal" && !self.eat("+") && self.eat("-");
            self.rest = self.rest.trim_ascii_start();
            let number: i64 = self.take_while(|c| c.is_ascii_digit()).parse().map_err(|_| self.unexpected())?;
            arguments.push(if is_negative { -number } else { number });
        }
        Ok(Step::Method(method, arguments))
    }

    fn level(&mut self) -> Result<u32, SqlError> {
        self.rest = self.rest.trim_ascii_start();
        if self.eat("last") {
            Ok(u32::MAX)
        } else {
            self.take_while(|c| c.is_ascii_digit()).parse().map_err(|_| self.unexpected())
        }
    }
}

/// XQuery's flags of a regular expression as PostgreSQL's own.
///
/// # Errors
/// 42601 for one that is unknown.
pub fn regexp_flags(flags: &str) -> Result<String, SqlError> {
    if flags.contains(|flag| !"ismxq".contains(flag)) {
        return Err(SqlError::new(code::SYNTAX_ERROR, "invalid input syntax for type jsonpath"));
    }
    let mode = match (flags.contains('s'), flags.contains('m')) {
        _ if flags.contains('q') => 'q',
        _ if flags.contains('x') => return Err(SqlError::unsupported("the flag \"x\" of like_regex")),
        (true, true) => 'w',
        (true, false) => 's',
        (false, true) => 'n',
        (false, false) => 'p',
    };
    Ok([mode, if flags.contains('i') { 'i' } else { 'c' }].into_iter().collect())
}
