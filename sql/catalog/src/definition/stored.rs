//! A definition as a field of a descriptor.

use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::node::{Node, NodeKind};
use super::references::Reference;
use super::tree::{Definition, Tree};

/// A resolved tree, stored as a JSON object, or SQL text, stored as a JSON string.
#[derive(Clone, Debug, PartialEq)]
pub enum StoredDefinition {
    /// The form since cluster version 5.
    Resolved(Definition),
    /// The form up to cluster version 4. Its names are resolved again on each use.
    Legacy(String),
}

impl StoredDefinition {
    /// The tree, unless this is legacy text.
    pub fn resolved(&self) -> Option<&Definition> {
        if let StoredDefinition::Resolved(definition) = self { Some(definition) } else { None }
    }

    /// The text, unless this is resolved.
    pub fn legacy_text(&self) -> Option<&str> {
        if let StoredDefinition::Legacy(text) = self { Some(text) } else { None }
    }

    /// The IDs of the owning table's columns that it uses, ascending. Empty for legacy text.
    pub fn own_columns(&self) -> Vec<u32> {
        let references = self.resolved().into_iter().flat_map(|tree| tree.references());
        references.filter_map(|found| if let Reference::OwnColumn(id) = found { Some(id) } else { None }).collect()
    }

    /// Whether it may depend on the column of its own table with this ID.
    pub fn may_read(&self, column_id: u32) -> bool {
        self.resolved().is_none_or(|tree| {
            let references = tree.references();
            references.contains(&Reference::OwnColumn(column_id)) || references.contains(&Reference::OwnRow)
        })
    }

    /// Whether it applies a user-defined cast.
    pub fn has_user_cast(&self) -> bool {
        self.resolved().is_some_and(|tree| tree.nodes.iter().any(Node::is_user_cast))
    }

    /// Turns its user-defined casts into plain calls, as cluster version 5 stores them. Returns whether there were any.
    pub fn clear_cast_marks(&mut self) -> bool {
        let Some(tree) = self.resolved().filter(|_| self.has_user_cast()) else { return false };

        let mut tree = Tree::clone(tree);
        for node in &mut tree.nodes {
            if let NodeKind::Call(call) = &mut node.kind {
                call.is_cast = false;
            }
        }
        *self = StoredDefinition::Resolved(tree.into());
        true
    }
}

impl From<Definition> for StoredDefinition {
    fn from(definition: Definition) -> StoredDefinition {
        StoredDefinition::Resolved(definition)
    }
}

impl Serialize for StoredDefinition {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            StoredDefinition::Resolved(definition) => definition.serialize(serializer),
            StoredDefinition::Legacy(text) => serializer.serialize_str(text),
        }
    }
}

/// Not derived: `untagged` buffers the whole tree and hides the reason why it is invalid.
impl<'de> Deserialize<'de> for StoredDefinition {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<StoredDefinition, D::Error> {
        deserializer.deserialize_any(TreeOrText)
    }
}

struct TreeOrText;

impl<'de> Visitor<'de> for TreeOrText {
    type Value = StoredDefinition;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("a resolved definition or SQL text")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<StoredDefinition, E> {
        Ok(StoredDefinition::Legacy(text.to_owned()))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<StoredDefinition, A::Error> {
        Definition::deserialize(MapAccessDeserializer::new(map)).map(StoredDefinition::Resolved)
    }
}
