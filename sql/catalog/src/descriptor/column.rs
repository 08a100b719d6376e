//! The columns of tables and views.

use serde::{Deserialize, Serialize};
use sql_types::{Collation, Domain, PgType, Type};

use super::acl::Acl;
use super::naming::IndexScope;

use super::tuning::ColumnTuning;
use crate::definition::StoredDefinition;

/// A column.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ColumnDescriptor {
    /// Identity within the table, from 1, never reused; PostgreSQL's attribute number.
    #[serde(rename = "id")]
    pub id: u32,
    /// Name, unique in the table.
    #[serde(rename = "name")]
    pub name: String,
    /// The type of its values: the base of a domain.
    #[serde(rename = "ty")]
    pub ty: PgType,
    /// The domain that it, or each of its elements, was declared as.
    #[serde(rename = "domain", default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<Domain>,
    /// PostgreSQL's type modifier; -1 for none.
    #[serde(rename = "typmod")]
    pub typmod: i32,
    /// For an array, the number of dimensions in its declaration, unless that is 1. Only `attndims` shows it.
    #[serde(rename = "array_dimensions", default, skip_serializing_if = "Option::is_none")]
    pub array_dimensions: Option<u8>,
    /// The declared collation, or that of its domain.
    #[serde(rename = "collation", default, skip_serializing_if = "Collation::is_default")]
    pub collation: Collation,
    /// Whether this index expression is computed with collations. Indexes built at cluster version 4 ignored them, and must
    /// go on doing so to find their entries.
    #[serde(rename = "applies_collations", default, skip_serializing_if = "std::ops::Not::not")]
    pub applies_collations: bool,
    /// For an index expression or predicate that calls user functions, the settings that they run with. Otherwise empty.
    #[serde(rename = "function_settings", default, skip_serializing_if = "Vec::is_empty")]
    pub function_settings: Vec<(String, String)>,
    /// The objects that the bodies of those functions may name. `None` if the index predates cluster version 6.
    #[serde(rename = "scope", default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<Box<IndexScope>>,
    /// Whether a row may have NULL here. Under a NOT VALID constraint, old rows may.
    #[serde(rename = "nullable")]
    pub nullable: bool,
    /// The details of its NOT NULL constraint, if it [has one](Self::has_not_null).
    #[serde(rename = "not_null", default, skip_serializing_if = "NotNullOptions::is_default")]
    pub not_null: NotNullOptions,
    /// The default expression.
    #[serde(rename = "default", default)]
    pub default: Option<StoredDefinition>,
    /// The text form of the value that rows written before the column was added have; `None` for NULL.
    #[serde(rename = "missing", default)]
    pub missing: Option<String>,
    /// GENERATED … AS IDENTITY.
    #[serde(rename = "identity", default)]
    pub identity: Option<Identity>,
    /// The sequence that belongs to the column (serial, identity) and is dropped with it, or that of an inherited identity.
    #[serde(rename = "sequence_id", default)]
    pub sequence_id: Option<u32>,
    /// The expression over the row's other columns that it always equals.
    #[serde(rename = "generated", default, skip_serializing_if = "Option::is_none")]
    pub generated: Option<StoredDefinition>,
    /// VIRTUAL: readers evaluate `generated`, and rows have NULL in its place. Unrelated to [`Self::is_virtual`].
    #[serde(rename = "is_computed_on_read", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_computed_on_read: bool,
    /// Not named by `*`, not shown: the hidden row ID, an invisible column, or a virtual column.
    #[serde(rename = "hidden", default)]
    pub hidden: bool,
    /// The table has not declared it, so it is dropped when no parent has it any more.
    #[serde(rename = "only_inherited", default, skip_serializing_if = "std::ops::Not::not")]
    pub only_inherited: bool,
    /// Its tuning hints.
    #[serde(rename = "tuning", default, skip_serializing_if = "ColumnTuning::is_default")]
    pub tuning: ColumnTuning,
    /// What was granted on it alone.
    #[serde(rename = "acl", default, skip_serializing_if = "Acl::is_default")]
    pub acl: Acl,
}

/// How an identity column takes values from users.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Identity {
    /// Never, unless OVERRIDING SYSTEM VALUE says so.
    #[serde(rename = "always")]
    Always,
    /// When they give one.
    #[serde(rename = "by_default")]
    ByDefault,
}

impl ColumnDescriptor {
    /// One that may be NULL and has no default.
    pub fn new(id: u32, name: &str, ty: &Type) -> Self {
        ColumnDescriptor {
            id,
            name: name.to_owned(),
            ty: ty.base,
            domain: ty.domain,
            typmod: ty.typmod,
            array_dimensions: None,
            collation: ty.collation,
            applies_collations: false,
            function_settings: Vec::new(),
            scope: None,
            nullable: true,
            not_null: NotNullOptions::default(),
            default: None,
            missing: None,
            identity: None,
            sequence_id: None,
            generated: None,
            is_computed_on_read: false,
            hidden: false,
            only_inherited: false,
            tuning: ColumnTuning::default(),
            acl: Acl::default(),
        }
    }

    /// Whether it is the key of a table that has declared none.
    pub fn is_row_id(&self) -> bool {
        self.hidden && self.generated.is_none() && !self.is_invisible()
    }

    /// Whether it is NOT VISIBLE: `*` omits it, but statements can name it.
    pub fn is_invisible(&self) -> bool {
        self.is_hidden_region() || self.is_hidden_expiration()
    }

    /// Whether column lists and DDL can name it.
    pub fn is_nameable(&self) -> bool {
        !self.hidden || self.is_invisible()
    }

    /// Whether it stands for an expression of an index. It has no name, is not stored, and is NULL in a row until it is computed.
    pub fn is_virtual(&self) -> bool {
        self.hidden && self.generated.is_some()
    }

    /// The expression of a VIRTUAL generated column.
    pub fn read_expression(&self) -> Option<&StoredDefinition> {
        self.generated.as_ref().filter(|_| self.is_computed_on_read)
    }

    /// Its name, or a stand-in for an index expression where the deparser is out of reach.
    pub fn label(&self) -> &str {
        let expression = self.generated.as_ref().filter(|_| self.hidden);
        expression.map_or(&self.name, |expression| expression.legacy_text().unwrap_or("expression"))
    }

    /// Its type with its modifier.
    pub fn full_type(&self) -> Type {
        Type { domain: self.domain, collation: self.collation, ..Type::new(self.ty, self.typmod) }
    }
}

/// The details of a column's NOT NULL constraint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotNullOptions {
    /// `None` for the default name, which also applies while another constraint has this one.
    #[serde(rename = "name", default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// That name was once a default name, of this constraint or of the one that it was copied from.
    #[serde(rename = "is_name_generated", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_name_generated: bool,
    /// Only new rows are checked, so the column is still `nullable`.
    #[serde(rename = "not_valid", default, skip_serializing_if = "std::ops::Not::not")]
    pub not_valid: bool,
    /// NO INHERIT: child tables do not get it.
    #[serde(rename = "no_inherit", default, skip_serializing_if = "std::ops::Not::not")]
    pub no_inherit: bool,
    /// The table has declared it, so it stays when its parents lose theirs. Irrelevant unless a parent has one.
    #[serde(rename = "is_local", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_local: bool,
    /// Its comment.
    #[serde(rename = "comment", default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
}

impl NotNullOptions {
    /// Whether nothing needs to be stored.
    pub fn is_default(&self) -> bool {
        *self == NotNullOptions::default()
    }

    /// Whether a statement has named it.
    pub fn has_given_name(&self) -> bool {
        self.name.is_some() && !self.is_name_generated
    }

    /// Whether it means more than PostgreSQL 15's `attnotnull` can say.
    pub fn has_qualifiers(&self) -> bool {
        self.not_valid || self.no_inherit
    }
}

impl super::TableDescriptor {
    /// The [invisible](ColumnDescriptor::is_invisible) columns, with their positions.
    pub fn invisible_columns(&self) -> impl Iterator<Item = (usize, &ColumnDescriptor)> {
        self.columns.iter().enumerate().filter(|(_, column)| column.is_invisible())
    }
}
