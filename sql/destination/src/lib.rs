//! Stores the files of backups in a node's directory or in S3, and encrypts them.
//!
//! ```text
//!   Destinations::open(url) ─▶ Destination ─┬─ s3://bucket/… ──────────────▶ S3
//!                                           ├─ nodelocal://THIS NODE/… ────▶ Root: a directory, or memory in tests
//!                                           └─ nodelocal://OTHER NODE/… ───▶ its Destinations::answer
//! ```
//!
//! A write is atomic, and durable once it returns. No path leaves the root, and no error contains a credential.
//!
//! Knows nothing of the files' contents.

mod destination;
mod destinations;
mod directory;
mod encryption;
mod location;
mod memory;
mod privilege;
mod request;
mod retry;
mod s3;

pub use destination::{Destination, Listing};
pub use destinations::{CallNode, Destinations, Root};
pub use encryption::{Key, SEAL_OVERHEAD, is_sealed};
pub use location::needs_version_6;
pub use memory::MemoryStore;
pub use privilege::{Usage, authorize};
pub use retry::Patience;

#[cfg(test)]
mod formats;
#[cfg(test)]
mod tests;
