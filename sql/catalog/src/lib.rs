//! What tables there are, and how every node agrees on it.
//!
//! ```text
//!   \x03q  d <id>              the descriptor of an object
//!          g <id>              before cluster version 5, serializes the DDL of a database; 0: of databases and roles
//!          i                   the counter of pg_current_xact_id()
//!          i c                 the checkpoint of pg_current_snapshot()
//!          i o <number>        how the transaction with that ID has ended
//!          n <scope> <name>    the lock on a name
//!          o <id>              the lock on an object
//!          p <name>            a prepared transaction
//!          t                   the strong table locks
//!          u <slot>            which objects one of the last versions has changed
//!          v                   the catalog version: rises with every committed change
//!          v s                 the version that last revoked all cached sequence values
//!          w                   the counter of IDs
//!          w l                 the counter of the OIDs of large objects
//!          w <slot>            like u, for more versions and larger changes
//!          x <node>            a node's lease: which version it uses, until when, and what older tables are in use
//!          y <id>              a sequence's counter
//!          y <id> o            by how much setval has moved it off its steps
//!          y <id> s            the counter and is_called after the last setval
//!          z <table> <index>   an index that was dropped, and is not cleared yet
//!          { <index>           indexes that are being loaded aside
//!          ~ …                 the queue of notifications, which sessions keep
//! ```
//!
//! A node plans by its own copy of the catalog ([`Catalog`]), which it may use while its lease lasts. Each statement adopts
//! the node's newest copy ([`Pin`]) and locks its tables ([`Locker`]). DDL also locks the objects that it changes or
//! references, and stores its changes when it commits ([`CatalogWriter`]). Jobs do so without a session ([`JobLocks`]).
//!
//! Invariants:
//! - `two_versions`: a table changes only under a lock that excludes the uses which the change would break, or in steps
//!   that each wait for the users of the version before the last.
//! - `lease_bounds_use`: a transaction commits at a timestamp that its node's lease has covered without a gap, or else shows that its
//!   tables are unchanged ([`txn::LeasedReads`]). A change waits for the lease of a silent node to run out, and no longer.
//! - `alter_sees_all`: a change reads the table at a snapshot taken after all who used it have ended.
//! - A type changes together with all tables that depend on it, under their locks: no node meets a stored value that it does not know.
//! - A change of an existing object is acknowledged only once every node has it, or has lost its lease.
//! - `snapshot_covers_index`: no statement reads an index at a snapshot older than the index.
//! - `catalog_is_consistent`: concurrent DDL leaves no duplicate name, dangling reference or lost update.
//! - `parts_change_alone`: DDL neither waits for nor aborts DDL on unrelated objects.
//!
//! Knows nothing of rows and statements.
//!
//! Sources: Rae et al., "Online, Asynchronous Schema Change in F1", VLDB 2013, for leases and the two-versions rule.

pub mod backup_proofs;
mod built_in_trigger;
mod captures;
mod deadlock;
pub mod definition;
pub mod dependency;
mod descriptor;
mod drop_plan;
pub mod dropped;
mod entry_columns;
pub mod hash;
mod hierarchy;
mod index_keys;
mod job_locks;
mod key_comparison;
mod keys;
pub mod large_objects;
mod lease;
mod legacy;
mod lock_mode;
mod lock_queue;
mod locker;
pub mod locks;
mod manager;
pub mod mutation;
mod operator_class;
pub mod origins;
pub mod partition_dump;
pub mod partition_map;
pub mod peer_message;
pub mod pg_catalog;
mod pin;
pub mod prepared;
mod private;
pub mod provisional_zones;
mod queued_use;
mod readable;
pub mod released_names;
pub mod sequence_cache;
pub mod sequence_counter;
mod sizes;
mod snapshot;
pub mod staged;
mod statistics;
mod store;
pub mod string_order;
mod table;
mod table_locks;
pub mod template;
mod write_path;
mod writer;
mod zones;

pub use built_in_trigger::BuiltInTrigger;
pub use captures::{
    ANY_TABLE, CHANGE_RECORDS_TABLE, Capture, CaptureScope, LOGICAL_REPLICATION, change_records_prefix,
    change_records_span,
};
pub use descriptor::{
    Abbreviation, BaseRelation, CheckDescriptor, ColumnDescriptor, ColumnTuning, Counter, DatabaseDescriptor,
    Deferrability, Dependency, Descriptor, DomainDefinition, DroppedAttribute, EnumLabel, Exclusion,
    ForeignKeyDescriptor, Identity, IndexColumn, IndexDescriptor, IndexKind, IndexMethod, Locale, NotNullConstraint,
    NotNullOptions, OnCommit, PartitionDescriptor, RangeDefinition, ReferentialAction, RelationKind, RowTtl,
    SchemaDescriptor, SequenceDescriptor, StatisticsDescriptor, StatisticsKind, TableDescriptor, TableLock, TablePart,
    TypeDefinition, TypeDescriptor, Updatability, ViewDefinition,
};
pub use descriptor::{
    Acl, AclItem, CHECKPOINT_OID, Command, ConstraintTrigger, DATABASE_OWNER_OID, DefaultPrivileges, Firing,
    MAINTAIN_OID, MONITOR_OID, Membership, ObjectKind, PUBLIC, PolicyDescriptor, Privileges, READ_ALL_DATA_OID,
    READ_ALL_SETTINGS_OID, READ_ALL_STATS_OID, READ_SERVER_FILES_OID, ROLES_WITHOUT_EFFECT, RoleDescriptor,
    RowSecurity, SUPERUSER_OID, Securable, TriggerDescriptor, WRITE_SERVER_FILES_OID, grant, revoke,
};
pub use descriptor::{BuiltIn, BuiltInAcls};
pub use descriptor::{CREATE_SUBSCRIPTION_OID, SubscriptionDescriptor, SubscriptionOptions};
pub use descriptor::{
    CastDescriptor, CatalogObject, Header, HeaderMut, IdKind, Kind, Parent, Variant, VisitIds, Visitor,
};
pub use descriptor::{ClassDefinition, GroupMember, MemberSlot, OperatorGroup};
pub use descriptor::{
    CollationDefinition, DictionaryDefinition, DictionaryTemplate, ObjectDefinition, SchemaObject, TokenMappings,
};
pub use descriptor::{
    DatabaseRegions, EXPIRATION_COLUMN, Placement, REGION_COLUMN, REGION_TYPE, SurvivalGoal, TableLocality,
};
pub use descriptor::{DdlEvent, EventTriggerDescriptor};
pub use descriptor::{
    ExtensionDescriptor, Language, Parameter, ParameterMode, PlannerHints, RoutineDescriptor, RoutineType,
    RoutineVolatility, StandardBody, UserCast,
};
pub use descriptor::{IndexScope, NamedObject, RoutineTimes, ScopeEntry};
pub use descriptor::{PartitionBound, PartitionKey, PartitionStrategy, RangeDatum, TextRules};
pub use descriptor::{PendingChange, Shadow, ShadowState};
pub use descriptor::{PublicationDescriptor, PublishedActions, PublishedSchema, PublishedTable};
pub use drop_plan::DropPlan;
pub use entry_columns::EntryColumns;
pub use hierarchy::{Hierarchy, HierarchyMember};
pub use index_keys::{IndexKeys, index_span, large_values_id, owning_index_id};
pub use key_comparison::{KeyComparison, KeySide};
pub use keys::{AdvisoryKey, CatalogPart, id_counter_key, notifications_key, version_key};
pub use lock_mode::{ExplicitLock, LockMode, TableUse};
pub use private::PrivateObjects;
pub use readable::{index_of_key, readable_end, readable_key};
pub use snapshot::{Catalog, EnabledRoles, NameRules, RelationRef, TablePublication};
pub use sql_extensions::{Extension, Member as ExtensionMember};
pub use statistics::{
    ColumnSet, ColumnStatistics, ExpressionId, ExtendedStatistics, Sample, SampledExpression, Statistics,
    TableStatistics, has_distribution,
};
pub use table::{RowRegion, Table};
pub use write_path::WritePath;

pub use deadlock::describe_transaction;
pub use descriptor::FIRST_INDEX_ID;
pub use descriptor::{AggregateDefinition, AggregateMode, OperatorDefinition};
pub use job_locks::{JobLocks, JobStep, job_lock_id};
pub use keys::{descriptor_span, locked_object, sequence_key, sequence_offset_key};
pub use keys::{transaction_checkpoint_key, transaction_number_key, transaction_outcome_key};
pub use locker::Locker;
pub use manager::{AnalysisTurn, CatalogManager, CatalogPeers, CatalogSettings, CutOff, PinId, SnapshotReader};
pub use pin::{FrozenCatalog, Pin, table_changed};
pub use readable::KeyFormatter;
pub use table_locks::TableLocks;
pub use writer::{Author, CatalogWriter, Committed};
pub use zones::{NamedZone, TableZones};

/// `pg_catalog`'s OID.
pub const PG_CATALOG_OID: u32 = 11;
/// `information_schema`'s OID.
pub const INFORMATION_SCHEMA_OID: u32 = 13_000;
/// The first ID given to what users create.
pub const FIRST_USER_ID: u32 = 16_384;
