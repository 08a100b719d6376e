//! Identifies and describes the objects that have no descriptor, by their rows in the system tables.

use sql_catalog::pg_catalog::Context;
use sql_context::names::quote_identifier;
use sql_error::SqlError;
use sql_types::Names;

use super::ObjectId;
use super::identity::ObjectIdentity;
use crate::entry::Entry;

/// The kind of the objects in each system table.
pub(super) const KINDS: [(&str, &str); 38] = [
    ("pg_am", "access method"),
    ("pg_amop", "operator of access method"),
    ("pg_amproc", "function of access method"),
    ("pg_attrdef", "default value"),
    ("pg_authid", "role"),
    ("pg_cast", "cast"),
    ("pg_class", "relation"),
    ("pg_collation", "collation"),
    ("pg_constraint", "constraint"),
    ("pg_conversion", "conversion"),
    ("pg_database", "database"),
    ("pg_default_acl", "default acl"),
    ("pg_event_trigger", "event trigger"),
    ("pg_extension", "extension"),
    ("pg_foreign_data_wrapper", "foreign-data wrapper"),
    ("pg_foreign_server", "server"),
    ("pg_language", "language"),
    ("pg_namespace", "schema"),
    ("pg_opclass", "operator class"),
    ("pg_operator", "operator"),
    ("pg_opfamily", "operator family"),
    ("pg_policy", "policy"),
    ("pg_proc", "routine"),
    ("pg_publication", "publication"),
    ("pg_publication_namespace", "publication namespace"),
    ("pg_publication_rel", "publication relation"),
    ("pg_rewrite", "rule"),
    ("pg_statistic_ext", "statistics object"),
    ("pg_subscription", "subscription"),
    ("pg_tablespace", "tablespace"),
    ("pg_transform", "transform"),
    ("pg_trigger", "trigger"),
    ("pg_ts_config", "text search configuration"),
    ("pg_ts_dict", "text search dictionary"),
    ("pg_ts_parser", "text search parser"),
    ("pg_ts_template", "text search template"),
    ("pg_type", "type"),
    ("pg_user_mapping", "user mapping"),
];

/// An object that does not exist has only a kind and an ID.
pub(super) fn identify(context: &Context, object: ObjectId) -> Result<ObjectIdentity, SqlError> {
    let unsupported = || SqlError::unsupported(format!("identifying an object in {}", object.class));
    let (_, kind) = KINDS.into_iter().find(|(class, _)| *class == object.class).ok_or_else(unsupported)?;

    let entry = Entry::of(context, object.class, object.id);
    let found = entry.and_then(|entry| of_entry(context, object.class, kind, &entry, object.column));
    Ok(ObjectIdentity { object, ..found.unwrap_or_else(|| ObjectIdentity { kind, ..Default::default() }) })
}

fn of_entry(context: &Context, class: &str, kind: &'static str, entry: &Entry, column: u32) -> Option<ObjectIdentity> {
    // An extension's schema holds its members, not the extension itself.
    let named = |kind| match entry.oid("namespace") {
        schema_id @ 1.. if class != "pg_extension" => {
            ObjectIdentity::in_schema(context, kind, schema_id, entry.text("name"))
        }
        _ => ObjectIdentity::in_database(kind, entry.text("name")),
    };

    Some(match class {
        "pg_class" => {
            let relation = named(relation_kind(entry.text("relkind")));
            match column as i32 {
                0 => relation,
                number => relation.column(Entry::of_column(context, entry.oid("oid"), number.into())?.text("attname")),
            }
        }
        "pg_type" => ObjectIdentity::of_type(context, entry.oid("oid"))?,
        "pg_cast" => ObjectIdentity::of_cast(context, entry.oid("source"), entry.oid("target"))?,
        "pg_proc" => {
            let types = entry.get("proargtypes").elements().iter().filter_map(|ty| Some(ty.as_i64()? as u32));
            named(if entry.text("prokind") == "a" { "aggregate" } else { "function" }).taking(context, types)?
        }
        "pg_operator" => {
            let sides = ["oprleft", "oprright"].map(|side| entry.oid(side));
            named(kind).taking(context, sides.into_iter().filter(|ty| *ty != 0))?
        }
        "pg_opclass" | "pg_opfamily" => {
            named(kind).using(Entry::of(context, "pg_am", entry.oid("method"))?.text("name"))
        }
        "pg_amop" | "pg_amproc" => {
            let family = ObjectId::new("pg_opfamily", entry.oid("family")).identify(context).ok()?;
            family.member(context, kind, member_number(entry), [entry.oid("lefttype"), entry.oid("righttype")])?
        }
        "pg_default_acl" => default_privileges(context, entry),
        _ => named(kind),
    })
}

/// The strategy or support number in a row of `pg_amop` or `pg_amproc`.
pub(super) fn member_number(entry: &Entry) -> u32 {
    entry.oid("amopstrategy").max(entry.oid("amprocnum"))
}

/// The kind that a value of `relkind` stands for.
pub(super) fn relation_kind(code: &str) -> &'static str {
    match code {
        "i" | "I" => "index",
        "S" => "sequence",
        "v" => "view",
        "m" => "materialized view",
        "c" => "composite type",
        _ => "table",
    }
}

/// The objects that a value of `defaclobjtype` stands for.
pub(super) fn default_privileges_target(code: &str) -> Option<&'static str> {
    let targets = [
        ("r", "tables"),
        ("S", "sequences"),
        ("f", "functions"),
        ("T", "types"),
        ("n", "schemas"),
        ("L", "large objects"),
    ];
    targets.into_iter().find(|(own, _)| *own == code).map(|(_, target)| target)
}

fn default_privileges(context: &Context, entry: &Entry) -> ObjectIdentity {
    let role = context.catalog.role_name(entry.oid("role"));
    let schema = context.schema_name_of(entry.oid("namespace"));
    let target = default_privileges_target(entry.text("objtype")).unwrap_or_default();

    let place = schema.map(|name| format!(" in schema {}", quote_identifier(name))).unwrap_or_default();
    ObjectIdentity {
        kind: "default acl",
        identity: format!("for role {}{place} on {target}", quote_identifier(&role)),
        names: std::iter::once(role).chain(schema.map(str::to_owned)).collect(),
        arguments: vec![entry.text("objtype").to_owned()],
        ..Default::default()
    }
}

/// `None` if the object does not exist.
pub(super) fn describe(context: &Context, object: ObjectId) -> Result<Option<String>, SqlError> {
    let (kind, name) = match object.class {
        // These are found without building the rows of their tables.
        "pg_proc" => ("function", context.signature(object.id)),
        "pg_operator" => ("operator", context.operator_signature(object.id)),
        "pg_type" if let Some(ty) = context.catalog.user_types().by_oid(object.id) => {
            ("type", Some(context.type_name(ty, -1)))
        }
        "pg_amop" | "pg_amproc" => return Ok(describe_member(context, object)),
        // These have no kind, which matters only if the object exists.
        class @ ("pg_enum" | "pg_parameter_acl") if Entry::of(context, class, object.id).is_none() => return Ok(None),
        _ => return Ok(description_of(context, &identify(context, object)?)),
    };
    Ok(name.map(|name| format!("{kind} {name}")))
}

fn describe_member(context: &Context, object: ObjectId) -> Option<String> {
    let entry = Entry::of(context, object.class, object.id)?;
    let (word, member) = match object.class {
        "pg_amop" => ("operator", context.operator_signature(entry.oid("amopopr"))?),
        _ => ("function", context.signature(entry.oid("amproc"))?),
    };

    let name = |side| Some(context.type_name(context.catalog.user_types().by_oid(entry.oid(side))?, -1));
    let family = ObjectId::new("pg_opfamily", entry.oid("family")).describe(context).ok()??;
    Some(format!(
        "{word} {} ({}, {}) of {family}: {member}",
        member_number(&entry),
        name("lefttype")?,
        name("righttype")?
    ))
}

fn description_of(context: &Context, found: &ObjectIdentity) -> Option<String> {
    let (ObjectId { class, id, column }, kind) = (found.object, found.kind);
    let name = found.names.last()?;

    Some(match class {
        "pg_class" if column != 0 => {
            format!("column {name} of {} {}", kind.trim_end_matches(" column"), context.relation_name(id)?)
        }
        "pg_class" => format!("{kind} {}", context.relation_name(id)?),
        "pg_cast" => {
            let [source, target] = [name, found.arguments.first()?].map(|ty| ty.trim_start_matches("pg_catalog."));
            format!("cast from {source} to {target}")
        }
        "pg_opclass" | "pg_opfamily" => {
            format!("{kind} {} for access method {}", quote_identifier(name), found.names[0])
        }
        "pg_default_acl" => {
            let target = default_privileges_target(found.arguments.first()?)?.replace("tables", "relations");
            let place = found.names.get(1).map(|schema| format!(" in schema {schema}")).unwrap_or_default();
            format!("default privileges on new {target} belonging to role {}{place}", found.names[0])
        }
        "pg_collation" | "pg_ts_config" | "pg_ts_dict" => format!("{kind} {}", context.object_name(id)?),
        "pg_ts_parser" | "pg_ts_template" | "pg_type" => format!("{kind} {}", quote_identifier(found.name.as_ref()?)),
        _ => format!("{kind} {name}"),
    })
}
