//! Collations, text search configurations and text search dictionaries.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sql_context::ObjectClass;

use super::locale::Locale;

/// An object of an [`ObjectClass`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SchemaObject {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Its schema.
    #[serde(rename = "schema_id")]
    pub schema_id: u32,
    /// Name, unique in the schema among objects of its class.
    #[serde(rename = "name")]
    pub name: String,
    /// The role that owns it.
    #[serde(rename = "owner")]
    pub owner: u32,
    /// Its class and contents.
    #[serde(rename = "definition")]
    pub definition: ObjectDefinition,
    /// The cluster version at which it got its name; `None` up to version 5. See [`crate::NameRules`].
    #[serde(rename = "named_at_version", default, skip_serializing_if = "Option::is_none")]
    pub named_at_version: Option<u32>,
    /// Set by COMMENT ON.
    #[serde(rename = "comment", default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
}

/// The contents of a [`SchemaObject`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ObjectDefinition {
    /// A collation. It never changes.
    #[serde(rename = "collation")]
    Collation(CollationDefinition),
    /// A text search configuration.
    #[serde(rename = "configuration")]
    Configuration(TokenMappings),
    /// A text search dictionary.
    #[serde(rename = "dictionary")]
    Dictionary(DictionaryDefinition),
}

/// For the number of each mapped token type, the OIDs of the dictionaries to try in turn.
pub type TokenMappings = BTreeMap<u8, Vec<u32>>;

/// The rules of a collation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CollationDefinition {
    /// Its order and case mapping.
    #[serde(rename = "locale")]
    pub locale: Locale,
    /// Whether only identical strings are equal.
    #[serde(rename = "is_deterministic")]
    pub is_deterministic: bool,
}

/// The rules of a dictionary.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DictionaryDefinition {
    /// Its algorithm.
    #[serde(rename = "template")]
    pub template: DictionaryTemplate,
    /// The template's options, with names and values in lower case.
    #[serde(rename = "options")]
    pub options: Vec<(String, String)>,
}

/// The algorithm of a dictionary. The numbers are OIDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DictionaryTemplate {
    /// Converts to lower case.
    #[serde(rename = "simple")]
    Simple = 3727,
    /// Reduces a word to its stem.
    #[serde(rename = "snowball")]
    Snowball = 13_150,
    /// Removes accents, and passes the word to the next dictionary.
    #[serde(rename = "unaccent")]
    Unaccent = 13_207,
}

impl SchemaObject {
    /// Its kind.
    pub fn class(&self) -> ObjectClass {
        match self.definition {
            ObjectDefinition::Collation(_) => ObjectClass::Collation,
            ObjectDefinition::Configuration(_) => ObjectClass::Configuration,
            ObjectDefinition::Dictionary(_) => ObjectClass::Dictionary,
        }
    }

    /// Its mappings, if it is a configuration.
    pub fn mappings(&self) -> Option<&TokenMappings> {
        if let ObjectDefinition::Configuration(mappings) = &self.definition { Some(mappings) } else { None }
    }
}

impl DictionaryDefinition {
    /// The value of an option.
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }
}
