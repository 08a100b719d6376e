//! The state of a user-defined aggregate over one group or one window frame.

use sql_bind::tree::{Expr, Op, UserAggregate};
use sql_error::{SqlError, code};
use sql_types::Datum;

use super::{Execution, Result};

pub(super) struct UserState<'p> {
    aggregate: &'p UserAggregate,
    value: Datum,
    /// The rows in the state, without those that a strict function skips.
    rows: usize,
}

impl<'p> UserState<'p> {
    pub async fn new(aggregate: &'p UserAggregate, run: &mut Execution<'p>) -> Result<Self> {
        Ok(UserState { aggregate, value: run.eval(&aggregate.initial).await?, rows: 0 })
    }

    pub async fn add(&mut self, mut args: Vec<Datum>, run: &mut Execution<'p>) -> Result<()> {
        let aggregate = self.aggregate;
        if self.skips(&args) {
            return Ok(());
        }

        self.rows += 1;
        match &mut self.value {
            Datum::Null if aggregate.is_strict && self.rows == 1 => self.value = args.swap_remove(0),
            Datum::Null if aggregate.is_strict => {}
            // Copying the array for each row would take quadratic time.
            Datum::Array(array) if array.shape().is_empty() && appends(&aggregate.transition) => {
                array.values.append(&mut args)
            }
            _ => self.step(&aggregate.transition, args, run).await?,
        }

        if aggregate.inverse.is_some() && self.value.is_null() {
            return Err(SqlError::new(
                code::NULL_VALUE_NOT_ALLOWED,
                "moving-aggregate transition function must not return null",
            ));
        }
        Ok(())
    }

    /// Removes the oldest row. If that returns `false`, the state is lost and must be computed again.
    pub async fn remove(&mut self, args: Vec<Datum>, run: &mut Execution<'p>) -> Result<bool> {
        let aggregate = self.aggregate;
        let Some(inverse) = &aggregate.inverse else { return Ok(false) };
        if self.skips(&args) {
            return Ok(true);
        }
        if self.rows == 1 {
            *self = UserState::new(aggregate, run).await?;
            return Ok(true);
        }

        self.rows -= 1;
        self.step(inverse, args, run).await?;
        Ok(!self.value.is_null())
    }

    pub async fn result(&self, run: &mut Execution<'p>) -> Result<Datum> {
        let value = run.eval_with(&self.aggregate.result, std::slice::from_ref(&self.value)).await?;
        run.spend(value.heap_bytes()).map(|()| value)
    }

    fn skips(&self, args: &[Datum]) -> bool {
        self.aggregate.is_strict && args.iter().any(Datum::is_null)
    }

    async fn step(&mut self, function: &'p Expr, mut operands: Vec<Datum>, run: &mut Execution<'p>) -> Result<()> {
        operands.insert(0, std::mem::take(&mut self.value));
        self.value = run.eval_with(function, &operands).await?;
        run.spend(self.value.heap_bytes())
    }
}

fn appends(transition: &Expr) -> bool {
    matches!(&transition.op, Op::Call(function) if function.name == "array_append")
        && transition.args.iter().all(|arg| matches!(arg.op, Op::Operand(_)))
}
