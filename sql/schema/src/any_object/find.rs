//! Resolves the object that a statement names. Ownership is checked afterwards.

use sql_bind::dml::find_column;
use sql_bind::{find_relation, name_parts, normalize};
use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::layout;
use sql_catalog::{CatalogPart, NotNullConstraint, RelationRef};
use sql_context::ObjectClass;
use sql_error::{SqlError, code};
use sql_parser::{HeaderChange, ObjectTarget};
use sql_pg_catalog::Selection;
use sqlparser::ast::{ObjectName, ObjectType, Owner};

use crate::access::role::role_to_change;
use crate::context::Ddl;
use crate::names::resolve;
use crate::objects::extension::extension_named;
use crate::objects::schema::{database_named, schema_named};
use crate::routines::cast::cast_named;
use crate::routines::operator_group::group_named;
use crate::routines::routine::{routine_named, routine_to_drop};
use crate::tables::alter::constraint_named;
use crate::tables::statistics::find_statistics;
use crate::tables::trigger::find_part;
use crate::types::schema_object::object_named;
use crate::types::user_type::target::{type_to_alter, type_to_comment_on, type_to_drop};

/// What the statement does. It decides how built-in and derived objects are refused.
#[derive(Clone, Copy)]
pub(super) enum Action<'a> {
    Comment,
    Alter(&'a HeaderChange),
    Drop { if_exists: bool },
}

pub(super) async fn find(
    ddl: &mut Ddl<'_>,
    target: &ObjectTarget,
    action: Action<'_>,
) -> Result<ObjectAddress, SqlError> {
    ddl.host.begin().await?;
    let id = match target {
        ObjectTarget::Relation(kind, name) => return relation(ddl, *kind, name),
        ObjectTarget::Column(name) => return column(ddl, name),
        ObjectTarget::Named(kind, name) => return named(ddl, kind, name, action).await,
        ObjectTarget::Part(part) => return find_part(ddl, part),
        ObjectTarget::Constraint(name, table) => {
            let table = find_relation(&ddl.catalog(), &ddl.view(), &name_parts(table)?)?;
            let name = normalize(name);
            let id = table.not_null_named(&name).map_or_else(|| constraint_named(&table, &name), |own| Ok(own.id))?;
            return Ok(ObjectAddress::new(table.id, Part::Constraint(id)));
        }
        ObjectTarget::DomainConstraint(name, domain) => return domain_constraint(ddl, &normalize(name), domain).await,
        ObjectTarget::Statistics(name) => {
            let (table, position) = find_statistics(ddl, name).await?;
            return Ok(ObjectAddress::new(table.id, Part::Statistics(table.statistics[position].id)));
        }
        ObjectTarget::LargeObject(_) => return Err(SqlError::internal("a large object has no descriptor")),
        ObjectTarget::Role(name) => role_to_change(ddl, &Owner::Ident(name.clone())).await?.id,
        ObjectTarget::Cast(types) => cast_named(ddl, types).await?,
        ObjectTarget::OperatorGroup(name) => {
            ddl.begin_ddl().await?;
            group_named(&ddl.context(), name)?.id
        }
        ObjectTarget::Routine(name) => {
            ddl.begin_ddl().await?;
            match action {
                Action::Drop { if_exists } => routine_to_drop(ddl, name, if_exists)?,
                _ => routine_named(ddl, name)?.id,
            }
        }
    };
    Ok(ObjectAddress::whole(id))
}

async fn named(
    ddl: &mut Ddl<'_>,
    kind: &str,
    name: &ObjectName,
    action: Action<'_>,
) -> Result<ObjectAddress, SqlError> {
    let database_id = ddl.activity.database_id;
    ddl.begin_ddl_of(if kind == "database" { CatalogPart::Databases } else { CatalogPart::Database(database_id) })
        .await?;
    let own = name_parts(name)?.pop().unwrap_or_default();
    let is_domain = kind == "domain";

    let id = match (kind, action) {
        ("database", _) => database_named(ddl, &own)?.id,
        ("schema", _) => schema_named(ddl, &own)?.id,
        ("extension", _) => extension_named(ddl, &own)?.id,
        ("type" | "domain", Action::Drop { .. }) => return type_to_drop(ddl, name, is_domain).await,
        ("type" | "domain", Action::Comment) => type_to_comment_on(ddl, name, is_domain).await?,
        ("type" | "domain", Action::Alter(change)) => {
            let new_owner = if let HeaderChange::SetOwner(owner) = change { Some(owner) } else { None };
            type_to_alter(ddl, name, is_domain, new_owner).await?.oid()
        }
        _ if let Some(class) = ObjectClass::ALL.into_iter().find(|class| class.name() == kind) => {
            object_named(ddl, class, name, matches!(action, Action::Drop { .. }))?
        }
        ("foreign table", _) if resolve(&ddl.catalog(), &ddl.view(), name)?.0.is_some() => {
            return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{own}\" is not a foreign table")));
        }
        _ if is_built_in(ddl, kind, &own) => {
            return Err(SqlError::unsupported(format!("changing the built-in {kind} {own}")));
        }
        // The names of the other kinds are unique in the database.
        _ => {
            let missing = || SqlError::new(code::UNDEFINED_OBJECT, format!("{kind} \"{own}\" does not exist"));
            ddl.catalog().object_named(database_id, kind, &own).ok_or_else(missing)?.id
        }
    };
    Ok(ObjectAddress::whole(id))
}

/// Whether the system has an object of a kind that users cannot create.
fn is_built_in(ddl: &Ddl<'_>, kind: &str, name: &str) -> bool {
    let table = match kind {
        "access method" => "pg_am",
        "language" => "pg_language",
        "tablespace" => "pg_tablespace",
        "text search parser" => "pg_ts_parser",
        "text search template" => "pg_ts_template",
        _ => return false,
    };
    let rows = |table| sql_pg_catalog::rows(table, &ddl.context(), &Selection::All);
    layout::table("pg_catalog", table).into_iter().flat_map(rows).any(|row| row[1].as_str() == Some(name))
}

fn relation(ddl: &Ddl<'_>, kind: ObjectType, name: &ObjectName) -> Result<ObjectAddress, SqlError> {
    let catalog = ddl.catalog();
    let asked = kind.to_string().to_lowercase();

    match resolve(&catalog, &ddl.view(), name)? {
        (None, name) => Err(SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"))),
        (Some(RelationRef::Index { table, index }), _) if kind == ObjectType::Index => {
            Ok(ObjectAddress::new(table, Part::Index(index)))
        }
        (Some(RelationRef::Table(id) | RelationRef::Sequence(id)), _)
            if catalog.header(id).is_some_and(|found| found.kind.word == asked) =>
        {
            Ok(ObjectAddress::whole(id))
        }
        _ => {
            let own = name_parts(name)?.pop().unwrap_or_default();
            let article = if kind == ObjectType::Index { "an" } else { "a" };
            Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{own}\" is not {article} {asked}")))
        }
    }
}

async fn domain_constraint(ddl: &mut Ddl<'_>, name: &str, domain: &ObjectName) -> Result<ObjectAddress, SqlError> {
    ddl.begin_ddl().await?;
    let id = type_to_comment_on(ddl, domain, true).await?;

    let found = ddl.catalog().type_by_id(id).and_then(|ty| {
        let definition = ty.domain()?;
        let check = definition.checks.iter().find(|check| check.name == name).map(|check| check.id);
        let not_null = definition.not_null_constraint(&ty.name).filter(|own| own == name);
        check.or(not_null.map(|_| NotNullConstraint::oid(id, 0)))
    });
    found.map(|constraint| ObjectAddress::new(id, Part::Constraint(constraint))).ok_or_else(|| {
        SqlError::new(code::UNDEFINED_OBJECT, format!("constraint \"{name}\" for domain {domain} does not exist"))
    })
}

fn column(ddl: &Ddl<'_>, name: &ObjectName) -> Result<ObjectAddress, SqlError> {
    let mut parts = name_parts(name)?;
    let column = parts.pop().filter(|_| !parts.is_empty());
    let column = column.ok_or_else(|| SqlError::syntax("column name must be qualified"))?;

    let (catalog, view) = (ddl.catalog(), ddl.view());
    let names = Vec::from_iter(parts.iter().map(String::as_str));
    if let Some(RelationRef::Composite(id)) = catalog.resolve_for(&view, &names)?
        && let Some(ty) = catalog.type_by_id(id)
    {
        let found = ty.numbered_attributes().find(|(_, field)| field.name == column);
        return found.map(|(number, _)| ObjectAddress::new(id, Part::Column(number))).ok_or_else(|| {
            let message = format!("column \"{column}\" of relation \"{}\" does not exist", ty.name);
            SqlError::new(code::UNDEFINED_COLUMN, message)
        });
    }

    let table = find_relation(&catalog, &view, &parts)?;
    Ok(ObjectAddress::new(table.id, Part::Column(table.columns[find_column(&table, &column)?].id)))
}
