//! The storage engine of plain source builds and of stores that earlier releases created. See [`FjallEngine`].

mod engine;

pub use engine::{FjallEngine, FjallOptions, Layout};
