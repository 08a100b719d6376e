//! The effect of savepoints, exception handlers and retries on cursors.
//!
//! Going back closes the cursors that were opened since, but undoes no FETCH or CLOSE. So a statement whose routine has
//! used an older cursor is not retried:
//!
//! ```text
//!   SELECT pay_next(c) ─▶ FETCH row 1 ─▶ conflict ─▶ retry ─▶ FETCH row 2: row 1 is never paid
//! ```

use crate::session::Session;

/// A moment in the life of a session's cursors.
#[derive(Clone, Copy)]
pub(in crate::session) struct CursorMark {
    time: u64,
    /// The number of cursors that were open.
    open: usize,
}

impl Session {
    pub(in crate::session) fn mark_cursors(&mut self) -> CursorMark {
        self.cursor_counters.clock += 1;
        let time = self.cursor_counters.clock;
        self.open.cursors.values().for_each(|cursor| cursor.position.go_back_to(time));
        CursorMark { time, open: self.cursors_unused_since(time) }
    }

    /// Closes the cursors that were opened since a mark. The others forget the writes since then.
    pub(in crate::session) fn take_cursors_back_to(&mut self, mark: CursorMark) {
        self.open.cursors.retain(|_, cursor| cursor.opened_at < mark.time);
        self.open.cursors.values().for_each(|cursor| cursor.position.go_back_to(mark.time));
    }

    /// Whether a cursor that was open at a mark has been moved or closed.
    pub(in crate::session) fn has_used_cursors(&self, mark: CursorMark) -> bool {
        self.cursors_unused_since(mark.time) != mark.open
    }

    /// Portals count only once they have rows to fetch.
    fn cursors_unused_since(&self, time: u64) -> usize {
        let all = self.open.cursors.values().chain(self.held_cursors.values());
        all.filter(|cursor| cursor.used_at < time && !(cursor.is_portal && cursor.is_failed)).count()
    }
}
