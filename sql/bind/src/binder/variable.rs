//! The parameters and variables of the routine that a statement is part of.

use std::ops::Range;
use std::sync::Arc;

use sql_catalog::definition::{Definition, NodeKind};
use sql_context::Column;
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sql_parser::plpgsql::NameConflict;
use sql_types::{Field, PgType, Type};
use sqlparser::ast;

use super::expression::field_named;
use super::query::only_expression;
use super::{Binder, Output, Result, fail};
use crate::tree::{Expr, Node, Op, Rel, Supplier, Traits};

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
pub(super) enum Known<'a> {
    None,
    /// Parameters of the statement: see [`Binder::used_variables`].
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

impl<'a> Binder<'a> {
    /// Whether the text is a routine's body. An earlier release may have stored it, but its names need privileges.
    pub(super) fn is_in_routine(&self) -> bool {
        !matches!(self.variables, Known::None)
    }

    /// For a statement within a routine, if it is one.
    #[must_use]
    pub fn with_variables(self, variables: Option<&'a Variables>) -> Self {
        Binder { variables: variables.map_or(Known::None, Known::Parameters), ..self }
            .pinned_to(variables.and_then(|variables| variables.definition.as_ref()))
    }

    /// Binds `SELECT expression`, and describes its column. `None` if the statement is anything else, or needs the executor
    /// for more than calls of routines.
    pub fn simple_expression(&mut self, statement: &Statement) -> Result<Option<(Expr, Arc<[Column]>)>> {
        let (Some(ast::Statement::Query(query)), Some(_), None) =
            (statement.ast(), only_expression(statement), &statement.as_of)
        else {
            return Ok(None);
        };
        let query = self.query(query)?;
        let mut outputs = self.resolve_outputs(query.outputs)?;
        let columns = self.describe(&outputs);
        let Some(output) = outputs.pop().filter(|_| outputs.is_empty()) else { return Ok(None) };

        let mut is_simple = matches!(query.rel.node, Node::Unit) && self.tables.is_empty();
        output
            .expr
            .walk(&mut |part| is_simple &= matches!(part.op, Op::Routine(_)) || !part.op.traits().has(Traits::WAITS));
        output.expr.walk(&mut |part| is_simple &= part.op != Op::Any || !part.args[2].traits.has(Traits::WAITS));
        Ok(is_simple.then_some((output.expr, columns)))
    }

    /// What a name stands for, given what it does among the columns.
    pub(super) fn or_variable(&mut self, parts: &[String], column: Result<Expr>) -> Result<Expr> {
        let (Known::Parameters(variables) | Known::Arguments(variables, ..)) = self.variables else { return column };
        let found = VariableName::find(&variables.names, parts);
        let Some((variable, fields)) =
            found.filter(|(at, fields)| fields.is_empty() || variables.types[*at].base.is_row())
        else {
            return column;
        };
        let is_column = column.as_ref().err().is_none_or(|error| error.code == code::AMBIGUOUS_COLUMN);
        match variables.conflict {
            NameConflict::UseColumn if is_column => return column,
            NameConflict::Error if is_column => {
                return Err(SqlError::new(
                    code::AMBIGUOUS_COLUMN,
                    format!("column reference \"{}\" is ambiguous", parts.join(".")),
                )
                .detail("It could refer to either a PL/pgSQL variable or a table column."));
            }
            _ => {}
        }

        let (variable, fields) = HiddenFields::find(&variables.hidden, variable, fields)
            .map_or((variable, fields), |hidden| (hidden, &[][..]));
        let ty = &variables.types[variable];
        if !fields.is_empty() && self.with_fields(ty).fields.is_none() {
            return fail(
                code::OBJECT_NOT_IN_PREREQUISITE_STATE,
                format!("record \"{}\" is not assigned yet", parts[0]),
            );
        }
        let value = match self.variables {
            Known::Arguments(_, values, _) => values[variable].clone(),
            _ => {
                let number =
                    self.used_variables.iter().position(|used| *used == variable).unwrap_or(self.used_variables.len());
                self.used_variables.extend((number == self.used_variables.len()).then_some(variable));
                self.params.infer(number, ty.base);
                self.parameter_or_value(number, ty.clone())
            }
        };
        let mut value = fields.iter().try_fold(value, |row, name| field_named(self.with_fields(&row.ty), row, name))?;
        self.record_reference(&mut value, || Some(NodeKind::Parameter(variable)));
        Ok(value)
    }

    pub(crate) fn transition_table(&self, name: &str) -> Option<&'a TransitionTable> {
        let Known::Parameters(variables) = self.variables else { return None };
        variables.transition_tables.iter().find(|table| table.name == name)
    }

    pub(super) fn read_transition_table(&mut self, name: &str) -> Option<(Rel, Vec<Output>)> {
        let table = self.transition_table(name)?;
        let (names, ids): (_, Vec<_>) =
            table.fields.iter().map(|field| (field.name.clone(), self.new_column(field.ty.clone()))).unzip();
        let columns = self.named_columns(names, &ids);
        Some((Rel::leaf(Node::Supplied(table.source, name.to_owned(), ids)), columns))
    }

    /// The number of the parameter that holds the refcursor variable of this name, if there is one.
    pub(crate) fn cursor_variable(&mut self, name: &str) -> Option<usize> {
        let value = self.or_variable(&[name.to_owned()], Err(SqlError::no_cursor(name))).ok()?;
        if let (Op::Param(number), PgType::Refcursor) = (&value.op, value.ty.base) { Some(*number) } else { None }
    }

    /// Whether `$1` and its like are variables.
    pub(super) fn has_variables(&self) -> bool {
        !matches!(self.variables, Known::None)
    }
}
