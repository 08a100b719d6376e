//! Derives a descriptor's edges from that descriptor alone.

use std::collections::BTreeSet;

use sql_types::PgType;

use super::address::DependencyKind::{self, Auto, Internal, Normal};
use super::address::{Edge, ObjectAddress, Part};
use crate::FIRST_USER_ID;
use crate::definition::{Reference, StoredDefinition};
use crate::descriptor::{
    ColumnDescriptor, Descriptor, IdKind, IndexDescriptor, RoutineDescriptor, RoutineType, TableDescriptor, TablePart,
    TypeDefinition, TypeDescriptor, ViewDefinition, VisitIds,
};
use crate::operator_class::OperatorClass;

impl Descriptor {
    /// The dependencies of this object and of its parts.
    ///
    /// A referenced ID need not be that of a descriptor: a `regclass` constant may be the OID of an index, or of nothing.
    /// [`crate::Catalog::edges_to`] resolves such addresses.
    pub fn edges(&self) -> Vec<Edge> {
        let mut edges = Collector::new(self.id(), self.schema_id());
        match self {
            Descriptor::Table(table) => edges.table(table),
            Descriptor::Type(ty) => edges.user_type(ty),
            Descriptor::Routine(routine) => edges.routine(routine),
            Descriptor::Sequence(sequence) => {
                let owner = sequence.owned_by.map(|(table, column)| ObjectAddress::new(table, Part::Column(column)));
                edges.add(Part::Whole, owner, Auto);
            }
            Descriptor::OperatorGroup(group) => {
                let mut rest = group.clone();
                let family = rest.class.as_mut().map(|class| std::mem::take(&mut class.family));
                edges.add(Part::Whole, family.map(ObjectAddress::whole), Auto);
                edges.references(Descriptor::OperatorGroup(rest));
            }
            Descriptor::Publication(publication) => {
                for member in &publication.schemas {
                    let ends = [publication.id, member.schema_id].map(ObjectAddress::whole);
                    edges.add(Part::PublishedSchema(member.id), ends, Auto);
                }
            }
            Descriptor::Database(_) | Descriptor::Schema(_) | Descriptor::Role(_) => {}
            other => edges.references(other.clone()),
        }
        edges.finish()
    }

    /// The expressions and queries that belong to one part of this object.
    pub fn definitions_of(&self, part: Part) -> Vec<&StoredDefinition> {
        let table = match (self, part) {
            (Descriptor::Table(table), _) => table,
            (Descriptor::Type(ty), Part::Default(_)) => {
                return Vec::from_iter(ty.domain().and_then(|own| own.default.as_ref()));
            }
            (Descriptor::Type(ty), Part::Constraint(id)) => {
                let checks = ty.domain().into_iter().flat_map(|domain| &domain.checks);
                return checks.filter(|check| check.id == id).map(|check| &check.expression).collect();
            }
            (Descriptor::Type(_), _) => return Vec::new(),
            _ => return self.stored_definitions(),
        };

        let queries = |wanted: TablePart| {
            table.definitions().filter(|(own, _)| *own == wanted).map(|(_, own)| &own.query).collect()
        };
        match part {
            Part::Rule => queries(TablePart::Whole),
            Part::Trigger(id) => queries(TablePart::Trigger(id)),
            Part::Policy(id) => queries(TablePart::Policy(id)),
            Part::Constraint(id) => table.checks.iter().filter(|own| own.id == id).map(|own| &own.expression).collect(),
            Part::PublishedTable(id) => {
                table.publications.iter().filter(|own| own.id == id).flat_map(|own| &own.filter).collect()
            }
            Part::Default(id) => {
                table.column_by_id(id).into_iter().flat_map(|own| own.default.iter().chain(&own.generated)).collect()
            }
            Part::Whole => {
                table.partition_columns().filter(|own| own.is_virtual()).flat_map(|own| &own.generated).collect()
            }
            Part::Index(id) => {
                let ids = table.all_indexes().filter(|own| own.id == id).flat_map(IndexDescriptor::declared_column_ids);
                let columns = ids.filter_map(|id| table.column_by_id(id));
                columns.filter(|own| own.is_virtual()).flat_map(|own| &own.generated).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// [`Descriptor::edges`] of a table.
pub(crate) fn table_edges(table: &TableDescriptor) -> Vec<Edge> {
    let mut edges = Collector::new(table.id, Some(table.schema_id));
    edges.table(table);
    edges.finish()
}

/// Collects the edges of the descriptor `id`.
struct Collector {
    id: u32,
    edges: BTreeSet<Edge>,
}

impl Collector {
    fn new(id: u32, schema_id: Option<u32>) -> Self {
        let dependent = ObjectAddress::whole(id);
        let edge = schema_id.map(|schema| Edge { dependent, referenced: ObjectAddress::whole(schema), kind: Normal });
        Collector { id, edges: edge.into_iter().collect() }
    }

    fn finish(self) -> Vec<Edge> {
        self.edges.into_iter().collect()
    }

    fn add(&mut self, part: Part, referenced: impl IntoIterator<Item = ObjectAddress>, kind: DependencyKind) {
        let dependent = ObjectAddress::new(self.id, part);
        // The row types of system tables cannot be dropped.
        let is_droppable = |own: &ObjectAddress| {
            !matches!(own.part, Part::RowType | Part::ArrayType) || own.descriptor >= FIRST_USER_ID
        };
        let referenced = referenced.into_iter().map(ObjectAddress::canonical).filter(is_droppable);
        self.edges.extend(referenced.map(|referenced| Edge { dependent, referenced, kind }));
    }

    /// Adds an edge between two parts of the descriptor.
    fn add_own(&mut self, part: Part, referenced: Part, kind: DependencyKind) {
        self.add(part, [ObjectAddress::new(self.id, referenced)], kind);
    }

    /// Makes a part go with any of these columns, or with the table if there are none.
    fn attach(&mut self, part: Part, column_ids: &[u32]) {
        if column_ids.is_empty() {
            self.add_own(part, Part::Whole, Auto);
        }
        self.add(part, columns(self.id, column_ids), Auto);
    }

    /// An object without parts depends on all that it refers to.
    fn references(&mut self, mut object: Descriptor) {
        let parent = object.header().parent.id();
        object.visit_ids(&mut |kind, id| {
            let referenced = match kind {
                IdKind::Type(ty) => ObjectAddress::of_type(ty),
                IdKind::Reference | IdKind::Value if Some(*id) != parent => user_object(*id),
                _ => None,
            };
            self.add(Part::Whole, referenced, Normal);
        });
    }

    fn table(&mut self, table: &TableDescriptor) {
        self.add_own(Part::RowType, Part::Whole, Internal);
        self.add_own(Part::ArrayType, Part::RowType, Internal);
        table.columns.iter().filter(|column| column.is_nameable()).for_each(|column| self.column(column));
        table.primary_key().into_iter().chain(&table.indexes).for_each(|index| self.index(table, index));

        self.hierarchy(table);

        for check in &table.checks {
            self.attach(Part::Constraint(check.id), &check.expression.own_columns());
            self.definition(Part::Constraint(check.id), &check.expression);
        }

        for key in &table.foreign_keys {
            let index = ObjectAddress::new(key.referenced_table, Part::Index(key.referenced_index));
            let referenced = columns(key.referenced_table, &key.referenced_columns).chain([index]);
            self.attach(Part::Constraint(key.id), &key.columns);
            self.add(Part::Constraint(key.id), referenced, Normal);
        }

        for trigger in &table.triggers {
            let part = Part::Trigger(trigger.id);
            self.add_own(part, Part::Whole, Auto);
            self.add(part, columns(table.id, &trigger.columns).chain(user_object(trigger.function)), Normal);
            trigger.condition.iter().for_each(|condition| self.query(part, condition));
            if let Some(constraint) = trigger.constraint {
                self.add_own(Part::Constraint(constraint.id), part, Internal);
                self.add(part, constraint.referenced.map(ObjectAddress::whole), Auto);
            }
        }

        self.partition_parts(table);

        for policy in &table.row_security.policies {
            self.add_own(Part::Policy(policy.id), Part::Whole, Auto);
            policy.expressions().for_each(|condition| self.query(Part::Policy(policy.id), condition));
        }

        for statistics in &table.statistics {
            self.attach(Part::Statistics(statistics.id), &statistics.columns);
            self.add(Part::Statistics(statistics.id), [ObjectAddress::whole(table.schema_id)], Normal);
            for referenced in statistics.expressions.iter().flat_map(|stored| referenced_objects(table.id, stored)) {
                let kind = if referenced.descriptor == table.id { Auto } else { Normal };
                self.add(Part::Statistics(statistics.id), [referenced], kind);
            }
        }

        for member in &table.publications {
            let part = Part::PublishedTable(member.id);
            self.add(part, [member.publication_id, table.id].map(ObjectAddress::whole), Auto);
            self.add(part, columns(table.id, member.columns.as_deref().unwrap_or_default()), Normal);
            member.filter.iter().for_each(|filter| self.definition(part, filter));
        }

        if let Some(view) = &table.view {
            self.add_own(Part::Rule, Part::Whole, Internal);
            self.query(Part::Rule, view);
        }
    }

    /// Ties a partition's indexes, foreign keys and triggers to those of its parent.
    fn partition_parts(&mut self, table: &TableDescriptor) {
        let mut link = |part: fn(u32) -> Part, id: u32, parent: Option<u32>| {
            let parent = table.parents.first().zip(parent).map(|(table, id)| ObjectAddress::new(*table, part(id)));
            self.add(part(id), parent, DependencyKind::Partition);
        };
        table.all_indexes().for_each(|index| link(Part::Index, index.id, index.parent));
        table.foreign_keys.iter().for_each(|key| link(Part::Constraint, key.id, key.parent));
        table.triggers.iter().for_each(|trigger| link(Part::Trigger, trigger.id, trigger.parent));
    }

    fn hierarchy(&mut self, table: &TableDescriptor) {
        let parents = table.parents.iter().copied().map(ObjectAddress::whole);
        self.add(Part::Whole, parents, if table.is_partition() { Auto } else { Normal });
        self.add(Part::Whole, table.of_type.map(ObjectAddress::whole), Normal);

        // A table cannot lose its partition key, so it is dropped with anything that the key needs.
        for id in table.partition_inputs() {
            self.add_own(Part::Column(id), Part::Whole, Internal);
        }
        let classes = table.partition_key.iter().flat_map(|key| &key.classes);
        self.add(Part::Whole, classes.filter_map(|id| user_object(*id)), Normal);
        for expression in table.partition_columns().filter_map(|column| column.generated.as_ref()) {
            let referenced = referenced_objects(table.id, expression).into_iter();
            self.add(Part::Whole, referenced.filter(|object| object.descriptor != table.id), Normal);
        }
    }

    fn column(&mut self, column: &ColumnDescriptor) {
        self.add(Part::Column(column.id), user_object(column.collation.oid()), Normal);
        self.add(Part::Column(column.id), ObjectAddress::of_type(column.full_type().declared()), Normal);

        for (expression, kind) in [(&column.default, Auto), (&column.generated, Internal)] {
            if let Some(expression) = expression {
                self.add_own(Part::Default(column.id), Part::Column(column.id), kind);
                self.definition(Part::Default(column.id), expression);
            }
        }
    }

    fn index(&mut self, table: &TableDescriptor, index: &IndexDescriptor) {
        let part = Part::Index(index.id);
        self.add(part, index.columns.iter().filter_map(|key| user_object(key.collation.declared?.oid())), Normal);

        let used =
            index.declared_column_ids().chain(index.included.iter().copied()).filter_map(|id| table.column_by_id(id));
        let (computed, plain): (Vec<_>, Vec<_>) = used.partition(|column| column.is_virtual());
        let plain: Vec<u32> = plain.iter().map(|column| column.id).collect();

        if index.constraint {
            self.add_own(part, Part::Constraint(index.id), Internal);
            self.attach(Part::Constraint(index.id), &plain);
        } else {
            self.attach(part, &plain);
        }

        for expression in computed.iter().filter_map(|column| column.generated.as_ref()) {
            for referenced in referenced_objects(self.id, expression) {
                self.add(part, [referenced], if referenced.descriptor == table.id { Auto } else { Normal });
            }
        }

        // The OID of a class is an alias of its extension.
        let keys = index.declared_columns().iter().filter_map(|key| table.column_by_id(key.column_id));
        let classes = keys.filter_map(|column| OperatorClass::needing_extension(index, column));
        self.add(part, classes.map(|class| ObjectAddress::whole(class.id)), Normal);
    }

    fn user_type(&mut self, ty: &TypeDescriptor) {
        self.add_own(Part::ArrayType, Part::Whole, Internal);
        for (id, attribute) in ty.numbered_attributes() {
            self.add(Part::Column(id), ObjectAddress::of_type(attribute.ty.declared()), Normal);
            self.add(Part::Column(id), user_object(attribute.ty.collation.oid()), Normal);
        }

        match &ty.definition {
            TypeDefinition::Range(range) => {
                let function = range.difference.filter(|id| *id >= crate::FIRST_USER_ID);
                self.add(Part::Whole, function.map(ObjectAddress::whole), Normal);
                self.add(Part::Whole, ty.pg_type().subtype().and_then(ObjectAddress::of_type), Normal);
            }
            TypeDefinition::Multirange(_) => {
                self.add(Part::Whole, ty.pg_type().range().and_then(ObjectAddress::of_type), Internal)
            }
            _ => {}
        }

        let Some(domain) = ty.domain() else { return };
        self.add(Part::Whole, ObjectAddress::of_type(domain.over.declared()), Normal);
        self.add(Part::Whole, user_object(domain.over.collation.oid()), Normal);

        // PostgreSQL drops a domain, and so its columns, with a function or sequence that its default uses. Earlier
        // releases kept that data, so here only the default goes.
        if let Some(default) = &domain.default {
            self.add_own(Part::Default(0), Part::Whole, Auto);
            for referenced in referenced_objects(ty.id, default) {
                let is_type = ty.named_types.contains(&referenced.descriptor);
                self.add(if is_type { Part::Whole } else { Part::Default(0) }, [referenced], Normal);
            }
        }

        for check in &domain.checks {
            self.add_own(Part::Constraint(check.id), Part::Whole, Auto);
            self.definition(Part::Constraint(check.id), &check.expression);
        }
    }

    fn routine(&mut self, routine: &RoutineDescriptor) {
        let types = routine.types().filter_map(|ty| match ty {
            RoutineType::Plain(ty) => ObjectAddress::of_type(ty),
            RoutineType::Row(table) => Some(ObjectAddress::new(table, Part::RowType)),
        });
        self.add(Part::Whole, types.chain(routine.support_routines().filter_map(user_object)), Normal);
        routine.resolved_statements().iter().for_each(|statement| self.definition(Part::Whole, statement));

        for default in routine.parameters.iter().filter_map(|parameter| parameter.default.as_ref()) {
            self.definition(Part::Whole, default);
        }
    }

    fn definition(&mut self, part: Part, definition: &StoredDefinition) {
        self.add(part, referenced_objects(self.id, definition), Normal);
    }

    /// A view's query or a condition. In their legacy form these list the objects that they use.
    fn query(&mut self, part: Part, view: &ViewDefinition) {
        if view.query.resolved().is_some() {
            return self.definition(part, &view.query);
        }

        for read in &view.reads {
            let whole = read.columns.is_empty().then_some(ObjectAddress::whole(read.table));
            self.add(part, columns(read.table, &read.columns).chain(whole), Normal);
        }
        self.add(part, view.types.iter().chain(&view.routines).copied().map(ObjectAddress::whole), Normal);
    }
}

fn columns(table: u32, ids: &[u32]) -> impl Iterator<Item = ObjectAddress> {
    ids.iter().map(move |id| ObjectAddress::new(table, Part::Column(*id)))
}

/// `None` for a built-in object, which cannot be dropped.
fn user_object(oid: u32) -> Option<ObjectAddress> {
    (oid >= FIRST_USER_ID).then_some(ObjectAddress::whole(oid))
}

/// The objects that a definition in the descriptor `owner` refers to.
fn referenced_objects(owner: u32, definition: &StoredDefinition) -> Vec<ObjectAddress> {
    let references = definition.resolved().map(|tree| tree.references()).unwrap_or_default();
    let uses_column =
        |id| references.range(Reference::Column(id, 0)..=Reference::Column(id, u32::MAX)).next().is_some();

    let address = |reference: &Reference| match *reference {
        Reference::OwnColumn(column) => Some(ObjectAddress::new(owner, Part::Column(column))),
        Reference::Column(id, column) | Reference::Attribute(id, column) => {
            Some(ObjectAddress::new(id, Part::Column(column)))
        }
        // A dependency on a column implies one on its relation.
        Reference::Relation(id) => (!uses_column(id)).then_some(ObjectAddress::whole(id)),
        Reference::PrimaryKey(table) => Some(ObjectAddress::primary_key(table)),
        Reference::Type(id) | Reference::Routine(id) | Reference::Extension(id) => Some(ObjectAddress::whole(id)),
        Reference::Object(PgType::Oid | PgType::Regrole, _) => None,
        Reference::Object(_, oid) | Reference::Collation(oid) => user_object(oid),
        Reference::OwnRow | Reference::WholeRow(_) | Reference::Label(_) => None,
    };
    let types = definition.resolved().into_iter().flat_map(|tree| tree.declared_types());
    let from_extensions = types.filter(|ty| ty.is_from_extension()).filter_map(ObjectAddress::of_type);
    references.iter().filter_map(address).chain(from_extensions).collect()
}
