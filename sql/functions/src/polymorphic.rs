//! The types that `anyelement`, `anycompatible` and their relatives stand for in one call of a routine.
//!
//! Source: PostgreSQL 15 manual, 38.2.5 (polymorphic types).

use sql_error::{SqlError, code};
use sql_types::{CastContext, PgType, Type, cast_context, common_type};

/// The bindings of the two independent families of polymorphic types.
#[derive(Clone, Debug, Default)]
pub struct Polymorphism([Binding; 2]);

#[derive(Clone, Debug, Default)]
struct Binding {
    element: Option<Type>,
    range: Option<PgType>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Family {
    /// The arguments must have the same type.
    Simple,
    /// The arguments are cast to a common type.
    Compatible,
}

/// How a polymorphic type relates to its family's element type.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    Element,
    NonArray,
    Enum,
    Array,
    Range,
    Multirange,
}

fn classify(ty: PgType) -> Option<(Family, Shape)> {
    Some(match ty {
        PgType::AnyElement => (Family::Simple, Shape::Element),
        PgType::AnyNonArray => (Family::Simple, Shape::NonArray),
        PgType::AnyEnum => (Family::Simple, Shape::Enum),
        PgType::AnyArray => (Family::Simple, Shape::Array),
        PgType::AnyRange => (Family::Simple, Shape::Range),
        PgType::AnyMultirange => (Family::Simple, Shape::Multirange),
        PgType::CompatibleElement => (Family::Compatible, Shape::Element),
        PgType::CompatibleNonArray => (Family::Compatible, Shape::NonArray),
        PgType::CompatibleArray => (Family::Compatible, Shape::Array),
        PgType::CompatibleRange => (Family::Compatible, Shape::Range),
        PgType::CompatibleMultirange => (Family::Compatible, Shape::Multirange),
        _ => return None,
    })
}

impl Polymorphism {
    /// Binds the polymorphic types among `declared`. `None` if the arguments contradict them or each other.
    pub fn infer(declared: &[PgType], given: &[Type]) -> Option<Self> {
        let [simple, compatible] = [Family::Simple, Family::Compatible].map(|family| {
            let members = declared.iter().zip(given).filter_map(|(declared, given)| {
                classify(*declared).filter(|(own, _)| *own == family).map(|(_, shape)| (shape, given))
            });

            // Earlier releases had only these two types, and cast their arguments to a common type.
            let is_legacy = |ty: &PgType| !ty.is_polymorphic() || matches!(ty, PgType::AnyElement | PgType::AnyArray);
            Binding::infer(family, &Vec::from_iter(members), declared.iter().all(is_legacy))
        });
        Some(Polymorphism([simple?, compatible?]))
    }

    /// The type that a declared type stands for.
    ///
    /// # Errors
    /// 42804 if no argument determines it, or if the element type is of the wrong kind.
    pub fn resolve(&self, declared: PgType) -> Result<Type, SqlError> {
        let Some((family, shape)) = classify(declared) else { return Ok(declared.into()) };
        let Binding { element, range } = &self.0[family as usize];
        let mismatch = |message: &str| SqlError::new(code::DATATYPE_MISMATCH, message);
        let unknown = || mismatch("could not determine polymorphic type because input has type unknown");

        let element = element.as_ref().ok_or_else(unknown)?;
        match shape {
            Shape::Array => element.array(),
            Shape::Range => range.map(Type::from).ok_or_else(unknown),
            Shape::Multirange => range.and_then(PgType::multirange).map(Type::from).ok_or_else(unknown),
            _ if shape.accepts(element.base) => Ok(element.clone()),
            _ => Err(mismatch(&format!("type {} does not match {declared}", element.base))),
        }
    }

    /// Whether inputs of these declared types determine `result`. A subtype does not determine its range type.
    pub fn determines(inputs: &[PgType], result: PgType) -> bool {
        let Some((family, shape)) = classify(result) else { return true };
        let mut inputs = inputs.iter().copied().filter_map(classify);
        inputs.any(|(own_family, own_shape)| own_family == family && (own_shape.is_range() || !shape.is_range()))
    }

    /// Whether arguments of the `given` types can be passed without explicit casts.
    pub fn fits(declared: &[PgType], given: &[PgType]) -> bool {
        let accepts = |(to, from): (&PgType, &PgType)| {
            to.is_polymorphic() || *to == PgType::AnyType || cast_context(*from, *to) == Some(CastContext::Implicit)
        };
        declared.len() == given.len()
            && declared.iter().zip(given).all(accepts)
            && Self::infer(declared, &Vec::from_iter(given.iter().copied().map(Type::from))).is_some()
    }

    /// The declared type of each argument of a VARIADIC parameter; `None` unless its type is an array.
    pub fn variadic_element(declared: PgType) -> Option<PgType> {
        match declared {
            PgType::AnyArray => Some(PgType::AnyElement),
            PgType::CompatibleArray => Some(PgType::CompatibleElement),
            other => other.element(),
        }
    }
}

impl Binding {
    fn infer(family: Family, members: &[(Shape, &Type)], is_lenient: bool) -> Option<Binding> {
        let mut elements = Vec::new();
        let mut range = None;
        for (shape, given) in members.iter().filter(|(_, given)| given.base != PgType::Unknown) {
            let element = match shape {
                Shape::Array => given.base.element()?,
                Shape::Range | Shape::Multirange => {
                    let own = given.base.range()?;
                    if given.base.is_multirange() != (*shape == Shape::Multirange) || *range.get_or_insert(own) != own {
                        return None;
                    }
                    own.subtype()?
                }
                _ => given.base,
            };
            elements.push(Type { fields: given.fields.clone(), ..element.into() });
        }

        let common = common_type(elements.iter().map(|element| element.base)).ok()?;
        let is_consistent = members.iter().all(|(shape, _)| shape.accepts(common))
            && range.is_none_or(|range| range.subtype() == Some(common))
            && (family == Family::Compatible || is_lenient || elements.iter().all(|element| element.base == common));

        let element = match elements.into_iter().next() {
            Some(first) => Some(Type { fields: first.fields, ..common.into() }),
            None => (family == Family::Compatible && !members.is_empty()).then(|| common.into()),
        };
        is_consistent.then_some(Binding { element, range })
    }
}

impl Shape {
    fn is_range(self) -> bool {
        matches!(self, Shape::Range | Shape::Multirange)
    }

    fn accepts(self, element: PgType) -> bool {
        match self {
            Shape::NonArray => !element.is_array(),
            Shape::Array => element.array().is_some(),
            Shape::Enum => element.category() == 'E',
            _ => true,
        }
    }
}
