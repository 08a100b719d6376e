//! Names of objects that no search path affects, for `pg_identify_object` and for event triggers.

use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::row_builder::{optional, text};
use sql_catalog::pg_catalog::{Context, builtin};
use sql_catalog::{Descriptor, Header, PG_CATALOG_OID, Parent, Table, TypeDescriptor};
use sql_context::names::{is_temporary_schema, quote_identifier};
use sql_types::{Datum, PgType};

use super::{ObjectId, constraint_name, domain_constraint_name, publication_name, published_schema};

/// An object in the terms of `pg_identify_object` and `pg_identify_object_as_address`.
#[derive(Clone, Default)]
pub struct ObjectIdentity {
    /// Its system table and OID.
    pub object: ObjectId,
    /// Its type, such as `table column`.
    pub kind: &'static str,
    /// The schema that it or its table is in. Every temporary schema is `pg_temp`.
    pub schema: Option<String>,
    /// Its name, if that and the schema identify it.
    pub name: Option<String>,
    /// Its qualified and quoted name.
    pub identity: String,
    /// The parts of that name; none if the object does not exist.
    pub names: Vec<String>,
    /// The types that belong to it.
    pub arguments: Vec<String>,
}

/// `None` if the object does not exist, or is a role or a database.
pub fn identify(context: &Context, address: ObjectAddress) -> Option<ObjectIdentity> {
    let (catalog, id) = (&context.catalog, address.descriptor);
    let object = ObjectId::of(catalog, address);

    let found = match (address.part, catalog.table(id), catalog.type_by_id(id)) {
        (Part::RowType | Part::ArrayType, ..) | (Part::Whole | Part::Default(_), _, Some(_)) => {
            ObjectIdentity::of_type(context, object.id)
        }
        (part, Some(table), _) => table_part(context, table, part),
        (part, _, Some(ty)) => type_part(context, ty, part),
        (Part::Whole, ..) => other_descriptor(context, id),
        (Part::PublishedSchema(member), ..) => published_schema(context, id, member).map(|(schema, publication)| {
            let named = ObjectIdentity { identity: schema.to_owned(), ..ObjectIdentity::in_database("schema", schema) };
            named.in_publication("publication namespace", publication)
        }),
        _ => None,
    };
    Some(ObjectIdentity { object, ..found? })
}

fn table_part(context: &Context, table: &Table, part: Part) -> Option<ObjectIdentity> {
    let sibling = |kind, name: &str| ObjectIdentity::in_schema(context, kind, table.schema_id, name);
    let whole = sibling(table.kind().name(), &table.name);

    Some(match part {
        Part::Whole => whole,
        Part::RowType | Part::ArrayType | Part::PublishedSchema(_) => return None,
        Part::PublishedTable(id) => whole.in_publication("publication relation", publication_name(context, table, id)?),
        Part::Column(id) => whole.column(&table.column_by_id(id)?.name),
        Part::Default(id) => {
            let column = whole.column(&table.column_by_id(id)?.name);
            ObjectIdentity { kind: "default value", identity: format!("for {}", column.identity), ..column }
        }
        Part::Rule => ObjectIdentity { schema: None, ..table.view.as_ref().map(|_| whole.part("rule", "_RETURN"))? },
        Part::Index(id) => sibling("index", &table.all_indexes().find(|own| own.id == id)?.name),
        Part::Constraint(id) => whole.part("table constraint", &constraint_name(table, id)?),
        Part::Trigger(id) => whole.part("trigger", &table.triggers.iter().find(|own| own.id == id)?.name),
        Part::Policy(id) => whole.part("policy", &table.row_security.policies.iter().find(|own| own.id == id)?.name),
        Part::Statistics(id) => sibling("statistics object", &table.statistics.iter().find(|own| own.id == id)?.name),
    })
}

fn type_part(context: &Context, ty: &TypeDescriptor, part: Part) -> Option<ObjectIdentity> {
    let whole = ObjectIdentity::in_schema(context, "composite type", ty.schema_id, &ty.name);

    match part {
        Part::Column(id) => Some(whole.column(&ty.numbered_attributes().find(|(own, _)| *own == id)?.1.name)),
        Part::Constraint(id) => {
            let name = domain_constraint_name(ty, id)?;
            let constraint = whole.part("domain constraint", &name);
            Some(ObjectIdentity { names: vec![whole.identity], arguments: vec![name], ..constraint })
        }
        _ => None,
    }
}

fn other_descriptor(context: &Context, id: u32) -> Option<ObjectIdentity> {
    let Header { kind, name, parent, .. } = context.catalog.header(id)?;

    match (context.catalog.descriptor(id)?, parent) {
        (Descriptor::Routine(routine), _) => {
            let named = ObjectIdentity::in_schema(context, routine.kind(), routine.schema_id, name);
            named.taking(context, routine.inputs().map(|input| input.ty.pg_type().oid()))
        }
        (Descriptor::Cast(cast), _) => ObjectIdentity::of_cast(context, cast.source.oid(), cast.target.oid()),
        (Descriptor::OperatorGroup(group), _) => {
            Some(ObjectIdentity::in_schema(context, kind.word, group.schema_id, name).using(group.method.name()))
        }
        (Descriptor::Schema(_), _) => Some(ObjectIdentity::in_database(kind.word, &schema_name(context, id))),
        (Descriptor::Extension(_), _) | (_, Parent::Database(_)) => Some(ObjectIdentity::in_database(kind.word, name)),
        (_, Parent::Schema(schema_id)) => Some(ObjectIdentity::in_schema(context, kind.word, schema_id, name)),
        (_, Parent::Cluster) => None,
    }
}

impl ObjectIdentity {
    /// The row of `pg_identify_object`.
    pub(crate) fn identity_row(self, context: &Context) -> Vec<Datum> {
        let has_schema = !matches!(self.kind, "default value" | "policy" | "trigger");
        let schema = match self.schema.as_deref().filter(|_| has_schema) {
            Some("pg_temp") => Some(context.session.temporary_schema.as_str()),
            other => other,
        };
        // A column has the name of its relation.
        let name = if self.object.column == 0 { self.name.as_ref() } else { self.names.get(1) };

        let [schema, name] = [schema, name.map(String::as_str)].map(|name| optional(name.map(quote_identifier)));
        vec![text(self.kind), schema, name, optional((!self.names.is_empty()).then_some(self.identity))]
    }

    /// The row of `pg_identify_object_as_address`.
    pub(crate) fn address_row(self) -> Vec<Datum> {
        let exists = !self.names.is_empty();
        let list = |texts: Vec<String>| {
            if exists { Datum::array(PgType::Text, texts.into_iter().map(Datum::Text).collect()) } else { Datum::Null }
        };
        vec![text(self.kind), list(self.names), list(self.arguments)]
    }

    pub(super) fn in_database(kind: &'static str, name: &str) -> Self {
        let (identity, names) = (quote_identifier(name), vec![name.to_owned()]);
        ObjectIdentity { kind, name: Some(name.to_owned()), identity, names, ..Default::default() }
    }

    pub(super) fn in_schema(context: &Context, kind: &'static str, schema_id: u32, name: &str) -> Self {
        let schema = schema_name(context, schema_id);
        ObjectIdentity {
            identity: context.name_in_schema(schema_id, name),
            names: vec![schema.clone(), name.to_owned()],
            schema: Some(schema),
            ..Self::in_database(kind, name)
        }
    }

    pub(super) fn of_type(context: &Context, id: u32) -> Option<Self> {
        let (schema_id, name) = match context.catalog.user_types().by_oid(id) {
            Some(ty) => context.type_place(ty),
            None => (PG_CATALOG_OID, builtin::built_in_type_name(id)?.to_owned()),
        };
        let (identity, named) = (type_name(context, id)?, Self::in_schema(context, "type", schema_id, &name));
        Some(ObjectIdentity { names: vec![identity.clone()], identity, ..named })
    }

    pub(super) fn of_cast(context: &Context, source: u32, target: u32) -> Option<Self> {
        let (source, target) = (type_name(context, source)?, type_name(context, target)?);
        let (kind, identity) = ("cast", format!("({source} AS {target})"));
        Some(ObjectIdentity { kind, identity, names: vec![source], arguments: vec![target], ..Default::default() })
    }

    /// This routine or operator, with the types of its inputs.
    pub(super) fn taking(self, context: &Context, types: impl Iterator<Item = u32>) -> Option<Self> {
        let arguments = types.map(|id| type_name(context, id)).collect::<Option<Vec<_>>>()?;
        let identity = match (self.kind, &self.names[..]) {
            ("operator", [schema, symbol]) => {
                let absent = if arguments.len() == 1 { "NONE," } else { "" };
                format!("{}.{symbol}({absent}{})", quote_identifier(schema), arguments.join(","))
            }
            _ => format!("{}({})", self.identity, arguments.join(",")),
        };
        Some(ObjectIdentity { name: None, identity, arguments, ..self })
    }

    /// This operator class or family, with its access method.
    pub(super) fn using(mut self, method: &str) -> Self {
        self.identity += &format!(" USING {}", quote_identifier(method));
        self.names.insert(0, method.to_owned());
        self
    }

    /// The operator or function of this family that has a number and two types.
    pub(super) fn member(
        mut self,
        context: &Context,
        kind: &'static str,
        number: u32,
        types: [u32; 2],
    ) -> Option<Self> {
        let arguments = types.into_iter().map(|id| type_name(context, id)).collect::<Option<Vec<_>>>()?;
        let word = kind.split(' ').next()?;
        let identity = format!("{word} {number} ({}) of {}", arguments.join(", "), self.identity);
        self.names.push(number.to_string());
        Some(ObjectIdentity { kind, identity, names: self.names, arguments, ..Default::default() })
    }

    /// A column of this relation.
    pub(super) fn column(&self, name: &str) -> Self {
        let kind = match self.kind {
            "view" => "view column",
            "materialized view" => "materialized view column",
            "composite type" => "composite type column",
            "index" => "index column",
            "sequence" => "sequence column",
            _ => "table column",
        };
        ObjectIdentity { identity: format!("{}.{}", self.identity, quote_identifier(name)), ..self.part(kind, name) }
    }

    /// The membership of this table or schema in a publication.
    fn in_publication(self, kind: &'static str, publication: &str) -> Self {
        let identity = format!("{} in publication {publication}", self.identity);
        ObjectIdentity {
            kind,
            identity,
            names: self.names,
            arguments: vec![publication.to_owned()],
            ..Default::default()
        }
    }

    /// An object that is named `name ON` this one.
    fn part(&self, kind: &'static str, name: &str) -> Self {
        let identity = format!("{} on {}", quote_identifier(name), self.identity);
        let names = [&self.names[..], &[name.to_owned()]].concat();
        ObjectIdentity { kind, name: None, identity, names, ..self.clone() }
    }
}

/// A type's name in the SQL standard, or else its name with its schema.
fn type_name(context: &Context, id: u32) -> Option<String> {
    let Some(ty) = context.catalog.user_types().by_oid(id) else {
        return builtin::built_in_type_name(id).map(|name| context.name_in_schema(PG_CATALOG_OID, name));
    };
    if let Some(element) = ty.element().filter(|_| ty.is_array() && !ty.is_vector()) {
        return type_name(context, element.oid()).map(|name| name + "[]");
    }

    let (schema_id, name) = context.type_place(ty);
    let standard = (schema_id == PG_CATALOG_OID).then(|| sql_types::format_type(ty, -1));
    let is_standard = |standard: &String| {
        standard.trim_matches('"') != name || matches!(ty, PgType::Bit | PgType::Numeric | PgType::Interval)
    };
    let standard = standard.filter(is_standard).map(|standard| standard.trim_matches('"').to_owned());
    Some(standard.unwrap_or_else(|| context.name_in_schema(schema_id, &name)))
}

fn schema_name(context: &Context, schema_id: u32) -> String {
    let name = context.schema_name_of(schema_id).unwrap_or_default();
    if is_temporary_schema(name) { "pg_temp" } else { name }.to_owned()
}
