//! What cannot stay when a table, a view, a column or an index goes: it is refused then, or dropped too by CASCADE.

use sql_catalog::{Catalog, ForeignKeyDescriptor, Table};
use sql_error::{SqlError, code};

use crate::session::Session;

/// Something that depends on what is dropped.
pub(super) struct Dependent {
    /// The OID of the view, or of the table that has the foreign key; and that of the foreign key.
    pub table: u32,
    foreign_key: Option<u32>,
    /// What it is, and what it depends on, in words.
    words: [String; 2],
}

/// The views that read a relation, or its column of this ID.
pub(super) fn views(catalog: &Catalog, table: &Table, column_id: Option<u32>, on: &str) -> Vec<Dependent> {
    let uses = |view: &&std::sync::Arc<Table>| {
        let read = view.view.as_ref().and_then(|definition| definition.dependency_on(table.id));
        column_id.is_none_or(|id| read.is_some_and(|read| read.columns.contains(&id)))
    };
    let words = |view: &Table| [format!("{} {}", view.kind(), view.name), on.to_owned()];
    catalog
        .views_on(table.id)
        .filter(uses)
        .map(|view| Dependent { table: view.id, foreign_key: None, words: words(view) })
        .collect()
}

/// Such foreign keys as refer to a table.
pub(super) fn foreign_keys(
    catalog: &Catalog,
    table: &Table,
    on: &str,
    is_such: impl Fn(&ForeignKeyDescriptor) -> bool,
) -> Vec<Dependent> {
    let dependent = |(of, key): (&std::sync::Arc<Table>, &ForeignKeyDescriptor)| Dependent {
        table: of.id,
        foreign_key: Some(key.id),
        words: [format!("constraint {} on table {}", key.name, of.name), on.to_owned()],
    };
    catalog.references_to(table.id).filter(|(_, key)| is_such(key)).map(dependent).collect()
}

/// All that depends on a whole table or view.
pub(super) fn of_relation(catalog: &Catalog, table: &Table) -> Vec<Dependent> {
    let on = format!("{} {}", table.kind(), table.name);
    let others =
        foreign_keys(catalog, table, &on, |_| true).into_iter().filter(|dependent| dependent.table != table.id);
    others.chain(views(catalog, table, None, &on)).collect()
}

/// 2BP01 for dropping `what`, with what depends on it.
pub(super) fn still_needed(what: &str, detail: String) -> SqlError {
    SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, format!("cannot drop {what} because other objects depend on it"))
        .detail(detail)
        .hint("Use DROP ... CASCADE to drop the dependent objects too.")
}

impl Session {
    /// Drops what depends on `what`, or refuses to. Any table may have changed afterwards.
    pub(super) async fn drop_dependents(
        &mut self,
        what: &str,
        all: Vec<Dependent>,
        cascade: bool,
    ) -> Result<(), SqlError> {
        match &all[..] {
            [] => {}
            _ if !cascade => {
                let lines: Vec<String> = all.iter().map(|one| one.words.join(" depends on ")).collect();
                return Err(still_needed(what, lines.join("\n")));
            }
            [only] => self.notice(format!("drop cascades to {}", only.words[0])),
            _ => self.notice(format!("drop cascades to {} other objects", all.len())),
        }
        for dependent in all {
            if dependent.foreign_key.is_none() {
                self.drop_with_dependents(dependent.table).await?;
            }
            self.drop_foreign_key(&dependent).await?;
        }
        Ok(())
    }

    /// Drops a table or a view, if it is still there, with all that depends on it.
    pub(super) async fn drop_with_dependents(&mut self, id: u32) -> Result<(), SqlError> {
        let mut todo = vec![id];
        while let Some(id) = todo.pop() {
            if self.table_by_id(id).is_none() {
                continue;
            }
            let (table, catalog) = (self.table_to_change_by_id(id).await?, self.context().catalog);
            for dependent in of_relation(&catalog, &table) {
                todo.extend(dependent.foreign_key.is_none().then_some(dependent.table));
                self.drop_foreign_key(&dependent).await?;
            }
            for sequence in
                catalog.sequences().filter(|sequence| sequence.owned_by.is_some_and(|(owner, _)| owner == id))
            {
                self.delete_descriptor(sequence.id).await?;
            }
            for index in table.all_indexes().filter(|_| !table.is_plain_view()) {
                self.mark_stale(id, index.index_id);
            }
            self.delete_descriptor(id).await?;
        }
        Ok(())
    }

    async fn drop_foreign_key(&mut self, dependent: &Dependent) -> Result<(), SqlError> {
        let Some(id) = dependent.foreign_key else { return Ok(()) };
        let mut table = self.table_to_change_by_id(dependent.table).await?.descriptor().clone();
        table.foreign_keys.retain(|key| key.id != id);
        self.put_table(table).await.map(drop)
    }

    /// Refuses to do something to a relation, or to its column of this ID, that a view depends on.
    pub(super) fn refuse_under_views(
        &mut self,
        table: &Table,
        column_id: Option<u32>,
        what: &str,
    ) -> Result<(), SqlError> {
        let Some(view) = views(&self.context().catalog, table, column_id, "").pop() else { return Ok(()) };
        Err(SqlError::unsupported(format!("{what} that a view depends on"))
            .detail(format!("The {} depends on it.", view.words[0]))
            .hint("Drop the view, and create it again afterwards."))
    }
}
