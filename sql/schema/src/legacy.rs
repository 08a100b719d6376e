//! DDL code that only earlier releases and their catalogs need.
//!
//! | Module | Needed by | Can be deleted |
//! |---|---|---|
//! | [`version_4`] | Nodes of release 0.2 | When the oldest supported cluster version is 5 |
//! | [`version_5`] | Nodes and jobs of release 0.3 | When the oldest supported cluster version is 6; see the module |
//! | [`migration`] | Stores of releases 0.1 and 0.2, and backups with their text | Never |

pub(crate) mod migration;
pub(crate) mod version_4;
pub(crate) mod version_5;
