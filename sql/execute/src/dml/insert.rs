//! INSERT.

use std::sync::Arc;

use futures::FutureExt;
use shortcuts::Shortcut;
use sql_bind::dml::BoundNewRows;
use sql_catalog::Table;
use sql_context::Row;
use sql_context::cpu::TimeSlice;
use sql_context::memory::Hold;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_plan::physical::{Mutation, NewRowsPlan, Projection};
use sql_types::row_bytes;

use super::batching::is_row_error;
use super::bulk_load::BulkLoad;
use super::draw_ahead::DrawAhead;
use super::pending::Pending;
use super::returning::Returning;
use super::routing::{RoutedRow, Router};
use super::row_change::BATCH_ROWS;
use super::rules::Rules;
use super::upsert::OnConflict;
use super::writer::Writer;
use crate::codec::row_key;
use crate::executor::{InitPlans, execute, has_effects, preview, project};
use crate::{RowStream, Running};

/// Whether so many rows, of so many bytes, are as many as are written at a time by a large statement: enough to be
/// [put on condition](txn::Transaction::insert), and for a COPY to be worth new indexes.
pub(crate) fn are_many(rows: usize, bytes: usize) -> bool {
    rows >= Shortcut::GatheredInserts.batch_rows(16 * BATCH_ROWS) || bytes >= 4 << 20
}

/// Executes an INSERT.
pub(super) struct Insert {
    pub plan: Arc<Mutation>,
    pub new_rows: NewRows,
    pub conflict: Option<OnConflict>,
}

/// Makes the rows of a table from the values of some of its columns.
pub struct NewRows {
    /// Adds the defaults; none where all columns are given, in their order.
    pub(crate) projection: Option<Projection>,
    /// What each row must satisfy.
    pub rules: Rules,
    /// Set if the table is partitioned.
    pub(crate) router: Option<Box<Router>>,
}

/// Rows that their table's rules have admitted.
pub(super) enum Admitted {
    Own(Vec<Row>),
    /// The table is partitioned.
    Routed(Vec<RoutedRow>),
}

impl Admitted {
    pub fn count(&self) -> u64 {
        match self {
            Admitted::Own(rows) => rows.len() as u64,
            Admitted::Routed(rows) => rows.len() as u64,
        }
    }

    /// The rows as the statement's expressions see them.
    pub fn into_rows(self) -> Vec<Row> {
        match self {
            Admitted::Own(rows) => rows,
            Admitted::Routed(rows) => rows.iter().map(RoutedRow::to_root).collect(),
        }
    }
}

impl NewRows {
    /// For values of the columns at these positions.
    pub fn bind(table: &Arc<Table>, given: &[usize], context: FunctionContext<'_>) -> Result<Self, SqlError> {
        BoundNewRows::bind(table, given, context).map(|bound| Self::new(&NewRowsPlan::new(bound)))
    }

    pub(super) fn new(NewRowsPlan { defaults, rules }: &NewRowsPlan) -> Self {
        let router = rules.hierarchy.clone().map(|hierarchy| Box::new(Router::new(hierarchy, false)));
        NewRows { projection: defaults.clone(), rules: Rules::new(rules.clone()), router }
    }

    /// Whole rows of the values that were given. Sequences are drawn from for the defaults.
    pub async fn complete(&self, running: &Running, given: Vec<Row>) -> Result<Vec<Row>, SqlError> {
        match &self.projection {
            Some(projection) => project(projection, running, given).await,
            None => Ok(given),
        }
    }

    /// The same, ready to be written. Stops at a row that is rejected, whose error is due after those are written.
    pub(super) async fn admit(
        &self,
        running: &Running,
        given: Vec<Row>,
        init_plans: &mut InitPlans,
    ) -> Result<(Admitted, Option<SqlError>), SqlError> {
        let rows = self.complete(running, given).await?;
        if let Some(router) = &self.router {
            let (routed, rejection) = router.admit_all(running, &self.rules, rows, init_plans).boxed().await?;
            return Ok((Admitted::Routed(routed), rejection));
        }

        let (mut admitted, mut slice) = (Vec::with_capacity(rows.len()), TimeSlice::begin());
        for mut row in rows {
            let admission = self.rules.try_admit(running, None, &mut row, init_plans).await;
            match admission.and_then(|admission| self.rules.is_admitted(admission, running, &row)) {
                Err(error) if is_row_error(&error) => return Ok((Admitted::Own(admitted), Some(error))),
                is_wanted => admitted.extend(is_wanted?.then_some(row)),
            }
            slice.give_way().await;
        }
        Ok((Admitted::Own(admitted), None))
    }

    /// Writes admitted rows, into the `load` if there is one.
    pub(super) async fn write(
        &self,
        running: &Running,
        rows: &mut Admitted,
        load: Option<&mut BulkLoad>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        // Only another part of the statement can come upon these rows.
        let is_shared = running.steps.iter().any(|step| !step.is_streamed());

        match rows {
            // Its triggers have taken them.
            Admitted::Own(_) if self.rules.table.is_plain_view() => Ok(()),
            Admitted::Own(rows) => {
                for row in rows.iter().filter(|_| is_shared) {
                    pending.touch(&row_key(&self.rules.table, row)?)?;
                }
                let mut writer = Writer::new(running, &self.rules, pending);
                match load {
                    Some(load) => Box::pin(writer.load(load, rows)).await,
                    None => writer.insert(rows).await,
                }
            }
            Admitted::Routed(rows) => {
                for RoutedRow { partition, row } in rows.iter().filter(|_| is_shared) {
                    pending.touch(&row_key(&partition.rules.table, row)?)?;
                }
                let router = self.router.as_ref().expect("the router has admitted the rows");
                router.insert(running, rows, pending).boxed().await.0
            }
        }
    }

    pub(super) fn has_order_sensitive_defaults(&self) -> bool {
        self.projection.as_ref().is_some_and(|defaults| has_effects(defaults))
    }

    /// How many rows are made at a time.
    pub(crate) fn batch_rows(&self) -> usize {
        if self.rules.go_row_by_row() { 1 } else { Shortcut::WriteBatches.batch_rows(BATCH_ROWS) }
    }
}

impl Insert {
    pub(super) fn has_triggers(&self) -> bool {
        self.all_rules().any(Rules::has_triggers)
    }

    /// The rules for inserted rows, and for those that ON CONFLICT updates.
    fn all_rules(&self) -> impl DoubleEndedIterator<Item = &Rules> + Send {
        std::iter::once(&self.new_rows.rules).chain(self.conflict.as_ref().and_then(OnConflict::rules_of_update))
    }

    pub(super) async fn execute(
        &self,
        running: &Running,
        output: &mut Returning<'_>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let mut slice = TimeSlice::begin();
        let rules = &self.new_rows.rules;
        for rules in self.all_rules() {
            rules.begin(running, pending).await?;
        }
        let (mut stream, mut load) = (execute(&self.plan.input, running).await?, None);
        let mut draws = DrawAhead::new(running);
        while let Some(mut given) = stream.next().await? {
            if running.may_load && output.written == 0 && self.conflict.is_none() {
                load = Box::pin(BulkLoad::for_query(&self.plan.table, running, &given)).await?;
            }
            let batch_rows = if self.plan.is_row_by_row { 1 } else { Shortcut::WriteBatches.batch_rows(BATCH_ROWS) };
            let gathers = output.written > 0
                && !self.plan.is_row_by_row
                && load.is_none()
                && self.conflict.is_none()
                && running.routines.is_none()
                && Shortcut::GatheredInserts.is_enabled();
            let _held = if gathers { Some(Box::pin(gather(running, &mut stream, &mut given)).await?) } else { None };
            let mut given = given.into_iter();
            let mut batches = 0;
            while !given.as_slice().is_empty() {
                // Not before the first row, whose triggers may take a lock that has to precede the locks of the rows.
                if self.plan.is_row_by_row && batches % BATCH_ROWS == 1 {
                    Box::pin(self.read_ahead(running, given.as_slice())).await?;
                }
                if self.plan.is_row_by_row {
                    draws.before_row(running, self.new_rows.projection.as_ref(), given.len()).await?;
                }
                batches += 1;

                let batch = given.by_ref().take(if gathers { usize::MAX } else { batch_rows }).collect();
                let (mut rows, rejection) = self.new_rows.admit(running, batch, &mut pending.init_plans).await?;
                match &self.conflict {
                    None => self.new_rows.write(running, &mut rows, load.as_mut(), pending).await?,
                    Some(conflict) => rows = self.upsert(running, conflict, rows, pending).boxed().await?,
                }
                output.written += rows.count();
                if self.plan.returns_rows {
                    output.push(running, rows.into_rows()).await?;
                }

                if let Some(load) = load.as_mut().filter(|_| rejection.is_some()) {
                    // A duplicate among the earlier rows takes precedence.
                    Box::pin(load.flush(running, rules)).await?;
                }
                rejection.map_or(Ok(()), Err)?;
                slice.give_way().await;
            }
        }
        if let Some(load) = &mut load {
            Box::pin(load.flush(running, rules)).await?;
        }
        for rules in self.all_rules().rev() {
            rules.end(running, pending).await?;
        }
        Ok(())
    }

    /// Returns the rows that were inserted or updated.
    async fn upsert(
        &self,
        running: &Running,
        conflict: &OnConflict,
        rows: Admitted,
        pending: &mut Pending,
    ) -> Result<Admitted, SqlError> {
        let rules = &self.new_rows.rules;
        Ok(match rows {
            Admitted::Own(rows) => Admitted::Own(conflict.upsert_all(running, rules, rows, pending).await?),
            Admitted::Routed(rows) => Admitted::Routed(conflict.upsert_routed(running, rows, pending).boxed().await?),
        })
    }

    /// Reads what ON CONFLICT will ask for the next rows, supposing that triggers leave their keys alone.
    async fn read_ahead(&self, running: &Running, given: &[Row]) -> Result<(), SqlError> {
        let (Some(conflict), None) = (&self.conflict, &self.new_rows.router) else { return Ok(()) };
        let preview = |row: &Row| {
            self.new_rows.projection.as_ref().map_or_else(|| row.clone(), |defaults| preview(defaults, running, row))
        };
        let rows = Vec::from_iter(given.iter().take(BATCH_ROWS).map(preview));
        conflict.prefetch(&running.transaction, &self.new_rows.rules, &rows).await
    }
}

/// Adds the next rows until they [are many](are_many), or there is no room for more. Answers what they take.
async fn gather(running: &Running, stream: &mut RowStream, rows: &mut Vec<Row>) -> Result<Hold, SqlError> {
    let bytes_of = |rows: &[Row]| rows.iter().map(|row| row_bytes(row)).sum::<usize>();
    let (mut held, mut bytes) = (running.memory.nothing(), bytes_of(rows));
    while held.resize(bytes).is_ok() && !are_many(rows.len(), bytes) {
        let Some(mut more) = stream.next().await? else {
            *stream = RowStream::empty();
            break;
        };
        Shortcut::GatheredInserts.reached_if(true);
        bytes += bytes_of(&more);
        rows.append(&mut more);
    }
    Ok(held)
}
