//! Rust as words, texts and marks, without its comments: as much of the language as the rules need.

/// A piece of source.
#[derive(Clone, Debug, PartialEq)]
pub enum Token {
    /// A name, a keyword or a number.
    Word(String),
    /// What stands between the quotes of a string.
    Text(String),
    /// `::`, or one other character.
    Mark(String),
}

impl Token {
    /// Whether it is this word or mark.
    pub fn is(&self, wanted: &str) -> bool {
        matches!(self, Token::Word(found) | Token::Mark(found) if found == wanted)
    }

    pub fn word(&self) -> Option<&str> {
        if let Token::Word(word) = self { Some(word) } else { None }
    }

    pub fn text(&self) -> Option<&str> {
        if let Token::Text(text) = self { Some(text) } else { None }
    }
}

pub fn tokenize(source: &str) -> Vec<Token> {
    let mut tokens = Vec::new();
    let mut rest = source.trim_start();
    while !rest.is_empty() {
        let (token, length) = first_token(rest);
        tokens.extend(token);
        rest = rest[length..].trim_start();
    }
    tokens
}

/// The token that the source begins with, and its length in bytes. Comments and characters in quotes are no tokens.
fn first_token(source: &str) -> (Option<Token>, usize) {
    let through = |end: &str, from: usize| source[from..].find(end).map_or(source.len(), |at| from + at + end.len());
    let raw = source.strip_prefix('r').or(source.strip_prefix("br"));
    let mut characters = source.chars();
    match (characters.next().expect("the source is not empty"), characters.next(), characters.next()) {
        ('/', Some('/'), _) => (None, through("\n", 0)),
        ('/', Some('*'), _) => (None, through("*/", 2)),
        ('\'', Some('\\'), _) => (None, through("'", 3)),
        ('\'', Some(character), Some('\'')) => (None, character.len_utf8() + 2),
        (':', Some(':'), _) => (Some(Token::Mark("::".to_owned())), 2),
        ('"', ..) => {
            let mut end = 1;
            while source.as_bytes()[end] != b'"' {
                end += if source.as_bytes()[end] == b'\\' { 2 } else { 1 };
            }
            (Some(Token::Text(source[1..end].to_owned())), end + 1)
        }
        _ if raw.is_some_and(|raw| raw.trim_start_matches('#').starts_with('"')) => {
            let start = through("\"", 0);
            let closing = format!("\"{}", "#".repeat(source[..start].matches('#').count()));
            let end = through(&closing, start);
            (Some(Token::Text(source[start..end - closing.len()].to_owned())), end)
        }
        (first, ..) if is_of_word(first) => {
            let end = source.find(|character| !is_of_word(character)).unwrap_or(source.len());
            (Some(Token::Word(source[..end].to_owned())), end)
        }
        (first, ..) => (Some(Token::Mark(first.to_string())), first.len_utf8()),
    }
}

pub fn is_of_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// Whether the word that follows is the name of what is being defined.
pub fn introduces_item(token: &Token) -> bool {
    ["fn", "struct", "enum", "trait", "type", "const", "static"].iter().any(|kind| token.is(kind))
}

/// The tokens up to and with the first of `ends` that stands outside all brackets, or up to a bracket that they do not open.
pub fn through<'a>(tokens: &'a [Token], ends: &[&str]) -> &'a [Token] {
    let mut depth = 0;
    for (at, token) in tokens.iter().enumerate() {
        let opens = ["(", "[", "{"].iter().any(|mark| token.is(mark));
        if [")", "]", "}"].iter().any(|mark| token.is(mark)) {
            if depth == 0 {
                return &tokens[..at];
            }
            depth -= 1;
        }
        if depth == 0 && ends.iter().any(|end| token.is(end)) {
            return &tokens[..=at];
        }
        depth += usize::from(opens);
    }
    tokens
}

/// Takes the items that are compiled for tests only apart from the others, which come first.
pub fn split_off_tests(tokens: &[Token]) -> (Vec<Token>, Vec<&[Token]>) {
    let attribute = tokenize("#[cfg(test)]");
    let (mut product, mut of_tests) = (Vec::new(), Vec::new());
    let mut rest = tokens;
    while let Some(first) = rest.first() {
        if rest.starts_with(&attribute) {
            let item = through(rest, &[";", "}"]);
            of_tests.push(item);
            rest = &rest[item.len()..];
        } else {
            product.push(first.clone());
            rest = &rest[1..];
        }
    }
    (product, of_tests)
}

/// A path as an import or an expression has it.
#[derive(Clone, Debug, Default)]
pub struct Import<'a> {
    /// Its segments; the last may be `*`.
    pub path: Vec<&'a str>,
    /// The name that it goes by where it is imported.
    pub name: &'a str,
}

/// The paths that the tokens begin with: one, or with braces several.
pub fn paths(tokens: &[Token]) -> Vec<Import<'_>> {
    let Some((first, rest)) = tokens.split_first() else { return Vec::new() };
    if first.is("{") {
        let (mut found, mut rest) = (Vec::new(), rest);
        while let branch @ [_, ..] = through(rest, &[","]) {
            found.extend(paths(branch));
            rest = &rest[branch.len()..];
        }
        return found;
    }
    let Some(segment) = first.word().or(first.is("*").then_some("*")) else { return Vec::new() };
    let mut below = match rest {
        [next, rest @ ..] if next.is("::") => paths(rest),
        [next, Token::Word(name), ..] if next.is("as") => return vec![Import { path: vec![segment], name }],
        _ => Vec::new(),
    };
    if below.is_empty() {
        below.push(Import { path: Vec::new(), name: segment });
    }
    below.iter_mut().for_each(|import| import.path.insert(0, segment));
    below
}

#[test]
fn comments_and_quotes_hide_what_they_hold() {
    let tokens = tokenize(r##"a /* b */ '"' '\'' &'c "d\"" r#"e"f"# // g"##);
    let words: Vec<&str> = tokens.iter().filter_map(Token::word).collect();
    let texts: Vec<&str> = tokens.iter().filter_map(Token::text).collect();
    assert_eq!((words, texts), (vec!["a", "c"], vec!["d\\\"", "e\"f"]));
}

#[test]
fn braces_stand_for_several_paths() {
    let tokens = tokenize("a::{b::{c, d as e}, f::*}; g");
    let found: Vec<String> = paths(&tokens).iter().map(|it| format!("{} {}", it.path.join("::"), it.name)).collect();
    assert_eq!(found, ["a::b::c c", "a::b::d e", "a::f::* *"]);
}
