//! Who a session acts as.

/// A role that a session acts as.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    /// Its OID.
    pub id: u32,
    /// Its name when the session came to act as it.
    pub name: String,
    /// Whether it was a superuser then. Only `is_superuser` goes by this: what a role may do is looked up each time.
    pub was_superuser: bool,
}

/// Who a session acts as: each of these stands in for the one before it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Users {
    /// Who has logged in.
    pub authenticated: User,
    /// SET SESSION AUTHORIZATION: `session_user`.
    pub session: User,
    /// SET ROLE.
    pub role: Option<User>,
    /// The owner of the SECURITY DEFINER function that runs, or of the table that an operation is about.
    pub definer: Option<User>,
    /// A foreign key's action is running. Table owners bypass even forced row security.
    pub is_in_referential_action: bool,
    /// A security-restricted operation is running, whose code must leave no state behind in the session.
    pub is_restricted: bool,
}

impl Users {
    /// The users while a foreign key's action changes a table of this owner.
    #[must_use]
    pub fn for_referential_action(&self, owner: User) -> Users {
        Users { definer: Some(owner), is_in_referential_action: true, ..self.clone() }
    }

    /// The current user, if a foreign key's action is running.
    pub fn referential_owner(&self) -> Option<&User> {
        self.definer.as_ref().filter(|_| self.is_in_referential_action)
    }
}
