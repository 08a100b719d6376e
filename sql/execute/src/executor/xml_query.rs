//! `query_to_xml` and `table_to_xml`: runs the query in the session, and maps its rows.

use sql_context::interrupt::guarded;
use sql_error::{SqlError, code};
use sql_functions::XmlMapping;
use sql_types::Datum;

use super::{Execution, Result};
use crate::routines::Invocation;

impl Execution<'_> {
    /// The first argument is the text of a query, or the OID of a relation. None is NULL.
    pub(super) async fn query_to_xml(&mut self, args: &[Datum]) -> Result<Datum> {
        let context = self.running.with_current_settings().functions().to_owned();
        let (query, table) = match &args[0] {
            Datum::Oid(id) => {
                let missing = || SqlError::new(code::UNDEFINED_TABLE, format!("relation with OID {id} does not exist"));
                let relation = context.relation(*id).ok_or_else(missing)?;
                (format!("SELECT * FROM {}", context.qualified_name(&relation)), Some(relation.name().to_owned()))
            }
            text => (text.as_str().unwrap_or_default().to_owned(), None),
        };

        let rows = self.invoke(|| Invocation::Query(query)).await?;
        let mapping = XmlMapping {
            table: table.as_deref(),
            shows_nulls: args[1] == Datum::Bool(true),
            is_forest: args[2] == Datum::Bool(true),
            namespace: args[3].as_str().unwrap_or_default(),
        };
        guarded(|| mapping.apply(&rows, &context.session.types))
    }
}
