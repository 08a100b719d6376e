//! Table and domain constraints, as they follow `CONSTRAINT name`.

use sql_catalog::pg_catalog::Context;
use sql_catalog::pg_catalog::context::{Relation, index_columns, shown_indexes};
use sql_catalog::{CheckDescriptor, ForeignKeyDescriptor, IndexDescriptor, ReferentialAction, Table, TableDescriptor};

use super::index::{include_clause, keys, nulls_clause, predicate};
use super::{column_names, with_clause};
use crate::Printer;
use crate::deparse::{Style, operator_name};

/// The constraint with this OID. A key constraint has the OID of its index.
pub(crate) fn definition(context: &Context, id: u32, style: Style) -> Option<String> {
    let mut domain_checks = context.types().filter_map(|ty| ty.domain()).flat_map(|domain| &domain.checks);
    match domain_checks.find(|check| check.id == id) {
        Some(found) => Some(check(context, found, None, style)),
        None => context.tables().find_map(|table| match table.foreign_keys.iter().find(|key| key.id == id) {
            Some(key) => foreign_key(context, table, &without_implicit_columns(context, key)?),
            None => of_table(context, table, id, style).or_else(|| trigger(table, id)),
        }),
    }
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
    format!("CHECK ({condition}){inheritance}{}", validity_clause(check.not_valid))
}

fn key(context: &Context, table: &Table, index: &IndexDescriptor, style: Style) -> String {
    let keys = keys(context, table, index, style);
    let deferral = index.deferrability.clause();

    let Some(exclusion) = &index.exclusion else {
        let kind = if table.is_primary_constraint(index) { "PRIMARY KEY" } else { "UNIQUE" };
        let clauses = format!("{}{}{deferral}", index.sharding_clause(), include_clause(table, index));
        return format!("{kind}{} ({}){clauses}", nulls_clause(index), keys.join(", "));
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
        column_names(table, &key.columns),
        context.display_name(&Relation::Table(referenced.clone())),
        column_names(referenced, &key.referenced_columns),
        if key.is_match_full { " MATCH FULL" } else { "" },
        action("UPDATE", key.on_update),
        action("DELETE", key.on_delete) + &set.unwrap_or_default(),
        key.deferrability.clause(),
        validity_clause(key.not_valid),
    ))
}

fn trigger(table: &Table, id: u32) -> Option<String> {
    let found = table.triggers.iter().filter_map(|trigger| trigger.constraint).find(|own| own.id == id)?;
    Some(format!("TRIGGER{}", found.deferrability.clause()))
}

fn validity_clause(not_valid: bool) -> &'static str {
    if not_valid { " NOT VALID" } else { "" }
}
