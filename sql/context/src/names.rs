//! What may be a name: how long it is, and which words are taken by the grammar.
//!
//! The parser reads names by these rules, and whatever prints SQL quotes them by the same.
//!
//! Sources: PostgreSQL 15 manual, "Identifiers and Key Words" and appendix C; `pg_get_keywords()`.

use std::collections::HashMap;
use std::sync::LazyLock;

/// The most bytes of a name.
pub const NAME_BYTES_MAX: usize = 63;

/// What a word may name without quotes. Any word may stand behind a dot, and behind the AS of a select list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Category {
    /// Anything: it is no keyword, or one that is not reserved.
    Unreserved,
    /// Anything but a function or a type.
    ColumnName,
    /// Only a function or a type.
    TypeOrFunctionName,
    /// Nothing.
    Reserved,
}

const RESERVED: &str = "\
    all analyse analyze and any array as asc asymmetric both case cast check collate column constraint create \
    current_catalog current_date current_role current_time current_timestamp current_user default deferrable desc \
    distinct do else end except false fetch for foreign from grant group having in initially intersect into \
    lateral leading limit localtime localtimestamp not null offset on only or order placing primary references \
    returning select session_user some symmetric table then to trailing true union unique user using variadic when \
    where window with";
const TYPE_OR_FUNCTION_NAMES: &str = "\
    authorization binary collation concurrently cross current_schema freeze full ilike inner is isnull join left \
    like natural notnull outer overlaps right similar tablesample verbose";
const COLUMN_NAMES: &str = "\
    between bigint bit boolean char character coalesce dec decimal exists extract float greatest grouping inout \
    int integer interval least national nchar none normalize nullif numeric out overlay position precision real \
    row setof smallint substring time timestamp treat trim values varchar xmlattributes xmlconcat xmlelement \
    xmlexists xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable";
const LABELS_BEHIND_AS: &str = "\
    array as char character create day except fetch filter for from grant group having hour intersect into isnull \
    limit minute month notnull offset on order over overlaps precision returning second to union varying where \
    window with within without year";

/// The category of a word in lower case.
pub fn category(word: &str) -> Category {
    static CATEGORIES: LazyLock<HashMap<&str, Category, foldhash::fast::FixedState>> = LazyLock::new(|| {
        let lists = [
            (RESERVED, Category::Reserved),
            (TYPE_OR_FUNCTION_NAMES, Category::TypeOrFunctionName),
            (COLUMN_NAMES, Category::ColumnName),
        ];
        lists.into_iter().flat_map(|(words, category)| words.split(' ').map(move |word| (word, category))).collect()
    });
    CATEGORIES.get(word).copied().unwrap_or(Category::Unreserved)
}

/// Whether a word in lower case may name a column of a select list without AS before it.
pub fn is_bare_label(word: &str) -> bool {
    static WORDS: LazyLock<Vec<&str>> = LazyLock::new(|| LABELS_BEHIND_AS.split(' ').collect());
    WORDS.binary_search(&word).is_err()
}

/// A name as it must be written to be read as itself.
pub fn quote_identifier(name: &str) -> String {
    let is_plain = name.starts_with(|first: char| first == '_' || first.is_ascii_lowercase())
        && name.bytes().all(|byte| byte == b'_' || byte.is_ascii_lowercase() || byte.is_ascii_digit())
        && category(name) == Category::Unreserved;
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

/// Whether the value of a setting is a list of names, each quoted as an identifier.
pub fn is_name_list(setting: &str) -> bool {
    matches!(setting, "search_path" | "temp_tablespaces")
}

/// As much of a name as counts.
pub fn truncated(name: &str) -> &str {
    &name[..name.floor_char_boundary(NAME_BYTES_MAX)]
}

/// Whether a name in a statement means a name in the catalog. Earlier builds kept names whole, which statements can only say truncated.
pub fn is_named(kept: &str, asked: &str) -> bool {
    kept == asked || (kept.len() > NAME_BYTES_MAX && truncated(kept) == asked)
}

/// The name `table_columns_label` for what was not given one, such as `t_a_key`; `columns` may be empty. The longer of the first two
/// parts is shortened until the whole fits.
pub fn generated_name(table: &str, columns: &str, label: &str) -> String {
    let room = NAME_BYTES_MAX.saturating_sub(label.len() + 1 + usize::from(!columns.is_empty()));
    let of_columns = columns.len().min((room / 2).max(room.saturating_sub(table.len())));
    let table = &table[..table.floor_char_boundary(room - of_columns)];
    match &columns[..columns.floor_char_boundary(of_columns)] {
        "" => format!("{table}_{label}"),
        columns => format!("{table}_{columns}_{label}"),
    }
}

/// How the name of a schema begins that a session keeps its temporary objects in.
pub const TEMPORARY_SCHEMA_PREFIX: &str = "pg_temp_";

/// Whether a schema's name is such a one.
pub fn is_temporary_schema(name: &str) -> bool {
    name.starts_with(TEMPORARY_SCHEMA_PREFIX)
}

/// A schema's own name, where `pg_temp` stands for the temporary schema on a search path.
pub fn unaliased_schema<'n>(name: &'n str, search_path: &'n [String]) -> &'n str {
    search_path.iter().find(|own| name == "pg_temp" && is_temporary_schema(own)).map_or(name, String::as_str)
}
