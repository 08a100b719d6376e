//! Typed constants. [`crate::Catalog::constant_value`] converts them to values.

use serde::{Deserialize, Serialize};

/// A value in a form that no setting and no rename affects. Its type is that of its node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Constant {
    /// NULL.
    #[serde(rename = "null")]
    Null,
    /// The text format under the default settings, in UTC.
    #[serde(rename = "text")]
    Text(String),
    /// A `regclass` or another OID alias type.
    #[serde(rename = "object")]
    Object(u32),
    /// The enum label with this OID.
    #[serde(rename = "label")]
    Label(u32),
    /// An array whose elements may need more than their text format. Other arrays are text.
    #[serde(rename = "array")]
    Array {
        /// The lower bound and length of each dimension.
        #[serde(rename = "dimensions", default, skip_serializing_if = "Vec::is_empty")]
        dimensions: Vec<(i32, i32)>,
        /// The elements, row by row.
        #[serde(rename = "elements", default, skip_serializing_if = "Vec::is_empty")]
        elements: Vec<Constant>,
    },
    /// A composite value, by attribute ID. Attributes added later are NULL.
    #[serde(rename = "record")]
    Record(Vec<(u32, Constant)>),
}

impl Constant {
    /// Whether it is or contains the enum label with this OID.
    pub fn has_label(&self, label: u32) -> bool {
        match self {
            Constant::Null | Constant::Text(_) | Constant::Object(_) => false,
            Constant::Label(id) => *id == label,
            Constant::Array { elements, .. } => elements.iter().any(|element| element.has_label(label)),
            Constant::Record(fields) => fields.iter().any(|(_, field)| field.has_label(label)),
        }
    }
}
