//! The relation that a statement writes, and its RETURNING clause.

use std::sync::Arc;

use sql_catalog::partition_dump::loading_root;
use sql_catalog::{Command, Privileges, Table};
use sql_error::SqlError;
use sql_types::Field;
use sqlparser::ast;

use super::bound::{BoundChange, BoundReturning};
use super::row_exprs::RowExprs;
use crate::binder::{Binder, Clause, Written, WrittenRow, normalize};
use crate::tree::{ColumnId, Columns, Expr, Rel};

/// The target relation, in the binder's scope.
pub(super) struct Target {
    pub written: Written,
    /// All rows of the table.
    pub rel: Rel,
    pub row: WrittenRow,
}

impl Target {
    pub fn add(written: &Written, alias: Option<&ast::Ident>, binder: &mut Binder<'_>) -> Result<Target, SqlError> {
        let (rel, row) = binder.add_written(written, alias.map(normalize).as_deref())?;
        Ok(Target { written: written.clone(), rel, row })
    }

    /// Like [`Target::add`], for a statement that looks for rows: those of the table's descendants are included.
    pub fn scan(written: &Written, alias: Option<&ast::Ident>, binder: &mut Binder<'_>) -> Result<Target, SqlError> {
        let mut target = Target::add(written, alias, binder)?;
        if let Some(hierarchy) = &written.hierarchy {
            target.rel = binder.scan_hierarchy(hierarchy, target.rel, &target.row.columns)?;
        }
        Ok(target)
    }

    /// The columns by which a source identifies a row: the locator, or the [table's own](BoundChange::identifying_positions).
    pub fn identifying_columns(&self) -> Vec<ColumnId> {
        let (table, columns) = (self.written.table(), &self.row.columns);
        match self.written.hierarchy {
            Some(_) => columns[table.columns.len()..].to_vec(),
            None => BoundChange::identifying_positions(table).iter().map(|position| columns[*position]).collect(),
        }
    }

    /// Checks the SELECT privilege on the relation's columns among `used`. Returns whether there are any.
    pub fn require_reading(&self, used: &Columns) -> Result<bool, SqlError> {
        let columns = self.row.named_columns();
        let mut read: Vec<usize> = (0..columns.len()).filter(|at| used.contains(&columns[*at])).collect();
        let named = self.written.named();
        if read.last().is_some_and(|last| *last >= named.columns.len()) {
            // The locator is part of the system columns, which no column privilege covers.
            read.clone_from(&named.visible_positions);
        }
        if !read.is_empty() {
            self.written.require_reading(&read)?;
        }
        Ok(!read.is_empty())
    }

    pub fn returning(
        &self,
        items: Option<&[ast::SelectItem]>,
        binder: &mut Binder<'_>,
    ) -> Result<Option<BoundReturning>, SqlError> {
        let Some(items) = items else { return Ok(None) };
        let outputs = binder.in_clause(Clause::Row("RETURNING"), |binder| binder.outputs(items))?;
        let outputs = binder.resolve_outputs(outputs)?;
        let fields =
            outputs.iter().map(|output| Field { name: output.name.clone(), ty: output.expr.ty.clone() }).collect();
        let columns = binder.describe(&outputs);

        let exprs = Vec::from_iter(outputs.into_iter().map(|output| output.expr));
        let used: Columns = exprs.iter().flat_map(Expr::columns).collect();
        let own = &self.row.columns[..];
        let computed = self.row.computed_for(used.clone());
        let is_other = |id: &ColumnId| !own.contains(id) && computed.iter().all(|(of_view, _)| of_view != id);
        let others = Vec::from_iter(used.iter().copied().filter(is_other));

        let values = RowExprs { computed, ..RowExprs::new([own, &others].concat(), exprs, binder) };
        Ok(Some(BoundReturning { columns, values, fields, others, used }))
    }
}

/// Resolves a statement's target, and records it as used.
pub(super) fn written(name: &ast::ObjectName, command: Command, binder: &mut Binder<'_>) -> Result<Written, SqlError> {
    let named = binder.find_target(name)?;
    use_target(name, &named, command, binder)
}

/// The same for COPY or a plain INSERT with values for `given` columns. A dump's rows for a partition go to its
/// [`loading_root`] instead, provided that the root's defaults, triggers, policies and privileges make no difference.
pub fn load_target(name: &ast::ObjectName, given: usize, binder: &mut Binder<'_>) -> Result<Written, SqlError> {
    let named = binder.find_target(name)?;
    let root = loading_root(binder.context.catalog, binder.context.session, &named).filter(|root| {
        let stored = named.visible_positions.iter().filter(|at| named.columns[**at].generated.is_none());
        given == stored.count()
            && !binder.is_in_definition()
            && binder.roles().may(root.securable(), Privileges::INSERT)
            && [*root, &named].iter().all(|table| {
                !binder.roles().is_subject_to_policies(table) && table.triggers.iter().all(|own| own.is_for_each_row)
            })
    });
    let target = root.cloned().unwrap_or(named);
    use_target(name, &target, Command::Insert, binder)
}

fn use_target(
    name: &ast::ObjectName,
    named: &Arc<Table>,
    command: Command,
    binder: &mut Binder<'_>,
) -> Result<Written, SqlError> {
    let mut written = binder.written(name, named, command)?;
    if command == Command::Insert && written.table().is_partitioned() {
        include_descendants(&mut written, false, binder);
    }
    // The partition constraint may call the functions of an ancestor's key.
    let ancestors = binder.context.catalog.partition_ancestors(written.table());
    binder.tables.extend(ancestors.iter().filter(|table| table.computes_with_functions()).map(|table| table.id));
    binder.tables.insert(written.table().id);
    Ok(written)
}

/// Makes the descendants of a statement's table targets too, unless it is named with ONLY.
pub(super) fn include_descendants(written: &mut Written, is_only: bool, binder: &mut Binder<'_>) {
    written.hierarchy = if is_only { None } else { binder.hierarchy_of(written.table()) };
}

/// Resolves the target of a statement that does not accept views.
///
/// # Errors
/// `refusal` of the name of a view; as [`crate::find_relation`]; 42809 for a materialized view.
pub(super) fn written_table(
    name: &ast::ObjectName,
    binder: &mut Binder<'_>,
    refusal: impl FnOnce(&str) -> SqlError,
) -> Result<Written, SqlError> {
    match binder.find_target(name)? {
        view if view.is_plain_view() => Err(refusal(&view.name)),
        _ => written(name, Command::Insert, binder),
    }
}

/// The further commands whose policies apply to a statement that reads columns of its target.
pub(super) fn select_if(reads: bool) -> &'static [Command] {
    if reads { &[Command::Select] } else { &[] }
}
