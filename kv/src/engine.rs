//! The [storage engine's interface](kv_engine), the engine of simulations, and the layers that work with any engine.
//!
//! ```text
//!   Overlay          pending writes on top of a reader, for the evaluation of one batch
//!   EngineWriter     writes from threads that may not block
//!   BufferedEngine   passes on only the last of many writes to one key
//!   MemoryEngine     a map that can lose power
//! ```

mod buffered;
mod memory;
mod merged;
mod overlay;
mod pending;
#[cfg(test)]
mod tests;
mod writer;

pub use buffered::BufferedEngine;
pub use kv_engine::{Cursor, Engine, EngineError, EngineStats, Head, Reader, Run, RunVisitor, WriteBatch, WriteOp};
pub use memory::{CallOutcome, EngineCall, Interference, MemoryEngine};
pub use overlay::Overlay;
pub use writer::EngineWriter;
#[cfg(test)]
pub(crate) use writer::tests::Door;
