//! Subscriptions. Their progress and the states of their tables change too often for the catalog, and are stored apart.

use serde::{Deserialize, Serialize};

use super::header::{Kind, catalog_object};
use super::visit::{IdKind, Ids, VisitIds, Visitor, visit_fields};

/// A subscription to the publications of another server. Needs cluster version 6.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SubscriptionDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Its database.
    #[serde(rename = "database_id")]
    pub database_id: u32,
    /// Name, unique in the database.
    #[serde(rename = "name")]
    pub name: String,
    /// The role that owns it.
    #[serde(rename = "owner")]
    pub owner: u32,
    /// The publisher's connection string, which may contain a password.
    #[serde(rename = "connection")]
    pub connection: String,
    /// The names of the publications. Never empty.
    #[serde(rename = "publications")]
    pub publications: Vec<String>,
    /// The publisher's replication slot. An enabled subscription has one.
    #[serde(rename = "slot_name")]
    pub slot_name: Option<String>,
    /// Whether it replicates.
    #[serde(rename = "is_enabled")]
    pub is_enabled: bool,
    /// The options that `ALTER SUBSCRIPTION … SET` changes.
    #[serde(rename = "options")]
    pub options: SubscriptionOptions,
    /// Its comment.
    #[serde(rename = "comment", default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
}

/// The options of a subscription.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SubscriptionOptions {
    /// `origin = none`: the publisher omits changes that it has replicated from elsewhere.
    #[serde(rename = "omits_replicated")]
    pub omits_replicated: bool,
    /// `disable_on_error`.
    #[serde(rename = "disables_on_error")]
    pub disables_on_error: bool,
    /// `run_as_owner`: changes are applied as the subscription's owner instead of each table's.
    #[serde(rename = "runs_as_owner")]
    pub runs_as_owner: bool,
    /// `password_required`. It does not bind a superuser's subscription.
    #[serde(rename = "requires_password")]
    pub requires_password: bool,
    /// `failover`: the publisher synchronizes the slot to its standbys.
    #[serde(rename = "fails_over")]
    pub fails_over: bool,
    /// `two_phase`. A subscription with it cannot be enabled.
    #[serde(rename = "is_two_phase")]
    pub is_two_phase: bool,
    /// `binary`. Text transfer gives the same rows, so it is only shown.
    #[serde(rename = "is_binary")]
    pub is_binary: bool,
    /// `streaming`, as the letter of `pg_subscription.substream`. Whole transactions satisfy every value.
    #[serde(rename = "streaming")]
    pub streaming: char,
    /// `synchronous_commit`. Every commit is durable, which satisfies every value.
    #[serde(rename = "synchronous_commit")]
    pub synchronous_commit: String,
    /// `stop_lsn`: the job waits before the first source transaction that commits at or above it.
    #[serde(rename = "stop_lsn", default, skip_serializing_if = "Option::is_none")]
    pub stop_lsn: Option<u64>,
}

catalog_object!(SubscriptionDescriptor { kind: |_| SubscriptionDescriptor::KIND, parent: Database(database_id) });

visit_fields! {
    SubscriptionDescriptor {
        ids: [id: Own, database_id: Reference, owner: Role],
        nested: [],
        plain: [name, connection, publications, slot_name, is_enabled, options, comment]
    }
}

impl SubscriptionDescriptor {
    /// Its kind.
    pub const KIND: Kind = Kind::new("subscription", "pg_subscription");
}

impl Default for SubscriptionOptions {
    fn default() -> Self {
        SubscriptionOptions {
            omits_replicated: false,
            disables_on_error: false,
            runs_as_owner: false,
            requires_password: true,
            fails_over: false,
            is_two_phase: false,
            is_binary: false,
            streaming: 'f',
            synchronous_commit: "off".to_owned(),
            stop_lsn: None,
        }
    }
}
