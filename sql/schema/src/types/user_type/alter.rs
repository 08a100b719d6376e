//! ALTER TYPE and ALTER DOMAIN.

use sql_bind::normalize;
use sql_error::{SqlError, code};
use sql_parser::{Statement, TypeChange};
use sqlparser::ast::ObjectName;

use super::composite::{alter_attributes, rename_attribute};
use super::domain::alter_domain;
use super::enums::{add_label, rename_label};
use super::target::type_to_alter;
use crate::change::type_change::Alteration;
use crate::context::Ddl;

/// Applies a change that affects the type's values, and so the tables that use it.
pub(super) async fn alter_type(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    name: &ObjectName,
    is_domain: bool,
    change: &TypeChange,
) -> Result<(), SqlError> {
    let named = type_to_alter(ddl, name, is_domain, None).await?;
    let mut alteration = Alteration::begin(ddl, named).await?;
    let ty = &mut alteration.ty;

    match change {
        TypeChange::AddValue { if_not_exists, label, is_before, neighbor } => {
            let id = ddl.node.manager.allocate_id().await?;
            match add_label(ty, id, label, *is_before, neighbor.as_deref()) {
                Err(error) if *if_not_exists && error.code == code::DUPLICATE_OBJECT => {
                    ddl.notice(format!("{}, skipping", error.message));
                }
                added => added?,
            }
        }
        TypeChange::RenameValue { old, new } => rename_label(ty, old, new)?,
        TypeChange::RenameAttribute { old, new, .. } => rename_attribute(ty, &normalize(old), normalize(new))?,
        TypeChange::Attributes(changes) => return alter_attributes(ddl, alteration, changes).await,
        of_domain => alter_domain(ddl, statement, &mut alteration, of_domain).await?,
    }

    alteration.finish(ddl).await
}
