//! What a text takes in memory while it is parsed, and afterwards.
//!
//! Trees are many times as large as their text: a literal in a list of a million costs as much as one by itself. So room is taken for
//! each token as it is made, before any tree is built.

use std::sync::Arc;

use sql_context::interrupt::guarded;
use sql_context::memory::Hold;
use sql_error::SqlError;
use sql_parser::{Statement, TokenCount};

/// What a token takes while its statement is parsed and planned: itself, and its part of a tree.
const PARSING_BYTES: usize = 384;
/// What is left of that once it is: its part of the tree, and of a plan.
const KEPT_BYTES: usize = 192;
/// What a statement takes besides.
const STATEMENT_BYTES: usize = 1 << 10;

/// The statements of a text, which share a hold for what they take. It `has_escapes` where `standard_conforming_strings` is off.
///
/// # Errors
/// As [`sql_parser::parse`]; 53200.
pub(super) fn parse_held(text: &str, has_escapes: bool, mut hold: Hold) -> Result<Vec<Statement>, SqlError> {
    let bytes = |copies: usize, token_bytes: usize, count: TokenCount| {
        copies * text.len() + count.tokens * token_bytes + (1 + count.semicolons) * STATEMENT_BYTES
    };
    // The text is there whole, by statements, and in literals.
    let mut all = TokenCount::default();
    hold.resize(bytes(3, PARSING_BYTES, all))?;
    let mut admit = |count| {
        all = count;
        hold.resize(bytes(3, PARSING_BYTES, count))
    };
    let standard = has_escapes.then(|| sql_parser::with_standard_strings(text, &mut admit)).transpose()?;
    let mut statements = guarded(|| sql_parser::parse_counted(standard.as_deref().unwrap_or(text), admit))?;
    hold.resize(bytes(2, KEPT_BYTES, all))?;
    let hold = Arc::new(hold);
    statements.iter_mut().for_each(|statement| statement.hold = Some(hold.clone()));
    Ok(statements)
}

#[cfg(test)]
mod tests {
    use sql_context::memory::{ClientMemory, Pool};

    use super::*;

    #[test]
    fn no_quote_hides_the_tokens_behind_it() {
        let memory = ClientMemory::new(&Pool::new(8 << 20));
        let list = ", 1".repeat(20_000);
        for start in ["1", "1 /* it's */", "1 -- it's\n", "$$'$$", r"E'\''"] {
            let refused =
                parse_held(&format!("SELECT 1 IN ({start}{list})"), false, memory.nothing()).expect_err(start);
            assert_eq!((refused.code, memory.held_bytes()), ("53200", 0), "{start}");
        }
        let text = format!("SELECT '{list}'");
        let statements = parse_held(&text, false, memory.nothing()).expect("a string is one token");
        assert_eq!(memory.held_bytes(), 2 * text.len() + 2 * KEPT_BYTES + STATEMENT_BYTES);
        drop(statements);
        assert_eq!(memory.held_bytes(), 0);
    }
}
