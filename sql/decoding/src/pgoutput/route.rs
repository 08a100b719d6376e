//! Combines a consumer's publications for one table.
//!
//! An action is sent if any of them publishes it. Those that publish the table through its topmost ancestor decide the
//! name, the columns and the row filters.

use sql_changes::{Column, Published, RecordedTable, Relation, RowChange};
use sql_error::{SqlError, code};

/// `pg_class.relreplident` of `REPLICA IDENTITY FULL`.
pub(super) const FULL_IDENTITY: u32 = b'f' as u32;

/// How the changes of one table are sent.
#[derive(Debug)]
pub(super) struct Route {
    /// The table or ancestor that messages name, with only its published columns.
    pub target: Relation,
    /// For each of those columns, its position in recorded tuples.
    pub positions: Vec<usize>,
    /// The table that holds the rows. Its replica identity decides what is sent of an old row.
    pub source: Relation,
    /// The consumer's publications that include the table, with their positions in the record.
    publications: Vec<(u32, Published)>,
    ancestor: Option<u32>,
}

/// The rows of a change that a consumer receives: the old one of a delete, the new one of an insert, or both.
pub(super) type Selected<'c> = (Option<&'c [u8]>, Option<&'c [u8]>);

impl Route {
    /// `None` if none of the named publications includes the table.
    pub fn of(table: &RecordedTable, names: &[String]) -> Result<Option<Route>, SqlError> {
        let mut publications: Vec<_> = (0..).zip(table.publications.iter().cloned()).collect();
        publications.retain(|(_, publication)| names.contains(&publication.name));
        let Some((_, top)) = publications.iter().max_by_key(|(_, publication)| publication.ancestor) else {
            return Ok(None);
        };

        let ancestor =
            top.ancestor.map(|index| table.ancestors.get(index as usize).ok_or_else(malformed)).transpose()?;
        let relation = ancestor.map_or(&table.relation, |ancestor| &ancestor.relation);
        if publications.iter().any(|(_, other)| other.ancestor == top.ancestor && other.columns != top.columns) {
            let Relation { schema, name, .. } = relation;
            let message =
                format!("cannot use different column lists for table \"{schema}.{name}\" in different publications");
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }

        let published = |index: &u32| -> Option<(Column, usize)> {
            let position = ancestor.map_or(Some(index), |ancestor| ancestor.positions.get(*index as usize))?;
            table.relation.columns.get(*position as usize)?;
            Some((relation.columns.get(*index as usize)?.clone(), *position as usize))
        };
        let (columns, positions) = top.columns.iter().map(published).collect::<Option<_>>().ok_or_else(malformed)?;
        let target = Relation { columns, ..relation.clone() };
        let ancestor = top.ancestor;
        Ok(Some(Route { target, positions, source: table.relation.clone(), publications, ancestor }))
    }

    /// Whether a `TRUNCATE` lists the table. A partition that is published through an ancestor is never listed.
    pub fn sends_truncate(&self) -> bool {
        self.ancestor.is_none() && self.publications.iter().any(|(_, publication)| publication.truncates)
    }

    /// Applies the published actions and the row filters. An update whose old or new row is rejected becomes an insert
    /// or a delete.
    ///
    /// # Errors
    /// The error of a row filter that the outcome depends on.
    pub fn select<'c>(&self, change: &'c RowChange) -> Result<Selected<'c>, SqlError> {
        let rows = (change.old.as_deref(), change.new.as_deref());
        let publishes = |publication: &Published| match rows {
            _ if change.is_half_of_update => publication.updates,
            (Some(_), Some(_)) => publication.updates,
            (Some(_), None) => publication.deletes,
            (None, _) => publication.inserts,
        };
        let publishing = self.publications.iter().filter(|(_, publication)| publishes(publication));
        if publishing.clone().next().is_none() {
            return Ok((None, None));
        }

        let deciding = publishing.filter(|(_, publication)| publication.ancestor == self.ancestor);
        let rejections: Option<Vec<_>> = deciding
            .map(|(index, _)| change.rejections.iter().find(|rejection| rejection.publication == *index))
            .collect();
        let Some(rejections) = rejections.filter(|rejections| !rejections.is_empty()) else { return Ok(rows) };
        if let Some(error) = rejections.iter().find_map(|rejection| rejection.error.as_deref()) {
            let (sqlstate, message) = error.split_at_checked(5).ok_or_else(malformed)?;
            let context = format!("row filter of table \"{}.{}\"", self.target.schema, self.target.name);
            return Err(SqlError::raised(sqlstate, message.trim_start()).context(context));
        }

        let accepts_old = rejections.iter().any(|rejection| !rejection.rejects_old);
        let accepts_new = rejections.iter().any(|rejection| !rejection.rejects_new);
        Ok((rows.0.filter(|_| accepts_old), rows.1.filter(|_| accepts_new)))
    }
}

pub(super) fn malformed() -> SqlError {
    SqlError::new(code::DATA_CORRUPTED, "a change record does not match the description of its table")
}
