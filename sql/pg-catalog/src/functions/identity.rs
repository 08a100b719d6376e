//! `pg_identify_object` and `pg_identify_object_as_address`: names of objects that do not depend on the search path.

use sql_catalog::PG_CATALOG_OID;
use sql_catalog::pg_catalog::row_builder::optional;
use sql_catalog::pg_catalog::{Context, builtin, oid_argument};
use sql_context::names::quote_identifier;
use sql_error::SqlError;
use sql_types::{Datum, PgType};

use super::lookup::{Entry, class};

/// The kind of the objects in each system table.
const KINDS: [(&str, &str); 27] = [
    ("pg_am", "access method"),
    ("pg_attrdef", "default value"),
    ("pg_authid", "role"),
    ("pg_cast", "cast"),
    ("pg_class", "relation"),
    ("pg_collation", "collation"),
    ("pg_constraint", "constraint"),
    ("pg_conversion", "conversion"),
    ("pg_database", "database"),
    ("pg_event_trigger", "event trigger"),
    ("pg_extension", "extension"),
    ("pg_language", "language"),
    ("pg_namespace", "schema"),
    ("pg_opclass", "operator class"),
    ("pg_operator", "operator"),
    ("pg_opfamily", "operator family"),
    ("pg_policy", "policy"),
    ("pg_proc", "routine"),
    ("pg_rewrite", "rule"),
    ("pg_statistic_ext", "statistics object"),
    ("pg_tablespace", "tablespace"),
    ("pg_trigger", "trigger"),
    ("pg_ts_config", "text search configuration"),
    ("pg_ts_dict", "text search dictionary"),
    ("pg_ts_parser", "text search parser"),
    ("pg_ts_template", "text search template"),
    ("pg_type", "type"),
];

/// An object that does not exist has only a kind.
#[derive(Default)]
pub(super) struct Identity {
    kind: String,
    schema: Option<String>,
    /// Only if it identifies the object within its schema.
    name: Option<String>,
    text: Option<String>,
    names: Vec<String>,
    arguments: Vec<String>,
}

impl Identity {
    pub fn into_identity_row(self) -> Vec<Datum> {
        let quoted = |name: Option<String>| optional(name.as_deref().map(quote_identifier));
        vec![Datum::Text(self.kind), quoted(self.schema), quoted(self.name), optional(self.text)]
    }

    pub fn into_address_row(self) -> Vec<Datum> {
        let exists = self.text.is_some();
        let list = |texts: Vec<String>| {
            if exists { Datum::array(PgType::Text, texts.into_iter().map(Datum::Text).collect()) } else { Datum::Null }
        };
        vec![Datum::Text(self.kind), list(self.names), list(self.arguments)]
    }
}

/// The arguments are the OID of a system table, that of an object in it, and the number of a column or 0.
pub(super) fn identify(context: &Context, arguments: &[Datum]) -> Result<Identity, SqlError> {
    let class = class(arguments)?;
    let (id, column) = (oid_argument(arguments, 1).unwrap_or(0), arguments[2].as_i64().unwrap_or(0));
    let Some((_, kind)) = KINDS.into_iter().find(|(table, _)| *table == class) else {
        return Err(SqlError::unsupported(format!("identifying an object in {class}")));
    };

    let found = Entry::of(context, class, id).and_then(|entry| describe(context, class, kind, &entry, column));
    Ok(found.unwrap_or_else(|| Identity { kind: kind.to_owned(), ..Identity::default() }))
}

fn describe(context: &Context, class: &str, kind: &str, entry: &Entry, column: i64) -> Option<Identity> {
    let (id, own_name) = (entry.oid("oid"), entry.text("name").to_owned());
    // An extension's schema holds its members, not the extension itself.
    let schema = context.schema_name_of(entry.oid("namespace")).filter(|_| class != "pg_extension").map(str::to_owned);
    let mut names = Vec::from_iter(schema.iter().cloned().chain([own_name.clone()]));
    let (mut kind, mut name, mut arguments) = (kind.to_owned(), Some(own_name.clone()), Vec::new());

    let text = match class {
        "pg_class" => {
            kind = relation_kind(entry.text("relkind")).to_owned();
            if column != 0 {
                kind.push_str(" column");
                names.push(Entry::of_column(context, id, column)?.text("attname").to_owned());
            }
            dotted(&names)
        }
        "pg_type" => {
            names = vec![type_name(context, id)?];
            names[0].clone()
        }
        "pg_proc" => {
            let kinds = [("a", "aggregate"), ("p", "procedure")];
            kind = kinds
                .into_iter()
                .find(|(code, _)| *code == entry.text("prokind"))
                .map_or("function", |own| own.1)
                .into();
            let types = entry.get("proargtypes").elements().iter();
            (name, arguments) = (None, types.map(|ty| type_name(context, ty.as_i64()? as u32)).collect::<Option<_>>()?);
            format!("{}({})", dotted(&names), arguments.join(","))
        }
        "pg_operator" => {
            let sides = ["oprleft", "oprright"].map(|side| type_name(context, entry.oid(side)));
            let listed = sides.each_ref().map(|side| side.as_deref().unwrap_or("NONE")).join(",");
            (name, arguments) = (None, sides.into_iter().flatten().collect());
            format!("{}.{own_name}({listed})", dotted(&names[..1]))
        }
        "pg_cast" => {
            let (source, target) = (type_name(context, entry.oid("source"))?, type_name(context, entry.oid("target"))?);
            (name, names, arguments) = (None, vec![source], vec![target]);
            format!("({} AS {})", names[0], arguments[0])
        }
        "pg_opclass" | "pg_opfamily" => {
            names.insert(0, Entry::of(context, "pg_am", entry.oid("method"))?.text("name").to_owned());
            format!("{} USING {}", dotted(&names[1..]), dotted(&names[..1]))
        }
        "pg_attrdef" => {
            (name, names) = (None, relation_names(context, entry.oid("adrelid"))?);
            let column = Entry::of_column(context, entry.oid("adrelid"), entry.get("adnum").as_i64()?)?;
            names.push(column.text("attname").to_owned());
            format!("for {}", dotted(&names))
        }
        "pg_constraint" if entry.oid("conrelid") == 0 => {
            (kind, name) = ("domain constraint".to_owned(), None);
            (names, arguments) = (vec![type_name(context, entry.oid("contypid"))?], vec![own_name]);
            format!("{} on {}", dotted(&arguments), names[0])
        }
        "pg_constraint" | "pg_policy" | "pg_rewrite" | "pg_trigger" => {
            kind = kind.replace("constraint", "table constraint");
            (name, names) = (None, relation_names(context, entry.oid("relid").max(entry.oid("ev_class")))?);
            names.push(own_name);
            format!("{} on {}", dotted(&names[2..]), dotted(&names[..2]))
        }
        _ => dotted(&names),
    };
    Some(Identity { kind, schema, name, text: Some(text), names, arguments })
}

fn relation_kind(code: &str) -> &'static str {
    match code {
        "i" | "I" => "index",
        "S" => "sequence",
        "v" => "view",
        "m" => "materialized view",
        "c" => "composite type",
        _ => "table",
    }
}

fn dotted(names: &[String]) -> String {
    Vec::from_iter(names.iter().map(|name| quote_identifier(name))).join(".")
}

fn relation_names(context: &Context, id: u32) -> Option<Vec<String>> {
    let relation = context.relation(id)?;
    Some(vec![context.schema_name_of(relation.schema_id())?.to_owned(), relation.name().to_owned()])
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
