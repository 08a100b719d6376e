//! Literals whose value depends on the time or the time zone.
//!
//! Legacy text is parsed on each use, so `DEFAULT 'now'` follows the clock and `'2024-01-01'::timestamptz` follows the
//! writer's time zone. The values at creation are unknown, and freezing any others would change what applications store.
//! Such a literal therefore becomes a cast that is evaluated at run time: `('now'::text)::timestamptz`.

use std::sync::Arc;

use sql_catalog::definition::{Constant, Definition, NodeKind, StoredDefinition, Tree};
use sql_catalog::pg_catalog::Context;
use sql_context::SessionView;
use sql_error::SqlError;
use sql_parser::string_literals;
use sql_types::{PgType, TimeZone, TypeSettings, parse_text, to_text};

/// Two times, in microseconds, with zones, in seconds east. Any literal that depends on either differs between them.
const DISTANT: [(i64, i32); 2] = [(0, -11 * 3600), (1 << 50, 11 * 3600 + 60)];

/// A context at two distant times and places.
pub(super) fn distant_contexts(context: &Context) -> [Context; 2] {
    DISTANT.map(|(transaction_micros, east)| {
        let types =
            TypeSettings { transaction_micros, timezone: TimeZone::fixed(east), ..context.session.types.clone() };
        let session = Arc::new(SessionView { base: context.session.base.clone(), types });
        Context { catalog: context.catalog.clone(), session }
    })
}

/// Replaces the constants that differ between two resolutions of `text`, under these `settings`, with run-time casts.
pub(super) fn defer(
    first: StoredDefinition,
    second: impl FnOnce() -> Result<StoredDefinition, SqlError>,
    text: &str,
    settings: [&TypeSettings; 2],
) -> Result<StoredDefinition, SqlError> {
    let Some(one) = first.resolved().filter(|tree| may_vary(tree)) else { return Ok(first) };
    let second = second()?;
    let unstable = || SqlError::unsupported("resolving a literal that depends on the time or the time zone");
    let other = second.resolved().filter(|other| other.nodes.len() == one.nodes.len()).ok_or_else(unstable)?;

    let literals = string_literals(text);
    let values = |literal: &str, ty: PgType| settings.map(|settings| constant(literal, ty, settings));
    let mut tree = Tree::clone(one);

    for (index, (one, other)) in one.nodes.iter().zip(&other.nodes).enumerate().filter(|(_, pair)| pair.0 != pair.1) {
        let found = [one, other].map(|node| Some(node.kind.clone()));
        let literal = literals.iter().find(|literal| values(literal, one.ty.base) == found).ok_or_else(unstable)?;

        // A local time is kept as a timestamp, so that it does not come to depend on DateStyle.
        let operand = match values(literal, PgType::Timestamp) {
            [Some(local), Some(same)] if local == same && one.ty.base == PgType::TimestampTz => {
                tree.add(local, Vec::new(), PgType::Timestamp)
            }
            _ => tree.add(NodeKind::Constant(Constant::Text(literal.clone())), Vec::new(), PgType::Text),
        };
        tree.nodes[index].kind = NodeKind::Cast;
        tree.nodes[index].args = vec![operand];
    }
    Ok(Definition::from(tree).into())
}

/// Whether a tree has a constant that can contain a date or a time.
fn may_vary(tree: &Tree) -> bool {
    tree.nodes.iter().filter(|node| matches!(node.kind, NodeKind::Constant(_))).any(|node| {
        let scalar = node.ty.base.element().unwrap_or(node.ty.base);
        scalar.is_row() || scalar.subtype().unwrap_or(scalar).category() == 'D'
    })
}

fn constant(literal: &str, ty: PgType, settings: &TypeSettings) -> Option<NodeKind> {
    let value = parse_text(literal, ty, -1, settings).ok()?;
    Some(NodeKind::Constant(Constant::Text(to_text(&value, ty, -1, &TypeSettings::default()))))
}
