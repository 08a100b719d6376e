//! The operator that writes rows.
//!
//! ```text
//!   RETURNING          the outputs of the statement's plan
//!     Map              computed columns of a view, if RETURNING reads any
//!       Mutation       defaults, assignments, ON CONFLICT, the table's rules
//!         input        any query
//! ```

use std::ops::Range;
use std::sync::Arc;

use sql_bind::dml::{Assignments, CurrentOf};
use sql_catalog::Table;

use super::PhysicalNode;
use super::projection::Projection;
use super::query::QueryPlan;
use super::rules::{RowCheck, RulesPlan};

/// INSERT, UPDATE, DELETE or MERGE. Its rows are the written rows, each followed by the input values that RETURNING uses.
#[derive(Debug)]
pub struct Mutation {
    /// The target table, or the view whose INSTEAD OF triggers write.
    pub table: Arc<Table>,
    /// Started separately: a query may move to other threads and nodes, while writes stay in the session's task.
    pub input: Arc<QueryPlan>,
    /// Applied to each input row. [`sql_bind::dml::BoundAction`] describes those rows.
    pub action: Action,
    /// Whether each row must be written before the next is processed.
    pub is_row_by_row: bool,
    /// Whether there is a RETURNING clause.
    pub returns_rows: bool,
    /// The number of values in each of those: the written row, then the other inputs of RETURNING.
    pub returned_width: usize,
}

/// The command of a [`Mutation`].
#[derive(Debug)]
pub enum Action {
    /// INSERT.
    Insert {
        /// Completes and checks the rows.
        new_rows: NewRowsPlan,
        /// The ON CONFLICT clause.
        conflict: Option<ConflictPlan>,
    },
    /// UPDATE or DELETE.
    Change {
        /// The assignments and the rules.
        change: ChangePlan,
        /// How the rows are read and locked.
        target: TargetRows,
    },
    /// MERGE. Each clause has the range of its values in an input row.
    Merge(Vec<(MergeClause, Range<usize>)>),
}

/// A WHEN clause other than DO NOTHING.
#[derive(Debug)]
pub enum MergeClause {
    /// INSERT.
    Insert(NewRowsPlan),
    /// UPDATE or DELETE.
    Change(ChangePlan),
}

/// Builds rows of a table from the values of some of its columns.
#[derive(Debug)]
pub struct NewRowsPlan {
    /// Adds the defaults. `None` if all columns are given, in table order.
    pub defaults: Option<Projection>,
    /// The rules for inserted rows.
    pub rules: Arc<RulesPlan>,
}

/// An update or a deletion of locked rows.
#[derive(Debug)]
pub struct ChangePlan {
    /// `None` for a deletion.
    pub assignments: Option<Assignments>,
    /// The rules for the command.
    pub rules: Arc<RulesPlan>,
}

/// How an UPDATE or DELETE gets from its input to locked rows with new values.
#[derive(Clone, Debug)]
pub struct TargetRows {
    /// The WHERE CURRENT OF clause.
    pub current_of: Option<CurrentOf>,
    /// Computes the assigned values from a locked row. Without it, the input computes them.
    pub values: Option<Projection>,
    /// Set if the input is a scan that hands over whole stored rows. Otherwise they are read by key when they are locked.
    pub scan: Option<TargetScan>,
}

/// The properties of a scan that feeds an UPDATE or DELETE.
#[derive(Clone, Copy, Debug)]
pub struct TargetScan {
    /// When it takes the row locks itself, which saves a round trip.
    pub locking: ScanLocking,
    /// Whether each page may be written before the next is read.
    pub is_pipelined: bool,
}

/// When a scan may lock every row that it reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScanLocking {
    /// Its conditions accept all those rows.
    Always,
    /// It names one key, whose row the conditions may reject. Below SERIALIZABLE, nobody expects to wait for such a row.
    IfSerializable,
    /// The same for any rows, whose locks must not make the insertion of referencing rows wait either.
    IfSerializableAndUnreferenced,
    /// It would lock absent keys, in an order that depends on the gateway.
    Never,
}

/// ON CONFLICT.
#[derive(Debug)]
pub struct ConflictPlan {
    /// The OIDs of the arbiter indexes.
    pub arbiters: Vec<u32>,
    /// The clause has no conflict target, so the indexes that only a partition has are arbiters too.
    pub uses_all_indexes: bool,
    /// `None` for DO NOTHING.
    pub update: Option<Box<ConflictUpdate>>,
}

/// DO UPDATE. The input of its expressions is the existing row followed by the proposed row.
#[derive(Debug)]
pub struct ConflictUpdate {
    /// The WHERE clause.
    pub conditions: Projection,
    /// The values of the SET clause.
    pub values: Projection,
    /// The assignments and the rules.
    pub change: ChangePlan,
    /// The policies that the existing row must satisfy.
    pub policies: Option<RowCheck>,
}

impl QueryPlan {
    /// The operator below its RETURNING list, if it is the plan of a write.
    pub fn mutation(&self) -> Option<&Arc<Mutation>> {
        if let PhysicalNode::Mutation(mutation) = &self.root.unmapped().1.node { Some(mutation) } else { None }
    }

    /// That operator, and those of its WITH items.
    pub fn mutations(&self) -> impl Iterator<Item = &Arc<Mutation>> {
        self.mutation().into_iter().chain(self.ctes.iter().filter_map(|cte| cte.plan.mutation()))
    }

    /// Whether it is a query with side effects. Unlike a write, it runs only as far as it is read.
    pub fn has_optional_effects(&self) -> bool {
        self.mutation().is_none() && self.traits.has_side_effects()
    }

    /// Whether it could tell in which order the parts of its statement write their rows.
    pub fn is_order_sensitive(&self) -> bool {
        match self.mutation() {
            Some(mutation) => mutation.is_row_by_row || mutation.input.traits.has_side_effects(),
            None => self.traits.has_side_effects(),
        }
    }
}

impl Mutation {
    /// `INSERT`, `UPDATE`, `DELETE` or `MERGE`.
    pub fn verb(&self) -> &'static str {
        match &self.action {
            Action::Insert { .. } => "INSERT",
            Action::Change { change, .. } if change.assignments.is_some() => "UPDATE",
            Action::Change { .. } => "DELETE",
            Action::Merge(_) => "MERGE",
        }
    }

    /// The words before the row count in its command tag.
    pub fn tag(&self) -> &'static str {
        if matches!(self.action, Action::Insert { .. }) { "INSERT 0" } else { self.verb() }
    }

    /// Whether it is an INSERT without ON CONFLICT.
    pub fn is_plain_insert(&self) -> bool {
        matches!(self.action, Action::Insert { conflict: None, .. })
    }

    /// The defaults, assignments and conditions that it evaluates for its rows.
    pub fn projections(&self) -> Vec<&Projection> {
        let mut all = Vec::new();
        match &self.action {
            Action::Insert { new_rows, conflict } => {
                all.extend(new_rows.projections());
                if let Some(ConflictPlan { update: Some(update), .. }) = conflict {
                    all.extend(update.policies.iter().map(|policies| &policies.condition));
                    all.extend([&update.conditions, &update.values]);
                    all.extend(update.change.rules.conditions());
                }
            }
            Action::Change { change, target } => all.extend(target.values.iter().chain(change.rules.conditions())),
            Action::Merge(clauses) => {
                for (clause, _) in clauses {
                    match clause {
                        MergeClause::Insert(new_rows) => all.extend(new_rows.projections()),
                        MergeClause::Change(change) => all.extend(change.rules.conditions()),
                    }
                }
            }
        }
        all
    }
}

impl NewRowsPlan {
    fn projections(&self) -> impl Iterator<Item = &Projection> {
        self.defaults.iter().chain(self.rules.conditions())
    }
}
