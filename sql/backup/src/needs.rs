//! Finds the objects that a table needs in order to be read and written.
//!
//! ```text
//!   table ─ dependency graph ─▶ types, routines, collations, text search objects, extensions
//!                                         └ parsed body ─▶ more of those, operators, casts, relations
//! ```
//!
//! A quoted body is resolved only when it runs, so a name stands for all of its overloads. The result may therefore have
//! too much. It lacks only the objects whose names are computed.

mod directory;
mod mentions;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use sql_catalog::definition::{Constant, NodeKind, Reference, StoredDefinition};
use sql_catalog::pg_catalog::OperatorClass;
use sql_catalog::{Descriptor, Language, RoutineDescriptor, TableDescriptor};
use sql_types::PgType;
use sql_types::identifiers::name_list;

use self::directory::Directory;
use self::mentions::{Kind, Mention, Mentions};

/// The dependencies among the objects of one database.
pub struct Needs {
    directory: Directory,
    /// By the text of the body.
    parsed: RefCell<BTreeMap<String, Rc<Mentions>>>,
}

impl Needs {
    /// Takes a database, its schemas and their contents. An object may come in several revisions.
    pub fn new(objects: impl IntoIterator<Item = Descriptor>) -> Needs {
        let mut directory = Directory::default();
        objects.into_iter().for_each(|object| directory.insert(object));
        Needs { directory, parsed: RefCell::default() }
    }

    /// The OIDs of `roots`, of the objects `named`, and of all that those need. The search does not continue behind other
    /// relations, nor behind an object that `follows` rejects.
    pub fn of_objects(&self, roots: &[&Descriptor], named: &[u32], follows: &dyn Fn(u32) -> bool) -> BTreeSet<u32> {
        let mut search = Search::new(self);
        search.add(named.iter().copied());
        for root in roots {
            let columns = if let Descriptor::Table(table) = root { &table.columns[..] } else { &[] };
            let settings = Vec::from_iter(columns.iter().flat_map(|column| column.function_settings.iter().cloned()));
            search.start_in(root.schema_id().unwrap_or_default(), &settings);
            search.found.insert(root.id());
            search.object(root);
        }
        search.finish(follows)
    }

    /// The OIDs of the objects that decide the value of an expression, which is stored in a schema with these settings.
    pub fn of_expression(
        &self,
        schema_id: u32,
        expression: &StoredDefinition,
        settings: &[(String, String)],
    ) -> BTreeSet<u32> {
        let mut search = Search::new(self);
        search.start_in(schema_id, settings);
        search.definition(expression);
        search.finish(&|_| true)
    }

    /// Whether a table's rows can name objects that [`Needs::of_objects`] does not find, as a `regtype` column does.
    pub fn are_in_rows(table: &TableDescriptor) -> bool {
        use PgType::{Regclass, Regcollation, Regnamespace, Regoper, Regoperator, Regproc, Regprocedure, Regtype};
        stored_types(table).any(|ty| {
            matches!(
                ty,
                Regclass | Regcollation | Regnamespace | Regoper | Regoperator | Regproc | Regprocedure | Regtype
            )
        })
    }

    /// Whether a table's rows can name text search configurations or dictionaries.
    pub fn has_configurations(table: &TableDescriptor) -> bool {
        stored_types(table).any(is_text_search)
    }

    /// Whether a routine has a statement whose text is computed, so that it may use any object.
    pub fn has_dynamic_sql(&self, routine: &RoutineDescriptor) -> bool {
        self.mentions(routine).is_dynamic
    }

    fn mentions(&self, routine: &RoutineDescriptor) -> Rc<Mentions> {
        let parse = || Rc::new(Mentions::of(routine.language, &routine.body));
        self.parsed.borrow_mut().entry(routine.body.clone()).or_insert_with(parse).clone()
    }
}

/// One traversal. An object is visited once for each search path that it is reached with.
struct Search<'a> {
    needs: &'a Needs,
    directory: &'a Directory,
    /// The search path of the object at hand.
    path: Vec<String>,
    found: BTreeSet<u32>,
    visited: BTreeSet<(u32, Vec<String>)>,
    pending: Vec<(u32, Vec<String>)>,
    /// Operators, casts and computed fields, which are needed only if their types are.
    conditional: BTreeSet<(u32, Vec<String>)>,
}

impl<'a> Search<'a> {
    fn new(needs: &'a Needs) -> Self {
        Search {
            needs,
            directory: &needs.directory,
            path: Vec::new(),
            found: BTreeSet::new(),
            visited: BTreeSet::new(),
            pending: Vec::new(),
            conditional: BTreeSet::new(),
        }
    }

    /// Assumes the likely search paths of those who write to a table in this schema.
    fn start_in(&mut self, schema_id: u32, settings: &[(String, String)]) {
        self.path = self.directory.schema_names(schema_id).chain(["public"]).map(str::to_owned).collect();
        self.path.extend(search_path(settings).chain(search_path(&self.directory.settings)));
        self.default_configuration(settings);
    }

    fn finish(mut self, follows: &dyn Fn(u32) -> bool) -> BTreeSet<u32> {
        let directory = self.directory;
        loop {
            while let Some((id, path)) = self.pending.pop() {
                self.found.insert(id);
                if !self.visited.insert((id, path.clone())) || !follows(id) {
                    continue;
                }
                for object in directory.revisions(id) {
                    self.path.clone_from(&path);
                    match object {
                        Descriptor::Table(_) => {}
                        Descriptor::Sequence(sequence) => self.add([sequence.schema_id]),
                        _ => self.object(object),
                    }
                }
            }

            let unvisited = self.conditional.difference(&self.visited);
            self.pending = unvisited.filter(|(id, _)| self.has_operands(*id)).cloned().collect();
            if self.pending.is_empty() {
                return self.found;
            }
        }
    }

    /// Whether values of an operator's or a cast's types can occur. One operand of an operator may be a literal.
    fn has_operands(&self, id: u32) -> bool {
        let (types, is_cast) = match self.directory.revisions(id).first() {
            Some(Descriptor::Routine(routine)) => {
                (Vec::from_iter(routine.inputs().map(|input| input.ty.pg_type())), false)
            }
            Some(Descriptor::Cast(cast)) => (vec![cast.source, cast.target], true),
            _ => return true,
        };
        let providers = types.into_iter().filter_map(|ty| self.directory.provider(ty.oid()));
        let are_found = Vec::from_iter(providers.map(|id| self.found.contains(&id)));
        !are_found.contains(&false) || (!is_cast && are_found.contains(&true))
    }

    fn object(&mut self, object: &Descriptor) {
        match object {
            Descriptor::Table(table) => self.table(table),
            Descriptor::Routine(routine) => self.routine(routine),
            Descriptor::Type(ty) => self.add(ty.pg_type().multirange().map(PgType::oid)),
            _ => {}
        }

        let extension = self.directory.extensions.get(&object.id()).copied();
        self.add(object.edges().iter().map(|edge| edge.referenced.descriptor).chain(extension));
        object.stored_definitions().into_iter().for_each(|definition| self.definition(definition));
    }

    fn table(&mut self, table: &TableDescriptor) {
        self.add(table.types.iter().map(|ty| ty.id));
        if Needs::has_configurations(table) {
            self.any_configuration();
        }

        // An exclusion constraint works without the extension of its operator classes, but its dump does not.
        for index in table.indexes.iter().filter(|index| index.exclusion.is_some()) {
            let keys = index.declared_column_ids().filter_map(|id| table.column_by_id(id));
            self.add(keys.filter_map(|column| Some(OperatorClass::of_column(index, column).ok()?.id)));
        }

        // The arguments of a trigger often name a sequence, a table or a configuration.
        for argument in table.triggers.iter().flat_map(|trigger| &trigger.arguments) {
            self.string(Kind::Relation, argument);
            self.string(Kind::TextSearch, argument);
        }
    }

    fn routine(&mut self, routine: &RoutineDescriptor) {
        let own_path = Vec::from_iter(search_path(&routine.settings));
        if !own_path.is_empty() {
            self.path = own_path;
        }
        self.default_configuration(&routine.settings);
        if routine.standard_body.is_some() || routine.language == Language::Internal {
            return;
        }

        let mentions = self.needs.mentions(routine);
        mentions.names.iter().for_each(|mention| self.mention(mention));
        if mentions.computes_configuration {
            self.any_configuration();
        }
        // The text does not show implicit casts.
        self.conditional.extend(self.directory.casts.iter().map(|id| (*id, self.path.clone())));
    }

    fn definition(&mut self, definition: &StoredDefinition) {
        let Some(tree) = definition.resolved() else { return };
        self.add(tree.references().into_iter().filter_map(|reference| match reference {
            Reference::Object(PgType::Oid, _) => None,
            Reference::Routine(id) | Reference::Extension(id) | Reference::Object(_, id) => Some(id),
            _ => None,
        }));

        for node in &tree.nodes {
            self.add([node.ty.declared().oid(), node.ty.collation.oid()]);
            match (&node.kind, node.args.first().map(|id| &tree[*id].kind)) {
                (NodeKind::Constant(_), _) => {}
                _ if is_text_search(node.ty.base) => self.any_configuration(),
                (_, Some(NodeKind::Constant(Constant::Text(name)))) if node.ty.base == PgType::Regclass => {
                    self.string(Kind::Relation, name);
                }
                _ => {}
            }
        }
    }

    fn default_configuration(&mut self, settings: &[(String, String)]) {
        for (_, value) in settings.iter().filter(|(name, _)| name == "default_text_search_config") {
            self.string(Kind::TextSearch, value);
        }
    }

    fn any_configuration(&mut self) {
        self.add(self.directory.text_search.clone());
    }

    fn string(&mut self, kind: Kind, text: &str) {
        if let Some(mention) = Mention::in_string(kind, text) {
            self.mention(&mention);
        }
    }

    fn mention(&mut self, mention: &Mention) {
        let ids = self.directory.resolve(mention, &self.path);
        match mention.kind {
            Kind::Operator | Kind::Field => self.conditional.extend(ids.into_iter().map(|id| (id, self.path.clone()))),
            _ => self.add(ids),
        }
    }

    fn add(&mut self, oids: impl IntoIterator<Item = u32>) {
        let ids = BTreeSet::from_iter(oids.into_iter().filter_map(|oid| self.directory.provider(oid)));
        self.pending.extend(ids.into_iter().map(|id| (id, self.path.clone())));
    }
}

/// The types of a table's values, of their elements and of their fields.
fn stored_types(table: &TableDescriptor) -> impl Iterator<Item = PgType> {
    let fields = table.types.iter().flat_map(|ty| ty.attributes()).map(|field| field.ty.base);
    table.columns.iter().map(|column| column.ty).chain(fields).map(|ty| ty.element().unwrap_or(ty))
}

fn is_text_search(ty: PgType) -> bool {
    matches!(ty, PgType::Regconfig | PgType::Regdictionary)
}

fn search_path(settings: &[(String, String)]) -> impl Iterator<Item = String> {
    settings.iter().filter(|(name, _)| name == "search_path").filter_map(|(_, value)| name_list(value)).flatten()
}
