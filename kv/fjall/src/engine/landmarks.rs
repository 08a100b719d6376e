//! The sizes of spans in a tree, from the block indexes of its tables and from its active memtable.
//!
//! lsm-tree has no such estimate, and does not expose its cached indexes, so they are read from the files. They are about a
//! hundredth of the data. Memtables that are being flushed are not counted.
#![allow(clippy::disallowed_methods, reason = "fjall's own files, which are behind the engine's interface")]

use std::fs::File;

use fjall::{AbstractTree, Keyspace};
use kv_engine::Landmarks;
use lsm_tree::table::{Block, BlockHandle, IndexBlock};
use lsm_tree::{InternalValue, SeqNo, Table, ValueType};

use super::error::Fault;

/// The memtable gets a landmark for about as many bytes as a block of a table has.
const MEMTABLE_BLOCK_BYTES: u64 = 4 << 10;

/// Adds the landmarks of a tree in `[start, end)`. An empty `end` is the end of the keyspace. REQUIRES: `start` is a valid key.
pub(super) fn collect(keyspace: &Keyspace, start: &[u8], end: &[u8], landmarks: &mut Landmarks) -> Result<(), Fault> {
    let is_before_end = |key: &[u8]| end.is_empty() || key < end;

    let memtable = keyspace.tree.active_memtable();
    let first = InternalValue::from_components(start, "", SeqNo::MAX, ValueType::Value).key;
    let mut bytes = 0;
    for entry in memtable.items.range(first..).take_while(|entry| is_before_end(&entry.key().user_key)) {
        bytes += (entry.key().user_key.len() + entry.value().len()) as u64;
        if bytes >= MEMTABLE_BLOCK_BYTES {
            landmarks.push(&entry.key().user_key, std::mem::take(&mut bytes));
        }
    }

    // The version keeps its files from being deleted.
    let version = keyspace.tree.current_version();
    for table in version.iter_tables() {
        let keys = &table.metadata.key_range;
        if **keys.max() >= *start && is_before_end(keys.min()) {
            let index = TableIndex { table, file: File::open(&*table.path)?, start, is_before_end: &is_before_end };
            index.collect(table.regions.tli, table.regions.index.is_some(), landmarks)?;
        }
    }
    Ok(())
}

/// The part of a table's block index that covers a span.
struct TableIndex<'a> {
    table: &'a Table,
    file: File,
    start: &'a [u8],
    is_before_end: &'a dyn Fn(&[u8]) -> bool,
}

impl TableIndex<'_> {
    /// Adds the last key of each data block under an index block. If that `is_partitioned`, it lists further index blocks.
    fn collect(&self, handle: BlockHandle, is_partitioned: bool, landmarks: &mut Landmarks) -> Result<(), Fault> {
        let block = IndexBlock::new(Block::from_file(&self.file, handle, self.table.metadata.index_block_compression)?);
        let data = block.as_slice();

        for entry in block.iter() {
            let prefix = entry.prefix.as_ref().map_or(&[][..], |prefix| &data[prefix.0..prefix.1]);
            let last_key = [prefix, &data[entry.end_key.0..entry.end_key.1]].concat();
            if *last_key < *self.start {
                continue;
            }

            match is_partitioned {
                true => self.collect(BlockHandle::new(entry.offset, entry.size), false, landmarks)?,
                false => landmarks.push(&last_key, entry.size.into()),
            }
            if !(self.is_before_end)(&last_key) {
                break;
            }
        }
        Ok(())
    }
}
