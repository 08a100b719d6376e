//! The header that all catalog objects have in common.
//!
//! Statements that apply to any kind of object, backups and the generic system tables use only a [`Header`] and the
//! [visitor](VisitIds). `docs/internals/catalog.md` describes how to add a kind.

use std::fmt;

use super::acl::{Acl, ObjectKind, Securable};
use super::visit::VisitIds;

/// An object that is stored as a descriptor. The macro `catalog_object` implements it for most kinds.
pub trait CatalogObject: VisitIds {
    /// The properties that do not depend on its kind.
    fn header(&self) -> Header<'_>;

    /// Those of them that can change.
    fn header_mut(&mut self) -> HeaderMut<'_>;
}

/// A kind of object, as SQL and the system tables see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind {
    /// Its name in SQL and in messages, in lower case.
    pub word: &'static str,
    /// The system table that lists such objects. With an OID, it identifies an object to clients.
    pub system_table: &'static str,
    /// Whether only a superuser may own or restore such an object.
    pub needs_superuser: bool,
}

/// The object that contains another. Names are unique within it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Parent {
    /// No object: databases and roles are shared by the cluster.
    Cluster,
    /// The database with this OID.
    Database(u32),
    /// The schema with this OID.
    Schema(u32),
}

/// The properties that all objects have.
#[derive(Clone, Copy, Debug)]
pub struct Header<'a> {
    /// Its kind.
    pub kind: Kind,
    /// Its OID.
    pub id: u32,
    /// Empty for a cast.
    pub name: &'a str,
    /// Where it is.
    pub parent: Parent,
    /// `None` for a role.
    pub owner: Option<u32>,
    /// Its access list and the privileges that apply; `None` if nothing can be granted on this kind.
    pub acl: Option<(ObjectKind, &'a Acl)>,
    /// Set by COMMENT ON.
    pub comment: Option<&'a str>,
}

/// The fields of a [`Header`] that can change; `None` where a kind has no such field.
#[derive(Default)]
pub struct HeaderMut<'a> {
    /// Its name.
    pub name: Option<&'a mut String>,
    /// The OID of its [`Parent`].
    pub parent: Option<&'a mut u32>,
    /// Its owner.
    pub owner: Option<&'a mut u32>,
    /// Its access list.
    pub acl: Option<&'a mut Acl>,
    /// Its comment. A table stores that with the comments on its parts.
    pub comment: Option<&'a mut Option<String>>,
}

impl Kind {
    /// A kind that any role may own.
    pub const fn new(word: &'static str, system_table: &'static str) -> Kind {
        Kind { word, system_table, needs_superuser: false }
    }
}

impl Parent {
    /// The OID of the database or schema.
    pub fn id(self) -> Option<u32> {
        match self {
            Parent::Cluster => None,
            Parent::Database(id) | Parent::Schema(id) => Some(id),
        }
    }
}

impl<'a> Header<'a> {
    /// The schema that contains it.
    pub fn schema_id(self) -> Option<u32> {
        if let Parent::Schema(id) = self.parent { Some(id) } else { None }
    }

    /// The input of privilege checks; `None` if nothing can be granted on it.
    pub fn securable(self) -> Option<Securable<'a>> {
        let (kind, acl) = self.acl?;
        Some(Securable { kind, word: self.kind.word, name: self.name, owner: self.owner?, acl })
    }
}

/// Its kind and quoted name, for messages.
impl fmt::Display for Header<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name {
            "" => write!(f, "{} {}", self.kind.word, self.id),
            name => write!(f, "{} \"{name}\"", self.kind.word),
        }
    }
}

/// Implements [`CatalogObject`] for a struct with the fields `id`, `name`, `owner` and `comment`.
///
/// `parent` names a variant of [`Parent`] and its field. `acl` names a field and its [`ObjectKind`], and adds the method
/// `securable`.
macro_rules! catalog_object {
    ($ty:ty { kind: $kind:expr, parent: $parent:ident $(($parent_id:ident))? $(, $acl:ident: $privileges:ident)? }) => {
        impl $crate::CatalogObject for $ty {
            fn header(&self) -> $crate::Header<'_> {
                let kind: fn(&Self) -> $crate::Kind = $kind;
                $crate::Header {
                    kind: kind(self),
                    id: self.id,
                    name: &self.name,
                    parent: $crate::Parent::$parent $((self.$parent_id))?,
                    owner: Some(self.owner),
                    acl: None $(.or(Some(($crate::ObjectKind::$privileges, &self.$acl))))?,
                    comment: self.comment.as_deref(),
                }
            }

            fn header_mut(&mut self) -> $crate::HeaderMut<'_> {
                $crate::HeaderMut {
                    name: Some(&mut self.name),
                    parent: None $(.or(Some(&mut self.$parent_id)))?,
                    owner: Some(&mut self.owner),
                    acl: None $(.or(Some(&mut self.$acl)))?,
                    comment: Some(&mut self.comment),
                }
            }
        }

        $(impl $ty {
            /// The input of privilege checks.
            pub fn securable(&self) -> $crate::Securable<'_> {
                let word = $crate::CatalogObject::header(self).kind.word;
                let kind = $crate::ObjectKind::$privileges;
                $crate::Securable { kind, word, name: &self.name, owner: self.owner, acl: &self.$acl }
            }
        })?
    };
}
pub(super) use catalog_object;
