//! The constraints and defaults of domains.

use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::tree::Traits;
use sql_bind::{Binder, Site, find_collation, find_type, name_parts, normalize};
use sql_catalog::definition::StoredDefinition;
use sql_catalog::{CheckDescriptor, ColumnDescriptor, DomainDefinition, Table, TypeDefinition};
use sql_error::{SqlError, code};
use sql_execute::Actor;
use sql_execute::executor::project;
use sql_functions::FunctionContext;
use sql_parser::ddl::{ColumnOption, ColumnOptionDef};
use sql_parser::{Statement, TypeChange};
use sql_plan::Projection;
use sql_types::Datum;
use sqlparser::ast::{self, DataType, Ident, ObjectName};

use super::is_pseudo_type;
use crate::change::scan::Pages;
use crate::change::type_change::Alteration;
use crate::context::Ddl;
use crate::definitions::{functions, require_execute, resolve_expression};
use crate::names::free_name;
use crate::not_null::{NOT_NULL_CONSTRAINTS, follows_version_18};

const ROUTINES_IN_CHECKS: Feature = Feature::catalog_v5("a procedural function in a domain constraint");

pub(super) async fn new_domain(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    name: &ObjectName,
    over: &DataType,
    options: &[ColumnOptionDef],
) -> Result<TypeDefinition, SqlError> {
    ddl.begin_ddl().await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let (name, over) = (name_parts(name)?.pop().unwrap_or_default(), find_type(&catalog, &view, over)?);
    super::require_usage(&catalog, &view, &over)?;
    if is_pseudo_type(over.base) {
        let message = format!("\"{}\" is not a valid base type for a domain", over.base);
        return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
    }

    let default = catalog.domains_of(over.declared()).next().and_then(|(_, base)| base.default.clone());
    let mut domain = DomainDefinition { over, not_null: false, not_null_name: None, default, checks: Vec::new() };
    for option in options {
        if let ColumnOption::Collation(collation) = &option.option {
            domain.over.collation = find_collation(&catalog, &view, collation, domain.over.base)?;
        }
    }

    let mut has_default = false;
    let mut not_null = None;
    for ColumnOptionDef { name: constraint, option } in options {
        match option {
            ColumnOption::NotNull { no_inherit: true } => {
                let message = "not-null constraints for domains cannot be marked NO INHERIT";
                return Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message));
            }
            ColumnOption::Null | ColumnOption::NotNull { .. } => {
                domain.not_null = *option != ColumnOption::Null;
                domain.not_null_name = constraint.as_ref().filter(|_| domain.not_null).map(normalize);
                if *not_null.get_or_insert(domain.not_null) != domain.not_null {
                    return Err(SqlError::syntax("conflicting NULL/NOT NULL constraints"));
                }
            }
            ColumnOption::Default(_) if has_default => {
                return Err(SqlError::syntax("multiple default expressions"));
            }
            ColumnOption::Default(default) => {
                domain.default = Some(resolve_default(ddl, statement, &domain, &name, default)?);
                has_default = true;
            }
            ColumnOption::Check(check) if check.no_inherit => {
                let message = "check constraints for domains cannot be marked NO INHERIT";
                return Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message));
            }
            ColumnOption::Check(check) if check.enforced == Some(false) => {
                let message = "specifying constraint enforceability not supported for domains";
                return Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message));
            }
            ColumnOption::Check(check) => {
                let check = new_check(ddl, statement, &domain, &name, constraint.as_ref(), &check.expr).await?;
                domain.checks.push(check);
            }
            ColumnOption::Collation(_) => {}
            other => return Err(unsupported_option(other)),
        }
    }
    Ok(TypeDefinition::Domain(domain))
}

/// Applies a change that is specific to ALTER DOMAIN.
pub(super) async fn alter_domain(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    alteration: &mut Alteration,
    change: &TypeChange,
) -> Result<(), SqlError> {
    let mut domain = alteration.ty.domain().cloned().ok_or_else(|| SqlError::internal("not a domain"))?;
    let (own, mut to_validate) = (&alteration.ty.name, None);
    match change {
        _ if alter_not_null(ddl, alteration, &mut domain, change).await? => {}
        TypeChange::SetDefault(None) => domain.default = None,
        TypeChange::SetDefault(Some(default)) => {
            domain.default = Some(resolve_default(ddl, statement, &domain, own, default)?)
        }
        TypeChange::AddCheck { name, condition, not_valid } => {
            let check = new_check(ddl, statement, &domain, own, name.as_ref(), condition).await?;
            domain.checks.push(CheckDescriptor { not_valid: *not_valid, ..check });
            to_validate = (!not_valid).then_some(domain.checks.len() - 1);
        }
        TypeChange::DropCheck { if_exists, name } => match place_of(&domain, own, name) {
            Err(error) if *if_exists => ddl.notice(format!("{}, skipping", error.message)),
            place => drop(domain.checks.remove(place?)),
        },
        TypeChange::RenameCheck { old, new } => {
            let place = place_of(&domain, own, old)?;
            domain.checks[place].name = new_name(&domain, own, new)?;
        }
        TypeChange::ValidateCheck(name) => to_validate = Some(place_of(&domain, own, name)?),
        _ => return Err(SqlError::internal("not a change of a domain")),
    }

    let context = FunctionContext { catalog: &alteration.context.catalog, session: &alteration.context.session };
    if let Some(place) = to_validate {
        require_execute(&ddl.context(), &domain.checks[place].expression)?;
        let condition = {
            let mut binder = Binder::new(context, "", &[]);
            binder.exprs.unchecked_input(&domain.over);
            let check = binder.exprs.domain_check(&domain.checks[place].expression, &domain.over)?;
            Projection::new(vec![0], vec![check], &binder.exprs.columns)
        };
        verify_stored(ddl, alteration, Some(&condition)).await?;
        domain.checks[place].not_valid = false;
    }

    alteration.ty.definition = TypeDefinition::Domain(domain);
    Ok(())
}

/// Applies a change if it concerns the domain's NOT NULL constraint. Returns whether it does.
async fn alter_not_null(
    ddl: &mut Ddl<'_>,
    alteration: &Alteration,
    domain: &mut DomainDefinition,
    change: &TypeChange,
) -> Result<bool, SqlError> {
    let own = &alteration.ty.name;
    let current = domain.not_null_constraint(own);
    let is_it = |name: &Ident| current == Some(normalize(name));
    // A script for version 15 means a check that it may have given the default name.
    let is_known = domain.not_null_name.is_some() || follows_version_18(&ddl.view());

    let (not_null, name) = match change {
        TypeChange::SetNotNull(true) | TypeChange::AddNotNull(_) if domain.not_null => return Ok(true),
        TypeChange::SetNotNull(not_null) => (*not_null, None),
        TypeChange::AddNotNull(name) => (true, name.as_ref()),
        TypeChange::RenameCheck { old, new } if is_it(old) => (true, Some(new)),
        TypeChange::DropCheck { name, if_exists } if is_it(name) && (is_known || !if_exists) => (false, None),
        _ => return Ok(false),
    };
    if name.is_some() {
        ddl.node.cluster.require(NOT_NULL_CONSTRAINTS)?;
    }
    domain.not_null_name = name.map(|name| new_name(domain, own, name)).transpose()?;
    if not_null && !domain.not_null {
        verify_stored(ddl, alteration, None).await?;
    }
    domain.not_null = not_null;
    Ok(true)
}

/// Verifies all stored values of a domain against a condition; without one, that none is NULL.
async fn verify_stored(
    ddl: &mut Ddl<'_>,
    alteration: &Alteration,
    condition: Option<&Projection>,
) -> Result<(), SqlError> {
    let catalog = &alteration.context.catalog;
    let is_of_domain = |column: &ColumnDescriptor| {
        catalog.domains_of(column.full_type().declared()).any(|(id, _)| id == alteration.ty.id)
    };

    let what = "verifying a new constraint of a domain whose values are in an array or a composite type";
    for table in &alteration.tables {
        let mut others = table.columns.iter().filter(|column| !is_of_domain(column));
        if let Some(column) = others.find(|column| catalog.is_made_of(column.full_type().declared(), alteration.ty.id))
        {
            return Err(
                SqlError::unsupported(what).detail(format!("Column \"{}.{}\" uses it.", table.name, column.name))
            );
        }
    }

    let reader = ddl.running(Arc::from([]));
    for table in &alteration.tables {
        let places: Vec<usize> = (0..table.columns.len()).filter(|at| is_of_domain(&table.columns[*at])).collect();
        if places.is_empty() {
            continue;
        }

        let codec = table.codec.only(|at| places.contains(&at));
        let mut pages = Pages::new(&reader, table, &table.primary);
        while let Some(page) = pages.next_for(&codec).await? {
            let mut rows = page.iter().map(|found| codec.decode(&found.value)).collect::<Result<Vec<_>, _>>()?;
            for &at in &places {
                let is_refused = match condition {
                    Some(condition) => {
                        let values = Vec::from_iter(rows.iter_mut().map(|row| vec![std::mem::take(&mut row[at])]));
                        let running = ddl.running_as(Actor::CurrentUser)?;
                        let work = Box::pin(project(condition, &running, values));
                        let results = ddl.serve(running.routines.clone(), &[table.id], work).await?;
                        results.contains(&vec![Datum::Bool(false)])
                    }
                    None => rows.iter().any(|row| row[at].is_null()),
                };
                if is_refused {
                    return Err(violation(table, &table.columns[at].name, condition.is_some()));
                }
            }
        }
    }
    Ok(())
}

fn resolve_default(
    ddl: &Ddl<'_>,
    statement: &Statement,
    domain: &DomainDefinition,
    domain_name: &str,
    default: &ast::Expr,
) -> Result<StoredDefinition, SqlError> {
    let column = ColumnDescriptor::new(0, domain_name, &domain.over);
    Ok(resolve_expression(&ddl.context(), statement, default, Site::Default(&column))?.into())
}

async fn new_check(
    ddl: &Ddl<'_>,
    statement: &Statement,
    domain: &DomainDefinition,
    domain_name: &str,
    name: Option<&Ident>,
    condition: &ast::Expr,
) -> Result<CheckDescriptor, SqlError> {
    let name = match name {
        Some(name) => new_name(domain, domain_name, name)?,
        None => free_name(domain_name, "", "check", |name| domain.checks.iter().all(|check| check.name != *name)),
    };

    let context = ddl.context();
    let expression: StoredDefinition =
        resolve_expression(&context, statement, condition, Site::DomainCheck(&domain.over))?.into();
    // Binding the stored form refuses the calls that a domain constraint cannot make.
    let condition = Binder::new(functions(&context), "", &[]).exprs.domain_check(&expression, &domain.over)?;
    if condition.traits.has(Traits::EFFECTS) {
        ddl.node.cluster.require(ROUTINES_IN_CHECKS)?;
    }

    Ok(CheckDescriptor::new(ddl.node.manager.allocate_id().await?, name, expression))
}

/// A name that no constraint of the domain has yet.
fn new_name(domain: &DomainDefinition, own: &str, name: &Ident) -> Result<String, SqlError> {
    let name = normalize(name);
    if domain.checks.iter().any(|check| check.name == name) {
        return Err(SqlError::new(
            code::DUPLICATE_OBJECT,
            format!("constraint \"{name}\" for domain \"{own}\" already exists"),
        ));
    }
    Ok(name)
}

fn place_of(domain: &DomainDefinition, own: &str, name: &Ident) -> Result<usize, SqlError> {
    let name = normalize(name);
    let missing =
        || SqlError::new(code::UNDEFINED_OBJECT, format!("constraint \"{name}\" of domain \"{own}\" does not exist"));
    domain.checks.iter().position(|check| check.name == name).ok_or_else(missing)
}

fn unsupported_option(option: &ColumnOption) -> SqlError {
    let kind = match option {
        ColumnOption::Unique(_) => "unique",
        ColumnOption::PrimaryKey(_) => "primary key",
        ColumnOption::ForeignKey(_) => "foreign key",
        ColumnOption::NotVisible => return SqlError::unsupported("NOT VISIBLE in a domain"),
        _ => return SqlError::unsupported("GENERATED in a domain"),
    };
    SqlError::syntax(format!("{kind} constraints not possible for domains"))
}

fn violation(table: &Table, column: &str, is_of_check: bool) -> SqlError {
    let (code, what) = match is_of_check {
        true => (code::CHECK_VIOLATION, "values that violate the new constraint"),
        false => (code::NOT_NULL_VIOLATION, "null values"),
    };
    SqlError::new(code, format!("column \"{column}\" of table \"{}\" contains {what}", table.name))
        .table_in(table.schema_id, &table.name)
        .column(column)
}
