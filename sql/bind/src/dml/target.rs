//! The relation that a statement writes.

use std::sync::Arc;

use sql_catalog::definition::{RangeId, RangeKind, Tree, Write};
use sql_catalog::partition_dump::loading_root;
use sql_catalog::{Command, Privileges, Table};
use sql_error::SqlError;
use sqlparser::ast;

use super::bound::BoundChange;
use crate::binder::{Binder, Written, WrittenRow};
use crate::errors::missing;
use crate::names::find_target;
use crate::tree::{ColumnId, Columns, Rel};

/// The target relation, in the binder's scope.
pub(super) struct Target {
    pub written: Written,
    /// All rows of the table.
    pub rel: Rel,
    pub row: WrittenRow,
}

impl Target {
    pub fn add(written: &Written, range: RangeId, binder: &mut Binder<'_>) -> Result<Target, SqlError> {
        let (rel, row) = binder.add_written(written, range)?;
        Ok(Target { written: written.clone(), rel, row })
    }

    /// Like [`Target::add`], for a statement that looks for rows: those of the table's descendants are included.
    pub fn scan(written: &Written, range: RangeId, binder: &mut Binder<'_>) -> Result<Target, SqlError> {
        let mut target = Target::add(written, range, binder)?;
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
}

/// The relation that a statement names as its target, and whether it does so with ONLY.
pub(super) fn named_relation(tree: &Tree, write: &Write, binder: &Binder<'_>) -> Result<(Arc<Table>, bool), SqlError> {
    match tree[write.target].kind {
        RangeKind::Relation { id, is_only, .. } if let Some(table) = binder.context.catalog.table(id) => {
            Ok((table.clone(), is_only))
        }
        _ => Err(missing("relation")),
    }
}

/// Resolves the target of COPY with values for `given` columns.
pub fn load_target(name: &ast::ObjectName, given: usize, binder: &mut Binder<'_>) -> Result<Written, SqlError> {
    let named = find_target(binder.context.catalog, binder.context.session, name)?;
    loaded(named, given, binder)
}

/// Like [`written`], for COPY or a plain INSERT. A dump's rows for a partition go to its
/// [`loading_root`] instead, provided that the root's defaults, triggers, policies and privileges make no difference.
pub(super) fn loaded(named: Arc<Table>, given: usize, binder: &mut Binder<'_>) -> Result<Written, SqlError> {
    let root = loading_root(binder.context.catalog, binder.context.session, &named).filter(|root| {
        let stored = named.visible_positions.iter().filter(|at| named.columns[**at].generated.is_none());
        given == stored.count()
            && !binder.is_in_definition()
            && binder.roles().may(root.securable(), Privileges::INSERT)
            && [*root, &named].iter().all(|table| {
                !binder.roles().is_subject_to_policies(table) && table.triggers.iter().all(|own| own.is_for_each_row)
            })
    });
    let mut target = written(root.unwrap_or(&named), Command::Insert, binder)?;
    target.listed = named;
    Ok(target)
}

/// Finds where the rows of a command go, and records the relations as used.
pub(super) fn written(named: &Arc<Table>, command: Command, binder: &mut Binder<'_>) -> Result<Written, SqlError> {
    let mut written = binder.written(named, command)?;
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

/// The further commands whose policies apply to a statement that reads its target. `reads` tells whether the bound
/// expressions do. Only the tree also has the references that were folded away, and those to system columns.
pub(super) fn select_if(reads: bool, tree: &Tree, write: &Write) -> &'static [Command] {
    if reads || tree.reads_target(write) { &[Command::Select] } else { &[] }
}
