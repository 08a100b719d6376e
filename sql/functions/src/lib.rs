//! PostgreSQL's functions, operators and aggregates, over datums: the one registry.
//!
//! ```text
//!   name, argument types ─ resolve ─▶ Resolved {casts, result type, volatility, body} ─ call ─▶ Datum
//!                                     AggregateFunction ─▶ Accumulator
//! ```
//!
//! A function is a row of a table: name, arguments, result, body. Operators that are not arithmetic or comparison are functions named by
//! their symbol (`->`, `@>`, `||`). The binder casts the arguments as [`resolve()`] says.
//!
//! Knows nothing of plans and of DataFusion.
//!
//! Source: PostgreSQL 15 manual, chapter 9 (functions and operators).

mod aggregate;
mod arrays;
mod bits;
mod builtin;
mod conversions;
mod crosstab;
mod degrees;
mod digest;
mod enums;
mod event_triggers;
mod extensions;
mod extract;
mod format;
mod geometry;
mod hashes;
mod imported_statistics;
mod information_schema;
mod json_build;
mod json_parts;
mod json_path;
mod json_records;
mod jsonb;
mod letters;
mod like;
mod make;
mod math;
mod moments;
mod networks;
mod notations;
mod ordered_set;
mod parameters;
mod partition_tree;
mod polymorphic;
mod publications;
mod random;
mod ranges;
mod record_images;
mod regexp;
mod regions;
mod registry;
mod resolve;
mod series;
mod snapshots;
mod sort_keys;
mod specials;
mod spelled;
mod sql_json;
mod sql_xml;
mod strings;
mod system;
mod system_columns;
mod template;
mod text_search;
mod transitions;
mod trigrams;
mod type_modifiers;
mod uuids;
mod xml_mapping;

pub use aggregate::{Accumulator, AggregateFunction, aggregate_names, is_aggregate};
pub use builtin::signatures;
pub use hashes::is_hash_function;
pub use information_schema::{Sizes, interval_fields};
pub use letters::Letters;
pub use like::like_prefix;
pub use parameters::{Parameter, parameter_lists};
pub use polymorphic::Polymorphism;
pub use publications::PUBLICATION_TABLES;
pub use record_images::RECORD_IMAGE;
pub use regexp::is_valid_regex;
pub use registry::{FunctionContext, Resolved, Rows};
pub use resolve::{
    choose_routine, exists, is_absent, no_function, not_unique, range_constructor, resolve, resolve_variadic,
};
pub use sort_keys::{COLLATED, SORT_KEY, UNCOLLATED, uncollated};
pub use sql_catalog::string_order::StringOrder;
pub use sql_extensions::Volatility;
pub use sql_json::{SQL_JSON, SQL_JSON_STABLE, SQL_JSON_TABLE};
pub use system_columns::{CTID_OF, SAMPLE_OF, SAMPLE_SHARE, XMIN_OF};
pub use text_search::{Configuration, concatenated_tsvector};
pub use trigrams::is_trigram_operator;
pub use xml_mapping::XmlMapping;

#[cfg(test)]
mod tests;
mod xpath;
