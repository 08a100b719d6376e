//! The text of tsquery.

use std::fmt;
use std::str::FromStr;

use sql_error::SqlError;

use super::{Kind, Node, Operator, Term, TsQuery, deeper};
use crate::tsvector::text::{Input, is_blank, quoted, word};

/// The symbols that the operators begin with, by their [precedences](precedence); that of `!` is the next.
const SYMBOLS: [char; 3] = ['|', '&', '<'];
const WEIGHTS: [(char, u8); 4] = [('A', 8), ('B', 4), ('C', 2), ('D', 1)];

fn precedence(operator: Operator) -> usize {
    match operator {
        Operator::Or => 0,
        Operator::And => 1,
        Operator::Phrase(_) => 2,
    }
}

impl FromStr for TsQuery {
    type Err = SqlError;

    fn from_str(text: &str) -> Result<TsQuery, SqlError> {
        let mut parser = Parser { text, input: text.chars().peekable() };
        let root = parser.peek().map(|_| parser.expression(0, 0)).transpose()?;
        parser.peek().map_or(Ok(TsQuery(root)), |_| Err(parser.wrong()))
    }
}

struct Parser<'t> {
    text: &'t str,
    input: Input<'t>,
}

impl Parser<'_> {
    fn wrong(&self) -> SqlError {
        SqlError::syntax(format!("syntax error in tsquery: \"{}\"", self.text))
    }

    fn peek(&mut self) -> Option<char> {
        while self.input.next_if(|next| is_blank(*next)).is_some() {}
        self.input.peek().copied()
    }

    fn take(&mut self, wanted: char) -> bool {
        self.peek() == Some(wanted) && self.input.next().is_some()
    }

    /// Operands, and between them operators of this precedence or a higher one.
    fn expression(&mut self, least: usize, above: u16) -> Result<Node, SqlError> {
        let level = deeper(above)?;
        let mut node = if self.take('!') {
            self.expression(SYMBOLS.len(), level)?.negated()?
        } else if self.take('(') {
            Some(self.expression(0, level)?).filter(|_| self.take(')')).ok_or_else(|| self.wrong())?
        } else {
            self.term()?.into()
        };
        while self.peek().is_some_and(|next| SYMBOLS[least..].contains(&next)) {
            let operator = self.operator()?;
            node = node.joined(operator, self.expression(precedence(operator) + 1, level)?)?;
        }
        Ok(node)
    }

    fn operator(&mut self) -> Result<Operator, SqlError> {
        match self.input.next() {
            Some('|') => Ok(Operator::Or),
            Some('&') => Ok(Operator::And),
            _ => match &*self.input.by_ref().take_while(|next| *next != '>').collect::<String>() {
                "-" => Ok(Operator::Phrase(1)),
                digits => Operator::phrase(digits.parse::<u32>().map_err(|_| self.wrong())?.into()),
            },
        }
    }

    fn term(&mut self) -> Result<Term, SqlError> {
        let word = self.peek().filter(|first| *first != ':').and_then(|_| word(&mut self.input, "!&|()<"));
        let mut term =
            Term { word: word.filter(|word| !word.is_empty()).ok_or_else(|| self.wrong())?, ..Term::default() };
        if self.input.next_if_eq(&':').is_some() {
            while let Some(mark) = self.input.next_if(|next| matches!(next, '*' | 'A'..='D' | 'a'..='d')) {
                match WEIGHTS.iter().find(|(letter, _)| letter.eq_ignore_ascii_case(&mark)) {
                    Some((_, bit)) => term.weights |= bit,
                    None => term.is_prefix = true,
                }
            }
        }
        Ok(term)
    }
}

impl fmt::Display for TsQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|root| write(root, 0, f))
    }
}

/// In parentheses if its operator's precedence is below `least`.
fn write(node: &Node, least: usize, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match &node.kind {
        Kind::Term(term) => {
            let weights = WEIGHTS.iter().filter(|(_, bit)| term.weights & bit != 0).map(|(letter, _)| *letter);
            let marks: String = term.is_prefix.then_some('*').into_iter().chain(weights).collect();
            write!(f, "{}{}{marks}", quoted(&term.word), if marks.is_empty() { "" } else { ":" })
        }
        Kind::Not(inner) => f.write_str("!").and_then(|()| write(inner, SYMBOLS.len(), f)),
        Kind::Pair(operator, _) if precedence(*operator) < least => {
            f.write_str("( ")?;
            write(node, 0, f)?;
            f.write_str(" )")
        }
        Kind::Pair(operator, both) => {
            let own = precedence(*operator);
            write(&both[0], own, f)?;
            match operator {
                Operator::Phrase(1) => f.write_str(" <-> ")?,
                Operator::Phrase(distance) => write!(f, " <{distance}> ")?,
                _ => write!(f, " {} ", SYMBOLS[own])?,
            }
            write(&both[1], own + usize::from(matches!(operator, Operator::Phrase(_))), f)
        }
    }
}
