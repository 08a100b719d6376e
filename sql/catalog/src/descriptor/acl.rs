//! Privileges, and the lists that say who has which of them on an object.
//!
//! Source: PostgreSQL 15 manual, 5.7 (privileges).

use std::ops::{BitAnd, BitOr, Sub};

use serde::{Deserialize, Serialize};
use sql_error::{SqlError, code};

/// The grantee that stands for everybody.
pub const PUBLIC: u32 = 0;

/// The letter and the name of each privilege, by its bit. The order is PostgreSQL's, and part of the format on disk.
const PRIVILEGES: [(char, &str); 15] = [
    ('a', "INSERT"),
    ('r', "SELECT"),
    ('w', "UPDATE"),
    ('d', "DELETE"),
    ('D', "TRUNCATE"),
    ('x', "REFERENCES"),
    ('t', "TRIGGER"),
    ('X', "EXECUTE"),
    ('U', "USAGE"),
    ('C', "CREATE"),
    ('T', "TEMPORARY"),
    ('c', "CONNECT"),
    ('s', "SET"),
    ('A', "ALTER SYSTEM"),
    ('m', "MAINTAIN"),
];

/// A set of privileges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Privileges(u16);

#[allow(missing_docs, reason = "each is named as it is written")]
impl Privileges {
    pub const NONE: Privileges = Privileges(0);
    pub const INSERT: Privileges = Privileges(1);
    pub const SELECT: Privileges = Privileges(1 << 1);
    pub const UPDATE: Privileges = Privileges(1 << 2);
    pub const DELETE: Privileges = Privileges(1 << 3);
    pub const TRUNCATE: Privileges = Privileges(1 << 4);
    pub const REFERENCES: Privileges = Privileges(1 << 5);
    pub const TRIGGER: Privileges = Privileges(1 << 6);
    pub const EXECUTE: Privileges = Privileges(1 << 7);
    pub const USAGE: Privileges = Privileges(1 << 8);
    pub const CREATE: Privileges = Privileges(1 << 9);
    pub const TEMPORARY: Privileges = Privileges(1 << 10);
    pub const CONNECT: Privileges = Privileges(1 << 11);
    pub const SET: Privileges = Privileges(1 << 12);
    pub const ALTER_SYSTEM: Privileges = Privileges(1 << 13);
    /// Stored from cluster version 6. A table's owner always has it, whatever the ACL says.
    pub const MAINTAIN: Privileges = Privileges(1 << 14);
}

impl Privileges {
    /// The one of this name, in any case.
    pub fn named(name: &str) -> Option<Privileges> {
        let name = if name.eq_ignore_ascii_case("temp") { "temporary" } else { name };
        PRIVILEGES.iter().position(|(_, known)| known.eq_ignore_ascii_case(name)).map(|bit| Privileges(1 << bit))
    }

    /// Those whose letters are in a text.
    pub fn of_letters(letters: &str) -> Privileges {
        let all = Privileges(u16::MAX).each().filter(|(_, letter, _)| letters.contains(*letter));
        all.fold(Privileges::NONE, |all, (one, ..)| all | one)
    }

    /// Each of them, with its letter and its name.
    pub fn each(self) -> impl Iterator<Item = (Privileges, char, &'static str)> {
        let all = PRIVILEGES.iter().enumerate().map(|(bit, (letter, name))| (Privileges(1 << bit), *letter, *name));
        all.filter(move |(one, ..)| self.has_any(*one))
    }

    /// Whether there is none.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether one of these is among them.
    pub fn has_any(self, of: Privileges) -> bool {
        !(self & of).is_empty()
    }
}

impl BitOr for Privileges {
    type Output = Privileges;
    fn bitor(self, other: Privileges) -> Privileges {
        Privileges(self.0 | other.0)
    }
}

impl BitAnd for Privileges {
    type Output = Privileges;
    fn bitand(self, other: Privileges) -> Privileges {
        Privileges(self.0 & other.0)
    }
}

impl Sub for Privileges {
    type Output = Privileges;
    fn sub(self, other: Privileges) -> Privileges {
        Privileges(self.0 & !other.0)
    }
}

/// What privileges are granted on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "each is named as it is written")]
pub enum ObjectKind {
    /// Views too.
    #[serde(rename = "table")]
    Table,
    #[serde(rename = "column")]
    Column,
    #[serde(rename = "sequence")]
    Sequence,
    #[serde(rename = "database")]
    Database,
    #[serde(rename = "schema")]
    Schema,
    #[serde(rename = "routine")]
    Routine,
    #[serde(rename = "type")]
    Type,
    #[serde(rename = "language")]
    Language,
    #[serde(rename = "parameter")]
    Parameter,
    #[serde(rename = "large_object")]
    LargeObject,
}

impl ObjectKind {
    /// The privileges that can be granted on such an object.
    pub fn grantable(self) -> Privileges {
        self.privileges() | if self == ObjectKind::Table { Privileges::MAINTAIN } else { Privileges::NONE }
    }

    /// The same without MAINTAIN: what ALL means in PostgreSQL 15, and what a default ACL lists for the owner.
    pub fn privileges(self) -> Privileges {
        Privileges::of_letters(match self {
            ObjectKind::Table => "arwdDxt",
            ObjectKind::Column => "arwx",
            ObjectKind::Sequence => "rwU",
            ObjectKind::Database => "CTc",
            ObjectKind::Schema => "UC",
            ObjectKind::Routine => "X",
            ObjectKind::Type | ObjectKind::Language => "U",
            ObjectKind::Parameter => "sA",
            ObjectKind::LargeObject => "rw",
        })
    }

    /// What is granted on one of which nothing was said.
    pub fn default_acl(self, owner: u32) -> Vec<AclItem> {
        let of_all = match self {
            ObjectKind::Column => return Vec::new(),
            ObjectKind::Database => Privileges::TEMPORARY | Privileges::CONNECT,
            ObjectKind::Routine | ObjectKind::Type | ObjectKind::Language => self.privileges(),
            _ => Privileges::NONE,
        };
        let items = [(PUBLIC, of_all), (owner, self.privileges())].into_iter().filter(|(_, some)| !some.is_empty());
        items.map(|(grantee, privileges)| AclItem::new(grantee, owner, privileges)).collect()
    }
}

/// What one role has granted to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclItem {
    /// To whom; [`PUBLIC`] for everybody.
    #[serde(rename = "grantee")]
    pub grantee: u32,
    /// Who.
    #[serde(rename = "grantor")]
    pub grantor: u32,
    /// What.
    #[serde(rename = "privileges")]
    pub privileges: Privileges,
    /// Those of them that the grantee may grant in turn.
    #[serde(rename = "grantable")]
    pub grantable: Privileges,
}

impl AclItem {
    /// Without grant options.
    pub fn new(grantee: u32, grantor: u32, privileges: Privileges) -> AclItem {
        AclItem { grantee, grantor, privileges, grantable: Privileges::NONE }
    }

    fn is_between(&self, other: &AclItem) -> bool {
        (self.grantee, self.grantor) == (other.grantee, other.grantor)
    }
}

/// An access control list; `None` until something is granted or revoked, which stands for [`ObjectKind::default_acl`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acl(pub Option<Vec<AclItem>>);

impl Acl {
    /// Whether nothing was said.
    pub fn is_default(&self) -> bool {
        self.0.is_none()
    }

    /// What it says, of an object of this kind and owner.
    pub fn items(&self, kind: ObjectKind, owner: u32) -> Vec<AclItem> {
        self.0.clone().unwrap_or_else(|| kind.default_acl(owner))
    }

    /// Whether a role has granted something in it, or was granted something.
    pub fn mentions(&self, role: u32) -> bool {
        self.0.iter().flatten().any(|item| item.grantee == role || item.grantor == role)
    }

    /// Gives what one role has and has granted to another, which owns the object from now on.
    pub fn change_owner(&mut self, old: u32, new: u32) {
        let Some(items) = &mut self.0 else { return };
        let renamed = |role| if role == old { new } else { role };
        for item in std::mem::take(items) {
            grant(items, AclItem { grantee: renamed(item.grantee), grantor: renamed(item.grantor), ..item });
        }
    }
}

/// Adds an item to a list.
pub fn grant(items: &mut Vec<AclItem>, new: AclItem) {
    match items.iter_mut().find(|item| item.is_between(&new)) {
        Some(item) => {
            (item.privileges, item.grantable) = (item.privileges | new.privileges, item.grantable | new.grantable);
        }
        None => items.extend(Some(new).filter(|new| !new.privileges.is_empty())),
    }
}

/// Takes the privileges and the grant options of an item out of the list of an object of this owner; with `cascade`, also what was
/// granted by those options, however indirectly.
///
/// # Errors
/// 2BP01 when there is such, without `cascade`.
pub fn revoke(items: &mut Vec<AclItem>, taken: AclItem, owner: u32, cascade: bool) -> Result<(), SqlError> {
    let mut todo = vec![taken];
    while let Some(taken) = todo.pop() {
        let Some(item) = items.iter_mut().find(|item| item.is_between(&taken)) else { continue };
        let mut lost = item.grantable & (taken.grantable | taken.privileges);
        (item.privileges, item.grantable) = (item.privileges - taken.privileges, item.grantable - lost);
        for other in items.iter().filter(|other| other.grantee == taken.grantee) {
            lost = lost - other.grantable;
        }
        let passed_on = |item: &&AclItem| item.grantor == taken.grantee && item.privileges.has_any(lost);
        for item in items.iter().filter(passed_on).filter(|_| taken.grantee != owner) {
            if !cascade {
                return Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, "dependent privileges exist")
                    .hint("Use CASCADE to revoke them too."));
            }
            todo.push(AclItem::new(item.grantee, item.grantor, lost));
        }
    }
    items.retain(|item| !item.privileges.is_empty());
    Ok(())
}

/// What ALTER DEFAULT PRIVILEGES has said of the objects of one kind that one role is going to make.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DefaultPrivileges {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Who makes them.
    #[serde(rename = "role")]
    pub role: u32,
    /// In which schema; 0 for any. Those of a schema are granted besides the others.
    #[serde(rename = "schema_id")]
    pub schema_id: u32,
    /// Which objects.
    #[serde(rename = "kind")]
    pub kind: ObjectKind,
    /// What is granted on them.
    #[serde(rename = "items")]
    pub items: Vec<AclItem>,
}

/// An object, as far as it takes to tell who may do what with it.
#[derive(Clone, Copy, Debug)]
pub struct Securable<'a> {
    /// Which privileges there are on it.
    pub kind: ObjectKind,
    /// What it is, in the words of messages.
    pub word: &'static str,
    /// Its name.
    pub name: &'a str,
    /// The role that owns it.
    pub owner: u32,
    /// What was granted on it.
    pub acl: &'a Acl,
}

impl Securable<'_> {
    /// 42501 for whoever lacks a privilege on it.
    pub fn denied(&self) -> SqlError {
        SqlError::denied(format!("permission denied for {} {}", self.word, self.name))
    }
}
