//! Turns the OID of a function into a query that calls it, for the protocol's FunctionCall message.

use sql_catalog::pg_catalog::{BuiltInFunction, FunctionEntry};
use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};
use sql_types::PgType;

use super::Session;

impl Session {
    /// The text of a query that calls the function with this OID, and the types of its parameters.
    ///
    /// # Errors
    /// 42883 for an unknown OID; 0A000 for an aggregate, a procedure or a function that returns a set.
    pub fn function_call(&self, id: u32) -> Result<(String, Vec<PgType>), SqlError> {
        let (catalog, database_id) = (self.catalog(), self.activity.database_id);
        let missing = || SqlError::new(code::UNDEFINED_FUNCTION, format!("function with OID {id} does not exist"));
        let function = FunctionEntry::by_oid(&catalog, id).ok_or_else(missing)?;
        if !function.is_plain || function.returns_set {
            let message = format!("cannot call function \"{}\" via fastpath interface", function.name);
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }

        let extension = BuiltInFunction::by_oid(id).and_then(|built_in| built_in.extension);
        let schema_id = match extension {
            Some(name) => Some(catalog.extension(database_id, name).ok_or_else(missing)?.schema_id),
            None => catalog.routine(id).map(|routine| routine.schema_id),
        };
        let schema = match schema_id.and_then(|id| catalog.schema_by_id(id)) {
            Some(schema) if schema.database_id != database_id => return Err(missing()),
            Some(schema) => quote_identifier(&schema.name),
            None => "pg_catalog".to_owned(),
        };

        let params = Vec::from_iter((1..=function.inputs.len()).map(|number| format!("${number}"))).join(", ");
        Ok((format!("SELECT {schema}.{}({params})", quote_identifier(&function.name)), function.inputs))
    }
}
