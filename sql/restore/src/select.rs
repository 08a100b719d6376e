//! Resolves the targets of a RESTORE in the backup's catalog.

use std::collections::BTreeSet;

use sql_backup::Snapshot;
use sql_bind::{name_parts, normalize};
use sql_catalog::RelationRef;
use sql_context::SessionBase;
use sql_error::{SqlError, code};
use sql_parser::{BackupTargets, TablePattern};

use crate::request::Selection;

pub(crate) fn select(
    snapshot: &Snapshot,
    targets: &BackupTargets,
    session: &SessionBase,
) -> Result<Selection, SqlError> {
    match targets {
        BackupTargets::Cluster if snapshot.scope.is_cluster() => Ok(Selection::Cluster),
        BackupTargets::Cluster => {
            let message = format!("cannot restore a cluster from a backup of {}", snapshot.scope);
            Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message).hint("Use RESTORE DATABASE or RESTORE TABLE."))
        }
        BackupTargets::Databases(names) => {
            let ids = names.iter().map(|name| whole_database(snapshot, &normalize(name)));
            ids.collect::<Result<_, _>>().map(Selection::Databases)
        }
        BackupTargets::Tables(patterns) => {
            let mut ids = BTreeSet::new();
            for pattern in patterns {
                ids.extend(relations(snapshot, pattern, session)?);
            }
            Ok(Selection::Relations(ids))
        }
    }
}

fn whole_database(snapshot: &Snapshot, name: &str) -> Result<u32, SqlError> {
    let database =
        snapshot.catalog.database(name).ok_or_else(|| absent(code::INVALID_CATALOG_NAME, "database", name))?;
    if !snapshot.whole_databases.contains(&database.id) {
        let message = format!("the backup has only some tables of database \"{name}\"");
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message).hint("Use RESTORE TABLE."));
    }
    Ok(database.id)
}

fn relations(snapshot: &Snapshot, pattern: &TablePattern, session: &SessionBase) -> Result<Vec<u32>, SqlError> {
    let catalog = &snapshot.catalog;
    let (TablePattern::Named(written) | TablePattern::AllIn(written)) = pattern;
    let parts = name_parts(written)?;
    let (name, qualifier) = match (pattern, parts.split_last()) {
        (TablePattern::Named(_), Some((name, qualifier))) => (Some(name), qualifier),
        _ => (None, &parts[..]),
    };

    // In a backup of one database, names need not be qualified with it.
    let only = catalog.databases().next().filter(|_| catalog.databases().count() == 1);
    let current = only.map_or(&session.database, |database| &database.name);
    let schema = |database: &str, name: &str| Some(catalog.schema(catalog.database(database)?.id, name)?.id);
    let schemas: Vec<u32> = match qualifier {
        [] => session.search_path.iter().filter_map(|name| schema(current, name)).collect(),
        [first] if let Some(id) = schema(current, first) => vec![id],
        [database] if name.is_some() => Vec::from_iter(schema(database, "public")),
        [database] => {
            let id = catalog.database(database).map(|database| database.id);
            let named = catalog.schemas().filter(|schema| Some(schema.database_id) == id && !schema.is_hidden());
            named.map(|schema| schema.id).collect()
        }
        [database, name] => Vec::from_iter(schema(database, name)),
        _ => return Err(SqlError::syntax(format!("improper qualified name: {}", parts.join(".")))),
    };

    let id_of = |relation| match relation {
        RelationRef::Table(id) | RelationRef::Sequence(id) => Some(id),
        RelationRef::Index { .. } | RelationRef::Composite(_) => None,
    };
    let mut found = match name {
        Some(name) => Vec::from_iter(schemas.iter().find_map(|id| catalog.relation(*id, name)).and_then(id_of)),
        None => schemas.iter().flat_map(|id| catalog.relations_in(*id)).filter_map(|(_, found)| id_of(found)).collect(),
    };
    found.retain(|id| name.is_some() || !is_incidental(snapshot, *id));
    if found.is_empty() {
        return Err(absent(code::UNDEFINED_TABLE, if name.is_some() { "table" } else { "table in" }, &parts.join(".")));
    }
    Ok(found)
}

/// Whether it is a sequence that the backup has only because a routine's body names it.
fn is_incidental(snapshot: &Snapshot, id: u32) -> bool {
    let catalog = &snapshot.catalog;
    let Some(sequence) = catalog.sequence(id) else { return false };
    let Some(schema) = catalog.schema_by_id(sequence.schema_id) else { return false };
    let Some(database) = catalog.database_by_id(schema.database_id) else { return false };

    !snapshot.whole_databases.contains(&database.id)
        && !snapshot.scope.has_target_on(&[database.name.clone(), schema.name.clone(), sequence.name.clone()])
        && sequence.owned_by.is_none_or(|(table, _)| catalog.table(table).is_none())
        && catalog.referrers(id).is_empty()
}

fn absent(code: &'static str, kind: &str, name: &str) -> SqlError {
    SqlError::new(code, format!("the backup has no {kind} \"{name}\""))
        .hint("SHOW BACKUP lists its objects. For one that was dropped or renamed, add AS OF SYSTEM TIME.")
}
