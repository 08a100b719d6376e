//! The arithmetic of vector search: distances, quantization and clustering. See `docs/internals/vector-index.md`.
//!
//! ```text
//!   components ─ Space ─▶ point ─┬─ kmeans ──────────▶ centroids
//!                                ├─ code::encode ────▶ a bit for each dimension of point − centroid
//!                                └─ code::Estimator ─▶ approximate distances to codes
//! ```
//!
//! The crate knows nothing of SQL, keys or transactions.

pub mod code;
pub mod kernel;
mod kmeans;
mod space;
#[cfg(test)]
mod tests;

pub use kmeans::{Cluster, kmeans};
pub use space::{Metric, Space};
