//! Results of stable and immutable functions, which one execution reuses for equal arguments.
//!
//! The declared volatility only says that all calls read the same snapshot. The session also reports each call that
//! could be told from its repetition, for example by a notice or a random value. Such a call empties the cache.

use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::tree::RoutineCall;
use sql_catalog::RoutineVolatility;
use sql_context::memory::{ClientMemory, Hold};
use sql_types::Datum;

use super::buffer::{KeyMap, packed};
use super::{Execution, Result};

/// The cache starts anew at this size, or at this fraction of the free memory.
const BYTES_MAX: usize = 4 << 20;
const FREE_MEMORY_SHARE: usize = 16;

/// Longer arguments and results are not cached.
const VALUE_BYTES_MAX: usize = 4 << 10;
const ENTRY_BYTES: usize = 128;

#[derive(Default)]
pub(super) struct CallCache {
    /// By the arguments and the address of the call in the plan.
    results: KeyMap<Datum>,
    /// The statement's count of effects when they were computed.
    effects: usize,
    held: Option<Hold>,
}

impl CallCache {
    fn insert(&mut self, key: Vec<u8>, value: &Datum, memory: &ClientMemory) {
        let held = self.held.get_or_insert_with(|| memory.nothing());
        let has_room = held.bytes() < BYTES_MAX.min(memory.pool().free_bytes() / FREE_MEMORY_SHARE);
        if has_room && held.grow(ENTRY_BYTES + key.len() + value.heap_bytes()).is_ok() {
            self.results.insert(key, value.clone());
        } else {
            *self = CallCache::default();
        }
    }
}

impl<'p> Execution<'p> {
    /// The value of a function that does not return a set.
    pub(super) async fn call_scalar(&mut self, call: &'p Arc<RoutineCall>, args: &[Datum]) -> Result<Datum> {
        let may_reuse = call.routine.volatility != RoutineVolatility::Volatile
            && args.iter().all(|arg| arg.heap_bytes() <= VALUE_BYTES_MAX)
            && Shortcut::CallCache.is_enabled();
        let Some(routines) = self.running.routines.as_ref().filter(|_| may_reuse) else {
            return Ok(self.call_routine(call, args).await?.pop().unwrap_or_default());
        };

        let effects = routines.effects();
        if self.calls.effects != effects {
            self.calls = CallCache { effects, ..CallCache::default() };
        }

        let mut key = packed(args);
        key.extend(Arc::as_ptr(call).addr().to_ne_bytes());
        if let Some(value) = self.calls.results.get(&key) {
            Shortcut::CallCache.reached_if(true);
            return Ok(value.clone());
        }

        let session_calls = routines.session_calls();
        let value = self.call_routine(call, args).await?.pop().unwrap_or_default();
        // A call that only computes is about as fast as the cache.
        let is_worthwhile = routines.session_calls() != session_calls && value.heap_bytes() <= VALUE_BYTES_MAX;
        if is_worthwhile && routines.effects() == effects {
            self.calls.insert(key, &value, &self.running.memory);
        }
        Ok(value)
    }
}
