//! The query of a view, and likewise the condition of a policy or a trigger.
//!
//! It is a resolved tree (see [`crate::definition`]) with a summary of the objects that it uses. Up to cluster version 4
//! it is SQL text, which also needs its author's search path and time zone. Those fields are empty for a tree.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_context::{SessionBase, SessionView};
use sql_error::SqlError;
use sql_types::{TimeZone, TypeSettings};

use crate::definition::StoredDefinition;

/// What makes a relation a view.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ViewDefinition {
    /// The query, or the condition.
    #[serde(rename = "query")]
    pub query: StoredDefinition,
    /// The search path that it was written under.
    #[serde(rename = "search_path")]
    pub search_path: Vec<String>,
    /// The time zone that it was written in, by which its literals are read.
    #[serde(rename = "time_zone")]
    pub time_zone: String,
    /// The tables and views that it names.
    #[serde(rename = "reads")]
    pub reads: Vec<Dependency>,
    /// The OIDs of the types that it names, of those that users have made.
    #[serde(rename = "types")]
    pub types: Vec<u32>,
    /// The OIDs of the routines that it calls, and of the extensions whose functions it does.
    #[serde(rename = "routines", default, skip_serializing_if = "Vec::is_empty")]
    pub routines: Vec<u32>,
    /// Its rows are kept as those of a table are.
    #[serde(rename = "is_materialized")]
    pub is_materialized: bool,
    /// It can be read: it is not materialized WITH NO DATA.
    #[serde(rename = "is_populated")]
    pub is_populated: bool,
    /// What the text leaves to the search path and to the moment, by the bytes before it, in order.
    #[serde(rename = "abbreviations", default)]
    pub abbreviations: Vec<(usize, Abbreviation)>,
    /// What the query calls its columns, which the view may call otherwise.
    #[serde(rename = "output_names", default)]
    pub output_names: Vec<String>,
    /// Whether rows can be written to it without a trigger.
    #[serde(rename = "updatability", default)]
    pub updatability: Updatability,
}

/// Whether a view is automatically updatable.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Updatability {
    /// It is a condition, or was made by a build that did not ask.
    #[default]
    #[serde(rename = "unknown")]
    Unknown,
    /// Its rows go there.
    #[serde(rename = "through")]
    Through(BaseRelation),
    /// It is not, like all views of this description, such as "containing DISTINCT".
    #[serde(rename = "refused")]
    Refused(String),
}

/// The one table or view of whose rows a view shows some, each by itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BaseRelation {
    /// Its OID.
    #[serde(rename = "table")]
    pub table: u32,
    /// For each column of the view, the ID of the column of the base that it is; none if it is computed.
    #[serde(rename = "column_ids")]
    pub column_ids: Vec<Option<u32>>,
}

/// Something in the text of a view that has to be written out for it to mean the same elsewhere.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Abbreviation {
    /// The name, without its schema, of the relation of this OID.
    #[serde(rename = "relation")]
    Relation(u32),
    /// The same of a type.
    #[serde(rename = "type")]
    Type(u32),
    /// The same of a routine, or of a function of the extension of this OID.
    #[serde(rename = "routine")]
    Routine(u32),
    /// A `*`, and the columns that it stood for.
    #[serde(rename = "star")]
    Star(String),
}

/// A relation that a view names.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Dependency {
    /// Its OID.
    #[serde(rename = "table")]
    pub table: u32,
    /// The IDs of the columns that the view uses.
    #[serde(rename = "columns")]
    pub columns: Vec<u32>,
    /// The view does not see the columns from this ID on.
    #[serde(rename = "next_column_id")]
    pub next_column_id: u32,
}

impl ViewDefinition {
    /// Where the rows go that are written to it, if it is automatically updatable.
    pub fn base(&self) -> Option<&BaseRelation> {
        if let Updatability::Through(base) = &self.updatability { Some(base) } else { None }
    }

    /// A session with the settings that its names and literals were written under.
    ///
    /// # Errors
    /// 22023 if its time zone is not known any more.
    pub fn as_written(&self, session: &SessionView) -> Result<SessionView, SqlError> {
        let timezone = TimeZone::parse_setting(&self.time_zone)?.0;
        let base = SessionBase { search_path: self.search_path.clone(), ..SessionBase::clone(&session.base) };
        Ok(SessionView { base: Arc::new(base), types: TypeSettings { timezone, ..session.types.in_default_style() } })
    }

    /// How it depends on a relation, if it does.
    pub fn dependency_on(&self, table: u32) -> Option<&Dependency> {
        self.reads.iter().find(|read| read.table == table)
    }
}
