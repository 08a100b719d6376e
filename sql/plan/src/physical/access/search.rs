//! Matches conditions to the columns of an inverted index. Each column serves conditions independently of the others.

use sql_bind::tree::{Comparison, Expr, Op, Scan};
use sql_catalog::IndexColumn;
use sql_storage::TermKind;
use sql_types::{Datum, PgType};

use super::{bound, equal, is_value, is_zoned, regions};
use crate::physical::scan::{Bound, Equal, Path, SearchOperator};

/// The search of an index for all conditions that it serves.
pub(super) fn path(scan: &Scan, place: usize, conditions: &[&Expr]) -> Option<Path> {
    let index = &scan.table.indexes[place];
    let bounds = conditions.iter().filter_map(|condition| {
        index.declared_columns().iter().enumerate().find_map(|(column, part)| {
            let kind = scan.table.term_kind(index, column);
            let compared = kind.is_ordered().then(|| comparison(scan, part, condition)).flatten();
            let (operator, value) = compared.or_else(|| operation(scan, part, kind, condition))?;
            Some(Bound::Search(column, operator, value))
        })
    });

    let equal = Vec::from_iter(scan.table.is_regional().then(|| regions::choose(scan, conditions).0));
    Some(Path { index: Some(place), equal, bounds: bounds.collect() }).filter(Path::is_search)
}

/// A condition that an ordered index on the column would serve.
fn comparison(scan: &Scan, part: &IndexColumn, condition: &Expr) -> Option<(SearchOperator, Expr)> {
    Some(match equal(scan, part, condition) {
        Some((Equal::Value(value), _)) => (SearchOperator::Compare(Comparison::Equal), value),
        Some((Equal::Any(array), _)) => (SearchOperator::AnyOf, array),
        Some((Equal::Null, _)) => (SearchOperator::IsNull, Expr::constant(Datum::Null, PgType::Bool)),
        _ if condition.op == Op::Or || condition.args.iter().any(|side| is_zoned(scan, part, side)) => return None,
        _ => match bound(scan, std::slice::from_ref(part), condition)? {
            Bound::Compare(by, mut values) => (SearchOperator::Compare(by), values.pop()?),
            Bound::Like(pattern) => (SearchOperator::Prefix, pattern),
            _ => return None,
        },
    })
}

fn operation(scan: &Scan, part: &IndexColumn, kind: TermKind, condition: &Expr) -> Option<(SearchOperator, Expr)> {
    let (symbol, left, right) = match (&condition.op, &condition.args[..]) {
        // Trigrams are folded without regard to the language.
        (Op::Call(function), _)
            if matches!(function.name, "~~*" | "citext_like") && function.letters.has_tailored_case() =>
        {
            return None;
        }
        (Op::Compare(_), [left, _]) if left.ty.base == PgType::Citext => return None,
        (Op::Call(function), [left, right]) => (function.name, left, right),
        (Op::Compare(by), [left, right]) => (by.symbol(), left, right),
        _ => return None,
    };
    let (symbol, key, value) =
        if is_value(scan, left) { (commutator(symbol)?, right, left) } else { (symbol, left, right) };

    let is_relabeled = matches!(
        (&key.op, key.args.first().map(|arg| arg.ty.base), key.ty.base),
        (Op::Cast(_), Some(PgType::Varchar | PgType::Citext), PgType::Text)
            | (Op::Cast(_), Some(PgType::Cidr), PgType::Inet)
    );
    let is_column =
        scan.is_column(part.column_id, key) || (is_relabeled && scan.is_column(part.column_id, &key.args[0]));

    (is_column && kind.operators().contains(&symbol) && is_value(scan, value))
        .then(|| (SearchOperator::Symbol(symbol), value.clone()))
}

/// The operator that gives the same result for swapped operands.
fn commutator(symbol: &'static str) -> Option<&'static str> {
    const PAIRS: [[&str; 2]; 6] =
        [["@>", "<@"], ["<<", ">>"], ["<<=", ">>="], ["<<|", "|>>"], ["<%", "%>"], ["<<%", "%>>"]];
    match symbol {
        "=" | "~=" | "&&" | "-|-" | "%" | "@@" => Some(symbol),
        _ => PAIRS.into_iter().find(|pair| pair.contains(&symbol))?.into_iter().find(|other| *other != symbol),
    }
}
