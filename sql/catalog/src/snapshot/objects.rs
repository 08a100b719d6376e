//! Looks up collations and text search objects, whether built in or defined by users.

mod built_in;

use sql_context::{ObjectClass, SessionBase};
use sql_error::{SqlError, code};
use sql_types::identifiers::qualified_name;
use sql_types::{Collation, Collator, KeyCollation, PgType, Type};

use super::Catalog;
use crate::descriptor::{
    DictionaryDefinition, DictionaryTemplate, ExtensionDescriptor, Locale, ObjectDefinition, SchemaObject,
};
use crate::{FIRST_USER_ID, PG_CATALOG_OID};

impl Catalog {
    /// The built-in objects.
    pub fn built_in_objects() -> impl Iterator<Item = &'static SchemaObject> {
        built_in::BY_OID.values()
    }

    /// The other objects, of all databases.
    pub fn user_objects(&self) -> impl Iterator<Item = &SchemaObject> {
        self.objects.values().map(|object| &**object)
    }

    /// The object with this OID.
    pub fn object(&self, id: u32) -> Option<&SchemaObject> {
        if id < FIRST_USER_ID { built_in::BY_OID.get(&id) } else { self.objects.get(&id).map(|object| &**object) }
    }

    /// The object with this name in a schema.
    pub fn object_in(&self, schema_id: u32, class: ObjectClass, name: &str) -> Option<&SchemaObject> {
        match schema_id {
            PG_CATALOG_OID => built_in::named(class, name),
            _ => self.user_objects().find(|one| (one.schema_id, one.class(), &*one.name) == (schema_id, class, name)),
        }
    }

    /// Resolves a possibly qualified name.
    ///
    /// # Errors
    /// 42704 for an unknown object, 3F000 for an unknown schema, 42501 without USAGE on the schema.
    pub fn find_object(
        &self,
        session: &SessionBase,
        class: ObjectClass,
        parts: &[String],
    ) -> Result<&SchemaObject, SqlError> {
        self.check_database_qualifier(session.database_id, parts)?;
        self.require_qualifier_usage(session, parts)?;
        let schema_id = |name: &str| match name {
            "pg_catalog" => Some(PG_CATALOG_OID),
            _ => self.schema(session.database_id, name).map(|schema| schema.id),
        };

        let rules = self.name_rules(session);
        let found = match parts {
            [.., schema, name] => {
                let missing =
                    || SqlError::new(code::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist"));
                self.object_in(schema_id(schema).ok_or_else(missing)?, class, name).filter(|own| rules.sees(own.id))
            }
            [name] => self.find_on_path(session, |path| {
                let implicit = path.iter().all(|schema| schema != "pg_catalog").then_some(PG_CATALOG_OID);
                let mut schemas = implicit.into_iter().chain(path.iter().filter_map(|schema| schema_id(schema)));
                let is_candidate = |own: &&SchemaObject| {
                    own.id < FIRST_USER_ID
                        || (rules.sees(own.id)
                            && (built_in::by_alias(class, parts).is_none() || rules.may_replace_built_in(own.id)))
                };
                Ok(schemas.find_map(|schema| self.object_in(schema, class, name).filter(is_candidate)))
            })?,
            [] => None,
        };
        found.or_else(|| built_in::by_alias(class, parts)).or_else(|| built_in::by_newer_name(class, parts)).ok_or_else(
            || {
                let encoding = if class == ObjectClass::Collation { " for encoding \"UTF8\"" } else { "" };
                let message = format!("{} \"{}\"{encoding} does not exist", class.name(), parts.join("."));
                SqlError::new(code::UNDEFINED_OBJECT, message)
            },
        )
    }

    /// Checks a new value of `default_text_search_config`.
    ///
    /// # Errors
    /// 22023 if it names no configuration.
    pub fn check_text_search_setting(&self, session: &SessionBase, name: &str) -> Result<(), SqlError> {
        let found =
            qualified_name(name).and_then(|parts| self.find_object(session, ObjectClass::Configuration, &parts));
        let message = format!("invalid value for parameter \"default_text_search_config\": \"{name}\"");
        found.map(drop).map_err(|_| SqlError::new(code::INVALID_PARAMETER_VALUE, message))
    }

    /// The locale that a collation has in a database.
    pub fn locale_of(&self, database_id: u32, collation: Collation) -> Option<&Locale> {
        self.rules_of(database_id, collation).map(|(locale, _)| locale)
    }

    /// The order that a collation has in a database; `None` for byte order.
    ///
    /// # Errors
    /// 42704 if it has been dropped.
    pub fn collator(&self, database_id: u32, collation: Collation) -> Result<Option<Collator>, SqlError> {
        match (self.rules_of(database_id, collation), collation) {
            (Some((locale, is_deterministic)), _) => locale.collator(is_deterministic),
            (None, Collation::Other(id)) => {
                Err(SqlError::new(code::UNDEFINED_OBJECT, format!("collation with OID {id} does not exist")))
            }
            (None, _) => Ok(None),
        }
    }

    /// The order of a new key over values of a type. `declared` is the key's own COLLATE clause.
    ///
    /// # Errors
    /// As [`Catalog::collator`].
    pub fn key_collation(
        &self,
        database_id: u32,
        ty: &Type,
        declared: Option<Collation>,
    ) -> Result<KeyCollation, SqlError> {
        if !ty.base.is_collatable() && !matches!(ty.base, PgType::Citext | PgType::CitextArray) {
            return Ok(KeyCollation::default());
        }
        let own = ty.effective_collation();
        let collator = self.collator(database_id, declared.unwrap_or(own))?;
        Ok(KeyCollation::new(declared.filter(|declared| *declared != own), collator))
    }

    fn rules_of(&self, database_id: u32, collation: Collation) -> Option<(&Locale, bool)> {
        if collation.is_default() {
            return Some((&self.database_by_id(database_id)?.locale, true));
        }
        let ObjectDefinition::Collation(rules) = &self.object(collation.oid())?.definition else { return None };
        Some((&rules.locale, rules.is_deterministic))
    }
}

/// The dictionary that an extension provides. It shares the extension's OID, and so its dependents.
pub(super) fn of_extension(extension: &ExtensionDescriptor) -> Option<SchemaObject> {
    let options = vec![("rules".to_owned(), "unaccent".to_owned())];
    (extension.name == "unaccent").then(|| SchemaObject {
        id: extension.id,
        schema_id: extension.schema_id,
        name: extension.name.clone(),
        owner: extension.owner,
        definition: ObjectDefinition::Dictionary(DictionaryDefinition {
            template: DictionaryTemplate::Unaccent,
            options,
        }),
        named_at_version: extension.named_at_version,
        comment: None,
    })
}
