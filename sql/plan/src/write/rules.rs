//! Plans the work that a mutation does for each row: defaults, generated columns, checks, trigger conditions, ON CONFLICT.

use std::sync::Arc;

use sql_bind::ColumnInfo;
use sql_bind::dml::{
    BoundChange, BoundConflict, BoundNewRows, BoundPartitionKey, BoundRowCheck, BoundRules, BoundTriggers,
};
use sql_bind::tree::{Expr, Op, Traits};
use sql_types::CastContext;

use crate::physical::{
    ChangePlan, Computed, ConflictPlan, ConflictUpdate, NewRowsPlan, PartitionKey, Projection, RowCheck, RulesPlan,
    TriggersPlan,
};

impl NewRowsPlan {
    /// Plans the defaults and rules of inserted rows.
    pub fn new(BoundNewRows { defaults, rules }: BoundNewRows) -> Self {
        NewRowsPlan { defaults: defaults.map(Projection::from), rules: RulesPlan::new(rules) }
    }
}

impl ChangePlan {
    /// Plans the rules of updated or deleted rows.
    pub fn new(BoundChange { assignments, rules }: BoundChange) -> Self {
        ChangePlan { assignments, rules: RulesPlan::new(rules) }
    }
}

impl ConflictPlan {
    pub(super) fn new(BoundConflict { arbiters, uses_all_indexes, update, .. }: BoundConflict) -> Self {
        let update = update.map(|update| ConflictUpdate {
            conditions: update.conditions.into(),
            values: update.values.into(),
            change: ChangePlan::new(update.change),
            policies: update.policies.map(row_check),
        });
        ConflictPlan { arbiters, uses_all_indexes, update: update.map(Box::new) }
    }
}

impl RulesPlan {
    /// Plans a table's rules.
    pub fn new(bound: BoundRules) -> Arc<Self> {
        Arc::new(RulesPlan {
            is_order_sensitive: bound.is_order_sensitive(),
            unaffected: bound.unaffected_generated(),
            table: bound.table,
            generated: computed_columns(bound.generated, &bound.columns),
            predicates: computed_columns(bound.predicates, &bound.columns),
            index_expressions: computed_columns(bound.index_expressions, &bound.columns),
            required: bound.required,
            checks: bound.checks,
            waiting_checks: bound.waiting_checks.into_iter().map(|(name, check)| (name, check.into())).collect(),
            triggers: bound.triggers.map(TriggersPlan::new),
            shadow: bound.shadow.map(|shadow| RulesPlan::new(*shadow)),
            policies: bound.policies.map(row_check),
            old_row_policies: bound.old_row_policies.map(row_check),
            check_options: bound.check_options.into_iter().map(row_check).collect(),
            assigned: bound.assigned,
            merge_assigned: bound.merge_assigned,
            region_inputs: bound.region_inputs,
            random_columns: bound.random_columns,
            hierarchy: bound.hierarchy,
            identity_refusal: bound.identity_refusal,
            ancestor_keys: PartitionKey::of_ancestors(bound.partition_constraint),
        })
    }

    /// Plans the rules of a member of the hierarchy. The named table supplies the policies, the check options and the
    /// statement triggers.
    pub fn of_member(&self, mut own: BoundRules) -> Arc<Self> {
        if let Some(triggers) = own.triggers.as_mut().filter(|triggers| triggers.table.id != self.table.id) {
            triggers.firing.retain(|(index, _)| triggers.table.triggers[*index].is_for_each_row);
        }
        Arc::new(RulesPlan {
            policies: self.policies.clone(),
            old_row_policies: self.old_row_policies.clone(),
            check_options: self.check_options.clone(),
            ..Arc::unwrap_or_clone(RulesPlan::new(own))
        })
    }
}

impl TriggersPlan {
    /// Plans the WHEN conditions.
    pub fn new(BoundTriggers { table, event, assigned, firing }: BoundTriggers) -> Self {
        let firing = firing.into_iter().map(|(index, condition)| (index, condition.map(Projection::from))).collect();
        TriggersPlan { table, event, assigned, firing }
    }
}

impl PartitionKey {
    /// Plans the key's expressions.
    pub fn new(BoundPartitionKey { table, map, positions, expressions, columns, inputs }: BoundPartitionKey) -> Self {
        PartitionKey { table, map, positions, expressions: computed_columns(expressions, &columns), inputs }
    }

    /// Plans the result of [`BoundPartitionKey::of_ancestors`].
    pub fn of_ancestors(keys: Vec<(BoundPartitionKey, u32)>) -> Vec<(Arc<Self>, u32)> {
        keys.into_iter().map(|(key, partition)| (Arc::new(Self::new(key)), partition)).collect()
    }
}

fn row_check(BoundRowCheck { condition, refusal }: BoundRowCheck) -> RowCheck {
    RowCheck { condition: condition.into(), refusal }
}

fn computed_columns(values: Vec<(usize, Expr)>, columns: &[ColumnInfo]) -> Vec<Computed> {
    values.into_iter().map(|(position, value)| computed_column(position, value, columns)).collect()
}

fn computed_column(position: usize, value: Expr, columns: &[ColumnInfo]) -> Computed {
    let unchecked = without_domain_checks(&value).map(|value| Box::new(computed_column(position, value, columns)));
    let projection = || Projection::new((0..columns.len()).collect(), vec![value.clone()], columns);
    Computed { position, calls: value.traits.has(Traits::WAITS).then(projection), value, unchecked }
}

/// The same value without its domain checks, if it has any.
fn without_domain_checks(value: &Expr) -> Option<Expr> {
    let mut has_check = false;
    value.walk(&mut |part| has_check |= matches!(part.op, Op::Constrain(_)));

    let mut value = has_check.then(|| value.clone())?;
    value.walk_mut(&mut |part| {
        if matches!(part.op, Op::Constrain(_)) {
            part.op = Op::Cast(CastContext::Explicit);
        }
        let rebuilt = Expr::new(part.op.clone(), std::mem::take(&mut part.args), part.ty.clone());
        part.traits = rebuilt.traits;
        part.args = rebuilt.args;
    });
    Some(value)
}
