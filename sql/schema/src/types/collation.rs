//! Collations and locales in descriptors.

use kv_types::version::Feature;
use sql_bind::{find_collation, normalize};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{
    Catalog, ColumnDescriptor, Descriptor, IndexDescriptor, Locale, PG_CATALOG_OID, TableDescriptor, TextRules,
};
use sql_context::ObjectClass;
use sql_error::{SqlError, code};
use sql_types::{Collation, KeyCollation};
use sqlparser::ast;

use crate::cluster::ClusterView;
use crate::setting_value::setting_text;

/// Older nodes would drop the rules from descriptors, and compute other keys.
pub(crate) const TEXT_RULES: Feature = Feature::v6("case folding by locale, and collations within partition keys");

/// The rules for a new table of the current database.
pub(crate) fn new_text_rules(context: &Context, cluster: &dyn ClusterView) -> Result<TextRules, SqlError> {
    // The node that created the database may have opened its gate before this one.
    let folding = context.session.types.folding;
    if folding.is_default() && cluster.require(TEXT_RULES).is_err() {
        return Ok(TextRules::default());
    }
    let collator = context.catalog.collator(context.session.database_id, Collation::Default)?;
    Ok(TextRules { folding, orders_like_queries: true, hashes_like_postgresql: true, collator })
}

/// The locale that the options of CREATE DATABASE ask for. `LC_COLLATE` and `LC_CTYPE` override `LOCALE`.
pub(crate) fn database_locale(catalog: &Catalog, options: &[(ast::Ident, ast::Expr)]) -> Result<Locale, SqlError> {
    let given = |name: &str| {
        options.iter().find(|(option, _)| normalize(option) == name).map(|(_, value)| setting_text(value, ""))
    };
    let mut locale = Locale::new(given("lc_collate").or(given("locale")), given("lc_ctype").or(given("locale")));
    if let Some(name) = [&locale.collate, &locale.ctype].into_iter().find(|name| !is_known_locale(catalog, name)) {
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("invalid locale name: \"{name}\"")));
    }

    if given("locale_provider").is_some_and(|provider| provider.eq_ignore_ascii_case("builtin")) {
        locale = built_in_locale(given("builtin_locale").or(given("locale")))?;
    } else if given("builtin_locale").is_some() {
        return Err(SqlError::new("42P17", "BUILTIN_LOCALE cannot be specified unless locale provider is builtin"));
    }

    locale.icu = given("icu_locale");
    match (given("locale_provider").is_some_and(|provider| provider.eq_ignore_ascii_case("icu")), &locale.icu) {
        (true, None) => Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "ICU locale must be specified")),
        (false, Some(_)) => Err(SqlError::new("42P17", "ICU locale cannot be specified unless locale provider is ICU")),
        _ => locale.collator(true).map(|_| locale),
    }
}

/// A locale of PostgreSQL's provider `builtin`, as the C library's locale that behaves the same.
pub(crate) fn built_in_locale(name: Option<String>) -> Result<Locale, SqlError> {
    match name.as_deref() {
        Some("C" | "C.UTF-8" | "C.UTF8") => Ok(Locale::new(name.clone(), name)),
        Some("PG_UNICODE_FAST") => Err(SqlError::unsupported("the locale PG_UNICODE_FAST")),
        Some(other) => {
            Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("invalid locale name \"{other}\" for builtin provider")))
        }
        None => Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "LOCALE or BUILTIN_LOCALE must be specified")),
    }
}

/// Whether a name such as `en_US.UTF-8` stands for a supported locale of the C library.
pub(crate) fn is_known_locale(catalog: &Catalog, name: &str) -> bool {
    let (locale, encoding) = name.split_once('.').unwrap_or((name, "utf8"));
    let (language, territory) = locale.split_once('_').unwrap_or_default();
    Locale::is_bytewise(name)
        || (encoding.replace('-', "").eq_ignore_ascii_case("utf8")
            && territory.len() == 2
            && territory.bytes().all(|byte| byte.is_ascii_uppercase())
            && catalog.object_in(PG_CATALOG_OID, ObjectClass::Collation, &format!("{language}-x-icu")).is_some())
}

/// The collation that a key over a stored column names, as in `(title COLLATE "C")`.
pub(crate) fn declared_in_key(
    context: &Context,
    key: &ast::Expr,
    column: &ColumnDescriptor,
) -> Result<Option<Collation>, SqlError> {
    match key {
        _ if column.is_virtual() => Ok(None),
        ast::Expr::Nested(inner) | ast::Expr::Cast { expr: inner, .. } => declared_in_key(context, inner, column),
        ast::Expr::Collate { collation, .. } => {
            find_collation(&context.catalog, &context.session, collation, column.ty).map(Some)
        }
        _ => Ok(None),
    }
}

/// The order of an index's keys for a column. REQUIRES: the index has its method, and the column's operator class.
pub(crate) fn of_index_column(
    context: &Context,
    index: &IndexDescriptor,
    column: &ColumnDescriptor,
    declared: Option<Collation>,
) -> Result<KeyCollation, SqlError> {
    let (catalog, database_id) = (&context.catalog, context.session.database_id);
    let parts = catalog.with_dependencies(column.ty.user_oid()).into_iter().filter_map(|id| catalog.type_by_id(id));
    for field in parts.flat_map(|part| part.attributes()).filter(|_| index.unique || index.exclusion.is_some()) {
        if catalog.key_collation(database_id, &field.ty, None)?.equality().is_some() {
            return Err(SqlError::unsupported("a unique key on a composite type with a nondeterministic collation"));
        }
    }

    let key = catalog.key_collation(database_id, &column.full_type(), declared)?;
    let has_trigrams = index.operator_class(column.id).is_some_and(|class| class.ends_with("_trgm_ops"));
    let has_parts = has_trigrams || (index.kind().has_terms() && column.ty.is_array());
    match index.operator_class(column.id).filter(|class| class.ends_with("_pattern_ops")) {
        Some(class) if key.equality().is_some() => {
            let message = format!("nondeterministic collations are not supported for operator class \"{class}\"");
            Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message))
        }
        class if class.is_some() || has_parts => Ok(KeyCollation::new(key.declared, None)),
        _ => Ok(key),
    }
}

/// Gives index keys the collations of their retyped columns. Returns whether that changes any stored key.
pub(crate) fn follow_columns(
    context: &Context,
    old: &TableDescriptor,
    new: &mut TableDescriptor,
) -> Result<bool, SqlError> {
    let mut changes_keys = false;
    for index in std::iter::once(&mut new.primary).chain(&mut new.indexes) {
        for (at, part) in index.columns.clone().into_iter().enumerate() {
            let column = new.columns.iter().find(|column| column.id == part.column_id);
            if let Some(column) = column.filter(|column| old.column_by_id(column.id) != Some(*column)) {
                let key = of_index_column(context, index, column, part.collation.declared)?;
                changes_keys |= key.collator != part.collation.collator || part.collation.is_outdated();
                // The versions change only when the keys are written again.
                let kept = if key.collator == part.collation.collator { part.collation } else { key };
                index.columns[at].collation = KeyCollation { declared: key.declared, ..kept };
            }
        }
    }
    Ok(changes_keys)
}

/// Refuses a column without a collation.
pub(crate) fn check_storable(descriptor: &Descriptor) -> Result<(), SqlError> {
    if let Descriptor::Table(table) = descriptor
        && let Some(column) = table.columns.iter().find(|column| column.collation == Collation::Indeterminate)
    {
        let message =
            format!("no collation was derived for column \"{}\" with collatable type {}", column.label(), column.ty);
        return Err(SqlError::new("42P22", message).hint("Use the COLLATE clause to set the collation explicitly."));
    }
    Ok(())
}
