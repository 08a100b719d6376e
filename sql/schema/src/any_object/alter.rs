//! RENAME TO, OWNER TO and SET SCHEMA.

use sql_bind::{name_parts, normalize};
use sql_catalog::{CatalogObject, Descriptor, Header, Parent, Privileges};
use sql_context::ObjectClass;
use sql_error::{SqlError, code};
use sql_parser::{HeaderChange, ObjectTarget};

use crate::context::Ddl;
use crate::databases::database;
use crate::names::require_create;
use crate::objects::extension;
use crate::objects::ownership::{is_role, own_role, require_may_own, require_on_database};
use crate::objects::schema::{check_schema_rename, new_schema, stays_in_schema};
use crate::routines::{operator_group, routine};
use crate::types::user_type;

/// Whether a change has no effect, and so needs no ownership.
pub(super) fn is_harmless(ddl: &Ddl<'_>, object: Header<'_>, change: &HeaderChange) -> bool {
    match change {
        HeaderChange::Rename(_) => false,
        HeaderChange::SetOwner(owner) => object.owner.is_some_and(|old| is_role(ddl, owner, old)),
        HeaderChange::SetSchema(schema) => {
            object.kind.word != "extension" && object.schema_id().is_some_and(|old| stays_in_schema(ddl, schema, old))
        }
    }
}

/// The same for a collation or a text search object of the system or of an extension.
pub(super) fn is_harmless_to_built_in(ddl: &Ddl<'_>, target: &ObjectTarget, change: &HeaderChange) -> bool {
    let ObjectTarget::Named(kind, name) = target else { return false };
    let Some(class) = ObjectClass::ALL.into_iter().find(|class| class.name() == *kind) else { return false };
    let Ok(parts) = name_parts(name) else { return false };

    let (catalog, view) = (ddl.catalog(), ddl.view());
    catalog.find_object(&view, class, &parts).is_ok_and(|object| is_harmless(ddl, object.header(), change))
}

/// REQUIRES: the object is locked, and the current role owns it.
pub(super) async fn change_header(
    ddl: &mut Ddl<'_>,
    mut object: Descriptor,
    change: &HeaderChange,
) -> Result<(), SqlError> {
    if let Descriptor::Subscription(subscription) = &object {
        crate::subscriptions::require_to_change(ddl, subscription)?;
    }

    match change {
        HeaderChange::Rename(name) => rename(ddl, &mut object, normalize(name)).await?,
        HeaderChange::SetOwner(owner) => {
            let owner = own_role(ddl, owner)?;
            match &object {
                Descriptor::Database(_) => database::require_createdb(ddl, "change owner of")?,
                other => require_may_own(ddl, other.header(), owner)?,
            }
            object.set_owner(owner);
        }
        HeaderChange::SetSchema(schema) => {
            // Unlike in PostgreSQL, a routine may leave the temporary schema.
            let old = object.schema_id().filter(|_| !matches!(object, Descriptor::Routine(_)));
            let new = new_schema(ddl, schema, old.unwrap_or(0))?;
            if object.schema_id() == Some(new) {
                return Ok(());
            }
            *object.header_mut().parent.ok_or_else(|| SqlError::internal("an object has no schema"))? = new;
            check_name_is_free(ddl, &object)?;
        }
    }
    ddl.put_descriptor(object).await
}

/// Routine bodies keep the old name, as in PostgreSQL. All other definitions refer to objects by ID.
async fn rename(ddl: &mut Ddl<'_>, object: &mut Descriptor, name: String) -> Result<(), SqlError> {
    match (&*object, object.header().parent) {
        (Descriptor::Database(old), _) => database::prepare_rename(ddl, old, &name).await?,
        (Descriptor::Type(_) | Descriptor::Publication(_), _) | (_, Parent::Cluster) => {}
        (_, Parent::Database(_)) => require_on_database(ddl, Privileges::CREATE)?,
        (_, Parent::Schema(id)) => require_create(&ddl.context(), id)?,
    }

    *object.header_mut().name.ok_or_else(|| SqlError::internal("an object has no name"))? = name;
    match object {
        Descriptor::Routine(routine) => routine.named_at_version = ddl.naming_version(),
        Descriptor::Type(ty) => ty.named_at_version = ddl.naming_version(),
        _ => {}
    }
    check_name_is_free(ddl, object)
}

/// Checks the new name or schema of an object.
fn check_name_is_free(ddl: &mut Ddl<'_>, object: &Descriptor) -> Result<(), SqlError> {
    let (catalog, header) = (ddl.catalog(), object.header());
    match object {
        Descriptor::Extension(moved) => extension::check_move(ddl, moved),
        Descriptor::Routine(named) => routine::check_signature_is_free(&ddl.context(), named),
        Descriptor::OperatorGroup(own) => operator_group::check_name_is_free(&ddl.context(), own, own.class.is_some()),
        Descriptor::Schema(schema) => check_schema_rename(ddl, schema),
        Descriptor::Type(ty) => user_type::check_name_is_free(&catalog, ty),
        Descriptor::Object(own) if catalog.object_in(own.schema_id, own.class(), &own.name).is_some() => {
            Err(SqlError::new(code::DUPLICATE_OBJECT, format!("{header} already exists")))
        }
        _ => match header.parent.id().and_then(|parent| catalog.object_named(parent, header.kind.word, header.name)) {
            Some(_) => Err(SqlError::new(code::DUPLICATE_OBJECT, format!("{header} already exists"))),
            None => Ok(()),
        },
    }
}
