//! Table and domain constraints, as they follow `CONSTRAINT name`.

use sql_catalog::pg_catalog::Context;
use sql_catalog::pg_catalog::context::{Relation, index_columns, shown_indexes};
use sql_catalog::{
    CheckDescriptor, ColumnDescriptor, ForeignKeyDescriptor, IndexDescriptor, NotNullConstraint, ReferentialAction,
    Table, TableDescriptor,
};
use sql_context::names::quote_identifier;

use super::index::{include_clause, keys, nulls_clause, predicate};
use super::{column_names, with_clause};
use crate::Printer;
use crate::deparse::{Style, operator_name};

/// The constraint with this OID. A key constraint has the OID of its index.
pub(crate) fn definition(context: &Context, id: u32, style: Style) -> Option<String> {
    if id >= NotNullConstraint::FIRST_OID {
        return not_null_by_id(context, id);
    }

    let mut domain_checks = context.types().filter_map(|ty| ty.domain()).flat_map(|domain| &domain.checks);
    match domain_checks.find(|check| check.id == id) {
        Some(found) => Some(check(context, found, None, style)),
        None => context.tables().find_map(|table| match table.foreign_keys.iter().find(|key| key.id == id) {
            Some(key) => foreign_key(context, table, &without_implicit_columns(context, key)?),
            None => of_table(context, table, id, style).or_else(|| trigger(table, id)),
        }),
    }
}

/// The NOT NULL constraint with this OID, of a table or a domain.
fn not_null_by_id(context: &Context, id: u32) -> Option<String> {
    let mut domains = context.types().filter(|ty| ty.domain().is_some_and(|domain| domain.not_null));
    if domains.any(|ty| NotNullConstraint::oid(ty.id, 0) == id) {
        return Some("NOT NULL".to_owned());
    }
    let column = context.tables().find_map(|table| {
        let mut columns = table.columns.iter().filter(|column| column.has_not_null() && !column.hidden);
        columns.find(|column| NotNullConstraint::oid(table.id, column.id) == id)
    });
    column.map(not_null)
}

pub(super) fn not_null(column: &ColumnDescriptor) -> String {
    let inheritance = if column.not_null.no_inherit { " NO INHERIT" } else { "" };
    format!(
        "NOT NULL {}{inheritance}{}",
        quote_identifier(&column.name),
        validity_clause(column.not_null.not_valid, false)
    )
}

/// A dumped index has no implicit region column, so a dumped foreign key cannot reference one.
fn without_implicit_columns(context: &Context, key: &ForeignKeyDescriptor) -> Option<ForeignKeyDescriptor> {
    let referenced = context.catalog.table(key.referenced_table)?;
    let index = referenced.all_indexes().find(|index| index.id == key.referenced_index);
    let is_implicit = |id: &u32| index.is_some_and(|index| index.declared_column_ids().all(|own| own != *id));

    let mut key = key.clone();
    if let Some(place) = key.referenced_columns.iter().position(is_implicit) {
        key.referenced_columns.remove(place);
        let column = key.columns.remove(place);
        key.set_on_delete.retain(|id| *id != column);
    }
    Some(key)
}

pub(super) fn of_table(context: &Context, table: &Table, id: u32, style: Style) -> Option<String> {
    if let Some(found) = table.checks.iter().find(|check| check.id == id) {
        return Some(check(context, found, Some(table), style));
    }
    if let Some(index) = shown_indexes(table).find(|index| index.id == id) {
        return Some(key(context, table, index, style));
    }
    foreign_key(context, table, table.foreign_keys.iter().find(|key| key.id == id)?)
}

fn check(context: &Context, check: &CheckDescriptor, table: Option<&TableDescriptor>, style: Style) -> String {
    let condition = Printer(context).styled(&check.expression, table, style);
    let inheritance = if check.no_inherit { " NO INHERIT" } else { "" };
    format!("CHECK ({condition}){inheritance}{}", validity_clause(check.not_valid, check.not_enforced))
}

fn key(context: &Context, table: &Table, index: &IndexDescriptor, style: Style) -> String {
    let keys = keys(context, table, index, style);
    let deferral = index.deferrability.clause();

    let Some(exclusion) = index.exclusion.as_ref().filter(|exclusion| !exclusion.is_temporal_key) else {
        let kind = if table.is_primary_constraint(index) { "PRIMARY KEY" } else { "UNIQUE" };
        let clauses = format!("{}{}{deferral}", index.sharding_clause(), include_clause(table, index));
        let overlaps = if index.is_temporal_key() { " WITHOUT OVERLAPS" } else { "" };
        return format!("{kind}{} ({}{overlaps}){clauses}", nulls_clause(index), keys.join(", "));
    };

    let elements = keys
        .iter()
        .zip(&exclusion.operators)
        .zip(index_columns(table, index))
        .map(|((key, symbol), column)| format!("{key} WITH {}", operator_name(context, symbol, &[column.ty; 2])));
    let condition = predicate(table, index).map(|condition| Printer(context).styled(condition, Some(table), style));
    format!(
        "EXCLUDE USING {} ({}){}{}{}{deferral}",
        exclusion.method,
        Vec::from_iter(elements).join(", "),
        include_clause(table, index),
        with_clause(&index.options),
        condition.map(|condition| format!(" WHERE ({condition})")).unwrap_or_default(),
    )
}

fn foreign_key(context: &Context, table: &Table, key: &ForeignKeyDescriptor) -> Option<String> {
    let referenced = context.catalog.table(key.referenced_table)?;
    let action = |event: &str, action: ReferentialAction| match action {
        ReferentialAction::NoAction => String::new(),
        action => format!(" ON {event} {}", action.spelling().0),
    };
    let set = (!key.set_on_delete.is_empty()).then(|| format!(" ({})", column_names(table, &key.set_on_delete)));

    Some(format!(
        "FOREIGN KEY ({}) REFERENCES {}({}){}{}{}{}{}",
        key_columns(table, &key.columns, key.has_period),
        context.display_name(&Relation::Table(referenced.clone())),
        key_columns(referenced, &key.referenced_columns, key.has_period),
        if key.is_match_full { " MATCH FULL" } else { "" },
        action("UPDATE", key.on_update),
        action("DELETE", key.on_delete) + &set.unwrap_or_default(),
        key.deferrability.clause(),
        validity_clause(key.not_valid, key.not_enforced),
    ))
}

fn trigger(table: &Table, id: u32) -> Option<String> {
    let found = table.triggers.iter().filter_map(|trigger| trigger.constraint).find(|own| own.id == id)?;
    Some(format!("TRIGGER{}", found.deferrability.clause()))
}

/// The columns of a foreign key.
fn key_columns(table: &Table, ids: &[u32], has_period: bool) -> String {
    match ids.split_last_chunk::<1>().filter(|_| has_period) {
        Some((others, period)) => format!("{}, PERIOD {}", column_names(table, others), column_names(table, period)),
        None => column_names(table, ids),
    }
}

fn validity_clause(not_valid: bool, not_enforced: bool) -> &'static str {
    match (not_valid, not_enforced) {
        (_, true) => " NOT ENFORCED",
        (true, _) => " NOT VALID",
        _ => "",
    }
}
