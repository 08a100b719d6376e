//! Locks and writes descriptors, in the format that the cluster version allows.

pub(crate) mod lock;
pub(crate) mod lock_level;
pub(crate) mod naming_version;
pub(crate) mod write;
