//! Record batches in a temporary file, each readable by itself.

use arrow::array::RecordBatch;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;
use sql_error::SqlError;

use super::{Result, SpillFile, SpillSpace};

pub(crate) struct BatchFile(pub(super) SpillFile);

/// The location of a batch in a [`BatchFile`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct SpilledBatch {
    offset: usize,
    pub bytes: usize,
    pub rows: usize,
}

impl BatchFile {
    pub fn create(space: &SpillSpace) -> Result<Self> {
        SpillFile::create(space).map(BatchFile)
    }

    pub fn write(&mut self, batch: &RecordBatch) -> Result<SpilledBatch> {
        let mut writer = StreamWriter::try_new(Vec::new(), batch.schema_ref()).map_err(SqlError::internal)?;
        let bytes = writer.write(batch).and_then(|()| writer.into_inner()).map_err(SqlError::internal)?;

        let spilled = SpilledBatch { offset: self.0.len(), bytes: bytes.len(), rows: batch.num_rows() };
        self.0.append(&bytes).map(|()| spilled)
    }

    pub fn read(&self, spilled: SpilledBatch) -> Result<RecordBatch> {
        let mut bytes = vec![0; spilled.bytes];
        self.0.read(spilled.offset, &mut bytes)?;

        let batch = StreamReader::try_new(&bytes[..], None).and_then(|mut reader| reader.next().transpose());
        batch.map_err(SqlError::internal)?.ok_or_else(|| SqlError::internal("a spilled batch is missing"))
    }
}
