//! User-defined operator families and operator classes.
//!
//! Indexes and queries never consult them. A partition key takes its hash function from a class.

use serde::{Deserialize, Serialize};
use sql_types::PgType;

use super::header::{Kind, catalog_object};
use super::index_method::IndexMethod;
use super::visit::{IdKind, Ids, VisitIds, Visitor, visit_fields};

/// An operator family, or a class within one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OperatorGroup {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Its schema.
    #[serde(rename = "schema_id")]
    pub schema_id: u32,
    /// Name, unique in the schema for its kind and method.
    #[serde(rename = "name")]
    pub name: String,
    /// The role that owns it.
    #[serde(rename = "owner")]
    pub owner: u32,
    /// Its access method.
    #[serde(rename = "method")]
    pub method: IndexMethod,
    /// `None` for a family.
    #[serde(rename = "class")]
    pub class: Option<ClassDefinition>,
    /// What CREATE OPERATOR CLASS has listed, or ALTER OPERATOR FAMILY has added.
    #[serde(rename = "members")]
    pub members: Vec<GroupMember>,
    /// Set by COMMENT ON.
    #[serde(rename = "comment")]
    pub comment: Option<String>,
}

/// What distinguishes a class from a family.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClassDefinition {
    /// The OID of its family.
    #[serde(rename = "family")]
    pub family: u32,
    /// FOR TYPE.
    #[serde(rename = "input")]
    pub input: PgType,
    /// STORAGE, if that is another type.
    #[serde(rename = "storage")]
    pub storage: Option<PgType>,
}

/// A row of `pg_amop` or `pg_amproc`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct GroupMember {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Its role, unique in the family.
    #[serde(rename = "slot")]
    pub slot: MemberSlot,
    /// The OID of the operator or function.
    #[serde(rename = "object")]
    pub object: u32,
    /// The OID of the family after FOR ORDER BY.
    #[serde(rename = "sort_family")]
    pub sort_family: Option<u32>,
}

/// The role of an operator or a function in a family.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct MemberSlot {
    /// False for a support function.
    #[serde(rename = "is_operator")]
    pub is_operator: bool,
    /// The strategy or support number, from 1.
    #[serde(rename = "number")]
    pub number: u16,
    /// The left type that it is for.
    #[serde(rename = "left")]
    pub left: PgType,
    /// The right one.
    #[serde(rename = "right")]
    pub right: PgType,
}

catalog_object!(OperatorGroup { kind: |group| OperatorGroup::kind(group.class.is_some()), parent: Schema(schema_id) });

visit_fields! {
    OperatorGroup { ids: [id: Own, schema_id: Reference, owner: Role], nested: [class, members], plain: [name, method, comment] }
    ClassDefinition { ids: [family: Reference], nested: [input, storage], plain: [] }
    GroupMember { ids: [id: Own, object: Reference, sort_family: Reference], nested: [slot], plain: [] }
    MemberSlot { ids: [], nested: [left, right], plain: [is_operator, number] }
}

impl ClassDefinition {
    /// The slot of the function that hashes a partition key, if the method is `hash`.
    pub fn hash_function(&self) -> MemberSlot {
        MemberSlot { is_operator: false, number: 2, left: self.input, right: self.input }
    }
}

impl OperatorGroup {
    /// The kind of a class or of a family.
    pub fn kind(is_class: bool) -> Kind {
        if is_class { Kind::new("operator class", "pg_opclass") } else { Kind::new("operator family", "pg_opfamily") }
    }

    /// The OID of the family that it is, or that it is in.
    pub fn family_id(&self) -> u32 {
        self.class.map_or(self.id, |class| class.family)
    }
}
