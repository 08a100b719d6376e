//! The names of the parameters of built-in functions, for calls such as `make_interval(days => 3)`.

/// The name of a parameter, and its default if a later parameter may be given without it.
pub type Parameter = (&'static str, Option<&'static str>);

/// Functions, and their parameters in order. A function whose overloads differ in that order has several entries.
const LISTS: [(&str, &str); 25] = [
    ("array_sort", "array descending nulls_first"),
    ("json_strip_nulls jsonb_strip_nulls", "target strip_in_arrays"),
    ("jsonb_insert", "jsonb_in path replacement insert_after"),
    (
        "jsonb_path_exists jsonb_path_match jsonb_path_query jsonb_path_query_array jsonb_path_query_first \
         jsonb_path_exists_tz jsonb_path_match_tz jsonb_path_query_tz jsonb_path_query_array_tz \
         jsonb_path_query_first_tz",
        "target path vars={} silent",
    ),
    ("jsonb_set jsonb_set_lax", "jsonb_in path replacement create_if_missing=true null_value_treatment"),
    ("make_date", "year month day"),
    ("make_interval", "years=0 months=0 weeks=0 days=0 hours=0 mins=0 secs=0"),
    ("make_time", "hour min sec"),
    ("make_timestamp make_timestamptz", "year month mday hour min sec timezone"),
    ("parse_ident", "str strict"),
    ("pg_create_logical_replication_slot", "slot_name plugin temporary=false twophase=false failover"),
    ("pg_input_error_info", "value type_name"),
    ("pg_logical_emit_message", "transactional prefix message flush"),
    (
        "pg_logical_slot_get_changes pg_logical_slot_get_binary_changes pg_logical_slot_peek_changes \
         pg_logical_slot_peek_binary_changes",
        "slot_name upto_lsn upto_nchanges options",
    ),
    ("pg_replication_slot_advance", "slot_name upto_lsn"),
    ("random", "min max"),
    ("random_normal", "mean=0 stddev"),
    ("regexp_count", "string pattern start flags"),
    ("regexp_instr", "string pattern start N endoption flags subexpr"),
    ("regexp_like regexp_match regexp_matches", "string pattern flags"),
    ("regexp_replace", "string pattern replacement flags"),
    ("regexp_replace", "string pattern replacement start N flags"),
    ("regexp_split_to_array regexp_split_to_table", "string pattern flags"),
    ("regexp_substr", "string pattern start N flags subexpr"),
    ("uuidv7", "shift"),
];

/// The parameter lists of a function; none if it takes no arguments by name.
pub fn parameter_lists(function: &str) -> impl Iterator<Item = Vec<Parameter>> {
    let parameter = |word: &'static str| word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)));
    let lists = LISTS.into_iter().filter(move |(names, _)| names.split(' ').any(|name| name == function));
    lists.map(move |(_, list)| list.split(' ').map(parameter).collect())
}
