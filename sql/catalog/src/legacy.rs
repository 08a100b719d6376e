//! Catalog code that only earlier releases and their data need.
//!
//! | Module | Needed by | Can be deleted |
//! |---|---|---|
//! | [`version_4`] | Nodes of release 0.2 | When the oldest supported cluster version is 5, with all readers of `TableDescriptor::lock` |
//! | [`version_5`] | Nodes of release 0.3 | When the oldest supported cluster version is 6 |
//! | [`deep_jsonb`] | Indexes of releases 0.1 and 0.2 | Never |

mod deep_jsonb;
pub(crate) mod version_4;
mod version_5;
