//! Evaluates policies, views and routines in a second session, on behalf of a historical read.

use std::collections::BTreeMap;
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::Binder;
use sql_bind::tree::RoutineCall;
use sql_catalog::{Catalog, Table};
use sql_context::interrupt::guarded;
use sql_error::stack::{Deep, KEPT_LEVELS_MAX, contained, contained_async};
use sql_error::{RetryScope, SqlError, code};
use sql_execute::executor::{execute, project};
use sql_execute::routines::Invocation;
use sql_execute::{KeptRows, Running};
use sql_plan::Projection;
use sql_plan::QueryPlan;
use sql_types::Datum;

use super::gained::GainedRead;
use crate::session::Session;

/// The size at which the remembered verdicts are forgotten.
const VERDICT_BYTES_MAX: usize = 1 << 20;

/// Estimated size of an entry in a set, without its key.
const ENTRY_BYTES: usize = 64;

/// Tests rows against the policies of their tables, at one snapshot.
pub(super) struct PolicyTester {
    /// The version of the client's settings that the session has copied.
    pub settings_version: u64,
    session: Box<Session>,
    running: Running,
    /// By table, role and number of columns.
    conditions: BTreeMap<(u32, u32, usize), Deep<Projection>>,
    verdicts: BTreeMap<Vec<u8>, bool>,
    verdict_bytes: usize,
}

impl PolicyTester {
    pub fn new(session: Box<Session>, settings_version: u64) -> Self {
        let running = running(&session);
        PolicyTester {
            settings_version,
            session,
            running,
            conditions: BTreeMap::new(),
            verdicts: BTreeMap::new(),
            verdict_bytes: 0,
        }
    }

    /// Whether a role may read a row. `args` are the OIDs of the table and the role, and the row as `past` lays it out.
    pub async fn passes(&mut self, past: &Catalog, args: &[Datum]) -> Result<bool, SqlError> {
        let key = packed(args);
        if let Some(known) = self.verdicts.get(&key).filter(|_| Shortcut::PolicyVerdicts.is_taken()) {
            return Ok(*known);
        }

        let malformed = || SqlError::internal("a policy test names no table");
        let [Datum::Oid(table), Datum::Oid(role), row @ ..] = args else { return Err(malformed()) };
        let policy = (*table, *role, row.len());
        if !self.conditions.contains_key(&policy) {
            let table = past.table(*table).ok_or_else(malformed)?;
            let condition = plan(&self.running, |mut binder| {
                let (inputs, condition) = binder.read_policy(table, *role, row)?;
                Ok(Projection::new(inputs, vec![condition], &binder.exprs.columns))
            })?;
            self.conditions.insert(policy, condition);
        }

        let test = project(&self.conditions[&policy], &self.running, vec![row.to_vec()]);
        let passes = serve(&mut self.session, &self.running, test).await? == [[Datum::Bool(true)]];

        if self.verdict_bytes > VERDICT_BYTES_MAX {
            self.verdicts.clear();
            self.verdict_bytes = 0;
        }
        self.verdict_bytes += ENTRY_BYTES + key.len();
        self.verdicts.insert(key, passes);
        Ok(passes)
    }
}

/// The rows to compare.
#[derive(Clone, Copy)]
pub(super) enum Compared<'a> {
    View(&'a Arc<Table>),
    Read(&'a GainedRead),
}

/// Whether every row that the session `past` sees is also seen by one of the `witnesses`. Gives up, and answers no, if
/// it sees more than `rows_max`.
pub(super) async fn are_rows_witnessed(
    past: &mut Session,
    witnesses: [Option<Box<Session>>; 2],
    rows: Compared<'_>,
    mut rows_max: usize,
) -> Result<bool, SqlError> {
    let mut hold = past.memory.nothing();
    // How often each row occurs, and how often the current witness has seen it.
    let mut missing = BTreeMap::<Vec<u8>, (u64, u64)>::new();
    let read = for_each_row(past, rows, |row| {
        rows_max = rows_max.checked_sub(1).ok_or_else(|| SqlError::denied("too many rows to compare"))?;
        hold.grow(ENTRY_BYTES + row.len()).map(|()| missing.entry(row).or_default().0 += 1)
    });
    if let Err(error) = read.await {
        return without_values(error).map(|()| false);
    }

    for witness in witnesses {
        let Some(mut witness) = witness.filter(|_| !missing.is_empty()) else { continue };
        let count = |row: Vec<u8>| {
            missing.entry(row).and_modify(|(_, seen)| *seen += 1);
            Ok(())
        };
        for_each_row(&mut witness, rows, count).await.or_else(without_values)?;
        missing.retain(|_, (occurrences, seen)| std::mem::take(seen) < *occurrences);
    }
    Ok(missing.is_empty())
}

/// The values of a call in the session `past`, if it returns them all in the session `present` too.
pub(super) async fn values_still_returned(
    past: &mut Session,
    present: &mut Session,
    call: Arc<RoutineCall>,
    args: Vec<Datum>,
) -> Result<Option<KeptRows>, SqlError> {
    let versions = [past.settings.version(), present.settings.version()];
    let old = sql_routine::run_call(&mut *past, Invocation::Routine(call.clone(), args.clone())).await;
    let new = sql_routine::run_call(&mut *present, Invocation::Routine(call, args)).await;
    let (old, new) = match (old, new) {
        (Ok(old), Ok(new)) => (old, new),
        (Err(error), _) | (_, Err(error)) => return without_values(error).map(|()| None),
    };
    // The caller's session would miss the routine's settings.
    if versions != [past.settings.version(), present.settings.version()] {
        return Ok(None);
    }

    let mut hold = past.memory.nothing();
    let mut missing = BTreeMap::<Vec<u8>, i64>::new();
    for row in old.rows() {
        let row = packed(row);
        hold.grow(ENTRY_BYTES + row.len())?;
        *missing.entry(row).or_default() += 1;
    }
    for row in new.rows() {
        missing.entry(packed(row)).and_modify(|count| *count -= 1);
    }
    Ok(missing.values().all(|count| *count <= 0).then_some(old))
}

/// Passes on only conflicts, limits and outages. A routine can raise their codes too, and quote an old value.
fn without_values(error: SqlError) -> Result<(), SqlError> {
    if error.retry != RetryScope::None {
        Err(error)
    } else if ["40", "53", "57", "58"].iter().any(|class| error.code.starts_with(class)) {
        let hint = "The old rows must fit in role_limit.memory and --max-sql-memory-mib. Read at a later time.";
        let plain = SqlError::new(error.code, "could not compare a historical result with the current one");
        Err(if plain.code == code::OUT_OF_MEMORY { plain.hint(hint) } else { plain })
    } else {
        Ok(())
    }
}

async fn for_each_row(
    session: &mut Session,
    compared: Compared<'_>,
    mut visit: impl FnMut(Vec<u8>) -> Result<(), SqlError> + Send,
) -> Result<(), SqlError> {
    let running = running(session);
    let query = plan(&running, |mut binder| {
        let (rel, outputs) = match compared {
            Compared::View(view) => binder.whole_view(view)?,
            Compared::Read(read) => binder.rows_for(read.role, read.table, read.is_only, &read.columns)?,
        };
        Ok(QueryPlan::new(rel, outputs, binder.exprs.columns))
    })?;

    let read = async {
        let mut rows = execute(&query, &running).await?;
        while let Some(batch) = rows.next().await? {
            for row in batch {
                visit(packed(&row))?;
            }
        }
        Ok(())
    };
    serve(session, &running, read).await
}

fn running(session: &Session) -> Running {
    Running { levels: KEPT_LEVELS_MAX, routines: Some(Arc::default()), ..session.running(Arc::from([])) }
}

fn plan<T>(running: &Running, bind: impl FnOnce(Binder<'_>) -> Result<T, SqlError>) -> Result<Deep<T>, SqlError> {
    let planned = contained(KEPT_LEVELS_MAX, || guarded(|| bind(Binder::new(running.functions(), "", &[]))))?;
    Ok(Deep::new(KEPT_LEVELS_MAX, planned))
}

/// Runs some work while the session executes the routines that it calls.
async fn serve<T>(
    session: &mut Session,
    running: &Running,
    work: impl Future<Output = Result<T, SqlError>>,
) -> Result<T, SqlError> {
    let served = sql_routine::serve(session, running.routines.clone(), &[], Box::pin(work));
    contained_async(KEPT_LEVELS_MAX, Box::pin(served)).await
}

fn packed(values: &[Datum]) -> Vec<u8> {
    let mut bytes = Vec::new();
    values.iter().for_each(|value| sql_storage::pack(&mut bytes, value));
    bytes
}
