//! A text cut into tokens, by PostgreSQL's lexical rules.
//!
//! ```text
//!   SELECT "A"<-1, E'x\n' -- why        tokens      Word   Word  Lt  Minus  Number  Comma  SingleQuotedString
//!                                       spellings   select "     <   -      0       ,      '
//! ```
//!
//! The tokens are sqlparser's. Its tokenizer is not used, as it cuts operators, numbers and escapes otherwise, and tells what is wrong
//! only in English. Beside each token stands its *spelling*, which the grammar compares: a word in lower case, a symbol as it is, and one
//! character for each kind of the rest.
//!
//! Sources: PostgreSQL 15 manual, "Lexical Structure".

mod quoted;

use std::ops::Range;

use sql_context::names::{NAME_BYTES_MAX, truncated};
use sql_error::SqlError;
use sql_types::{decimal_notation, unicode};
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan};

use crate::secret_urls::quotable;

/// The spelling of every string.
pub(crate) const STRING: &str = "'";
/// The spelling of every name in quotes.
pub(crate) const QUOTED_NAME: &str = "\"";
/// The spelling of every number.
pub(crate) const NUMBER: &str = "0";
/// The spelling of every parameter, and of every string of bits.
pub(crate) const OTHER_VALUE: &str = "$1";
/// The spelling of what lies behind the last token.
pub(crate) const END: &str = "";

/// Who wrote a text.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Client,
    /// A client with `standard_conforming_strings` off.
    EscapingClient,
    /// Its names were folded and truncated by the rules of the build that kept it, and stay as they are.
    Catalog,
}

/// What is known of a text's tokens beside the tokens themselves.
#[derive(Debug, Default)]
pub(crate) struct Lexemes {
    /// For each token its bytes in the text, and those of its spelling in `spellings`.
    places: Vec<(Range<usize>, Range<usize>)>,
    spellings: String,
    /// The names that were too long, whole, each with the number of its token.
    pub truncated: Vec<(usize, String)>,
    /// What is wrong behind the last token. It is told only if nothing before it is wrong.
    pub error: Option<SqlError>,
}

impl Lexemes {
    /// The spelling of the token of this number.
    pub fn spelling(&self, token: usize) -> &str {
        self.places.get(token).map_or(END, |(_, spelling)| &self.spellings[spelling.clone()])
    }

    /// Where in the text the token of this number stands.
    pub fn bytes(&self, token: usize) -> Option<Range<usize>> {
        self.places.get(token).map(|(bytes, _)| bytes.clone())
    }
}

/// How much of a text has been cut into tokens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TokenCount {
    /// All of them.
    pub tokens: usize,
    /// Those that end statements.
    pub semicolons: usize,
}

/// Is told how many tokens there are so far, and says whether there is room for them and their trees.
pub(crate) type Admit<'a> = &'a mut dyn FnMut(TokenCount) -> Result<(), SqlError>;

/// The tokens of a text, up to the first that is wrong. Fails only as `admit` does, which is asked now and then, and at the end.
pub(crate) fn lex(text: &str, origin: Origin, admit: Admit<'_>) -> Result<(Vec<TokenWithSpan>, Lexemes), SqlError> {
    const TOKENS_A_TURN: usize = 2_048;
    // Room for a short statement.
    const FIRST_TOKENS: usize = 32;
    let (places, spellings) = (Vec::with_capacity(FIRST_TOKENS), String::with_capacity(8 * FIRST_TOKENS));
    let (tokens, lexemes) = (Vec::with_capacity(FIRST_TOKENS), Lexemes { places, spellings, ..Lexemes::default() });
    let mut lexer = Lexer { text, origin, start: 0, at: 0, located: (0, Location::new(1, 1)), tokens, lexemes };
    let mut count = TokenCount::default();
    loop {
        let has_more = lexer.run(count.tokens + TOKENS_A_TURN);
        count.semicolons += lexer.tokens[count.tokens..].iter().filter(|new| new.token == Token::SemiColon).count();
        count.tokens = lexer.tokens.len();
        admit(count)?;
        if !matches!(has_more, Ok(true)) {
            lexer.lexemes.error = has_more.err();
            return Ok((lexer.tokens, lexer.lexemes));
        }
    }
}

/// An error at a byte of a text.
pub(crate) fn placed(error: SqlError, text: &str, byte: usize) -> SqlError {
    error.position(u32::try_from(text[..byte].chars().count() + 1).unwrap_or(u32::MAX))
}

/// Whether a spelling is that of a word without quotes.
pub(crate) fn is_word(spelling: &str) -> bool {
    spelling.bytes().next().is_some_and(starts_word)
}

/// Whether a spelling is that of an operator.
pub(crate) fn is_operator(spelling: &str) -> bool {
    spelling != "=>" && spelling.bytes().next().is_some_and(is_of_operator)
}

struct Lexer<'t> {
    text: &'t str,
    origin: Origin,
    /// The first byte of the token at hand, and the next byte to be read.
    start: usize,
    at: usize,
    /// The last byte whose line and column were counted.
    located: (usize, Location),
    tokens: Vec<TokenWithSpan>,
    lexemes: Lexemes,
}

impl<'t> Lexer<'t> {
    /// Goes on until there are so many tokens. Answers whether more may follow.
    fn run(&mut self, tokens: usize) -> Result<bool, SqlError> {
        while self.tokens.len() < tokens {
            self.skip_blanks()?;
            self.start = self.at;
            match self.rest().as_bytes() {
                [] => return Ok(false),
                [b'\'' | b'"', ..]
                | [b'e' | b'E' | b'n' | b'N' | b'b' | b'B' | b'x' | b'X', b'\'', ..]
                | [b'u' | b'U', b'&', b'\'' | b'"', ..] => self.quoted()?,
                [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => self.number()?,
                [b'$', b'0'..=b'9', ..] => self.parameter()?,
                [b'$', ..] => self.dollar_quoted()?,
                [b':', b':' | b'=', ..] | [b'.', b'.', ..] => self.symbol(2),
                [first, ..] if starts_word(*first) => self.word(),
                [first, ..] if is_of_operator(*first) => self.operator()?,
                _ => self.symbol(1),
            }
        }
        Ok(true)
    }

    fn rest(&self) -> &'t str {
        &self.text[self.at..]
    }

    /// Passes the bytes that are wanted. REQUIRES: all bytes beyond ASCII are wanted, or none.
    fn pass(&mut self, is_wanted: impl Fn(u8) -> bool) -> &'t str {
        let rest = self.rest();
        let length = rest.bytes().take_while(|byte| is_wanted(*byte)).count();
        self.at += length;
        &rest[..length]
    }

    /// Passes all before the next such character, or the rest. It is searched for by words, not by bytes: values may be long.
    fn pass_until(&mut self, end: char) -> &'t str {
        let rest = self.rest();
        let passed = &rest[..rest.find(end).unwrap_or(rest.len())];
        self.at += passed.len();
        passed
    }

    /// Passes this, if it comes next.
    fn take(&mut self, wanted: &str) -> bool {
        let is_there = self.rest().starts_with(wanted);
        self.at += if is_there { wanted.len() } else { 0 };
        is_there
    }

    /// 42601 for the token at hand, as far as it was read.
    fn wrong(&self, what: &str) -> SqlError {
        let message = format!("{what} at or near \"{}\"", quotable(self.text, self.start..self.at));
        placed(SqlError::syntax(message), self.text, self.start)
    }

    /// 42601 for a token that the text ends in.
    fn unterminated(&mut self, what: &str) -> SqlError {
        self.at = self.text.len();
        self.wrong(&format!("unterminated {what}"))
    }

    /// Ends the token at hand.
    fn push(&mut self, token: Token, spelling: &str) {
        let span = Span::new(self.locate(self.start), self.locate(self.at));
        self.tokens.push(TokenWithSpan::new(token, span));
        let Lexemes { places, spellings, .. } = &mut self.lexemes;
        let first = spellings.len();
        spellings.push_str(spelling);
        spellings[first..].make_ascii_lowercase();
        places.push((self.start..self.at, first..spellings.len()));
        self.start = self.at;
    }

    fn locate(&mut self, byte: usize) -> Location {
        let (from, mut location) = self.located;
        let mut passed = &self.text[from..byte];
        while let Some((_, rest)) = passed.split_once('\n') {
            (location, passed) = (Location::new(location.line + 1, 1), rest);
        }
        location.column += passed.chars().count() as u64;
        self.located = (byte, location);
        location
    }

    /// Passes white space and comments that end with their line; whether a line ended.
    fn skip_space(&mut self) -> bool {
        let from = self.at;
        self.pass(|byte| byte.is_ascii_whitespace());
        while self.take("--") {
            self.pass(|byte| !matches!(byte, b'\n' | b'\r'));
            self.pass(|byte| byte.is_ascii_whitespace());
        }
        self.text[from..self.at].contains(['\n', '\r'])
    }

    /// Passes white space and all comments, which nest.
    fn skip_blanks(&mut self) -> Result<(), SqlError> {
        loop {
            self.skip_space();
            let first = self.at;
            let mut open = usize::from(self.take("/*"));
            if open == 0 {
                return Ok(());
            }
            while open > 0 {
                self.pass(|byte| !matches!(byte, b'*' | b'/'));
                if self.take("/*") {
                    open += 1;
                } else if self.take("*/") {
                    open -= 1;
                } else if !self.take("*") && !self.take("/") {
                    self.start = first;
                    return Err(self.unterminated("/* comment"));
                }
            }
        }
    }

    fn word(&mut self) {
        let word = self.pass(is_of_word);
        // Only ASCII is folded. Other capitals stay, which in a tree is said by quotes.
        if self.origin == Origin::Client && word.chars().any(|one| !one.is_ascii() && unicode::lower(one) != one) {
            return self.quoted_name(&word.to_ascii_lowercase());
        }
        let word = self.within_limit(word, str::to_ascii_lowercase);
        self.push(Token::make_word(word, None), word);
    }

    fn quoted_name(&mut self, name: &str) {
        let name = self.within_limit(name, str::to_owned);
        self.push(Token::make_word(name, Some('"')), QUOTED_NAME);
    }

    fn within_limit<'n>(&mut self, name: &'n str, folded: fn(&str) -> String) -> &'n str {
        if name.len() <= NAME_BYTES_MAX || self.origin == Origin::Catalog {
            return name;
        }
        self.lexemes.truncated.push((self.tokens.len(), folded(name)));
        truncated(name)
    }

    fn number(&mut self) -> Result<(), SqlError> {
        const JUNK: &str = "trailing junk after numeric literal";
        if let [b'0', prefix @ (b'x' | b'X' | b'o' | b'O' | b'b' | b'B'), ..] = self.rest().as_bytes()
            && self.reads_newer_numbers()
        {
            let written = self.pass(is_of_word);
            let base = match prefix.to_ascii_lowercase() {
                b'x' => "hexadecimal",
                b'o' => "octal",
                _ => "binary",
            };
            match decimal_notation(written) {
                Some(digits) => self.push(Token::Number(digits, false), NUMBER),
                None if matches!(&written[2..], "" | "_") => return Err(self.wrong(&format!("invalid {base} integer"))),
                None => return Err(self.wrong(JUNK)),
            }
            return Ok(());
        }

        self.digits();
        if !self.rest().starts_with("..") && self.take(".") {
            self.digits();
        }
        if let [b'e' | b'E', b'0'..=b'9' | b'+' | b'-', ..] = self.rest().as_bytes() {
            self.at += 1;
            let _ = self.take("+") || self.take("-");
            if !self.digits() {
                return Err(self.wrong(JUNK));
            }
        }
        self.refuse_junk(JUNK)?;

        let mut digits = self.text[self.start..self.at].to_owned();
        digits.retain(|c| c != '_');
        self.push(Token::Number(digits, false), NUMBER);
        Ok(())
    }

    /// Stored text has `0x1F` or `1_000` only if sqlparser read it, for which the former is a string of bits.
    fn reads_newer_numbers(&self) -> bool {
        self.origin != Origin::Catalog
    }

    /// Passes decimal digits and the single underscores between them. Returns whether there were any.
    fn digits(&mut self) -> bool {
        let has_any = !self.pass(|byte| byte.is_ascii_digit()).is_empty();
        while has_any && self.reads_newer_numbers() && matches!(self.rest().as_bytes(), [b'_', b'0'..=b'9', ..]) {
            self.at += 1;
            self.pass(|byte| byte.is_ascii_digit());
        }
        has_any
    }

    fn parameter(&mut self) -> Result<(), SqlError> {
        self.at += 1;
        self.pass(|byte| byte.is_ascii_digit());
        self.refuse_junk("trailing junk after parameter")?;
        self.push(Token::Placeholder(self.text[self.start..self.at].to_owned()), OTHER_VALUE);
        Ok(())
    }

    fn refuse_junk(&mut self, what: &str) -> Result<(), SqlError> {
        if !is_word(self.rest()) {
            return Ok(());
        }
        self.pass(is_of_word);
        Err(self.wrong(what))
    }

    /// An operator ends before a comment. It ends in a sign only if it also has a character that none of the SQL standard's has: `a>-1`
    /// is `a > -1`.
    fn operator(&mut self) -> Result<(), SqlError> {
        let rest = self.rest();
        let is_end = |at: &usize| match &rest.as_bytes()[*at..] {
            [] | [b'-', b'-', ..] | [b'/', b'*', ..] => true,
            [next, ..] => !is_of_operator(*next),
        };
        let run = &rest[..(1..=rest.len()).find(is_end).unwrap_or(rest.len())];
        let length = match run.contains(['~', '!', '@', '#', '%', '^', '&', '|', '`', '?']) {
            true => run.len(),
            false => run.trim_end_matches(['+', '-']).len().max(1),
        };
        if length > NAME_BYTES_MAX {
            self.at += length;
            return Err(self.wrong("operator too long"));
        }
        self.symbol(length);
        (length..run.len()).for_each(|_| self.symbol(1));
        Ok(())
    }

    fn symbol(&mut self, length: usize) {
        let symbol = &self.rest()[..length];
        self.at += length;
        let token = match symbol {
            "(" => Token::LParen,
            ")" => Token::RParen,
            "[" => Token::LBracket,
            "]" => Token::RBracket,
            "," => Token::Comma,
            "." => Token::Period,
            ";" => Token::SemiColon,
            "=" => Token::Eq,
            "+" => Token::Plus,
            "-" => Token::Minus,
            "*" => Token::Mul,
            // No routine of sqlparser that we call looks for the others.
            other => Token::CustomBinaryOperator(other.to_owned()),
        };
        self.push(token, if symbol == "!=" { "<>" } else { symbol });
    }
}

fn starts_word(byte: u8) -> bool {
    byte.is_ascii_alphabetic() || byte == b'_' || !byte.is_ascii()
}

fn is_of_word(byte: u8) -> bool {
    starts_word(byte) || byte.is_ascii_digit() || byte == b'$'
}

fn is_of_operator(byte: u8) -> bool {
    b"+-*/<>=~!@#%^&|`?".contains(&byte)
}
