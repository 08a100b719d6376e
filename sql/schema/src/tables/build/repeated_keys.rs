//! Leaves out the unnamed UNIQUE constraints that repeat another key of the same CREATE TABLE, as PostgreSQL does.
//!
//! A second index would go on rejecting duplicates after a migration has dropped the constraint.

use sql_bind::normalize;
use sql_parser::TableElement;
use sql_parser::ddl::{ColumnOption, ColumnOptionDef, KeyConstraint, TableConstraint};
use sqlparser::ast::{Expr, Ident};

/// A key's definition, without its name and the spelling of its columns.
struct Key {
    definition: KeyConstraint,
    /// False for a primary key and a named constraint.
    is_optional: bool,
}

pub(super) fn without_repeated_keys(elements: &[TableElement]) -> Vec<TableElement> {
    let all = elements.iter().flat_map(|element| match element {
        TableElement::Column(column) => Vec::from_iter(column.options.iter().filter_map(Key::of_option)),
        TableElement::Constraint(constraint) => Vec::from_iter(Key::of_constraint(constraint)),
        _ => Vec::new(),
    });
    let mut kept = Vec::from_iter(all.filter(|key| !key.is_optional).map(|key| key.definition));

    let mut keeps = |key: Option<Key>| match key {
        Some(Key { definition, is_optional: true }) if kept.contains(&definition) => false,
        Some(Key { definition, .. }) => {
            kept.push(definition);
            true
        }
        None => true,
    };

    let mut elements = elements.to_vec();
    elements.retain_mut(|element| match element {
        TableElement::Column(column) => {
            column.options.retain(|option| keeps(Key::of_option(option)));
            true
        }
        TableElement::Constraint(constraint) => keeps(Key::of_constraint(constraint)),
        _ => true,
    });
    elements
}

impl Key {
    fn of_option(ColumnOptionDef { name, option }: &ColumnOptionDef) -> Option<Key> {
        match option {
            ColumnOption::PrimaryKey(key) => Some(Key::new(key, false)),
            ColumnOption::Unique(key) => Some(Key::new(key, name.is_none())),
            _ => None,
        }
    }

    fn of_constraint(constraint: &TableConstraint) -> Option<Key> {
        match constraint {
            TableConstraint::PrimaryKey(key) => Some(Key::new(key, false)),
            TableConstraint::Unique(key) => Some(Key::new(key, key.name.is_none())),
            _ => None,
        }
    }

    fn new(key: &KeyConstraint, is_optional: bool) -> Key {
        let mut definition = KeyConstraint { name: None, ..key.clone() };
        let columns = definition.columns.iter_mut().filter_map(|part| match &mut part.column.expr {
            Expr::Identifier(name) => Some(name),
            _ => None,
        });
        for name in columns.chain(&mut definition.include) {
            *name = Ident::new(normalize(name));
        }
        Key { definition, is_optional }
    }
}
