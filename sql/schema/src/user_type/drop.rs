//! DROP TYPE and DROP DOMAIN, and what goes with a type.
//!
//! | what depends on the type | what CASCADE drops |
//! |---|---|
//! | a domain, by its base or its default | the domain, and what depends on that |
//! | a column, an attribute | that alone |
//! | a check, a column's default, a policy, a trigger | that alone |
//! | a view, a routine, a generated column, an index | that, and what depends on it |

use std::collections::BTreeSet;

use sql_bind::name_parts;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{CheckDescriptor, ColumnDescriptor, Descriptor, RelationRef, TypeDefinition};
use sql_error::{SqlError, code};
use sql_types::{PgType, Type, from_sql_name};
use sqlparser::ast::ObjectName;

use super::expressions::respell_types;
use super::undefined_type;
use crate::alter::column::drop_column;
use crate::context::Ddl;
use crate::dependents::{describe, drop_with_dependents};
use crate::names::resolve;
use crate::ownership::require_to_drop;
use crate::user_type::alter::{begin_alteration, finish_alteration};
use crate::user_type::type_named;

/// Types that are dropped, and the catalog that they are in.
struct Doomed {
    ids: BTreeSet<u32>,
    context: Context,
}

pub(super) async fn drop_types_named(
    ddl: &mut Ddl<'_>,
    names: &[ObjectName],
    is_domain: bool,
    if_exists: bool,
    cascade: bool,
) -> Result<(), SqlError> {
    let mut ids = BTreeSet::new();
    for name in names {
        match type_to_drop(ddl, name, is_domain, cascade).await {
            Err(error) if if_exists && matches!(error.code, code::UNDEFINED_OBJECT | code::INVALID_SCHEMA_NAME) => {
                ddl.notice(format!("{}, skipping", error.message));
            }
            id => drop(ids.insert(id?)),
        }
    }
    drop_types_if(ddl, ids, cascade).await
}

/// Drops types if nothing depends on them, or with all that does. REQUIRES: `begin_ddl`.
pub(crate) async fn drop_types_if(ddl: &mut Ddl<'_>, ids: BTreeSet<u32>, cascade: bool) -> Result<(), SqlError> {
    let doomed = doomed(ddl, ids.clone());
    let dependents = doomed.dependents(&ids);
    if !dependents.is_empty() && !cascade {
        let only = ids.first().filter(|_| ids.len() == 1).and_then(|id| doomed.context.catalog.type_by_id(*id));
        let message = match only {
            Some(ty) => format!("cannot drop type {} because other objects depend on it", ty.pg_type()),
            None => "cannot drop desired object(s) because other objects depend on them".to_owned(),
        };
        let lines: Vec<String> = dependents.iter().map(|(what, on)| format!("{what} depends on type {on}")).collect();
        return Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message)
            .detail(lines.join("\n"))
            .hint("Use DROP ... CASCADE to drop the dependent objects too."));
    }
    drop_types(ddl, ids).await?;
    match &dependents[..] {
        [] => {}
        [(only, _)] => ddl.notice(doomed.context.session.types.name_types(&format!("drop cascades to {only}"))),
        all => ddl.notice(format!("drop cascades to {} other objects", all.len())),
    }
    Ok(())
}

/// Drops types with all that depends on them. REQUIRES: `begin_ddl`.
pub(crate) async fn drop_types(ddl: &mut Ddl<'_>, ids: BTreeSet<u32>) -> Result<(), SqlError> {
    let doomed = doomed(ddl, ids);
    let catalog = &doomed.context.catalog;
    for routine in catalog.routines().filter(|routine| routine.user_types().any(|id| doomed.ids.contains(&id))) {
        drop_with_dependents(ddl, routine.id).await?;
    }
    for table in catalog.tables().filter(|table| table.types.iter().any(|ty| doomed.ids.contains(&ty.id))) {
        // It may have gone with what it read.
        if ddl.table_by_id(table.id).is_none() {
            continue;
        }
        let mut table = ddl.locked_table(table.id).await?;
        if table.view.is_some() {
            drop_with_dependents(ddl, table.id).await?;
            continue;
        }
        for column in table.clone().columns.iter().filter(|column| doomed.of_column(column).is_some()) {
            table = drop_column(ddl, table, column.id, true).await?;
        }
        let (old, mut table) = (&table, table.descriptor().clone());
        old.definitions()
            .filter(|(_, condition)| doomed.one_of(&condition.types).is_some())
            .for_each(|(part, _)| table.remove_part(part));
        table.checks.retain(|check| doomed.named_in(&check.expression).is_none());
        for column in &mut table.columns {
            column.default.take_if(|default| doomed.named_in(default).is_some());
        }
        ddl.put_descriptor(Descriptor::Table(Box::new(table))).await?;
    }
    let staying = catalog.types().filter(|ty| !doomed.ids.contains(&ty.id));
    for ty in staying.filter(|ty| ty.dependencies().any(|id| doomed.ids.contains(&id))) {
        let mut alteration = begin_alteration(ddl, ty.pg_type()).await?;
        if let TypeDefinition::Domain(domain) = &mut alteration.ty.definition {
            domain.checks.retain(|check| doomed.named_in(&check.expression).is_none());
        }
        for field in ty.attributes().iter().filter(|field| doomed.of_type(&field.ty).is_some()) {
            alteration.drop_attribute(&field.name)?;
        }
        finish_alteration(ddl, alteration, ty.pg_type().is_row()).await?;
    }
    for id in doomed.ids {
        ddl.delete_descriptor(id).await?;
    }
    Ok(())
}

/// Takes the check of this OID from a domain, or else its default.
pub(crate) async fn drop_from_domain(ddl: &mut Ddl<'_>, ty: PgType, check: Option<u32>) -> Result<(), SqlError> {
    let mut alteration = begin_alteration(ddl, ty).await?;
    if let TypeDefinition::Domain(domain) = &mut alteration.ty.definition {
        domain.checks.retain(|own| Some(own.id) != check);
        domain.default.take_if(|_| check.is_none());
    }
    finish_alteration(ddl, alteration, false).await
}

async fn type_to_drop(ddl: &mut Ddl<'_>, name: &ObjectName, is_domain: bool, cascade: bool) -> Result<u32, SqlError> {
    let found = type_named(ddl, name, cascade).await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let written = name_parts(name)?.join(".");
    let (ty, why) = match found.or_else(|| from_sql_name(&written)) {
        Some(ty) if is_domain && catalog.domains_of(ty).next().is_none() => {
            return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{written}\" is not a domain")));
        }
        Some(PgType::User(_, id)) if let Some(ty) = catalog.type_by_id(id) => {
            return require_to_drop(ddl, ty.securable(), ty.schema_id).map(|()| id);
        }
        Some(ty @ PgType::UserArray(kind, id)) => {
            (ty.to_string(), format!("type {} requires it", PgType::User(kind, id)))
        }
        Some(ty) => (ty.to_string(), "it is required by the database system".to_owned()),
        None if matches!(resolve(&catalog, &view, name)?.0, Some(RelationRef::Table(_))) => {
            (written.clone(), format!("table {written} requires it"))
        }
        None => return Err(undefined_type(name)?),
    };
    Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, format!("cannot drop type {ty} because {why}")))
}

/// These types, and the domains that cannot stay without them.
fn doomed(ddl: &mut Ddl<'_>, ids: BTreeSet<u32>) -> Doomed {
    let (catalog, session) = (ddl.catalog(), ddl.view());
    let mut doomed = Doomed { ids, context: Context { catalog: catalog.clone(), session } };
    loop {
        let staying = catalog.types().filter(|ty| !doomed.ids.contains(&ty.id));
        let more: Vec<u32> = staying.filter(|ty| doomed.takes_along(ty).is_some()).map(|ty| ty.id).collect();
        if more.is_empty() {
            return doomed;
        }
        doomed.ids.extend(more);
    }
}

impl Doomed {
    /// What goes besides the types that were asked for, in words, each with the type that it depends on.
    fn dependents(&self, asked: &BTreeSet<u32>) -> Vec<(String, PgType)> {
        let (catalog, mut all) = (&self.context.catalog, Vec::new());
        let of_checks = |checks: &[CheckDescriptor], place: &str| -> Vec<(String, PgType)> {
            let words = |check: &CheckDescriptor| format!("constraint {}{place}", check.name);
            checks.iter().filter_map(|check| Some((words(check), self.named_in(&check.expression)?))).collect()
        };
        for ty in
            catalog.types().filter(|ty| !asked.contains(&ty.id) && ty.dependencies().any(|id| self.ids.contains(&id)))
        {
            match (self.takes_along(ty), ty.domain()) {
                (Some(on), _) => all.push((format!("type {}", ty.pg_type()), on)),
                (None, Some(domain)) => all.extend(of_checks(&domain.checks, "")),
                (None, None) => all.extend(ty.attributes().iter().filter_map(|field| {
                    Some((
                        format!("column {} of composite type {}", field.name, ty.pg_type()),
                        self.of_type(&field.ty)?,
                    ))
                })),
            }
        }
        for table in catalog.tables().filter(|table| table.types.iter().any(|ty| self.ids.contains(&ty.id))) {
            if table.view.is_some() {
                let on = table.types.iter().find(|ty| self.ids.contains(&ty.id)).map(|ty| ty.pg_type());
                all.extend(on.map(|on| (format!("{} {}", table.kind(), table.name), on)));
                continue;
            }
            for column in &table.columns {
                let words = format!("column {} of table {}", column.label(), table.name);
                let of_default =
                    || Some((format!("default value for {words}"), self.named_in(column.default.as_ref()?)?));
                all.extend(self.of_column(column).map(|on| (words.clone(), on)).or_else(of_default));
            }
            all.extend(of_checks(&table.checks, &format!(" on table {}", table.name)));
            let words = || format!("a policy or a trigger on table {}", table.name);
            all.extend(
                table.definitions().filter_map(|(_, condition)| Some((words(), self.one_of(&condition.types)?))),
            );
        }
        for routine in catalog.routines() {
            all.extend(
                self.one_of(&Vec::from_iter(routine.user_types())).map(|on| (describe(&self.context, routine.id), on)),
            );
        }
        all
    }

    /// The one of them that a domain cannot stay without.
    fn takes_along(&self, ty: &sql_catalog::TypeDescriptor) -> Option<PgType> {
        let domain = ty.domain().filter(|_| ty.dependencies().any(|id| self.ids.contains(&id)))?;
        self.of_type(&domain.over).or_else(|| self.named_in(domain.default.as_ref()?))
    }

    /// The one of them that a column cannot stay without.
    fn of_column(&self, column: &ColumnDescriptor) -> Option<PgType> {
        self.of_type(&column.full_type()).or_else(|| self.named_in(column.generated.as_ref()?))
    }

    /// The type as it was declared, if that is one of them or an array of one.
    fn of_type(&self, ty: &Type) -> Option<PgType> {
        Some(ty.declared()).filter(|declared| declared.user_oid().is_some_and(|id| self.ids.contains(&id)))
    }

    /// One of them that an expression names.
    fn named_in(&self, expression: &str) -> Option<PgType> {
        self.one_of(&respell_types(&mut expression.to_owned(), &self.context, None).ok()?)
    }

    /// One of them that is among these.
    fn one_of(&self, ids: &[u32]) -> Option<PgType> {
        self.context.catalog.type_by_id(*ids.iter().find(|id| self.ids.contains(id))?).map(|ty| ty.pg_type())
    }
}
