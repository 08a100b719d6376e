//! Unique keys, constants and equal columns, as functional dependencies.
//!
//! Each source of rows gets a pseudo-column that identifies its row. A key determines that, and that determines the
//! source's columns. The rows of a join are unique in any columns that determine the rows of all its sources.
//!
//! Source: Simmen, Shekita and Malkemus, "Fundamental Techniques for Order Optimization" (1996).

use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Columns, Comparison, Expr, JoinKind, Op, Scan, Traits};
use sql_error::checkpoint;
use sql_error::stack::level;
use sql_types::Datum;

use super::memo::Group;
use super::order::{are_alike, distinguished_column, plain_column};
use super::properties::OrderKey;
use crate::logical::LogicalNode;

/// Pseudo-columns are numbered from here.
const FIRST_ROW_ID: ColumnId = ColumnId::MAX / 2;

/// Operators beyond this many count as sources without keys, which bounds the time for very large queries.
const OPERATORS_MAX: usize = 128;

/// Whether no two rows of one run of `group` agree in these columns. NULLs count as equal.
pub(crate) fn is_unique(group: &Group, columns: &Columns) -> bool {
    let dependencies = Dependencies::of(group, &mut 0);
    dependencies.identifies_row(&dependencies.closure(group, columns.clone())) && Shortcut::KeyDependencies.is_taken()
}

/// Removes the keys that cannot affect the order of the rows which satisfy the conditions. Adds equal columns to the others.
pub(super) fn reduce_order(group: &Group, conditions: &[Expr], mut order: Vec<OrderKey>) -> Vec<OrderKey> {
    if !Shortcut::KeyDependencies.is_enabled() {
        return order;
    }
    let mut dependencies = Dependencies::of(group, &mut 0);
    dependencies.add_conditions(conditions);

    let mut known = Columns::new();
    order.retain_mut(|key| {
        known = dependencies.closure(group, std::mem::take(&mut known));
        let column = distinguished_column(&key.values[0]);
        let is_redundant = dependencies.identifies_row(&known) || column.is_some_and(|id| !known.insert(id));
        dependencies.add_equal_values(&mut key.values);
        !Shortcut::KeyDependencies.reached_if(is_redundant)
    });
    order
}

/// Rows that agree in the columns `from` also agree in the columns `to`.
struct Dependency {
    from: Vec<ColumnId>,
    to: Vec<ColumnId>,
}

struct Dependencies {
    list: Vec<Dependency>,
    /// Pairs of columns that are equal in every row.
    equal: Vec<[Expr; 2]>,
    /// The pseudo-columns that together identify a row.
    row: Vec<ColumnId>,
}

impl Dependencies {
    /// `operators` counts the operators visited so far.
    fn of(group: &Group, operators: &mut usize) -> Self {
        *operators += 1;
        let mut own = Dependencies { list: Vec::new(), equal: Vec::new(), row: vec![FIRST_ROW_ID + *operators] };
        if *operators > OPERATORS_MAX {
            return own;
        }

        let mut input = |at: usize| level(|| Dependencies::of(&group.inputs[at], operators));
        match &group.node {
            LogicalNode::Scan(scan) => own.add_table(scan),
            LogicalNode::Filter { conditions } => {
                own = input(0);
                own.add_conditions(conditions);
            }
            LogicalNode::Map { values } if values.iter().all(|(id, _)| !group.inputs[0].defined().contains(id)) => {
                own = input(0);
                values.iter().for_each(|(id, value)| own.add_definition(*id, value));
            }
            LogicalNode::Aggregate(aggregate) if aggregate.sets.is_none() => {
                let is_key = |side: &Expr| plain_column(side).is_some_and(|id| aggregate.keys.contains(&id));
                own = Dependencies { row: own.row, ..input(0) };
                own.equal.retain(|pair| pair.iter().all(is_key));
                own.add_key(aggregate.keys.clone());
                own.add(own.row.clone(), aggregate.calls.iter().map(|(id, _)| *id).collect());
            }
            LogicalNode::Unique { keys } => {
                own = input(0);
                own.add_key(keys.clone());
            }
            LogicalNode::Limit { counts, ties } => {
                own = input(0);
                if ties.is_empty() && counts[0].as_const().and_then(Datum::as_i64) == Some(1) {
                    own.add_key(Vec::new());
                }
            }
            LogicalNode::Barrier
            | LogicalNode::Sort { .. }
            | LogicalNode::Window(_)
            | LogicalNode::Join { kind: JoinKind::Semi | JoinKind::Anti, .. } => own = input(0),
            LogicalNode::Join { .. } if group.traits.has(Traits::VOLATILE) => {}
            LogicalNode::Join { kind: JoinKind::Inner, on } => own = input(0).inner_join(input(1), group, on),
            LogicalNode::Join { kind: JoinKind::Left, on } => own = input(0).left_join(input(1), group, on),
            _ => {}
        }
        own
    }

    fn inner_join(mut self, mut right: Self, join: &Group, on: &[Expr]) -> Self {
        // The dependencies of a lateral input hold only within each of its runs.
        if !join.inputs[1].outer().is_empty() {
            right.list.iter_mut().for_each(|dependency| dependency.from.extend(&self.row));
        }
        self.list.append(&mut right.list);
        self.equal.append(&mut right.equal);
        self.row.append(&mut right.row);
        self.add_conditions(on);
        self
    }

    /// Padding with NULLs breaks the right side's dependencies. They only tell whether a row can have several matches.
    fn left_join(mut self, mut right: Self, join: &Group, on: &[Expr]) -> Self {
        right.add_conditions(on);
        if right.identifies_row(&right.closure(&join.inputs[1], Columns::new())) {
            self.add(self.row.clone(), join.inputs[1].defined().iter().copied().collect());
        } else {
            self.row.append(&mut right.row);
        }
        self
    }

    fn add(&mut self, from: Vec<ColumnId>, to: Vec<ColumnId>) {
        self.list.push(Dependency { from, to });
    }

    fn add_key(&mut self, columns: Vec<ColumnId>) {
        self.add(columns, self.row.clone());
    }

    fn add_table(&mut self, Scan { table, first, .. }: &Scan) {
        let unique = table.indexes.iter().filter(|index| index.has_unique_keys() && index.predicate.is_none());
        for index in unique.chain([&table.primary]) {
            let key = index.declared_columns().iter().map(|part| {
                let position = table.position_of_id(part.column_id)?;
                let column = &table.columns[position];
                (!column.is_virtual() && (!column.nullable || index.nulls_not_distinct)).then_some(first + position)
            });
            if let Some(key) = key.collect()
                && !index.has_outdated_keys()
                && !table.has_deep_jsonb(index)
            {
                self.add_key(key);
            }
        }
        self.add(self.row.clone(), (*first..first + table.columns.len()).collect());
    }

    /// Other expressions may tell equal values apart, such as 1.0 and 1.00.
    fn add_definition(&mut self, id: ColumnId, value: &Expr) {
        if let Some(source) = distinguished_column(value) {
            self.add(vec![source], vec![id]);
            self.add(vec![id], vec![source]);
            if value.is_leaf() {
                self.equal.push([Expr::column(id, value.ty.clone()), value.clone()]);
            }
        } else if value.is_leaf() {
            self.add(Vec::new(), vec![id]);
        }
    }

    fn add_conditions(&mut self, conditions: &[Expr]) {
        for condition in conditions.iter().filter(|condition| !condition.is_volatile()) {
            match (&condition.op, &condition.args[..]) {
                (Op::And, parts) => level(|| self.add_conditions(parts)),
                (Op::IsNull, [value]) => self.add(Vec::new(), Vec::from_iter(value.as_column())),
                (Op::Compare(Comparison::Equal), [one, other]) => self.add_equality(one, other),
                _ => {}
            }
        }
    }

    fn add_equality(&mut self, one: &Expr, other: &Expr) {
        if !are_alike(one.ty.base, other.ty.base) {
            return;
        }

        // A routine may be less stable than it is declared to be.
        let is_constant = |value: &Expr| !value.uses(|_| true) && !value.traits.has(Traits::EFFECTS);
        match (plain_column(one), plain_column(other)) {
            (Some(left), Some(right)) => {
                self.add(vec![left], vec![right]);
                self.add(vec![right], vec![left]);
                self.equal.push([one.clone(), other.clone()]);
            }
            (Some(id), None) | (None, Some(id)) if is_constant(one) || is_constant(other) => {
                self.add(Vec::new(), vec![id]);
            }
            _ => {}
        }
    }

    /// All columns that these determine within one run of `group`, during which outer columns are constant.
    fn closure(&self, group: &Group, mut known: Columns) -> Columns {
        let is_outer = |id: &ColumnId| *id < FIRST_ROW_ID && !group.defined().contains(id);
        let mut pending = Vec::from_iter(&self.list);
        loop {
            checkpoint::step();
            let count = pending.len();
            pending.retain(|Dependency { from, to }| {
                let applies = from.iter().all(|id| known.contains(id) || is_outer(id));
                known.extend(to.iter().filter(|_| applies));
                !applies
            });
            if pending.len() == count {
                return known;
            }
        }
    }

    fn identifies_row(&self, known: &Columns) -> bool {
        self.row.iter().all(|id| known.contains(id))
    }

    fn add_equal_values(&self, values: &mut Vec<Expr>) {
        let mut pending = Vec::from_iter(values.iter().filter_map(plain_column));
        let mut seen = Columns::from_iter(pending.iter().copied());
        while let Some(id) = pending.pop() {
            let pairs = self.equal.iter().filter(|pair| pair.iter().any(|side| plain_column(side) == Some(id)));
            for side in pairs.flatten() {
                if let Some(other) = plain_column(side).filter(|other| seen.insert(*other)) {
                    pending.push(other);
                    values.push(side.clone());
                }
            }
        }
    }
}
