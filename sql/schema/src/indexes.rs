//! The definition, rebuilding and removal of indexes. CREATE INDEX changes a table, so it is in `tables`.

pub mod copied_index;
pub(crate) mod drop_index;
pub(crate) mod function_indexes;
pub(crate) mod index_definition;
pub(crate) mod reindex;
pub(crate) mod storage_parameters;
