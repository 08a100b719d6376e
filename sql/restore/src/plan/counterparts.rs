//! Points restored definitions at existing tables and views.
//!
//! Columns are matched by name, because the existing table may have been altered or created anew since the backup.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_catalog::definition::{ColumnRef, FieldOwner, FieldRef, NodeKind, RangeKind, StoredDefinition, Tree};
use sql_catalog::dependency::{Edge, Part};
use sql_catalog::{
    Descriptor, ForeignKeyDescriptor, IndexDescriptor, KeyComparison, Privileges, Table, TableDescriptor, Updatability,
};
use sql_error::{SqlError, code};
use sql_types::PgType;

use super::draft::{Counterpart, Draft, describe};
use crate::request::SKIP_FOREIGN_KEYS;

/// Connects the restored objects. REQUIRES: they have their new OIDs in the draft's map.
pub(super) fn connect(draft: &mut Draft<'_>) -> Result<(), SqlError> {
    if draft.counterparts.is_empty() {
        return Ok(());
    }

    let mut namesakes = BTreeSet::new();
    let mut objects = std::mem::take(&mut draft.objects);
    for object in objects.values_mut() {
        for edge in object.edges() {
            check_edge(draft, object, &edge)?;
            let other = draft.counterparts.get(&edge.referenced.descriptor).filter(|other| !other.is_same);
            namesakes.extend(
                other.map(|other| format!("using the existing {} \"{}\"", other.new.kind().name(), other.new.name)),
            );
        }
        renumber(draft, object);

        let Descriptor::Table(table) = object else { continue };
        for ty in &table.types {
            let other = ty.pg_type().relation().and_then(|id| draft.counterparts.get(&id));
            if let Some(other) = other.filter(|other| !has_row_type(draft, other)) {
                return Err(mismatch(&format!("table \"{}\"", table.name), &other.new, "its columns differ"));
            }
        }

        let mut keys = std::mem::take(&mut table.foreign_keys);
        keys.iter_mut().try_for_each(|key| connect_key(draft, table, key))?;
        table.foreign_keys = keys;
    }
    draft.objects = objects;
    draft.notices.extend(namesakes);
    Ok(())
}

/// Refuses a dependency on an existing relation that lacks the part, or whose schema the restoring role may not use.
pub(super) fn check_edge(draft: &Draft<'_>, object: &Descriptor, edge: &Edge) -> Result<(), SqlError> {
    let Some(other) = draft.counterparts.get(&edge.referenced.descriptor) else { return Ok(()) };
    let Counterpart { old, new, .. } = other;
    let roles = draft.roles(draft.target.database_of(new.schema_id).unwrap_or_default());
    draft.target.require_schema_usage(&roles, new.schema_id)?;

    let difference = match edge.referenced.part {
        Part::Column(id) if !has_column(draft, object, edge, other, id) => match old.column_by_id(id) {
            Some(column) => format!("column \"{}\" is missing or has another type", column.name),
            None => "a column was dropped".to_owned(),
        },
        Part::RowType | Part::ArrayType if !has_row_type(draft, other) => "its columns differ".to_owned(),
        Part::Constraint(_) if !has_primary_key(other) => "its primary key differs".to_owned(),
        _ => return Ok(()),
    };
    Err(mismatch(&describe(object), new, &difference))
}

fn has_column(draft: &Draft<'_>, object: &Descriptor, edge: &Edge, other: &Counterpart, id: u32) -> bool {
    let Some((old, new)) = other.old.column_by_id(id).zip(other.column(id)) else { return false };
    // The types of a foreign key need only be comparable.
    if matches!(edge.dependent.part, Part::Constraint(_)) {
        return true;
    }

    let fits = |ty: PgType, typmod: i32| {
        draft.ids.pg_type(ty) == new.ty && (typmod == new.typmod || edge.dependent.part != Part::Rule)
    };
    if draft.source.table(other.old.id).is_some() {
        return fits(old.ty, old.typmod);
    }

    // The backup has no definition of the table, so only the uses of the column show its former type.
    object.stored_definitions().into_iter().filter_map(|stored| stored.resolved()).all(|tree| {
        tree.nodes.iter().all(|node| match node.kind {
            NodeKind::Column(ColumnRef { range, column })
                if column == id && relation_of(&tree[range].kind, object.id()) == Some(other.old.id) =>
            {
                fits(node.ty.base, node.ty.typmod)
            }
            _ => true,
        })
    })
}

/// Stored values of a row type identify their fields by column ID.
fn has_row_type(draft: &Draft<'_>, other: &Counterpart) -> bool {
    // A backup without the relation still has the copies in the tables that store its rows.
    let id = PgType::row_of(other.old.id).oid();
    let copy = || draft.source.tables().flat_map(|table| &table.types).find(|ty| ty.id == id).cloned();
    let old = draft.source.table(other.old.id).map(|table| table.row_type()).or_else(copy);
    let Some(Descriptor::Type(old)) = old.map(|old| draft.ids.descriptor(Descriptor::Type(old))) else { return false };

    let new = other.new.row_type();
    old.attributes() == new.attributes() && old.numbered_attributes().eq(new.numbered_attributes())
}

fn has_primary_key(other: &Counterpart) -> bool {
    let keys = other.old.primary_constraint().zip(other.new.primary_constraint());
    keys.is_some_and(|(old, new)| old.declared_column_ids().map(|id| other.column_id(id)).eq(new.declared_column_ids()))
}

/// Makes a foreign key refer to an existing table. It is NOT VALID until the job has checked the rows.
fn connect_key(draft: &mut Draft<'_>, table: &TableDescriptor, key: &mut ForeignKeyDescriptor) -> Result<(), SqlError> {
    let Some(other) = draft.counterparts.get(&key.referenced_table) else { return Ok(()) };
    let referenced = Arc::clone(&other.new);
    key.referenced_columns.iter_mut().for_each(|id| *id = other.column_id(*id));

    let roles = draft.roles(draft.target.database_of(referenced.schema_id).unwrap_or_default());
    let positions = referenced.positions_of_ids(&key.referenced_columns);
    roles.require_on_columns(&referenced, &positions, Privileges::REFERENCES)?;

    let name = format!("foreign key \"{}\" of table \"{}\"", key.name, table.name);
    let types = key.columns.iter().filter_map(|id| Some(draft.ids.pg_type(table.column_by_id(*id)?.ty)));
    if !are_comparable(types, &referenced, &key.referenced_columns) {
        return Err(mismatch(&name, &referenced, "the types of the columns cannot be compared"));
    }

    let is_key = |index: &&IndexDescriptor| {
        !referenced.kind().has_query()
            && index.deferrability.is_immediate()
            && if key.has_period { index.is_temporal_key() } else { index.unique }
            && sql_schema::is_key_of(index, &key.referenced_columns)
            && draft.target.is_index_valid(&referenced, index)
    };
    let index = referenced.primary_key().into_iter().chain(&referenced.indexes).find(is_key);
    let index = index.ok_or_else(|| mismatch(&name, &referenced, "it has no unique constraint on the columns"))?;

    draft.ids.objects.insert(key.referenced_index, index.id);
    draft.links.referenced.insert(referenced.id);
    if draft.request.new_name.is_some() && key.parent.is_none() {
        draft.notices.push(format!(
            "foreign key \"{}\" ties the copy to the existing table \"{}\"; {SKIP_FOREIGN_KEYS} leaves it out",
            key.name, referenced.name
        ));
    }
    if !key.not_valid && key.parent.is_none() {
        draft.links.unvalidated.push((draft.ids.object(table.id), draft.ids.object(key.id)));
    }
    key.not_valid = true;
    Ok(())
}

/// Whether columns of these types can refer to the columns of a table.
pub(super) fn are_comparable(types: impl Iterator<Item = PgType>, referenced: &Table, columns: &[u32]) -> bool {
    let mut pairs = types.zip(columns.iter().filter_map(|id| referenced.column_by_id(*id)));
    pairs.all(|(own, other)| KeyComparison::new(own, other.ty).is_some())
}

/// Gives an object's definitions the column IDs of the existing relations.
pub(super) fn renumber(draft: &Draft<'_>, object: &mut Descriptor) {
    let owner = object.id();
    let translate = |relation: u32, column: &mut u32| {
        if let Some(other) = draft.counterparts.get(&relation) {
            *column = other.column_id(*column);
        }
    };

    object.expressions_mut().into_iter().for_each(|stored| renumber_tree(stored, owner, &translate));
    match object {
        Descriptor::Routine(routine) => {
            let statements = routine.standard_body.iter_mut().flat_map(|body| &mut body.statements);
            statements.for_each(|stored| renumber_tree(stored, owner, &translate));
        }
        Descriptor::Table(table) => {
            for query in table.queries_mut() {
                renumber_tree(&mut query.query, owner, &translate);
                for read in &mut query.reads {
                    read.columns.iter_mut().for_each(|column| translate(read.table, column));
                }
                if let Updatability::Through(base) = &mut query.updatability {
                    base.column_ids.iter_mut().flatten().for_each(|column| translate(base.table, column));
                }
            }
        }
        _ => {}
    }
}

fn renumber_tree(stored: &mut StoredDefinition, owner: u32, translate: &dyn Fn(u32, &mut u32)) {
    let Some(old) = stored.resolved().cloned() else { return };
    let column = |reference: &mut ColumnRef| {
        if let Some(relation) = relation_of(&old[reference.range].kind, owner) {
            translate(relation, &mut reference.column);
        }
    };
    let field = |field: &mut FieldRef| {
        if let FieldRef::Declared(FieldOwner::Relation(relation), id) = field {
            translate(*relation, id);
        }
    };

    let mut tree = Tree::clone(&old);
    for node in &mut tree.nodes {
        match &mut node.kind {
            NodeKind::Column(reference) => column(reference),
            NodeKind::Field(reference) => field(reference),
            _ => {}
        }
    }
    for range in &mut tree.ranges {
        match &mut range.kind {
            RangeKind::Relation { id, .. } => range.column_aliases.iter_mut().for_each(|(own, _)| translate(*id, own)),
            RangeKind::Join(join) => join.using.iter_mut().flatten().for_each(column),
            RangeKind::AliasedJoin { inputs, .. } => inputs.iter_mut().for_each(column),
            RangeKind::Functions { outputs, .. } => {
                outputs.iter_mut().filter_map(|output| output.field.as_mut()).for_each(field);
            }
            _ => {}
        }
    }
    *stored = StoredDefinition::Resolved(tree.into());
}

fn relation_of(range: &RangeKind, owner: u32) -> Option<u32> {
    match range {
        RangeKind::Owner => Some(owner),
        RangeKind::Relation { id, .. } => Some(*id),
        _ => None,
    }
}

fn mismatch(what: &str, existing: &Table, difference: &str) -> SqlError {
    let message = format!("cannot connect {what} to {} \"{}\": {difference}", existing.kind().name(), existing.name);
    SqlError::new(code::DATATYPE_MISMATCH, message)
        .hint("Restore them together into another database, or use a skip_missing option.")
}
