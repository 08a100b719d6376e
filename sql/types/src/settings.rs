//! What text forms depend on beyond the value: the session's time zone, its clock, the names behind OIDs.

use std::sync::Arc;

use super::{Folding, TextStyle, TimeZone, UserTypes};

/// The session's settings that text forms and casts depend on.
#[derive(Clone)]
pub struct TypeSettings {
    /// `TimeZone`.
    pub timezone: TimeZone,
    /// How values are written.
    pub style: TextStyle,
    /// The transaction's start, microseconds since 1970 UTC: what `'now'`, `'today'` and `now()` mean.
    pub transaction_micros: i64,
    /// Looks up names for regclass and its kin; without it they print as numbers.
    pub names: Option<Arc<dyn Names>>,
    /// What the types that users have made consist of.
    pub user_types: Arc<UserTypes>,
    /// How the database ignores case.
    pub folding: Folding,
}

impl Default for TypeSettings {
    fn default() -> Self {
        let (timezone, style) = (TimeZone::UTC, TextStyle::default());
        TypeSettings {
            timezone,
            style,
            transaction_micros: 0,
            names: None,
            user_types: Arc::default(),
            folding: Folding::default(),
        }
    }
}

impl TypeSettings {
    /// The same in the default style.
    #[must_use]
    pub fn in_default_style(&self) -> TypeSettings {
        TypeSettings { style: TextStyle::default(), ..self.clone() }
    }
}

impl std::fmt::Debug for TypeSettings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TypeSettings({:?}, {})", self.timezone, self.transaction_micros)
    }
}

/// The catalog's names, as far as text forms need them.
pub trait Names: Send + Sync {
    /// Checks the database and the schema in a name, if it has them.
    ///
    /// # Errors
    /// 42601 for too many parts, 0A000 for another database, 3F000 for an unknown schema, 42501 without USAGE on it.
    fn check_qualifier(&self, parts: &[String]) -> Result<(), sql_error::SqlError>;
    /// Whether the unqualified name of a built-in type means a user's type.
    fn hides_type(&self, _built_in: crate::PgType) -> bool {
        false
    }
    /// The OID of a relation by its possibly qualified, possibly quoted name.
    fn relation_oid(&self, name: &str) -> Option<u32>;
    /// The name of a relation, qualified and quoted as the search path requires.
    fn relation_name(&self, oid: u32) -> Option<String>;
    /// The OID of a schema by name.
    fn schema_oid(&self, name: &str) -> Option<u32>;
    /// The name of a schema.
    fn schema_name(&self, oid: u32) -> Option<String>;
    /// The OID that a name stands for as a `regconfig`, a `regdictionary` or a `regcollation`.
    ///
    /// # Errors
    /// 42704 if there is no such object.
    fn schema_object_oid(&self, parts: &[String], ty: crate::PgType) -> Result<u32, sql_error::SqlError>;
    /// The name of such an object.
    fn schema_object_name(&self, oid: u32) -> Option<String>;
    /// The OID of a role by name.
    fn role_oid(&self, name: &str) -> Option<u32>;
    /// The name of a role.
    fn role_name(&self, oid: u32) -> Option<String>;
    /// The OID of a type that a user has made, or of its array type, by its possibly qualified, possibly quoted name.
    fn user_type_oid(&self, name: &str) -> Option<u32>;
    /// The name of such a type, qualified and quoted as the search path requires.
    fn user_type_name(&self, oid: u32) -> Option<String>;
    /// The OID of a pseudo-type that only `pg_type` lists, such as `internal`.
    fn listed_type_oid(&self, name: &str) -> Option<u32>;
    /// The name of such a type.
    fn listed_type_name(&self, oid: u32) -> Option<String>;
    /// The OID of the only function of that name.
    fn function_oid(&self, _name: &str) -> Option<u32> {
        None
    }
    /// Whether several user-defined routines have that name.
    fn is_overloaded(&self, _name: &str) -> bool {
        false
    }
    /// The OID of the function of a name that the types of its inputs follow, in parentheses.
    fn signature_oid(&self, _signature: &str) -> Option<u32> {
        None
    }
    /// The same of a function.
    fn signature(&self, _oid: u32) -> Option<String> {
        None
    }
    /// The OID of the operator of a symbol that the types of its two sides follow, in parentheses.
    fn operator_oid(&self, _signature: &str) -> Option<u32> {
        None
    }
    /// The same of an operator.
    fn operator_signature(&self, _oid: u32) -> Option<String> {
        None
    }
    /// The OIDs of the operators with a possibly qualified symbol.
    fn operator_oids(&self, _symbol: &str) -> Vec<u32> {
        Vec::new()
    }
    /// The symbol of an operator, with its schema unless the symbol alone finds only this one.
    fn operator_name(&self, _oid: u32) -> Option<String> {
        None
    }
    /// The name of a function.
    fn function_name(&self, _oid: u32) -> Option<String> {
        None
    }
}
