//! Statements about collations, text search configurations and text search dictionaries.

use sqlparser::ast::ObjectName;

/// One of them, without the class of its object.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum SchemaObjectStatement {
    /// `CREATE class [IF NOT EXISTS] name (option, …)`. `FROM other` is an option too.
    Create { if_not_exists: bool, name: ObjectName, options: Vec<ObjectOption> },
    /// `ALTER class name change`.
    Alter { name: ObjectName, change: ObjectChange },
}

/// `name [= value]`. The value has several parts if it is a qualified name, and none if it is omitted.
pub type ObjectOption = (String, Vec<String>);

/// The action of an ALTER statement.
#[derive(Clone, Debug)]
pub enum ObjectChange {
    /// `REFRESH VERSION` of a collation.
    RefreshVersion,
    /// `(option, …)` of a dictionary.
    SetOptions(Vec<ObjectOption>),
    /// A change to a configuration's mappings for these token types; for all if there are none.
    Mapping(Vec<String>, MappingChange),
}

/// A change to the dictionaries of a token type.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum MappingChange {
    /// `{ADD | ALTER} MAPPING FOR … WITH dictionary, …`.
    Set { is_new: bool, dictionaries: Vec<ObjectName> },
    /// `ALTER MAPPING [FOR …] REPLACE old WITH new`.
    Replace { old: ObjectName, new: ObjectName },
    /// `DROP MAPPING [IF EXISTS] FOR …`.
    Drop { if_exists: bool },
}
