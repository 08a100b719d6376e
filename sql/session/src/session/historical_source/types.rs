//! Carries values of user-defined types from a past catalog into the current one.

use sql_bind::Output;
use sql_catalog::Catalog;
use sql_error::{SqlError, code};
use sql_types::{Datum, Type};

/// Checks that the outputs' types still exist. A domain becomes its base type if it was dropped, or is not to be kept.
pub(super) fn current_outputs(
    mut outputs: Vec<Output>,
    past: &Catalog,
    current: &Catalog,
    keeps_domains: bool,
) -> Result<Vec<Output>, SqlError> {
    for Output { name, expr } in &mut outputs {
        expr.ty.domain.take_if(|domain| !keeps_domains || current.type_by_id(domain.oid).is_none());
        if !is_unchanged(&expr.ty, past, current) {
            let message = format!("the type of column \"{name}\" was dropped or altered since that time");
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .hint("Cast the column to text in the query."));
        }
    }
    Ok(outputs)
}

fn is_unchanged(ty: &Type, past: &Catalog, current: &Catalog) -> bool {
    let base = ty.base.element().unwrap_or(ty.base);
    let [old, new] = [past, current].map(Catalog::user_types);
    let mut fields = old.fields(base).or(ty.fields.as_ref()).into_iter().flat_map(|fields| fields.iter());

    base.user_oid().is_none_or(|oid| new.by_oid(oid).is_some())
        && old.fields(base) == new.fields(base)
        && ty.domain.is_none_or(|domain| current.type_by_id(domain.oid).is_some())
        && fields.all(|field| is_unchanged(&field.ty, past, current))
}

/// Gives enum values their current labels. Regions are matched by name, because a dropped region's key can be reused.
pub(super) fn update_values(values: &mut [Datum], catalog: &Catalog) -> Result<(), SqlError> {
    values.iter_mut().try_for_each(|value| match value {
        Datum::Array(array) => update_values(&mut array.values, catalog),
        Datum::Record(record) => update_values(&mut record.values, catalog),
        Datum::Enum(old) => {
            let types = catalog.user_types();
            let is_region = catalog.is_region_type(old.type_oid);
            let mut known = types.by_oid(old.type_oid).into_iter().flat_map(|ty| types.values(ty));
            let found = known.find(|new| if is_region { new.label == old.label } else { new.key == old.key });

            let dropped = || {
                SqlError::new(
                    code::INVALID_TEXT_REPRESENTATION,
                    format!("enum value \"{}\" no longer exists", old.label),
                )
            };
            *old = found.ok_or_else(dropped)?.clone();
            Ok(())
        }
        _ => Ok(()),
    })
}
