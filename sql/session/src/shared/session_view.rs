//! The default settings of a session, which work without a session uses too.

use std::sync::Arc;

use sql_catalog::{Catalog, pg_catalog};
use sql_context::activity::Activity;
use sql_context::{AskedSettings, SessionBase, SessionView, Users};
use sql_types::TypeSettings;

use super::Shared;

impl Shared {
    /// The built-in defaults, without a user.
    pub(crate) fn default_settings(&self, database: &str, activity: &Arc<Activity>) -> SessionBase {
        SessionBase {
            users: Users::default(),
            database: database.to_owned(),
            database_id: activity.database_id,
            search_path: Vec::new(),
            temporary_schema: self.temporary_schema(activity.id),
            activity: activity.clone(),
            settings: sql_context::settings::Settings::default(),
            asked_settings: AskedSettings::default(),
            random: self.random.fork(&format!("session {}", activity.backend_pid)),
            row_ids: self.row_ids.clone(),
            uuid_clock: self.uuid_clock.clone(),
            follower_read_delay: self.database.follower_read_delay(),
            gateway_region: self.region.clone(),
        }
    }
}

/// Settings with the names and types of a catalog, outside a transaction.
pub(crate) fn view_of(base: Arc<SessionBase>, catalog: &Arc<Catalog>) -> Arc<SessionView> {
    let (timezone, style, user_types) = (base.settings.timezone, base.settings.style, catalog.user_types().clone());
    let folding = catalog.database_by_id(base.database_id).map(|own| own.locale.folding).unwrap_or_default();
    let types = TypeSettings { timezone, style, transaction_micros: 0, names: None, user_types, folding };

    let mut view = SessionView { base, types };
    let names = pg_catalog::Context { catalog: catalog.clone(), session: Arc::new(view.clone()) };
    view.types.names = Some(Arc::new(names));
    Arc::new(view)
}
