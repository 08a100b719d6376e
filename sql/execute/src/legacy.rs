//! Keeps new rows readable by nodes of earlier releases, until an upgrade is finalized.
//!
//! [`blanks`] serves release 0.2, and can be deleted when the oldest supported cluster version is 5.
//! [`newer_values`] serves 0.3, and can be deleted when it is 6.

pub(crate) mod blanks;
pub(crate) mod newer_values;
