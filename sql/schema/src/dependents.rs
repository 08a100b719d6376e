//! What cannot stay when a table, a view, a column, an index, a sequence or a routine goes: it is refused then, or dropped too by CASCADE.

use sql_bind::Binder;
use sql_bind::dml::default_of;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{
    Catalog, ColumnDescriptor, Descriptor, ForeignKeyDescriptor, RoutineType, Table, TablePart, ViewDefinition,
};
use sql_error::stack::{KEPT_LEVELS_MAX, with_room};
use sql_error::{SqlError, code};

use crate::alter::column::drop_column;
use crate::context::Ddl;
use crate::index::remove_index;
use crate::kept::{calls_routine, functions};
use crate::user_type::drop::drop_from_domain;

/// Something that depends on what is dropped.
pub(crate) struct Dependent {
    /// The OID of the view, the table, the routine or the domain that it is, or is a part of.
    pub object: u32,
    part: Part,
    /// What it is, and what it depends on, in words.
    words: [String; 2],
}

#[derive(PartialEq)]
enum Part {
    Whole,
    /// A foreign key or a check, by OID.
    Constraint(u32),
    /// Of the column of this ID; 0 in a domain.
    Default(u32),
    /// A generated column, or one of an index, by ID.
    Column(u32),
    /// By OID.
    Index(u32),
    /// A trigger or a policy.
    Named(TablePart),
}

impl Dependent {
    /// A view, a trigger or a policy.
    fn of_part(table: &Table, part: TablePart, on: &str) -> Dependent {
        let trigger = table
            .triggers
            .iter()
            .find(|trigger| part == TablePart::Trigger(trigger.id))
            .map(|trigger| format!("trigger {} on ", trigger.name));
        let policy = table.row_security.policies.iter().find(|policy| part == TablePart::Policy(policy.id));
        let within = trigger.or_else(|| policy.map(|policy| format!("policy {} on ", policy.name))).unwrap_or_default();
        let part = if part == TablePart::Whole { Part::Whole } else { Part::Named(part) };
        Dependent { object: table.id, part, words: [format!("{within}{} {}", table.kind(), table.name), on.to_owned()] }
    }
}

/// The views, and the triggers and policies with a condition, that are such.
fn definitions(catalog: &Catalog, on: &str, is_such: impl Fn(&Table, &ViewDefinition) -> bool) -> Vec<Dependent> {
    let mut all = Vec::new();
    for table in catalog.tables() {
        all.extend(
            table
                .definitions()
                .filter(|(_, definition)| is_such(table, definition))
                .map(|(part, _)| Dependent::of_part(table, part, on)),
        );
    }
    all.dedup_by(|one, other| (one.object, &one.part) == (other.object, &other.part));
    all
}

/// The views, triggers and policies that read a relation, or its column of this ID.
pub(crate) fn readers(catalog: &Catalog, table: &Table, column_id: Option<u32>, on: &str) -> Vec<Dependent> {
    let mut all = definitions(catalog, on, |_, definition| {
        definition.dependency_on(table.id).is_some_and(|read| column_id.is_none_or(|id| read.columns.contains(&id)))
    });
    let fired = table.triggers.iter().filter(|trigger| column_id.is_some_and(|id| trigger.columns.contains(&id)));
    all.extend(fired.map(|trigger| Dependent::of_part(table, TablePart::Trigger(trigger.id), on)));
    all
}

/// What calls the routine of this OID, or uses a function or an operator class of the extension.
fn of_function(context: &Context, id: u32, on: &str) -> Vec<Dependent> {
    let (catalog, is_named) = (&context.catalog, |text: &str| context.functions_in(text).any(|(own, ..)| own == id));
    let mut all = definitions(catalog, on, |_, definition| definition.routines.contains(&id));
    for table in catalog.tables_of(context.session.database_id) {
        let fired = table.triggers.iter().filter(|trigger| trigger.function == id);
        all.extend(fired.map(|trigger| Dependent::of_part(table, TablePart::Trigger(trigger.id), on)));
        let calls =
            |text: &str| is_named(text) && (catalog.routine(id).is_none() || calls_routine(table, text, id, context));
        let mut add = |part, what: String| {
            all.push(Dependent {
                object: table.id,
                part,
                words: [format!("{what} table {}", table.name), on.to_owned()],
            })
        };
        for index in table.indexes.iter().filter(|index| context.extension_of_index(index) == Some(id)) {
            add(Part::Index(index.id), format!("index {} on", index.name));
        }
        for column in &table.columns {
            column
                .default
                .iter()
                .filter(|text| calls(text))
                .for_each(|_| add(Part::Default(column.id), format!("default value for column {} of", column.name)));
            column
                .generated
                .iter()
                .filter(|text| calls(text))
                .for_each(|_| add(Part::Column(column.id), format!("column {} of", column.label())));
        }
        table
            .checks
            .iter()
            .filter(|check| calls(&check.expression))
            .for_each(|check| add(Part::Constraint(check.id), format!("constraint {} on", check.name)));
    }
    for (ty, domain) in catalog.types().filter_map(|ty| Some((ty, ty.domain()?))) {
        let checks =
            domain.checks.iter().filter(|check| is_named(&check.expression)).map(|check| Part::Constraint(check.id));
        let parts = checks.chain(domain.default.iter().filter(|text| is_named(text)).map(|_| Part::Default(0)));
        all.extend(parts.map(|part| Dependent {
            object: ty.id,
            part,
            words: [format!("type {}", ty.name), on.to_owned()],
        }));
    }
    all
}

/// Refuses to give a routine another name, if something keeps the one that it has.
pub(crate) fn refuse_if_called_by_name(context: &Context, id: u32) -> Result<(), SqlError> {
    let fires = |one: &Dependent| {
        let triggers = context.catalog.table(one.object).into_iter().flat_map(|table| &table.triggers);
        triggers
            .filter(|trigger| trigger.function == id)
            .any(|trigger| one.part == Part::Named(TablePart::Trigger(trigger.id)))
    };
    of_function(context, id, "")
        .into_iter()
        .find(|one| !fires(one))
        .map_or(Ok(()), |one| Err(cannot_follow("renaming a routine", &one)))
}

fn cannot_follow(what: &str, dependent: &Dependent) -> SqlError {
    SqlError::unsupported(format!("{what} that another object depends on"))
        .detail(format!("The {} depends on it.", dependent.words[0]))
        .hint("Drop that, and create it again afterwards.")
}

/// Such foreign keys as refer to a table.
pub(crate) fn foreign_keys(
    catalog: &Catalog,
    table: &Table,
    on: &str,
    is_such: impl Fn(&ForeignKeyDescriptor) -> bool,
) -> Vec<Dependent> {
    let dependent = |(of, key): (&std::sync::Arc<Table>, &ForeignKeyDescriptor)| Dependent {
        object: of.id,
        part: Part::Constraint(key.id),
        words: [format!("constraint {} on table {}", key.name, of.name), on.to_owned()],
    };
    catalog.references_to(table.id).filter(|(_, key)| is_such(key)).map(dependent).collect()
}

/// The defaults and views that name a sequence.
pub(crate) fn of_sequence(context: &Context, id: u32) -> Vec<Dependent> {
    let (Some(sequence), mut all) = (context.catalog.sequence(id), Vec::new()) else { return Vec::new() };
    // Both are kept as text, and only one that spells the name is worth binding.
    let word =
        sequence.name.to_lowercase().split(['"', '\'']).max_by_key(|word| word.len()).unwrap_or_default().to_owned();
    let spells = |text: &str| text.to_lowercase().contains(&word);
    let draws = |column: &&ColumnDescriptor| {
        let mut draws = column.identity.and(column.sequence_id) == Some(id);
        if column.default.as_deref().is_some_and(spells)
            && let Ok(default) = default_of(column, &context.catalog, &context.session)
        {
            default.walk(&mut |part| draws |= part.drawn_sequence() == Some(id));
        }
        draws
    };
    // In other databases the names stand for other sequences.
    for table in context.catalog.tables_of(context.session.database_id) {
        let mut add = |part, what| {
            all.push(Dependent { object: table.id, part, words: [what, format!("sequence {}", sequence.name)] })
        };
        for column in table.columns.iter().filter(draws) {
            add(Part::Default(column.id), format!("default value for column {} of table {}", column.name, table.name));
        }
        if let Some(view) = table.view.as_ref().filter(|view| spells(&view.query)) {
            let mut binder = Binder::new(functions(context), "", &[]).unchecked();
            if with_room(KEPT_LEVELS_MAX, || binder.view_query(table.id, view).is_ok())
                && binder.sequences.contains(&id)
            {
                add(Part::Whole, format!("{} {}", table.kind(), table.name));
            }
        }
    }
    all
}

/// What an object is, in words.
pub(crate) fn describe(context: &Context, id: u32) -> String {
    match (context.catalog.routine(id), context.catalog.descriptor(id)) {
        (Some(routine), _) => format!("{} {}", routine.kind(), context.routine_signature(routine)),
        (_, object) => object
            .as_ref()
            .and_then(Descriptor::securable)
            .map(|object| format!("{} {}", object.word, object.name))
            .unwrap_or_default(),
    }
}

/// All else that depends on a relation, on a sequence that goes with it, on a routine or on an extension.
pub(crate) fn of_object(context: &Context, id: u32) -> Vec<Dependent> {
    let (catalog, on) = (&context.catalog, describe(context, id));
    let Some(table) = catalog.table(id) else {
        return if catalog.sequence(id).is_some() { of_sequence(context, id) } else { of_function(context, id, &on) };
    };
    let mut all = foreign_keys(catalog, table, &on, |_| true);
    all.extend(readers(catalog, table, None, &on));
    all.extend(catalog.owned_sequences(id, None).flat_map(|owned| of_sequence(context, owned.id)));
    let routines = catalog.routines().filter(|routine| routine.types().any(|ty| ty == RoutineType::Row(id)));
    all.extend(routines.map(|routine| Dependent {
        object: routine.id,
        part: Part::Whole,
        words: [describe(context, routine.id), on.clone()],
    }));
    all.retain(|dependent| dependent.object != id);
    all
}

/// All else that depends on the sequences that go with a column.
pub(crate) fn of_counter(context: &Context, table: &Table, column: &ColumnDescriptor) -> Vec<Dependent> {
    let all =
        context.catalog.owned_sequences(table.id, Some(column.id)).flat_map(|owned| of_sequence(context, owned.id));
    all.filter(|dependent| (dependent.object, &dependent.part) != (table.id, &Part::Default(column.id))).collect()
}

/// 2BP01 for dropping `what`, with what depends on it.
pub(crate) fn still_needed(what: &str, detail: String) -> SqlError {
    SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, format!("cannot drop {what} because other objects depend on it"))
        .detail(detail)
        .hint("Use DROP ... CASCADE to drop the dependent objects too.")
}

/// Drops what depends on `what`, or refuses to. Any table may have changed afterwards.
pub(crate) async fn drop_dependents(
    ddl: &mut Ddl<'_>,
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
        [only] => ddl.notice(format!("drop cascades to {}", only.words[0])),
        _ => ddl.notice(format!("drop cascades to {} other objects", all.len())),
    }
    for dependent in all {
        if dependent.part == Part::Whole {
            drop_with_dependents(ddl, dependent.object).await?;
        }
        drop_part(ddl, &dependent).await?;
    }
    Ok(())
}

/// Drops a relation, a routine or an extension, if it is still there, with all that depends on it.
pub(crate) async fn drop_with_dependents(ddl: &mut Ddl<'_>, id: u32) -> Result<(), SqlError> {
    let mut todo = vec![id];
    while let Some(id) = todo.pop() {
        if ddl.descriptor_to_change(id).await?.is_none() {
            continue;
        }
        let context = ddl.context();
        for dependent in of_object(&context, id) {
            todo.extend((dependent.part == Part::Whole).then_some(dependent.object));
            drop_part(ddl, &dependent).await?;
        }
        for sequence in context.catalog.owned_sequences(id, None) {
            ddl.delete_descriptor(sequence.id).await?;
        }
        for index in context
            .catalog
            .table(id)
            .into_iter()
            .filter(|table| !table.is_plain_view())
            .flat_map(|table| table.all_indexes())
            .collect::<Vec<_>>()
        {
            ddl.mark_stale(id, index.index_id);
        }
        ddl.delete_descriptor(id).await?;
    }
    Ok(())
}

async fn drop_part(ddl: &mut Ddl<'_>, Dependent { object, part, .. }: &Dependent) -> Result<(), SqlError> {
    if let Some(domain) = ddl.catalog().type_by_id(*object) {
        return drop_from_domain(ddl, domain.pg_type(), if let Part::Constraint(id) = part { Some(*id) } else { None })
            .await;
    }
    if *part == Part::Whole || ddl.table_by_id(*object).is_none() {
        return Ok(());
    }
    let table = ddl.locked_table(*object).await?;
    let mut descriptor = table.descriptor().clone();
    match part {
        Part::Column(id) => return Box::pin(drop_column(ddl, table, *id, true)).await.map(drop),
        Part::Index(id) => remove_index(ddl, &mut descriptor, *id),
        Part::Named(named) => descriptor.remove_part(*named),
        Part::Constraint(id) => {
            descriptor.foreign_keys.retain(|key| key.id != *id);
            descriptor.checks.retain(|check| check.id != *id);
        }
        _ => {
            for column in descriptor.columns.iter_mut().filter(|column| *part == Part::Default(column.id)) {
                (column.sequence_id, column.default, column.identity) = (None, None, None);
            }
        }
    }
    ddl.put_table(descriptor).await.map(drop)
}

/// Refuses to do something to the column of this ID that a view, a trigger or a policy reads.
pub(crate) fn refuse_if_read(ddl: &mut Ddl<'_>, table: &Table, column_id: u32, what: &str) -> Result<(), SqlError> {
    readers(&ddl.catalog(), table, Some(column_id), "").first().map_or(Ok(()), |one| Err(cannot_follow(what, one)))
}

/// Refuses to rename a relation that a policy of another table reads, or any of its columns: even one which that does not use could
/// take the name of one that it finds elsewhere.
pub(crate) fn refuse_if_in_condition(ddl: &mut Ddl<'_>, table: &Table) -> Result<(), SqlError> {
    let all = readers(&ddl.catalog(), table, None, "");
    all.iter()
        .find(|one| one.part != Part::Whole && one.object != table.id)
        .map_or(Ok(()), |one| Err(cannot_follow("renaming a relation, or a column of one,", one)))
}
