//! The effects of a restore on existing tables.

use std::collections::BTreeSet;

use sql_catalog::{ForeignKeyDescriptor, PolicyDescriptor};

/// All OIDs are this cluster's.
#[derive(Default)]
pub(crate) struct Links {
    /// The existing tables that restored foreign keys refer to.
    pub referenced: BTreeSet<u32>,
    /// The table and the OID of each restored foreign key that is NOT VALID only until its rows are checked.
    pub unvalidated: Vec<(u32, u32)>,
    pub keys: Vec<Addition<ForeignKeyDescriptor>>,
    pub policies: Vec<Addition<PolicyDescriptor>>,
    /// The notices about the objects that are left out.
    pub left_out: Vec<String>,
}

/// A part that an existing table gets back. Its OID is allocated at publication.
pub(crate) struct Addition<T> {
    pub table_id: u32,
    pub part: T,
    pub comment: Option<String>,
}
