//! Measures the calls that `track_functions` selects.

use std::time::Duration;

use sql_catalog::{Language, RoutineDescriptor};
use sql_context::SessionBase;
use sql_context::settings::TrackFunctions;
use tokio::time::Instant;

/// The duration of one call.
#[derive(Clone, Copy)]
pub struct CallTime {
    /// Includes nested calls. Zero for a recursive call, whose time belongs to the outermost one.
    pub total: Duration,
    /// Excludes the nested calls that are measured themselves.
    pub own: Duration,
}

/// The measured calls that are running, outermost first.
#[derive(Default)]
pub(crate) struct CallTimers(Vec<Timer>);

struct Timer {
    routine_id: u32,
    started: Instant,
    nested: Duration,
}

impl CallTimers {
    pub fn start(&mut self, routine_id: u32) {
        self.0.push(Timer { routine_id, started: Instant::now(), nested: Duration::ZERO });
    }

    /// Ends the innermost call.
    pub fn stop(&mut self) -> Option<CallTime> {
        let timer = self.0.pop()?;
        let elapsed = timer.started.elapsed();
        if let Some(caller) = self.0.last_mut() {
            caller.nested += elapsed;
        }

        let is_recursive = self.0.iter().any(|outer| outer.routine_id == timer.routine_id);
        let total = if is_recursive { Duration::ZERO } else { elapsed };
        Some(CallTime { total, own: elapsed.saturating_sub(timer.nested) })
    }
}

pub(crate) fn is_tracked(session: &SessionBase, routine: &RoutineDescriptor) -> bool {
    match session.settings.frequent.track_functions {
        TrackFunctions::None => false,
        TrackFunctions::Procedural => matches!(routine.language, Language::Plpgsql),
        TrackFunctions::All => !matches!(routine.language, Language::Internal),
    }
}
