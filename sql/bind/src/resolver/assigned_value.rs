//! Recognizes the syntax that is special in SET clauses and in the VALUES lists of INSERT.

use sqlparser::ast::{self, FunctionArg, FunctionArgExpr};

use crate::names::name_parts;

/// The fields of `(a, b)` or of `ROW(a, b)`.
pub(crate) fn row_fields(row: &ast::Expr) -> Option<Vec<&ast::Expr>> {
    match row {
        ast::Expr::Tuple(fields) => Some(fields.iter().collect()),
        ast::Expr::Function(ast::Function { name, args: ast::FunctionArguments::List(list), .. })
            if name_parts(name).ok()? == ["row"] =>
        {
            list.args
                .iter()
                .map(
                    |arg| if let FunctionArg::Unnamed(FunctionArgExpr::Expr(field)) = arg { Some(field) } else { None },
                )
                .collect()
        }
        _ => None,
    }
}

/// Whether an expression is the word DEFAULT.
pub(crate) fn is_default(expr: &ast::Expr) -> bool {
    matches!(expr, ast::Expr::Identifier(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("default"))
}

/// Whether this is `t.*` or `(row).*`.
pub(super) fn is_star(syntax: &ast::Expr) -> bool {
    match syntax {
        ast::Expr::CompoundFieldAccess { access_chain, .. } => {
            matches!(access_chain.last(), Some(ast::AccessExpr::Dot(ast::Expr::Wildcard(_))))
        }
        other => matches!(other, ast::Expr::QualifiedWildcard(..)),
    }
}
