//! A column where the cache has it, and its form in the file: as compressed as in memory, with its arrays as Arrow IPC.

use std::io;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, RecordBatch};
use arrow::buffer::NullBuffer;
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use prost::Message;

use super::column::{Column, Integers};
use super::file::{ColumnFile, Extent};
use super::packed::Packed;

/// Where a column of a page is.
#[derive(Clone, Debug)]
pub(crate) enum Kept {
    Memory(Arc<Column>),
    File(Arc<Extent>),
}

impl Kept {
    pub fn memory_bytes(&self) -> usize {
        match self {
            Kept::Memory(column) => column.bytes(),
            Kept::File(extent) => extent.memory_bytes(),
        }
    }

    pub fn in_memory(&self) -> Option<Arc<Column>> {
        if let Kept::Memory(column) = self { Some(column.clone()) } else { None }
    }

    /// Blocks, unless it is in memory.
    pub fn load(&self) -> io::Result<Arc<Column>> {
        match self {
            Kept::Memory(column) => Ok(column.clone()),
            Kept::File(extent) => {
                Encoded::decode(extent.read()?)?.into_column().map(Arc::new).map_err(io::Error::other)
            }
        }
    }

    /// Moves it to the file, unless it is there. Blocks.
    pub fn store(&mut self, file: &Arc<ColumnFile>) -> io::Result<()> {
        if let Kept::Memory(column) = self {
            let encoded = Encoded::of(column).map_err(io::Error::other)?.encode_to_vec();
            *self = Kept::File(Arc::new(file.write(&encoded)?));
        }
        Ok(())
    }
}

/// Which of its parts are there says what kind of column it is.
#[derive(prost::Message)]
struct Encoded {
    #[prost(message, optional, tag = "1")]
    packed: Option<Packed>,
    /// Which of the integers are not NULL.
    #[prost(bytes = "bytes", optional, tag = "2")]
    validity: Option<Bytes>,
    #[prost(uint32, optional, tag = "3")]
    scale: Option<u32>,
    /// A dictionary, or all values.
    #[prost(bytes = "bytes", optional, tag = "4")]
    values: Option<Bytes>,
}

impl Encoded {
    fn of(column: &Column) -> Result<Self, ArrowError> {
        let (packed, nulls, scale, values) = match column {
            Column::Integers(Integers(packed, nulls)) => (Some(packed), nulls.as_ref(), None, None),
            Column::Decimals(Integers(packed, nulls), scale) => (Some(packed), nulls.as_ref(), Some(*scale), None),
            Column::Dictionary(codes, values) => (Some(codes), None, None, Some(values)),
            Column::Plain(values) => (None, None, None, Some(values)),
        };
        let validity = nulls.map(|nulls| to_ipc(Arc::new(BooleanArray::new(nulls.inner().clone(), None))));
        let (validity, values) = (validity.transpose()?, values.cloned().map(to_ipc).transpose()?);
        Ok(Encoded { packed: packed.cloned(), validity, scale, values })
    }

    fn into_column(self) -> Result<Column, ArrowError> {
        let validity = self.validity.as_deref().map(from_ipc).transpose()?;
        let nulls = validity.map(|validity| NullBuffer::new(validity.as_boolean().values().clone()));
        match (self.packed, self.scale, self.values.as_deref().map(from_ipc).transpose()?) {
            (Some(packed), None, None) => Ok(Column::Integers(Integers(packed, nulls))),
            (Some(packed), Some(scale), None) => Ok(Column::Decimals(Integers(packed, nulls), scale)),
            (Some(codes), _, Some(values)) => Ok(Column::Dictionary(codes, values)),
            (None, _, values) => values.map(Column::Plain).ok_or_else(no_values),
        }
    }
}

fn to_ipc(array: ArrayRef) -> Result<Bytes, ArrowError> {
    let batch = RecordBatch::try_from_iter([("", array)])?;
    let mut writer = StreamWriter::try_new(Vec::new(), &batch.schema())?;
    writer.write(&batch)?;
    writer.into_inner().map(Bytes::from)
}

fn from_ipc(bytes: &[u8]) -> Result<ArrayRef, ArrowError> {
    Ok(StreamReader::try_new(bytes, None)?.next().ok_or_else(no_values)??.column(0).clone())
}

fn no_values() -> ArrowError {
    ArrowError::IpcError("a column has no values".to_owned())
}
