//! Databases, and their copies from templates.

pub(crate) mod database;
pub(crate) mod template;
