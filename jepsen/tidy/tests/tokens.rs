//! Rust as words, texts and marks, without its comments: as much of the language as the rules need.

use proc_macro2::{Delimiter, Spacing, TokenStream, TokenTree};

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

/// The source's tokens in a flat list, without comments and character literals. Its brackets must be balanced.
pub fn tokenize(source: &str) -> Vec<Token> {
    let mut tokens = Vec::new();
    flatten(source.parse().unwrap_or_else(|error| panic!("{error}:\n{source}")), &mut tokens);
    tokens
}

fn flatten(stream: TokenStream, tokens: &mut Vec<Token>) {
    let is_colon = |tree: &TokenTree| matches!(tree, TokenTree::Punct(mark) if mark.as_char() == ':');
    let mut trees = stream.into_iter().peekable();

    while let Some(tree) = trees.next() {
        match &tree {
            TokenTree::Ident(word) => tokens.push(Token::Word(word.to_string())),
            TokenTree::Literal(value) => tokens.extend(literal(value.to_string())),
            TokenTree::Punct(mark) => {
                let is_path = is_colon(&tree) && mark.spacing() == Spacing::Joint && trees.next_if(is_colon).is_some();
                tokens.push(Token::Mark(if is_path { "::".to_owned() } else { mark.to_string() }));
            }
            TokenTree::Group(group) => {
                let (open, close) = match group.delimiter() {
                    Delimiter::Brace => ("{", "}"),
                    Delimiter::Bracket => ("[", "]"),
                    Delimiter::Parenthesis | Delimiter::None => ("(", ")"),
                };
                tokens.push(Token::Mark(open.to_owned()));
                flatten(group.stream(), tokens);
                tokens.push(Token::Mark(close.to_owned()));
                remove_doc_comment(tokens);
            }
        }
    }
}

fn literal(source: String) -> Option<Token> {
    if source.starts_with(|first: char| first.is_ascii_digit()) {
        return Some(Token::Word(source));
    }
    let (text, _) = source.split_once('"')?.1.rsplit_once('"')?;
    Some(Token::Text(text.to_owned()))
}

/// Removes a trailing `#[doc = "…"]` or `#![doc = "…"]`, which is how the lexer reports a doc comment.
fn remove_doc_comment(tokens: &mut Vec<Token>) {
    if matches!(tokens.as_slice(), [.., open, name, equals, Token::Text(_), _] if open.is("[") && name.is("doc") && equals.is("="))
    {
        let start = tokens.iter().rposition(|token| token.is("#")).expect("an attribute starts with #");
        tokens.truncate(start);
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
fn doc_comments_are_not_tokens() {
    assert_eq!(tokenize("//! a\n/// b\n#[test] fn c() { /** d */ }"), tokenize("#[test] fn c() {}"));
}

#[test]
fn braces_stand_for_several_paths() {
    let tokens = tokenize("a::{b::{c, d as e}, f::*}; g");
    let found: Vec<String> = paths(&tokens).iter().map(|it| format!("{} {}", it.path.join("::"), it.name)).collect();
    assert_eq!(found, ["a::b::c c", "a::b::d e", "a::f::* *"]);
}
