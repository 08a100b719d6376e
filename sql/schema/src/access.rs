//! Roles, privileges and row security policies.

pub(crate) mod grant;
pub(crate) mod membership;
pub mod password;
pub(crate) mod policy;
pub(crate) mod role;
pub(crate) mod role_limits;
