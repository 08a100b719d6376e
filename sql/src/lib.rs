//! Text to rows.

mod node;

pub use node::SqlNode;
pub use sql_catalog as catalog;
pub use sql_context::memory::{ClientMemory, Hold, Meter, install_meter};
pub use sql_context::{CancelToken, Column, Row, SessionView, Timeouts};
pub use sql_error::{SqlError, code};
pub use sql_execute::RowStream;
pub use sql_execute::copy::{CopyChunk, CopyFormat, CopyIn, CopyStream};
pub use sql_parser::Statement;
pub use sql_session::cluster::{
    CheckView, ClusterView, ConformanceView, DecisionView, NodeView, RangeView, SessionLookup, SettingView,
};
pub use sql_session::{
    DEFAULT_QUERY_MEMORY_BYTES, ExecuteOptions, Notice, Outcome, Prepared, RowsTag, Session, SessionParams,
    SqlNodeConfig, SqlSettings, TransactionStatus,
};
pub use sql_types as types;
