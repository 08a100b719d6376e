//! Identifies objects of the dependency graph for event triggers, with names that no search path affects.

use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::Context;
use sql_catalog::pg_catalog::context::{shown_columns, shown_indexes};
use sql_catalog::{Catalog, Descriptor, Header, PG_CATALOG_OID, Parent, RoutineDescriptor, Table, TypeDescriptor};
use sql_context::names::{is_temporary_schema, quote_identifier};
use sql_types::PgType;

use crate::rows::{default_id, has_default};

/// An object in the terms of `pg_identify_object` and `pg_identify_object_as_address`.
#[derive(Clone, Default)]
pub struct ObjectIdentity {
    /// The system table that lists it.
    pub class: &'static str,
    /// Its OID there.
    pub id: u32,
    /// The number of a column, or 0.
    pub column: u32,
    /// Its type, such as `table column`.
    pub kind: &'static str,
    /// The schema that it or its table is in. Every temporary schema is `pg_temp`.
    pub schema: Option<String>,
    /// Its name, if that and the schema identify it.
    pub name: Option<String>,
    /// Its qualified and quoted name.
    pub identity: String,
    /// The parts of that name.
    pub names: Vec<String>,
    /// The types that belong to it.
    pub arguments: Vec<String>,
}

/// The objects that a descriptor holds, itself first.
pub fn objects_of(catalog: &Catalog, id: u32) -> Vec<ObjectAddress> {
    let mut parts = vec![Part::Whole];
    if let Some(table) = catalog.table(id) {
        parts.extend([Part::RowType, Part::ArrayType]);
        parts.extend(table.kind().has_query().then_some(Part::Rule));
        parts.extend(shown_columns(table).map(|column| Part::Column(column.id)));
        parts.extend(shown_columns(table).filter(|own| has_default(own)).map(|column| Part::Default(column.id)));
        parts.extend(table.constraints().map(|(id, ..)| Part::Constraint(id)));
        parts.extend(shown_indexes(table).map(|index| Part::Index(index.id)));
        parts.extend(table.triggers.iter().map(|trigger| Part::Trigger(trigger.id)));
        parts.extend(table.row_security.policies.iter().map(|policy| Part::Policy(policy.id)));
        parts.extend(table.statistics.iter().map(|statistics| Part::Statistics(statistics.id)));
    } else if let Some(ty) = catalog.type_by_id(id) {
        parts.push(Part::ArrayType);
        parts.extend(ty.numbered_attributes().map(|(id, _)| Part::Column(id)));
        parts.extend(ty.domain().iter().flat_map(|domain| &domain.checks).map(|check| Part::Constraint(check.id)));
    } else if catalog.descriptor(id).is_none() {
        parts.clear();
    }
    parts.into_iter().map(|part| ObjectAddress::new(id, part)).collect()
}

/// `None` if the object does not exist, or is a role or a database.
pub fn identify(context: &Context, object: ObjectAddress) -> Option<ObjectIdentity> {
    let (catalog, id) = (&context.catalog, object.descriptor);
    if let Some(table) = catalog.table(id) {
        return table_part(context, table, object.part);
    }

    let Header { kind, name, parent, .. } = catalog.header(id)?;
    let entry = (kind.system_table, id);
    Some(match (catalog.descriptor(id)?, parent) {
        (Descriptor::Type(ty), _) => type_part(context, &ty, object.part)?,
        (Descriptor::Routine(routine), _) => of_routine(context, entry, &routine),
        (Descriptor::Cast(cast), _) => {
            let [source, target] = [cast.source, cast.target].map(|ty| type_name(context, ty));
            let identity = format!("({source} AS {target})");
            ObjectIdentity {
                name: None,
                identity,
                names: vec![source],
                arguments: vec![target],
                ..in_database(entry, "cast", "")
            }
        }
        (Descriptor::OperatorGroup(group), _) => {
            let mut own = in_schema(context, entry, kind.word, group.schema_id, name);
            own.identity += &format!(" USING {}", group.method.name());
            own.names.insert(0, group.method.name().to_owned());
            own
        }
        (Descriptor::Schema(_), _) => in_database(entry, kind.word, &schema_name(context, id)),
        (Descriptor::Extension(_), _) | (_, Parent::Database(_)) => in_database(entry, kind.word, name),
        (_, Parent::Schema(schema_id)) => in_schema(context, entry, kind.word, schema_id, name),
        (_, Parent::Cluster) => return None,
    })
}

/// A system table, and an OID in it.
type Entry = (&'static str, u32);

fn table_part(context: &Context, table: &Table, part: Part) -> Option<ObjectIdentity> {
    let sibling = |entry, kind, name: &str| in_schema(context, entry, kind, table.schema_id, name);
    let whole = sibling(("pg_class", table.id), table.kind().name(), &table.name);
    let column = |id: u32| {
        let kind = match table.kind().code() {
            'v' => "view column",
            'm' => "materialized view column",
            _ => "table column",
        };
        Some(whole.column(kind, id, &table.column_by_id(id)?.name))
    };

    Some(match part {
        Part::Whole => whole.clone(),
        Part::RowType => {
            let named = sibling(("pg_type", PgType::row_of(table.id).oid()), "type", &table.name);
            ObjectIdentity { names: vec![whole.identity.clone()], ..named }
        }
        Part::ArrayType => array_type(context, PgType::row_of(table.id))?,
        Part::Column(id) => column(id)?,
        Part::Default(id) => {
            let column = column(id)?;
            let (id, identity) = (default_id(table.id, id), format!("for {}", column.identity));
            ObjectIdentity { class: "pg_attrdef", id, column: 0, kind: "default value", identity, ..column }
        }
        Part::Rule => ObjectIdentity { schema: None, ..whole.part(("pg_rewrite", table.id), "rule", "_RETURN") },
        Part::Index(id) => sibling(("pg_class", id), "index", &table.all_indexes().find(|own| own.id == id)?.name),
        Part::Constraint(id) => {
            whole.part(("pg_constraint", id), "table constraint", table.constraints().find(|own| own.0 == id)?.1)
        }
        Part::Trigger(id) => {
            whole.part(("pg_trigger", id), "trigger", &table.triggers.iter().find(|own| own.id == id)?.name)
        }
        Part::Policy(id) => {
            whole.part(("pg_policy", id), "policy", &table.row_security.policies.iter().find(|own| own.id == id)?.name)
        }
        Part::Statistics(id) => {
            let name = &table.statistics.iter().find(|own| own.id == id)?.name;
            sibling(("pg_statistic_ext", id), "statistics object", name)
        }
    })
}

fn type_part(context: &Context, ty: &TypeDescriptor, part: Part) -> Option<ObjectIdentity> {
    let named = |entry| in_schema(context, entry, "type", ty.schema_id, &ty.name);
    let whole = named(("pg_type", ty.id));

    Some(match part {
        Part::ArrayType => array_type(context, ty.pg_type())?,
        Part::Column(id) => {
            let (_, attribute) = ty.numbered_attributes().find(|(own, _)| *own == id)?;
            named(("pg_class", ty.relation_id())).column("composite type column", id, &attribute.name)
        }
        Part::Constraint(id) => {
            let name = &ty.domain()?.checks.iter().find(|check| check.id == id)?.name;
            let constraint = whole.part(("pg_constraint", id), "domain constraint", name);
            ObjectIdentity { names: vec![whole.identity], arguments: vec![name.clone()], ..constraint }
        }
        _ => ObjectIdentity { names: vec![whole.identity.clone()], ..whole },
    })
}

fn array_type(context: &Context, element: PgType) -> Option<ObjectIdentity> {
    let array = element.array()?;
    let (schema_id, name) = context.type_place(array);
    let identity = type_name(context, array);
    let named = in_schema(context, ("pg_type", array.oid()), "type", schema_id, &name);
    Some(ObjectIdentity { names: vec![identity.clone()], identity, ..named })
}

fn of_routine(context: &Context, entry: Entry, routine: &RoutineDescriptor) -> ObjectIdentity {
    let named = in_schema(context, entry, routine.kind(), routine.schema_id, &routine.name);
    let arguments = Vec::from_iter(routine.inputs().map(|input| type_name(context, input.ty.pg_type())));
    let identity = if routine.operator.is_some() {
        let absent = if arguments.len() == 1 { "NONE," } else { "" };
        format!("{}.{}({absent}{})", quote_identifier(&named.names[0]), routine.name, arguments.join(","))
    } else {
        format!("{}({})", named.identity, arguments.join(","))
    };
    ObjectIdentity { name: None, identity, arguments, ..named }
}

/// A type's name with its schema, unless it is a keyword of SQL.
fn type_name(context: &Context, ty: PgType) -> String {
    if let Some(element) = ty.element().filter(|_| ty.is_array()) {
        return type_name(context, element) + "[]";
    }

    let (schema_id, name) = context.type_place(ty);
    let keyword = sql_types::format_type(ty, -1);
    let is_keyword = keyword.trim_matches('"') != name || matches!(&*name, "numeric" | "bit" | "interval");
    if schema_id == PG_CATALOG_OID && is_keyword { keyword } else { context.name_in_schema(schema_id, &name) }
}

fn schema_name(context: &Context, schema_id: u32) -> String {
    let name = context.schema_name_of(schema_id).unwrap_or_default();
    if is_temporary_schema(name) { "pg_temp" } else { name }.to_owned()
}

fn in_database((class, id): Entry, kind: &'static str, name: &str) -> ObjectIdentity {
    let (identity, names) = (quote_identifier(name), vec![name.to_owned()]);
    ObjectIdentity { class, id, kind, name: Some(name.to_owned()), identity, names, ..Default::default() }
}

fn in_schema(context: &Context, entry: Entry, kind: &'static str, schema_id: u32, name: &str) -> ObjectIdentity {
    let schema = schema_name(context, schema_id);
    ObjectIdentity {
        identity: context.name_in_schema(schema_id, name),
        names: vec![schema.clone(), name.to_owned()],
        schema: Some(schema),
        ..in_database(entry, kind, name)
    }
}

impl ObjectIdentity {
    /// An object that is named `name ON` this one.
    fn part(&self, (class, id): Entry, kind: &'static str, name: &str) -> Self {
        let identity = format!("{} on {}", quote_identifier(name), self.identity);
        let names = [&self.names[..], &[name.to_owned()]].concat();
        ObjectIdentity { class, id, kind, name: None, identity, names, ..self.clone() }
    }

    fn column(&self, kind: &'static str, column: u32, name: &str) -> Self {
        let identity = format!("{}.{}", self.identity, quote_identifier(name));
        ObjectIdentity { column, identity, ..self.part((self.class, self.id), kind, name) }
    }
}
