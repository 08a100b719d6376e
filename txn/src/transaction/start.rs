//! Gives a new transaction its identity and snapshot.

use std::sync::Arc;

use bytes::Bytes;
use kv_types::api::{TxnId, TxnMeta};

use super::{Transaction, TxnOptions};
use crate::gateway::Gateway;
use crate::{Error, audit};

impl Transaction {
    /// Sends nothing. Fails if the clock does, or if `as_of` lies above it.
    pub(crate) fn start(gateway: Arc<Gateway>, options: TxnOptions) -> Result<Arc<Self>, Error> {
        let now = gateway.hlc.now()?;
        let read_timestamp = match options.as_of {
            Some(wanted) if wanted > now => return Err(Error::AsOfFuture { wanted, now }),
            Some(wanted) => wanted,
            None => now,
        };
        let uncertainty_limit = match options.as_of {
            Some(_) => read_timestamp,
            None => gateway.hlc.uncertainty_limit().max(read_timestamp),
        };
        let meta = TxnMeta {
            id: TxnId::from_random(gateway.random.next_u128()),
            anchor: Bytes::new(),
            epoch: 0,
            priority: options.priority,
            read_timestamp,
            write_timestamp: read_timestamp,
            uncertainty_limit,
            begin_timestamp: now,
            relaxed: options.relaxed,
            sequence: 0,
            gateway: gateway.node_id,
            ignored: Vec::new(),
            held_since: None,
            isolation: options.isolation as i32,
        };
        if options.as_of.is_none() {
            audit::began(&meta);
        }
        Ok(Transaction::begin(gateway, meta, options))
    }
}
