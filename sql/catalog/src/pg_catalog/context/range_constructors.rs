//! The constructors of user-defined range and multirange types, as the system tables list them.
//!
//! They are not stored. Each takes its name, schema and owner from its type, and derives its OID from that of the type.

use std::sync::Arc;

use sql_error::{SqlError, code};
use sql_types::PgType;

use super::Context;
use crate::definition::Constant;
use crate::{
    Acl, Language, Parameter, ParameterMode, PlannerHints, RoutineDescriptor, RoutineType, RoutineVolatility,
    TypeDefinition, TypeDescriptor,
};

/// Set in the OID of a constructor. The other bits are one of the [`TypeDescriptor::OIDS`] of its type.
const CONSTRUCTOR_BIT: u32 = 1 << 31;

impl Context {
    /// The constructors in the session's database, except those whose signature a user's function has taken.
    pub fn range_constructors(&self) -> impl Iterator<Item = Arc<RoutineDescriptor>> {
        self.types().flat_map(|ty| constructors_of(ty)).map(Arc::new).filter(|constructor| {
            let namesakes = self.catalog.routines_named(&[constructor.schema_id], &constructor.name);
            namesakes.iter().all(|routine| routine.signature() != constructor.signature())
        })
    }

    /// The constructor with this OID.
    pub fn range_constructor(&self, oid: u32) -> Option<Arc<RoutineDescriptor>> {
        if oid & CONSTRUCTOR_BIT == 0 { None } else { self.range_constructors().find(|own| own.id == oid) }
    }

    /// Checks a constant of a definition that is to be stored.
    ///
    /// # Errors
    /// 42883 if it has the OID of a constructor. Dependencies, restores and earlier releases do not know those OIDs.
    pub fn refuse_range_constructor(&self, constant: &Constant) -> Result<(), SqlError> {
        match constant {
            Constant::Object(oid) if let Some(constructor) = self.range_constructor(*oid) => {
                let signature = self.routine_signature(&constructor);
                let message = format!("a stored definition cannot refer to the OID of range constructor {signature}");
                Err(SqlError::new(code::UNDEFINED_FUNCTION, message))
            }
            Constant::Array { elements, .. } => elements.iter().try_for_each(|own| self.refuse_range_constructor(own)),
            Constant::Record(fields) => fields.iter().try_for_each(|(_, own)| self.refuse_range_constructor(own)),
            _ => Ok(()),
        }
    }

    /// The stored routines of the session's database, followed by its constructors.
    pub fn listed_routines(&self) -> impl Iterator<Item = Arc<RoutineDescriptor>> {
        self.routines().cloned().chain(self.range_constructors())
    }

    /// The stored routine or operator, or the constructor, with this OID.
    pub fn listed_routine(&self, oid: u32) -> Option<Arc<RoutineDescriptor>> {
        self.catalog.routine(oid).cloned().or_else(|| self.range_constructor(oid))
    }
}

fn constructors_of(ty: &TypeDescriptor) -> Vec<RoutineDescriptor> {
    use ParameterMode::{In, Variadic};

    let own = ty.pg_type();
    let signatures = match (&ty.definition, own.range(), own.range().and_then(PgType::array)) {
        (TypeDefinition::Range(range), ..) => {
            let bound = (In, range.subtype.ty());
            vec![
                ("range_constructor2", vec![bound, bound]),
                ("range_constructor3", vec![bound, bound, (In, PgType::Text)]),
            ]
        }
        (TypeDefinition::Multirange(_), Some(range), Some(ranges)) => vec![
            ("multirange_constructor0", Vec::new()),
            ("multirange_constructor1", vec![(In, range)]),
            ("multirange_constructor2", vec![(Variadic, ranges)]),
        ],
        _ => Vec::new(),
    };

    let parameter = |(mode, ty)| Parameter { name: String::new(), mode, ty: RoutineType::Plain(ty), default: None };
    let constructors = signatures.into_iter().zip(ty.id..).map(|((source, inputs), id)| RoutineDescriptor {
        id: id | CONSTRUCTOR_BIT,
        schema_id: ty.schema_id,
        name: ty.name.clone(),
        owner: ty.owner,
        acl: Acl::default(),
        is_procedure: false,
        aggregate: None,
        operator: None,
        language: Language::Internal,
        parameters: inputs.into_iter().map(parameter).collect(),
        result: RoutineType::Plain(own),
        returns_set: false,
        volatility: RoutineVolatility::Immutable,
        is_strict: own.is_multirange(),
        is_security_definer: false,
        settings: Vec::new(),
        hints: PlannerHints { parallel: Some("SAFE".to_owned()), ..PlannerHints::default() },
        body: source.to_owned(),
        standard_body: None,
        named_types: Vec::new(),
        named_at_version: None,
        times: None,
        comment: None,
    });
    constructors.collect()
}
