//! CREATE OPERATOR FAMILY, CREATE OPERATOR CLASS, and ALTER OPERATOR FAMILY with ADD or DROP.

mod members;

use kv_types::version::Feature;
use sql_bind::{name_parts, normalize, routine_type};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{ClassDefinition, Descriptor, IndexMethod, OperatorGroup};
use sql_error::{SqlError, code};
use sql_parser::{MemberSyntax, OperatorGroupAction, OperatorGroupName};
use sql_types::PgType;
use sqlparser::ast::{Ident, ObjectName};

use self::members::{add_members, drop_members};
use crate::context::{CommandTag, Ddl, done};
use crate::names::place;

const OPERATOR_GROUPS: Feature = Feature::v6("a user-defined operator class or family");

pub(crate) async fn run(
    ddl: &mut Ddl<'_>,
    name: &OperatorGroupName,
    action: &OperatorGroupAction,
) -> Result<CommandTag, SqlError> {
    ddl.begin_ddl().await?;
    let (group, tag) = match action {
        OperatorGroupAction::CreateFamily => (new_group(ddl, name).await?, "CREATE OPERATOR FAMILY"),
        OperatorGroupAction::CreateClass { input, family, members, storage } => {
            let blank = new_group(ddl, name).await?;
            let resolve = |ty| routine_type(&ddl.context(), ty).map(|(ty, _)| ty.pg_type());
            let types = (resolve(input)?, storage.as_ref().map(resolve).transpose()?);
            (define_class(ddl, blank, family.as_ref(), types, members).await?, "CREATE OPERATOR CLASS")
        }
        OperatorGroupAction::Add(members) => {
            let mut family = family_to_alter(ddl, name)?;
            add_members(ddl, &mut family, members).await?;
            (family, "ALTER OPERATOR FAMILY")
        }
        OperatorGroupAction::Drop(slots) => {
            let mut family = family_to_alter(ddl, name)?;
            drop_members(&ddl.context(), &mut family, slots)?;
            (family, "ALTER OPERATOR FAMILY")
        }
    };
    ddl.put_descriptor(Descriptor::OperatorGroup(group)).await.and(done(tag))
}

/// The user-defined class or family that a statement names.
pub(crate) fn group_named<'c>(context: &'c Context, name: &OperatorGroupName) -> Result<&'c OperatorGroup, SqlError> {
    context.find_operator_group(name.is_class, &name_parts(&name.name)?, method_named(&name.method)?)
}

/// Checks the name of a group that is renamed, moved or new.
pub(crate) fn check_name_is_free(context: &Context, group: &OperatorGroup, is_class: bool) -> Result<(), SqlError> {
    let OperatorGroup { schema_id, name, method, .. } = group;
    if context.catalog.operator_group_in(*schema_id, is_class, name, *method).is_none() {
        return Ok(());
    }
    let kind = OperatorGroup::kind(is_class).word;
    let message = format!("{kind} \"{name}\" for access method \"{}\" already exists", method.name());
    Err(SqlError::new(code::DUPLICATE_OBJECT, message))
}

fn method_named(name: &Ident) -> Result<IndexMethod, SqlError> {
    let name = normalize(name);
    match IndexMethod::named(&name) {
        // It would have to depend on its extension.
        Some(method) if method.extension().is_some() => {
            Err(SqlError::unsupported(format!("a user-defined operator class or family for {name}")))
        }
        Some(method) => Ok(method),
        None => Err(SqlError::new(code::UNDEFINED_OBJECT, format!("access method \"{name}\" does not exist"))),
    }
}

/// A group without a class definition or members.
async fn new_group(ddl: &Ddl<'_>, written: &OperatorGroupName) -> Result<OperatorGroup, SqlError> {
    let context = ddl.context();
    let (schema_id, name) = place(&context.catalog, &context.session, &written.name)?;
    let method = method_named(&written.method)?;
    context.roles().require_superuser(&format!("create an {}", OperatorGroup::kind(written.is_class).word))?;
    ddl.node.cluster.require(OPERATOR_GROUPS)?;

    let (id, owner) = (ddl.node.manager.allocate_id().await?, context.session.user().id);
    let group = OperatorGroup { id, schema_id, name, owner, method, class: None, members: Vec::new(), comment: None };
    check_name_is_free(&context, &group, written.is_class).map(|()| group)
}

/// Without FAMILY, a class joins the family of its own name, which is created if necessary.
async fn define_class(
    ddl: &mut Ddl<'_>,
    mut group: OperatorGroup,
    family: Option<&ObjectName>,
    (input, storage): (PgType, Option<PgType>),
    members: &[MemberSyntax],
) -> Result<OperatorGroup, SqlError> {
    let storage = storage.filter(|storage| *storage != input);
    if storage.is_some() && group.method.kind().has_value_keys() {
        let message =
            format!("storage type cannot be different from data type for access method \"{}\"", group.method.name());
        return Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message));
    }

    let context = ddl.context();
    let existing = match family {
        Some(name) => Some(context.find_operator_group(false, &name_parts(name)?, group.method)?),
        None => context.catalog.operator_group_in(group.schema_id, false, &group.name, group.method),
    };
    let family = match existing {
        Some(family) => family.clone(),
        None => OperatorGroup { id: ddl.node.manager.allocate_id().await?, ..group.clone() },
    };

    // Writing an existing family too makes concurrent changes of its members conflict.
    group.class = Some(ClassDefinition { family: family.id, input, storage });
    ddl.put_descriptor(Descriptor::OperatorGroup(family)).await?;
    add_members(ddl, &mut group, members).await.map(|()| group)
}

fn family_to_alter(ddl: &Ddl<'_>, name: &OperatorGroupName) -> Result<OperatorGroup, SqlError> {
    let family = group_named(&ddl.context(), name)?.clone();
    ddl.roles().require_superuser("alter an operator family").map(|()| family)
}
