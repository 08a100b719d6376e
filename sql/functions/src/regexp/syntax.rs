//! PostgreSQL's advanced regular expressions, read into a tree.
//!
//! Source: PostgreSQL 15 manual, 9.7.3.1 to 9.7.3.4.

use std::rc::Rc;

use regex_syntax::hir::ClassUnicode;
use sql_error::{SqlError, checkpoint, code};
use sql_types::unicode;

use super::class;
use crate::letters::Letters;

/// How deeply parentheses may nest, since the tree is walked on the stack.
const NESTING_MAX: usize = 100;
/// The greatest bound of a quantifier.
const COUNT_MAX: u32 = 255;
/// The longest pattern; each of its characters takes some hundred bytes.
const PATTERN_BYTES_MAX: usize = 100_000;
/// The ranges of characters that the sets made for one pattern may have together: a set of letters has some hundreds.
const RANGES_MAX: usize = 500_000;

/// A regular expression or a part of one.
pub enum Node {
    Class(Rc<ClassUnicode>),
    Constraint(Constraint),
    Look {
        is_ahead: bool,
        is_negated: bool,
        inner: Box<Node>,
    },
    /// Capturing parentheses, numbered from 1.
    Group(usize, Rc<Node>),
    BackReference(usize),
    /// `is_greedy` is none for `{m}`, which has no preference of its own.
    Repeat {
        inner: Box<Node>,
        min: u32,
        max: Option<u32>,
        is_greedy: Option<bool>,
    },
    Sequence(Vec<Node>),
    Alternatives(Vec<Node>),
}

/// What holds between two characters.
#[derive(Clone, Copy)]
pub enum Constraint {
    TextStart,
    TextEnd,
    LineStart,
    LineEnd,
    WordStart,
    WordEnd,
    WordEdge,
    NoWordEdge,
}

/// What flags and embedded options say.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Options {
    pub ignores_case: bool,
    pub letters: Letters,
    /// `.` and `[^…]` do not match a newline.
    stops_at_newline: bool,
    /// `^` and `$` match at newlines.
    anchors_at_newline: bool,
    /// Blanks and comments are passed over.
    is_expanded: bool,
    is_literal: bool,
}

impl Options {
    /// Applies an option's letter; false if there is no such option.
    ///
    /// # Errors
    /// 0A000 for the older dialects.
    pub fn set(&mut self, letter: char) -> Result<bool, SqlError> {
        match letter {
            'i' | 'c' => self.ignores_case = letter == 'i',
            'x' | 't' => self.is_expanded = letter == 'x',
            'q' => self.is_literal = true,
            'n' | 'm' | 'p' | 'w' | 's' => {
                (self.stops_at_newline, self.anchors_at_newline) = ("nmp".contains(letter), "nmw".contains(letter));
            }
            'b' | 'e' => return Err(SqlError::unsupported(format!("the regular expression option \"{letter}\""))),
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// A pattern as it was read.
pub struct Tree {
    pub root: Node,
    /// What the groups hold, by their number less one; none for those under `{0}`.
    pub groups: Vec<Option<Rc<Node>>>,
    pub options: Options,
}

pub fn invalid(reason: &str) -> SqlError {
    SqlError::new(code::INVALID_REGULAR_EXPRESSION, format!("invalid regular expression: {reason}"))
}

pub fn too_complex() -> SqlError {
    invalid("regular expression is too complex")
}

fn bad_escape() -> SqlError {
    invalid("invalid escape \\ sequence")
}

/// # Errors
/// 2201B for what is no regular expression, 0A000 for the few things that are not here.
pub fn parse(pattern: &str, options: Options) -> Result<Tree, SqlError> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(too_complex());
    }
    let mut parser = Parser { rest: pattern, options, groups: Vec::new(), depth: 0, ranges: 0, is_in_look: false };
    parser.prefixes()?;
    let root = match parser.options.is_literal {
        true => Node::Sequence(parser.rest.chars().map(|c| parser.literal(c)).collect()),
        false => parser.alternatives()?,
    };
    if !parser.options.is_literal && !parser.rest.is_empty() {
        return Err(invalid("parentheses () not balanced"));
    }
    Ok(Tree { root, groups: parser.groups, options: parser.options })
}

/// What a backslash and the characters behind it stand for.
enum Escape {
    Character(u32),
    Class(Rc<ClassUnicode>),
    Other(Node),
}

struct Parser<'a> {
    rest: &'a str,
    options: Options,
    groups: Vec<Option<Rc<Node>>>,
    depth: usize,
    ranges: usize,
    /// Within a look-ahead or look-behind, parentheses do not capture.
    is_in_look: bool,
}

impl Parser<'_> {
    fn next(&mut self) -> Option<char> {
        let next = self.rest.chars().next()?;
        self.rest = &self.rest[next.len_utf8()..];
        Some(next)
    }

    fn eat(&mut self, text: &str) -> bool {
        self.rest.strip_prefix(text).map(|rest| self.rest = rest).is_some()
    }

    /// The value of at most so many digits, and how many there were.
    fn digits(&mut self, radix: u32, most: usize) -> (u32, usize) {
        let digits = self.rest.chars().take(most).map_while(|c| c.to_digit(radix));
        let (value, count) = digits
            .fold((0_u32, 0), |(value, count), digit| (value.saturating_mul(radix).saturating_add(digit), count + 1));
        self.rest = &self.rest[count..];
        (value, count)
    }

    fn prefixes(&mut self) -> Result<(), SqlError> {
        self.options.is_literal = self.options.is_literal || self.eat("***=");
        if self.options.is_literal {
            return Ok(());
        }
        self.eat("***:");
        if self.rest.strip_prefix("(?").is_some_and(|rest| rest.starts_with(unicode::is_letter)) {
            self.eat("(?");
            while !self.eat(")") {
                if !self.next().map_or(Ok(false), |letter| self.options.set(letter))? {
                    return Err(invalid("invalid embedded option"));
                }
            }
        }
        Ok(())
    }

    /// Passes over comments and, in the expanded syntax, blanks.
    fn skip(&mut self) {
        loop {
            if self.options.is_expanded {
                self.rest = self.rest.trim_start();
            }
            let end = match () {
                () if self.eat("(?#") => ')',
                () if self.options.is_expanded && self.eat("#") => '\n',
                () => return,
            };
            self.rest = self.rest.split_once(end).map_or("", |(_, rest)| rest);
        }
    }

    fn alternatives(&mut self) -> Result<Node, SqlError> {
        let mut branches = vec![self.sequence()?];
        while self.eat("|") {
            branches.push(self.sequence()?);
        }
        Ok(if branches.len() == 1 { branches.remove(0) } else { Node::Alternatives(branches) })
    }

    fn sequence(&mut self) -> Result<Node, SqlError> {
        let mut items = Vec::new();
        loop {
            self.skip();
            if self.rest.is_empty() || self.rest.starts_with(['|', ')']) {
                return Ok(Node::Sequence(items));
            }
            if self.quantifier()?.is_some() {
                return Err(invalid("quantifier operand invalid"));
            }
            let atom = self.atom()?;
            if let Node::Class(class) = &atom
                && Rc::strong_count(class) == 1
            {
                self.ranges += class.ranges().len();
            }
            if self.ranges > RANGES_MAX {
                return Err(too_complex());
            }
            self.skip();
            match if matches!(atom, Node::Constraint(_) | Node::Look { .. }) { None } else { self.quantifier()? } {
                None => items.push(atom),
                Some((0, Some(0), _)) => {
                    if let Node::Group(number, _) = atom {
                        self.groups[number - 1] = None;
                    }
                }
                Some((min, max, is_greedy)) => items.push(Node::Repeat { inner: Box::new(atom), min, max, is_greedy }),
            }
        }
    }

    fn quantifier(&mut self) -> Result<Option<Quantifier>, SqlError> {
        let before = self.rest;
        let (min, max, has_preference) = match self.next() {
            Some('*') => (0, None, true),
            Some('+') => (1, None, true),
            Some('?') => (0, Some(1), true),
            Some('{') if let Some(min) = self.bound() => {
                let has_comma = self.eat(",");
                let max = if has_comma { self.bound() } else { Some(min) };
                if self.rest.is_empty() {
                    return Err(invalid("braces {} not balanced"));
                }
                if !self.eat("}") || !(min..=COUNT_MAX).contains(&max.unwrap_or(min)) {
                    return Err(invalid("invalid repetition count(s)"));
                }
                (min, max, has_comma)
            }
            _ => {
                self.rest = before;
                return Ok(None);
            }
        };
        let is_greedy = !self.eat("?");
        Ok(Some((min, max, has_preference.then_some(is_greedy))))
    }

    fn bound(&mut self) -> Option<u32> {
        let blank = |c: char| self.options.is_expanded && c.is_whitespace();
        let (rest, is_expanded) = (self.rest.trim_start_matches(blank), self.options.is_expanded);
        self.rest = rest;
        let (value, count) = self.digits(10, usize::MAX);
        self.rest = self.rest.trim_start_matches(|c: char| is_expanded && c.is_whitespace());
        (count > 0).then_some(value)
    }

    fn atom(&mut self) -> Result<Node, SqlError> {
        checkpoint::step();
        let by_lines = self.options.anchors_at_newline;
        Ok(match self.next() {
            Some('^') => Node::Constraint(if by_lines { Constraint::LineStart } else { Constraint::TextStart }),
            Some('$') => Node::Constraint(if by_lines { Constraint::LineEnd } else { Constraint::TextEnd }),
            Some('.') => self.all_but(ClassUnicode::empty()),
            Some('(') => self.parenthesized()?,
            Some('[') if self.eat("[:<:]]") => Node::Constraint(Constraint::WordStart),
            Some('[') if self.eat("[:>:]]") => Node::Constraint(Constraint::WordEnd),
            Some('[') => self.bracketed()?,
            Some('\\') => match self.escape()? {
                Escape::Character(code) => {
                    Node::Class(Rc::new(class::range(code, code, self.options.ignores_case, self.options.letters)))
                }
                Escape::Class(class) => Node::Class(class),
                Escape::Other(node) => node,
            },
            other => self.literal(other.unwrap_or_default()),
        })
    }

    fn literal(&self, c: char) -> Node {
        Node::Class(Rc::new(class::range(c.into(), c.into(), self.options.ignores_case, self.options.letters)))
    }

    fn all_but(&self, mut class: ClassUnicode) -> Node {
        if self.options.stops_at_newline {
            class.union(&class::range('\n'.into(), '\n'.into(), false, self.options.letters));
        }
        class.negate();
        Node::Class(Rc::new(class))
    }

    /// What follows an opening parenthesis.
    fn parenthesized(&mut self) -> Result<Node, SqlError> {
        if self.depth == NESTING_MAX {
            return Err(too_complex());
        }
        let look = ["?=", "?!", "?<=", "?<!"].into_iter().find(|opening| self.eat(opening));
        let captures = look.is_none() && !self.eat("?:") && !self.is_in_look;
        self.groups.extend(captures.then_some(None));
        let (number, was_in_look) = (self.groups.len(), self.is_in_look);
        (self.depth, self.is_in_look) = (self.depth + 1, was_in_look || look.is_some());
        let inner = self.alternatives()?;
        (self.depth, self.is_in_look) = (self.depth - 1, was_in_look);
        if !self.eat(")") {
            return Err(invalid("parentheses () not balanced"));
        }
        Ok(match look {
            Some(look) => {
                Node::Look { is_ahead: !look.contains('<'), is_negated: look.ends_with('!'), inner: Box::new(inner) }
            }
            None if captures => Node::Group(number, self.groups[number - 1].insert(Rc::new(inner)).clone()),
            None => inner,
        })
    }

    /// What follows a backslash.
    fn escape(&mut self) -> Result<Escape, SqlError> {
        let before = self.rest;
        let constraint = |constraint| Escape::Other(Node::Constraint(constraint));
        let letter = self.next().ok_or_else(bad_escape)?;
        Ok(match letter {
            'd' | 's' | 'w' | 'D' | 'S' | 'W' => Escape::Class(class::shorthand(letter, self.options.letters)),
            'A' => constraint(Constraint::TextStart),
            'Z' => constraint(Constraint::TextEnd),
            'm' => constraint(Constraint::WordStart),
            'M' => constraint(Constraint::WordEnd),
            'y' => constraint(Constraint::WordEdge),
            'Y' => constraint(Constraint::NoWordEdge),
            'c' => Escape::Character(u32::from(self.next().ok_or_else(bad_escape)?) & 0x1f),
            'u' | 'U' | 'x' => {
                let (least, most) = if letter == 'x' {
                    (1, 255)
                } else if letter == 'u' {
                    (4, 4)
                } else {
                    (8, 8)
                };
                match self.digits(16, most) {
                    (code @ ..0x7fff_ffff, count) if count >= least => Escape::Character(code),
                    _ => return Err(bad_escape()),
                }
            }
            '0'..='9' => {
                self.rest = before;
                self.numbered()?
            }
            _ if let Some(place) = "abBefnrtv".find(letter) => {
                Escape::Character(b"\x07\x08\\\x1b\x0c\n\r\t\x0b"[place].into())
            }
            _ if letter.is_ascii_alphabetic() => return Err(bad_escape()),
            _ => Escape::Character(letter.into()),
        })
    }

    /// Digits behind a backslash: a back reference if there is just one or there are so many groups, else a character in octal.
    fn numbered(&mut self) -> Result<Escape, SqlError> {
        let before = self.rest;
        let (number, count) = self.digits(10, 255);
        if !before.starts_with('0') && (count == 1 || number as usize <= self.groups.len()) {
            return match self.groups.get(number as usize - 1) {
                Some(Some(_)) if !self.is_in_look => Ok(Escape::Other(Node::BackReference(number as usize))),
                _ => Err(invalid("invalid backreference number")),
            };
        }
        self.rest = before;
        match self.digits(8, if before.starts_with(['0', '1', '2', '3']) { 3 } else { 2 }) {
            (_, 0) => Err(bad_escape()),
            (code, _) => Ok(Escape::Character(code)),
        }
    }

    /// What follows an opening bracket.
    fn bracketed(&mut self) -> Result<Node, SqlError> {
        let (is_negated, mut all, mut is_first) = (self.eat("^"), ClassUnicode::empty(), true);
        let bad_range = || invalid("invalid character range");
        while is_first || !self.eat("]") {
            let is_dash = |rest: &str| rest.starts_with('-') && !rest.starts_with("-]");
            if !is_first && is_dash(self.rest) {
                return Err(bad_range());
            }
            is_first = false;
            // Folding the case of a wide range takes long.
            sql_context::interrupt::check()?;
            match self.member()? {
                Escape::Character(low) if is_dash(self.rest) && self.eat("-") => match self.member()? {
                    Escape::Character(high) if low <= high => {
                        all.union(&class::range(low, high, self.options.ignores_case, self.options.letters))
                    }
                    _ => return Err(bad_range()),
                },
                Escape::Character(code) => {
                    all.union(&class::range(code, code, self.options.ignores_case, self.options.letters))
                }
                Escape::Class(class) => all.union(&class),
                Escape::Other(_) => return Err(bad_escape()),
            }
        }
        Ok(if is_negated { self.all_but(all) } else { Node::Class(Rc::new(all)) })
    }

    /// One character or class within brackets.
    fn member(&mut self) -> Result<Escape, SqlError> {
        let unbalanced = || invalid("brackets [] not balanced");
        for (opening, closing) in [("[:", ":]"), ("[.", ".]"), ("[=", "=]")] {
            if !self.eat(opening) {
                continue;
            }
            let (name, rest) = self.rest.split_once(closing).ok_or_else(unbalanced)?;
            self.rest = rest;
            return match name.parse::<char>() {
                _ if opening == "[:" => class::named(name, self.options.ignores_case, self.options.letters)
                    .map(Escape::Class)
                    .ok_or_else(|| invalid("invalid character class")),
                Ok(only) => Ok(Escape::Character(only.into())),
                Err(_) if name.is_empty() => Err(invalid("invalid collating element")),
                Err(_) => {
                    Err(SqlError::unsupported(format!("the collating element \"{name}\" in a regular expression")))
                }
            };
        }
        match self.next().ok_or_else(unbalanced)? {
            '\\' => self.escape(),
            other => Ok(Escape::Character(other.into())),
        }
    }
}

/// The least and the greatest count, and whether it is greedy.
type Quantifier = (u32, Option<u32>, Option<bool>);
