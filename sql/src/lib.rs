//! Text to rows.

mod apart;
mod bind;
pub mod catalog;
mod check_table;
pub mod copy;
mod ddl;
mod dml;
pub mod error;
mod execute;
mod functions;
mod index_scan;
mod interrupt;
mod memory;
pub mod node;
pub mod pg_catalog;
mod plan;
pub mod rowcodec;
pub mod session;
mod stack;
mod tree;
pub mod types;

pub use copy::{CopyFormat, CopyIn};
pub use error::SqlError;
pub use memory::{ClientMemory, Hold, Meter, install_meter};
pub use node::{
    CheckView, ClusterView, ConformanceView, DEFAULT_QUERY_MEMORY_BYTES, DecisionView, NodeView, RangeView,
    SettingView, SqlNode, SqlNodeConfig, SqlSettings,
};
pub use session::{
    CancelToken, Column, CopyChunk, CopyStream, ExecuteOptions, Notice, Outcome, Prepared, Row, RowStream, RowsTag,
    Session, SessionParams, SessionView, Statement, Timeouts, TransactionStatus,
};
