//! The built-in functions and types of each released cluster version.
//!
//! A built-in name normally hides a user's object. An upgrade must not change what a name means, so routines and types
//! record the cluster version at which they were named, and keep precedence over the built-ins that it lacked.
//!
//! While a session reports PostgreSQL 15, even a routine that is created later takes precedence over the built-in functions
//! that version 5 lacked: programs for that PostgreSQL define their own `uuidv7` or `any_value`.
//!
//! The lists never change. A new built-in name needs no entry, because it is new by being absent.

use kv_types::version::ClusterVersion;
use sql_context::SessionBase;
use sql_types::PgType;

use crate::{Catalog, RoutineDescriptor};

/// The built-in names of one release, one per line.
pub struct ReleasedNames {
    version: ClusterVersion,
    /// Includes the implemented functions of extensions; from version 5 on, also aggregates and window functions.
    functions: &'static str,
    /// Overloads that the next release added to those functions, by their number of arguments.
    later_overloads: &'static [(&'static str, usize)],
    types: &'static str,
}

/// Release `c0ba208c`.
pub const VERSION_4: ReleasedNames = ReleasedNames {
    version: ClusterVersion(4),
    functions: include_str!("released_names/version_4_functions.txt"),
    later_overloads: &[("row_to_json", 2)],
    types: include_str!("released_names/version_4_types.txt"),
};

/// Release `3652390e`.
pub const VERSION_5: ReleasedNames = ReleasedNames {
    version: ClusterVersion(5),
    functions: include_str!("released_names/version_5_functions.txt"),
    later_overloads: &[
        ("generate_series", 4),
        ("json_strip_nulls", 2),
        ("jsonb_strip_nulls", 2),
        ("random", 2),
        ("timezone", 1),
        ("width_bucket", 2),
    ],
    types: include_str!("released_names/version_5_types.txt"),
};

const RELEASES: &[ReleasedNames] = &[VERSION_4, VERSION_5];

impl ReleasedNames {
    /// Whether the release resolved a call with this many arguments among its built-in functions.
    pub fn has_function(&self, name: &str, arguments: usize) -> bool {
        let mut since = RELEASES.iter().filter(|release| release.version >= self.version);
        self.functions.lines().any(|known| known == name)
            && since.all(|release| !release.later_overloads.contains(&(name, arguments)))
    }

    /// Whether an extension that may have been installed has gained this function since the release.
    pub fn lacks_extension_function(&self, name: &str, arguments: usize) -> bool {
        crate::Extension::of_function(name).is_some_and(|extension| !extension.came_with(name))
            && !self.has_function(name, arguments)
    }

    /// Like [`Self::has_function`], for arguments of these types. Overloads that differ only in a type came after version 5.
    pub fn has_call(&self, name: &str, given: &[PgType]) -> bool {
        let is_later = match (name, given) {
            ("min" | "max", [ty]) => *ty == PgType::Bytea || ty.is_row(),
            ("age", [ty]) => *ty == PgType::Xid,
            ("like_escape" | "overlay" | "reverse", [ty, ..]) => *ty == PgType::Bytea,
            ("bit_and" | "bit_or" | "bit_xor", [ty]) => ty.category() == 'V',
            ("overlaps", [PgType::Time, ..]) => given.contains(&PgType::Interval),
            _ => false,
        };
        !is_later && self.has_function(name, given.len())
    }

    /// The release of a descriptor's `named_at_version`; `None` for the current one.
    fn at(version: Option<u32>) -> Option<&'static ReleasedNames> {
        let version = version.map_or(ClusterVersion::UNSTATED, ClusterVersion);
        RELEASES.iter().find(|release| release.version == version)
    }
}

impl RoutineDescriptor {
    /// Whether it was named under a release that had no built-in function for a call with this many arguments.
    pub(crate) fn predates_built_in(&self, arguments: usize) -> bool {
        ReleasedNames::at(self.named_at_version).is_some_and(|release| !release.has_function(&self.name, arguments))
    }
}

impl Catalog {
    /// Whether the search path finds a user's type that is older than the built-in type of this name.
    pub fn hides_built_in_type(&self, session: &SessionBase, name: &str) -> bool {
        let named = |schema: &String| {
            let found = self.type_in(self.schema(session.database_id, schema)?.id, name);
            found.filter(|ty| self.name_rules(session).may_replace_built_in(ty.id))
        };
        // This is the usual case, and needs no privileges.
        if session.search_path.iter().find_map(named).is_none() {
            return false;
        }

        // Version 5 lists this name but never resolved it, and no column can have the built-in type.
        if name == sql_types::PgType::EventTrigger.typname() {
            return true;
        }

        let element = name.strip_prefix('_').unwrap_or(name);
        let release =
            self.lookup_path(session).iter().find_map(named).and_then(|ty| ReleasedNames::at(ty.named_at_version));
        release.is_some_and(|release| release.types.lines().all(|known| known != element))
    }
}
