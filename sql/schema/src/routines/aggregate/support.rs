//! Finds the support functions of a new aggregate.
//!
//! The aggregate's own types may be polymorphic. They are replaced by sample types, the function is resolved as for a
//! call, and a sample in its result is replaced back.

use sql_catalog::RoutineType;
use sql_catalog::pg_catalog::FunctionEntry;
use sql_error::{SqlError, code};
use sql_functions::{Polymorphism, choose_routine};
use sql_types::{PgType, Type, UserKind};
use sqlparser::ast::ObjectName;

use crate::context::Ddl;
use crate::routines::attributes::{functions_named, missing_function, require_callable};

/// The function that takes these declared types, with the result type that it has for them.
pub(super) fn find(ddl: &mut Ddl<'_>, name: &ObjectName, inputs: &[PgType]) -> Result<FunctionEntry, SqlError> {
    let mut candidates = functions_named(ddl, name)?;
    candidates.retain(|function| {
        function.inputs.iter().zip(inputs).all(|(own, given)| own.has_no_values() || !given.has_no_values())
    });
    if candidates.iter().any(|function| function.inputs == inputs) {
        candidates.retain(|function| function.inputs == inputs);
    }

    let samples = samples_for(inputs);
    let sampled = inputs.iter().map(|ty| samples.resolve(base_type(ddl, *ty))).collect::<Result<Vec<Type>, _>>()?;
    let given = Vec::from_iter(sampled.iter().map(|ty| ty.base));
    let signatures = Vec::from_iter(
        candidates.iter().map(|function| Vec::from_iter(function.inputs.iter().map(|ty| base_type(ddl, *ty)))),
    );
    let index = choose_routine(&name.to_string(), &given, &signatures, false)?
        .ok_or_else(|| missing_function(ddl, name, inputs))?;

    let mut function = candidates.swap_remove(index);
    if function.returns_set {
        return Err(mismatch(format!("function {name} returns a set")));
    }
    let bindings = Polymorphism::infer(&function.inputs, &sampled).unwrap_or_default();
    for (declared, given) in signatures[index].iter().zip(&given) {
        if !needs_no_cast(ddl, *given, bindings.resolve(*declared)?.base) {
            return Err(mismatch(format!("function {name} requires run-time type coercion")));
        }
    }
    require_callable(ddl, &function)?;

    if function.result.is_polymorphic() {
        let result = bindings.resolve(function.result)?.base;
        let mut declarable =
            inputs.iter().chain(PgType::ALL).copied().filter(|ty| Polymorphism::determines(inputs, *ty));
        let declared =
            declarable.find(|ty| ty.is_polymorphic() && samples.resolve(*ty).is_ok_and(|sample| sample.base == result));
        function.result = declared.unwrap_or(result);
    }
    Ok(function)
}

/// Like [`find`], for a function that must return the type of its first input, the state.
pub(super) fn state_function(
    ddl: &mut Ddl<'_>,
    name: &ObjectName,
    inputs: &[PgType],
) -> Result<FunctionEntry, SqlError> {
    let function = find(ddl, name, inputs)?;
    if function.result != inputs[0] {
        return Err(mismatch(format!(
            "return type of function {name} is not {}",
            ddl.context().type_name(inputs[0], -1)
        )));
    }
    Ok(function)
}

/// Whether a value of one type is also a value of the other.
pub(super) fn needs_no_cast(ddl: &Ddl<'_>, from: PgType, to: PgType) -> bool {
    let base = base_type(ddl, from);
    from == to || base == to || matches!((base, to), (_, PgType::AnyType) | (PgType::Varchar, PgType::Text))
}

fn base_type(ddl: &Ddl<'_>, ty: PgType) -> PgType {
    ddl.catalog().type_of(RoutineType::of(ty)).map_or(ty, |resolved| resolved.base)
}

/// Binds each family to a range type if it needs one, and otherwise to an enum that does not exist.
fn samples_for(inputs: &[PgType]) -> Polymorphism {
    let families = [
        (PgType::AnyElement, PgType::AnyRange, PgType::DateRange),
        (PgType::CompatibleElement, PgType::CompatibleRange, PgType::Int8Range),
    ];
    let sample = |(element, range, concrete): (PgType, PgType, PgType)| match Polymorphism::determines(inputs, range) {
        true => (range, Type::from(concrete)),
        false => (element, PgType::User(UserKind::Enum, element.oid()).into()),
    };
    let (declared, given): (Vec<_>, Vec<_>) = families.into_iter().map(sample).unzip();
    Polymorphism::infer(&declared, &given).unwrap_or_default()
}

fn mismatch(message: String) -> SqlError {
    SqlError::new(code::DATATYPE_MISMATCH, message)
}
