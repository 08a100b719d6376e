//! The options of `ts_headline`, such as `MaxWords=10, StartSel="<em>"`.

use sql_error::{SqlError, code};
use sql_types::{PgType, TypeSettings, parse_text};

const MARK_BYTES_MAX: usize = i16::MAX as usize;

pub(super) struct Options {
    pub min_words: i64,
    pub max_words: i64,
    /// An excerpt should not end with a word of at most this many bytes.
    pub short_word: i64,
    pub max_fragments: i64,
    pub highlights_all: bool,
    pub start_mark: String,
    pub stop_mark: String,
    pub delimiter: String,
}

impl Options {
    pub fn parse(list: &str) -> Result<Options, SqlError> {
        let mut options = Options {
            min_words: 15,
            max_words: 35,
            short_word: 3,
            max_fragments: 0,
            highlights_all: false,
            start_mark: "<b>".to_owned(),
            stop_mark: "</b>".to_owned(),
            delimiter: " ... ".to_owned(),
        };

        let mut rest = list.trim_start_matches(is_separator);
        while !rest.is_empty() {
            let malformed = || SqlError::syntax(format!("invalid parameter list format: \"{list}\""));
            let (name, behind) = rest.split_once('=').ok_or_else(malformed)?;
            let (value, behind) = take_value(behind.trim_start()).ok_or_else(malformed)?;
            options.set(name.trim_end().trim_matches('"'), value)?;
            rest = behind.trim_start_matches(is_separator);
        }

        let rules = [
            (options.min_words < options.max_words, "MinWords should be less than MaxWords"),
            (options.min_words > 0, "MinWords should be positive"),
            (options.short_word >= 0, "ShortWord should be >= 0"),
            (options.max_fragments >= 0, "MaxFragments should be >= 0"),
        ];
        match rules.into_iter().find(|(holds, _)| !holds && !options.highlights_all) {
            Some((_, message)) => Err(invalid(message.to_owned())),
            None => Ok(options),
        }
    }

    fn set(&mut self, name: &str, value: String) -> Result<(), SqlError> {
        let number = || parse_text(&value, PgType::Int4, -1, &TypeSettings::default()).map(|n| n.as_i64().unwrap_or(0));
        match name.to_ascii_lowercase().as_str() {
            _ if value.len() > MARK_BYTES_MAX => return Err(invalid(format!("value for \"{name}\" is too long"))),
            "minwords" => self.min_words = number()?,
            "maxwords" => self.max_words = number()?,
            "shortword" => self.short_word = number()?,
            "maxfragments" => self.max_fragments = number()?,
            "highlightall" => {
                self.highlights_all = matches!(&*value.to_ascii_lowercase(), "1" | "on" | "true" | "t" | "y" | "yes")
            }
            "startsel" => self.start_mark = value,
            "stopsel" => self.stop_mark = value,
            "fragmentdelimiter" => self.delimiter = value,
            _ => return Err(invalid(format!("unrecognized headline parameter: \"{name}\""))),
        }
        Ok(())
    }
}

/// A bare or quoted value, and the text after it.
fn take_value(text: &str) -> Option<(String, &str)> {
    let text = text.strip_prefix('E').filter(|quoted| quoted.starts_with('\'')).unwrap_or(text);
    let mut chars = text.chars();
    let quote = chars.next()?;
    if !matches!(quote, '\'' | '"') {
        let rest = chars.as_str().trim_start_matches(|c| !is_separator(c));
        return Some((text[..text.len() - rest.len()].to_owned(), rest));
    }

    let mut value = String::new();
    loop {
        let c = chars.next()?;
        if (c == quote || (c, quote) == ('\\', '\'')) && chars.as_str().starts_with(c) {
            chars.next();
        } else if c == quote {
            return Some((value, chars.as_str()));
        }
        value.push(c);
    }
}

fn is_separator(c: char) -> bool {
    c == ',' || c.is_ascii_whitespace()
}

fn invalid(message: String) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, message)
}
