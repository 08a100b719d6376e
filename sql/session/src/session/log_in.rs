//! What a role needs to open a session, and what the session begins with. Who the client is, the connection has made sure.

use std::sync::Arc;

use sql_catalog::{DatabaseDescriptor, Privileges, RoleDescriptor};
use sql_context::activity::TlsDetails;
use sql_context::settings::TcpSettings;
use sql_error::{SqlError, code};

use super::{Session, SessionParams};
use crate::shared::Shared;

impl Session {
    /// Opens a session.
    ///
    /// # Errors
    /// 28000 when the role does not exist or may not log in, 53300 at a connection limit; 3D000 when the database does not
    /// exist, 42501 when the role may not connect to it or replicate; 22023 for a setting that does not fit.
    pub async fn open(shared: Arc<Shared>, params: SessionParams) -> Result<Session, SqlError> {
        let refused = |message: &str| SqlError::new(code::INVALID_AUTHORIZATION_SPECIFICATION, message);
        let mut catalog = shared.manager.current();
        if catalog.database(&params.database).is_none() && catalog.role_named(&params.user).is_ok() {
            shared.manager.refresh().await.map_err(|error| super::outage::name_unavailable(&shared.manager, error))?;
            catalog = shared.manager.current();
        }
        let role = catalog.role_named(&params.user).map_err(|error| refused(&error.message))?;
        if !role.can_log_in {
            return Err(refused(&format!("role \"{}\" is not permitted to log in", role.name)));
        }
        if params.is_wal_sender && !(role.is_superuser || role.replicates) {
            return Err(SqlError::denied("must be superuser or replication role to start walsender"));
        }
        // Superusers can still examine the node.
        if let Some(cut_off) = shared.manager.cut_off().filter(|cut_off| !cut_off.is_serving && !role.is_superuser) {
            return Err(cut_off.error());
        }
        let missing =
            || SqlError::new(code::INVALID_CATALOG_NAME, format!("database \"{}\" does not exist", params.database));
        let database = catalog.database(&params.database).ok_or_else(missing)?;
        if database.refuses_connections {
            let message = format!("database \"{}\" is not currently accepting connections", database.name);
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        if !catalog.enabled_roles(role.id, database.id).may(database.securable(), Privileges::CONNECT) {
            return Err(SqlError::denied(format!("permission denied for database \"{}\"", database.name))
                .detail("User does not have CONNECT privilege."));
        }
        let slot = shared.connection_slots.acquire(role, database)?;
        let mut session = Session::new(shared, role.user(), database)?;
        session.connection_slot = Some(slot);
        session.activity.state.lock().wal_sender = params.is_wal_sender.then(Box::default);
        session.take_first_settings(role, database, &params)?;
        session.rest();
        Ok(session)
    }

    /// Records the two ends of the session's connection, for `inet_client_addr()` and related functions.
    pub fn set_addresses(&mut self, client: std::net::SocketAddr, server: std::net::SocketAddr) {
        super::tracking::client_connected(self);
        let started_micros = self.now_micros();
        let mut state = self.activity.state.lock();
        state.addresses = Some([client, server]);
        state.started_micros = started_micros;
    }

    /// Records how the client has authenticated, for `system_user`.
    pub fn set_system_user(&self, identity: Option<String>) {
        self.activity.state.lock().system_user = identity;
    }

    /// Records how the connection is encrypted, for `pg_stat_ssl`.
    pub fn set_tls(&self, tls: Option<TlsDetails>) {
        self.activity.state.lock().tls = tls.map(Box::new);
    }

    /// The options that the connection is to set on its socket.
    pub fn tcp_settings(&self) -> TcpSettings {
        self.settings.base().settings.tcp
    }

    /// The client's settings override the stored ones.
    fn take_first_settings(
        &mut self,
        role: &RoleDescriptor,
        database: &DatabaseDescriptor,
        params: &SessionParams,
    ) -> Result<(), SqlError> {
        let catalog = self.catalog();
        for (name, value) in catalog.login_settings(role.id, database.id) {
            // Whoever has stored it was allowed to.
            let taken = match sql_context::settings::names_user(name) {
                true => self.set_setting(name, Some(value), false),
                false => self.settings.set(name, Some(value), false, &mut Vec::new()),
            };
            taken.unwrap_or_else(|error| self.warning(error));
        }
        if !params.application_name.is_empty() {
            self.set_setting("application_name", Some(&params.application_name), false)?;
        }
        params.settings.iter().try_for_each(|(name, value)| self.set_setting(name, Some(value), false))?;
        self.settings.begin(
            &database.locale,
            params.has_tls,
            self.shared.connection_slots.limits,
            &self.shared.reported_settings,
        );
        self.parameter_changes.clear();
        Ok(())
    }
}
