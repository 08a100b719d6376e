//! What the catalog says of each object, as it is stored (JSON, so that older and newer nodes may add fields).

use kv_types::zone::ZoneOptions;
use serde::{Deserialize, Serialize};
use sql_context::names::is_named;
use sql_types::Type;

use crate::definition::StoredDefinition;

mod acl;
mod aggregate;
mod built_in_acl;
mod cast;
mod column;
mod constraint;
mod event_trigger;
mod functions;
mod header;
mod hierarchy;
mod ids;
mod index;
mod index_method;
mod index_terms;
mod key_collation;
mod kind;
mod locale;
mod naming;
mod not_null;
mod object;
mod operator_group;
mod ownership;
mod pending;
mod publication;
mod region;
mod role;
mod routine;
mod row_ttl;
mod row_type;
mod sequence;
mod statistics;
mod stored_definitions;
mod subscription;
mod trigger;
mod tuning;
mod user_type;
mod variant;
mod view;
mod visit;

pub use acl::{Acl, AclItem, DefaultPrivileges, ObjectKind, PUBLIC, Privileges, Securable, grant, revoke};
pub use aggregate::{AggregateDefinition, AggregateMode, OperatorDefinition};
pub use built_in_acl::{BuiltIn, BuiltInAcls};
pub use cast::{CastDescriptor, UserCast};
pub use column::{ColumnDescriptor, Identity, NotNullOptions};
pub use constraint::{CheckDescriptor, Deferrability, Exclusion, ForeignKeyDescriptor, ReferentialAction};
pub use event_trigger::{DdlEvent, EventTriggerDescriptor};
pub use header::{CatalogObject, Header, HeaderMut, Kind, Parent};
pub use hierarchy::{PartitionBound, PartitionKey, PartitionStrategy, RangeDatum};
pub use index::{FIRST_INDEX_ID, IndexColumn, IndexDescriptor, PartitionDescriptor};
pub use index_method::{IndexKind, IndexMethod};
pub use kind::RelationKind;
pub use locale::{Locale, TextRules};
pub use naming::{IndexScope, NamedObject, RoutineTimes, ScopeEntry};
pub use not_null::NotNullConstraint;
pub use object::{
    CollationDefinition, DictionaryDefinition, DictionaryTemplate, ObjectDefinition, SchemaObject, TokenMappings,
};
pub use operator_group::{ClassDefinition, GroupMember, MemberSlot, OperatorGroup};
pub use pending::{PendingChange, Shadow, ShadowState};
pub use publication::{PublicationDescriptor, PublishedActions, PublishedSchema, PublishedTable};
pub use region::{DatabaseRegions, Placement, REGION_COLUMN, REGION_TYPE, SurvivalGoal, TableLocality};
pub use role::{
    CHECKPOINT_OID, CREATE_SUBSCRIPTION_OID, DATABASE_OWNER_OID, MAINTAIN_OID, MONITOR_OID, Membership,
    READ_ALL_DATA_OID, READ_ALL_SETTINGS_OID, READ_ALL_STATS_OID, READ_SERVER_FILES_OID, ROLES_WITHOUT_EFFECT,
    RoleDescriptor, SIGNAL_BACKEND_OID, SUPERUSER_OID, WRITE_ALL_DATA_OID, WRITE_SERVER_FILES_OID,
};
pub use routine::{
    ExtensionDescriptor, Language, Parameter, ParameterMode, PlannerHints, RoutineDescriptor, RoutineType,
    RoutineVolatility, StandardBody,
};
pub use row_ttl::{EXPIRATION_COLUMN, RowTtl};
pub use sequence::{Counter, SequenceDescriptor};
pub use statistics::{StatisticsDescriptor, StatisticsKind};
pub use subscription::{SubscriptionDescriptor, SubscriptionOptions};
pub use trigger::{Command, ConstraintTrigger, Firing, PolicyDescriptor, RowSecurity, TriggerDescriptor};
pub use tuning::ColumnTuning;
pub use user_type::{DomainDefinition, DroppedAttribute, EnumLabel, RangeDefinition, TypeDefinition, TypeDescriptor};
pub use variant::Variant;
pub use view::{Abbreviation, BaseRelation, Dependency, Updatability, ViewDefinition};
pub use visit::{IdKind, VisitIds, Visitor};

/// One object of the catalog.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub enum Descriptor {
    /// A database.
    #[serde(rename = "database")]
    Database(DatabaseDescriptor),
    /// A schema.
    #[serde(rename = "schema")]
    Schema(SchemaDescriptor),
    /// A table or a view.
    #[serde(rename = "table")]
    Table(Box<TableDescriptor>),
    /// A sequence.
    #[serde(rename = "sequence")]
    Sequence(SequenceDescriptor),
    /// An enum, a composite type or a domain.
    #[serde(rename = "type")]
    Type(TypeDescriptor),
    /// A collation, or a text search configuration or dictionary.
    #[serde(rename = "object")]
    Object(SchemaObject),
    /// A role.
    #[serde(rename = "role")]
    Role(RoleDescriptor),
    /// A function, a procedure, an aggregate or an operator.
    #[serde(rename = "routine")]
    Routine(RoutineDescriptor),
    /// An extension.
    #[serde(rename = "extension")]
    Extension(ExtensionDescriptor),
    /// An event trigger.
    #[serde(rename = "event_trigger")]
    EventTrigger(EventTriggerDescriptor),
    /// An operator family or an operator class.
    #[serde(rename = "operator_group")]
    OperatorGroup(OperatorGroup),
    /// A publication.
    #[serde(rename = "publication")]
    Publication(PublicationDescriptor),
    /// A subscription.
    #[serde(rename = "subscription")]
    Subscription(SubscriptionDescriptor),
    /// A cast. It is stored as a routine.
    #[serde(skip)]
    Cast(CastDescriptor),
}

/// A database.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DatabaseDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Name, unique.
    #[serde(rename = "name")]
    pub name: String,
    /// The role that owns it.
    #[serde(rename = "owner", deserialize_with = "role::owner")]
    pub owner: u32,
    /// What was granted on it.
    #[serde(rename = "acl", default, skip_serializing_if = "Acl::is_default")]
    pub acl: Acl,
    /// What its zone sets.
    #[serde(rename = "zone", default, skip_serializing_if = "ZoneOptions::is_empty")]
    pub zone: ZoneOptions,
    /// Its regions, if it is a multi-region database.
    #[serde(rename = "regions", default, skip_serializing_if = "Option::is_none")]
    pub regions: Option<DatabaseRegions>,
    /// Its `LC_COLLATE` and `LC_CTYPE`.
    #[serde(rename = "locale", default, skip_serializing_if = "Locale::is_default")]
    pub locale: Locale,
    /// Maximum number of sessions in it on each node. Superusers may exceed it.
    #[serde(rename = "connection_limit", default, skip_serializing_if = "Option::is_none")]
    pub connection_limit: Option<u32>,
    /// `IS_TEMPLATE`, if it differs from the default: see [`DatabaseDescriptor::is_template`].
    #[serde(rename = "template_flag", default, skip_serializing_if = "Option::is_none")]
    pub template_flag: Option<bool>,
    /// `ALLOW_CONNECTIONS false`.
    #[serde(rename = "refuses_connections", default, skip_serializing_if = "std::ops::Not::not")]
    pub refuses_connections: bool,
    /// What its sessions begin with: settings and their values.
    #[serde(rename = "settings", default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<(String, String)>,
    /// What is granted on the objects that are made in it.
    #[serde(rename = "default_privileges", default, skip_serializing_if = "Vec::is_empty")]
    pub default_privileges: Vec<DefaultPrivileges>,
    /// The privileges on built-in objects in it.
    #[serde(rename = "built_in_acls", default, skip_serializing_if = "BuiltInAcls::is_empty")]
    pub built_in_acls: BuiltInAcls,
    /// What its replication slots need. Copies of the database have none.
    #[serde(rename = "captures", default, skip_serializing_if = "Vec::is_empty")]
    pub captures: Vec<crate::Capture>,
    /// It has had captures. Its zones then cover its change records, whose old versions outlive the slots.
    #[serde(rename = "has_change_records", default, skip_serializing_if = "std::ops::Not::not")]
    pub has_change_records: bool,
    /// What COMMENT ON has said of it.
    #[serde(rename = "comment", default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
}

/// A schema.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SchemaDescriptor {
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
    #[serde(rename = "owner", deserialize_with = "role::owner")]
    pub owner: u32,
    /// What was granted on it.
    #[serde(rename = "acl", default, skip_serializing_if = "Acl::is_default")]
    pub acl: Acl,
    /// What COMMENT ON has said of it.
    #[serde(rename = "comment", default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
}

/// A table, a view or a materialized view. A plain view has columns, but no rows and no key.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TableDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Rises with each change of this table.
    #[serde(rename = "version")]
    pub version: u64,
    /// Its schema.
    #[serde(rename = "schema_id")]
    pub schema_id: u32,
    /// Name, unique in the schema among tables, indexes and sequences.
    #[serde(rename = "name")]
    pub name: String,
    /// The role that owns it.
    #[serde(rename = "owner", deserialize_with = "role::owner")]
    pub owner: u32,
    /// What was granted on it.
    #[serde(rename = "acl", default, skip_serializing_if = "Acl::is_default")]
    pub acl: Acl,
    /// The columns in order of declaration, hidden ones included.
    #[serde(rename = "columns")]
    pub columns: Vec<ColumnDescriptor>,
    /// The ID the next column gets.
    #[serde(rename = "next_column_id")]
    pub next_column_id: u32,
    /// Where the rows are. Unnamed and not a constraint when the table has only the hidden row ID as key.
    #[serde(rename = "primary")]
    pub primary: IndexDescriptor,
    /// Whether the primary index was declared, rather than made of the hidden row ID.
    #[serde(rename = "has_primary_key")]
    pub has_primary_key: bool,
    /// The secondary indexes.
    #[serde(rename = "indexes")]
    pub indexes: Vec<IndexDescriptor>,
    /// CHECK constraints.
    #[serde(rename = "checks")]
    pub checks: Vec<CheckDescriptor>,
    /// FOREIGN KEY constraints. Whoever adds one locks the table that it refers to as well.
    #[serde(rename = "foreign_keys", default, skip_serializing_if = "Vec::is_empty")]
    pub foreign_keys: Vec<ForeignKeyDescriptor>,
    /// Its triggers, in the order of their names.
    #[serde(rename = "triggers", default, skip_serializing_if = "Vec::is_empty")]
    pub triggers: Vec<TriggerDescriptor>,
    /// Its statistics objects.
    #[serde(rename = "statistics", default, skip_serializing_if = "Vec::is_empty")]
    pub statistics: Vec<StatisticsDescriptor>,
    /// Its memberships in the publications that list it. Needs cluster version 6.
    #[serde(rename = "publications", default, skip_serializing_if = "Vec::is_empty")]
    pub publications: Vec<PublishedTable>,
    /// DISABLE TRIGGER ALL: what is written to it is not checked against foreign keys, nor acted on.
    #[serde(rename = "skips_foreign_keys", default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_foreign_keys: bool,
    /// The `index_id`s of the indexes in which an earlier release put jsonb that is too deep to index. `None` if the table
    /// predates cluster version 5 and has not been scanned for it.
    #[serde(rename = "deep_jsonb_indexes", default, skip_serializing_if = "Option::is_none")]
    pub deep_jsonb_indexes: Option<Vec<u32>>,
    /// Which of its rows are there for whom.
    #[serde(rename = "row_security", default, skip_serializing_if = "RowSecurity::is_unused")]
    pub row_security: RowSecurity,
    /// Whether a default or a check of it, or of one of its domains, names a function that a user has made.
    #[serde(rename = "names_routines", default, skip_serializing_if = "std::ops::Not::not")]
    pub names_routines: bool,
    /// The tables that it inherits from, in order, or the one that it is a partition of.
    #[serde(rename = "parents", default, skip_serializing_if = "Vec::is_empty")]
    pub parents: Vec<u32>,
    /// The rows of its parent that it holds, if it is a partition.
    #[serde(rename = "partition_bound", default, skip_serializing_if = "Option::is_none")]
    pub partition_bound: Option<PartitionBound>,
    /// Whether a concurrent detach has begun, which hides the partition from statements on its parent.
    #[serde(rename = "is_detach_pending", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_detach_pending: bool,
    /// Its partition key, if it is partitioned. Its own indexes are then always empty.
    #[serde(rename = "partition_key", default, skip_serializing_if = "Option::is_none")]
    pub partition_key: Option<PartitionKey>,
    /// How its keys fold case and order nested strings.
    #[serde(rename = "text_rules", default, skip_serializing_if = "TextRules::is_default")]
    pub text_rules: TextRules,
    /// The composite type that defines its columns, if it is a typed table.
    #[serde(rename = "of_type", default, skip_serializing_if = "Option::is_none")]
    pub of_type: Option<u32>,
    /// Its query, if it is a view.
    #[serde(rename = "view", default, skip_serializing_if = "Option::is_none")]
    pub view: Option<ViewDefinition>,
    /// What becomes of a temporary table when a transaction commits; nothing if there is none.
    #[serde(rename = "on_commit", default, skip_serializing_if = "Option::is_none")]
    pub on_commit: Option<OnCommit>,
    /// It was declared UNLOGGED. Its writes are logged and replicated all the same.
    #[serde(rename = "is_unlogged", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unlogged: bool,
    /// Its REPLICA IDENTITY as the letter of `pg_class.relreplident`, unless it is the default.
    #[serde(rename = "replica_identity", default, skip_serializing_if = "Option::is_none")]
    pub replica_identity: Option<char>,
    /// Storage parameters, or the options of a view.
    #[serde(rename = "options", default)]
    pub options: Vec<(String, String)>,
    /// What its zone sets.
    #[serde(rename = "zone", default, skip_serializing_if = "ZoneOptions::is_empty")]
    pub zone: ZoneOptions,
    /// Where its rows live, if its database has regions.
    #[serde(rename = "locality", default, skip_serializing_if = "TableLocality::is_default")]
    pub locality: TableLocality,
    /// Copies of the types that users have made and that it depends on, however indirectly. Whoever changes one of them changes the
    /// table too, so that its rows are read and written by one version of the type on all nodes.
    #[serde(rename = "types", default, skip_serializing_if = "Vec::is_empty")]
    pub types: Vec<TypeDescriptor>,
    /// What COMMENT ON has said of it and of its parts.
    #[serde(rename = "comments", default, skip_serializing_if = "Vec::is_empty")]
    pub comments: Vec<(TablePart, String)>,
    /// Set by RESTORE: new row IDs count from this time or later, so they are above the restored ones.
    #[serde(rename = "row_id_floor_ns", default, skip_serializing_if = "Option::is_none")]
    pub row_id_floor_ns: Option<u64>,
    /// The cluster version at which it got its name; `None` up to version 5. See [`crate::NameRules`].
    #[serde(rename = "named_at_version", default, skip_serializing_if = "Option::is_none")]
    pub named_at_version: Option<u32>,
    /// The schema change job that is working on it.
    #[serde(rename = "pending", default, skip_serializing_if = "Option::is_none")]
    pub pending: Option<PendingChange>,
    /// Who is changing it.
    #[serde(rename = "lock", default)]
    pub lock: Option<TableLock>,
}

/// A table, or something that goes with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TablePart {
    /// The table itself.
    #[serde(rename = "whole")]
    Whole,
    /// The column of this ID.
    #[serde(rename = "column")]
    Column(u32),
    /// The index of this OID.
    #[serde(rename = "index")]
    Index(u32),
    /// The constraint of this OID.
    #[serde(rename = "constraint")]
    Constraint(u32),
    /// The trigger of this OID.
    #[serde(rename = "trigger")]
    Trigger(u32),
    /// The policy of this OID.
    #[serde(rename = "policy")]
    Policy(u32),
    /// The statistics object of this OID.
    #[serde(rename = "statistics")]
    Statistics(u32),
}

/// What a commit does to a temporary table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnCommit {
    /// It is emptied.
    #[serde(rename = "delete_rows")]
    DeleteRows,
    /// It is dropped.
    #[serde(rename = "drop")]
    Drop,
}

/// Who is changing a table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TableLock {
    /// The node.
    #[serde(rename = "node")]
    pub node: u64,
    /// The node's incarnation, so that a restarted node does not keep the locks of its former life.
    #[serde(rename = "incarnation")]
    pub incarnation: u64,
    /// Which of the node's locks it is.
    #[serde(rename = "session")]
    pub number: u64,
}

/// Virtual columns are numbered from here, so that they leave no gaps among the numbers that users see.
const FIRST_VIRTUAL_COLUMN_ID: u32 = 1 << 30;

impl Descriptor {
    /// The object's OID.
    pub fn id(&self) -> u32 {
        self.header().id
    }
}

impl DatabaseDescriptor {
    /// One of which nothing else is said.
    pub fn new(id: u32, name: &str, owner: u32) -> Self {
        DatabaseDescriptor {
            id,
            name: name.to_owned(),
            owner,
            acl: Acl::default(),
            settings: Vec::new(),
            default_privileges: Vec::new(),
            built_in_acls: BuiltInAcls::default(),
            captures: Vec::new(),
            has_change_records: false,
            locale: Locale::default(),
            connection_limit: None,
            template_flag: None,
            refuses_connections: false,
            regions: None,
            zone: ZoneOptions::default(),
            comment: None,
        }
    }

    /// The schema that it begins with, under this OID: all may use it, and its owner may create in it. pg_dump takes it for unchanged
    /// by its comment.
    pub fn public_schema(&self, id: u32) -> SchemaDescriptor {
        let comment = Some("standard public schema".to_owned());
        let mut items = ObjectKind::Schema.default_acl(DATABASE_OWNER_OID);
        items.push(AclItem::new(PUBLIC, DATABASE_OWNER_OID, Privileges::USAGE));
        let schema = SchemaDescriptor::new(id, self.id, "public", DATABASE_OWNER_OID);
        SchemaDescriptor { acl: Acl(Some(items)), comment, ..schema }
    }
}

impl SchemaDescriptor {
    /// One of which nothing else is said.
    pub fn new(id: u32, database_id: u32, name: &str, owner: u32) -> Self {
        SchemaDescriptor { id, database_id, name: name.to_owned(), owner, acl: Acl::default(), comment: None }
    }
}

impl TableDescriptor {
    /// The column of that name.
    pub fn column(&self, name: &str) -> Option<&ColumnDescriptor> {
        self.columns.iter().find(|column| is_named(&column.name, name))
    }

    /// The column of that ID.
    pub fn column_by_id(&self, id: u32) -> Option<&ColumnDescriptor> {
        self.columns.iter().find(|column| column.id == id)
    }

    /// Adds a column that is not stored, for an expression of an index. Returns its ID.
    pub fn add_virtual_column(&mut self, expression: StoredDefinition, ty: &Type) -> u32 {
        let id = self.columns.iter().map(|column| column.id + 1).fold(FIRST_VIRTUAL_COLUMN_ID, u32::max);
        let column = ColumnDescriptor::new(id, "", ty);
        self.columns.push(ColumnDescriptor {
            generated: Some(expression),
            hidden: true,
            applies_collations: true,
            ..column
        });
        id
    }

    /// The OID, the name and the deferrability of each of its constraints, except [NOT NULL](Self::not_nulls).
    pub fn constraints(&self) -> impl Iterator<Item = (u32, &str, Deferrability)> {
        let keys = self.primary_key().into_iter().chain(&self.indexes).filter(|index| index.constraint);
        let keys = keys.map(|index| (index.id, &*index.name, index.deferrability));
        let checks = self.checks.iter().map(|check| (check.id, &*check.name, Deferrability::NotDeferrable));
        let foreign_keys = self.foreign_keys.iter().map(|key| (key.id, &*key.name, key.deferrability));
        keys.chain(checks).chain(foreign_keys).chain(self.triggers.iter().filter_map(TriggerDescriptor::as_constraint))
    }

    /// The comment on it or on one of its parts.
    pub fn comment(&self, part: TablePart) -> Option<&str> {
        self.comments.iter().find(|(on, _)| *on == part).map(|(_, text)| text.as_str())
    }

    /// Replaces that, or takes it away.
    pub fn set_comment(&mut self, part: TablePart, text: Option<&str>) {
        self.comments.retain(|(on, _)| *on != part);
        self.comments.extend(text.map(|text| (part, text.to_owned())));
    }

    /// Forgets the comments on parts that it has no more.
    pub fn prune_comments(&mut self) {
        let mut comments = std::mem::take(&mut self.comments);
        comments.retain(|(part, _)| match *part {
            TablePart::Whole => true,
            TablePart::Column(id) => self.column_by_id(id).is_some(),
            TablePart::Index(id) => self.all_indexes().any(|index| index.id == id),
            TablePart::Constraint(id) => self.constraints().any(|(own, ..)| own == id),
            TablePart::Trigger(id) => self.triggers.iter().any(|trigger| trigger.id == id),
            TablePart::Policy(id) => self.row_security.policies.iter().any(|policy| policy.id == id),
            TablePart::Statistics(id) => self.statistics.iter().any(|object| object.id == id),
        });
        self.comments = comments;
    }

    /// Its query, and the conditions of its triggers and policies, each with the part that has it.
    pub fn definitions(&self) -> impl Iterator<Item = (TablePart, &ViewDefinition)> {
        let of_triggers =
            self.triggers.iter().filter_map(|one| Some((TablePart::Trigger(one.id), one.condition.as_ref()?)));
        let policies = self.row_security.policies.iter();
        let of_policies = policies.flat_map(|one| one.expressions().map(|text| (TablePart::Policy(one.id), text)));
        self.view.iter().map(|view| (TablePart::Whole, view)).chain(of_triggers).chain(of_policies)
    }

    /// Takes away one of its triggers or policies.
    pub fn remove_part(&mut self, part: TablePart) {
        self.triggers.retain(|trigger| part != TablePart::Trigger(trigger.id));
        self.row_security.policies.retain(|policy| part != TablePart::Policy(policy.id));
    }

    /// Whether writing its rows may call functions that users have made.
    pub fn calls_routines(&self) -> bool {
        self.names_routines
            || !self.triggers.is_empty()
            || self.shadow().is_some_and(|shadow| shadow.table.calls_routines())
            || self.computes_with_functions()
            || self.has_domain_functions()
    }

    /// Whether a constraint of one of its domains calls a user's function.
    fn has_domain_functions(&self) -> bool {
        let checks = self.types.iter().filter_map(|ty| ty.domain()).flat_map(|domain| &domain.checks);
        let mut references = checks.filter_map(|check| check.expression.resolved()).flat_map(|tree| tree.references());
        references.any(|reference| matches!(reference, crate::definition::Reference::Routine(_)))
    }

    /// Whether this option of a view is on.
    pub fn has_option(&self, name: &str) -> bool {
        self.boolean_option(name) == Some(true)
    }

    /// What an option says, if it is given and is a boolean.
    pub fn boolean_option(&self, name: &str) -> Option<bool> {
        let (_, value) = self.options.iter().rfind(|(own, _)| own == name)?;
        sql_context::settings::boolean(name, value.trim_matches('\'')).ok()
    }

    /// Of a view WITH CHECK OPTION: `local` or `cascaded`.
    pub fn check_option(&self) -> Option<&str> {
        self.options.iter().find(|(name, _)| name == "check_option").map(|(_, value)| &**value)
    }

    /// Whether a trigger takes the rows that a command writes to this view.
    pub fn has_instead_of(&self, command: Command) -> bool {
        self.triggers.iter().any(|trigger| trigger.is_instead && trigger.events.contains(&command))
    }

    /// Whether it depends on the type of this OID, however indirectly.
    pub fn uses_type(&self, id: u32) -> bool {
        self.types.iter().any(|ty| ty.id == id)
    }

    /// What the types that it depends on consist of.
    pub fn user_types(&self) -> sql_types::UserTypes {
        let mut types = sql_types::UserTypes::default();
        self.types.iter().for_each(|ty| types.insert(ty.id, ty.user_type()));
        types
    }

    /// The primary index, then the secondary ones.
    pub fn all_indexes(&self) -> impl Iterator<Item = &IndexDescriptor> {
        std::iter::once(&self.primary).chain(&self.indexes)
    }

    /// Whether one of its indexes lies at this place in the keyspace.
    pub fn has_index_at(&self, index_id: u32) -> bool {
        self.all_indexes().any(|index| index.index_id == index_id)
    }

    /// [`Self::all_indexes`], to change them.
    pub fn all_indexes_mut(&mut self) -> impl Iterator<Item = &mut IndexDescriptor> {
        std::iter::once(&mut self.primary).chain(&mut self.indexes)
    }

    /// The index of its PRIMARY KEY constraint, which may be a secondary index.
    pub fn primary_constraint(&self) -> Option<&IndexDescriptor> {
        self.primary_key().or_else(|| self.indexes.iter().find(|index| index.is_secondary_primary))
    }

    /// Whether an index is that one.
    pub fn is_primary_constraint(&self, index: &IndexDescriptor) -> bool {
        self.primary_constraint().is_some_and(|primary| primary.id == index.id)
    }

    /// The primary index, unless it is on the hidden row ID.
    pub fn primary_key(&self) -> Option<&IndexDescriptor> {
        self.has_primary_key.then_some(&self.primary)
    }
}
