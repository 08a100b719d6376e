//! Translates required orders, and matches them with indexes.

use sql_bind::tree::{ColumnId, Expr, Scan, Traits};
use sql_catalog::IndexColumn;
use sql_types::{Collator, PgType};

use super::properties::OrderKey;
use super::scan::{Equal, Path};
use crate::mutation::{self, Mutant};

/// Larger sort keys are not traced to an index: nested views could double their size at each level.
const VALUE_NODES_MAX: usize = 256;

/// The longest prefix of an order that can be expressed without these computed columns.
pub(super) fn below_map(order: Vec<OrderKey>, computed: &[(ColumnId, Expr)]) -> Vec<OrderKey> {
    let expand = |value: &mut Expr, excluded: Traits| {
        computed.iter().rev().all(|(id, definition)| {
            if !value.uses(|used| used == *id) {
                return true;
            }
            value.walk_mut(&mut |part| match part.as_column() == Some(*id) {
                true => part.clone_from(definition),
                false => part.traits = part.args.iter().fold(part.traits, |traits, arg| traits | arg.traits),
            });

            let mut nodes = 0;
            value.walk(&mut |_| nodes += 1);
            nodes <= VALUE_NODES_MAX && !value.traits.has(excluded)
        })
    };

    let translate = |mut key: OrderKey| {
        // A subquery may give the vector to search for.
        let excluded = if key.is_approximate { Traits::VOLATILE } else { Traits::VOLATILE | Traits::SUBQUERY };
        key.values.retain_mut(|value| expand(value, excluded));
        (!key.values.is_empty()).then_some(key)
    };
    order.into_iter().map_while(translate).collect()
}

/// The number of leading keys in which two orders agree.
pub(super) fn common_prefix(one: &[OrderKey], other: &[OrderKey]) -> usize {
    let is_same = |a: &Expr, b: &Expr| a == b || plain_column(a).is_some_and(|id| plain_column(b) == Some(id));
    let agree = |(one, other): &(&OrderKey, &OrderKey)| {
        (one.descending, one.nulls_first) == (other.descending, other.nulls_first)
            && one.values.iter().any(|a| other.values.iter().any(|b| is_same(a, b)))
    };
    one.iter().zip(other).take_while(agree).count()
}

/// The column whose values compare like those of an expression.
pub(super) fn plain_column(value: &Expr) -> Option<ColumnId> {
    value.without_widening().as_column()
}

/// The column that is equal in exactly those rows in which an expression is equal.
pub(super) fn distinguished_column(value: &Expr) -> Option<ColumnId> {
    match value.as_sort_key() {
        Some((text, collator)) if matches!(text.ty.base, PgType::Text | PgType::Varchar) => {
            plain_column(text).filter(|_| collator.is_deterministic())
        }
        _ => plain_column(value),
    }
}

/// Whether values of two types compare and hash as if they had one type.
pub(super) fn are_alike(left: PgType, right: PgType) -> bool {
    left == right
        || (left.is_integer() && right.is_integer())
        || [left, right].iter().all(|ty| matches!(ty, PgType::Text | PgType::Varchar))
}

/// The collator under which a key sorts by an index column, if it sorts by that column.
pub(super) fn collator_for(scan: &Scan, part: &IndexColumn, key: &OrderKey) -> Option<Option<Collator>> {
    key.values.iter().find_map(|value| {
        let (value, collator) = value.as_sort_key().map_or((value, None), |(text, collator)| (text, Some(collator)));
        [value, value.without_widening()].iter().any(|form| scan.is_column(part.column_id, form)).then_some(collator)
    })
}

/// Whether a key is computed from a table's row alone.
pub(super) fn is_of_table(scan: &Scan, key: &OrderKey) -> bool {
    key.values.iter().any(|value| value.uses(|_| true) && !value.uses(|id| scan.position(id).is_none()))
}

/// The number of leading keys that the rows of a path follow.
pub(super) fn provided_by_index(scan: &Scan, path: &Path, reverse: bool, order: &[OrderKey]) -> usize {
    let table = &*scan.table;
    let index = path.index_in(table);
    let is_unusable = [index, &table.primary]
        .into_iter()
        .any(|index| table.has_deep_jsonb(index) || index.has_outdated_keys() || index.is_invalid);
    if is_unusable || !index.kind().has_value_keys() {
        return 0;
    }

    // Entries are sorted by the index's columns, then by the primary key. Regions are merged by the rest of their keys,
    // which may tie if the index was declared with the region.
    let is_merged = path.spans_regions(table);
    let has_ties = is_merged && index.implicit_columns == 0;
    let suffix = table.primary.declared_columns().iter().filter(|_| path.index.is_some() && !has_ties);
    let parts = index.columns.iter().chain(suffix).enumerate().skip(usize::from(is_merged));

    // A column varies unless the path fixes it, or it repeats an earlier one.
    let mut fixed: Vec<&IndexColumn> = Vec::new();
    let mut varying: Vec<&IndexColumn> = Vec::new();
    for (at, part) in parts {
        let repeats =
            |earlier: &&IndexColumn| earlier.column_id == part.column_id && earlier.collation.equality().is_none();
        if matches!(path.equal.get(at), Some(Equal::Value(_) | Equal::Null)) {
            fixed.push(part);
        } else if !fixed.iter().chain(&varying).any(repeats) {
            varying.push(part);
        }
    }

    let is_constant = |part: &IndexColumn, key: &OrderKey| {
        collator_for(scan, part, key)
            .is_some_and(|wanted| part.collation.equality().is_none_or(|own| Some(own) == wanted))
    };
    // Every bound excludes NULL.
    let bounded = index.columns.get(path.equal.len()).filter(|_| !path.bounds.is_empty()).map(|part| part.column_id);
    let follows = |part: &IndexColumn, key: &OrderKey| {
        let has_nulls =
            bounded != Some(part.column_id) && table.column_by_id(part.column_id).is_none_or(|column| column.nullable);
        collator_for(scan, part, key)
            .is_some_and(|wanted| wanted == part.collation.collator || mutation::is(Mutant::SortCollation))
            && (part.descending != reverse) == key.descending
            && (!has_nulls || key.nulls_first.is_none_or(|first| (part.nulls_first != reverse) == first))
    };

    // After the last column, no two rows are equal.
    let mut varying = varying.into_iter();
    let is_provided = |key: &&OrderKey| {
        fixed.iter().any(|part| is_constant(part, key))
            || varying.next().map_or(!has_ties && is_of_table(scan, key), |part| follows(part, key))
    };
    order.iter().take_while(is_provided).count()
}
