//! Stores the files of backups in a node's directory or in S3, and encrypts them. Changefeeds use the same stores,
//! or a [`Webhook`].
//!
//! ```text
//!   Resolver::open(url) ─────▶ Destination ─┬─ s3://bucket/… ──────────────▶ S3
//!                                           ├─ external://name/… ──────────▶ the URL of that Connection
//!                                           ├─ nodelocal://THIS NODE/… ────▶ Root: a directory, or memory in tests
//!                                           └─ nodelocal://OTHER NODE/… ───▶ its Destinations::answer
//! ```
//!
//! A write is atomic, and durable once it returns. No path leaves the root, and no error contains a credential.
//!
//! Knows nothing of the files' contents.

mod connection;
mod destination;
mod destinations;
mod directory;
mod encryption;
mod location;
mod memory;
mod postgres_url;
mod privilege;
mod request;
mod resolver;
mod retry;
mod s3;
mod webhook;

pub use connection::Connection;
pub use destination::{Destination, Listing};
pub use destinations::{CallNode, Destinations, Root};
pub use encryption::{Key, SEAL_OVERHEAD, is_sealed};
pub use location::needs_version_6;
pub use memory::MemoryStore;
pub use privilege::Usage;
pub use resolver::{Resolver, connection_name};
pub use retry::Patience;
pub use webhook::Webhook;

#[cfg(test)]
mod formats;
#[cfg(test)]
mod tests;
