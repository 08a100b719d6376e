//! The types that the key-value layer shares with its clients: requests and responses, keys, settings, zones and
//! cluster versions.
//!
//! `txn` and the SQL crates depend on this crate and not on `kv`, so a change to replication or storage does not
//! rebuild them. `kv` re-exports every module.

pub mod api;
pub mod descriptor;
pub mod encoding;
pub mod keys;
pub mod limits;
pub mod locality;
pub mod protection;
pub mod settings;
pub mod version;
pub mod zone;
