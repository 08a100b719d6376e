//! ltree: a path of labels, held as its text. Also has the parts that lquery and ltxtquery share.

use sql_error::{SqlError, checkpoint, code};

use super::base_type::{BaseType, Result, receive_versioned, send_versioned};
use crate::{CaseRules, Datum, Encoding, PgType, Special, TextStyle, TypeSettings, unicode};

/// The most labels in a path.
pub(super) const LEVELS_MAX: usize = 65_535;
const LABEL_CHARS_MAX: usize = 255;

/// Follows each label in an index key. It sorts below all label characters, so a path's descendants directly follow it.
const KEY_TERMINATOR: u8 = 1;

/// The labels of a path, from the root.
pub fn labels(path: &Datum) -> impl Iterator<Item = &str> {
    checkpoint::each(path.encoded_text().split_terminator('.'))
}

/// The path with these labels, which must be valid.
///
/// # Errors
/// 54000 if there are too many.
pub fn of_labels(labels: &[&str]) -> Result<Datum> {
    check_levels(labels.len(), PgType::Ltree).map(|()| Datum::encoded(PgType::Ltree, labels.join(".")))
}

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, ty: PgType, _: &TypeSettings) -> Result<Special> {
        if !text.is_empty() {
            Scanner::new(text, ty).levels(Scanner::label)?;
        }
        Ok(Special::Encoded(ty, text.into()))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        value.encoded_text().to_owned()
    }

    fn receive(&self, bytes: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Special> {
        self.parse(&receive_versioned(bytes, ty, settings)?, ty, settings)
    }

    fn send(&self, value: &Special, encoding: Encoding) -> Result<Vec<u8>> {
        send_versioned(value.encoded_text(), encoding)
    }

    fn key(&self, value: &Special) -> Vec<u8> {
        checkpoint::allocate(value.encoded_bytes().len());
        value.encoded_text().split_terminator('.').flat_map(|label| label.bytes().chain([KEY_TERMINATOR])).collect()
    }

    fn has_exact_key(&self) -> bool {
        true
    }

    fn load_key(&self, key: &[u8], ty: PgType) -> Option<Special> {
        let text =
            key[..key.len().saturating_sub(1)].iter().map(|&byte| if byte == KEY_TERMINATOR { b'.' } else { byte });
        Some(Special::Encoded(ty, text.collect()))
    }
}

fn check_levels(count: usize, ty: PgType) -> Result<()> {
    if count <= LEVELS_MAX {
        return Ok(());
    }
    let message = format!("number of {ty} labels ({count}) exceeds the maximum allowed ({LEVELS_MAX})");
    Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message))
}

/// Reads the text of a path or a query.
pub(super) struct Scanner<'a> {
    text: &'a str,
    ty: PgType,
    pub rest: &'a str,
}

impl<'a> Scanner<'a> {
    pub fn new(text: &'a str, ty: PgType) -> Self {
        Scanner { text, ty, rest: text }
    }

    /// Skips this character if it is next.
    pub fn take(&mut self, wanted: char) -> bool {
        checkpoint::step();
        let rest = self.rest.strip_prefix(wanted);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    pub fn take_while(&mut self, is_wanted: fn(char) -> bool) -> &'a str {
        let end = checkpoint::each(self.rest.char_indices()).find(|(_, c)| !is_wanted(*c));
        let (taken, rest) = self.rest.split_at(end.map_or(self.rest.len(), |(at, _)| at));
        self.rest = rest;
        taken
    }

    /// Reads the whole text as items separated by dots.
    pub fn levels<T>(mut self, item: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        check_levels(checkpoint::each(self.text.split('.')).count(), self.ty)?;

        let mut items = vec![item(&mut self)?];
        while self.take('.') {
            items.push(item(&mut self)?);
        }
        if self.rest.is_empty() { Ok(items) } else { Err(self.error()) }
    }

    pub fn pattern(&mut self) -> Result<LabelPattern<'a>> {
        let text = self.label()?;
        let flags = self.take_while(|c| matches!(c, '%' | '@' | '*'));
        Ok(LabelPattern {
            text,
            by_words: flags.contains('%'),
            ignores_case: flags.contains('@'),
            is_prefix: flags.contains('*'),
        })
    }

    /// A syntax error at the current position.
    pub fn error(&self) -> SqlError {
        if self.rest.is_empty() {
            return SqlError::syntax(format!("{} syntax error", self.ty)).detail("Unexpected end of input.");
        }
        let position = self.text[..self.text.len() - self.rest.len()].chars().count() + 1;
        SqlError::syntax(format!("{} syntax error at character {position}", self.ty))
    }

    fn label(&mut self) -> Result<&'a str> {
        let label = self.take_while(|c| unicode::is_letter_or_number(c) || c == '_');
        match label.chars().count() {
            0 => Err(self.error()),
            1..=LABEL_CHARS_MAX => Ok(label),
            length => Err(SqlError::new("42622", "label string is too long")
                .detail(format!("Label length is {length}, must be at most {LABEL_CHARS_MAX}."))),
        }
    }
}

/// A label in a query, with its flags.
pub(super) struct LabelPattern<'a> {
    text: &'a str,
    /// `%`: each of its words, separated by underscores, must match some word of the label.
    by_words: bool,
    /// `@`
    ignores_case: bool,
    /// `*`
    is_prefix: bool,
}

impl LabelPattern<'_> {
    pub fn matches(&self, label: &str, case: CaseRules) -> bool {
        if !self.by_words {
            return self.matches_word(self.text, label, case);
        }
        let mut wanted = self.text.split('_').filter(|word| !word.is_empty());
        wanted.all(|wanted| label.split('_').any(|word| self.matches_word(wanted, word, case)))
    }

    fn matches_word(&self, wanted: &str, word: &str, case: CaseRules) -> bool {
        checkpoint::step();
        let test = |wanted: &str, word: &str| if self.is_prefix { word.starts_with(wanted) } else { word == wanted };
        if self.ignores_case { test(&case.lowercase(wanted), &case.lowercase(word)) } else { test(wanted, word) }
    }

    pub fn to_text(&self) -> String {
        checkpoint::step();
        let flags = [(self.by_words, '%'), (self.ignores_case, '@'), (self.is_prefix, '*')];
        self.text.chars().chain(flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag))).collect()
    }
}
