//! Collations and locales in descriptors.

use kv_types::version::Feature;
use sql_bind::normalize;
use sql_catalog::{Catalog, Descriptor, Locale, TypeDefinition};
use sql_error::SqlError;
use sql_types::Collation;
use sqlparser::ast;

use crate::cluster::ClusterView;
use crate::setting_value::setting_text;

/// The locale that the options of CREATE DATABASE ask for. `LC_COLLATE` and `LC_CTYPE` override `LOCALE`.
pub(crate) fn database_locale(options: &[(ast::Ident, ast::Expr)]) -> Locale {
    let given = |name: &str| {
        options.iter().find(|(option, _)| normalize(option) == name).map(|(_, value)| setting_text(value, ""))
    };
    Locale::new(given("lc_collate").or(given("locale")), given("lc_ctype").or(given("locale")))
}

/// Removes the collations from a descriptor while older nodes may still read it. The previous release accepted and ignored
/// them, so the statement must not fail. Returns a warning if a declared one was removed.
pub(crate) fn remove_gated(
    descriptor: &mut Descriptor,
    catalog: &Catalog,
    cluster: &dyn ClusterView,
) -> Option<SqlError> {
    let gated = cluster.require(Feature::STORED_COLLATIONS).err()?;
    // Another node's gate may have opened first, and its collations must be kept.
    if catalog.descriptor(descriptor.id()).is_some_and(|stored| {
        let mut plain = stored.clone();
        remove_collations(&mut plain);
        plain != stored
    }) {
        return None;
    }
    remove_collations(descriptor)
        .then(|| SqlError::new("01000", gated.message.clone()).detail("The default collation is used instead."))
}

/// Returns whether a declared collation or locale was removed.
fn remove_collations(descriptor: &mut Descriptor) -> bool {
    let mut is_lost = false;
    let mut remove = |collation: &mut Collation| is_lost |= !std::mem::take(collation).is_default();
    match descriptor {
        Descriptor::Table(table) => {
            for column in &mut table.columns {
                remove(&mut column.collation);
                column.applies_collations = false;
            }
        }
        Descriptor::Type(ty) => match &mut ty.definition {
            TypeDefinition::Composite(fields) => fields.iter_mut().for_each(|field| remove(&mut field.ty.collation)),
            TypeDefinition::Domain(domain) => remove(&mut domain.over.collation),
            TypeDefinition::Enum(_) | TypeDefinition::Range(_) | TypeDefinition::Multirange(_) => {}
        },
        Descriptor::Database(database) => is_lost = !std::mem::take(&mut database.locale).is_default(),
        _ => {}
    }
    is_lost
}
