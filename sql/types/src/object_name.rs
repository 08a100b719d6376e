//! Input of `regclass` and the other OID alias types: from an object's name to its OID.

use sql_error::{SqlError, code};

use crate::identifiers::{qualified_name, simple_name, split_unquoted};
use crate::{PgType, TypeSettings};

impl TypeSettings {
    /// The OID of the object that the current user names. `ty` is the alias type for the kind of object.
    ///
    /// # Errors
    /// Those of [`crate::Names::check_qualifier`] and [`TypeSettings::stored_object_oid`].
    pub fn object_oid(&self, name: &str, ty: PgType) -> Result<u32, SqlError> {
        let bare = match ty {
            PgType::Regclass | PgType::Regproc | PgType::Regoper => Some(name),
            PgType::Regprocedure => split_unquoted(name, '(').next(),
            PgType::Regtype => split_unquoted(name, '[').next(),
            _ => None,
        };
        if let (Some(names), Some(Ok(parts))) = (&self.names, bare.map(qualified_name)) {
            names.check_qualifier(&parts)?;
        }
        self.stored_object_oid(name, ty)
    }

    /// The same for a name in a stored definition, whose schema was checked when it was defined.
    ///
    /// # Errors
    /// 42602 for invalid syntax; 42P01, 42704, 42883 or 3F000 if there is no such object.
    pub fn stored_object_oid(&self, name: &str, ty: PgType) -> Result<u32, SqlError> {
        let names = self.names.as_deref();
        let missing =
            |sqlstate, kind: &str, name: &str| SqlError::new(sqlstate, format!("{kind} \"{name}\" does not exist"));

        match ty {
            PgType::Regclass => match names.and_then(|names| names.relation_oid(name)) {
                Some(oid) => Ok(oid),
                None => Err(missing(code::UNDEFINED_TABLE, "relation", &qualified_name(name)?.join("."))),
            },
            PgType::Regconfig | PgType::Regdictionary | PgType::Regcollation => match names {
                Some(names) => names.schema_object_oid(&qualified_name(name)?, ty),
                None => Err(missing(code::UNDEFINED_OBJECT, "object", name)),
            },
            PgType::Regtype => self
                .type_oid(name)
                .or_else(|| names?.listed_type_oid(name))
                .ok_or_else(|| missing(code::UNDEFINED_OBJECT, "type", name)),
            PgType::Regnamespace => {
                let name = simple_name(name)?;
                let found = names.and_then(|names| names.schema_oid(&name));
                found.ok_or_else(|| missing(code::INVALID_SCHEMA_NAME, "schema", &name))
            }
            PgType::Regrole => {
                let name = simple_name(name)?;
                let found = names.and_then(|names| names.role_oid(&name));
                found.ok_or_else(|| missing(code::UNDEFINED_OBJECT, "role", &name))
            }
            PgType::Regproc => match names.and_then(|names| names.function_oid(name)) {
                Some(oid) => Ok(oid),
                None if names.is_some_and(|names| names.is_overloaded(name)) => {
                    Err(SqlError::new(code::AMBIGUOUS_FUNCTION, format!("more than one function named \"{name}\"")))
                }
                None => Err(missing(code::UNDEFINED_FUNCTION, "function", name)),
            },
            PgType::Regprocedure => names
                .and_then(|names| names.signature_oid(name))
                .ok_or_else(|| missing(code::UNDEFINED_FUNCTION, "function", name)),
            PgType::Regoper => match names.map(|names| names.operator_oids(name)).unwrap_or_default()[..] {
                [only] => Ok(only),
                [] => Err(SqlError::new(code::UNDEFINED_FUNCTION, format!("operator does not exist: {name}"))),
                _ => Err(SqlError::new(code::AMBIGUOUS_FUNCTION, format!("more than one operator named {name}"))),
            },
            PgType::Regoperator => names
                .and_then(|names| names.operator_oid(name))
                .ok_or_else(|| SqlError::new(code::UNDEFINED_FUNCTION, format!("operator does not exist: {name}"))),
            _ => Err(crate::input::invalid_syntax(ty.typname(), name)),
        }
    }
}
