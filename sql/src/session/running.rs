//! What a statement runs in: handed down to whatever executes it, cheap to clone into streams.

use std::sync::Arc;

use txn::Transaction;

use super::SessionView;
use crate::catalog::{Catalog, SequenceDescriptor, Table};
use crate::dml::writer::Writer;
use crate::error::{SqlError, code};
use crate::functions::FunctionContext;
use crate::memory::ClientMemory;
use crate::node::{SessionSequences, Shared};
use crate::tree::{EvalContext, Expr};
use crate::types::Datum;

/// What a statement runs in.
#[derive(Clone)]
pub(crate) struct Running {
    pub transaction: Arc<Transaction>,
    pub catalog: Arc<Catalog>,
    pub view: Arc<SessionView>,
    pub params: Arc<[Datum]>,
    pub sequences: Arc<SessionSequences>,
    pub shared: Arc<Shared>,
    /// What the session holds.
    pub memory: ClientMemory,
    /// How deep the statement nests.
    pub levels: usize,
}

impl Running {
    /// For expressions over no row yet.
    pub fn eval_context(&self) -> EvalContext<'_> {
        EvalContext { params: &self.params, ..EvalContext::new(self.functions()) }
    }

    /// What writes rows of a table.
    pub fn writer<'a>(&'a self, table: &'a Arc<Table>) -> Writer<'a> {
        Writer { transaction: &self.transaction, table, view: &self.view, invisible: false }
    }

    pub fn functions(&self) -> FunctionContext<'_> {
        FunctionContext { catalog: &self.catalog, session: &self.view }
    }

    /// Takes ahead the values of sequences that are certain to be drawn when expressions are evaluated so many times.
    pub async fn prepare_sequences(&self, exprs: &[Expr], times: usize) -> Result<(), SqlError> {
        for expr in exprs {
            if let Some(id) = expr.drawn_sequence() {
                self.sequences.prepare(self.sequence(id)?, times).await?;
            }
        }
        Ok(())
    }

    pub fn sequence(&self, id: u32) -> Result<&Arc<SequenceDescriptor>, SqlError> {
        self.catalog.sequence(id).ok_or_else(|| match self.catalog.table(id) {
            Some(table) => SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{}\" is not a sequence", table.name)),
            None => SqlError::new(code::UNDEFINED_TABLE, format!("sequence with OID {id} does not exist")),
        })
    }
}
