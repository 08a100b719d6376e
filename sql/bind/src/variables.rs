//! The parameters and variables of the routine that a statement is part of.

use std::ops::Range;
use std::sync::Arc;

use sql_catalog::RoutineDescriptor;
use sql_catalog::definition::Definition;
use sql_parser::plpgsql::NameConflict;
use sql_types::{Field, Type};

use crate::tree::{Expr, Supplier};

/// The variables that a statement can name.
#[derive(Clone, Debug)]
pub struct Variables {
    /// A later one hides an earlier one.
    pub names: Vec<VariableName>,
    /// The type of each variable.
    pub types: Vec<Type>,
    /// What a name means that a column has too.
    pub conflict: NameConflict,
    /// The hidden columns of NEW and OLD.
    pub hidden: Vec<HiddenFields>,
    /// The transition tables of the running trigger.
    pub transition_tables: Vec<TransitionTable>,
    /// The stored form of the statement, if it is part of a standard body.
    pub definition: Option<Definition>,
    /// The OID of the routine.
    pub routine_id: Option<u32>,
}

/// A table that a trigger declares with REFERENCING.
#[derive(Clone, Debug)]
pub struct TransitionTable {
    /// Its name.
    pub name: String,
    /// Whether it has the old or the new rows.
    pub source: Supplier,
    /// Its columns.
    pub fields: Arc<[Field]>,
}

/// The hidden columns of a trigger's row. Its type lacks them, so each is a variable that is named like a field.
#[derive(Clone, Debug)]
pub struct HiddenFields {
    /// The variable of the row.
    pub row: usize,
    /// The columns.
    pub fields: Arc<[Field]>,
    /// Their variables.
    pub variables: Range<usize>,
}

impl HiddenFields {
    /// The variable that `path` names within the variable `row`, if it is a hidden column.
    pub fn find(all: &[HiddenFields], row: usize, path: &[String]) -> Option<usize> {
        let hidden = all.iter().find(|hidden| hidden.row == row)?;
        let [name] = path else { return None };
        Some(hidden.variables.start + hidden.fields.iter().position(|field| field.name == *name)?)
    }
}

/// A name of a variable, which may have several, such as `$1`.
#[derive(Clone, Debug)]
pub struct VariableName {
    /// What it may be qualified with: the name of its routine or the label of its block.
    pub label: Option<String>,
    /// The name.
    pub name: String,
    /// The place of the variable.
    pub variable: usize,
}

/// What variables stand for in a binder.
#[derive(Clone, Copy)]
pub(crate) enum Known<'a> {
    None,
    /// Parameters of the statement: see [`crate::Binder::used_variables`].
    Parameters(&'a Variables),
    /// These expressions, in the body of a function that is put in the place of its call, within so many such.
    Arguments(&'a Variables, &'a [Expr], usize),
}

impl VariableName {
    /// The variable that the first parts of a name stand for, and the parts that are left.
    pub fn find<'p>(names: &[VariableName], parts: &'p [String]) -> Option<(usize, &'p [String])> {
        names.iter().rev().find_map(|known| match parts {
            [label, name, rest @ ..] if known.label.as_ref() == Some(label) && known.name == *name => {
                Some((known.variable, rest))
            }
            [name, rest @ ..] if known.name == *name => Some((known.variable, rest)),
            _ => None,
        })
    }
}

impl VariableName {
    /// The names of the inputs of a routine in SQL, which are its only variables.
    pub(crate) fn of_inputs(routine: &RoutineDescriptor) -> Vec<VariableName> {
        let names = routine
            .inputs()
            .enumerate()
            .flat_map(|(at, input)| [(at, format!("${}", at + 1)), (at, input.name.clone())]);
        names.map(|(variable, name)| VariableName { label: Some(routine.name.clone()), name, variable }).collect()
    }
}

impl<'a> Known<'a> {
    pub fn variables(self) -> Option<&'a Variables> {
        match self {
            Known::None => None,
            Known::Parameters(variables) | Known::Arguments(variables, ..) => Some(variables),
        }
    }

    /// Whether the text is a routine's body. An earlier release may have stored it, but its names need privileges.
    pub fn is_routine(self) -> bool {
        self.variables().is_some()
    }

    /// The OID of that routine.
    pub fn routine_id(self) -> Option<u32> {
        self.variables()?.routine_id
    }

    pub fn transition_table(self, name: &str) -> Option<&'a TransitionTable> {
        let Known::Parameters(variables) = self else { return None };
        variables.transition_tables.iter().find(|table| table.name == name)
    }
}
