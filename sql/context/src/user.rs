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
    /// The owner of the SECURITY DEFINER function that runs.
    pub definer: Option<User>,
}
