//! Settings that change while a statement runs, by `set_config` or in a routine. They apply to the rest of that statement.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::SessionView;

/// The session's current settings, if they have changed since a statement began.
#[derive(Debug, Default)]
pub struct ChangedView(Mutex<Option<Arc<SessionView>>>);

impl ChangedView {
    /// Records a change.
    pub fn publish(&self, view: Arc<SessionView>) {
        *self.0.lock() = Some(view);
    }

    /// The view that replaces `original`. Work that runs as another role, such as a cascade, keeps its own.
    pub fn replacing(&self, original: &SessionView) -> Option<Arc<SessionView>> {
        self.0.lock().as_ref().filter(|view| view.users.definer == original.users.definer).cloned()
    }
}
