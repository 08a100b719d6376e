//! Derives conditions from the equalities of a join.
//!
//! ```text
//!   a.x = b.x AND a.x = $1    ─▶  b.x = $1
//!   a.x = b.x AND b.x = c.x   ─▶  a.x = c.x
//! ```
//!
//! Only equalities that cannot fail are derived, so it does not matter which rows they are tested for.

use std::collections::{BTreeMap, BTreeSet};

use sql_bind::tree::{ColumnId, Columns, Comparison, Expr, Op};
use sql_types::PgType;

use super::{Item, Waiting};
use crate::logical::conditions::compared_column;
use crate::rules::indexes::scan_below;

/// Nothing is derived for larger joins: the work is quadratic.
const ITEMS_MAX: usize = 16;
const CONDITIONS_MAX: usize = 64;

/// An equality between columns of two items.
struct Edge<'a> {
    sides: [&'a Expr; 2],
    items: [usize; 2],
}

impl<'a> Edge<'a> {
    fn of(condition: &'a Expr, items: &[Item]) -> Option<Self> {
        let (Op::Compare(Comparison::Equal), [one, other]) = (&condition.op, &condition.args[..]) else { return None };
        let item_of = |side: &Expr| {
            let id = compared_column(side)?;
            items.iter().position(|item| item.defined.contains(&id))
        };
        let edge = Edge { sides: [one, other], items: [item_of(one)?, item_of(other)?] };

        let (one, other) = (one.ty.base, other.ty.base);
        let is_transitive = (one == other && one != PgType::Record) || (one.is_integer() && other.is_integer());
        (is_transitive && edge.items[0] != edge.items[1]).then_some(edge)
    }

    fn pair(&self) -> (usize, usize) {
        (self.items[0].min(self.items[1]), self.items[0].max(self.items[1]))
    }
}

fn equal(one: &Expr, other: &Expr) -> Expr {
    Expr::test(Op::Compare(Comparison::Equal), vec![one.clone(), other.clone()])
}

/// The constant or parameter that the conditions equate `key` with.
fn fixed_value<'a>(key: &Expr, conditions: &'a [Expr]) -> Option<&'a Expr> {
    conditions.iter().find_map(|condition| match (&condition.op, &condition.args[..]) {
        (Op::Compare(Comparison::Equal), [side, value] | [value, side])
            if matches!(value.op, Op::Const(_) | Op::Param(_)) && side == key =>
        {
            Some(value)
        }
        _ => None,
    })
}

/// A join equality with one side replaced by its constant value.
struct Derived {
    position: usize,
    condition: Expr,
    /// Another equality still joins the two items, as with a tenant ID in a composite key.
    replaces: bool,
}

/// Copies constants across join equalities, where an index lookup would not bring them there.
pub(super) fn propagate_constants(items: &mut [Item], conditions: &mut Vec<Expr>) {
    if items.len() > ITEMS_MAX || conditions.len() > CONDITIONS_MAX {
        return;
    }

    while let Some(derived) = derive(items, conditions, conditions, |target| items[target].on.is_none()) {
        derived.add_to(conditions);
    }
    for place in 0..items.len() {
        while let Some(on) = &items[place].on
            && let Some(derived) = derive(items, on, conditions, |target| target == place)
        {
            derived.add_to(items[place].on.get_or_insert_default());
        }
    }
}

fn derive(items: &[Item], joining: &[Expr], known: &[Expr], is_target: impl Fn(usize) -> bool) -> Option<Derived> {
    let edges =
        joining.iter().enumerate().filter_map(|(position, condition)| Some((position, Edge::of(condition, items)?)));
    let edges = Vec::from_iter(edges);

    edges.iter().flat_map(|edge| [(edge, 0), (edge, 1)]).find_map(|((position, edge), to)| {
        let value = fixed_value(edge.sides[1 - to], known)?;
        let replaces = edges.iter().filter(|(_, other)| other.pair() == edge.pair()).count() > 1;
        let gains = replaces || scan_below(&items[edge.items[to]].rel).is_none();
        (gains && is_target(edge.items[to]) && fixed_value(edge.sides[to], joining).is_none()).then(|| Derived {
            position: *position,
            condition: equal(edge.sides[to], value),
            replaces,
        })
    })
}

impl Derived {
    fn add_to(self, conditions: &mut Vec<Expr>) {
        if self.replaces { conditions[self.position] = self.condition } else { conditions.push(self.condition) }
    }
}

/// Adds the missing equalities among three or more equal columns of different items, and sets [`Waiting::class`].
pub(super) fn add_transitive(items: &[Item], waiting: &mut Vec<Waiting>) {
    if !(3..=ITEMS_MAX).contains(&items.len()) || waiting.len() > CONDITIONS_MAX {
        return;
    }

    // By column: its class, its item, and a reference to it.
    let mut members = BTreeMap::<ColumnId, (ColumnId, usize, Expr)>::new();
    let mut written = BTreeMap::new();
    for (position, Waiting { condition, .. }) in waiting.iter().enumerate() {
        let edge = Edge::of(condition, items).filter(|edge| edge.items.iter().all(|item| items[*item].on.is_none()));
        let Some(Edge { sides, items }) = edge else { continue };
        let [Some(one), Some(other)] = sides.map(Expr::as_column) else { continue };

        let kept = members.entry(one).or_insert((one, items[0], sides[0].clone())).0;
        let merged = members.entry(other).or_insert((other, items[1], sides[1].clone())).0;
        members.values_mut().filter(|member| member.0 == merged).for_each(|member| member.0 = kept);
        written.insert(Columns::from([one, other]), position);
    }

    for (id, (class, _, column)) in &members {
        let peers = Vec::from_iter(members.iter().filter(|(_, peer)| peer.0 == *class));
        // Two members in one item would need an equality each.
        if peers.len() < 3 || BTreeSet::from_iter(peers.iter().map(|(_, peer)| peer.1)).len() < peers.len() {
            continue;
        }
        for (peer_id, (_, _, peer)) in peers.into_iter().filter(|(peer_id, _)| *peer_id > id) {
            let needed = Columns::from([*id, *peer_id]);
            match written.get(&needed) {
                Some(position) => waiting[*position].class = Some(*class),
                None => waiting.push(Waiting { condition: equal(column, peer), needed, class: Some(*class) }),
            }
        }
    }
    prefer_composite_keys(items, waiting);
}

/// A join takes the first equality of each class. Those of a composite key go first, so that they are estimated together.
fn prefer_composite_keys(items: &[Item], waiting: &mut [Waiting]) {
    let pair = |waiting: &Waiting| Edge::of(&waiting.condition, items).map(|edge| edge.pair());
    let pairs = Vec::from_iter(waiting.iter().map(pair));
    waiting.sort_by_cached_key(|waiting| {
        let own = waiting.class.and_then(|_| pair(waiting));
        std::cmp::Reverse(pairs.iter().filter(|other| own.is_some() && **other == own).count())
    });
}
