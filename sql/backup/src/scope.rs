//! The targets of a backup, by their full names. Each backup of a chain looks them up again.

use std::collections::BTreeSet;

use prost::Message;
use serde::{Deserialize, Serialize};
use sql_bind::{name_parts, normalize};
use sql_catalog::{Catalog, RelationRef};
use sql_context::SessionBase;
use sql_error::{SqlError, code};
use sql_parser::{BackupTargets, TablePattern};

/// What a backup contains. The default is the whole cluster.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
pub struct Scope {
    /// Sorted and distinct.
    #[prost(message, repeated, tag = "1")]
    #[serde(rename = "targets")]
    pub(crate) targets: Vec<Target>,
}

/// A database, a schema or a relation.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
pub(crate) struct Target {
    /// One, two or three names, starting with the database's.
    #[prost(string, repeated, tag = "1")]
    #[serde(rename = "path")]
    pub path: Vec<String>,
}

impl Scope {
    /// Qualifies a statement's targets. A first name is a schema of the session's database or else a database.
    ///
    /// # Errors
    /// 3D000, 3F000 or 42P01 if a target does not exist; 42809 if it is not a table, view or sequence.
    pub fn resolve(targets: &BackupTargets, catalog: &Catalog, session: &SessionBase) -> Result<Scope, SqlError> {
        let targets: BTreeSet<Target> = match targets {
            BackupTargets::Cluster => BTreeSet::new(),
            BackupTargets::Databases(names) => {
                names.iter().map(|name| Target { path: vec![normalize(name)] }).collect()
            }
            BackupTargets::Tables(patterns) => {
                patterns.iter().map(|pattern| qualify(pattern, catalog, session)).collect::<Result<_, _>>()?
            }
        };

        let scope = Scope { targets: Vec::from_iter(targets) };
        scope.check(catalog).map(|()| scope)
    }

    /// Whether it is the whole cluster, with its roles and settings.
    pub fn is_cluster(&self) -> bool {
        self.targets.is_empty()
    }

    /// Whether it includes nothing outside a database.
    pub fn is_within(&self, database: &str) -> bool {
        !self.is_cluster() && self.targets.iter().all(|target| target.path.first().is_some_and(|name| name == database))
    }

    /// Whether the object with this full name, its schema or its database is a target.
    pub fn has_target_on(&self, path: &[String]) -> bool {
        self.targets.iter().any(|target| path.starts_with(&target.path))
    }

    /// Checks that every target exists.
    pub(crate) fn check(&self, catalog: &Catalog) -> Result<(), SqlError> {
        self.targets.iter().try_for_each(|target| target.check(catalog))
    }
}

impl std::fmt::Display for Scope {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.is_cluster() {
            return f.write_str("the cluster");
        }
        let names = Vec::from_iter(self.targets.iter().map(|target| format!("\"{}\"", target.path.join("."))));
        f.write_str(&names.join(", "))
    }
}

impl Target {
    fn check(&self, catalog: &Catalog) -> Result<(), SqlError> {
        let missing = |code, kind: &str, name: &str| SqlError::new(code, format!("{kind} \"{name}\" does not exist"));
        let mut names = self.path.iter();

        let Some(name) = names.next() else { return Ok(()) };
        let database = catalog.database(name).ok_or_else(|| missing(code::INVALID_CATALOG_NAME, "database", name))?;

        let Some(name) = names.next() else { return Ok(()) };
        let schema = catalog.schema(database.id, name);
        let schema = schema.ok_or_else(|| missing(code::INVALID_SCHEMA_NAME, "schema", name))?;
        if catalog.is_temporary(schema.id) {
            return Err(SqlError::unsupported("a backup of temporary objects"));
        }

        let Some(name) = names.next() else { return Ok(()) };
        match catalog.relation(schema.id, name) {
            Some(RelationRef::Table(_) | RelationRef::Sequence(_)) => Ok(()),
            Some(_) => {
                Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a table, view or sequence")))
            }
            None => Err(missing(code::UNDEFINED_TABLE, "relation", &self.path.join("."))),
        }
    }
}

fn qualify(pattern: &TablePattern, catalog: &Catalog, session: &SessionBase) -> Result<Target, SqlError> {
    let (TablePattern::Named(name) | TablePattern::AllIn(name)) = pattern;
    let parts = name_parts(name)?;
    let parts = Vec::from_iter(parts.iter().map(String::as_str));

    let current = catalog.database_by_id(session.database_id).map_or(&session.database, |found| &found.name).as_str();
    let schema = |name: &str| catalog.schema(session.database_id, name);
    let is_database = |name: &str| schema(name).is_none() && catalog.database(name).is_some();
    let search_path = catalog.usable_path(session);

    let path = match (pattern, &parts[..]) {
        (TablePattern::Named(_), &[name]) => {
            let has_it = |within: &&String| schema(within).and_then(|found| catalog.relation(found.id, name)).is_some();
            let missing = || SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"));
            vec![current, search_path.iter().find(has_it).ok_or_else(missing)?.as_str(), name]
        }
        (TablePattern::Named(_), &[database, name]) if is_database(database) => vec![database, "public", name],
        (TablePattern::Named(_), &[schema, name]) => vec![current, schema, name],
        (TablePattern::AllIn(_), &[schema]) if !is_database(schema) => vec![current, schema],
        (TablePattern::Named(_), [_, _, _]) | (TablePattern::AllIn(_), [_] | [_, _]) => parts.clone(),
        _ => return Err(SqlError::syntax(format!("improper qualified name: {}", parts.join(".")))),
    };
    Ok(Target { path: path.into_iter().map(str::to_owned).collect() })
}
