//! The list of extensions, and lookups in it.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use sql_types::PgType;

use crate::{
    Extension, citext, cube, earthdistance, fuzzystrmatch, hstore, isn, ltree, pg_cron, pg_trgm, pgcrypto, unaccent,
    uuid_ossp, vector,
};

/// The extensions that CREATE EXTENSION accepts. Those without a module enable parts of the engine, such as operator classes.
static EXTENSIONS: [Extension; 19] = [
    Extension::new("bloom", "1.0", "bloom access method - signature file based index"),
    Extension::new("btree_gin", "1.3", "support for indexing common datatypes in GIN"),
    Extension {
        needs_version_5: false,
        ..Extension::new("btree_gist", "1.7", "support for indexing common datatypes in GiST")
    },
    citext::EXTENSION,
    cube::EXTENSION,
    earthdistance::EXTENSION,
    fuzzystrmatch::EXTENSION,
    hstore::EXTENSION,
    isn::EXTENSION,
    Extension { script: Some(include_str!("lo.sql")), ..Extension::new("lo", "1.1", "Large Object maintenance") },
    ltree::EXTENSION,
    pg_cron::EXTENSION,
    Extension {
        other_functions: "pg_stat_statements pg_stat_statements_info pg_stat_statements_reset",
        ..Extension::new(
            Extension::PG_STAT_STATEMENTS,
            "1.10",
            "track planning and execution statistics of all SQL statements executed",
        )
    },
    pg_trgm::EXTENSION,
    pgcrypto::EXTENSION,
    Extension {
        other_functions: "crosstab crosstab2 crosstab3 crosstab4 connectby normal_rand",
        ..Extension::new("tablefunc", "1.0", "functions that manipulate whole tables, including crosstab")
    },
    unaccent::EXTENSION,
    uuid_ossp::EXTENSION,
    vector::EXTENSION,
];

static BY_FUNCTION: LazyLock<BTreeMap<&str, &Extension>> = LazyLock::new(|| {
    let mut all = BTreeMap::new();
    for extension in &EXTENSIONS {
        all.extend(extension.function_names().map(|name| (name, extension)));
    }
    all
});

impl Extension {
    /// The extension that every database has, in `pg_catalog`, and its OID.
    pub const PLPGSQL: (Extension, u32) = (Extension::new("plpgsql", "1.0", "PL/pgSQL procedural language"), 13_536);

    /// The name of the extension that provides trigrams.
    pub const PG_TRGM: &str = "pg_trgm";

    /// The name of the extension that schedules commands.
    pub const PG_CRON: &str = "pg_cron";

    /// The name of pgvector.
    pub const VECTOR: &str = "vector";

    /// The name of the extension that shows statement statistics.
    pub const PG_STAT_STATEMENTS: &str = "pg_stat_statements";

    /// The extensions that CREATE EXTENSION accepts.
    pub fn all() -> &'static [Extension] {
        &EXTENSIONS
    }

    /// The extension with this name.
    pub fn named(name: &str) -> Option<&'static Extension> {
        EXTENSIONS.iter().find(|extension| extension.name == name)
    }

    /// The extension that has a function of this name.
    pub fn of_function(name: &str) -> Option<&'static Extension> {
        BY_FUNCTION.get(name).copied()
    }

    /// The extension that provides a type or an array type.
    pub fn of_type(ty: PgType) -> Option<&'static Extension> {
        EXTENSIONS.iter().find(|extension| extension.pg_types().any(|own| own == ty))
    }

    /// The types for which one extension overloads the built-in aggregate of this name.
    pub fn aggregated_types(aggregate: &str) -> &'static [PgType] {
        match aggregate {
            "min" | "max" => &[PgType::Citext],
            "avg" | "sum" => &[PgType::PgVector, PgType::HalfVector],
            _ => &[],
        }
    }

    /// Whether roles other than superusers may create it.
    pub fn is_trusted(&self) -> bool {
        !matches!(self.name, Extension::PG_STAT_STATEMENTS | Extension::PG_CRON | "bloom" | "earthdistance")
    }

    /// Whether a function name is also known without its extension.
    pub fn is_always_there(function: &str) -> bool {
        // Earlier releases had `uuid_generate_v4` built in.
        matches!(function, "gen_random_uuid" | "uuid_generate_v4")
            || citext::OVERLOADS.iter().any(|overload| overload.name == function)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_object_belongs_to_one_extension() {
        let mut oids = BTreeSet::new();
        for extension in &EXTENSIONS {
            for member in extension.members() {
                assert!((15_000..16_000).contains(&member.oid) && oids.insert(member.oid), "{}", member.name);
            }
            for function in extension.functions() {
                assert_eq!(Extension::of_function(function.name).unwrap().name, extension.name);
            }
        }

        for ty in PgType::ALL {
            assert_eq!(ty.is_from_extension(), Extension::of_type(*ty).is_some(), "{ty}");
        }
    }
}
