//! The planned expressions that a table applies to written rows.

use std::sync::Arc;

use sql_bind::tree::Expr;
use sql_catalog::partition_map::PartitionMap;
use sql_catalog::{Command, Hierarchy, Table};
use sql_error::SqlError;

use super::projection::Projection;

/// A table's rules for one statement. In its plain expressions, a column's ID is its position in the table.
#[derive(Clone, Debug)]
pub struct RulesPlan {
    /// The table.
    pub table: Arc<Table>,
    /// Stored generated columns.
    pub generated: Vec<Computed>,
    /// The positions of the generated columns that an UPDATE need not compute again.
    pub unaffected: Vec<usize>,
    /// Values that must not be NULL, with the positions of their columns: VIRTUAL ones, and those under NOT VALID.
    pub required: Vec<(usize, Expr)>,
    /// Predicates of partial indexes.
    pub predicates: Vec<Computed>,
    /// Index expressions.
    pub index_expressions: Vec<Computed>,
    /// CHECK constraints that can be evaluated synchronously, in name order.
    pub checks: Vec<(String, Expr)>,
    /// CHECK constraints that call routines, in name order.
    pub waiting_checks: Vec<(String, Projection)>,
    /// `None` if the statement fires no trigger.
    pub triggers: Option<TriggersPlan>,
    /// The rules of the indexes and constraints that a job is adding or dropping.
    pub shadow: Option<Arc<RulesPlan>>,
    /// Row-level security for new rows.
    pub policies: Option<RowCheck>,
    /// Row-level security for the existing rows that MERGE changes.
    pub old_row_policies: Option<RowCheck>,
    /// WITH CHECK OPTION of the views that the rows are written through.
    pub check_options: Vec<RowCheck>,
    /// The positions of the statement's target columns.
    pub assigned: Vec<usize>,
    /// The positions of the columns that any UPDATE action of a MERGE sets, for UPDATE OF. Empty in other statements.
    pub merge_assigned: Vec<usize>,
    /// The positions of the columns that determine a generated region, if any do.
    pub region_inputs: Option<Vec<usize>>,
    /// The positions of the columns in which each inserted row has a new random UUID.
    pub random_columns: Vec<usize>,
    /// Whether each row must be written before the next is processed, because a routine may read it.
    pub is_order_sensitive: bool,
    /// Set if the statement writes descendants of the table. Their rules are planned on first use.
    pub hierarchy: Option<Arc<Hierarchy>>,
    /// The keys of a partition's ancestors, each with the OID of the partition that it must select.
    pub ancestor_keys: Vec<(Arc<PartitionKey>, u32)>,
    /// The error of an UPDATE or a DELETE whose rows a publication could not identify.
    pub identity_refusal: Option<SqlError>,
}

/// A column that is computed from the others in its row.
#[derive(Clone, Debug)]
pub struct Computed {
    /// Its position in the table.
    pub position: usize,
    /// Its column IDs are positions in the table.
    pub value: Expr,
    /// Evaluates `value` if that calls routines.
    pub calls: Option<Projection>,
    /// Set if `value` casts to a domain.
    pub(crate) unchecked: Option<Box<Computed>>,
}

/// A condition that a policy or a view imposes on a row of the table that the statement names.
#[derive(Clone, Debug)]
pub struct RowCheck {
    /// Must be true.
    pub condition: Projection,
    /// The error if it is not.
    pub refusal: SqlError,
}

/// The triggers of one table that are enabled for one command.
#[derive(Clone, Debug)]
pub struct TriggersPlan {
    /// The triggers' table.
    pub table: Arc<Table>,
    /// The command.
    pub event: Command,
    /// The positions of the columns that an UPDATE sets.
    pub assigned: Vec<usize>,
    /// Each trigger's index in the table, with its WHEN condition over the old row followed by the new row.
    pub firing: Vec<(usize, Option<Projection>)>,
}

/// The key of a partitioned table, for the rows of a table in the same tree.
#[derive(Debug)]
pub struct PartitionKey {
    /// The partitioned table.
    pub table: Arc<Table>,
    /// The bounds of its partitions.
    pub map: Arc<PartitionMap>,
    /// The positions of the key's columns in the partitioned table.
    pub positions: Vec<usize>,
    /// The virtual columns among them.
    pub expressions: Vec<Computed>,
    /// Each column that the key depends on: its position in the partitioned table, and in the given rows.
    pub inputs: Vec<(usize, usize)>,
}

impl RulesPlan {
    /// Its policies, check options and the CHECK constraints that call routines.
    pub(super) fn conditions(&self) -> impl Iterator<Item = &Projection> {
        let row_checks = self.old_row_policies.iter().chain(&self.policies).chain(&self.check_options);
        row_checks.map(|check| &check.condition).chain(self.waiting_checks.iter().map(|(_, check)| check))
    }
}

impl Computed {
    /// Whether it calls a user-defined function.
    pub fn calls_routines(&self) -> bool {
        self.calls.is_some()
    }

    /// Whether it casts to a domain.
    pub fn checks_domain(&self) -> bool {
        self.unchecked.is_some()
    }

    /// Itself, or its form for a row that has already passed its casts to domains.
    pub fn form(&self, checks_domains: bool) -> &Computed {
        self.unchecked.as_deref().filter(|_| !checks_domains).unwrap_or(self)
    }
}
