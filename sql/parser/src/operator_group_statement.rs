//! The statements that define operator families and operator classes.

use sqlparser::ast::{Ident, ObjectName};

use crate::routine_statement::{RoutineName, TypeSyntax};

/// `OPERATOR {CLASS | FAMILY} name USING method`.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
pub struct OperatorGroupName {
    pub is_class: bool,
    pub name: ObjectName,
    pub method: Ident,
}

/// What a statement does with the family or class that it names.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum OperatorGroupAction {
    /// `CREATE OPERATOR FAMILY`.
    CreateFamily,
    /// `CREATE OPERATOR CLASS … FOR TYPE input … [FAMILY family] AS {member | STORAGE storage}, …`.
    CreateClass {
        input: TypeSyntax,
        family: Option<ObjectName>,
        members: Vec<MemberSyntax>,
        storage: Option<TypeSyntax>,
    },
    /// `ALTER OPERATOR FAMILY … ADD member, …`.
    Add(Vec<MemberSyntax>),
    /// `ALTER OPERATOR FAMILY … DROP slot, …`.
    Drop(Vec<SlotSyntax>),
}

/// `{OPERATOR | FUNCTION} number [(types)]`.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
pub struct SlotSyntax {
    pub is_operator: bool,
    pub number: u64,
    /// A single type stands for both.
    pub types: Option<[TypeSyntax; 2]>,
}

/// `slot object [FOR ORDER BY sort_family]`. An operator's operand types are those of its slot.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the syntax shows what the fields stand for")]
pub struct MemberSyntax {
    pub slot: SlotSyntax,
    pub object: RoutineName,
    pub sort_family: Option<ObjectName>,
}
