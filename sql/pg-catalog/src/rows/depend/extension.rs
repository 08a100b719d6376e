//! The rows of `pg_depend` for the members of extensions and for their users.
//!
//! The dependency graph has an edge to the extension where PostgreSQL has one to a member. This module finds the member.

use sql_catalog::definition::{Callee, Node, NodeKind, Reference, Tree};
use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::{Context, OperatorClass};
use sql_catalog::{Extension, ExtensionDescriptor, ExtensionMember};
use sql_types::PgType;

use super::{Dependency, Entry};

/// The extensions of the session's database.
pub(super) struct Installed<'a> {
    context: &'a Context,
    members: Vec<(&'a ExtensionDescriptor, ExtensionMember)>,
}

impl<'a> Installed<'a> {
    pub fn of(context: &'a Context) -> Self {
        Installed { context, members: context.extension_members().collect() }
    }

    /// The types, functions, operators and dictionaries of extensions that an object uses.
    pub fn used_by(&self, object: ObjectAddress) -> Vec<Entry> {
        let Some(descriptor) = self.context.catalog.descriptor(object.descriptor) else { return Vec::new() };
        let trees = Vec::from_iter(descriptor.definitions_of(object.part).into_iter().filter_map(|own| own.resolved()));

        // The edges of an expression include the types of all its nodes.
        if trees.is_empty() {
            let edges = descriptor.edges().into_iter().filter(|edge| edge.dependent == object);
            let ids = edges.map(|edge| edge.referenced.descriptor);
            return ids.filter_map(|id| type_entry(id).or_else(|| self.dictionary(id))).collect();
        }

        let declared = if object.part == Part::Whole { descriptor.signature_types() } else { Vec::new() };
        let mut used = Vec::from_iter(declared.into_iter().filter_map(|ty| type_entry(ty.oid())));
        for tree in trees {
            used.extend(tree.nodes.iter().filter_map(|node| self.used_by_node(tree, node)));
            for reference in tree.references() {
                if let Reference::Object(PgType::Regdictionary, id) = reference {
                    used.extend(self.dictionary(id));
                }
            }
        }
        used
    }

    fn used_by_node(&self, tree: &Tree, node: &Node) -> Option<Entry> {
        let (extension_id, name, is_operator) = match &node.kind {
            NodeKind::Constant(_) | NodeKind::Cast | NodeKind::ImplicitCast => {
                return type_entry(node.ty.declared().oid());
            }
            NodeKind::Operator { symbol, extension } => (*extension, symbol, true),
            NodeKind::Call(call) => match &call.callee {
                Callee::Extension(id, name) => (Some(*id), name, false),
                Callee::BuiltIn(name) => (None, name, false),
                _ => return None,
            },
            _ => return None,
        };

        // The overloads of built-in names for an extension's types are stored without the extension.
        let arguments = Vec::from_iter(node.args.iter().map(|id| tree[*id].ty.base.oid()));
        let takes_own_type = |member: &ExtensionMember| {
            member
                .args
                .iter()
                .zip(&arguments)
                .any(|(declared, given)| declared == given && type_entry(*given).is_some())
        };
        let own = self.members.iter().filter(|(extension, member)| {
            member.name == name
                && member.operator_of.is_some() == is_operator
                && extension_id.map_or_else(|| takes_own_type(member), |id| id == extension.id)
        });

        // Literals and polymorphic parameters do not match exactly.
        let mismatches = |member: &&ExtensionMember| {
            let differing = member.args.iter().zip(&arguments).filter(|(declared, given)| declared != given).count();
            (member.args.len().abs_diff(arguments.len()), differing)
        };
        own.map(|(_, member)| member).min_by_key(mismatches).map(member_entry)
    }

    /// An extension's dictionary has the OID of the extension.
    fn dictionary(&self, id: u32) -> Option<Entry> {
        let is_extension = self.context.extensions().any(|extension| extension.id == id);
        (is_extension && self.context.catalog.object(id).is_some()).then_some(("pg_ts_dict", id, 0))
    }

    /// Adds the rows that have no edge in the graph. Those of type `e` tell pg_dump to leave a member to CREATE EXTENSION.
    pub fn add_dependencies(&self, all: &mut Vec<Dependency>) {
        let mut members = Vec::new();
        for extension in self.context.extensions() {
            members.extend(self.dictionary(extension.id).map(|dictionary| (dictionary, &**extension)));
            for own in Extension::named(&extension.name).into_iter().flat_map(|known| known.types) {
                let ty = ("pg_type", own.ty.oid(), 0);
                members.push((ty, &**extension));
                all.extend(own.ty.array().map(|array| (("pg_type", array.oid(), 0), ty, 'i')));
                all.extend(self.io_functions(own.ty).into_iter().map(|function| (ty, function, 'n')));
            }
        }

        for (extension, member) in &self.members {
            let own = member_entry(member);
            members.push((own, *extension));
            let types = member.args.iter().chain([&member.result]).filter_map(|id| type_entry(*id));
            all.extend(types.chain(member.operator_of.map(|id| ("pg_proc", id, 0))).map(|used| (own, used, 'n')));
        }

        for (class, extension) in self.context.extension_classes() {
            let [own, family] = ["pg_opclass", "pg_opfamily"].map(|table| (table, class.id, 0));
            members.extend([(own, extension), (family, extension)]);
            all.push((own, family, 'a'));
            all.extend(type_entry(class.input).map(|ty| (own, ty, 'n')));
        }

        for (member, extension) in members {
            all.push((member, ("pg_extension", extension.id, 0), 'e'));
            all.push((member, ("pg_namespace", extension.schema_id, 0), 'n'));
        }
        self.add_implicit_uses(all);
    }

    /// Indexes use operator classes, domains use the output functions of their base types, and aggregates, operators and
    /// casts use their functions.
    fn add_implicit_uses(&self, all: &mut Vec<Dependency>) {
        let context = self.context;
        if context.extensions().next().is_none() {
            return;
        }

        for table in context.tables() {
            for index in table.primary_key().into_iter().chain(&table.indexes) {
                let keys = index.declared_columns().iter().filter_map(|key| table.column_by_id(key.column_id));
                let classes = keys.filter_map(|column| OperatorClass::of_column(index, column).ok());
                let provided =
                    classes.filter(|class| context.extensions().any(|own| class.extension == Some(&own.name)));
                all.extend(provided.map(|class| (("pg_class", index.id, 0), ("pg_opclass", class.id, 0), 'n')));
            }
        }

        for ty in context.types() {
            let functions = ty.domain().map(|domain| self.io_functions(domain.over.base)).unwrap_or_default();
            let output_and_send = functions.into_iter().skip(1).step_by(2);
            all.extend(output_and_send.map(|function| (("pg_type", ty.id, 0), function, 'n')));
        }

        let routines = context.routines().chain(context.user_operators());
        let of_routines = routines.flat_map(|own| own.support_routines().map(|function| (own.id, function)));
        let casts = context.catalog.user_casts(context.session.database_id);
        for (id, function) in of_routines.chain(casts.filter_map(|cast| Some((cast.id, cast.function?)))) {
            if let Some((_, member)) = self.members.iter().find(|(_, member)| member.oid == function) {
                all.push((super::entry(&context.catalog, ObjectAddress::whole(id)), member_entry(member), 'n'));
            }
        }
    }

    /// The input, output, receive and send functions of an extension's type.
    fn io_functions(&self, ty: PgType) -> Vec<Entry> {
        let own = Extension::of_type(ty).and_then(|extension| extension.types.iter().find(|own| own.ty == ty));
        let named = |name: &str| self.members.iter().find(|(_, member)| member.name == name);
        own.into_iter().flat_map(|own| own.io_functions).filter_map(named).map(|(_, own)| member_entry(own)).collect()
    }
}

fn member_entry(member: &ExtensionMember) -> Entry {
    (if member.operator_of.is_some() { "pg_operator" } else { "pg_proc" }, member.oid, 0)
}

/// `None` unless the OID is that of an extension's type.
fn type_entry(id: u32) -> Option<Entry> {
    PgType::from_oid(id).filter(|ty| ty.is_from_extension()).map(|_| ("pg_type", id, 0))
}
