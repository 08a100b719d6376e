//! Splits lines of input into statements and backslash commands.

/// What the text at the end of the last line is part of.
#[derive(Default)]
enum Context {
    #[default]
    Code,
    Quoted {
        end: String,
        has_escapes: bool,
    },
    Comment {
        depth: usize,
    },
}

/// Holds an unfinished statement between lines.
#[derive(Default)]
pub(crate) struct Splitter {
    statement: String,
    /// The statement has more than spaces and comments.
    has_code: bool,
    parentheses: usize,
    /// The open BEGIN ATOMIC block, and the CASE expressions within it.
    blocks: usize,
    /// The last word was BEGIN.
    is_after_begin: bool,
    context: Context,
}

impl Splitter {
    /// Takes whole lines, and returns what they complete. A command begins with its backslash.
    pub fn push(&mut self, mut text: &str) -> Vec<String> {
        let mut complete = Vec::new();
        while !text.is_empty() {
            let is_code = matches!(self.context, Context::Code);
            if is_code && !self.has_code && text.starts_with('\\') {
                let (command, rest) = text.split_at(line_length(text));
                complete.push(command.trim_end().to_owned());
                text = rest;
                continue;
            }

            let (token, rest) = text.split_at(self.advance(text));
            text = rest;
            if self.is_unfinished() || !is_code {
                self.statement.push_str(token);
            }
            if is_code && token == ";" && self.parentheses == 0 && self.blocks == 0 {
                complete.extend(std::mem::take(self).finish());
            }
        }
        complete
    }

    /// Whether a statement or comment has begun and not ended.
    pub fn is_unfinished(&self) -> bool {
        self.has_code || !matches!(self.context, Context::Code)
    }

    /// The last statement, if it lacks its semicolon.
    pub fn finish(self) -> Option<String> {
        self.is_unfinished().then_some(self.statement)
    }

    /// Updates the context for the next token, and returns its length.
    fn advance(&mut self, text: &str) -> usize {
        let characters = |count| text.chars().take(count).map(char::len_utf8).sum();
        let (context, length) = match &self.context {
            Context::Code => return self.advance_in_code(text),
            Context::Quoted { has_escapes: true, .. } if text.starts_with('\\') || text.starts_with("''") => {
                return characters(2);
            }
            Context::Quoted { end, .. } if text.starts_with(end) => (Context::Code, end.len()),
            Context::Comment { depth: 1 } if text.starts_with("*/") => (Context::Code, 2),
            Context::Comment { depth } if text.starts_with("*/") => (Context::Comment { depth: depth - 1 }, 2),
            Context::Comment { depth } if text.starts_with("/*") => (Context::Comment { depth: depth + 1 }, 2),
            _ => return characters(1),
        };
        self.context = context;
        length
    }

    fn advance_in_code(&mut self, text: &str) -> usize {
        let quoted = |end: &str, has_escapes| Context::Quoted { end: end.to_owned(), has_escapes };
        let mut length = 1;
        match text.as_bytes() {
            [b'-', b'-', ..] => return line_length(text),
            [b'/', b'*', ..] => {
                self.context = Context::Comment { depth: 1 };
                return 2;
            }
            [first, ..] if first.is_ascii_whitespace() => return 1,
            [b'(', ..] => self.parentheses += 1,
            [b')', ..] => self.parentheses = self.parentheses.saturating_sub(1),
            [b'e' | b'E', b'\'', ..] => (self.context, length) = (quoted("'", true), 2),
            [b'\'' | b'"', ..] => self.context = quoted(&text[..1], false),
            [b'$', rest @ ..] => {
                let tag = rest.iter().take_while(|byte| is_in_name(**byte)).count();
                if rest.get(tag) == Some(&b'$') && !rest[0].is_ascii_digit() {
                    length = tag + 2;
                    self.context = quoted(&text[..length], false);
                }
            }
            bytes => length = bytes.iter().take_while(|byte| is_in_name(**byte) || **byte == b'$').count().max(1),
        }
        self.count_blocks(&text[..length]);
        self.has_code = true;
        length
    }

    fn count_blocks(&mut self, token: &str) {
        let is = |word: &str| self.parentheses == 0 && token.eq_ignore_ascii_case(word);
        if (self.is_after_begin && is("atomic")) || (self.blocks > 0 && is("case")) {
            self.blocks += 1;
        } else if is("end") {
            self.blocks = self.blocks.saturating_sub(1);
        }
        self.is_after_begin = is("begin");
    }
}

fn is_in_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

fn line_length(text: &str) -> usize {
    text.find(['\n', '\r']).unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use super::Splitter;

    #[test]
    fn only_a_semicolon_in_code_ends_a_statement() {
        let statements = [
            "SELECT 'a;\n\\q''', \"b;\";",
            r"SELECT E'it''s \'; é\é', date'\';",
            "DO $é$ $$;\n $é$;",
            "SELECT a$b$, $1 -- ;\n;",
            "SELECT /* /* ; */ ;\n */ (1;2);",
            "CREATE PROCEDURE p() BEGIN ATOMIC SELECT CASE WHEN true THEN 1 END;\nEND;",
            r"\d a;b",
        ];
        let mut splitter = Splitter::default();
        let script = statements.join("\n-- it's\n") + "\nSELECT 1";
        assert_eq!(Vec::from_iter(script.split_inclusive('\n').flat_map(|line| splitter.push(line))), statements);
        assert_eq!(splitter.finish().as_deref(), Some("SELECT 1"));
    }
}
