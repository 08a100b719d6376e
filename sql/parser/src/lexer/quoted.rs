//! What stands in quotes: strings of all kinds, and names.

use sql_error::{SqlError, code};
use sqlparser::tokenizer::Token;

use super::{Lexer, OTHER_VALUE, Origin, STRING, is_of_word, placed, starts_word};

const INVALID_PAIR: &str = "invalid Unicode surrogate pair";
const INVALID_VALUE: &str = "invalid Unicode escape value";

impl Lexer<'_> {
    /// A string or a name, with the letter before it that says of which kind it is.
    pub(super) fn quoted(&mut self) -> Result<(), SqlError> {
        let kind = self.pass(|byte| !matches!(byte, b'\'' | b'"')).bytes().next().map(|kind| kind.to_ascii_lowercase());
        let is_name = self.rest().starts_with('"');
        let is_plain = !is_name && matches!(kind, None | Some(b'n'));
        let has_escapes = kind == Some(b'e') || (is_plain && self.origin == Origin::EscapingClient);
        let mut value = self.between_quotes(if is_name { "\"" } else { "'" }, has_escapes)?;
        if is_name && value.is_empty() {
            return Err(self.wrong("zero-length delimited identifier"));
        }
        if kind == Some(b'u') {
            value = self.unicode_unescaped(&value)?;
        }
        match kind {
            Some(b'b') => self.push(Token::SingleQuotedByteStringLiteral(value), OTHER_VALUE),
            Some(b'x') => self.push(Token::HexStringLiteral(value), OTHER_VALUE),
            _ if is_name => self.quoted_name(&value),
            _ => self.push(Token::SingleQuotedString(value), STRING),
        }
        Ok(())
    }

    /// `$tag$…$tag$`.
    pub(super) fn dollar_quoted(&mut self) -> Result<(), SqlError> {
        self.at += 1;
        self.pass(|byte| starts_word(byte) || byte.is_ascii_digit());
        if !self.take("$") {
            self.at = self.start + 1;
            return Err(self.wrong("syntax error"));
        }
        let (delimiter, rest) = (&self.text[self.start..self.at], self.rest());
        let Some(length) = rest.find(delimiter) else { return Err(self.unterminated("dollar-quoted string")) };
        self.at += length + delimiter.len();
        self.push(Token::SingleQuotedString(rest[..length].to_owned()), STRING);
        Ok(())
    }

    /// From the opening quote to the closing one. A quote that is doubled stands for itself.
    fn between_quotes(&mut self, quote: &str, has_escapes: bool) -> Result<String, SqlError> {
        let (mut value, closing) = (Vec::new(), quote.as_bytes()[0]);
        self.at += 1;
        loop {
            let plain = match has_escapes {
                true => self.pass(|byte| byte != closing && byte != b'\\'),
                false => self.pass_until(char::from(closing)),
            };
            value.extend_from_slice(plain.as_bytes());
            if self.take("\\") {
                self.escape(&mut value)?;
            } else if !self.take(quote) {
                return Err(self.unterminated(if quote == "'" { "quoted string" } else { "quoted identifier" }));
            } else if self.take(quote) {
                value.push(closing);
            } else if quote != "'" || !self.continues() {
                return text_of(value);
            }
        }
    }

    /// Whether a string goes on in a later line; if so, its next opening quote is passed.
    fn continues(&mut self) -> bool {
        let end = self.at;
        let continues = self.skip_space() && self.take("'");
        self.at = if continues { self.at } else { end };
        continues
    }

    /// What stands behind a backslash in `E'…'`.
    fn escape(&mut self, value: &mut Vec<u8>) -> Result<(), SqlError> {
        let (rest, backslash) = (self.rest(), self.at - 1);
        let (length, byte) = match rest.as_bytes() {
            [b'u' | b'U', ..] => {
                let character = self.unicode_escape().map_err(|error| placed(error, self.text, backslash))?;
                value.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
                return Ok(());
            }
            [b'0'..=b'7', ..] => digits(rest, 8, 3),
            [b'x', next, ..] if next.is_ascii_hexdigit() => {
                self.at += 1;
                digits(self.rest(), 16, 2)
            }
            [b'b', ..] => (1, 0x08),
            [b'f', ..] => (1, 0x0c),
            [b'n', ..] => (1, 0x0a),
            [b'r', ..] => (1, 0x0d),
            [b't', ..] => (1, 0x09),
            [other, ..] if other.is_ascii() => (1, u32::from(*other)),
            _ => return Ok(()),
        };
        self.at += length;
        value.push(byte.to_le_bytes()[0]);
        Ok(())
    }

    /// `uXXXX` or `UXXXXXXXX`, and a second one if the first is half a surrogate pair.
    fn unicode_escape(&mut self) -> Result<char, SqlError> {
        let first = self.code_point()?;
        let has_second = is_high_surrogate(first) && matches!(self.rest().as_bytes(), [b'\\', b'u' | b'U', ..]);
        self.at += usize::from(has_second);
        character(first, has_second.then(|| self.code_point()).transpose()?)
    }

    fn code_point(&mut self) -> Result<u32, SqlError> {
        let wanted = if self.rest().starts_with('u') { 4 } else { 8 };
        let (length, value) = digits(&self.rest()[1..], 16, wanted);
        if length < wanted {
            return Err(SqlError::new(code::INVALID_ESCAPE_SEQUENCE, "invalid Unicode escape")
                .hint("Unicode escapes must be \\uXXXX or \\UXXXXXXXX."));
        }
        self.at += 1 + length;
        Ok(value)
    }

    /// What `U&'…' [UESCAPE '…']` stands for.
    fn unicode_unescaped(&mut self, written: &str) -> Result<String, SqlError> {
        let (escape, mut rest, mut value) = (self.escape_character()?, written, String::new());
        while let Some(length) = rest.find(escape) {
            value.push_str(&rest[..length]);
            rest = &rest[length..];
            if rest[1..].starts_with(escape) {
                value.push(escape);
                rest = &rest[2..];
                continue;
            }
            let byte = self.text.floor_char_boundary(self.start + "U&'".len() + written.len() - rest.len());
            let escaped = escaped_code_point(&mut rest).and_then(|first| {
                let has_second = is_high_surrogate(first) && rest.starts_with(escape);
                character(first, has_second.then(|| escaped_code_point(&mut rest)).transpose()?)
            });
            value.push(escaped.map_err(|error| placed(error, self.text, byte))?);
        }
        Ok(value + rest)
    }

    fn escape_character(&mut self) -> Result<char, SqlError> {
        let end = self.at;
        self.skip_blanks()?;
        if !self.pass(is_of_word).eq_ignore_ascii_case("uescape") {
            self.at = end;
            return Ok('\\');
        }
        self.skip_blanks()?;
        let first = self.at;
        let given = if self.rest().starts_with('\'') { self.between_quotes("'", false)? } else { String::new() };
        match given.as_bytes() {
            [only] if !only.is_ascii_hexdigit() && !only.is_ascii_whitespace() && !b"+'\"".contains(only) => {
                Ok(char::from(*only))
            }
            _ => {
                self.start = first;
                Err(self.wrong("invalid Unicode escape character"))
            }
        }
    }
}

/// Takes `\XXXX` or `\+XXXXXX` off a text, whatever its first character is.
fn escaped_code_point(rest: &mut &str) -> Result<u32, SqlError> {
    let (number, wanted) = rest[1..].strip_prefix('+').map_or((&rest[1..], 4), |number| (number, 6));
    let (length, value) = digits(number, 16, wanted);
    if length < wanted {
        return Err(SqlError::syntax("invalid Unicode escape").hint("Unicode escapes must be \\XXXX or \\+XXXXXX."));
    }
    *rest = &number[length..];
    Ok(value)
}

/// How many digits a text begins with, up to `most`, and their value.
fn digits(text: &str, radix: u32, most: usize) -> (usize, u32) {
    let digits = text.chars().take(most).map_while(|digit| digit.to_digit(radix));
    digits.fold((0, 0), |(length, value), digit| (length + 1, value * radix + digit))
}

fn is_high_surrogate(code_point: u32) -> bool {
    (0xd800..0xdc00).contains(&code_point)
}

/// The character of a code point, or of a surrogate pair.
fn character(first: u32, second: Option<u32>) -> Result<char, SqlError> {
    let code_point = match (first, second) {
        (_, Some(low @ 0xdc00..0xe000)) => 0x10000 + ((first - 0xd800) << 10) + (low - 0xdc00),
        (0xd800..0xe000, _) => return Err(SqlError::syntax(INVALID_PAIR)),
        _ => first,
    };
    char::from_u32(code_point).filter(|character| *character != '\0').ok_or_else(|| SqlError::syntax(INVALID_VALUE))
}

/// Escapes can make bytes that no text has.
fn text_of(bytes: Vec<u8>) -> Result<String, SqlError> {
    let wrong = match String::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => return Ok(text),
        Ok(_) => 0,
        Err(error) => error.as_bytes()[error.utf8_error().valid_up_to()],
    };
    Err(SqlError::new("22021", format!("invalid byte sequence for encoding \"UTF8\": {wrong:#04x}")))
}
