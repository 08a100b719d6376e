//! COMMENT ON, DROP, RENAME TO, OWNER TO and SET SCHEMA, for all kinds of objects.
//!
//! ```text
//!   find the object ─▶ check ownership ─▶ lock ─▶ change its header, or drop it with its dependents
//! ```
//!
//! A kind appears in these modules only where it differs from the default. ALTER TABLE has its own code for relations,
//! because their indexes and sequences follow them.

mod alter;
mod find;

use kv_types::version::Feature;
use sql_bind::name_parts;
use sql_catalog::dependency::Part;
use sql_catalog::{CastDescriptor, Descriptor, Extension, NotNullConstraint, TablePart};
use sql_error::{SqlError, code};
use sql_parser::{HeaderChange, ObjectTarget};

use self::find::{Action, find};
use crate::access::role::require_to_manage;
use crate::context::{CommandTag, Ddl, done};
use crate::not_null;
use crate::objects::dependents::drop_objects;
use crate::objects::drop::require_right_to_drop;
use crate::objects::large_object::comment_on_large_object;
use crate::routines::cast;
use crate::routines::routine::skips_constructor;

const PART_COMMENTS: Feature = Feature::v6("a comment on an attribute of a type or on a constraint of a domain");

/// A comment is stored in the descriptor of its object or of that object's table, and is dropped with it.
pub(crate) async fn comment(
    ddl: &mut Ddl<'_>,
    target: &ObjectTarget,
    text: Option<String>,
) -> Result<CommandTag, SqlError> {
    if let ObjectTarget::LargeObject(id) = target {
        return Box::pin(comment_on_large_object(ddl, *id, text)).await.and(done("COMMENT"));
    }
    // Dumps repeat the built-in comment.
    if let ObjectTarget::Named("extension", name) = target
        && name_parts(name)? == [Extension::PLPGSQL.0.name]
        && text.as_deref() == Some(Extension::PLPGSQL.0.comment)
    {
        return done("COMMENT");
    }

    let address = match find(ddl, target, Action::Comment).await {
        // Old dumps name their source database.
        Err(missing) if missing.code == code::INVALID_CATALOG_NAME => {
            ddl.warning(missing);
            return done("COMMENT");
        }
        Err(error) if is_skipped(ddl, target, &error) => return done("COMMENT"),
        found => found?,
    };

    ddl.record.subject = Some(address);
    let mut object = object_to_change(ddl, address.descriptor).await?;
    match &mut object {
        Descriptor::Table(table) if matches!(address.part, Part::Constraint(NotNullConstraint::FIRST_OID..)) => {
            not_null::set_comment(ddl, table, address.oid(), text)?
        }
        Descriptor::Table(table) => table.set_comment(table_part(address.part)?, text.as_deref()),
        Descriptor::Type(ty) if address.part != Part::Whole => {
            ddl.node.cluster.require(PART_COMMENTS)?;
            ty.set_part_comment(table_part(address.part)?, text)
        }
        other => *other.header_mut().comment.ok_or_else(|| SqlError::internal("an object has no comment"))? = text,
    }
    ddl.put_descriptor(object).await.and(done("COMMENT"))
}

pub(crate) async fn alter_object(
    ddl: &mut Ddl<'_>,
    target: &ObjectTarget,
    change: &HeaderChange,
) -> Result<CommandTag, SqlError> {
    let tag = format!("ALTER {}", target.keywords());
    let address = match find(ddl, target, Action::Alter(change)).await {
        // `find` refuses built-in objects, which have no descriptors.
        Err(refusal)
            if matches!(refusal.code, code::FEATURE_NOT_SUPPORTED | code::INSUFFICIENT_PRIVILEGE)
                && alter::is_harmless_to_built_in(ddl, target, change) =>
        {
            return done(tag);
        }
        Err(error) if is_skipped(ddl, target, &error) => return done(tag),
        found => found?,
    };

    let id = address.descriptor;
    ddl.record.subject = Some(address);
    let is_harmless = ddl.catalog().header(id).is_some_and(|object| alter::is_harmless(ddl, object, change));
    if !is_harmless {
        let object = object_to_change(ddl, id).await?;
        alter::change_header(ddl, object, change).await?;
    }
    done(tag)
}

pub(crate) async fn drop_any_objects(
    ddl: &mut Ddl<'_>,
    targets: &[ObjectTarget],
    if_exists: bool,
    cascade: bool,
) -> Result<CommandTag, SqlError> {
    let mut addresses = Vec::new();
    for target in targets {
        let address = match find(ddl, target, Action::Drop { if_exists }).await {
            Err(error) if is_skipped(ddl, target, &error) => continue,
            Err(error) if if_exists && is_missing(&error) => {
                ddl.notice(format!("{}, skipping", error.message));
                continue;
            }
            found => found?,
        };

        // The owner of a schema may drop only the objects that have a name in it.
        match target {
            ObjectTarget::Cast(_) | ObjectTarget::Part(_) | ObjectTarget::Named("extension", _) => {
                require_control(ddl, address.descriptor)?
            }
            _ => require_right_to_drop(ddl, address)?,
        }
        addresses.push(address);
    }

    let mut is_ready = true;
    if let [ObjectTarget::Named("subscription", _), ..] = targets {
        for address in &addresses {
            is_ready &= Box::pin(crate::subscriptions::drop_slot(ddl, address.descriptor)).await?;
        }
    }
    if is_ready && !addresses.is_empty() {
        drop_objects(ddl, &addresses, cascade).await?;
    }
    done(format!("DROP {}", targets.first().map(ObjectTarget::keywords).unwrap_or_default()))
}

/// Whether a target that was not found is a constructor of a range type. If so, warns that it is skipped.
fn is_skipped(ddl: &mut Ddl<'_>, target: &ObjectTarget, error: &SqlError) -> bool {
    let ObjectTarget::Routine(name) = target else { return false };
    error.code == code::UNDEFINED_FUNCTION && skips_constructor(ddl, name)
}

fn is_missing(error: &SqlError) -> bool {
    [code::UNDEFINED_OBJECT, code::UNDEFINED_FUNCTION, code::UNDEFINED_TABLE, code::INVALID_SCHEMA_NAME]
        .contains(&error.code)
}

/// Locks an object after checking its ownership, so that other roles cannot block its users.
async fn object_to_change(ddl: &mut Ddl<'_>, id: u32) -> Result<Descriptor, SqlError> {
    require_control(ddl, id)?;
    let gone = || SqlError::new(code::UNDEFINED_OBJECT, format!("object {id} was concurrently dropped"));
    ddl.descriptor_to_change(id).await?.ok_or_else(gone)
}

/// Requires ownership, or its equivalent for the kinds that have no owner in SQL.
fn require_control(ddl: &Ddl<'_>, id: u32) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    if let Some(role) = catalog.role(id) {
        require_to_manage(ddl, role, "comment on")
    } else if let Some(cast) = catalog.get::<CastDescriptor>(id) {
        cast::require_ownership(ddl, [cast.source, cast.target])
    } else {
        catalog.header(id).map_or(Ok(()), |object| ddl.roles().require_owner(object))
    }
}

fn table_part(part: Part) -> Result<TablePart, SqlError> {
    Ok(match part {
        Part::Whole => TablePart::Whole,
        Part::Column(id) => TablePart::Column(id),
        Part::Index(id) => TablePart::Index(id),
        Part::Constraint(id) => TablePart::Constraint(id),
        Part::Trigger(id) => TablePart::Trigger(id),
        Part::Policy(id) => TablePart::Policy(id),
        Part::Statistics(id) => TablePart::Statistics(id),
        _ => return Err(SqlError::internal("this part of a table has no comment")),
    })
}
