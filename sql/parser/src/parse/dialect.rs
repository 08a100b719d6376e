//! PostgreSQL's dialect as the parser library has it, held to time that grows with the text.
//!
//! The library tries one way to read what it sees, and another when that fails. Where such choices nest, it may take twice as long for each
//! level: always for arguments of functions, which it takes for named by expressions first, and for mistakes within casts and their kin. The
//! former is switched off, as names of arguments are words; for the rest there is a bound on what it does.

use std::any::TypeId;
use std::cell::Cell;

use sqlparser::ast::{BinaryOperator, ColumnOption, Expr, Ident, ObjectNamePart, PrimaryKeyConstraint, UnaryOperator};
use sqlparser::dialect::{Dialect, PostgreSqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

/// How often the library may begin to read an expression, for each token.
const STEPS_A_TOKEN: usize = 64;
/// How often it may in any case.
const STEPS_MIN: usize = 10_000;

/// The dialect, for one text.
#[derive(Debug)]
pub(super) struct Postgres {
    library: PostgreSqlDialect,
    steps_left: Cell<usize>,
}

impl Postgres {
    /// For a text of so many tokens.
    pub fn for_tokens(tokens: usize) -> Self {
        Postgres { library: PostgreSqlDialect {}, steps_left: Cell::new(tokens * STEPS_A_TOKEN + STEPS_MIN) }
    }
}

macro_rules! as_the_library {
    ($($what:ident),* $(,)?) => {
        $(fn $what(&self) -> bool {
            self.library.$what()
        })*
    };
}

impl Dialect for Postgres {
    fn dialect(&self) -> TypeId {
        self.library.dialect()
    }

    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        let left = self.steps_left.get().checked_sub(1);
        self.steps_left.set(left.unwrap_or(0));
        if left.is_none() {
            // The one error after which the library tries no other way.
            return Some(Err(ParserError::RecursionLimitExceeded));
        }
        // With PostgreSQL's precedences: `~1 + 1` is `~(1 + 1)`, `-2 ^ 2` is 4, and NOT ends no earlier before EXISTS than elsewhere.
        let (op, precedence) = match &parser.peek_token_ref().token {
            Token::Tilde => (UnaryOperator::BitwiseNot, Precedence::PgOther),
            Token::AtSign => (UnaryOperator::PGAbs, Precedence::PgOther),
            Token::PGSquareRoot => (UnaryOperator::PGSquareRoot, Precedence::PgOther),
            Token::PGCubeRoot => (UnaryOperator::PGCubeRoot, Precedence::PgOther),
            Token::Minus => (UnaryOperator::Minus, Precedence::Caret),
            Token::Word(word) if word.keyword == Keyword::NOT => (UnaryOperator::Not, Precedence::UnaryNot),
            _ => return None,
        };
        parser.advance_token();
        let operand = parser.parse_subexpr(self.prec_value(precedence));
        Some(operand.map(|operand| Expr::UnaryOp { op, expr: Box::new(operand) }))
    }

    /// `IS DISTINCT FROM`, whose operand sqlparser would read past AND and OR; and `LIKE ANY` and `LIKE ALL`.
    fn parse_infix(&self, parser: &mut Parser<'_>, left: &Expr, precedence: u8) -> Option<Result<Expr, ParserError>> {
        use Keyword::{ALL, ANY, DISTINCT, FROM, ILIKE, IS, LIKE, NOT, SOME};
        let keyword = |at| {
            if let Token::Word(word) = &parser.peek_nth_token_ref(at).token { word.keyword } else { Keyword::NoKeyword }
        };
        if !matches!(keyword(0), IS | NOT | LIKE | ILIKE) {
            return None;
        }
        let words = [0, 1, 2, 3].map(keyword);
        let (count, like) = match words {
            [IS, DISTINCT, FROM, _] => (3, None),
            [IS, NOT, DISTINCT, FROM] => (4, None),
            [LIKE, ANY | SOME | ALL, ..] => (2, Some(BinaryOperator::PGLikeMatch)),
            [ILIKE, ANY | SOME | ALL, ..] => (2, Some(BinaryOperator::PGILikeMatch)),
            [NOT, LIKE, ANY | SOME | ALL, _] => (3, Some(BinaryOperator::PGNotLikeMatch)),
            [NOT, ILIKE, ANY | SOME | ALL, _] => (3, Some(BinaryOperator::PGNotILikeMatch)),
            _ => return None,
        };
        (0..count).for_each(|_| parser.advance_token());
        let left = Box::new(left.clone());
        Some(parser.parse_subexpr(precedence).map(Box::new).map(|right| match like {
            Some(compare_op) if words[count - 1] == ALL => Expr::AllOp { left, compare_op, right },
            Some(compare_op) => Expr::AnyOp { left, compare_op, right, is_some: false },
            None if words[1] == NOT => Expr::IsNotDistinctFrom(left, right),
            None => Expr::IsDistinctFrom(left, right),
        }))
    }

    fn is_identifier_generating_function_name(&self, part: &Ident, _: &[ObjectNamePart]) -> bool {
        super::subscripted::is_call(part)
    }

    fn supports_select_expr_star(&self) -> bool {
        true
    }

    /// `PRIMARY KEY USING HASH`, which the library knows as a constraint of the table only.
    fn parse_column_option(
        &self,
        parser: &mut Parser<'_>,
    ) -> Result<Option<Result<Option<ColumnOption>, ParserError>>, ParserError> {
        if !parser.parse_keywords(&[Keyword::PRIMARY, Keyword::KEY]) {
            return Ok(None);
        }
        Ok(Some(Ok(Some(ColumnOption::PrimaryKey(PrimaryKeyConstraint {
            name: None,
            index_name: None,
            index_type: None,
            columns: Vec::new(),
            index_options: parser.parse_index_options()?,
            characteristics: parser.parse_constraint_characteristics()?,
        })))))
    }

    fn supports_named_fn_args_with_expr_name(&self) -> bool {
        false
    }

    fn identifier_quote_style(&self, identifier: &str) -> Option<char> {
        self.library.identifier_quote_style(identifier)
    }

    fn is_delimited_identifier_start(&self, ch: char) -> bool {
        self.library.is_delimited_identifier_start(ch)
    }

    fn is_identifier_start(&self, ch: char) -> bool {
        self.library.is_identifier_start(ch)
    }

    fn is_identifier_part(&self, ch: char) -> bool {
        self.library.is_identifier_part(ch)
    }

    fn is_custom_operator_part(&self, ch: char) -> bool {
        self.library.is_custom_operator_part(ch)
    }

    fn is_reserved_for_identifier(&self, keyword: Keyword) -> bool {
        self.library.is_reserved_for_identifier(keyword)
    }

    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        self.library.get_next_precedence(parser)
    }

    fn prec_value(&self, precedence: Precedence) -> u8 {
        self.library.prec_value(precedence)
    }

    as_the_library!(
        allow_extract_custom,
        allow_extract_single_quotes,
        supports_alter_column_type_using,
        supports_array_typedef_with_brackets,
        supports_bitwise_shift_operators,
        supports_comma_separated_trim,
        supports_comment_on,
        supports_comment_optimizer_hint,
        supports_create_index_with_clause,
        supports_create_table_like_parenthesized,
        supports_empty_projections,
        supports_explain_with_utility_options,
        supports_factorial_operator,
        supports_filter_during_aggregation,
        supports_geometric_types,
        supports_group_by_expr,
        supports_insert_table_alias,
        supports_interval_options,
        supports_listen_notify,
        supports_load_extension,
        supports_named_fn_args_with_colon_operator,
        supports_nested_comments,
        supports_notnull_operator,
        supports_numeric_literal_underscores,
        supports_select_wildcard_with_alias,
        supports_set_names,
        supports_string_escape_constant,
        supports_unicode_string_literal,
        supports_xml_expressions,
    );
}
