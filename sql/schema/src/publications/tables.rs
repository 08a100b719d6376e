//! The tables that a publication lists, with their column lists and row filters.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_bind::dml::find_column;
use sql_bind::{find_relation, name_parts, normalize};
use sql_catalog::pg_catalog::context::Relation;
use sql_catalog::{Catalog, PublicationDescriptor, PublishedTable, RelationKind, Table};
use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};
use sql_parser::{MemberAction, PublicationTable, Statement};
use sql_types::Names;
use sqlparser::ast::{Ident, ObjectName};

use super::row_filter;
use crate::context::Ddl;

/// A table, and the entry of the statement that names it or one of its inheritance parents.
type Listed<'s> = (Arc<Table>, &'s PublicationTable);

/// Applies an action to the tables of a publication. REQUIRES: the publication is written.
pub(super) async fn change(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    publication: &PublicationDescriptor,
    action: MemberAction,
    entries: &[PublicationTable],
) -> Result<(), SqlError> {
    // The new membership of each table that changes.
    let mut changes = BTreeMap::new();
    if action == MemberAction::Set {
        changes.extend(ddl.catalog().listed_tables(publication.id).map(|(table, _)| (table.id, None)));
    }

    for (table, entry) in with_descendants(ddl, entries)? {
        let old = table.membership_in(publication.id);
        if action == MemberAction::Drop {
            check_removal(&table, entry, old.is_some())?;
            changes.insert(table.id, None);
            continue;
        }

        ddl.roles().require_ownership(table.securable())?;
        if old.is_some() && action == MemberAction::Add {
            let message =
                format!("relation \"{}\" is already member of publication \"{}\"", table.name, publication.name);
            return Err(SqlError::new(code::DUPLICATE_OBJECT, message));
        }

        let new = membership(ddl, statement, publication, &table, entry)?;
        if old.is_some_and(|old| (&old.columns, &old.filter) == (&new.columns, &new.filter)) {
            changes.remove(&table.id);
        } else {
            let id = ddl.node.manager.allocate_id().await?;
            changes.insert(table.id, Some(PublishedTable { id, ..new }));
        }
    }

    ddl.lock_in_use(&Vec::from_iter(changes.keys().copied())).await?;
    for (id, member) in changes {
        let locked = ddl.table_by_id(id).ok_or_else(|| SqlError::internal("a locked table has vanished"))?;
        let mut table = locked.descriptor().clone();
        table.publications.retain(|old| old.publication_id != publication.id);
        table.publications.extend(member);
        ddl.put_table(table).await?;
    }
    Ok(())
}

/// Refuses to turn `publish_via_partition_root` off while a partitioned table has a row filter or a column list.
pub(super) fn check_partition_root_option(
    catalog: &Catalog,
    publication: &PublicationDescriptor,
) -> Result<(), SqlError> {
    const OPTION: &str = "\"publish_via_partition_root\"";
    let partitioned = catalog.listed_tables(publication.id).filter(|(table, _)| table.is_partitioned());

    for (table, member) in partitioned.filter(|_| !publication.is_via_root) {
        let clause = match member {
            PublishedTable { filter: Some(_), .. } => "WHERE clause",
            PublishedTable { columns: Some(_), .. } => "column list",
            _ => continue,
        };
        let message = format!("cannot set parameter {OPTION} to false for publication \"{}\"", publication.name);
        return Err(invalid(message).detail(format!(
            "The publication contains a {clause} for partitioned table \"{}\", which is not allowed when {OPTION} is false.",
            table.name
        )));
    }
    Ok(())
}

/// The named tables and, without ONLY, their inheritance descendants, each once. Partitions are included implicitly.
fn with_descendants<'s>(ddl: &Ddl<'_>, entries: &'s [PublicationTable]) -> Result<Vec<Listed<'s>>, SqlError> {
    let catalog = ddl.catalog();
    let mut listed = Vec::new();
    let mut first_entries = BTreeMap::new();

    for entry in entries {
        let named = find_table(ddl, &entry.name)?;
        let tree = if entry.is_only || named.is_partitioned() { vec![&named] } else { catalog.table_tree(named.id) };

        for table in tree.into_iter().filter(|table| table.id == named.id || !catalog.is_temporary(table.schema_id)) {
            match first_entries.insert(table.id, entry) {
                Some(earlier) => check_repetition(table, [earlier, entry])?,
                None => listed.push((table.clone(), entry)),
            }
        }
    }
    Ok(listed)
}

fn find_table(ddl: &Ddl<'_>, name: &ObjectName) -> Result<Arc<Table>, SqlError> {
    let (context, parts) = (ddl.context(), name_parts(name)?);
    find_relation(&context.catalog, &context.session, &parts).map_err(|error| {
        let quoted = Vec::from_iter(parts.iter().map(|part| quote_identifier(part))).join(".");
        let own = parts.last().map_or("", String::as_str);
        match context.relation_oid(&quoted).and_then(|id| context.relation(id)) {
            _ if error.code == code::INSUFFICIENT_PRIVILEGE => error,
            Some(Relation::Sequence(_)) => unpublishable(own, "sequences"),
            Some(Relation::System(table)) => {
                unpublishable(own, if table.kind == 'v' { "views" } else { "system tables" })
            }
            _ => error,
        }
    })
}

fn check_repetition(table: &Table, entries: [&PublicationTable; 2]) -> Result<(), SqlError> {
    let clauses = if entries.iter().any(|entry| entry.filter.is_some()) {
        "WHERE clauses"
    } else if entries.iter().any(|entry| !entry.columns.is_empty()) {
        "column lists"
    } else {
        return Ok(());
    };
    let message = format!("conflicting or redundant {clauses} for table \"{}\"", table.name);
    Err(SqlError::new(code::DUPLICATE_OBJECT, message))
}

fn check_removal(table: &Table, entry: &PublicationTable, is_member: bool) -> Result<(), SqlError> {
    if !entry.columns.is_empty() {
        Err(SqlError::syntax("column list must not be specified in ALTER PUBLICATION ... DROP"))
    } else if !is_member {
        let message = format!("relation \"{}\" is not part of the publication", table.name);
        Err(SqlError::new(code::UNDEFINED_OBJECT, message))
    } else if entry.filter.is_some() {
        Err(SqlError::syntax("cannot use a WHERE clause when removing a table from a publication"))
    } else {
        Ok(())
    }
}

/// The membership that an entry asks for, still without its OID.
fn membership(
    ddl: &Ddl<'_>,
    statement: &Statement,
    publication: &PublicationDescriptor,
    table: &Arc<Table>,
    entry: &PublicationTable,
) -> Result<PublishedTable, SqlError> {
    let context = ddl.context();
    match table.kind() {
        RelationKind::Table if context.catalog.is_temporary(table.schema_id) => {
            return Err(unpublishable(&table.name, "temporary tables"));
        }
        RelationKind::Table if table.is_unlogged => return Err(unpublishable(&table.name, "unlogged tables")),
        RelationKind::Table => {}
        kind => return Err(unpublishable(&table.name, &format!("{kind}s"))),
    }

    let needs_root = table.is_partitioned() && !publication.is_via_root;
    if needs_root && entry.filter.is_some() {
        return Err(invalid(format!("cannot use publication WHERE clause for relation \"{}\"", table.name))
            .detail("WHERE clause cannot be used for a partitioned table when publish_via_partition_root is false."));
    }
    let filter =
        entry.filter.as_ref().map(|filter| row_filter::resolve(&context, statement, table, filter)).transpose()?;

    if !entry.columns.is_empty() && (needs_root || !publication.schemas.is_empty()) {
        let schema = context.schema_name_of(table.schema_id).unwrap_or_default();
        let message = format!(
            "cannot use column list for relation \"{schema}.{}\" in publication \"{}\"",
            table.name, publication.name
        );
        return Err(invalid(message).detail(if publication.schemas.is_empty() {
            "Column lists cannot be specified for partitioned tables when publish_via_partition_root is false."
        } else {
            "Column lists cannot be specified in publications containing FOR TABLES IN SCHEMA elements."
        }));
    }
    let columns = (!entry.columns.is_empty()).then(|| column_ids(table, &entry.columns)).transpose()?;

    Ok(PublishedTable { id: 0, publication_id: publication.id, columns, filter })
}

/// A column list as ascending IDs.
fn column_ids(table: &Table, names: &[Ident]) -> Result<Vec<u32>, SqlError> {
    let mut ids = Vec::new();
    for name in names.iter().map(normalize) {
        let refusal = |kind: &str| {
            let message = format!("cannot use {kind} column \"{name}\" in publication column list");
            SqlError::new(code::INVALID_COLUMN_REFERENCE, message)
        };
        let is_system = ["tableoid", "ctid", "xmin", "xmax", "cmin", "cmax"].contains(&name.as_str());
        let position =
            find_column(table, &name).map_err(|missing| if is_system { refusal("system") } else { missing })?;

        let column = &table.columns[position];
        if column.hidden || column.is_computed_on_read {
            return Err(refusal(if column.hidden { "hidden" } else { "virtual generated" }));
        }
        match ids.binary_search(&column.id) {
            Ok(_) => {
                let message = format!("duplicate column \"{name}\" in publication column list");
                return Err(SqlError::new(code::DUPLICATE_OBJECT, message));
            }
            Err(at) => ids.insert(at, column.id),
        }
    }
    Ok(ids)
}

fn unpublishable(name: &str, kinds: &str) -> SqlError {
    invalid(format!("cannot add relation \"{name}\" to publication"))
        .detail(format!("This operation is not supported for {kinds}."))
}

fn invalid(message: String) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, message)
}
