//! The patterns of numbers, and the shape that a template gives a number.

use sql_error::{SqlError, checkpoint, code};

use super::{take_literal, take_word};

/// The patterns, longer ones before their beginnings. `B`, `C` and `SP` stand for nothing, as in PostgreSQL.
const PATTERNS: [&str; 20] =
    [",", ".", "0", "9", "B", "C", "D", "EEEE", "FM", "G", "L", "MI", "PL", "PR", "RN", "SG", "SP", "S", "TH", "V"];

/// A part of a template.
pub enum Item<'a> {
    /// In upper case, and as it is written.
    Pattern(&'static str, &'a str),
    Literal(char),
}

/// What a template says of a number as a whole.
#[derive(Default)]
pub struct Shape<'a> {
    pub items: Vec<Item<'a>>,
    /// The places for digits before the point, after it, and after `V`.
    pub whole: usize,
    pub fraction: usize,
    pub shifted: usize,
    /// The place of the first `0` before the point, from which on zeros pad the number.
    pub first_zero: Option<usize>,
    /// The places up to the last `0`.
    pub zeros_end: usize,
    pub has_point: bool,
    pub has_shift: bool,
    /// `FM`.
    pub is_compact: bool,
    /// `S`: how many places come before it, if the point does not.
    pub anchored_sign: Option<Option<usize>>,
    /// `MI` or `SG`, `PL` or `SG`, and `PR`.
    pub has_minus: bool,
    pub has_plus: bool,
    pub has_brackets: bool,
    pub is_roman: bool,
    pub is_scientific: bool,
    has_blank: bool,
}

impl<'a> Shape<'a> {
    /// # Errors
    /// 42601 for patterns that do not go together.
    pub fn parse(mut template: &'a str) -> Result<Shape<'a>, SqlError> {
        let mut shape = Shape::default();
        while !template.is_empty() {
            checkpoint::step();
            match PATTERNS.into_iter().find_map(|pattern| Some((pattern, take_word(&mut template, pattern)?))) {
                Some((pattern, written)) => {
                    if let Some(message) = shape.conflict(pattern) {
                        return Err(SqlError::new(code::SYNTAX_ERROR, message));
                    }
                    shape.add(pattern);
                    shape.items.push(Item::Pattern(pattern, written));
                }
                None => shape.items.extend(take_literal(&mut template).0.chars().map(Item::Literal)),
            }
        }
        Ok(shape)
    }

    /// Why a pattern cannot follow those before it.
    fn conflict(&self, pattern: &str) -> Option<String> {
        let (is_anchored, is_placed) = (self.anchored_sign.is_some(), self.has_minus || self.has_plus);
        let is_plain = !(is_anchored || is_placed || self.has_brackets || self.is_compact)
            && !(self.is_roman || self.has_shift || self.has_blank);
        Some(match pattern {
            "EEEE" if self.is_scientific => "cannot use \"EEEE\" twice".into(),
            _ if self.is_scientific => "\"EEEE\" must be the last pattern used".into(),
            "EEEE" if !is_plain => "\"EEEE\" is incompatible with other formats".into(),
            "9" | "0" if self.has_brackets => format!("\"{pattern}\" must be ahead of \"PR\""),
            "." | "D" if self.has_point => "multiple decimal points".into(),
            "." | "D" if self.has_shift => "cannot use \"V\" and decimal point together".into(),
            "V" if self.has_point => "cannot use \"V\" and decimal point together".into(),
            "S" if is_anchored => "cannot use \"S\" twice".into(),
            "S" if is_placed || self.has_brackets => "cannot use \"S\" and \"PL\"/\"MI\"/\"SG\"/\"PR\" together".into(),
            "MI" | "PL" | "SG" if is_anchored => format!("cannot use \"S\" and \"{pattern}\" together"),
            "PR" if is_anchored || is_placed => "cannot use \"PR\" and \"S\"/\"PL\"/\"MI\"/\"SG\" together".into(),
            _ => return None,
        })
    }

    fn add(&mut self, pattern: &str) {
        match pattern {
            "9" if self.has_shift => self.shifted += 1,
            "9" | "0" if self.has_point => self.fraction += 1,
            "9" | "0" => {
                self.first_zero = self.first_zero.or((pattern == "0").then_some(self.whole));
                self.whole += 1;
            }
            "." | "D" => self.has_point = true,
            "V" => self.has_shift = true,
            "B" => self.has_blank |= self.whole + self.fraction == 0,
            "FM" => self.is_compact = true,
            "S" => self.anchored_sign = Some((!self.has_point).then_some(self.whole)),
            "MI" => self.has_minus = true,
            "PL" => self.has_plus = true,
            "SG" => (self.has_minus, self.has_plus) = (true, true),
            "PR" => self.has_brackets = true,
            "RN" => self.is_roman = true,
            "EEEE" => self.is_scientific = true,
            _ => {}
        }
        if pattern == "0" {
            self.zeros_end = self.whole + self.fraction;
        }
    }
}
