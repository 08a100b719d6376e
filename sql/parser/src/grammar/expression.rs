//! Expressions: operands joined by operators, with PostgreSQL's precedences.
//!
//! Each operand is moved into the node above it, never copied, so time is linear in the text. Long chains of AND and OR become trees of
//! few levels, with their terms in the same order.
//!
//! Sources: PostgreSQL 15 manual, "Operator Precedence".

use sqlparser::ast::{BinaryOperator, CastKind, DataType, Expr, UnaryOperator, Value};

use super::call::{call_of, catalog_call};
use super::{Grammar, Result};
use crate::annotations::BETWEEN_SYMMETRIC;
use crate::lexer::{END, is_operator};

/// Chains of AND or OR with no more terms than this have one level a term.
const CHAIN_MAX: usize = 32;

/// How tightly an operator binds, the loosest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Precedence {
    Lowest,
    Or,
    And,
    Not,
    /// IS, ISNULL, NOTNULL. Does not associate.
    Is,
    /// Does not associate.
    Comparison,
    /// BETWEEN, IN, LIKE, ILIKE, SIMILAR TO. Does not associate.
    Pattern,
    /// All that are not named.
    Other,
    Sum,
    Product,
    Power,
    AtTimeZone,
    Collate,
    Sign,
    Cast,
}

/// Where an expression stands.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Anywhere,
    /// Before AND, IN or NOT NULL, which belong to something else: of the operators that are words, only IS DISTINCT FROM is read.
    Restricted,
    /// In a select list, where a last word is the column's name, though it be an operator's.
    SelectList,
}

impl Grammar<'_, '_> {
    /// Any expression.
    pub(super) fn expression(&mut self) -> Result<Expr> {
        self.above(Precedence::Lowest, Place::Anywhere)
    }

    /// A column's default, the lower end of BETWEEN, an argument of POSITION.
    pub(super) fn restricted_expression(&mut self) -> Result<Expr> {
        self.above(Precedence::Lowest, Place::Restricted)
    }

    /// That of an item of a select list.
    pub(super) fn selected_expression(&mut self) -> Result<Expr> {
        self.above(Precedence::Lowest, Place::SelectList)
    }

    /// An expression as far as its operators bind more tightly than `floor`.
    fn above(&mut self, floor: Precedence, place: Place) -> Result<Expr> {
        let inner = if place == Place::SelectList { Place::Anywhere } else { place };
        self.nested(|grammar| {
            let mut left = grammar.prefixed(inner)?;
            while let Some(precedence) = grammar.next_precedence(place).filter(|precedence| *precedence > floor) {
                grammar.deepen(1)?;
                left = grammar.infix(Box::new(left), precedence, inner)?;
            }
            Ok(left)
        })
    }

    /// That of the next token, if it goes on with an expression.
    fn next_precedence(&self, place: Place) -> Option<Precedence> {
        let of_word = match (self.peek(), self.peek_nth(1)) {
            ("::", _) => return Some(Precedence::Cast),
            ("^", _) => return Some(Precedence::Power),
            ("*" | "/" | "%", _) => return Some(Precedence::Product),
            ("+" | "-", _) => return Some(Precedence::Sum),
            ("=" | "<>" | "<" | ">" | "<=" | ">=", _) => return Some(Precedence::Comparison),
            ("operator", "(") => return Some(Precedence::Other),
            (symbol, _) if is_operator(symbol) => return Some(Precedence::Other),
            ("is", _) if place == Place::Restricted => return Some(Precedence::Is),
            _ if place == Place::Restricted => return None,
            ("isnull" | "notnull", _) => Precedence::Is,
            (_, "," | ")" | ";" | "from" | END) if place == Place::SelectList => return None,
            ("or", _) => Precedence::Or,
            ("and", _) => Precedence::And,
            ("is", _) => Precedence::Is,
            ("between" | "in" | "like" | "ilike", _)
            | ("similar", "to")
            | ("not", "between" | "in" | "like" | "ilike" | "similar") => Precedence::Pattern,
            ("at", "time" | "local") => Precedence::AtTimeZone,
            ("collate", _) => Precedence::Collate,
            _ => return None,
        };
        Some(of_word)
    }

    /// An operand, with the operators before it.
    fn prefixed(&mut self, place: Place) -> Result<Expr> {
        let (parts, precedence) = match self.next_precedence(Place::Restricted) {
            Some(Precedence::Sum) => (vec![self.advance().to_owned()], Precedence::Sign),
            Some(Precedence::Other) => (self.operator_name()?, Precedence::Other),
            _ if place != Place::Restricted && self.take("not") => {
                let expr = Box::new(self.above(Precedence::Not, place)?);
                return Ok(Expr::UnaryOp { op: UnaryOperator::Not, expr });
            }
            _ => return self.operand(),
        };
        let is_prefixed = is_operator(self.peek());
        let expr = Box::new(self.above(precedence, place)?);
        let known = parts.last().filter(|_| {
            parts.len() == 1 || parts[parts.len() - 2].trim_matches('"').eq_ignore_ascii_case("pg_catalog")
        });
        let Some(op) = known.and_then(|symbol| prefix_operator(symbol)) else {
            return Ok(prefix_operation(parts, expr));
        };
        // A tree is printed without a space behind these operators: `- -1` would become a comment.
        Ok(Expr::UnaryOp { op, expr: if is_prefixed { Box::new(Expr::Nested(expr)) } else { expr } })
    }

    /// A symbol, or `OPERATOR([schema.]symbol)`.
    pub(super) fn operator_name(&mut self) -> Result<Vec<String>> {
        let (is_qualified, mut parts) = (self.take("operator ("), Vec::new());
        while is_qualified && self.at_name() {
            parts.push(self.name()?.to_string());
            self.expect(".")?;
        }
        if !is_operator(self.peek()) {
            return self.unexpected();
        }
        parts.push(self.advance().to_owned());
        if is_qualified {
            self.expect(")")?;
        }
        Ok(parts)
    }

    /// The operator that comes next, and what belongs to it.
    fn infix(&mut self, left: Box<Expr>, precedence: Precedence, place: Place) -> Result<Expr> {
        match precedence {
            Precedence::Or => self.chain(*left, "or", BinaryOperator::Or, precedence),
            Precedence::And => self.chain(*left, "and", BinaryOperator::And, precedence),
            Precedence::Is => self.test(left, place),
            Precedence::Pattern => self.pattern(left),
            Precedence::AtTimeZone if self.peek_nth(1) == "local" => {
                self.expect("at local")?;
                Ok(catalog_call("timezone", vec![*left]))
            }
            Precedence::AtTimeZone => {
                self.expect("at time zone")?;
                Ok(Expr::AtTimeZone { timestamp: left, time_zone: self.right_operand(precedence, place)? })
            }
            Precedence::Collate => {
                self.advance();
                Ok(Expr::Collate { expr: left, collation: self.qualified_name()? })
            }
            Precedence::Cast => {
                self.advance();
                Ok(cast(CastKind::DoubleColon, left, self.data_type()?))
            }
            _ => {
                let op = match self.peek() {
                    "operator" => BinaryOperator::PGCustomBinaryOperator(self.operator_name()?),
                    _ => binary_operator(self.advance()),
                };
                if place != Place::Restricted && self.at_quantifier() {
                    return self.quantified(left, op);
                }
                Ok(Expr::BinaryOp { left, op, right: self.right_operand(precedence, place)? })
            }
        }
    }

    fn right_operand(&mut self, precedence: Precedence, place: Place) -> Result<Box<Expr>> {
        let right = self.above(precedence, place)?;
        let associates = !matches!(precedence, Precedence::Is | Precedence::Comparison | Precedence::Pattern);
        if associates || self.next_precedence(place) != Some(precedence) {
            Ok(Box::new(right))
        } else {
            self.unexpected()
        }
    }

    /// All terms that this word joins.
    fn chain(&mut self, first: Expr, word: &str, op: BinaryOperator, precedence: Precedence) -> Result<Expr> {
        let mut terms = Vec::new();
        while self.take(word) {
            terms.push(self.above(precedence, Place::Anywhere)?);
        }
        let join = |left, right| Expr::BinaryOp { left: Box::new(left), op: op.clone(), right: Box::new(right) };
        while terms.len() >= CHAIN_MAX {
            self.deepen(1)?;
            let mut rest = std::mem::take(&mut terms).into_iter();
            while let Some(left) = rest.next() {
                terms.push(rest.next().into_iter().fold(left, join));
            }
        }
        self.deepen(terms.len() - 1)?;
        Ok(terms.into_iter().fold(first, join))
    }

    fn at_quantifier(&self) -> bool {
        matches!(self.peek(), "any" | "some" | "all")
    }

    /// `{ANY | SOME | ALL} (query | array)`, behind an operator.
    fn quantified(&mut self, left: Box<Expr>, compare_op: BinaryOperator) -> Result<Expr> {
        let quantifier = self.advance();
        let right = Box::new(self.parenthesized(Self::query_or_expression)?);
        Ok(match quantifier {
            "all" => Expr::AllOp { left, compare_op, right },
            _ => Expr::AnyOp { left, compare_op, right, is_some: quantifier == "some" },
        })
    }

    /// `IS [NOT] …`, ISNULL, NOTNULL.
    fn test(&mut self, left: Box<Expr>, place: Place) -> Result<Expr> {
        match self.advance() {
            "isnull" => return Ok(Expr::IsNull(left)),
            "notnull" => return Ok(Expr::IsNotNull(left)),
            _ => {}
        }
        let negated = self.take("not");
        let test = match (self.peek(), negated) {
            ("distinct", _) => {
                self.expect("distinct from")?;
                let right = self.right_operand(Precedence::Is, place)?;
                return Ok(if negated {
                    Expr::IsNotDistinctFrom(left, right)
                } else {
                    Expr::IsDistinctFrom(left, right)
                });
            }
            (word, _) if place == Place::Restricted && word != "document" => return self.unexpected(),
            ("document" | "json" | "normalized" | "nfc" | "nfd" | "nfkc" | "nfkd", _) => {
                let test = if self.take("document") {
                    super::call::catalog_call("xml_is_document", vec![*left])
                } else if self.at("json") {
                    self.json_test(*left)?
                } else {
                    let form = (!self.at("normalized")).then(|| self.normal_form()).transpose()?;
                    self.expect("normalized")?;
                    super::call::call_of("is_normalized".into(), [*left].into_iter().chain(form).collect())
                };
                return Ok(if negated {
                    Expr::Nested(Box::new(Expr::UnaryOp { op: UnaryOperator::Not, expr: Box::new(test) }))
                } else {
                    test
                });
            }
            ("null", false) => Expr::IsNull,
            ("null", true) => Expr::IsNotNull,
            ("true", false) => Expr::IsTrue,
            ("true", true) => Expr::IsNotTrue,
            ("false", false) => Expr::IsFalse,
            ("false", true) => Expr::IsNotFalse,
            ("unknown", false) => Expr::IsUnknown,
            ("unknown", true) => Expr::IsNotUnknown,
            _ => return self.unexpected(),
        };
        self.advance();
        Ok(test(left))
    }

    /// `[NOT] {BETWEEN | IN | LIKE | ILIKE | SIMILAR TO} …`.
    fn pattern(&mut self, expr: Box<Expr>) -> Result<Expr> {
        let negated = self.take("not");
        match self.advance() {
            "between" => self.between(expr, negated),
            "in" => self.parenthesized(|grammar| {
                let mut list = vec![grammar.query_or_expression()?];
                list.extend(grammar.behind(",", |grammar| grammar.list(Self::expression))?.into_iter().flatten());
                Ok(match list.pop_if(|last| matches!(last, Expr::Subquery(_))) {
                    Some(Expr::Subquery(subquery)) if list.is_empty() => Expr::InSubquery { expr, subquery, negated },
                    last => {
                        list.extend(last);
                        Expr::InList { expr, list, negated }
                    }
                })
            }),
            "similar" => self.expect("to").and_then(|()| self.like(expr, "~", negated)),
            word => self.like(expr, if word == "like" { "~~" } else { "~~*" }, negated),
        }
    }

    fn between(&mut self, expr: Box<Expr>, negated: bool) -> Result<Expr> {
        let is_symmetric = self.choose([("symmetric", true), ("asymmetric", false)]).unwrap_or(false);
        let low = Box::new(self.restricted_expression()?);
        self.expect("and")?;
        let high = self.right_operand(Precedence::Pattern, Place::Anywhere)?;
        if !is_symmetric {
            return Ok(Expr::Between { expr, negated, low, high });
        }
        self.deepen(3)?;
        let right = Box::new(Expr::BinaryOp { left: low, op: BinaryOperator::And, right: high });
        let test = Expr::BinaryOp { left: expr, op: BinaryOperator::Custom(BETWEEN_SYMMETRIC.to_owned()), right };
        let not = |test| Expr::Nested(Box::new(Expr::UnaryOp { op: UnaryOperator::Not, expr: Box::new(test) }));
        Ok(if negated { not(test) } else { test })
    }

    /// What follows LIKE (`~~`), ILIKE (`~~*`) or SIMILAR TO (`~`).
    fn like(&mut self, expr: Box<Expr>, symbol: &str, negated: bool) -> Result<Expr> {
        let op = || BinaryOperator::Custom(format!("{}{symbol}", if negated { "!" } else { "" }));
        if symbol != "~" && self.at_quantifier() {
            return self.quantified(expr, op());
        }
        let pattern = self.right_operand(Precedence::Pattern, Place::Anywhere)?;
        let escape = self.behind("escape", |grammar| grammar.right_operand(Precedence::Pattern, Place::Anywhere))?;
        let escape_char = match escape.map(|escape| *escape) {
            None => None,
            Some(Expr::Value(value)) if value.value != Value::Null => Some(value),
            // sqlparser's nodes have room for a literal only. This is what PostgreSQL makes of all of them.
            Some(escape) => {
                self.deepen(1)?;
                let function = if symbol == "~" { "similar_to_escape" } else { "like_escape" };
                let right = Box::new(call_of(function.into(), vec![*pattern, escape]));
                return Ok(Expr::BinaryOp { left: expr, op: op(), right });
            }
        };
        Ok(match symbol {
            "~~" => Expr::Like { negated, any: false, expr, pattern, escape_char },
            "~~*" => Expr::ILike { negated, any: false, expr, pattern, escape_char },
            _ => Expr::SimilarTo { negated, expr, pattern, escape_char },
        })
    }
}

/// A cast, in either spelling.
pub fn cast(kind: CastKind, expr: Box<Expr>, data_type: DataType) -> Expr {
    Expr::Cast { kind, expr, data_type, array: false, format: None }
}

fn binary_operator(symbol: &str) -> BinaryOperator {
    match symbol {
        "+" => BinaryOperator::Plus,
        "-" => BinaryOperator::Minus,
        "*" => BinaryOperator::Multiply,
        "/" => BinaryOperator::Divide,
        "%" => BinaryOperator::Modulo,
        "^" => BinaryOperator::PGExp,
        "=" => BinaryOperator::Eq,
        "<>" => BinaryOperator::NotEq,
        "<" => BinaryOperator::Lt,
        ">" => BinaryOperator::Gt,
        "<=" => BinaryOperator::LtEq,
        ">=" => BinaryOperator::GtEq,
        "||" => BinaryOperator::StringConcat,
        other => BinaryOperator::Custom(other.to_owned()),
    }
}

/// The prefix operator with this symbol.
pub fn prefix_operator(symbol: &str) -> Option<UnaryOperator> {
    Some(match symbol {
        "+" => UnaryOperator::Plus,
        "-" => UnaryOperator::Minus,
        "~" => UnaryOperator::BitwiseNot,
        "@" => UnaryOperator::PGAbs,
        "#" => UnaryOperator::Hash,
        "@-@" => UnaryOperator::AtDashAt,
        "@@" => UnaryOperator::DoubleAt,
        "?-" => UnaryOperator::QuestionDash,
        "?|" => UnaryOperator::QuestionPipe,
        "!!" => UnaryOperator::PGPrefixFactorial,
        "|/" => UnaryOperator::PGSquareRoot,
        "||/" => UnaryOperator::PGCubeRoot,
        _ => return None,
    })
}

/// Applies a possibly qualified prefix operator that sqlparser has no node for: a binary one without a left operand.
pub fn prefix_operation(name: Vec<String>, right: Box<Expr>) -> Expr {
    Expr::BinaryOp {
        left: Box::new(Expr::Identifier("".into())),
        op: BinaryOperator::PGCustomBinaryOperator(name),
        right,
    }
}

/// Whether this is the left operand of a [`prefix_operation`]. The lexer accepts no empty identifier.
pub fn is_absent_operand(left: &Expr) -> bool {
    matches!(left, Expr::Identifier(name) if name.value.is_empty())
}
