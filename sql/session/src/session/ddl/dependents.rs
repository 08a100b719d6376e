//! What cannot stay when a table, a view, a column, an index or a sequence goes: it is refused then, or dropped too by CASCADE.

use sql_bind::Binder;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Catalog, ColumnDescriptor, ForeignKeyDescriptor, Table};
use sql_error::stack::{KEPT_LEVELS_MAX, with_room};
use sql_error::{SqlError, code};
use sql_execute::dml::rules::default_of;

use super::kept::functions;
use crate::session::Session;

/// Something that depends on what is dropped.
pub(super) struct Dependent {
    /// The OID of the view or the table that it is, or is a part of.
    pub table: u32,
    part: Part,
    /// What it is, and what it depends on, in words.
    words: [String; 2],
}

#[derive(PartialEq)]
enum Part {
    Whole,
    /// By OID.
    ForeignKey(u32),
    /// Of the column of this ID.
    Default(u32),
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
        .map(|view| Dependent { table: view.id, part: Part::Whole, words: words(view) })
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
        part: Part::ForeignKey(key.id),
        words: [format!("constraint {} on table {}", key.name, of.name), on.to_owned()],
    };
    catalog.references_to(table.id).filter(|(_, key)| is_such(key)).map(dependent).collect()
}

/// The defaults and views that name a sequence.
pub(super) fn of_sequence(context: &Context, id: u32) -> Vec<Dependent> {
    let (Some(sequence), mut all) = (context.catalog.sequence(id), Vec::new()) else { return Vec::new() };
    // Both are kept as text, and only one that spells the name is worth binding.
    let word =
        sequence.name.to_lowercase().split(['"', '\'']).max_by_key(|word| word.len()).unwrap_or_default().to_owned();
    let spells = |text: &String| text.to_lowercase().contains(&word);
    let draws = |column: &&ColumnDescriptor| {
        let mut draws = column.identity.and(column.sequence_id) == Some(id);
        if column.default.as_ref().is_some_and(spells)
            && let Ok(default) = default_of(column, &context.catalog, &context.session)
        {
            default.walk(&mut |part| draws |= part.drawn_sequence() == Some(id));
        }
        draws
    };
    // In other databases the names stand for other sequences.
    for table in context.catalog.tables_of(context.session.database_id) {
        let mut add = |part, what| {
            all.push(Dependent { table: table.id, part, words: [what, format!("sequence {}", sequence.name)] })
        };
        for column in table.columns.iter().filter(draws) {
            add(Part::Default(column.id), format!("default value for column {} of table {}", column.name, table.name));
        }
        if let Some(view) = table.view.as_ref().filter(|view| spells(&view.query)) {
            let mut binder = Binder::new(functions(context), "", &[]);
            if with_room(KEPT_LEVELS_MAX, || binder.view_query(table.id, view).is_ok())
                && binder.sequences.contains(&id)
            {
                add(Part::Whole, format!("{} {}", table.kind(), table.name));
            }
        }
    }
    all
}

/// All else that depends on a whole table or view, or on a sequence that goes with it.
pub(super) fn of_relation(context: &Context, table: &Table) -> Vec<Dependent> {
    let (catalog, on) = (&context.catalog, format!("{} {}", table.kind(), table.name));
    let mut all = foreign_keys(catalog, table, &on, |_| true);
    all.extend(views(catalog, table, None, &on));
    all.extend(catalog.owned_sequences(table.id, None).flat_map(|owned| of_sequence(context, owned.id)));
    all.retain(|dependent| dependent.table != table.id);
    all
}

/// All else that depends on the sequences that go with a column.
pub(super) fn of_counter(context: &Context, table: &Table, column: &ColumnDescriptor) -> Vec<Dependent> {
    let all =
        context.catalog.owned_sequences(table.id, Some(column.id)).flat_map(|owned| of_sequence(context, owned.id));
    all.filter(|dependent| (dependent.table, &dependent.part) != (table.id, &Part::Default(column.id))).collect()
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
            if dependent.part == Part::Whole {
                self.drop_with_dependents(dependent.table).await?;
            }
            self.drop_part(&dependent).await?;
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
            let (table, context) = (self.table_to_change_by_id(id).await?, self.context());
            for dependent in of_relation(&context, &table) {
                todo.extend((dependent.part == Part::Whole).then_some(dependent.table));
                self.drop_part(&dependent).await?;
            }
            for sequence in context.catalog.owned_sequences(id, None) {
                self.delete_descriptor(sequence.id).await?;
            }
            for index in table.all_indexes().filter(|_| !table.is_plain_view()) {
                self.mark_stale(id, index.index_id);
            }
            self.delete_descriptor(id).await?;
        }
        Ok(())
    }

    async fn drop_part(&mut self, dependent: &Dependent) -> Result<(), SqlError> {
        if dependent.part == Part::Whole || self.table_by_id(dependent.table).is_none() {
            return Ok(());
        }
        let mut table = self.table_to_change_by_id(dependent.table).await?.descriptor().clone();
        table.foreign_keys.retain(|key| dependent.part != Part::ForeignKey(key.id));
        for column in table.columns.iter_mut().filter(|column| dependent.part == Part::Default(column.id)) {
            (column.sequence_id, column.default, column.identity) = (None, None, None);
        }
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
