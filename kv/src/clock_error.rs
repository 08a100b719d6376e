//! The error of a request that a node's clock refuses.

use clock::HlcError;

use crate::api::KvError;

/// The request is valid and had no effect, so the router may try another replica. `range_id` is 0 outside a replica.
pub(crate) fn clock_error(range_id: u64, error: &HlcError) -> KvError {
    KvError::unavailable(range_id, error.to_string(), Vec::new())
}
