//! Finds the calls in a routine's body from its tokens alone, in SQL and in PL/pgSQL.

use std::collections::BTreeSet;

use sqlparser::ast::Ident;
use sqlparser::tokenizer::Token;

use crate::lexer::{self, Origin};

/// Limit on the tokens of an argument list that is examined. It keeps the work for nested calls linear.
const LIST_TOKENS_MAX: usize = 512;

/// The words with which commas no longer tell the number of arguments.
const SPECIAL_SYNTAX: [&str; 7] = ["for", "from", "in", "order", "placing", "similar", "variadic"];

/// The words that bring names into scope without a declaration of their own.
const NEW_SCOPES: [&str; 3] = ["cursor", "for", "from"];

/// A `name(` in a body. Every function call is one.
pub struct CallSite {
    /// The name before the period.
    pub qualifier: Option<Ident>,
    /// The function's name.
    pub name: Ident,
    /// `None` if their number is unknown. One that is only `$n`, or a name that the body does not redefine, has that text.
    pub arguments: Option<Vec<Option<String>>>,
}

/// All call sites in a body.
pub fn call_sites(body: &str) -> Vec<CallSite> {
    let (tokens, _) = lexer::lex(body, Origin::Client, &mut |_| Ok(())).unwrap_or_default();
    let tokens: Vec<Token> = tokens.into_iter().map(|token| token.token).collect();

    let has_new_scope = tokens.iter().any(|token| is_one_of(token, &NEW_SCOPES));
    let starts = tokens.windows(2).filter(|pair| pair[0] == Token::SemiColon || is_one_of(&pair[0], &["declare"]));
    let implicit = ["found", "sqlerrm", "sqlstate"].map(String::from);
    let declared: BTreeSet<String> = starts.filter_map(|pair| variable(&pair[1])).chain(implicit).collect();
    let outer_name = |argument: &[Token]| match argument {
        [only] => variable(only).filter(|name| !declared.contains(name) && (!has_new_scope || name.starts_with('$'))),
        _ => None,
    };

    let site = |at: usize| {
        let (qualifier, name) = match &tokens[..at] {
            [.., qualifier, Token::Period, name] => (ident(qualifier), ident(name)?),
            [.., name] => (None, ident(name)?),
            [] => return None,
        };
        let arguments = split_list(&tokens[at + 1..]).map(|list| list.into_iter().map(outer_name).collect());
        Some(CallSite { qualifier, name, arguments })
    };
    (0..tokens.len()).filter(|at| tokens[*at] == Token::LParen).filter_map(site).collect()
}

/// The arguments in the tokens after an opening parenthesis.
fn split_list(tokens: &[Token]) -> Option<Vec<&[Token]>> {
    let mut arguments = Vec::new();
    let mut start = 0;
    let mut depth = 0_usize;
    for (at, token) in tokens.iter().enumerate().take(LIST_TOKENS_MAX) {
        match token {
            Token::RParen if at == 0 => return Some(arguments),
            Token::RParen if depth == 0 => {
                arguments.push(&tokens[start..at]);
                return Some(arguments);
            }
            Token::Comma if depth == 0 => {
                arguments.push(&tokens[start..at]);
                start = at + 1;
            }
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket => depth = depth.checked_sub(1)?,
            Token::Mul if at == 0 => return None,
            _ if depth == 0 && is_one_of(token, &SPECIAL_SYNTAX) => return None,
            _ => {}
        }
    }
    None
}

fn ident(token: &Token) -> Option<Ident> {
    let Token::Word(word) = token else { return None };
    Some(Ident { quote_style: word.quote_style, ..Ident::new(word.value.as_str()) })
}

/// The normalized name in a token, unless its case is in doubt.
fn variable(token: &Token) -> Option<String> {
    match token {
        Token::Placeholder(text) => Some(text.clone()),
        Token::Word(word) if !word.value.is_ascii() => None,
        Token::Word(word) if word.quote_style.is_some() => Some(word.value.clone()),
        Token::Word(word) => Some(word.value.to_ascii_lowercase()),
        _ => None,
    }
}

fn is_one_of(token: &Token, words: &[&str]) -> bool {
    matches!(token, Token::Word(word) if words.iter().any(|known| word.value.eq_ignore_ascii_case(known)))
}
