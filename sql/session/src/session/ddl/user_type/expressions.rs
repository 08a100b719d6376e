//! The defaults and checks of tables and domains, which are kept as text, and the types that they name.
//!
//! The name of a type or a sequence is kept with its schema, so that it means the same under every search path.

use sql_bind::{Binder, Clause, find_type};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Descriptor, DomainDefinition, TypeDefinition, TypeDescriptor};
use sql_error::{SqlError, code};
use sql_execute::dml::rules::{Rules, default_of};
use sql_functions::FunctionContext;
use sql_parser::parse_expression;
use sqlparser::ast::{self, DataType, Expr, Ident};

use crate::session::ddl::kept::{draft, for_each_part};

/// Qualifies the names in an object's expressions, and notes in it what it depends on.
pub(in crate::session::ddl) fn note_dependencies(object: &mut Descriptor, context: &Context) -> Result<(), SqlError> {
    let (catalog, mut named) = (&context.catalog, Vec::new());
    for text in texts(object) {
        *text = context.qualify_relations(text, None);
        if catalog.types().next().is_some() {
            named.extend(respell_types(text, context, None)?);
        }
    }
    match object {
        Descriptor::Type(ty) => ty.named_types = named,
        Descriptor::Table(table) => {
            named.extend(table.columns.iter().filter_map(|column| column.full_type().declared().user_oid()));
            named.extend(table.view.iter().flat_map(|view| &view.types));
            let all = catalog.with_dependencies(named);
            table.types = all
                .iter()
                .filter_map(|id| catalog.type_by_id(*id))
                .map(|ty| TypeDescriptor { comment: None, ..TypeDescriptor::clone(ty) })
                .collect();
        }
        _ => {}
    }
    Ok(())
}

/// The expressions of a table or a domain.
pub(super) fn texts(object: &mut Descriptor) -> Vec<&mut String> {
    match object {
        Descriptor::Table(table) => {
            let columns = table.columns.iter_mut();
            let defaults = columns.filter_map(|column| column.default.as_mut().or(column.generated.as_mut()));
            defaults.chain(table.checks.iter_mut().map(|check| &mut check.expression)).collect()
        }
        Descriptor::Type(TypeDescriptor { definition: TypeDefinition::Domain(domain), .. }) => {
            domain.default.iter_mut().chain(domain.checks.iter_mut().map(|check| &mut check.expression)).collect()
        }
        _ => Vec::new(),
    }
}

/// Writes each type that users have made with its schema; `renamed` under the name that it is about to get. Returns their OIDs.
pub(super) fn respell_types(
    text: &mut String,
    context: &Context,
    renamed: Option<&TypeDescriptor>,
) -> Result<Vec<u32>, SqlError> {
    let (mut expr, mut named) = (parse_expression(text)?, Vec::new());
    for_each_part(&mut expr, |part| {
        let (Expr::Cast { data_type, .. } | Expr::TypedString(ast::TypedString { data_type, .. })) = part else {
            return;
        };
        let Ok(found) = find_type(&context.catalog, &context.session, data_type).map(|ty| ty.declared()) else {
            return;
        };
        let Some(ty) = found.user_oid().and_then(|id| context.catalog.type_by_id(id)) else { return };
        let name = context.type_qualified_name(renamed.filter(|renamed| renamed.id == ty.id).unwrap_or(ty));
        let name = Ident::new(name + if found.is_array() { "[]" } else { "" });
        *data_type = DataType::Custom(vec![name].into(), Vec::new());
        named.push(ty.id);
    });
    if !named.is_empty() {
        *text = expr.to_string();
    }
    Ok(named)
}

/// An expression in which the string literal at this place, among those that spell `old`, spells `new`; `None` if there are fewer.
pub(super) fn respell_literal(text: &str, old: &str, place: usize, new: &str) -> Result<Option<String>, SqlError> {
    let (mut expr, mut seen) = (parse_expression(text)?, 0);
    for_each_part(&mut expr, |part| {
        if let Expr::Value(literal) | Expr::TypedString(ast::TypedString { value: literal, .. }) = part
            && literal.value.clone().into_string().is_some_and(|text| text == old)
        {
            if seen == place {
                literal.value = ast::Value::SingleQuotedString(new.to_owned());
            }
            seen += 1;
        }
    });
    Ok((seen > place).then(|| expr.to_string()))
}

/// Binds all expressions of a table, a view or a domain, so that a wrong one shows now.
pub(super) fn verify(object: &Descriptor, Context { catalog, session }: &Context) -> Result<(), SqlError> {
    let context = FunctionContext { catalog, session };
    match object {
        Descriptor::Table(table) => {
            if let Some(view) = &table.view {
                Binder::new(context, "", &[]).view_query(table.id, view)?;
            }
            let mut with_default =
                table.columns.iter().filter(|column| column.default.is_some() && column.sequence_id.is_none());
            with_default.try_for_each(|column| default_of(column, catalog, session).map(drop))?;
            Rules::bind(&draft(table), context).map(drop)
        }
        Descriptor::Type(ty) => ty.domain().map_or(Ok(()), |domain| verify_domain(&ty.name, domain, context)),
        _ => Ok(()),
    }
}

/// The same, of a domain of this name.
pub(super) fn verify_domain(
    name: &str,
    domain: &DomainDefinition,
    context: FunctionContext<'_>,
) -> Result<(), SqlError> {
    let mut binder = Binder::new(context, "", &[]);
    for check in &domain.checks {
        binder.domain_check(&check.expression, &domain.over)?;
    }
    if let Some(default) = &domain.default {
        let default = parse_expression(default)?;
        let value = binder.in_clause(Clause::Plain("DEFAULT expression"), |binder| binder.bind(&default));
        binder.assign_to(value?, &domain.over, || format!("column \"{name}\""))?;
    }
    match binder.params.is_empty() {
        true => Ok(()),
        false => Err(SqlError::new(code::UNDEFINED_PARAMETER, "a default cannot have parameters")),
    }
}
