//! Communication between the SQL layers of a cluster's nodes: questions about sessions and locks, and services that
//! other crates register.
//!
//! Knows nothing of plans, or of how a message travels.

mod peers;

pub use peers::{
    Dispatcher, FlowId, HotKeyReport, Listening, NodeTimeZoneRules, Peer, PeerHandler, PeerNetwork, Peers, Service,
    serve_tasks,
};
