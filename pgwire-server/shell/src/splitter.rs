//! Splits lines of input into statements and backslash commands.

/// What the text at the end of the last line is part of.
#[derive(Clone, Default)]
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

/// Yields the statements and commands of its input one at a time, because a command can change what follows it. A
/// command begins with its backslash, and may interrupt a statement.
#[derive(Clone, Default)]
pub(crate) struct Splitter {
    input: String,
    bytes_read: usize,
    statement: Statement,
}

impl Splitter {
    /// Adds whole lines.
    pub fn push(&mut self, lines: &str) {
        self.input.replace_range(..std::mem::take(&mut self.bytes_read), "");
        self.input.push_str(lines);
    }

    /// The statement or comment that has begun and not ended.
    pub fn unfinished(&self) -> Option<&str> {
        self.statement.has_begun().then_some(self.statement.text.as_str())
    }

    pub fn take_unfinished(&mut self) -> Option<String> {
        let statement = std::mem::take(&mut self.statement);
        statement.has_begun().then_some(statement.text)
    }

    /// Discards the unfinished statement, and reads this text before the remaining input.
    pub fn replace_unfinished(&mut self, text: &str) {
        self.statement = Statement::default();
        // The remaining input starts with the line break after the command.
        self.input.insert_str(self.bytes_read, text.strip_suffix('\n').unwrap_or(text));
    }
}

impl Iterator for Splitter {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        while self.bytes_read < self.input.len() {
            let text = &self.input[self.bytes_read..];
            let statement = &mut self.statement;
            let is_code = matches!(statement.context, Context::Code);
            if is_code && text.starts_with('\\') {
                let command = &text[..line_length(text)];
                if !statement.may_quote(command) {
                    self.bytes_read += command.len();
                    return Some(command.trim_end().to_owned());
                }
            }

            let token = &text[..statement.advance(text)];
            self.bytes_read += token.len();
            if statement.has_begun() || !is_code {
                statement.text.push_str(token);
            }
            if is_code && token == ";" && statement.parentheses == 0 && statement.blocks == 0 {
                return self.take_unfinished();
            }
        }
        None
    }
}

/// The part of a statement that has been read.
#[derive(Clone, Default)]
struct Statement {
    text: String,
    /// The statement has more than spaces and comments.
    has_code: bool,
    parentheses: usize,
    /// The open BEGIN ATOMIC block, and the CASE expressions within it.
    blocks: usize,
    /// The last word was BEGIN.
    is_after_begin: bool,
    context: Context,
}

impl Statement {
    fn has_begun(&self) -> bool {
        self.has_code || !matches!(self.context, Context::Code)
    }

    /// Whether this apparent command may be an escape in a string, which `\'` does not end if
    /// `standard_conforming_strings` is off.
    fn may_quote(&self, command: &str) -> bool {
        let is_no_escape =
            matches!(command.split_whitespace().next(), Some("\\g" | "\\gx" | "\\watch" | "\\e" | "\\p"));
        self.has_code && self.text.contains("\\'") && (command.contains('\'') || !is_no_escape)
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
            r"SELECT 'a\'b\r\'c';",
            r"\d a;b",
        ];
        let mut splitter = Splitter::default();
        let script = statements.join("\n-- it's\n") + "\nSELECT 1";
        let mut found: Vec<String> = Vec::new();
        for line in script.split_inclusive('\n') {
            splitter.push(line);
            found.extend(&mut splitter);
        }
        assert_eq!(found, statements);
        assert_eq!(splitter.unfinished(), Some("SELECT 1"));
    }
}
