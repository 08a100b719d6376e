//! The extensions that `CREATE EXTENSION` installs, one module each.
