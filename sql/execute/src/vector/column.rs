//! The indexed column of a vector index, and how its values become points.

use std::sync::Arc;

use bytes::Bytes;
use sql_bind::Binder;
use sql_bind::tree::{EvalContext, Expr};
use sql_catalog::{IndexDescriptor, Table};
use sql_error::SqlError;
use sql_extensions::vector::Distance;
use sql_functions::FunctionContext;
use sql_storage::RowCodec;
use sql_types::Datum;
use sql_types::special::vector::components;
use sql_vector::{Metric, Space};
use txn::{GetOptions, KeyValue, Transaction};

use super::Result;
use super::keys::NodeId;
use crate::codec::row_key_of_entry;
use crate::large_values::ValueLoader;

/// The stored rows that are fetched at once.
const FETCHED_BYTES: usize = 4 << 20;

/// The last column of a vector index.
#[derive(Clone, Copy)]
pub(super) struct VectorColumn {
    /// Its position in the table.
    pub position: usize,
    pub distance: Distance,
    dimensions: usize,
}

impl VectorColumn {
    pub fn of(table: &Table, index: &IndexDescriptor) -> Result<VectorColumn> {
        let found = index.vector_parts().and_then(|(_, id, distance)| Some((table.position_of_id(id)?, distance)));
        let (position, distance) =
            found.ok_or_else(|| SqlError::internal(format!("index \"{}\" has no vector column", index.name)))?;
        Ok(VectorColumn { position, distance, dimensions: table.columns[position].typmod.max(1) as usize })
    }

    /// L1 and Jaccard distances have no codes of their own. The nearest by a similar measure are their candidates.
    pub fn space(&self, seed: u64) -> Space {
        let metric = match self.distance {
            Distance::L2 | Distance::L1 | Distance::Hamming => Metric::Euclidean,
            Distance::Cosine | Distance::Jaccard => Metric::Cosine,
            Distance::InnerProduct => Metric::InnerProduct,
        };
        Space::new(metric, self.dimensions, seed)
    }

    /// The leaf of a value in a tree without a head.
    pub fn reserved_leaf(&self, value: &Datum) -> NodeId {
        match value {
            Datum::Null => NodeId::NULLS,
            _ if self.distance == Distance::Cosine && components(value).all(|x| x == 0.0) => NodeId::ZEROS,
            _ => NodeId::INITIAL,
        }
    }
}

/// The point of a vector or a bit string; the origin for NULL.
pub(super) fn point_of(space: &Space, value: &Datum) -> Vec<f32> {
    space.point(match value {
        Datum::Bits(bits) => bits.iter().map(|bit| f32::from(*bit)).collect(),
        vector => components(vector).collect(),
    })
}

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
