//! Derives conditions from the equalities of a join.
//!
//! ```text
//!   a.x = b.x AND a.x = $1    ─▶  b.x = $1 AND a.x = $1
//!   a.x = b.x AND b.x = c.x   ─▶  also a.x = c.x
//! ```
//!
//! Only equalities that cannot fail are derived, so it does not matter which rows they are tested for.

use std::collections::{BTreeMap, BTreeSet};

use sql_bind::tree::{ColumnId, Columns, Comparison, Expr, Op};
use sql_types::PgType;

use crate::physical::facts::Facts;
use crate::physical::order::plain_column;

/// A larger class gets no further equalities, since their number is quadratic.
const CLASS_MEMBERS_MAX: usize = 12;

/// Nothing is derived from more conditions than this.
const CONDITIONS_MAX: usize = 256;

/// The item that defines each column of the join.
pub(super) type Owners = BTreeMap<ColumnId, usize>;

/// The columns that equal a constant, a parameter or an outer column in all rows of the join.
#[derive(Default)]
pub(super) struct Constants(BTreeMap<ColumnId, Expr>);

impl Constants {
    /// Finds the constants, and substitutes them in the equalities between items.
    pub fn propagate(conditions: &mut [Expr], owners: &Owners) -> Constants {
        let is_fixed = |value: &Expr| {
            (value.is_leaf() || plain_column(value).is_some()) && !value.uses(|id| owners.contains_key(&id))
        };

        let mut constants = Constants::default();
        loop {
            for [key, value] in conditions.iter().filter_map(sides).flat_map(|[a, b]| [[a, b], [b, a]]) {
                if let Some(id) = plain_column(key).filter(|id| owners.contains_key(id) && is_fixed(value)) {
                    constants.0.entry(id).or_insert_with(|| value.clone());
                }
            }
            if conditions.len() > CONDITIONS_MAX || !constants.substitute(conditions, owners, None) {
                return constants;
            }
        }
    }

    /// Returns whether a condition has changed. The columns of the `target` item are not replaced: its ON clause decides
    /// which rows match before the constants apply.
    pub fn substitute(&self, conditions: &mut [Expr], owners: &Owners, target: Option<usize>) -> bool {
        let replace = |[known, other]: [&Expr; 2]| {
            let id = plain_column(known)?;
            let value = self.0.get(&id).filter(|value| are_alike(other, value))?;
            let owner = *owners.get(&plain_column(other)?)?;
            (owner != owners[&id] && target.is_none_or(|target| target == owner)).then(|| equal(other, value))
        };

        let mut has_changed = false;
        for at in 0..conditions.len() {
            if let Some(new) = sides(&conditions[at]).and_then(|[a, b]| replace([a, b]).or_else(|| replace([b, a]))) {
                // A duplicate would count twice in estimates.
                conditions[at] = if conditions.contains(&new) { Expr::boolean(true) } else { new };
                has_changed = true;
            }
        }
        has_changed
    }
}

/// Adds `key = value` for the join keys whose value only a view or subquery states. `is_open` selects the keys that need it.
pub(super) fn add_known_values(
    conditions: &mut Vec<Expr>,
    of_semi_joins: &[&Expr],
    facts: &Facts,
    is_open: impl Fn(ColumnId) -> bool,
) {
    let stated = Facts::default().with(conditions);
    let equalities = conditions.iter().chain(of_semi_joins.iter().copied()).filter_map(sides);
    let known = BTreeMap::from_iter(equalities.flatten().filter_map(|key| {
        let id = plain_column(key)?;
        let value = facts.value_of(id).filter(|value| are_alike(key, value))?;
        (stated.value_of(id).is_none() && is_open(id)).then(|| (id, equal(key, value)))
    }));

    for condition in known.into_values() {
        conditions.extend((!conditions.contains(&condition)).then_some(condition));
    }
}

/// Completes the equalities among three or more equal columns of different items. Returns the class of each such equality,
/// by its position. A join needs only one equality of each class.
pub(super) fn add_transitive(
    conditions: &mut Vec<Expr>,
    owner: impl Fn(ColumnId) -> Option<usize>,
) -> BTreeMap<usize, ColumnId> {
    struct Member {
        class: ColumnId,
        value: Expr,
    }

    let mut members = BTreeMap::new();
    let mut written = BTreeMap::new();
    for (position, condition) in conditions.iter().enumerate().take(CONDITIONS_MAX) {
        let Some(sides) = sides(condition) else { continue };
        let ids = sides.map(|side| plain_column(side).filter(|id| owner(*id).is_some()));
        let [Some(one), Some(other)] = ids else { continue };

        let [kept, merged] = [(one, sides[0]), (other, sides[1])]
            .map(|(id, value)| members.entry(id).or_insert_with(|| Member { class: id, value: value.clone() }).class);
        members.values_mut().filter(|member| member.class == merged).for_each(|member| member.class = kept);
        written.insert(Columns::from([one, other]), position);
    }

    let mut classes = BTreeMap::new();
    for (id, member) in &members {
        let peers = Vec::from_iter(members.iter().filter(|(_, peer)| peer.class == member.class));
        // Two members in one item would need an equality each.
        let items = BTreeSet::from_iter(peers.iter().map(|(id, _)| owner(**id)));
        let is_uniform = peers.iter().all(|(_, peer)| are_alike(&member.value, &peer.value));
        if !(3..=CLASS_MEMBERS_MAX).contains(&peers.len()) || items.len() < peers.len() || !is_uniform {
            continue;
        }

        for (peer_id, peer) in peers.into_iter().filter(|(peer_id, _)| *peer_id > id) {
            let position = written.get(&Columns::from([*id, *peer_id])).copied().unwrap_or_else(|| {
                conditions.push(equal(&member.value, &peer.value));
                conditions.len() - 1
            });
            classes.insert(position, member.class);
        }
    }
    classes
}

/// Copies comparisons with constants through equalities, from other columns to the `target` ones.
pub(super) fn copy_bounds(equalities: &[&Expr], mut bounds: Vec<Expr>, target: &Columns) -> Vec<Expr> {
    let bounded = |bound: &Expr| match (&bound.op, &bound.args[..]) {
        (Op::Compare(_) | Op::In { .. }, [key, Expr { op: Op::Const(_) | Op::Param(_), .. }]) => key.as_column(),
        _ => None,
    };
    bounds.retain(|bound| bounded(bound).is_some());
    let written = bounds.len();

    let mut next = 0;
    while next < bounds.len() && bounds.len() < CONDITIONS_MAX {
        for [from, to] in equalities.iter().copied().filter_map(sides).flat_map(|[a, b]| [[a, b], [b, a]]) {
            let bound = &bounds[next];
            if from.as_column() == bounded(bound) && to.as_column().is_some() && to.ty.base == bound.args[0].ty.base {
                let copy = Expr::test(bound.op.clone(), vec![to.clone(), bound.args[1].clone()]);
                bounds.extend((!bounds.contains(&copy)).then_some(copy));
            }
        }
        next += 1;
    }
    bounds.drain(written..).filter(|bound| bound.uses(|id| target.contains(&id))).collect()
}

/// The operands of a transitive equality.
fn sides(condition: &Expr) -> Option<[&Expr; 2]> {
    match (&condition.op, &condition.args[..]) {
        (Op::Compare(Comparison::Equal), [one, other]) if are_alike(one, other) => Some([one, other]),
        _ => None,
    }
}

fn are_alike(one: &Expr, other: &Expr) -> bool {
    let (one, other) = (one.ty.base, other.ty.base);
    (one == other && one != PgType::Record) || (one.is_integer() && other.is_integer())
}

fn equal(one: &Expr, other: &Expr) -> Expr {
    Expr::test(Op::Compare(Comparison::Equal), vec![one.clone(), other.clone()])
}
