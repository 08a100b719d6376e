//! The defaults and checks of tables and domains, which are kept as text, and the types that they name.
//!
//! The name of a type, a sequence or a routine is kept with its schema, so that it means the same under every search path.

use sql_bind::dml::default_of;
use sql_bind::{Binder, Clause, find_stored_type, is_built_in, name_parts};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Acl, Descriptor, DomainDefinition, TypeDefinition, TypeDescriptor};
use sql_error::{SqlError, code};
use sql_execute::dml::rules::Rules;
use sql_functions::FunctionContext;
use sql_parser::parse_expression;
use sqlparser::ast::{self, DataType, Expr, Ident};

use crate::kept::{draft, verify_conditions};
use crate::print::print_expression;
use crate::visit::for_each_part;

/// Qualifies the names in an object's expressions, and notes in it what it depends on.
pub(crate) fn note_dependencies(object: &mut Descriptor, context: &Context) -> Result<(), SqlError> {
    let (catalog, mut named) = (&context.catalog, Vec::new());
    for text in texts(object) {
        *text = context.qualify_relations(text, None);
        if catalog.routines().next().is_some() || catalog.extensions().next().is_some() {
            qualify_functions(text, context)?;
        }
        if catalog.types().next().is_some() {
            named.extend(respell_types(text, context, None)?);
        }
    }
    match object {
        Descriptor::Type(ty) => ty.named_types = named,
        Descriptor::Routine(routine) => routine.named_types = named,
        Descriptor::Table(table) => {
            named.extend(table.columns.iter().filter_map(|column| column.full_type().declared().user_oid()));
            named.extend(table.definitions().flat_map(|(_, definition)| &definition.types));
            let all = catalog.with_dependencies(named);
            table.types = all
                .iter()
                .filter_map(|id| catalog.type_by_id(*id))
                .map(|ty| TypeDescriptor { comment: None, acl: Acl::default(), ..TypeDescriptor::clone(ty) })
                .collect();
            let domains =
                table.types.iter().filter_map(TypeDescriptor::domain).filter_map(|domain| domain.default.as_ref());
            let own = table
                .columns
                .iter()
                .filter_map(|column| column.default.as_ref())
                .chain(table.checks.iter().map(|check| &check.expression));
            // The session executes `set_config` as it does a routine. A false match only disables batching.
            table.names_routines = own.chain(domains).any(|text| {
                text.to_ascii_lowercase().contains("set_config")
                    || context.functions_in(text).any(|(id, ..)| catalog.routine(id).is_some())
            });
        }
        _ => {}
    }
    Ok(())
}

/// Writes the name of each function that a user or an extension has made with its schema.
fn qualify_functions(text: &mut String, context: &Context) -> Result<(), SqlError> {
    let (catalog, mut expr, mut is_changed) = (&context.catalog, parse_expression(text)?, false);
    for_each_part(&mut expr, |part| {
        let Expr::Function(call) = part else { return };
        let parts = name_parts(&call.name).unwrap_or_default();
        let (schemas, name) = match &parts[..] {
            [name] if !is_built_in(name) => (context.function_schemas(), name),
            [.., schema, name] => {
                (Vec::from_iter(catalog.schema(context.session.database_id, schema).map(|schema| schema.id)), name)
            }
            _ => return,
        };
        let of_routine = catalog.routines_named(&schemas, name).first().map(|routine| routine.schema_id);
        if let Some(schema_id) =
            of_routine.or_else(|| catalog.extension_with(&schemas, name).map(|extension| extension.schema_id))
        {
            (call.name, is_changed) = (vec![Ident::new(context.name_in_schema(schema_id, name))].into(), true);
        }
    });
    if is_changed {
        *text = print_expression(expr);
    }
    Ok(())
}

/// The expressions of a table, a domain or a routine.
pub(crate) fn texts(object: &mut Descriptor) -> Vec<&mut String> {
    let all: Vec<&mut sql_catalog::definition::StoredDefinition> = match object {
        Descriptor::Table(table) => {
            let columns = table.columns.iter_mut();
            let defaults = columns.filter_map(|column| column.default.as_mut().or(column.generated.as_mut()));
            defaults.chain(table.checks.iter_mut().map(|check| &mut check.expression)).collect()
        }
        Descriptor::Type(TypeDescriptor { definition: TypeDefinition::Domain(domain), .. }) => {
            domain.default.iter_mut().chain(domain.checks.iter_mut().map(|check| &mut check.expression)).collect()
        }
        Descriptor::Routine(routine) => {
            routine.parameters.iter_mut().filter_map(|parameter| parameter.default.as_mut()).collect()
        }
        _ => Vec::new(),
    };
    all.into_iter()
        .filter_map(|stored| {
            if let sql_catalog::definition::StoredDefinition::Legacy(text) = stored { Some(text) } else { None }
        })
        .collect()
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
        let Ok(found) = find_stored_type(&context.catalog, &context.session, data_type).map(|ty| ty.declared()) else {
            return;
        };
        let Some(ty) = found.user_oid().and_then(|id| context.catalog.type_by_id(id)) else { return };
        let name = context.type_qualified_name(renamed.filter(|renamed| renamed.id == ty.id).unwrap_or(ty));
        let name = Ident::new(name + if found.is_array() { "[]" } else { "" });
        *data_type = DataType::Custom(vec![name].into(), Vec::new());
        named.push(ty.id);
    });
    if !named.is_empty() {
        *text = print_expression(expr);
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
    Ok((seen > place).then(|| print_expression(expr)))
}

/// Binds all expressions of a table, a view or a domain, so that a wrong one shows now.
pub(crate) fn verify(object: &Descriptor, names @ Context { catalog, session }: &Context) -> Result<(), SqlError> {
    let context = FunctionContext { catalog, session };
    match object {
        Descriptor::Table(table) => {
            if let Some(view) = &table.view {
                Binder::new(context, "", &[]).unchecked().view_query(table.id, view)?;
            }
            let mut with_default =
                table.columns.iter().filter(|column| column.default.is_some() && column.sequence_id.is_none());
            with_default.try_for_each(|column| default_of(column, catalog, session).map(drop))?;
            verify_conditions(&draft(table), names)?;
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
