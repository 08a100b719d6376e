//! Finds the objects that the functions of an index expression may use. Bodies are text, so it errs on the side of more.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_catalog::definition::{Constant, NodeKind, Reference, StoredDefinition};
use sql_catalog::{
    Catalog, ColumnDescriptor, Extension, NameRules, ParameterMode, RoutineDescriptor, TypeDefinition, UserCast,
};
use sql_context::ObjectClass;
use sql_types::{PgType, Type, unicode};

use super::arguments::{Arguments, has_fixed_inputs};
use super::search_path;
use crate::expressions::call::{built_in_accepts, has_built_in_name};
use crate::names::normalize;

/// The keywords of constructs that apply operators without naming them.
const IMPLIED_OPERATORS: [(&[&str], &[&str]); 6] = [
    (&["case", "distinct", "natural", "nullif", "using"], &["="]),
    (&["in"], &["=", "<>"]),
    (&["between"], &["<", "<=", ">", ">="]),
    (&["like"], &["~~", "!~~"]),
    (&["ilike"], &["~~*", "!~~*"]),
    (&["similar"], &["~", "!~"]),
];

/// The user-defined objects that an index expression may use. All numbers are OIDs.
#[derive(Default)]
pub struct Reachable {
    /// The functions and operators that it may execute. A call reaches all overloads that may take it.
    pub functions: BTreeMap<u32, Arc<RoutineDescriptor>>,
    /// The casts that it may apply and that call functions, each with its owner.
    pub casts: BTreeMap<u32, u32>,
    /// Pairs of a caller and a callee among those, and whether the callee yields to other overloads.
    pub calls: BTreeMap<(u32, u32), bool>,
    /// The called names that match no function at all.
    pub unmatched: BTreeSet<String>,
    /// The objects of all kinds that its names may resolve to.
    pub seen: BTreeSet<u32>,
    /// By function, kind of object and word: the first such object on the search path, or 0 for none of a user's.
    pub meanings: BTreeMap<(u32, &'static str, String), u32>,
    /// Whether it may choose a text search configuration or dictionary at run time.
    pub computes_configuration: bool,
    /// The objects that have a matching name, but are out of its scope.
    pub ignored: BTreeSet<u32>,
    /// The functions that it calls with their schema.
    pub(super) qualified: BTreeSet<u32>,
    /// The types that its values may have.
    pub(super) types: BTreeSet<u32>,
}

/// How far a search goes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    /// The calls that a body spells out.
    Calls,
    /// Also dynamic SQL, computed fields and the constraints of domains.
    Mentions,
}

impl Reachable {
    /// The objects that the writers of an index reach. Calls in dynamic SQL are not found.
    pub fn of(catalog: &Catalog, column: &ColumnDescriptor) -> Self {
        let path = search_path(&column.function_settings).unwrap_or_default();
        Self::search(catalog, column, catalog.name_rules_of_index(column.scope.as_deref()), &path, Depth::Calls)
    }

    /// The OIDs of its functions, operators and casts.
    pub fn executed(&self) -> impl Iterator<Item = u32> {
        self.functions.keys().chain(self.casts.keys()).copied()
    }

    pub(super) fn search<'a>(
        catalog: &'a Catalog,
        column: &ColumnDescriptor,
        rules: NameRules<'a>,
        path: &[String],
        depth: Depth,
    ) -> Self {
        let home = column.called_functions().find_map(|id| catalog.schema_by_id(catalog.routine(id)?.schema_id));
        let mut search = Search {
            catalog,
            database_id: home.map_or(0, |schema| schema.database_id),
            rules,
            depth,
            pending: Vec::new(),
            body_paths: BTreeSet::new(),
            has_dynamic_sql: false,
            found: Reachable::default(),
        };
        column.generated.iter().for_each(|stored| search.definition(stored, path));
        column.function_settings.iter().for_each(|setting| search.setting(setting, path));

        let mut visited = BTreeSet::new();
        while !search.pending.is_empty() {
            for (id, path) in std::mem::take(&mut search.pending) {
                if let Some(routine) = catalog.routine(id).filter(|_| visited.insert((id, path.clone()))) {
                    search.routine(routine, &search_path(&routine.settings).unwrap_or(path));
                }
            }
            search.casts();
            search.pending.retain(|call| catalog.routine(call.0).is_some() && !visited.contains(call));
        }

        if search.found.computes_configuration {
            search.text_search_objects();
        }
        search.found
    }
}

struct Search<'a> {
    catalog: &'a Catalog,
    database_id: u32,
    rules: NameRules<'a>,
    depth: Depth,
    /// Functions to visit, with the search paths of their callers.
    pending: Vec<(u32, Vec<String>)>,
    /// The search paths of the quoted bodies so far.
    body_paths: BTreeSet<Vec<String>>,
    has_dynamic_sql: bool,
    found: Reachable,
}

impl Search<'_> {
    fn routine(&mut self, routine: &Arc<RoutineDescriptor>, path: &[String]) {
        self.found.functions.insert(routine.id, routine.clone());
        self.pending.extend(routine.support_routines().map(|id| (id, path.to_vec())));
        routine.types().for_each(|ty| self.value_type(&ty.pg_type().into(), path));

        let defaults = routine.parameters.iter().flat_map(|parameter| &parameter.default);
        defaults.chain(routine.resolved_statements()).for_each(|stored| self.definition(stored, path));
        routine.settings.iter().for_each(|setting| self.setting(setting, path));
        if routine.standard_body.is_some() || routine.body.is_empty() {
            return;
        }

        let words = words_in(&routine.body);
        let schemas = self.schema_ids(path.iter().chain(&words));
        self.body_paths.insert(path.to_vec());
        self.has_dynamic_sql |= words.contains("execute");
        self.found.computes_configuration |=
            ["execute", "regconfig", "regdictionary", "set_config"].iter().any(|word| words.contains(*word));

        self.calls(routine, path);
        self.operators(routine, &words, &schemas, path);
        self.named_types(routine, &words, &schemas, path);
        self.named_objects(routine.id, &words, &schemas);
        if self.depth == Depth::Mentions {
            self.mentions(routine, &words, &schemas, path);
        }
    }

    fn definition(&mut self, stored: &StoredDefinition, path: &[String]) {
        let Some(tree) = stored.resolved() else { return };
        for reference in tree.references() {
            if let Reference::Routine(callee) = reference {
                self.pending.push((callee, path.to_vec()));
            }
        }

        for node in &tree.nodes {
            match &node.kind {
                NodeKind::Constant(Constant::Object(id)) => self.found.seen.extend([*id]),
                _ => self.value_type(&node.ty, path),
            }
        }
    }

    fn setting(&mut self, (name, value): &(String, String), path: &[String]) {
        if name == "default_text_search_config" {
            let words = words_in(value);
            let schemas = self.schema_ids(path.iter().chain(&words));
            self.named_objects(0, &words, &schemas);
        }
    }

    fn calls(&mut self, caller: &RoutineDescriptor, path: &[String]) {
        let catalog = self.catalog;
        let rules = self.rules.clone().along(path).within(Some(caller.id));
        for site in sql_parser::call_sites(&caller.body) {
            let name = normalize(&site.name);
            let qualifier = site.qualifier.as_ref().map(normalize);
            let schemas = self.schema_ids(qualifier.as_ref().map_or(path, std::slice::from_ref));

            let arguments = Arguments::of(caller, &site);
            let database_id = self.database_id;
            let fits = |routine: &RoutineDescriptor| arguments.may_fit(catalog, database_id, routine);
            let mut callees = catalog.overloads(&schemas, &name, false, |id| {
                self.found.qualified.extend(qualifier.as_ref().map(|_| id));
                // One that does not fit still hides those with its signature.
                if catalog.routine(id).is_some_and(|own| fits(own)) { self.notes(id) } else { rules.sees(id) }
            });

            let extension = catalog.extension_with(&schemas, &name).map(|own| own.id).filter(|id| rules.sees(*id));
            if callees.is_empty() && extension.is_none() && !has_built_in_name(&name) {
                self.found.unmatched.insert(name);
                continue;
            }

            callees.retain(|callee| fits(callee) && (qualifier.is_some() || !always_yields(&rules, callee)));
            let has_winner = callees
                .iter()
                .any(|own| has_fixed_inputs(own) && arguments.are_exact_for(own) && !may_yield(&rules, own));
            if has_winner && !has_built_in_name(&name) {
                callees.retain(|own| !has_fixed_inputs(own) || arguments.are_exact_for(own));
            }

            callees.iter().for_each(|callee| self.call(caller.id, callee.id, path));
            if !callees.is_empty() {
                self.found.meanings.insert((caller.id, "extension", name), extension.unwrap_or(0));
            }
        }
    }

    /// The operators whose symbols occur in a body, or are implied there.
    fn operators(&mut self, caller: &RoutineDescriptor, words: &BTreeSet<String>, schemas: &[u32], path: &[String]) {
        let catalog = self.catalog;
        let runs = caller.body.split(|c: char| !"+-*/<>=~!@#%^&|`?".contains(c)).filter(|run| !run.is_empty());
        // A sign may follow an operator without a space.
        let symbols = runs.flat_map(|run| [run, run.trim_end_matches(['+', '-']), &run[..1]]);
        let mut symbols = BTreeSet::from_iter(symbols.map(|symbol| if symbol == "!=" { "<>" } else { symbol }));
        for (keywords, implied) in IMPLIED_OPERATORS {
            if keywords.iter().any(|keyword| words.contains(*keyword)) {
                symbols.extend(implied.iter().copied());
            }
        }

        for symbol in symbols.into_iter().filter(|symbol| catalog.has_routine_named(symbol)) {
            for operator in schemas.iter().flat_map(|schema| catalog.operators_named(&[*schema], symbol)) {
                if self.notes(operator.id) {
                    self.call(caller.id, operator.id, path);
                }
            }
        }
    }

    fn named_types(&mut self, routine: &RoutineDescriptor, words: &BTreeSet<String>, schemas: &[u32], path: &[String]) {
        let catalog = self.catalog;
        for word in words {
            let named = |schema: &u32| {
                catalog.type_in(*schema, word).or_else(|| catalog.type_in(*schema, word.strip_prefix('_')?))
            };
            for ty in schemas.iter().filter_map(named) {
                let id = ty.pg_type().relation().unwrap_or(ty.id);
                if self.notes(id) {
                    self.found.meanings.entry((routine.id, "type", word.clone())).or_insert(id);
                    self.value_type(&ty.pg_type().into(), path);
                }
            }
        }
    }

    /// Collations, text search objects and extensions.
    fn named_objects(&mut self, routine_id: u32, words: &BTreeSet<String>, schemas: &[u32]) {
        let catalog = self.catalog;
        for schema in schemas {
            for object in catalog.user_objects().filter(|own| own.schema_id == *schema && words.contains(&own.name)) {
                if self.notes(object.id) && object.class() == ObjectClass::Collation {
                    self.found.meanings.entry((routine_id, "collation", object.name.clone())).or_insert(object.id);
                }
            }
        }

        let is_named = |extension: &Extension| {
            extension.function_names().any(|name| words.contains(name) && !Extension::is_always_there(name))
                || extension.pg_types().any(|ty| words.contains(ty.typname()))
        };
        for installed in catalog.extensions().filter(|own| schemas.contains(&own.schema_id)) {
            if words.contains("execute") || Extension::named(&installed.name).is_some_and(is_named) {
                self.notes(installed.id);
            }
        }
    }

    /// The functions that a body may call without parentheses, or in dynamic SQL, which can also compute a name.
    fn mentions(&mut self, caller: &RoutineDescriptor, words: &BTreeSet<String>, schemas: &[u32], path: &[String]) {
        let catalog = self.catalog;
        let is_dynamic = words.contains("execute");
        let body = caller.body.to_lowercase().replace('"', "");
        let is_field = |name: &str| body.split(&format!(".{name}")).skip(1).any(|rest| !rest.starts_with('('));

        for routine in catalog.routines().filter(|routine| routine.operator.is_none()) {
            let is_named = words.contains(&routine.name)
                && schemas.contains(&routine.schema_id)
                && (is_dynamic || is_field(&routine.name.to_lowercase()));
            let may_be_computed = is_dynamic && routine.owner == caller.owner && self.is_local(routine.schema_id);
            if (is_named || may_be_computed) && self.notes(routine.id) {
                self.call(caller.id, routine.id, path);
            }
        }
    }

    /// A body does not show which casts it applies, but it needs values of both types.
    fn casts(&mut self) {
        if self.body_paths.is_empty() {
            return;
        }

        let occurs = |ty: PgType| self.has_dynamic_sql || ty.user_oid().is_none_or(|id| self.found.types.contains(&id));
        let may_apply = |cast: &UserCast| occurs(cast.source) && occurs(cast.target);
        for cast in Vec::from_iter(self.catalog.user_casts(self.database_id).filter(may_apply)) {
            let owner = self.catalog.header(cast.id).and_then(|cast| cast.owner);
            if !self.notes(cast.id) {
                continue;
            }
            let Some((function, owner)) = cast.function.zip(owner) else { continue };

            self.found.casts.insert(cast.id, owner);
            for path in self.body_paths.clone() {
                [cast.source, cast.target].into_iter().for_each(|ty| self.value_type(&ty.into(), &path));
                self.pending.push((function, path));
            }
        }
    }

    fn text_search_objects(&mut self) {
        let catalog = self.catalog;
        for object in catalog.user_objects() {
            if object.class() != ObjectClass::Collation && self.is_local(object.schema_id) {
                self.notes(object.id);
            }
        }
    }

    /// Records a type and all types within it.
    fn value_type(&mut self, ty: &Type, path: &[String]) {
        let catalog = self.catalog;
        let mut pending = vec![ty.clone()];
        while let Some(ty) = pending.pop() {
            self.found.computes_configuration |=
                matches!(ty.base.element().unwrap_or(ty.base), PgType::Regconfig | PgType::Regdictionary);
            if let Some(extension) = catalog.extension_of_type(self.database_id, ty.base) {
                self.notes(extension.id);
            }

            let Some(own) = ty.declared().user_oid().and_then(|id| catalog.type_by_id(id)) else {
                pending.extend(ty.fields.iter().flat_map(|fields| fields.iter()).map(|field| field.ty.clone()));
                continue;
            };
            if !self.found.types.insert(own.id) {
                continue;
            }

            match &own.definition {
                TypeDefinition::Composite(fields) => pending.extend(fields.iter().map(|field| field.ty.clone())),
                TypeDefinition::Domain(domain) => pending.push(domain.over.clone()),
                TypeDefinition::Range(_) | TypeDefinition::Multirange(_) => {
                    let relatives = [own.pg_type().subtype(), own.pg_type().range(), own.pg_type().multirange()];
                    pending.extend(relatives.into_iter().flatten().map(Type::from));
                }
                TypeDefinition::Enum(_) => {}
            }
            if self.depth == Depth::Mentions {
                // An assignment may convert to it by name.
                self.notes(own.pg_type().relation().unwrap_or(own.id));
                own.stored_definitions().for_each(|stored| sql_error::stack::level(|| self.definition(stored, path)));
            }
        }
    }

    fn call(&mut self, caller: u32, callee: u32, path: &[String]) {
        let rules = self.rules.clone().along(path).within(Some(caller));
        let yields = self.catalog.routine(callee).is_some_and(|own| may_yield(&rules, own));

        self.found.calls.insert((caller, callee), yields);
        self.pending.push((callee, path.to_vec()));
    }

    /// Records an object with a matching name, and returns whether it is in scope.
    fn notes(&mut self, id: u32) -> bool {
        let is_seen = self.rules.sees(id);
        let ids = if is_seen { &mut self.found.seen } else { &mut self.found.ignored };
        ids.insert(id);
        is_seen
    }

    fn schema_ids<'n>(&self, names: impl IntoIterator<Item = &'n String>) -> Vec<u32> {
        let schemas = names.into_iter().filter_map(|name| self.catalog.schema(self.database_id, name));
        schemas.map(|schema| schema.id).filter(|id| self.is_local(*id)).collect()
    }

    /// Whether a schema is a permanent one of the index's database.
    fn is_local(&self, schema_id: u32) -> bool {
        self.catalog.schema_by_id(schema_id).is_some_and(|schema| schema.database_id == self.database_id)
            && !self.catalog.is_temporary(schema_id)
    }
}

/// Whether a routine leaves a call to a built-in or older overload, if one fits.
fn may_yield(rules: &NameRules<'_>, routine: &RoutineDescriptor) -> bool {
    !rules.may_take_call(routine.id, routine.inputs().map(|input| input.ty.pg_type()))
        && (rules.is_newer_than_body(routine)
            || routine.operator.is_some()
            || has_built_in_name(&routine.name)
            || rules.rival_extension(routine).is_some())
}

/// Whether a built-in or an extension's function takes the unqualified calls that fit a routine.
fn always_yields(rules: &NameRules<'_>, routine: &RoutineDescriptor) -> bool {
    let types = Vec::from_iter(routine.inputs().map(|input| Type::from(input.ty.pg_type())));
    routine.inputs().all(|input| input.default.is_none() && input.mode != ParameterMode::Variadic)
        && !rules.may_take_call(routine.id, types.iter().map(Type::declared))
        && (built_in_accepts(&routine.name, &types, false)
            || (rules.rival_extension(routine).is_some() && sql_functions::resolve(&routine.name, &types).is_ok()))
}

/// Everything in a text that may be a name, also within strings.
fn words_in(text: &str) -> BTreeSet<String> {
    let is_separator = |c: char| c.is_ascii() && !c.is_ascii_alphanumeric() && c != '_';
    // A dollar sign is part of a name, or of a quote.
    let plain = text.split(is_separator).chain(text.split(|c| is_separator(c) && c != '$'));
    let quoted = text.split('"').skip(1).map(str::to_owned);
    plain.filter(|word| !word.is_empty()).map(unicode::lowercase).chain(quoted).collect()
}
