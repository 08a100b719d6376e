//! Functions for multi-region databases.

use sql_error::{SqlError, code};
use sql_types::Datum;
use sql_types::PgType::Text;

use super::registry::Registry;

pub(super) fn register(r: &mut Registry) {
    r.strict("gateway_region", &[], Text, |call, _| {
        Ok(call.context.session.gateway_region.as_deref().map_or(Datum::Null, Datum::from))
    })
    .stable();

    r.strict("default_to_database_primary_region", &[Text], Text, |call, a| {
        let session = call.context.session;
        let database = call.context.catalog.database_by_id(session.database_id);
        let regions = database.and_then(|database| database.regions.as_ref()).ok_or_else(|| {
            let message = format!("database \"{}\" has no regions", session.database);
            SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        })?;
        Ok(Datum::from(regions.or_primary(a[0].as_str())))
    })
    .stable()
    .called_on_null();
}
