//! The items of the sequences that a JSON path gives.

use std::rc::Rc;

use sql_types::{Datum, JsonKind, Jsonb, JsonbRef, Numeric};

/// A part of the document, or a value that was computed.
#[derive(Clone)]
pub enum Item<'a> {
    Part(JsonbRef<'a>),
    Computed(Jsonb),
    /// A date or time, and the JSON string that stands for it in a result.
    DateTime(Rc<(Datum, Jsonb)>),
}

impl<'a> Item<'a> {
    pub fn number(number: &Numeric) -> Self {
        Item::Computed(Jsonb::number(number))
    }

    pub fn value(&self) -> JsonbRef<'_> {
        match self {
            Item::Part(part) => *part,
            Item::Computed(value) => value.root(),
            Item::DateTime(both) => both.1.root(),
        }
    }

    /// Finds parts of it. Those of the document are not copied.
    pub fn parts(&self, find: impl for<'v> FnOnce(JsonbRef<'v>) -> Vec<JsonbRef<'v>>) -> Vec<Item<'a>> {
        match self {
            Item::Part(part) => find(*part).into_iter().map(Item::Part).collect(),
            _ => find(self.value()).into_iter().map(|part| Item::Computed(part.into())).collect(),
        }
    }

    pub fn member(&self, key: &str) -> Option<Item<'a>> {
        match self {
            Item::Part(part) => part.member(key).map(Item::Part),
            _ => self.value().member(key).map(|part| Item::Computed(part.into())),
        }
    }

    pub fn element(&self, index: i64) -> Option<Item<'a>> {
        match self {
            Item::Part(part) => part.element(index).map(Item::Part),
            _ => self.value().element(index).map(|part| Item::Computed(part.into())),
        }
    }

    pub fn is_array(&self) -> bool {
        self.value().kind() == JsonKind::Array
    }

    pub fn is_object(&self) -> bool {
        self.value().kind() == JsonKind::Object
    }

    pub fn as_str(&self) -> Option<&str> {
        self.value().as_str().filter(|_| self.as_datetime().is_none())
    }

    pub fn as_datetime(&self) -> Option<&Datum> {
        if let Item::DateTime(both) = self { Some(&both.0) } else { None }
    }
}
