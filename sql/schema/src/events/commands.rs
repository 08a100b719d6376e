//! The rows of `pg_event_trigger_ddl_commands()`.
//!
//! PostgreSQL splits a statement into commands: CREATE TABLE may also create sequences and indexes. Here they are derived
//! from the objects that the statement has created, and from the one that it names.

use std::collections::BTreeSet;

use sql_bind::{name_parts, normalize};
use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::Context;
use sql_catalog::pg_catalog::row_builder::{optional, text};
use sql_catalog::{Catalog, RelationRef, Table};
use sql_context::Row;
use sql_parser::{
    AccessStatement, ObjectClass, ObjectStatement, ObjectTarget, PublicationStatement, RoutineStatement, Statement,
    StatementKind, StatisticsStatement, TableChange, TableStatement,
};
use sql_pg_catalog::{ObjectId, ObjectIdentity, identify};
use sql_types::Datum;
use sqlparser::ast::{AlterTableOperation, Ident, ObjectName};

use super::missing_from;
use crate::context::EventRecord;

/// `changed` are the descriptors that differ between the two catalogs.
pub(super) fn rows(
    statement: &Statement,
    tag: &str,
    record: &EventRecord,
    (before, after): (&Context, &Context),
    changed: &BTreeSet<u32>,
) -> Vec<Row> {
    if tag.starts_with("DROP") {
        return Vec::new();
    }
    if let StatementKind::Object(about) = &**statement.kind
        && let Some(row) = without_descriptor(about, tag)
    {
        return vec![row];
    }

    let mut created = missing_from(before, after, changed);
    created.sort_by_cached_key(|object| record.written.iter().position(|id| *id == object.descriptor));
    let commands = if tag == "REINDEX" {
        rebuilt_indexes(&before.catalog, &after.catalog, changed)
    } else if let StatementKind::Object(about) = &**statement.kind
        && matches!(&**about, ObjectStatement::Publication(PublicationStatement::ChangeMembers { .. }))
    {
        created.iter().map(|member| (tag.to_owned(), *member)).collect()
    } else {
        let subject =
            record.subject.or_else(|| named_object(before, &statement.kind)).or_else(|| first_written(record, before));
        commands(after, tag, subject, &created)
    };

    let members = Vec::from_iter(changed.iter().flat_map(|id| after.catalog.script_members(*id)));
    let row = |(tag, object): (String, ObjectAddress)| {
        let is_in_extension = created.contains(&object) && members.contains(&&object.descriptor);
        Some(object_row(&tag, identify(after, object)?, is_in_extension))
    };
    commands.into_iter().filter_map(row).collect()
}

/// The commands and their objects, in PostgreSQL's order. `subject` is the existing object that the statement changes.
fn commands(
    after: &Context,
    tag: &str,
    subject: Option<ObjectAddress>,
    created: &[ObjectAddress],
) -> Vec<(String, ObjectAddress)> {
    let catalog = &after.catalog;
    let is_creation = tag.starts_with("CREATE") || tag == "SELECT INTO";
    let (mut first, mut main, mut last) = (Vec::new(), Vec::new(), Vec::new());

    for &object in created.iter().filter(|object| catalog.partition_owner(**object).is_none()) {
        if let Some(sequence) = catalog.sequence(object.descriptor).filter(|_| tag != "CREATE SEQUENCE")
            && sequence.owned_by.is_some()
        {
            first.push(("CREATE SEQUENCE".to_owned(), object));
            last.push(("ALTER SEQUENCE".to_owned(), object));
        } else if is_creation && let Some(own_tag) = creation_tag(after, tag, object) {
            let object = if own_tag == "ALTER TABLE" { ObjectAddress::whole(object.descriptor) } else { object };
            main.push((own_tag, object));
        }
    }

    main.dedup();
    if tag == "CREATE TABLE" || tag == "CREATE EXTENSION" {
        main.sort_by_key(|(own, _)| matches!(&**own, "ALTER TABLE" | "CREATE EXTENSION"));
    }
    if main.is_empty() {
        main.extend(subject.map(|object| (tag.to_owned(), object)));
    }
    [first, main, last].concat()
}

/// The tag of the command that has created an object, unless that came with another object.
fn creation_tag(after: &Context, tag: &str, object: ObjectAddress) -> Option<String> {
    let catalog = &after.catalog;
    let noun = match object.part {
        Part::Whole if catalog.internal_owner(object).is_some() && tag == "CREATE TYPE" => return None,
        Part::Whole if catalog.is_temporary(object.descriptor) => return None,
        Part::Whole if !matches!(tag, "CREATE SCHEMA" | "CREATE EXTENSION") => return Some(tag.to_owned()),
        Part::Whole if catalog.type_by_id(object.descriptor).is_some_and(|ty| ty.domain().is_some()) => "domain",
        Part::Whole => identify(after, object)?.kind,
        Part::Index(_) => "index",
        Part::Trigger(_) => "trigger",
        Part::Policy(_) => "policy",
        Part::Statistics(_) => "statistics",
        Part::Constraint(id) if catalog.table(object.descriptor)?.foreign_keys.iter().any(|key| key.id == id) => {
            return Some("ALTER TABLE".to_owned());
        }
        _ => return None,
    };
    Some(format!("CREATE {}", noun.to_uppercase()))
}

fn rebuilt_indexes(before: &Catalog, after: &Catalog, changed: &BTreeSet<u32>) -> Vec<(String, ObjectAddress)> {
    let mut commands = Vec::new();
    for (old, new) in changed.iter().filter_map(|id| before.table(*id).zip(after.table(*id))) {
        let rebuilt = new.primary_key().into_iter().chain(&new.indexes).filter(|own| !old.has_index_at(own.index_id));
        commands.extend(rebuilt.map(|index| ("REINDEX".to_owned(), ObjectAddress::new(new.id, Part::Index(index.id)))));
    }
    commands
}

/// The first existing object that the statement has written and that is no table. Tables follow their types and schemas.
fn first_written(record: &EventRecord, before: &Context) -> Option<ObjectAddress> {
    let mut written = record.written.iter().copied().map(ObjectAddress::whole);
    written.find(|object| before.catalog.table(object.descriptor).is_none() && identify(before, *object).is_some())
}

/// The relation or the part of one that a statement changes.
fn named_object(before: &Context, kind: &StatementKind) -> Option<ObjectAddress> {
    let about = match kind {
        StatementKind::Object(about) => &**about,
        StatementKind::Table(about) => return named_by_table_statement(before, about),
        _ => return None,
    };

    let trigger_or_policy = |is_trigger: bool, table: &ObjectName, name: &Ident| {
        part_of(before, &name_parts(table).ok()?, &normalize(name), if is_trigger { trigger } else { policy })
    };
    match about {
        ObjectStatement::AlterSequence { name, .. }
        | ObjectStatement::RenameIndex { name, .. }
        | ObjectStatement::AttachIndex { name, .. } => relation(before, &name_parts(name).ok()?),
        ObjectStatement::RenamePart { part, .. } => trigger_or_policy(part.is_trigger, &part.table, &part.name),
        ObjectStatement::Routine(RoutineStatement::CreateTrigger(new)) => {
            trigger_or_policy(true, &new.table, &new.name)
        }
        ObjectStatement::Access(AccessStatement::Policy(own)) => trigger_or_policy(false, &own.table, &own.name),
        ObjectStatement::Statistics(
            StatisticsStatement::Rename { name, .. }
            | StatisticsStatement::SetOwner { name, .. }
            | StatisticsStatement::SetTarget { name, .. },
        ) => {
            let (table, statistics) = before.find_statistics(&name_parts(name).ok()?)?;
            Some(ObjectAddress::new(table.id, Part::Statistics(statistics.id)))
        }
        _ => None,
    }
}

fn named_by_table_statement(before: &Context, statement: &TableStatement) -> Option<ObjectAddress> {
    match statement {
        TableStatement::Alter { name, changes, .. } => {
            let table = name_parts(name).ok()?;
            match &changes[..] {
                [TableChange::Sql(AlterTableOperation::RenameColumn { old_column_name, .. })] => {
                    part_of(before, &table, &normalize(old_column_name), column)
                }
                [TableChange::Sql(AlterTableOperation::RenameConstraint { old_name, .. })] => {
                    part_of(before, &table, &normalize(old_name), constraint)
                }
                _ => relation(before, &table),
            }
        }
        TableStatement::Refresh { name, .. } => relation(before, &name_parts(name).ok()?),
        TableStatement::CreateView { new, or_replace: true, .. } => relation(before, &name_parts(&new.name).ok()?),
        _ => None,
    }
}

fn relation(context: &Context, parts: &[String]) -> Option<ObjectAddress> {
    let parts = Vec::from_iter(parts.iter().map(String::as_str));
    Some(match context.catalog.resolve_for(&context.session, &parts).ok()?? {
        RelationRef::Table(id) | RelationRef::Sequence(id) | RelationRef::Composite(id) => ObjectAddress::whole(id),
        RelationRef::Index { table, index } => ObjectAddress::new(table, Part::Index(index)),
    })
}

type PartFinder = fn(&Table, &str) -> Option<Part>;

fn part_of(context: &Context, table: &[String], name: &str, find: PartFinder) -> Option<ObjectAddress> {
    let table = context.catalog.table(relation(context, table)?.descriptor)?;
    Some(ObjectAddress::new(table.id, find(table, name)?))
}

fn column(table: &Table, name: &str) -> Option<Part> {
    table.column(name).map(|column| Part::Column(column.id))
}

fn constraint(table: &Table, name: &str) -> Option<Part> {
    table.constraints().find(|own| own.1 == name).map(|own| Part::Constraint(own.0))
}

fn trigger(table: &Table, name: &str) -> Option<Part> {
    table.triggers.iter().find(|own| own.name == name).map(|own| Part::Trigger(own.id))
}

fn policy(table: &Table, name: &str) -> Option<Part> {
    table.row_security.policies.iter().find(|own| own.name == name).map(|own| Part::Policy(own.id))
}

/// The row of a statement about privileges or a large object.
fn without_descriptor(statement: &ObjectStatement, tag: &str) -> Option<Row> {
    let kind = match statement {
        ObjectStatement::SetLargeObjectOwner { id, .. }
        | ObjectStatement::Comment { target: ObjectTarget::LargeObject(id), .. } => {
            let (object, kind, identity) = (ObjectId::new("pg_largeobject", *id), "large object", id.to_string());
            return Some(object_row(tag, ObjectIdentity { object, kind, identity, ..Default::default() }, false));
        }
        ObjectStatement::Access(AccessStatement::Privileges { class, .. }) => class_name(*class),
        ObjectStatement::Access(AccessStatement::DefaultPrivileges { class: ObjectClass::Routine, .. }) => {
            "FUNCTIONS".to_owned()
        }
        ObjectStatement::Access(AccessStatement::DefaultPrivileges { class, .. }) => class_name(*class) + "S",
        _ => return None,
    };

    let mut row = vec![Datum::Null; 9];
    (row[3], row[4], row[7]) = (text(tag), text(kind), Datum::Bool(false));
    Some(row)
}

fn class_name(class: ObjectClass) -> String {
    if class == ObjectClass::LargeObject { "LARGE OBJECT".to_owned() } else { format!("{class:?}").to_uppercase() }
}

fn object_row(tag: &str, object: ObjectIdentity, is_in_extension: bool) -> Row {
    let mut row = object.object.values().to_vec();
    let schema = object.schema.filter(|_| !matches!(object.kind, "trigger" | "policy"));
    row.extend([text(tag), text(object.kind), optional(schema), text(object.identity)]);
    row.extend([Datum::Bool(is_in_extension), Datum::Null]);
    row
}
