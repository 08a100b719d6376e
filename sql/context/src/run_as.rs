//! The role, settings and restrictions under which stored code runs.
//!
//! A session changes its current user for stored code only by entering a [`RunAs`].
//!
//! | Code | Role | Settings | [`Restriction`] |
//! |---|---|---|---|
//! | A routine | Its owner, if SECURITY DEFINER | Its SET clauses, after those of its index | `None` |
//! | The elements of CREATE SCHEMA | The schema's owner | The search path | `None` |
//! | An extension's script | The current user | The search path | `None` |
//! | A foreign key action | The owner of the referencing table | | `ReferentialAction` |
//! | Index builds, refreshes, restores, entries of stored rows | The table's owner | | `SecurityRestricted` |

use crate::user::{Restriction, User, Users};

/// How stored code runs.
#[derive(Clone, Debug)]
pub struct RunAs<'a> {
    /// `None` keeps the current user. Otherwise the code cannot SET ROLE.
    pub role: Option<User>,
    /// The names and values of overridden settings, such as `search_path`.
    pub settings: &'a [(String, String)],
    /// Adds to the restrictions of the enclosing code.
    pub restriction: Restriction,
}

impl<'a> RunAs<'a> {
    /// The current user with other settings.
    pub fn with_settings(settings: &'a [(String, String)]) -> Self {
        RunAs { role: None, settings, restriction: Restriction::None }
    }

    /// A security-restricted operation.
    pub fn restricted(role: User) -> Self {
        RunAs { role: Some(role), settings: &[], restriction: Restriction::SecurityRestricted }
    }

    /// For the routines that an expression calls while it is evaluated as `users`. `None` if they follow the session.
    pub fn required_by(users: &Users) -> Option<Self> {
        let restriction = users.innermost_restriction;
        (restriction != Restriction::None).then(|| RunAs { role: users.definer.clone(), settings: &[], restriction })
    }

    /// Whether entering it would change nothing.
    pub fn is_in_effect(&self, users: &Users) -> bool {
        self.settings.is_empty() && self.role == users.definer && self.restriction == users.innermost_restriction
    }

    /// The users within it.
    pub fn users_within(&self, outer: &Users) -> Users {
        let mut users = outer.clone();
        if self.role.is_some() {
            users.definer.clone_from(&self.role);
        }

        match self.restriction {
            Restriction::None => return users,
            Restriction::ReferentialAction => users.is_in_referential_action = true,
            Restriction::SecurityRestricted => users.is_restricted = true,
        }
        users.innermost_restriction = self.restriction;
        users
    }
}
