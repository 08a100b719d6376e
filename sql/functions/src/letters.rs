//! The parts of a collation that functions use: character classes and case mapping.

use sql_catalog::Catalog;
use sql_types::{Collator, unicode};

/// The characters that count as letters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Letters {
    /// Those of Unicode, as in the locale `C.UTF-8`.
    #[default]
    Unicode,
    /// Only `A` to `Z` and `a` to `z`, as in the locale `C`.
    Ascii,
    /// Those of Unicode. Whole strings change case by the rules of a language.
    Icu(Collator),
}

impl Letters {
    /// Those of a database's locale, for the functions that take no collation from their arguments.
    pub(crate) fn of_database(catalog: &Catalog, database_id: u32) -> Letters {
        let is_ascii = catalog.database_by_id(database_id).is_some_and(|database| database.locale.is_ascii());
        if is_ascii { Letters::Ascii } else { Letters::Unicode }
    }

    /// Whether a language has its own lower case for some letters, as Turkish and Lithuanian do.
    pub fn has_tailored_case(self) -> bool {
        matches!(self, Letters::Icu(collator) if collator.lowercase("IÌ") != "iì")
    }

    /// Maps one character to one, as PostgreSQL does: `ß` stays unchanged.
    pub(crate) fn upper(self, c: char) -> char {
        if self == Letters::Ascii {
            return c.to_ascii_uppercase();
        }
        unicode::upper(c)
    }

    pub(crate) fn lower(self, c: char) -> char {
        match self {
            Letters::Unicode | Letters::Icu(_) => unicode::lower(c),
            Letters::Ascii => c.to_ascii_lowercase(),
        }
    }

    pub(crate) fn lowercase(self, text: &str) -> String {
        match self {
            Letters::Icu(collator) => collator.lowercase(text),
            _ if text.is_ascii() => text.to_ascii_lowercase(),
            _ => text.chars().map(|c| self.lower(c)).collect(),
        }
    }

    pub(crate) fn uppercase(self, text: &str) -> String {
        match self {
            Letters::Icu(collator) => collator.uppercase(text),
            _ if text.is_ascii() => text.to_ascii_uppercase(),
            _ => text.chars().map(|c| self.upper(c)).collect(),
        }
    }

    /// `casefold`. As in PostgreSQL, it is the lower case except under ICU.
    pub(crate) fn fold(self, text: &str) -> String {
        if let Letters::Icu(collator) = self { collator.fold(text) } else { self.lowercase(text) }
    }

    /// `initcap`.
    pub(crate) fn capitalize(self, text: &str) -> String {
        let mut out = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(first) = rest.chars().next() {
            let word;
            (word, rest) = rest.split_at(self.word_length(rest).max(first.len_utf8()));
            if let Letters::Icu(collator) = self {
                out.push_str(&collator.titlecase(word));
            } else {
                out.push(self.upper(first));
                out.extend(word.chars().skip(1).map(|c| self.lower(c)));
            }
        }
        out
    }

    /// The bytes of the word that a text starts with. For ICU, words such as `o'clock` and `a_b` are not split.
    fn word_length(self, text: &str) -> usize {
        let joins = |at: usize, c: char| match c {
            _ if at == 0 || !matches!(self, Letters::Icu(_)) => false,
            '\'' | '’' | '.' => {
                text[..at].ends_with(unicode::is_letter) && text[at + c.len_utf8()..].starts_with(unicode::is_letter)
            }
            _ => c == '_' || unicode_normalization::char::is_combining_mark(c),
        };
        text.char_indices().find(|(at, c)| !self.is_in_word(*c) && !joins(*at, *c)).map_or(text.len(), |(at, _)| at)
    }

    fn is_in_word(self, c: char) -> bool {
        (self != Letters::Ascii || c.is_ascii()) && unicode::is_letter_or_number(c)
    }
}
