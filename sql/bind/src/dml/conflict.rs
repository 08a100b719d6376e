//! ON CONFLICT: arbiter inference and DO UPDATE.

use sql_catalog::definition::{ConflictClause, Constant, NodeId, NodeKind, RangeId, Tree};
use sql_catalog::{Command, IndexDescriptor, Privileges};
use sql_error::{SqlError, code};

use super::assignment::Assignments;
use super::bound::{BoundChange, BoundConflict, BoundConflictUpdate};
use super::row_exprs::RowExprs;
use super::rules::BoundRowCheck;
use super::target::Target;
use crate::binder::Binder;
use crate::errors::missing_constraint;
use crate::expressions::columns::Clause;
use crate::tree::{Columns, Expr, Node};

/// `None` for a view whose triggers take the rows: it has no index that a row could conflict in.
pub(super) fn bind(
    tree: &Tree,
    clause: &ConflictClause,
    target: &Target,
    range: RangeId,
    binder: &mut Binder<'_>,
) -> Result<Option<BoundConflict>, SqlError> {
    let (table, mut used) = (target.written.table(), Columns::new());
    let (has_target, updates) =
        (clause.constraint.is_some() || !clause.elements.is_empty(), !clause.assignments.is_empty());
    if table.is_plain_view() && has_target {
        return Err(no_arbiter());
    }
    if table.is_plain_view() && !updates {
        return Ok(None);
    }

    let has_legacy_index = table.columns.iter().any(|column| column.is_virtual() && !column.applies_collations);
    let arbiters = match find_arbiters(tree, clause, target, &mut used, binder) {
        Err(_) if has_legacy_index => {
            binder.as_legacy_index(|binder| find_arbiters(tree, clause, target, &mut used, binder))?
        }
        found => found?,
    };
    if arbiters.iter().any(|index| !index.deferrability.is_immediate()) {
        let message = "ON CONFLICT does not support deferrable unique constraints/exclusion constraints as arbiters";
        return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    if has_target {
        let positions = arbiters.iter().flat_map(|index| table.declared_positions(index));
        used.extend(positions.filter(|at| !table.columns[*at].hidden).map(|at| target.row.columns[at]));
    }

    if updates && !has_target {
        return Err(SqlError::syntax("ON CONFLICT DO UPDATE requires inference specification or constraint name"));
    }
    if updates && arbiters.iter().any(|index| index.exclusion.is_some()) {
        let message = "ON CONFLICT DO UPDATE not supported with exclusion constraints";
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, message));
    }
    let update =
        updates.then(|| bind_update(tree, clause, target, RangeId(range.0 + 1), &mut used, binder)).transpose()?;

    let arbiters = arbiters.iter().map(|index| index.id).collect();
    let reads_table = target.require_reading(&used)?;
    Ok(Some(BoundConflict { arbiters, uses_all_indexes: !has_target, update, reads_table }))
}

fn bind_update(
    tree: &Tree,
    clause: &ConflictClause,
    Target { written, row, .. }: &Target,
    excluded: RangeId,
    used: &mut Columns,
    binder: &mut Binder<'_>,
) -> Result<Box<BoundConflictUpdate>, SqlError> {
    let excluded = Target::add(written, excluded, binder)?;
    let (assignments, values) = Assignments::bind(tree, &clause.assignments, written, &row.columns, binder)?;
    let conditions = binder.conditions(tree, clause.filter, Clause::Row("WHERE"))?;
    used.extend(conditions.iter().chain(&values).flat_map(Expr::columns));
    excluded.require_reading(used)?;

    let mut change = BoundChange::bind_checked(written, Some(assignments), binder)?;
    change.rules.bind_row_checks(written, Command::Update, &[Command::Select], binder)?;
    let policies = BoundRowCheck::of_policies(written, None, &[Command::Update, Command::Select], binder)?;

    let computed = [row, &excluded.row].map(|row| row.computed_for(used.clone())).concat();
    let [conditions, values] = [conditions, values].map(|exprs| {
        let both = [&row.columns[..], &excluded.row.columns].concat();
        RowExprs { computed: computed.clone(), ..RowExprs::new(both, exprs, binder) }
    });
    Ok(Box::new(BoundConflictUpdate { conditions, values, change, policies }))
}

/// The indexes that the clause names or describes, or else all that can be violated. Adds the columns it reads to `used`.
fn find_arbiters<'t>(
    tree: &Tree,
    ConflictClause { constraint, elements, predicate, .. }: &ConflictClause,
    Target { written, rel, row }: &'t Target,
    used: &mut Columns,
    binder: &mut Binder<'_>,
) -> Result<Vec<&'t IndexDescriptor>, SqlError> {
    let table = written.table();
    let candidates = table.primary_key().into_iter().chain(&table.indexes);
    let catalog = binder.context.catalog;
    let candidates = candidates.filter(|index| catalog.is_index_valid(table, index));
    let mut candidates = candidates.filter(|index| index.unique || index.exclusion.is_some());
    if let Some(NodeKind::Constant(Constant::Object(id))) = constraint.map(|node| &tree[node].kind) {
        let name = table.all_indexes().find(|index| index.id == *id).map_or("", |index| &index.name);
        return candidates
            .find(|index| index.id == *id)
            .map(|index| vec![index])
            .ok_or_else(|| missing_constraint(name, table));
    }
    if elements.is_empty() {
        return Ok(candidates.collect());
    }

    let bind_element = |element: &NodeId| match tree[*element].kind {
        NodeKind::Column(column) => {
            let position = written.position(written.named_position(column.column)?, Privileges::SELECT)?;
            Ok(binder.column(row.columns[position]))
        }
        _ => binder.in_clause(Clause::Plain("index expression"), |binder| binder.typed_expression(tree, *element)),
    };
    let mut elements = elements.iter().map(bind_element).collect::<Result<Vec<Expr>, SqlError>>()?;
    let mut predicate = binder.conditions(tree, *predicate, Clause::Plain("index predicate"))?;
    used.extend(elements.iter().chain(&predicate).flat_map(Expr::columns));
    if written.named().is_plain_view() {
        elements.iter_mut().chain(&mut predicate).for_each(|expr| row.inline_views(expr));
    }

    let Node::Scan(scan) = &rel.node else { return Err(SqlError::internal("a table is not read by a scan")) };
    let scan = binder.with_unsearchable_columns(scan)?;
    let fits = |index: &&IndexDescriptor| {
        let is_among = |expr: &Expr| {
            // Earlier releases ignored the standard collations here.
            let asks_collation =
                expr.ty.has_explicit_collation && matches!(expr.ty.collation, sql_types::Collation::Other(_));
            index.declared_columns().iter().any(|part| {
                scan.is_column(part.column_id, expr)
                    && (!asks_collation || table.key_collation(part) == Some(expr.ty.collation))
            })
        };
        index.unique
            && elements.iter().all(is_among)
            && index
                .declared_columns()
                .iter()
                .all(|part| elements.iter().any(|expr| scan.is_column(part.column_id, expr)))
            && scan.is_covered(index, &predicate.iter().collect::<Vec<_>>())
    };
    // A dump creates routines before indexes, so a stored statement needs its arbiter only when it runs.
    let found =
        Some(candidates.filter(fits).collect::<Vec<_>>()).filter(|found| !found.is_empty() || binder.is_unchecked());
    found.ok_or_else(no_arbiter)
}

fn no_arbiter() -> SqlError {
    let message = "there is no unique or exclusion constraint matching the ON CONFLICT specification";
    SqlError::new(code::INVALID_COLUMN_REFERENCE, message)
}
