//! The trigger functions of `pg_catalog`.

/// A built-in trigger function. Its discriminant is its OID in PostgreSQL, which trigger descriptors store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuiltInTrigger {
    /// Skips an update that changes nothing.
    SuppressRedundantUpdates = 1291,
    /// Fills a `tsvector` column from text columns, with a named configuration.
    TsvectorUpdate = 3752,
    /// The same, with the configuration in a column.
    TsvectorUpdateColumn = 3753,
}

impl BuiltInTrigger {
    const ALL: [Self; 3] = [Self::SuppressRedundantUpdates, Self::TsvectorUpdate, Self::TsvectorUpdateColumn];

    /// The function with this OID.
    pub fn of_oid(oid: u32) -> Option<Self> {
        Self::ALL.into_iter().find(|function| *function as u32 == oid)
    }

    /// The function with this possibly qualified name.
    pub fn named(parts: &[String]) -> Option<Self> {
        let (name, qualifiers) = parts.split_last()?;
        let is_in_catalog = qualifiers.last().is_none_or(|schema| schema == "pg_catalog");
        Self::ALL.into_iter().find(|function| is_in_catalog && function.name() == name)
    }

    /// Its name in SQL.
    pub fn name(self) -> &'static str {
        match self {
            Self::SuppressRedundantUpdates => "suppress_redundant_updates_trigger",
            Self::TsvectorUpdate => "tsvector_update_trigger",
            Self::TsvectorUpdateColumn => "tsvector_update_trigger_column",
        }
    }
}
