//! Subscripts where a column is assigned to: `UPDATE t SET a[1] = …`, `INSERT INTO t (a[1:2]) …`.
//!
//! sqlparser reads a name there and nothing else, but lets a dialect say that a part of a name is a call. So the subscripts are made the
//! argument of a call whose name no text can spell: `a[1][2]` becomes `a.[subscripts]("of"[1][2])`. They are then expressions within
//! the statement's tree like all others.

use sqlparser::ast::{AccessExpr, Expr, FunctionArg, FunctionArgExpr, Ident, ObjectName, ObjectNamePart};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// No name of PostgreSQL's dialect is quoted so.
const MARK: char = '[';

/// The column and the subscripts of a target of assignment, if it has subscripts.
pub fn subscripted_target(name: &ObjectName) -> Option<(&Ident, &[AccessExpr])> {
    let [ObjectNamePart::Identifier(column), ObjectNamePart::Function(call)] = &name.0[..] else { return None };
    match &call.args[..] {
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::CompoundFieldAccess { access_chain, .. }))] => {
            Some((column, access_chain))
        }
        _ => None,
    }
}

/// Whether a part of a name is the call that holds subscripts.
pub(super) fn is_call(part: &Ident) -> bool {
    part.quote_style == Some(MARK)
}

/// What the tokens are within one pair of parentheses or brackets.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Elsewhere,
    /// Behind UPDATE, before SET.
    UpdateHead,
    /// Behind INSERT, before its columns.
    InsertHead,
    /// A list whose entries begin with a target.
    Targets,
    /// Within a subscript of a target.
    Subscript,
}

/// Puts the subscripts of targets into calls.
pub(super) fn enclose(tokens: &mut Vec<TokenWithSpan>) {
    if !tokens.iter().any(|token| token.token == Token::LBracket) {
        return;
    }
    let mut rest =
        std::mem::take(tokens).into_iter().filter(|token| !matches!(token.token, Token::Whitespace(_))).peekable();
    let (mut place, mut outer, mut is_at_target) = (Place::Elsewhere, Vec::new(), false);
    let mut is_in_call = false;
    while let Some(token) = rest.next() {
        let next = rest.peek().map_or(&Token::EOF, |next| &next.token);
        let (was_at_target, mut added) = (std::mem::take(&mut is_at_target), Vec::new());
        match (&token.token, place) {
            (Token::Word(_), _) if was_at_target && *next == Token::LBracket => {
                let (call, root) = (Token::make_word("subscripts", Some(MARK)), Token::make_word("of", Some('"')));
                (added, is_in_call) = (vec![Token::Period, call, Token::LParen, root], true);
            }
            (Token::Word(word), _) => {
                is_at_target = (word.keyword, place) == (Keyword::SET, Place::UpdateHead);
                place = after_word(place, word.keyword, keyword_of(next));
            }
            (Token::Comma, Place::Targets) => is_at_target = true,
            (Token::LBracket, _) => {
                outer.push(place);
                place = if std::mem::take(&mut is_in_call) { Place::Subscript } else { Place::Elsewhere };
            }
            (Token::LParen, _) => {
                is_at_target = (was_at_target || place == Place::InsertHead) && !begins_query(next);
                outer.push(if place == Place::InsertHead { Place::Elsewhere } else { place });
                place = if is_at_target { Place::Targets } else { Place::Elsewhere };
            }
            (Token::RBracket | Token::RParen, _) => {
                is_in_call = place == Place::Subscript && *next == Token::LBracket;
                added.extend((place == Place::Subscript && !is_in_call).then_some(Token::RParen));
                place = outer.pop().unwrap_or(Place::Elsewhere);
            }
            _ => {}
        }
        let span = token.span;
        tokens.push(token);
        tokens.extend(added.into_iter().map(|token| TokenWithSpan { token, span }));
    }
}

fn keyword_of(token: &Token) -> Keyword {
    if let Token::Word(word) = token { word.keyword } else { Keyword::NoKeyword }
}

fn begins_query(token: &Token) -> bool {
    *token == Token::LParen || matches!(keyword_of(token), Keyword::SELECT | Keyword::WITH | Keyword::VALUES)
}

fn after_word(place: Place, word: Keyword, next: Keyword) -> Place {
    match (place, word) {
        (Place::Elsewhere, Keyword::UPDATE) => Place::UpdateHead,
        (Place::Elsewhere, Keyword::INSERT) if next == Keyword::INTO => Place::InsertHead,
        (Place::UpdateHead, Keyword::SET) => Place::Targets,
        (Place::InsertHead, Keyword::VALUES | Keyword::SELECT | Keyword::WITH | Keyword::TABLE)
        | (Place::Targets, Keyword::RETURNING) => Place::Elsewhere,
        _ => place,
    }
}
