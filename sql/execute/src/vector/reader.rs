//! Fetches the indexed values of rows.

use std::sync::Arc;

use bytes::Bytes;
use sql_bind::Binder;
use sql_bind::tree::{EvalContext, Expr};
use sql_catalog::Table;
use sql_functions::FunctionContext;
use sql_storage::RowCodec;
use sql_types::Datum;
use txn::{GetOptions, KeyValue, Transaction};

use super::Result;
use crate::codec::row_key_of_entry;
use crate::large_values::ValueLoader;
use crate::vector_state::column::VectorColumn;

/// The stored rows that are fetched at once.
const FETCHED_BYTES: usize = 4 << 20;

/// Fetches rows, and computes their indexed values.
pub(super) struct VectorReader<'a> {
    pub table: &'a Table,
    context: FunctionContext<'a>,
    value: Expr,
    /// Decodes the columns that `value` uses.
    codec: RowCodec,
}

/// A stored row, with its position among the requested keys.
pub(super) struct Fetched {
    pub at: usize,
    pub row: KeyValue,
    pub vector: Datum,
}

impl<'a> VectorReader<'a> {
    pub fn new(context: FunctionContext<'a>, table: &'a Arc<Table>, column: VectorColumn) -> Result<Self> {
        let value = Binder::new(context, "", &[]).unchecked().indexed_value(table, column.position)?;
        let codec = table.codec.only(|position| value.uses(|used| used == position));
        Ok(VectorReader { table, context, value, codec })
    }

    /// Passes the rows with these primary keys to `visit`, unless they are absent. It holds only a few at a time.
    pub async fn fetch(
        &self,
        transaction: &Transaction,
        primary_keys: &[Bytes],
        options: GetOptions,
        mut visit: impl FnMut(Fetched) -> Result<()>,
    ) -> Result<()> {
        let keys = Vec::from_iter(primary_keys.iter().map(|key| row_key_of_entry(self.table, key)));
        let mut decoded = vec![Datum::Null; self.table.columns.len()];
        let mut done = 0;
        while done < keys.len() {
            let values = transaction.get_within(&keys[done..], options, FETCHED_BYTES).await?;
            let positions = done..done + values.len();
            done = positions.end;

            let found = positions.zip(values).filter_map(|(at, value)| Some((at, value?)));
            let (positions, mut rows): (Vec<_>, Vec<_>) =
                found.map(|(at, value)| (at, KeyValue { key: keys[at].clone(), value })).unzip();
            ValueLoader::after(transaction, options).load(&mut rows, &|id| self.codec.has_column(id)).await?;

            for (at, row) in positions.into_iter().zip(rows) {
                self.codec.decode_into(&row.value, &mut decoded)?;
                visit(Fetched { at, row, vector: self.evaluate(&mut decoded)? })?;
            }
            tokio::task::coop::consume_budget().await;
        }
        Ok(())
    }

    fn evaluate(&self, row: &mut [Datum]) -> Result<Datum> {
        if let Some(position) = self.value.as_column() {
            return Ok(std::mem::replace(&mut row[position], Datum::Null));
        }

        let context = FunctionContext { session: &self.context.session.in_default_style(), ..self.context };
        self.value.eval(&EvalContext { row, ..EvalContext::new(context) })
    }
}
