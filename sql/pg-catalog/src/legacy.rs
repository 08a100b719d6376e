//! Resolves definitions that are stored as SQL text, as they are up to cluster version 4.
//!
//! Nothing is written here. The system tables resolve text to print it, and `sql-schema` to migrate it.
//!
//! Invariants: the result does not depend on who asks; text that does not resolve is left as it is.
//!
//! Releases 0.1 and 0.2 stored such text. This stays for as long as their stores, and backups with their text,
//! must open.

mod literals;

use std::sync::Arc;

use sql_bind::{Binder, Clause, Site};
use sql_catalog::definition::{Definition, StoredDefinition};
use sql_catalog::pg_catalog::{Context, PrintFunction, existing_relation, oid_argument};
use sql_catalog::{Catalog, ColumnDescriptor, Descriptor, Table, TableDescriptor, TypeDefinition, ViewDefinition};
use sql_context::{SessionBase, SessionView};
use sql_error::SqlError;
use sql_error::stack::{KEPT_LEVELS_MAX, with_room};
use sql_functions::FunctionContext;
use sql_parser::parse_expression;
use sql_types::{Datum, TypeSettings};

/// A context whose catalog has the definitions of the session's database resolved.
pub(crate) fn resolved_context(context: &Context) -> Context {
    with_resolved(context, context.catalog.legacy_descriptors_of(context.session.database_id))
}

/// The same for the descriptors with these IDs only.
pub fn with_resolved(context: &Context, ids: impl IntoIterator<Item = u32>) -> Context {
    let mut catalog = context.catalog.clone();
    for id in ids.into_iter().filter(|id| context.catalog.has_legacy_text(*id)) {
        let Some(mut descriptor) = context.catalog.descriptor(id) else { continue };
        resolve(context, &mut descriptor);
        Arc::make_mut(&mut catalog).insert(descriptor);
    }
    Context { catalog, session: context.session.clone() }
}

/// The descriptors whose legacy text a call may print.
pub(crate) fn printed_owners(
    function: PrintFunction,
    context: &Context,
    arguments: &[Datum],
) -> Result<Vec<u32>, SqlError> {
    let catalog = &context.catalog;
    let id = match function {
        PrintFunction::View => existing_relation(context, arguments)?,
        PrintFunction::Expression => oid_argument(arguments, 1),
        _ => oid_argument(arguments, 0),
    };
    let Some(id) = id else { return Ok(Vec::new()) };

    let has_part = |owner: u32| match catalog.table(owner) {
        Some(table) => {
            table.checks.iter().any(|check| check.id == id)
                || table.indexes.iter().any(|index| index.id == id)
                || table.triggers.iter().any(|trigger| trigger.id == id)
        }
        None => {
            let domain = catalog.type_by_id(owner).and_then(|ty| ty.domain());
            domain.is_some_and(|domain| id == 0 || domain.checks.iter().any(|check| check.id == id))
        }
    };
    Ok(catalog.legacy_descriptors().filter(|owner| *owner == id || has_part(*owner)).collect())
}

/// Replaces a descriptor's legacy text with trees. Returns an error for each text that remains.
pub fn resolve(context: &Context, descriptor: &mut Descriptor) -> Vec<SqlError> {
    let context = owner_context(context, descriptor);
    let mut resolver = Resolver { contexts: literals::distant_contexts(&context), errors: Vec::new() };

    with_room(KEPT_LEVELS_MAX, || match descriptor {
        Descriptor::Table(table) => resolver.table(table),
        Descriptor::Type(ty) => {
            let TypeDefinition::Domain(domain) = &mut ty.definition else { return };
            let column = ColumnDescriptor::new(1, &ty.name, &domain.over);
            resolver.expression(domain.default.as_mut(), Site::Default(&column), false);
            for check in &mut domain.checks {
                resolver.expression(Some(&mut check.expression), Site::DomainCheck(&domain.over), false);
            }
        }
        Descriptor::Routine(routine) => {
            for parameter in &mut routine.parameters {
                match context.catalog.user_types().resolve(&parameter.ty.pg_type().into()) {
                    Ok(ty) => resolver.expression(parameter.default.as_mut(), Site::ParameterDefault(&ty), false),
                    Err(error) => resolver.errors.push(error),
                }
            }
        }
        _ => {}
    });
    resolver.errors
}

/// A superuser's context in the database of an object, and in its session if it is temporary.
pub fn owner_context(context: &Context, descriptor: &Descriptor) -> Context {
    let catalog: &Catalog = &context.catalog;
    let mut base = SessionBase::clone(&context.session.base);

    if let Some(superuser) = catalog.roles().find(|role| role.is_superuser) {
        base.users.definer = Some(superuser.user());
    }

    if let Some(schema) = descriptor.schema_id().and_then(|id| catalog.schema_by_id(id))
        && let Some(database) = catalog.database_by_id(schema.database_id)
    {
        base.database_id = database.id;
        base.database.clone_from(&database.name);
        // Views and conditions store their own path. Other text was stored without schemas only by the first release.
        base.search_path = vec![schema.name.clone(), "public".to_owned()];
        if catalog.is_temporary(schema.id) {
            base.temporary_schema.clone_from(&schema.name);
        }
    }

    Context::with_names(context.catalog.clone(), SessionView { base: Arc::new(base), types: TypeSettings::default() })
}

/// Resolves the definitions of one descriptor.
struct Resolver {
    /// See [`literals::distant_contexts`].
    contexts: [Context; 2],
    errors: Vec<SqlError>,
}

impl Resolver {
    fn table(&mut self, table: &mut TableDescriptor) {
        // Without the index expressions, so that a broken one does not fail the other definitions.
        let mut draft = table.clone();
        draft.columns.retain(|column| !column.is_virtual());
        let draft = &Arc::new(Table::new(draft));

        for column in &mut table.columns {
            let original = column.clone();
            match column.identity.and(column.sequence_id) {
                Some(sequence) if column.default.is_some() => {
                    column.default = Some(Definition::next_value(sequence).into());
                }
                _ => self.expression(column.default.as_mut(), Site::Default(&original), false),
            }

            let is_index = original.is_virtual();
            let site = if is_index { Site::IndexExpression(draft) } else { Site::Generated(draft, &original) };
            self.expression(column.generated.as_mut(), site, is_index && !original.applies_collations);
        }

        for check in &mut table.checks {
            self.expression(Some(&mut check.expression), Site::Check(draft), false);
        }

        self.query(table.view.as_mut(), |context, view| Binder::resolve_legacy_view(context, draft.id, view));
        for trigger in &mut table.triggers {
            self.query(trigger.condition.as_mut(), |context, text| {
                Binder::resolve_legacy_condition(context, draft, text, &["old", "new"], Clause::Plain("WHEN"))
            });
        }
        for condition in
            table.row_security.policies.iter_mut().flat_map(|policy| [&mut policy.using, &mut policy.check])
        {
            self.query(condition.as_mut(), |context, text| {
                Binder::resolve_legacy_condition(context, draft, text, &[&draft.name], Clause::Row("POLICY"))
            });
        }
    }

    fn expression(&mut self, stored: Option<&mut StoredDefinition>, site: Site<'_>, is_legacy_index: bool) {
        let Some(stored) = stored else { return };
        let Some(text) = stored.legacy_text() else { return };

        let resolve = |context: &Context| {
            let expr = parse_expression(text)?;
            let mut binder = Binder::new(functions(context), "", &[]).unchecked().for_stored_text();
            let resolved = match is_legacy_index {
                true => binder.as_legacy_index(|binder| binder.resolve_expression(&expr, site)),
                false => binder.resolve_expression(&expr, site),
            };
            resolved.map(|(definition, _)| StoredDefinition::from(definition))
        };

        let [first, second] = &self.contexts;
        let settings = [&first.session.types, &second.session.types];
        match resolve(first).and_then(|tree| literals::defer(tree, || resolve(second), text, settings)) {
            Ok(tree) => *stored = tree,
            Err(error) => self.errors.push(error),
        }
    }

    fn query(
        &mut self,
        stored: Option<&mut ViewDefinition>,
        resolve: impl Fn(FunctionContext<'_>, &ViewDefinition) -> Result<ViewDefinition, SqlError>,
    ) {
        let Some(stored) = stored else { return };
        let Some(text) = stored.query.legacy_text() else { return };

        let [first, second] = &self.contexts;
        let resolved = resolve(functions(first), stored).and_then(|view| {
            let settings = [&stored.as_written(&first.session)?.types, &stored.as_written(&second.session)?.types];
            let again = || resolve(functions(second), stored).map(|view| view.query);
            Ok(ViewDefinition { query: literals::defer(view.query, again, text, settings)?, ..view })
        });
        match resolved {
            Ok(view) => *stored = view,
            Err(error) => self.errors.push(error),
        }
    }
}

fn functions(Context { catalog, session }: &Context) -> FunctionContext<'_> {
    FunctionContext { catalog, session }
}
