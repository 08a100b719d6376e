//! User functions in index expressions and predicates.
//!
//! An entry is deleted by computing it again from the old row, so a function must return what it returned on insert.
//! IMMUTABLE does not ensure that: a body is text, and its meaning depends on more than its arguments.
//!
//! | The result could depend on | Remedy |
//! |---|---|
//! | The search path, time zone or text styles | The index stores them, and all writers use the stored values. |
//! | The bodies of the functions that it reaches | DDL that changes one rebuilds the index. |
//! | Operators, text search configurations and dictionaries | Likewise. |
//! | Tables | The function fails if it uses one. |
//! | Anything else, such as the time | UPDATE and DELETE fail if the old entries are not found. |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_catalog::definition::Reference;
use sql_catalog::{Catalog, ColumnDescriptor, RoutineDescriptor};
use sql_context::names::{is_temporary_schema, quote_identifier};
use sql_context::{SessionBase, SessionView};
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_types::identifiers::name_list;

use super::names::normalize;
use crate::tree::{Expr, Op, RoutineCall};

/// The settings besides `search_path` that the results of built-in functions depend on.
const STORED_SETTINGS: [&str; 6] =
    ["TimeZone", "DateStyle", "IntervalStyle", "extra_float_digits", "bytea_output", "default_text_search_config"];

/// The keywords of constructs that apply operators without naming them.
const IMPLIED_OPERATORS: [(&[&str], &[&str]); 6] = [
    (&["case", "distinct", "natural", "nullif", "using"], &["="]),
    (&["in"], &["=", "<>"]),
    (&["between"], &["<", "<=", ">", ">="]),
    (&["like"], &["~~", "!~~"]),
    (&["ilike"], &["~~*", "!~~*"]),
    (&["similar"], &["~", "!~"]),
];

/// The user functions that an index expression may execute. Calls in dynamic SQL are not found.
pub struct Reachable {
    /// By OID. A name in a body reaches all of its overloads.
    pub functions: BTreeMap<u32, Arc<RoutineDescriptor>>,
    /// The called names that match no user function, such as those of built-in functions.
    pub unmatched: BTreeSet<String>,
}

impl Reachable {
    /// The functions that the writers of an index reach.
    pub fn of(catalog: &Catalog, column: &ColumnDescriptor) -> Self {
        Self::along(catalog, column, search_path(&column.function_settings).unwrap_or_default())
    }

    fn along(catalog: &Catalog, column: &ColumnDescriptor, path: Vec<String>) -> Self {
        let mut reachable = Reachable { functions: BTreeMap::new(), unmatched: BTreeSet::new() };
        let mut visited = BTreeSet::new();
        let mut pending = Vec::from_iter(column.called_functions().map(|id| (id, path.clone())));
        while let Some((id, path)) = pending.pop() {
            let Some(routine) = catalog.routine(id).filter(|_| visited.insert((id, path.clone()))) else { continue };
            reachable.functions.insert(id, routine.clone());
            pending.extend(routine.support_routines().map(|id| (id, path.clone())));

            let database_id = catalog.schema_by_id(routine.schema_id).map_or(0, |schema| schema.database_id);
            let path = search_path(&routine.settings).unwrap_or(path);
            let defaults = routine.parameters.iter().flat_map(|parameter| &parameter.default);
            let trees = defaults.chain(routine.resolved_statements()).filter_map(|stored| stored.resolved());
            for reference in trees.flat_map(|tree| tree.references()) {
                if let Reference::Routine(callee) = reference {
                    pending.push((callee, path.clone()));
                }
            }
            if routine.standard_body.is_some() {
                continue;
            }
            pending.extend(operators_in(catalog, database_id, &routine.body).into_iter().map(|id| (id, path.clone())));
            // The text does not show which casts it applies.
            let casts = catalog.user_casts(database_id).filter_map(|cast| cast.function.and(Some(cast.id)));
            pending.extend(casts.map(|id| (id, path.clone())));
            for (qualifier, name) in sql_parser::called_names(&routine.body) {
                let schemas = qualifier.map_or_else(|| path.clone(), |schema| vec![normalize(&schema)]);
                let schemas = schemas.iter().filter(|name| !is_temporary_schema(name));
                let schemas: Vec<u32> =
                    schemas.filter_map(|name| Some(catalog.schema(database_id, name)?.id)).collect();

                let name = normalize(&name);
                let callees = catalog.routines_named(&schemas, &name);
                pending.extend(callees.iter().map(|callee| (callee.id, path.clone())));
                reachable.unmatched.extend(callees.is_empty().then_some(name));
            }
        }
        reachable
    }
}

/// The user-defined operators of a database whose symbols occur in a function's body, or are implied there.
fn operators_in(catalog: &Catalog, database_id: u32, body: &str) -> Vec<u32> {
    let runs = body.split(|c: char| !"+-*/<>=~!@#%^&|`?".contains(c)).filter(|run| !run.is_empty());
    // A sign may follow an operator without a space.
    let symbols = runs.flat_map(|run| [run, run.trim_end_matches(['+', '-']), &run[..1]]);
    let mut symbols = BTreeSet::from_iter(symbols.map(|symbol| if symbol == "!=" { "<>" } else { symbol }));
    for word in body.split(|c: char| !c.is_alphabetic() && c != '_') {
        let implied =
            IMPLIED_OPERATORS.iter().find(|(words, _)| words.iter().any(|own| own.eq_ignore_ascii_case(word)));
        symbols.extend(implied.into_iter().flat_map(|(_, symbols)| symbols.iter().copied()));
    }
    symbols.retain(|symbol| catalog.has_routine_named(symbol));

    let mut found = Vec::new();
    for symbol in symbols {
        for schema in catalog.schemas().filter(|schema| schema.database_id == database_id) {
            found.extend(catalog.operators_named(&[schema.id], symbol).iter().map(|operator| operator.id));
        }
    }
    found
}

/// The settings to store with a new index expression that calls user functions.
///
/// A dump is restored with an empty search path, so the schemas of those functions and `public` are appended.
pub fn settings_to_store(context: FunctionContext<'_>, column: &ColumnDescriptor) -> Vec<(String, String)> {
    let FunctionContext { catalog, session } = context;
    let homes = column.called_functions().filter_map(|id| catalog.schema_by_id(catalog.routine(id)?.schema_id));

    let mut path = catalog.explicit_path(session);
    path.extend(homes.map(|schema| schema.name.clone()).chain(["public", "pg_temp"].map(String::from)));
    let mut seen = BTreeSet::new();
    path.retain(|name| !is_temporary_schema(name) && seen.insert(name.clone()));
    let path = format_path(&path);

    let current = |name: &str| Some((name.to_owned(), session.settings.show(name).ok()?.to_owned()));
    STORED_SETTINGS.into_iter().filter_map(current).chain([("search_path".to_owned(), path)]).collect()
}

/// Renames a schema in the stored search path of an index expression.
pub fn rename_stored_schema(column: &mut ColumnDescriptor, old: &str, new: &str) {
    for (_, value) in column.function_settings.iter_mut().filter(|(name, _)| name == "search_path") {
        let path = name_list(value).into_iter().flatten().map(|name| if name == old { new.to_owned() } else { name });
        *value = format_path(&Vec::from_iter(path));
    }
}

/// Whether the session's search path leads to the same functions as the index's.
pub(super) fn resolves_alike(context: FunctionContext<'_>, column: &ColumnDescriptor) -> bool {
    let in_session = Reachable::along(context.catalog, column, context.catalog.usable_path(context.session));
    in_session.functions.keys().eq(Reachable::of(context.catalog, column).functions.keys())
}

/// The session with the stored settings of an index expression.
pub(super) fn stored_view(session: &SessionView, column: &ColumnDescriptor) -> Result<Arc<SessionView>, SqlError> {
    let mut base = SessionBase::clone(session);
    column.function_settings.iter().try_for_each(|(name, value)| base.settings.put(name, value))?;
    base.search_path = search_path(&column.function_settings).unwrap_or_default();

    let mut types = session.types.clone();
    types.timezone = base.settings.timezone;
    types.style = base.settings.style;
    Ok(Arc::new(SessionView { base: Arc::new(base), types }))
}

/// Makes the calls in an index expression run with its stored settings. A function's own SET clauses take precedence.
pub(super) fn attach_settings(expr: &mut Expr, column: &ColumnDescriptor, owner: u32) {
    let mut pending = vec![expr];
    while let Some(Expr { op, args, .. }) = pending.pop() {
        if let Op::Routine(call) = op {
            let settings = [&column.function_settings[..], &call.routine.settings].concat();
            *call = Arc::new(RoutineCall {
                routine: Arc::new(RoutineDescriptor { settings, ..RoutineDescriptor::clone(&call.routine) }),
                types: call.types.clone(),
                result: call.result.clone(),
                index_owner: Some(owner),
                is_rechecked: false,
                definition_of: None,
                is_in_select_list: false,
            });
        }
        pending.extend(args.iter_mut());
    }
}

fn search_path(settings: &[(String, String)]) -> Option<Vec<String>> {
    settings.iter().find(|(name, _)| name == "search_path").and_then(|(_, value)| name_list(value))
}

fn format_path(path: &[String]) -> String {
    Vec::from_iter(path.iter().map(|name| quote_identifier(name))).join(", ")
}
