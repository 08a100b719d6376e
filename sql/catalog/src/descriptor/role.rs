//! Roles: users and groups, which are the same in all databases.

use serde::{Deserialize, Deserializer, Serialize};

use super::BuiltInAcls;

/// The OID of `postgres`, which owns what is built in and is a superuser for good.
pub const SUPERUSER_OID: u32 = 10;
/// `root`, as CockroachDB's users know it.
const ROOT_OID: u32 = 16_383;
/// The role of which the owner of the session's database is the only member.
pub const DATABASE_OWNER_OID: u32 = 6171;
/// Its members may read all tables, views and sequences, within their policies.
pub const READ_ALL_DATA_OID: u32 = 6181;
/// Its members may change their rows and values likewise.
pub const WRITE_ALL_DATA_OID: u32 = 6182;
/// Its members may cancel and end the sessions of all but superusers.
pub const SIGNAL_BACKEND_OID: u32 = 4200;
/// Its members see what all sessions and the cluster are at.
pub const READ_ALL_STATS_OID: u32 = 3375;
/// A member of that one.
pub const MONITOR_OID: u32 = 3373;
/// Its members see the settings that name files and libraries. It can be granted from cluster version 6.
pub const READ_ALL_SETTINGS_OID: u32 = 3374;
/// Its members may run CHECKPOINT, from the same version on.
pub const CHECKPOINT_OID: u32 = 4544;
/// Its members have MAINTAIN on all tables, from the same version on.
pub const MAINTAIN_OID: u32 = 6337;
/// Its members may read backup destinations. No descriptor mentions it before cluster version 5.
pub const READ_SERVER_FILES_OID: u32 = 4569;
/// Its members may write to them, from the same version on.
pub const WRITE_SERVER_FILES_OID: u32 = 4570;
/// Its members may create subscriptions. It can be granted from cluster version 6.
pub const CREATE_SUBSCRIPTION_OID: u32 = 6304;
/// The predefined roles for features that Meridian lacks. They confer nothing, and can be granted from cluster version 6.
pub const ROLES_WITHOUT_EFFECT: [(u32, &str); 4] = [
    (3377, "pg_stat_scan_tables"),
    (4550, "pg_use_reserved_connections"),
    (4571, "pg_execute_server_program"),
    (6392, "pg_signal_autovacuum_worker"),
];

/// A role.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RoleDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Name, unique.
    #[serde(rename = "name")]
    pub name: String,
    /// SUPERUSER: no privilege is checked.
    #[serde(rename = "is_superuser")]
    pub is_superuser: bool,
    /// INHERIT: it has the privileges of the roles that it is a member of, without SET ROLE.
    #[serde(rename = "inherits")]
    pub inherits: bool,
    /// CREATEROLE.
    #[serde(rename = "creates_roles")]
    pub creates_roles: bool,
    /// Its CREATEROLE is that of PostgreSQL 16 and later, which covers only the roles that it has ADMIN OPTION on. A
    /// session's version cannot decide this, because any role may change it. Needs cluster version 6.
    #[serde(rename = "needs_admin_option", default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_admin_option: bool,
    /// CREATEDB.
    #[serde(rename = "creates_databases")]
    pub creates_databases: bool,
    /// LOGIN.
    #[serde(rename = "can_log_in")]
    pub can_log_in: bool,
    /// REPLICATION: it may open replication connections and use slots.
    #[serde(rename = "replicates")]
    pub replicates: bool,
    /// BYPASSRLS.
    #[serde(rename = "bypasses_row_security")]
    pub bypasses_row_security: bool,
    /// How many sessions it may have on each node; `None` for any number.
    #[serde(rename = "connection_limit")]
    pub connection_limit: Option<u32>,
    /// Its SCRAM verifier, as `pg_authid` shows it.
    #[serde(rename = "password")]
    pub password: Option<String>,
    /// Until when that is valid, in microseconds since the Unix epoch.
    #[serde(rename = "valid_until")]
    pub valid_until: Option<i64>,
    /// The roles that it is a member of, directly.
    #[serde(rename = "memberships")]
    pub memberships: Vec<Membership>,
    /// What its sessions begin with: the OID of a database or 0 for all, a setting, and its value.
    #[serde(rename = "settings")]
    pub settings: Vec<(u32, String, String)>,
    /// The settings of `ALTER ROLE ALL`. Only the bootstrap superuser, which cannot be dropped, stores any.
    #[serde(rename = "settings_of_all", default, skip_serializing_if = "Vec::is_empty")]
    pub settings_of_all: Vec<(String, String)>,
    /// The privileges on parameters, which the bootstrap superuser stores too.
    #[serde(rename = "parameter_acls", default, skip_serializing_if = "BuiltInAcls::is_empty")]
    pub parameter_acls: BuiltInAcls,
    /// What COMMENT ON has said of it.
    #[serde(rename = "comment")]
    pub comment: Option<String>,
}

/// That a role is a member of another. From cluster version 6 it can be so once for each grantor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// The other one.
    #[serde(rename = "role")]
    pub role: u32,
    /// Who has granted it.
    #[serde(rename = "grantor")]
    pub grantor: u32,
    /// WITH ADMIN OPTION: the member may grant it to others.
    #[serde(rename = "is_admin")]
    pub is_admin: bool,
    /// WITH INHERIT. `None` follows the member's INHERIT attribute, as in PostgreSQL 15. Needs cluster version 6.
    #[serde(rename = "inherits", default, skip_serializing_if = "Option::is_none")]
    pub inherits: Option<bool>,
    /// WITH SET FALSE: it does not allow SET ROLE. Needs cluster version 6.
    #[serde(rename = "forbids_set", default, skip_serializing_if = "std::ops::Not::not")]
    pub forbids_set: bool,
}

impl Membership {
    /// One without options.
    pub fn new(role: u32, grantor: u32) -> Self {
        Membership { role, grantor, is_admin: false, inherits: None, forbids_set: false }
    }
}

impl RoleDescriptor {
    /// One of which nothing else is said.
    pub fn new(id: u32, name: &str) -> Self {
        RoleDescriptor { id, name: name.to_owned(), inherits: true, ..RoleDescriptor::default() }
    }

    /// Those that every cluster has. One is stored only once it was changed.
    pub(crate) fn built_in() -> impl Iterator<Item = RoleDescriptor> {
        let superusers = [(SUPERUSER_OID, "postgres"), (ROOT_OID, "root")].map(|(id, name)| RoleDescriptor {
            is_superuser: true,
            creates_roles: true,
            creates_databases: true,
            can_log_in: true,
            replicates: true,
            bypasses_row_security: true,
            ..RoleDescriptor::new(id, name)
        });
        let groups = [
            (DATABASE_OWNER_OID, "pg_database_owner"),
            (READ_ALL_DATA_OID, "pg_read_all_data"),
            (WRITE_ALL_DATA_OID, "pg_write_all_data"),
            (SIGNAL_BACKEND_OID, "pg_signal_backend"),
            (READ_ALL_STATS_OID, "pg_read_all_stats"),
            (READ_ALL_SETTINGS_OID, "pg_read_all_settings"),
            (CHECKPOINT_OID, "pg_checkpoint"),
            (CREATE_SUBSCRIPTION_OID, "pg_create_subscription"),
            (MAINTAIN_OID, "pg_maintain"),
            (READ_SERVER_FILES_OID, "pg_read_server_files"),
            (WRITE_SERVER_FILES_OID, "pg_write_server_files"),
        ];
        let monitor = RoleDescriptor {
            memberships: [READ_ALL_SETTINGS_OID, READ_ALL_STATS_OID]
                .map(|role| Membership::new(role, SUPERUSER_OID))
                .into(),
            ..RoleDescriptor::new(MONITOR_OID, "pg_monitor")
        };
        let groups = groups.into_iter().chain(ROLES_WITHOUT_EFFECT).map(|(id, name)| RoleDescriptor::new(id, name));
        superusers.into_iter().chain(groups).chain([monitor])
    }

    /// Whether it is one of those.
    pub fn is_built_in(&self) -> bool {
        self.id <= ROOT_OID
    }

    /// Whether it has been granted a role WITH ADMIN OPTION.
    pub fn administers(&self, role: u32) -> bool {
        self.memberships.iter().any(|membership| membership.role == role && membership.is_admin)
    }

    /// Whether one of its memberships gives it that role's privileges without SET ROLE.
    pub fn inherits_by(&self, membership: &Membership) -> bool {
        membership.inherits.unwrap_or(self.inherits)
    }

    /// A session's note of it.
    pub fn user(&self) -> sql_context::User {
        sql_context::User { id: self.id, name: self.name.clone(), was_superuser: self.is_superuser }
    }
}

/// Reads the owner of an object. Earlier builds kept its name, which was one of two.
pub(super) fn owner<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    match serde_json::Value::deserialize(deserializer)? {
        serde_json::Value::String(name) => Ok(if name == "root" { ROOT_OID } else { SUPERUSER_OID }),
        id => id.as_u64().and_then(|id| id.try_into().ok()).ok_or_else(|| serde::de::Error::custom("no role's OID")),
    }
}
