//! Parses an XPath expression, and resolves its namespace prefixes.

use sql_error::stack::{level, too_deep};
use sql_error::{SqlError, checkpoint};
use sql_types::special::xml::NodeKind;
use sql_types::unicode;

use super::Result;

/// Limit on nested parentheses, predicates and signs.
const DEPTH_MAX: usize = 32;

/// The binary operators, by rising precedence. A sign binds less tightly than the last.
const OPERATORS: [&[&str]; 7] =
    [&["or"], &["and"], &["=", "!="], &["<=", ">=", "<", ">"], &["+", "-"], &["*", "div", "mod"], &["|"]];

pub(super) enum Expr<'a> {
    Root,
    Current,
    Text(&'a str),
    Number(f64),
    Call(&'a str, Vec<Expr<'a>>),
    /// Operators of one precedence, applied from left to right.
    Chain(Box<Expr<'a>>, Vec<(&'static str, Expr<'a>)>),
    /// A node set, its predicates, and the steps from there.
    Path(Box<Expr<'a>>, Vec<Expr<'a>>, Vec<Step<'a>>),
}

pub(super) struct Step<'a> {
    pub axis: Axis,
    pub test: NodeTest<'a>,
    pub predicates: Vec<Expr<'a>>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Axis {
    Ancestor { or_self: bool },
    Attribute,
    Child,
    Descendant { or_self: bool },
    Following,
    FollowingSibling,
    Itself,
    Parent,
    Preceding,
    PrecedingSibling,
}

/// `None` matches anything.
#[derive(Default)]
pub(super) struct NodeTest<'a> {
    pub kind: Option<NodeKind>,
    pub namespace: Option<&'a str>,
    pub local: Option<&'a str>,
}

pub(super) fn parse<'a>(text: &'a str, namespaces: &'a [[&'a str; 2]]) -> Result<Expr<'a>> {
    let mut parser = Parser { rest: text.trim_ascii(), namespaces, depth: 0 };
    let expr = parser.nested(0)?;
    if parser.rest.is_empty() { Ok(expr) } else { Err(invalid("It has text after its end.")) }
}

pub(super) fn invalid(detail: impl Into<String>) -> SqlError {
    SqlError::new("22000", "invalid XPath expression").detail(detail)
}

#[derive(Clone, Copy)]
struct Parser<'a> {
    /// Never starts with white space.
    rest: &'a str,
    namespaces: &'a [[&'a str; 2]],
    depth: usize,
}

impl<'a> Parser<'a> {
    fn nested(&mut self, precedence: usize) -> Result<Expr<'a>> {
        if self.depth == DEPTH_MAX {
            return Err(too_deep());
        }
        self.depth += 1;
        let expr = level(|| self.chain(precedence));
        self.depth -= 1;
        expr
    }

    fn chain(&mut self, precedence: usize) -> Result<Expr<'a>> {
        let Some(symbols) = OPERATORS.get(precedence) else { return self.path() };
        if precedence == OPERATORS.len() - 1 && self.take("-") {
            return Ok(Expr::Chain(Box::new(Expr::Number(-1.0)), vec![("*", self.nested(precedence)?)]));
        }

        let first = self.chain(precedence + 1)?;
        let mut others = Vec::new();
        while let Some(symbol) = symbols.iter().find(|symbol| self.take(symbol)) {
            others.push((*symbol, self.chain(precedence + 1)?));
        }
        Ok(if others.is_empty() { first } else { Expr::Chain(Box::new(first), others) })
    }

    fn path(&mut self) -> Result<Expr<'a>> {
        let starts_step =
            |rest: &str| rest.trim_ascii().starts_with(|c: char| unicode::is_letter(c) || "/.@*_".contains(c));
        if self.rest.strip_prefix('/').is_some_and(|rest| !starts_step(rest)) {
            self.advance(1);
            return Ok(Expr::Root);
        }

        let (start, mut steps) = match self.primary()? {
            Some(primary) => (primary, Vec::new()),
            None if self.rest.starts_with('/') => (Expr::Root, Vec::new()),
            None => (Expr::Current, vec![self.step()?]),
        };
        let predicates = self.predicates()?;
        loop {
            if self.take("//") {
                steps.push(any_node(Axis::Descendant { or_self: true }));
            } else if !self.take("/") {
                break;
            }
            steps.push(self.step()?);
        }
        Ok(if predicates.is_empty() && steps.is_empty() {
            start
        } else {
            Expr::Path(Box::new(start), predicates, steps)
        })
    }

    fn primary(&mut self) -> Result<Option<Expr<'a>>> {
        if self.take("(") {
            let inner = self.nested(0)?;
            return self.expect(")").map(|()| Some(inner));
        }
        if let Some(text) = self.literal() {
            return Ok(Some(Expr::Text(text)));
        }
        if self.rest.trim_start_matches('.').starts_with(|c: char| c.is_ascii_digit()) {
            let digits = self.take_while(|c| c.is_ascii_digit() || c == '.');
            return Ok(Some(Expr::Number(digits.parse().map_err(|_| invalid("A number is malformed."))?)));
        }

        let Some(name) = self.name_before("(", |name| node_type(name).is_none()) else { return Ok(None) };
        let mut args = Vec::new();
        while !self.take(")") {
            if !args.is_empty() {
                self.expect(",")?;
            }
            args.push(self.nested(0)?);
        }
        Ok(Some(Expr::Call(name, args)))
    }

    fn step(&mut self) -> Result<Step<'a>> {
        let axis = match self.name_before("::", |_| true) {
            None if self.take("..") => return Ok(any_node(Axis::Parent)),
            None if self.take(".") => return Ok(any_node(Axis::Itself)),
            None if self.take("@") => Axis::Attribute,
            None | Some("child") => Axis::Child,
            Some("ancestor") => Axis::Ancestor { or_self: false },
            Some("ancestor-or-self") => Axis::Ancestor { or_self: true },
            Some("attribute") => Axis::Attribute,
            Some("descendant") => Axis::Descendant { or_self: false },
            Some("descendant-or-self") => Axis::Descendant { or_self: true },
            Some("following") => Axis::Following,
            Some("following-sibling") => Axis::FollowingSibling,
            Some("parent") => Axis::Parent,
            Some("preceding") => Axis::Preceding,
            Some("preceding-sibling") => Axis::PrecedingSibling,
            Some("self") => Axis::Itself,
            Some(other) => return Err(SqlError::unsupported(format!("the XPath axis {other}"))),
        };
        Ok(Step { axis, test: self.node_test(axis)?, predicates: self.predicates()? })
    }

    fn node_test(&mut self, axis: Axis) -> Result<NodeTest<'a>> {
        if let Some(mut test) = self.name_before("(", |name| node_type(name).is_some()).and_then(node_type) {
            if test.kind == Some(NodeKind::Instruction) {
                test.local = self.literal();
            }
            return self.expect(")").map(|()| test);
        }

        let prefix = self.name_before(":", |_| true);
        let local = if self.take("*") { None } else { Some(self.name().ok_or_else(|| invalid("A step is missing."))?) };
        let namespace = match prefix {
            None => local.and(Some("")),
            Some("xml") => Some("http://www.w3.org/XML/1998/namespace"),
            Some(prefix) => {
                let pair = checkpoint::each(self.namespaces.iter().rev()).find(|pair| pair[0] == prefix);
                Some(pair.ok_or_else(|| invalid(format!("The prefix {prefix} has no namespace.")))?[1])
            }
        };
        let kind = if axis == Axis::Attribute { NodeKind::Attribute } else { NodeKind::Element };
        Ok(NodeTest { kind: Some(kind), namespace, local })
    }

    fn predicates(&mut self) -> Result<Vec<Expr<'a>>> {
        let mut all = Vec::new();
        while self.take("[") {
            all.push(self.nested(0)?);
            self.expect("]")?;
        }
        Ok(all)
    }

    fn literal(&mut self) -> Option<&'a str> {
        let quote = self.rest.chars().next().filter(|c| matches!(c, '"' | '\''))?;
        let (text, _) = self.rest[1..].split_once(quote)?;
        self.advance(text.len() + 2);
        Some(text)
    }

    /// Consumes a name and the symbol after it, or nothing.
    fn name_before(&mut self, symbol: &str, is_wanted: fn(&str) -> bool) -> Option<&'a str> {
        let mut ahead = *self;
        let name = ahead.name().filter(|name| is_wanted(name) && ahead.take(symbol))?;
        *self = ahead;
        Some(name)
    }

    fn name(&mut self) -> Option<&'a str> {
        let is_name = self.rest.starts_with(|c: char| unicode::is_letter(c) || c == '_');
        is_name.then(|| {
            self.take_while(|c| unicode::is_letter_or_number(c) || !c.is_ascii() || matches!(c, '_' | '-' | '.'))
        })
    }

    fn expect(&mut self, symbol: &str) -> Result<()> {
        if self.take(symbol) { Ok(()) } else { Err(invalid(format!("Expected \"{symbol}\"."))) }
    }

    fn take(&mut self, symbol: &str) -> bool {
        self.rest.starts_with(symbol).then(|| self.advance(symbol.len())).is_some()
    }

    fn take_while(&mut self, belongs: fn(char) -> bool) -> &'a str {
        self.advance(self.rest.find(|c| !belongs(c)).unwrap_or(self.rest.len()))
    }

    fn advance(&mut self, bytes: usize) -> &'a str {
        checkpoint::allocate(size_of::<Step<'_>>());
        let (token, rest) = self.rest.split_at(bytes);
        self.rest = rest.trim_ascii_start();
        token
    }
}

fn any_node<'a>(axis: Axis) -> Step<'a> {
    Step { axis, test: NodeTest::default(), predicates: Vec::new() }
}

fn node_type(name: &str) -> Option<NodeTest<'_>> {
    let kind = match name {
        "node" => None,
        "text" => Some(NodeKind::Text),
        "comment" => Some(NodeKind::Comment),
        "processing-instruction" => Some(NodeKind::Instruction),
        _ => return None,
    };
    Some(NodeTest { kind, ..NodeTest::default() })
}
