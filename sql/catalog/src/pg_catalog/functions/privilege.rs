//! Who may do what: everybody may do everything with what there is, all roles being superusers.

use sql_types::{Datum, Names, PgType};

use super::{Definition, oid_argument, strict};
use crate::pg_catalog::Context;

pub(super) const FUNCTIONS: &[Definition] = &[
    strict("has_any_column_privilege", PgType::Bool, (2, 3), granted),
    strict("has_column_privilege", PgType::Bool, (3, 4), granted),
    strict("has_database_privilege", PgType::Bool, (2, 3), granted),
    strict("has_foreign_data_wrapper_privilege", PgType::Bool, (2, 3), granted),
    strict("has_function_privilege", PgType::Bool, (2, 3), granted),
    strict("has_language_privilege", PgType::Bool, (2, 3), granted),
    strict("has_schema_privilege", PgType::Bool, (2, 3), granted),
    strict("has_sequence_privilege", PgType::Bool, (2, 3), granted),
    strict("has_server_privilege", PgType::Bool, (2, 3), granted),
    strict("has_table_privilege", PgType::Bool, (2, 3), granted),
    strict("has_tablespace_privilege", PgType::Bool, (2, 3), granted),
    strict("has_type_privilege", PgType::Bool, (2, 3), granted),
    strict("pg_has_role", PgType::Bool, (2, 3), granted),
    strict("row_security_active", PgType::Bool, (1, 1), |_, _| Datum::Bool(false)),
    strict("acldefault", PgType::TextArray, (2, 2), |context, arguments| {
        let owner = oid_argument(arguments, 1).map(|oid| context.role_name(oid).unwrap_or_else(|| oid.to_string()));
        let kind = arguments[0].as_str().unwrap_or_default();
        let found = DEFAULT_PRIVILEGES.iter().find(|(known, ..)| *known == kind).zip(owner);
        found.map_or(Datum::Null, |((_, of_all, of_owner), owner)| {
            let items = [("", of_all), (&owner, of_owner)].into_iter().filter(|(_, granted)| !granted.is_empty());
            Datum::array(
                PgType::Text,
                items.map(|(to, granted)| Datum::Text(format!("{to}={granted}/{owner}"))).collect(),
            )
        })
    }),
];

/// For each kind of object, by `acldefault`'s letter: what everybody may do unless more is granted, and what the owner may.
const DEFAULT_PRIVILEGES: [(&str, &str, &str); 13] = [
    ("c", "", ""),
    ("r", "", "arwdDxt"),
    ("s", "", "rwU"),
    ("d", "Tc", "CTc"),
    ("f", "X", "X"),
    ("l", "U", "U"),
    ("L", "", "rw"),
    ("n", "", "UC"),
    ("p", "", "sA"),
    ("t", "", "C"),
    ("F", "", "U"),
    ("S", "", "U"),
    ("T", "U", "U"),
];

fn granted(_: &Context, _: &[Datum]) -> Datum {
    Datum::Bool(true)
}
