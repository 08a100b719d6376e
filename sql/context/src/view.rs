//! What others may see of a session while one of its statements runs.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use sql_types::{TextStyle, TypeSettings};

use crate::user::{User, Users};

/// A session as one of its transactions sees it. The settings are reached through [`std::ops::Deref`].
#[derive(Clone, Debug)]
pub struct SessionView {
    /// What does not change between transactions.
    pub base: Arc<SessionBase>,
    /// What text forms, casts and `now()` depend on.
    pub types: TypeSettings,
}

/// A session's settings; replaced as a whole when one changes.
#[derive(Clone, Debug)]
pub struct SessionBase {
    /// Who it acts as.
    pub users: Users,
    /// The database's name.
    pub database: String,
    /// The database's OID.
    pub database_id: u32,
    /// Schema names in the order they are searched, those that do not exist included; `pg_catalog` is searched before, unless named.
    /// The session's temporary schema is among them: the first, unless the setting names it.
    pub search_path: Vec<String>,
    /// The name of that schema, which exists once the session has put something there.
    pub temporary_schema: String,
    /// What is told of it.
    pub activity: Arc<crate::activity::Activity>,
    /// What SHOW tells.
    pub settings: crate::settings::Settings,
    /// What `set_config` was called with, until the session takes it in.
    pub asked_settings: AskedSettings,
    /// Randomness.
    pub random: clock::Random,
    /// Where hidden row IDs come from.
    pub row_ids: Arc<RowIds>,
    /// The time for `uuidv7`.
    pub uuid_clock: Arc<crate::AscendingClock>,
    /// How far back a read must lie for followers to serve it.
    pub follower_read_delay: std::time::Duration,
    /// The `region` tier of this node's locality.
    pub gateway_region: Option<Arc<str>>,
}

impl SessionBase {
    /// `current_user`, whose privileges count.
    pub fn user(&self) -> &User {
        let Users { session, role, definer, .. } = &self.users;
        definer.as_ref().or(role.as_ref()).unwrap_or(session)
    }

    /// Whether it applies what was done elsewhere: `session_replication_role`.
    pub fn is_replica(&self) -> bool {
        self.settings.changed("session_replication_role") == Some("replica")
    }
}

/// Settings that functions of a query ask to be changed: name, value, and whether only until the transaction ends.
#[derive(Clone, Debug, Default)]
pub struct AskedSettings(Arc<Mutex<Vec<(String, String, bool)>>>);

impl AskedSettings {
    /// Asks for a change.
    pub fn ask(&self, name: &str, value: &str, local: bool) {
        self.0.lock().push((name.to_owned(), value.to_owned(), local));
    }

    /// What was asked for since the last call, in order.
    pub fn take(&self) -> Vec<(String, String, bool)> {
        std::mem::take(&mut self.0.lock())
    }
}

impl SessionView {
    /// The session for what the catalog keeps as text, and for what is computed to be stored: both are alike to all sessions.
    pub fn in_default_style(self: &Arc<Self>) -> Cow<'_, Arc<Self>> {
        match self.types.style == TextStyle::default() {
            true => Cow::Borrowed(self),
            false => {
                Cow::Owned(Arc::new(SessionView { base: self.base.clone(), types: self.types.in_default_style() }))
            }
        }
    }
}

impl std::ops::Deref for SessionView {
    type Target = SessionBase;
    fn deref(&self) -> &SessionBase {
        &self.base
    }
}

/// Unique row IDs that rise on each node: microseconds of its clock at first, then a counter; the node in the lowest bits.
#[derive(Debug)]
pub struct RowIds {
    node: u64,
    newest: AtomicU64,
}

/// Bits of a row ID that name the node.
const NODE_BITS: u32 = 12;

impl RowIds {
    /// IDs for rows written through this node, above all it has given in a former life, as long as it gave fewer than a
    /// million a second since.
    pub fn new(node: u64, now_ns: u64) -> Self {
        RowIds { node: node % (1 << NODE_BITS), newest: AtomicU64::new(Self::count_at(now_ns)) }
    }

    /// The lowest floor that puts new IDs above this one, in nanoseconds since the Unix epoch.
    pub fn floor_above(id: i64) -> u64 {
        (id.max(0).cast_unsigned() >> NODE_BITS) * 1_000
    }

    fn count_at(time_ns: u64) -> u64 {
        (time_ns / 1_000) & ((1 << (63 - NODE_BITS)) - 1)
    }

    /// The next one, as if the node had started no earlier than `floor_ns`. REQUIRES: that time is in the past.
    pub fn next(&self, floor_ns: u64) -> i64 {
        if self.newest.load(Ordering::Relaxed) < Self::count_at(floor_ns) {
            self.newest.fetch_max(Self::count_at(floor_ns), Ordering::Relaxed);
        }
        let count = self.newest.fetch_add(1, Ordering::Relaxed) + 1;
        ((count << NODE_BITS) | self.node) as i64
    }
}
