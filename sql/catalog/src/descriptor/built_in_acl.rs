//! Stored privileges on objects that have no descriptor.
//!
//! Only ACLs that GRANT or REVOKE has touched are stored. Each database has its own, except for those of parameters,
//! which apply to the whole cluster and are stored with the bootstrap superuser. That role owns all these objects.

use serde::{Deserialize, Serialize};

use super::{Acl, Descriptor};

/// An object that is compiled into the server, or into one of its extensions. The OIDs are the same in all clusters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BuiltIn {
    /// A system table or view.
    #[serde(rename = "relation")]
    Relation(u32),
    /// A column of one, by its number from 1.
    #[serde(rename = "column")]
    Column(u32, u32),
    /// `pg_catalog` or `information_schema`.
    #[serde(rename = "schema")]
    Schema(u32),
    /// A language of routines.
    #[serde(rename = "language")]
    Language(u32),
    /// A type other than an array.
    #[serde(rename = "type")]
    Type(u32),
    /// A function or an aggregate.
    #[serde(rename = "function")]
    Function(u32),
    /// All overloads of a name that `pg_proc` does not list.
    #[serde(rename = "unlisted_function")]
    UnlistedFunction(String),
    /// A session or cluster setting, in lower case.
    #[serde(rename = "parameter")]
    Parameter(String),
}

/// The ACLs that differ from [`BuiltIn::initial_acl`], sorted by object.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct BuiltInAcls(pub Vec<(BuiltIn, Acl)>);

impl BuiltInAcls {
    /// Whether all objects have their initial privileges.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The stored ACL of an object.
    pub fn get(&self, object: &BuiltIn) -> Option<&Acl> {
        self.search(object).ok().map(|position| &self.0[position].1)
    }

    /// Replaces the ACL of an object.
    pub fn set(&mut self, object: BuiltIn, acl: Acl) {
        let replaced = match self.search(&object) {
            Ok(position) => position..position + 1,
            Err(position) => position..position,
        };
        let entry = (!object.is_initial(&acl)).then_some((object, acl));
        self.0.splice(replaced, entry);
    }

    /// Removes the entries that were changed in place and equal the initial ACL again.
    pub fn prune(&mut self) {
        self.0.retain(|(object, acl)| !object.is_initial(acl));
    }

    fn search(&self, object: &BuiltIn) -> Result<usize, usize> {
        self.0.binary_search_by(|(own, _)| own.cmp(object))
    }
}

impl Descriptor {
    /// The privileges on built-in objects, if this kind of descriptor stores any.
    pub fn built_in_acls_mut(&mut self) -> Option<&mut BuiltInAcls> {
        match self {
            Descriptor::Database(database) => Some(&mut database.built_in_acls),
            Descriptor::Role(role) => Some(&mut role.parameter_acls),
            _ => None,
        }
    }
}
