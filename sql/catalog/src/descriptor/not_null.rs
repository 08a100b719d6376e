//! NOT NULL constraints as named objects, as PostgreSQL 18 has them.
//!
//! A column stores only what differs from the default. The default name and the OID are derived from the table and the
//! column, so tables of earlier releases have them too.

use std::collections::BTreeSet;

use sql_context::PostgresVersion;
use sql_context::names::{generated_name, is_named};

use super::{ColumnDescriptor, NotNullOptions, TableDescriptor};

/// A NOT NULL constraint of a table.
pub struct NotNullConstraint<'t> {
    /// OID.
    pub id: u32,
    /// Name, unique among the table's constraints.
    pub name: String,
    /// Its column.
    pub column: &'t ColumnDescriptor,
}

impl ColumnDescriptor {
    /// Whether it has a NOT NULL constraint, valid or not.
    pub fn has_not_null(&self) -> bool {
        !self.nullable || self.not_null.not_valid
    }

    /// Whether child tables get that constraint.
    pub fn has_inheritable_not_null(&self) -> bool {
        self.has_not_null() && !self.not_null.no_inherit
    }

    /// Gives it a NOT NULL constraint, or changes the validity of the one that it has.
    pub fn set_not_null(&mut self, is_valid: bool) {
        self.nullable = !is_valid;
        self.not_null.not_valid = !is_valid;
    }

    /// Removes its NOT NULL constraint.
    pub fn drop_not_null(&mut self) {
        self.nullable = true;
        self.not_null = NotNullOptions::default();
    }
}

impl TableDescriptor {
    /// Its NOT NULL constraints, in column order.
    pub fn not_nulls(&self) -> Vec<NotNullConstraint<'_>> {
        let columns = Vec::from_iter(self.columns.iter().filter(|column| !column.hidden && column.has_not_null()));
        let mut taken = BTreeSet::from_iter(self.constraints().map(|(_, name, _)| name.to_owned()));
        let stored = Vec::from_iter(
            columns.iter().map(|column| column.not_null.name.clone().filter(|name| taken.insert(name.clone()))),
        );

        let mut constraints = Vec::new();
        for (column, name) in columns.into_iter().zip(stored) {
            let name = name.unwrap_or_else(|| default_name(&self.name, &column.name, |name| taken.insert(name.into())));
            constraints.push(NotNullConstraint { id: NotNullConstraint::oid(self.id, column.id), name, column });
        }
        constraints
    }

    /// Those of them that `pg_constraint` lists in a version. PostgreSQL 15 has none, but shows those with qualifiers as
    /// checks, so that its pg_dump prints their definitions.
    pub fn listed_not_nulls(&self, version: PostgresVersion) -> Vec<NotNullConstraint<'_>> {
        let is_listed = |column: &ColumnDescriptor| version >= PostgresVersion::V18 || column.not_null.has_qualifiers();
        let mut constraints = if self.columns.iter().any(is_listed) { self.not_nulls() } else { Vec::new() };
        constraints.retain(|constraint| is_listed(constraint.column));
        constraints
    }

    /// Its NOT NULL constraint of this name.
    pub fn not_null_named(&self, name: &str) -> Option<NotNullConstraint<'_>> {
        self.not_nulls().into_iter().find(|constraint| is_named(&constraint.name, name))
    }

    /// The name of the NOT NULL constraint on the column with this ID.
    pub fn not_null_name(&self, column_id: u32) -> Option<String> {
        self.not_nulls().into_iter().find(|constraint| constraint.column.id == column_id).map(|found| found.name)
    }

    /// Stores the names that the NOT NULL constraints have in `old`, where a rename or a drop would change their defaults.
    pub fn keep_not_null_names(&mut self, old: &TableDescriptor) {
        let current = Vec::from_iter(self.not_nulls().into_iter().map(|own| (own.id, own.name)));
        for former in old.not_nulls() {
            if current.iter().any(|(id, name)| *id == former.id && *name != former.name)
                && self.constraints().all(|(_, name, _)| name != former.name)
                && let Some(column) = self.columns.iter_mut().find(|column| column.id == former.column.id)
                && column.not_null.name.is_none()
            {
                former.copy_name_to(&mut column.not_null);
            }
        }
    }
}

impl NotNullConstraint<'_> {
    /// Above all allocated OIDs.
    pub const FIRST_OID: u32 = 1 << 30;

    /// Whether a statement has chosen its name.
    pub fn has_given_name(&self) -> bool {
        self.column.not_null.has_given_name() && self.column.not_null.name.as_ref() == Some(&self.name)
    }

    /// Stores its name in the options of a copy.
    pub fn copy_name_to(&self, copy: &mut NotNullOptions) {
        copy.name = Some(self.name.clone());
        copy.is_name_generated = !self.has_given_name();
    }

    /// The OID of the constraint on a table's column, or on a domain, whose column is 0.
    ///
    /// Two owners share OIDs only if theirs differ by a multiple of 2^24, or of 2^20 for column numbers from 64 on.
    pub fn oid(owner: u32, column_id: u32) -> u32 {
        match column_id {
            0..64 => Self::FIRST_OID | ((owner % (1 << 24)) << 6) | column_id,
            _ => (1 << 31) | ((owner % (1 << 20)) << 11) | (column_id % (1 << 11)),
        }
    }
}

/// PostgreSQL's name `owner_column_not_null`, with a number appended until `accepts` agrees.
pub(super) fn default_name(owner: &str, column: &str, mut accepts: impl FnMut(&str) -> bool) -> String {
    let labels = std::iter::once("not_null".to_owned()).chain((1..).map(|number| format!("not_null{number}")));
    labels
        .map(|label| generated_name(owner, column, &label))
        .find(|name| accepts(name))
        .expect("the numbers do not end")
}
