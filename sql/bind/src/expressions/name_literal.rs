//! String literals that name objects, as in `'app.orders'::regclass` and `nextval('tickets')`.
//!
//! A client needs USAGE on the schema that it names. Whoever uses a stored definition, such as a default, does not.

use sql_catalog::RelationRef;
use sql_error::code;
use sql_functions::FunctionContext;
use sql_types::identifiers::qualified_name;
use sql_types::{Datum, PgType, parse_text};

use super::ExprBuilder;
use crate::errors::{Result, fail};
use crate::frozen_time;

impl ExprBuilder<'_> {
    /// The value of a string literal of any type.
    pub(crate) fn parse_literal(&self, text: &str, ty: PgType, typmod: i32) -> Result<Datum> {
        frozen_time::note(text, ty);

        let settings = &self.context.session.types;
        match parse_text(text, ty, typmod, settings) {
            Err(error) if error.code == code::INSUFFICIENT_PRIVILEGE && !self.rights.checks_names => {
                settings.stored_object_oid(text, ty).map(Datum::Oid).map_err(|_| error)
            }
            parsed => parsed,
        }
    }

    /// The OID that the literal argument of a sequence function names. Within a view, the view's search path applies.
    pub(crate) fn sequence_in_literal(&self, text: &str) -> Result<u32> {
        if let Ok(oid) = text.parse() {
            return Ok(oid);
        }

        let FunctionContext { catalog, session } = self.context;
        let parts = qualified_name(text)?;
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let found = if self.rights.checks_names {
            catalog.resolve_for(session, &parts)?
        } else {
            let path = if self.views.is_within() { &session.search_path } else { &catalog.usable_path(session) };
            catalog.resolve(session.database_id, path, &parts)?
        };

        match found {
            Some(RelationRef::Sequence(id)) => Ok(id),
            Some(_) => fail(code::WRONG_OBJECT_TYPE, format!("\"{}\" is not a sequence", parts.join("."))),
            None => fail(code::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", parts.join("."))),
        }
    }
}
