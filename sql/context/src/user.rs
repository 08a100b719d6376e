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
    /// Which of those two began last.
    pub innermost_restriction: Restriction,
    /// The session applies a subscription's changes, whose statements stand for single rows.
    pub is_applying: bool,
}

/// Rules for code that one role wrote and that runs in the session of another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Restriction {
    /// No further rules.
    #[default]
    None,
    /// See [`Users::is_in_referential_action`].
    ReferentialAction,
    /// The code cannot create temporary objects, held cursors or prepared statements, listen, or defer triggers.
    /// Its changes of settings are undone.
    SecurityRestricted,
}
