//! User-defined casts.
//!
//! Cluster version 5 stores a cast as an operator named `::`. That form exists only in the encoded descriptor.

use std::collections::BTreeSet;

use sql_types::{CastContext, PgType};

use super::acl::Acl;
use super::aggregate::OperatorDefinition;
use super::header::{CatalogObject, Header, HeaderMut, Kind, Parent};
use super::naming::RoutineTimes;
use super::routine::{
    Language, Parameter, ParameterMode, PlannerHints, RoutineDescriptor, RoutineType, RoutineVolatility,
};
use super::visit::{IdKind, Ids, VisitIds, Visitor, visit_fields};

/// A cast that CREATE CAST has defined.
#[derive(Clone, Debug, PartialEq)]
pub struct CastDescriptor {
    /// OID.
    pub id: u32,
    /// The schema of one of its types or of its function. It determines the cast's database.
    pub schema_id: u32,
    /// The role that created it. See [`crate::NameRules`].
    pub owner: u32,
    /// The declared type that it converts from.
    pub source: PgType,
    /// The declared type that it converts to.
    pub target: PgType,
    /// The OID of its function; `None` if it converts through text.
    pub function: Option<u32>,
    /// The least context that applies it.
    pub context: CastContext,
    /// The cluster version at which it was created.
    pub named_at_version: Option<u32>,
    /// `None` up to cluster version 5.
    pub times: Option<RoutineTimes>,
    /// Set by COMMENT ON.
    pub comment: Option<String>,
}

/// The conversion that a [`CastDescriptor`] defines.
#[derive(Clone, Copy, Debug)]
pub struct UserCast {
    /// OID.
    pub id: u32,
    /// The declared type that it converts from.
    pub source: PgType,
    /// The declared type that it converts to.
    pub target: PgType,
    /// The OID of its function; `None` if it converts through text.
    pub function: Option<u32>,
    /// The least context that applies it.
    pub context: CastContext,
}

visit_fields! {
    CastDescriptor {
        ids: [id: Own, schema_id: Reference, owner: Role, function: Reference],
        nested: [source, target],
        plain: [context, named_at_version, times, comment]
    }
}

impl CatalogObject for CastDescriptor {
    fn header(&self) -> Header<'_> {
        Header {
            kind: Kind::new("cast", "pg_cast"),
            id: self.id,
            name: "",
            parent: Parent::Schema(self.schema_id),
            owner: Some(self.owner),
            acl: None,
            comment: self.comment.as_deref(),
        }
    }

    fn header_mut(&mut self) -> HeaderMut<'_> {
        HeaderMut { owner: Some(&mut self.owner), comment: Some(&mut self.comment), ..HeaderMut::default() }
    }
}

impl CastDescriptor {
    /// The name in its stored form, in the key of its name lock, and in the scopes of indexes.
    pub(crate) const STORED_NAME: &str = "::";

    /// Its conversion.
    pub fn conversion(&self) -> UserCast {
        let CastDescriptor { id, source, target, function, context, .. } = *self;
        UserCast { id, source, target, function, context }
    }

    /// The cast that a stored routine encodes, if it encodes one.
    pub(super) fn decode(stored: &RoutineDescriptor) -> Option<CastDescriptor> {
        let operator = stored.operator.as_ref()?;
        Some(CastDescriptor {
            context: operator.cast?,
            id: stored.id,
            schema_id: stored.schema_id,
            owner: stored.owner,
            source: stored.parameters.first()?.ty.pg_type(),
            target: stored.result.pg_type(),
            function: Some(operator.function).filter(|id| *id != 0),
            named_at_version: stored.named_at_version,
            times: stored.times,
            comment: stored.comment.clone(),
        })
    }

    /// Its stored form.
    pub(super) fn encode(&self) -> RoutineDescriptor {
        let types = [self.source, self.target];
        let operand =
            |ty| Parameter { name: String::new(), mode: ParameterMode::In, ty: RoutineType::of(ty), default: None };
        let named_types =
            types.iter().filter_map(|ty| ty.user_oid()).filter(|id| PgType::relation_of_oid(*id).is_none());
        let function = self.function.unwrap_or(0);

        RoutineDescriptor {
            id: self.id,
            schema_id: self.schema_id,
            name: Self::STORED_NAME.to_owned(),
            owner: self.owner,
            acl: Acl::default(),
            is_procedure: false,
            aggregate: None,
            operator: Some(Box::new(OperatorDefinition { function, cast: Some(self.context), ..Default::default() })),
            language: Language::Internal,
            parameters: types.map(operand).into(),
            result: RoutineType::of(self.target),
            returns_set: false,
            volatility: RoutineVolatility::Immutable,
            is_strict: false,
            is_security_definer: false,
            settings: Vec::new(),
            hints: PlannerHints::default(),
            body: String::new(),
            standard_body: None,
            named_types: BTreeSet::from_iter(named_types).into_iter().collect(),
            named_at_version: self.named_at_version,
            times: self.times,
            comment: self.comment.clone(),
        }
    }
}
