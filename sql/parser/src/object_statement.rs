//! The statements that make or change an object of the catalog and that sqlparser has no fitting tree for.

use sql_context::ObjectClass;
use sqlparser::ast::{DataType, Expr, GeneratedAs, Ident, ObjectName, ObjectType, Owner, SequenceOptions};

use crate::access_statement::AccessStatement;
use crate::region_statement::{RegionChange, RegionClauses};
use crate::routine_statement::{RoutineName, RoutineStatement};
use crate::schema_object_statement::SchemaObjectStatement;

/// One of them.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum ObjectStatement {
    /// `COMMENT ON target IS {'text' | NULL}`.
    Comment { target: ObjectTarget, text: Option<String> },
    /// `ALTER target change`, except of relations, their parts and roles.
    Alter { target: ObjectTarget, change: HeaderChange },
    /// `DROP [IF EXISTS] target, … [CASCADE]`, except of relations, schemas, statistics objects, databases and roles.
    Drop { targets: Vec<ObjectTarget>, if_exists: bool, cascade: bool },
    /// `ALTER SEQUENCE [IF EXISTS] name change`.
    AlterSequence { if_exists: bool, name: ObjectName, change: SequenceChange },
    /// `CREATE DATABASE [IF NOT EXISTS] name option = value …`, without the options that are DEFAULT.
    CreateDatabase { if_not_exists: bool, name: Ident, options: Vec<(Ident, Expr)>, regions: RegionClauses },
    /// `ALTER DATABASE name change`.
    AlterRegions { name: Ident, change: RegionChange },
    /// `ALTER DATABASE name options`. A missing value stands for DEFAULT.
    AlterDatabase { name: Ident, options: Vec<(String, Option<String>)> },
    /// `DROP DATABASE [IF EXISTS] name [WITH (FORCE)]`.
    DropDatabase { name: Ident, if_exists: bool, force: bool },

    /// `ALTER INDEX [IF EXISTS] name RENAME TO new`.
    RenameIndex { if_exists: bool, name: ObjectName, new: Ident },
    /// `ALTER INDEX name ATTACH PARTITION partition`.
    AttachIndex { name: ObjectName, partition: ObjectName },
    /// About collations and text search objects.
    SchemaObject(ObjectClass, SchemaObjectStatement),
    /// `ALTER DATABASE name REFRESH COLLATION VERSION`.
    RefreshCollationVersion(Ident),
    /// About event triggers.
    EventTrigger(crate::EventTriggerStatement),
    /// About publications.
    Publication(crate::PublicationStatement),
    /// About operator families and operator classes.
    OperatorGroup(crate::OperatorGroupName, Box<crate::OperatorGroupAction>),
    /// `ALTER LARGE OBJECT oid OWNER TO owner`.
    SetLargeObjectOwner { id: u32, owner: Owner },
    /// About roles, privileges and policies.
    Access(AccessStatement),
    /// About routines, triggers and extensions.
    Routine(RoutineStatement),
    /// About subscriptions.
    Subscription(crate::SubscriptionStatement),
    /// About statistics objects.
    Statistics(StatisticsStatement),

    /// `ALTER {TRIGGER | POLICY} name ON table RENAME TO name`.
    RenamePart { part: NamedPart, name: Ident },
}

/// A statement about statistics objects.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum StatisticsStatement {
    /// `CREATE STATISTICS [[IF NOT EXISTS] name] [(kind, …)] ON key, … FROM table`. A key is a column or an expression.
    Create { if_not_exists: bool, name: Option<ObjectName>, kinds: Vec<Ident>, keys: Vec<Expr>, table: ObjectName },
    /// `ALTER STATISTICS [IF EXISTS] name SET STATISTICS target`; -1 for DEFAULT.
    SetTarget { if_exists: bool, name: ObjectName, target: i32 },
    /// `ALTER STATISTICS name RENAME TO new`.
    Rename { name: ObjectName, new: Ident },
    /// `ALTER STATISTICS name OWNER TO owner`.
    SetOwner { name: ObjectName, owner: Owner },
    /// `DROP STATISTICS [IF EXISTS] name, …`.
    Drop { if_exists: bool, names: Vec<ObjectName> },
}

/// A trigger or a policy: `name ON table`.
#[derive(Clone, Debug)]
pub struct NamedPart {
    /// It is a trigger.
    pub is_trigger: bool,
    /// Its name.
    pub name: Ident,
    /// Its table.
    pub table: ObjectName,
}

/// An action of ALTER that does not depend on the kind of object.
#[derive(Clone, Debug)]
pub enum HeaderChange {
    /// `RENAME TO name`.
    Rename(Ident),
    /// `OWNER TO role`.
    SetOwner(Owner),
    /// `SET SCHEMA name`.
    SetSchema(Ident),
}

/// An existing object, as a statement names it.
#[derive(Clone, Debug)]
pub enum ObjectTarget {
    /// A table, a view, a materialized view, an index or a sequence.
    Relation(ObjectType, ObjectName),
    /// A column, behind the name of its table.
    Column(ObjectName),
    /// A constraint, and its table.
    Constraint(Ident, ObjectName),
    /// `CONSTRAINT name ON DOMAIN domain`.
    DomainConstraint(Ident, ObjectName),
    /// An object that a name alone identifies, after the keywords of its kind in lower case.
    Named(&'static str, ObjectName),
    /// A role.
    Role(Ident),
    /// A function or a procedure.
    Routine(RoutineName),
    /// An operator family or an operator class.
    OperatorGroup(crate::OperatorGroupName),
    /// The cast from one type to another.
    Cast([crate::TypeSyntax; 2]),

    /// A trigger or a policy.
    Part(NamedPart),
    /// A statistics object.
    Statistics(ObjectName),
    /// The large object with this OID.
    LargeObject(u32),
}

impl ObjectTarget {
    /// The keywords of its kind, as in command tags.
    pub fn keywords(&self) -> String {
        let words = match self {
            ObjectTarget::Relation(kind, _) => return kind.to_string(),
            ObjectTarget::Routine(routine) => return format!("{:?}", routine.class).to_uppercase(),
            ObjectTarget::Named(words, _) => words,
            ObjectTarget::Column(_) => "column",
            ObjectTarget::Constraint(..) | ObjectTarget::DomainConstraint(..) => "constraint",
            ObjectTarget::Role(_) => "role",
            ObjectTarget::OperatorGroup(group) if group.is_class => "operator class",
            ObjectTarget::OperatorGroup(_) => "operator family",
            ObjectTarget::Cast(_) => "cast",
            ObjectTarget::Part(part) if part.is_trigger => "trigger",
            ObjectTarget::Part(_) => "policy",
            ObjectTarget::Statistics(_) => "statistics",
            ObjectTarget::LargeObject(_) => "large object",
        };
        words.to_uppercase()
    }
}

/// What ALTER SEQUENCE does.
#[derive(Clone, Debug)]
pub enum SequenceChange {
    /// `SET SCHEMA name`.
    SetSchema(Ident),
    /// Whatever CREATE SEQUENCE can say, and RESTART.
    Clauses(Box<SequenceClauses>),
    /// `RENAME TO name`.
    Rename(Ident),
    /// `OWNER TO role`.
    SetOwner(Owner),
}

/// What may be said of a sequence, in any order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SequenceClauses {
    /// `AS type`.
    pub data_type: Option<DataType>,
    /// Those about its values.
    pub options: Vec<SequenceOptions>,
    /// `OWNED BY {table.column | NONE}`.
    pub owned_by: Option<ObjectName>,
    /// `RESTART [WITH value]`.
    pub restart: Option<Option<Expr>>,
    /// `SEQUENCE NAME name`.
    pub name: Option<ObjectName>,
}

/// What ALTER COLUMN does about an identity.
#[derive(Clone, Debug)]
pub enum IdentityChange {
    /// `ADD GENERATED {ALWAYS | BY DEFAULT} AS IDENTITY [(clause …)]`.
    Add(GeneratedAs, SequenceClauses),
    /// `{SET GENERATED {ALWAYS | BY DEFAULT} | SET clause | RESTART [WITH value]} …`.
    Set(Option<GeneratedAs>, SequenceClauses),
    /// `DROP IDENTITY`, and whether IF EXISTS follows.
    Drop(bool),
}
