//! A client of a publisher, which is a PostgreSQL server or another Meridian cluster.
//!
//! ```text
//!   ConnectionInfo ─▶ Dialer ─▶ TLS ─▶ authentication ─▶ Connection ─┬▶ queries, slots, published tables
//!                                                                    ├▶ CopyOut
//!                                                                    └▶ ReplicationStream ─▶ pgoutput::Message
//! ```
//!
//! The publisher is not trusted: malformed input gives 08P01, and a message's length allocates nothing by itself. A
//! failure to connect or a lost connection gives 08006. The publisher's own errors keep their SQLSTATE. No error contains
//! a password.
//!
//! Knows nothing of the catalog, or of how changes are applied.
//!
//! Sources: PostgreSQL's manual, "Connection Strings", "SSL Support" and "Frontend/Backend Protocol".

mod authentication;
mod connection;
mod connection_info;
mod dialer;
mod errors;
mod keywords;
pub mod pgoutput;
mod publisher;
mod slot_creation;
mod startup;
mod stream;
#[cfg(test)]
mod tests;
mod tls;
mod wire;

pub use connection::{Connection, CopyOut, Row};
pub use connection_info::{ConnectOptions, ConnectionInfo};
pub use dialer::{Dialer, Keepalive, OfflineDialer, Socket, TcpDialer};
pub use errors::is_connection_failure;
pub use keywords::{Keywords, parse as parse_keywords};
pub use publisher::{NewSlot, RemoteTable, format_lsn, parse_lsn, quote_identifier, quote_literal};
pub use slot_creation::SlotCreation;
pub use startup::Canceler;
pub use stream::{Received, ReplicationStream, StreamOptions};
