//! The table of all functions and operators there are.

use std::sync::LazyLock;

use sql_types::PgType;

use super::registry::{Arg, Registry};
use super::{
    arrays, bits, conversions, degrees, digest, enums, extract, format, geometry, hashes, imported_statistics,
    json_build, json_parts, json_path, json_records, jsonb, like, make, math, moments, networks, notations,
    ordered_set, ranges, regexp, regions, series, specials, strings, system, system_columns, template, text_search,
    trigrams, uuids,
};

pub(super) static TABLE: LazyLock<Registry> = LazyLock::new(|| {
    let mut registry = Registry::default();
    let cheap = [
        moments::register,
        extract::register,
        make::register,
        template::register,
        system::register,
        crate::partition_tree::register,
        crate::event_triggers::register,
        regions::register,
        imported_statistics::register,
        crate::sort_keys::register,
        system_columns::register,
        hashes::register,
        crate::information_schema::register,
        ranges::register,
        networks::register,
        uuids::register,
        crate::type_modifiers::register,
    ];
    cheap.iter().for_each(|register| register(&mut registry));
    registry.mark_all_cheap();
    let of_text = [
        strings::register,
        format::register,
        like::register,
        regexp::register,
        conversions::register,
        digest::register,
        bits::register,
        trigrams::register,
        text_search::register,
        notations::register,
        crate::spelled::register,
    ];
    let of_json = [
        jsonb::register,
        json_build::register,
        json_parts::register,
        json_path::register,
        json_records::register,
        crate::sql_json::register,
    ];
    let others = [
        crate::publications::register,
        degrees::register,
        math::register,
        crate::random::register,
        crate::sql_xml::register,
        specials::register,
        geometry::register,
        series::register,
        arrays::register,
        ordered_set::register,
        super::record_images::register,
        super::crosstab::register,
        super::snapshots::register,
        super::transitions::register,
        enums::register,
    ];
    of_text.iter().chain(&of_json).chain(&others).for_each(|register| register(&mut registry));
    registry.add_catalog_functions();
    super::extensions::register(&mut registry);
    registry
});

/// The name and argument types of every built-in function and operator, and whether its last argument repeats.
///
/// Polymorphic arguments are instantiated with the type `any`, or with the enum type `any_enum`.
pub fn signatures(any: PgType, any_enum: PgType) -> Vec<(&'static str, Vec<PgType>, bool)> {
    let element = any.element().unwrap_or(any);
    let instantiate = |arg: &Arg| match *arg {
        Arg::Is(ty) | Arg::Loose(Some(ty)) => ty,
        Arg::Any | Arg::Loose(None) => any,
        Arg::NotArray | Arg::Element => element,
        Arg::AnyArray => element.array().unwrap_or(any),
        Arg::Range => PgType::NumRange,
        Arg::Multirange => PgType::NumMultirange,
        Arg::Bound => PgType::Numeric,
        Arg::Enum => any_enum,
    };
    let overloads =
        TABLE.0.iter().flat_map(|(name, overloads)| overloads.iter().map(move |overload| (*name, overload)));
    overloads
        .map(|(name, overload)| (name, overload.args.iter().map(instantiate).collect(), overload.is_variadic))
        .collect()
}
