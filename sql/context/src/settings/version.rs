//! The setting `postgresql_version`.

/// The major version of PostgreSQL that a session reports, and whose catalogs it sees. It does not restrict SQL syntax.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PostgresVersion {
    /// PostgreSQL 15.
    #[default]
    V15,
    /// PostgreSQL 18.
    V18,
}

impl PostgresVersion {
    /// The name of the setting.
    pub const SETTING: &str = "postgresql_version";

    /// The read-only settings that follow it, with their values.
    pub(super) fn derived_settings(self) -> [(&'static str, &'static str); 2] {
        let (text, number) = match self {
            PostgresVersion::V15 => ("15.0", "150000"),
            PostgresVersion::V18 => ("18.0", "180000"),
        };
        [("server_version", text), ("server_version_num", number)]
    }

    /// The result of `version()`.
    pub fn banner(self) -> String {
        let [(_, text), _] = self.derived_settings();
        format!("PostgreSQL {text} (Meridian {})", env!("CARGO_PKG_VERSION"))
    }
}
