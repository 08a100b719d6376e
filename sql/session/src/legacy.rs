//! Inspects the views that are stored as SQL text.
//!
//! Releases 0.1 and 0.2 stored such text. This stays for as long as their stores, and backups with their text,
//! must open.

use sql_bind::name_parts;
use sql_catalog::Table;
use sql_error::stack::{KEPT_LEVELS_MAX, with_room};
use sql_parser::parse_view;

/// How many FROM items of a view's text have this relation's name.
pub(crate) fn mentions(text: &str, relation: &Table) -> usize {
    let statement = parse_view(text);
    let Some(tree) = statement.as_ref().ok().and_then(|statement| statement.ast()) else { return 0 };

    with_room(KEPT_LEVELS_MAX, || {
        sql_parser::count_relations(tree, |name| {
            name_parts(name).is_ok_and(|parts| parts.last() == Some(&relation.name))
        })
    })
}
