//! The kinds of schema objects that have a name, an owner and a definition, but no privileges and no data.

/// One such kind. Each has its own namespace within a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObjectClass {
    /// A collation.
    Collation,
    /// A text search configuration.
    Configuration,
    /// A text search dictionary.
    Dictionary,
}

impl ObjectClass {
    /// Every kind.
    pub const ALL: [ObjectClass; 3] = [Self::Collation, Self::Configuration, Self::Dictionary];

    /// Its name in SQL and in messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Collation => "collation",
            Self::Configuration => "text search configuration",
            Self::Dictionary => "text search dictionary",
        }
    }

    /// The system table that lists such objects.
    pub fn system_table(self) -> &'static str {
        match self {
            Self::Collation => "pg_collation",
            Self::Configuration => "pg_ts_config",
            Self::Dictionary => "pg_ts_dict",
        }
    }
}
