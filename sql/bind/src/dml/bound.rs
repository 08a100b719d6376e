//! The bound form of a statement that modifies rows.

use std::ops::Range;
use std::sync::Arc;

use sql_catalog::Table;
use sql_context::Column;
use sql_types::Field;

use super::assignment::Assignments;
use super::row_exprs::RowExprs;
use super::rules::{BoundRowCheck, BoundRules};
use crate::expressions::columns::ColumnInfo;
use crate::tree::{ColumnId, Columns, Expr, Rel};

/// A bound INSERT, UPDATE, DELETE or MERGE.
pub struct BoundWrite {
    /// The table that receives the writes, or the view whose INSTEAD OF triggers do.
    pub table: Arc<Table>,
    /// Produces the input of the action.
    pub source: BoundQuery,
    /// Applied to each row of the source.
    pub action: BoundAction,
    /// The RETURNING clause.
    pub returning: Option<BoundReturning>,
}

/// A query that is planned by itself.
pub struct BoundQuery {
    /// Produces the rows.
    pub rel: Rel,
    /// The values of each row.
    pub outputs: Vec<Expr>,
    /// The statement's columns, by ID.
    pub columns: Vec<ColumnInfo>,
}

/// The action that a statement applies to each row of its source.
pub enum BoundAction {
    /// INSERT. The source produces the values of the target columns.
    Insert {
        /// Completes and checks the rows.
        new_rows: Box<BoundNewRows>,
        /// The ON CONFLICT clause.
        conflict: Option<BoundConflict>,
    },
    /// UPDATE or DELETE. The source produces the row's [identifying columns](BoundChange::identifying_positions), the
    /// assigned values, and the other inputs of RETURNING.
    Change {
        /// The assignments and the rules.
        change: Box<BoundChange>,
        /// The WHERE CURRENT OF clause.
        current_of: Option<CurrentOf>,
        /// The table's columns, if the source only filters that table: no join, view, policy or data-modifying WITH.
        only_table: Option<Vec<ColumnId>>,
    },
    /// MERGE. The source produces the index of the row's action, the target's identifying columns, and the values of all
    /// actions, which are NULL except for the chosen one. Each action comes with the range of its values. The other
    /// inputs of RETURNING come last.
    Merge(Vec<(MergeAction, Range<usize>)>),
}

/// The action of a WHEN clause other than DO NOTHING.
pub enum MergeAction {
    /// INSERT.
    Insert(BoundNewRows),
    /// UPDATE or DELETE.
    Change(BoundChange),
}

/// Builds rows of a table from the values of some of its columns.
pub struct BoundNewRows {
    /// Adds the defaults. `None` if all columns are given, in table order.
    pub defaults: Option<RowExprs>,
    /// The rules for inserted rows.
    pub rules: BoundRules,
}

/// An update or a deletion of existing rows.
pub struct BoundChange {
    /// `None` for a deletion.
    pub assignments: Option<Assignments>,
    /// The rules for the command.
    pub rules: BoundRules,
}

/// ON CONFLICT.
pub struct BoundConflict {
    /// The OIDs of the arbiter indexes.
    pub arbiters: Vec<u32>,
    /// The clause has no conflict target, so the indexes that only a partition has are arbiters too.
    pub uses_all_indexes: bool,
    /// `None` for DO NOTHING.
    pub update: Option<Box<BoundConflictUpdate>>,
    /// Whether the clause reads columns of the table.
    pub(super) reads_table: bool,
}

/// DO UPDATE. The input of its expressions is the existing row followed by the proposed row.
pub struct BoundConflictUpdate {
    /// The WHERE clause.
    pub conditions: RowExprs,
    /// The values of the SET clause, and the other inputs of RETURNING.
    pub values: RowExprs,
    /// The assignments and the rules.
    pub change: BoundChange,
    /// The policies that the existing row must satisfy.
    pub policies: Option<BoundRowCheck>,
}

/// WHERE CURRENT OF. The source compares the primary key with extra parameters, whose values the cursor supplies.
#[derive(Clone, Debug)]
pub struct CurrentOf {
    /// The cursor's name.
    pub cursor: String,
    /// If that is a variable of a routine, the parameter that holds the cursor's name.
    pub variable: Option<usize>,
    /// The number of the statement's own parameters, which precede those of the key.
    pub own_params: usize,
}

/// RETURNING.
pub struct BoundReturning {
    /// The description for the client.
    pub columns: Arc<[Column]>,
    /// Their input is the table's row followed by `others`, which are NULL where the action supplies none.
    pub values: RowExprs,
    /// The description for a query that reads the rows.
    pub(super) fields: Vec<Field>,
    pub(super) others: Vec<Other>,
    /// All columns that the clause reads.
    pub(super) used: Columns,
    /// Whether it reads columns of the old row.
    pub(super) reads_old_row: bool,
}

/// An input of RETURNING that is no part of the written row.
#[derive(Clone, Copy)]
pub(super) enum Other {
    /// A column of another table.
    Column(ColumnId),
    /// The column at this position of the row as it was.
    Old(usize),
    /// `UPDATE` or `DELETE`; NULL for an inserted row.
    Command,
}
