//! A whole statement that changes rows, and the WITH queries that are executed apart from a statement.
//!
//! All parts of a statement read the rows as they were before it, whatever the others have written. Constraints between rows are checked
//! when the last part has ended. Of two parts that change one row the first wins, and the order is PostgreSQL's: the WITH queries whose
//! rows are read, the statement itself, and the others from the last one back.

use std::sync::Arc;

use crate::KeptRows;
use sql_bind::{Binder, Query, Steps};
use sql_catalog::Table;
use sql_error::SqlError;
use sql_plan::QueryPlan;
use sql_types::Field;
use sqlparser::ast;

use super::change::ChangePlan;
use super::clauses::{Changed, Returning};
use super::constraints::end_statement;
use super::insert::InsertPlan;
use super::merge::MergePlan;
use super::pending::Pending;
use crate::Running;
use crate::executor::{execute, explain};
use crate::report::{PlanNode, modifying};

/// A planned statement that changes rows.
#[allow(missing_docs, reason = "each is what its plan says")]
#[expect(clippy::large_enum_variant, reason = "a plan has one, behind a box")]
pub enum Modification {
    Insert(InsertPlan),
    Change(ChangePlan),
    Merge(MergePlan),
}

impl Modification {
    /// Binds and plans a statement; `None` if it is not of those that change rows.
    pub fn bind(statement: &ast::Statement, binder: &mut Binder<'_>) -> Result<Option<Self>, SqlError> {
        Ok(Some(match statement {
            ast::Statement::Insert(insert) => Modification::Insert(InsertPlan::bind(insert, binder)?),
            ast::Statement::Update(update) => Modification::Change(ChangePlan::update(update, binder)?),
            ast::Statement::Delete(delete) => Modification::Change(ChangePlan::delete(delete, binder)?),
            ast::Statement::Merge(merge) => Modification::Merge(MergePlan::bind(merge, binder)?),
            _ => return Ok(None),
        }))
    }

    /// `INSERT`, `UPDATE`, `DELETE` or `MERGE`.
    pub fn verb(&self) -> &'static str {
        match self {
            Modification::Insert(_) => "INSERT",
            Modification::Change(plan) => plan.verb(),
            Modification::Merge(_) => "MERGE",
        }
    }

    /// What stands before the number of rows in its command tag. That of INSERT has the place of a row's OID, which no row has.
    pub fn tag(&self) -> &'static str {
        if matches!(self, Modification::Insert(_)) { "INSERT 0" } else { self.verb() }
    }

    /// The table that is changed, and what finds or makes the rows.
    pub fn parts(&self) -> (&Table, &Arc<QueryPlan>) {
        match self {
            Modification::Insert(InsertPlan { table, source, .. })
            | Modification::Change(ChangePlan { table, source, .. })
            | Modification::Merge(MergePlan { table, source, .. }) => (table, source),
        }
    }

    /// What is returned of each row.
    pub fn returning(&self) -> Option<&Returning> {
        match self {
            Modification::Insert(InsertPlan { returning, .. }) | Modification::Change(ChangePlan { returning, .. }) => {
                returning.as_ref()
            }
            Modification::Merge(_) => None,
        }
    }

    async fn execute(&self, running: &Running, pending: &mut Pending) -> Result<Changed, SqlError> {
        match self {
            Modification::Insert(plan) => Box::pin(plan.execute(running, pending)).await,
            Modification::Change(plan) => plan.execute(running, pending).await,
            Modification::Merge(plan) => Box::pin(plan.execute(running, pending)).await,
        }
    }
}

/// The WITH queries that are executed apart from their statement, by name. Most statements have none.
#[derive(Default)]
pub struct WithSteps {
    steps: Vec<(String, Step)>,
    /// The places of the changes whose rows nothing reads.
    unread: Vec<usize>,
}

enum Step {
    Query(Arc<QueryPlan>),
    Change(Box<Modification>),
}

impl Steps for WithSteps {
    fn add_change(
        &mut self,
        name: &str,
        change: &ast::Statement,
        binder: &mut Binder<'_>,
    ) -> Result<(usize, Option<Vec<Field>>), SqlError> {
        let change = Modification::bind(change, binder)?.ok_or_else(|| SqlError::internal("it changes no rows"))?;
        let fields = change.returning().map(|returning| returning.fields.clone());
        self.steps.push((name.to_owned(), Step::Change(Box::new(change))));
        Ok((self.steps.len() - 1, fields))
    }

    fn add_query(&mut self, name: &str, Query { rel, outputs }: Query, binder: &Binder<'_>) -> usize {
        let outputs = outputs.into_iter().map(|output| output.expr).collect();
        self.steps.push((name.to_owned(), Step::Query(QueryPlan::new(rel, outputs, binder.columns.clone()))));
        self.steps.len() - 1
    }

    fn leave_unread(&mut self, place: usize) {
        self.unread.push(place);
    }
}

impl WithSteps {
    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Those that change rows.
    pub fn changes(&self) -> impl Iterator<Item = &Modification> {
        self.steps.iter().filter_map(|(_, step)| if let Step::Change(change) = step { Some(&**change) } else { None })
    }

    /// Executes them before a query, which finds their rows in `running` then. After an error the caller takes back what was written.
    pub async fn before_query(&self, running: &mut Running) -> Result<(), SqlError> {
        let mut pending = Pending::new(&running.memory);
        self.execute_read(running, &mut pending).await?;
        self.execute_unread(running, &mut pending).await?;
        end_statement(running, pending).await
    }

    /// Executes them with a statement that changes rows. After an error the caller takes back what was written.
    pub async fn modify(&self, mut running: Running, modification: &Modification) -> Result<Changed, SqlError> {
        let mut pending = Pending::new(&running.memory);
        if !self.is_empty() {
            Box::pin(self.execute_read(&mut running, &mut pending)).await?;
        }
        let changed = modification.execute(&running, &mut pending).await?;
        if !self.unread.is_empty() {
            Box::pin(self.execute_unread(&running, &mut pending)).await?;
        }
        end_statement(&running, pending).await.map(|()| changed)
    }

    async fn execute_read(&self, running: &mut Running, pending: &mut Pending) -> Result<(), SqlError> {
        running.steps = self.steps.iter().map(|_| Arc::new(KeptRows::new(&running.memory))).collect();
        for (place, (_, step)) in self.steps.iter().enumerate().filter(|(place, _)| !self.unread.contains(place)) {
            let rows = match step {
                Step::Query(plan) => execute(plan, running).await?.keep(&running.memory).await?,
                Step::Change(change) => change.execute(running, pending).await?.returned,
            };
            running.steps[place] = Arc::new(rows);
        }
        Ok(())
    }

    async fn execute_unread(&self, running: &Running, pending: &mut Pending) -> Result<(), SqlError> {
        for place in self.unread.iter().rev() {
            if let (_, Step::Change(change)) = &self.steps[*place] {
                change.execute(running, pending).await?;
            }
        }
        Ok(())
    }

    /// Their operators, as they stand below the first one of their statement.
    pub fn explain(&self, running: &Running) -> Vec<PlanNode> {
        let nodes = |(name, step): &(String, Step)| {
            let mut nodes = match step {
                Step::Query(plan) => explain(plan, running),
                Step::Change(change) => {
                    let (table, source) = change.parts();
                    modifying(explain(source, running), change.verb(), &table.name, None)
                }
            };
            nodes.iter_mut().for_each(|node| node.depth += 1);
            (nodes[0].subplan_name, nodes[0].relationship) = (Some(format!("CTE {name}")), "InitPlan");
            nodes
        };
        self.steps.iter().flat_map(nodes).collect()
    }
}
