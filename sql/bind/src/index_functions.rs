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
//! | Objects that other roles create later | The index stores a scope, outside of which its names find nothing. |
//! | Tables | The function fails if it uses one. |
//! | Anything else, such as the time | UPDATE and DELETE fail if the old entries are not found. |

mod arguments;
mod reachable;
mod scope;

pub use self::reachable::Reachable;
pub use self::scope::{changed_scope, frozen_scope, new_scope};

use std::collections::BTreeSet;
use std::sync::Arc;

use self::reachable::Depth;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Catalog, ColumnDescriptor, RoutineDescriptor};
use sql_context::names::{is_temporary_schema, quote_identifier};
use sql_context::{SessionBase, SessionView};
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_types::PgType;
use sql_types::identifiers::name_list;

use crate::tree::{Expr, Op, RoutineCall};

/// The settings besides `search_path` that the results of built-in functions depend on.
const STORED_SETTINGS: [&str; 6] =
    ["TimeZone", "DateStyle", "IntervalStyle", "extra_float_digits", "bytea_output", "default_text_search_config"];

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
pub(crate) fn resolves_alike(context: FunctionContext<'_>, column: &ColumnDescriptor) -> bool {
    let FunctionContext { catalog, session } = context;
    let in_index = Reachable::of(catalog, column);
    let path = catalog.usable_path(session);
    let in_session = Reachable::search(catalog, column, catalog.name_rules(session), &path, Depth::Calls);

    // Overloads that cannot take a call must not keep queries from using the index.
    let may_take_call = |caller: u32, callee: &RoutineDescriptor, yields: bool| {
        let inputs = callee.inputs().filter(|input| input.default.is_none());
        let mut types = inputs.filter_map(|input| catalog.type_of(input.ty).ok()?.base.user_oid());
        let is_newer = catalog.name_rules(session).within(Some(caller)).is_newer_than_body(callee);
        let mut rivals = in_index.functions.values().filter(|known| known.name == callee.name);
        let always_loses = yields
            && rivals.all(|rival| {
                is_newer
                    && rival.schema_id == callee.schema_id
                    && in_index.calls.get(&(caller, rival.id)) != Some(&true)
            });
        !always_loses && types.all(|id| in_index.types.contains(&id))
    };
    let is_new = |id: &u32| !in_index.functions.contains_key(id);
    let differs = |(&(caller, callee), &yields): (&(u32, u32), &bool)| match in_index.calls.get(&(caller, callee)) {
        Some(known) => *known != yields,
        None => !is_new(&caller) && catalog.routine(callee).is_some_and(|own| may_take_call(caller, own, yields)),
    };
    let occurs = |ty: PgType| ty.user_oid().is_none_or(|id| in_index.types.contains(&id));
    let mut casts = in_session.casts.keys().filter_map(|id| catalog.get::<sql_catalog::CastDescriptor>(*id));

    in_index.calls.keys().all(|call| in_session.calls.contains_key(call))
        && !in_session.calls.iter().any(differs)
        && !casts.any(|cast| !in_index.casts.contains_key(&cast.id) && occurs(cast.source) && occurs(cast.target))
}

/// The session with the stored settings of an index expression.
pub(crate) fn stored_view(
    context: FunctionContext<'_>,
    column: &ColumnDescriptor,
) -> Result<Arc<SessionView>, SqlError> {
    let FunctionContext { catalog, session } = context;
    let mut base = SessionBase::clone(session);
    settings_of(catalog, column).iter().try_for_each(|(name, value)| base.settings.put(name, value))?;
    base.search_path = search_path(&column.function_settings).unwrap_or_default();

    let mut types = session.types.clone();
    types.timezone = base.settings.timezone;
    types.style = base.settings.style;
    Ok(Context::with_names(Arc::clone(catalog), SessionView { base: Arc::new(base), types }).session)
}

/// Makes the calls in an index expression run with its stored settings. A function's own SET clauses take precedence.
pub(crate) fn attach_settings(catalog: &Catalog, expr: &mut Expr, column: &ColumnDescriptor) {
    let stored = settings_of(catalog, column);
    let mut pending = vec![expr];
    while let Some(Expr { op, args, .. }) = pending.pop() {
        if let Op::Routine(call) = op {
            let settings = [&stored[..], &call.routine.settings].concat();
            *call = Arc::new(RoutineCall {
                routine: Arc::new(RoutineDescriptor { settings, ..RoutineDescriptor::clone(&call.routine) }),
                types: call.types.clone(),
                result: call.result.clone(),
                is_for_index: true,
                is_rechecked: false,
                definition_of: None,
                is_in_select_list: false,
                is_authorized: false,
            });
        }
        pending.extend(args.iter_mut());
    }
}

fn settings_of(catalog: &Catalog, column: &ColumnDescriptor) -> Vec<(String, String)> {
    column.function_settings.iter().cloned().chain([catalog.scope_setting(column.scope.as_deref())]).collect()
}

fn search_path(settings: &[(String, String)]) -> Option<Vec<String>> {
    settings.iter().find(|(name, _)| name == "search_path").and_then(|(_, value)| name_list(value))
}

fn format_path(path: &[String]) -> String {
    Vec::from_iter(path.iter().map(|name| quote_identifier(name))).join(", ")
}
