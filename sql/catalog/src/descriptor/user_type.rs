//! What the catalog says of the types that users make.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_types::{Collation, EnumValue, Field, PgType, Subtype, Type, UserKind, UserType};

use super::acl::Acl;
use super::not_null::default_name;
use super::{CheckDescriptor, NotNullConstraint, TablePart};
use crate::definition::StoredDefinition;

/// An enum, a composite type, a domain, a range or a multirange.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TypeDescriptor {
    /// OID: the first of [`TypeDescriptor::OIDS`].
    #[serde(rename = "id")]
    pub id: u32,
    /// Its schema.
    #[serde(rename = "schema_id")]
    pub schema_id: u32,
    /// Name, unique in the schema among types and tables; that of a composite type among all relations.
    #[serde(rename = "name")]
    pub name: String,
    /// The role that owns it.
    #[serde(rename = "owner", deserialize_with = "super::role::owner")]
    pub owner: u32,
    /// What was granted on it.
    #[serde(rename = "acl", default, skip_serializing_if = "Acl::is_default")]
    pub acl: Acl,
    /// What it consists of.
    #[serde(rename = "definition")]
    pub definition: TypeDefinition,
    /// The attribute IDs of a composite type that are no longer in use, in ascending order.
    #[serde(rename = "dropped_attributes", default, skip_serializing_if = "Vec::is_empty")]
    pub dropped_attributes: Vec<DroppedAttribute>,
    /// As [`super::ColumnDescriptor::array_dimensions`], by attribute ID. A domain's base type has the ID 1.
    #[serde(rename = "array_dimensions", default, skip_serializing_if = "Vec::is_empty")]
    pub array_dimensions: Vec<(u32, u8)>,
    /// The OIDs of the types that its expressions name.
    #[serde(rename = "named_types", default)]
    pub named_types: Vec<u32>,
    /// The cluster version at which it got its name; `None` up to version 4. See [`crate::released_names`].
    #[serde(rename = "named_at_version", default, skip_serializing_if = "Option::is_none")]
    pub named_at_version: Option<u32>,
    /// What COMMENT ON has said of it.
    #[serde(rename = "comment", default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
    /// The comments on its attributes or constraints. `Whole` stands for a domain's NOT NULL. Needs cluster version 6.
    #[serde(rename = "part_comments", default, skip_serializing_if = "Vec::is_empty")]
    pub part_comments: Vec<(TablePart, String)>,
}

/// What a type consists of.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum TypeDefinition {
    /// The labels, in the order of their keys.
    #[serde(rename = "enum")]
    Enum(Vec<EnumLabel>),
    /// The attributes, in the order in which their values are stored.
    #[serde(rename = "composite")]
    Composite(Vec<Field>),
    /// Another type with constraints.
    #[serde(rename = "domain")]
    Domain(DomainDefinition),
    /// A range. The next descriptor is that of its multirange type.
    #[serde(rename = "range")]
    Range(RangeDefinition),
    /// The multirange type of the previous descriptor.
    #[serde(rename = "multirange")]
    Multirange(Subtype),
}

/// A range type. Its bounds compare in the default order of their type, and text by its bytes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RangeDefinition {
    /// The type of the bounds.
    #[serde(rename = "subtype")]
    pub subtype: Subtype,
    /// The declared collation.
    #[serde(rename = "collation")]
    pub collation: Collation,
    /// The OID of the B-tree operator class.
    #[serde(rename = "operator_class")]
    pub operator_class: u32,
    /// The OID of the `subtype_diff` function. Indexes do not need it.
    #[serde(rename = "difference")]
    pub difference: Option<u32>,
}

/// A former attribute of a composite type.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct DroppedAttribute {
    /// Its ID, which is never reused.
    #[serde(rename = "id")]
    pub id: u32,
    /// Whether stored values still have a slot for it. Never set in cluster version 4, whose nodes ignore this entry.
    #[serde(rename = "has_slot")]
    pub has_slot: bool,
}

/// A value of an enum.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EnumLabel {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Unique in the enum.
    #[serde(rename = "label")]
    pub label: String,
    /// What rows and indexes hold: the digits of a fraction in base 256. None ends in 0, so that there is another between any two.
    #[serde(rename = "key")]
    pub key: Vec<u8>,
    /// `pg_enum.enumsortorder`. Either all labels of an enum have one, or they are numbered from 1. Older nodes drop the
    /// field, which only renumbers the labels.
    #[serde(rename = "sort_order", default, skip_serializing_if = "Option::is_none")]
    pub sort_order: Option<f32>,
}

/// A domain.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DomainDefinition {
    /// The type that it was declared over, which may be a domain too.
    #[serde(rename = "over")]
    pub over: Type,
    /// Whether it refuses NULL itself.
    #[serde(rename = "not_null")]
    pub not_null: bool,
    /// The name of that constraint, unless it is the default one.
    #[serde(rename = "not_null_name", default, skip_serializing_if = "Option::is_none")]
    pub not_null_name: Option<String>,
    /// The default expression.
    #[serde(rename = "default")]
    pub default: Option<StoredDefinition>,
    /// Its own constraints, in which the value is called `VALUE`.
    #[serde(rename = "checks")]
    pub checks: Vec<CheckDescriptor>,
}

impl DomainDefinition {
    /// The name of its NOT NULL constraint, if it has one.
    pub fn not_null_constraint(&self, domain_name: &str) -> Option<String> {
        let is_free = |name: &str| self.checks.iter().all(|check| check.name != name);
        let stored = self.not_null_name.clone().filter(|name| is_free(name));
        self.not_null.then(|| stored.unwrap_or_else(|| default_name(domain_name, "", is_free)))
    }
}

impl TypeDescriptor {
    /// How many OIDs in a row a type takes: its own, that of its array type, that of its row in `pg_class`.
    pub const OIDS: u32 = 3;

    /// The OID under which a composite type is a relation.
    pub fn relation_id(&self) -> u32 {
        self.pg_type().relation().unwrap_or(self.id + 2)
    }

    /// How declarations refer to it.
    pub fn pg_type(&self) -> PgType {
        let kind = match &self.definition {
            TypeDefinition::Enum(_) => UserKind::Enum,
            TypeDefinition::Composite(_) => UserKind::Composite,
            TypeDefinition::Domain(_) => UserKind::Domain,
            TypeDefinition::Range(range) => UserKind::Range(range.subtype),
            TypeDefinition::Multirange(subtype) => UserKind::Multirange(*subtype),
        };
        PgType::User(kind, self.id)
    }

    /// What it is as a domain, if it is one.
    pub fn domain(&self) -> Option<&DomainDefinition> {
        if let TypeDefinition::Domain(domain) = &self.definition { Some(domain) } else { None }
    }

    /// The labels of an enum; none of any other type.
    pub fn labels(&self) -> &[EnumLabel] {
        if let TypeDefinition::Enum(labels) = &self.definition { labels } else { &[] }
    }

    /// The attributes of a composite type; none of any other.
    pub fn attributes(&self) -> &[Field] {
        if let TypeDefinition::Composite(attributes) = &self.definition { attributes } else { &[] }
    }

    /// The attributes with their IDs, which are their `attnum`.
    pub fn numbered_attributes(&self) -> impl Iterator<Item = (u32, &Field)> {
        let is_live = |id: &u32| self.dropped_attributes.binary_search_by_key(id, |dropped| dropped.id).is_err();
        (1..).filter(is_live).zip(self.attributes())
    }

    /// Removes the attribute at this position. The others keep their IDs.
    pub fn remove_attribute(&mut self, position: usize, has_slot: bool) {
        let id = self.numbered_attributes().nth(position).map(|(id, _)| id);
        if let (Some(id), TypeDefinition::Composite(attributes)) = (id, &mut self.definition) {
            attributes.remove(position);
            self.dropped_attributes.push(DroppedAttribute { id, has_slot });
            self.dropped_attributes.sort_by_key(|dropped| dropped.id);
        }
    }

    /// Sets or removes the comment on an attribute or a constraint.
    pub fn set_part_comment(&mut self, part: TablePart, text: Option<String>) {
        // That OID is derived from the domain's, which a restore changes.
        let is_not_null = part == TablePart::Constraint(NotNullConstraint::oid(self.id, 0));
        let part = if is_not_null { TablePart::Whole } else { part };

        self.part_comments.retain(|(own, _)| *own != part);
        self.part_comments.extend(text.map(|text| (part, text)));
    }

    /// Removes the comments on the attributes and constraints that have been dropped.
    pub fn prune_comments(&mut self) {
        let mut comments = std::mem::take(&mut self.part_comments);
        comments.retain(|(part, _)| match (*part, self.domain()) {
            (TablePart::Column(id), _) => self.numbered_attributes().any(|(own, _)| own == id),
            (TablePart::Constraint(id), Some(domain)) => domain.checks.iter().any(|check| check.id == id),
            (_, domain) => domain.is_some_and(|domain| domain.not_null),
        });
        self.part_comments = comments;
    }

    fn dropped_slots(&self) -> Vec<usize> {
        let mut slots = Vec::new();
        for (earlier, dropped) in self.dropped_attributes.iter().enumerate().filter(|(_, dropped)| dropped.has_slot) {
            let without_slot = earlier - slots.len();
            slots.push(dropped.id as usize - 1 - without_slot);
        }
        slots
    }

    /// The OIDs of the users' types that its values are made of, directly.
    pub fn parts(&self) -> impl Iterator<Item = u32> {
        let types = self.attributes().iter().map(|field| &field.ty).chain(self.domain().map(|domain| &domain.over));
        types.filter_map(|ty| ty.declared().user_oid())
    }

    /// Those, and the ones that its expressions name.
    pub fn dependencies(&self) -> impl Iterator<Item = u32> {
        self.parts().chain(self.named_types.iter().copied())
    }

    /// As much of it as it takes to read its values.
    pub fn user_type(&self) -> UserType {
        let value = |label: &EnumLabel| {
            Arc::new(EnumValue { type_oid: self.id, key: label.key.clone(), label: label.label.clone() })
        };
        match &self.definition {
            TypeDefinition::Enum(labels) => UserType::Enum(labels.iter().map(value).collect()),
            TypeDefinition::Composite(attributes) => UserType::Composite(attributes[..].into(), self.dropped_slots()),
            TypeDefinition::Domain(domain) => UserType::Domain(domain.over.clone()),
            TypeDefinition::Range(range) => UserType::Range(UserKind::Range(range.subtype)),
            TypeDefinition::Multirange(subtype) => UserType::Range(UserKind::Multirange(*subtype)),
        }
    }
}

impl EnumLabel {
    /// The key of the label at this place, from 0, among so many of a new enum. Keys are spread evenly, and as short as they can be.
    pub fn initial_key(place: usize, count: usize) -> Vec<u8> {
        let (place, gaps) = (place as u64, count as u64 + 1);
        let width = gaps.ilog(255) + 1;
        let number = 255_u64.pow(width) / gaps * (place + 1);
        (0..width).rev().map(|digit| (number / 255_u64.pow(digit) % 255) as u8 + 1).collect()
    }

    /// A key above `low`, which is empty for the start, and below `high`, if there is one.
    pub fn key_between(low: &[u8], mut high: Option<&[u8]>) -> Vec<u8> {
        // Labels are mostly added at the end, where small steps keep the keys short for longest.
        let is_last = high.is_none();
        let mut key = Vec::new();
        loop {
            let floor = low.get(key.len()).map_or(0, |digit| u16::from(*digit));
            let ceiling = high.and_then(|high| high.get(key.len())).map_or(256, |digit| u16::from(*digit));
            if floor + 1 < ceiling {
                key.push(if is_last { floor + 1 } else { floor.midpoint(ceiling) } as u8);
                return key;
            }
            key.push(floor as u8);
            high = high.filter(|_| floor == ceiling);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::EnumLabel;

    #[test]
    fn keys_stay_in_order_wherever_labels_are_added() {
        let places: [fn(usize) -> usize; 5] =
            [|_| 0, |all| all, |all| all / 2, |all| all.min(1), |all| all * 7919 % 257 % (all + 1)];
        for (count, place) in [0, 1, 3, 253, 254, 255, 700].into_iter().flat_map(|count| places.map(|at| (count, at))) {
            let mut keys: Vec<Vec<u8>> = (0..count).map(|at| EnumLabel::initial_key(at, count)).collect();
            for _ in 0..300 {
                let at = place(keys.len());
                let low = keys[..at].last().map_or(&[][..], Vec::as_slice);
                keys.insert(at, EnumLabel::key_between(low, keys.get(at).map(Vec::as_slice)));
            }
            assert!(keys.is_sorted_by(|one, next| one < next), "{count} labels at first");
            assert!(keys.iter().all(|key| key.len() < 48 && key.last() != Some(&0)), "{count} labels at first");
        }
    }
}
