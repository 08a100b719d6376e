//! isn: international product numbers. Its eight types have the same functions.

use sql_types::PgType;
use sql_types::special::isn::{is_valid, make_valid};

use crate::function::{ORDERING, boolean, comparisons, function};
use crate::{Extension, ExtensionType};

macro_rules! extension {
    ($($ty:ident $name:literal),*) => {
        Extension {
            types: &[$(ExtensionType {
                ty: PgType::$ty,
                io_functions: [concat!($name, "_in"), concat!($name, "_out"), concat!($name, "_recv"), concat!($name, "_send")],
            }),*],
            function_groups: &[$(
                &comparisons(
                    ["isneq", "isnne", "isnlt", "isnle", "isngt", "isnge", concat!("bt", $name, "cmp")],
                    ORDERING,
                    &[PgType::$ty; 2],
                ),
                &[
                    function("is_valid", &[PgType::$ty], PgType::Bool, |_, a| boolean(is_valid(&a[0]))),
                    function("make_valid", &[PgType::$ty], PgType::$ty, |call, a| Ok(make_valid(&a[0], call.result))),
                ]
            ),*],
            other_functions: "isn_weak",
            first_oid: 15_830,
            ..Extension::new("isn", "1.2", "data types for international product numbering standards")
        }
    };
}

pub(crate) const EXTENSION: Extension = extension!(
    Ean13 "ean13", Isbn "isbn", Isbn13 "isbn13", Ismn "ismn", Ismn13 "ismn13", Issn "issn", Issn13 "issn13", Upc "upc"
);
