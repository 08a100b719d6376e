//! References to columns, whole rows and variables.

use sql_catalog::definition::{NodeKind, RangeId};
use sql_context::names::is_named;
use sql_error::{SqlError, code};
use sql_parser::plpgsql::NameConflict;
use sql_types::PgType;
use sqlparser::ast;

use super::scope::{Column, Item, Origin, only, visible};
use super::{Resolver, Value, opaque};
use crate::errors::{Result, fail, placed};
use crate::expressions::columns::Output;
use crate::expressions::literal::null;
use crate::names::{name_parts, normalize};
use crate::tree::{Expr, Op};
use crate::variables::{HiddenFields, VariableName, Variables};

/// What a name refers to, before it has a node.
struct Reference {
    kind: NodeKind,
    expr: Expr,
}

impl<'a> Resolver<'a> {
    /// A column, a whole row or a variable, by its name.
    pub(super) fn identifier(&mut self, parts: &[ast::Ident]) -> Result<Value> {
        let names: Vec<String> = parts.iter().map(normalize).collect();
        let column = match &names[..] {
            [name] => self.unqualified(name),
            [qualifier @ .., name] => self.qualified(qualifier, name),
            [] => return fail(code::SYNTAX_ERROR, "empty column reference"),
        };

        let found = self.or_variable(&names, column);
        if found.is_err() && self.reveal_row_version(&names[0]) {
            return self.identifier(parts);
        }
        let found = found.or_else(|error| self.xmax_or(&names, error));
        found.map_err(|error| placed(error, self.input.text, parts[0].span.start))
    }

    /// `t.*` as one value.
    pub(super) fn row_named(&mut self, parts: &[String]) -> Result<Value> {
        let row = self.item(parts).map(|item| self.whole_row(item));
        match self.or_variable(parts, row) {
            Err(_) if self.reveal_row_version(&parts[0]) => self.row_named(parts),
            found => found,
        }
    }

    /// `$1`: an input of a routine, or else a parameter of the statement.
    pub(super) fn parameter(&mut self, name: &str) -> Result<Value> {
        /// The most parameters that the protocol can carry.
        const PARAMETERS_MAX: usize = 65_535;

        let missing = || SqlError::new(code::UNDEFINED_PARAMETER, format!("there is no parameter {name}"));
        if self.exprs.variables.is_routine() {
            return self.or_variable(&[name.to_owned()], Err(missing()));
        }

        let Some(number @ 1..=PARAMETERS_MAX) = name.strip_prefix('$').and_then(|digits| digits.parse().ok()) else {
            return Err(missing());
        };
        let kind = NodeKind::Parameter(number - 1);
        self.add(kind, Vec::new(), PgType::Unknown, |exprs, _, _, _| exprs.parameter(number - 1, PgType::Unknown))
    }

    /// The names and values that `*` stands for.
    pub(super) fn star(&mut self) -> Vec<(String, Value)> {
        let columns = Vec::from_iter(visible(&self.scope().items).cloned());
        self.named_values(columns)
    }

    /// The same for `t.*`.
    pub(super) fn qualified_star(&mut self, name: &ast::ObjectName) -> Result<Vec<(String, Value)>> {
        let parts = name_parts(name)?;
        match self.item(&parts).map(|item| item.columns.clone()) {
            Ok(columns) => Ok(self.named_values(columns)),
            Err(error) => match self.or_variable(&parts, Err(error)) {
                Err(_) if self.reveal_row_version(&parts[0]) => self.qualified_star(name),
                variable => self.all_fields(&variable?),
            },
        }
    }

    pub(super) fn column_value(&mut self, column: &Column<'_>) -> Value {
        self.reference(self.column_reference(column))
    }

    fn named_values(&mut self, columns: Vec<Column<'a>>) -> Vec<(String, Value)> {
        let named = |column: Column<'a>| {
            let value = self.column_value(&column);
            (column.name.into_owned(), value)
        };
        columns.into_iter().map(named).collect()
    }

    fn reference(&mut self, Reference { kind, expr }: Reference) -> Value {
        if let NodeKind::WholeRow(range) = kind
            && let Some(relation) = self.item_of(range).and_then(|item| item.relation)
            && self.context.catalog.table(relation).is_some()
        {
            self.row_types.push((expr.ty.clone(), relation));
        }
        self.add_built(kind, Vec::new(), expr)
    }

    /// The visible item of a range entry.
    pub(super) fn item_of(&self, range: RangeId) -> Option<&Item<'a>> {
        self.scopes.iter().rev().flat_map(|scope| &scope.items).find(|item| item.range == Some(range))
    }

    fn unqualified(&self, name: &str) -> Result<Reference> {
        for scope in self.scopes.iter().rev() {
            if let Some(found) = only(visible(&scope.items).filter(|column| is_named(&column.name, name)), name)? {
                return Ok(self.column_reference(found));
            }
            if let Some(found) = only(
                scope
                    .items
                    .iter()
                    .filter(|item| !item.is_row_version)
                    .filter_map(|item| self.unlisted_column(item, name)),
                name,
            )? {
                return Ok(found);
            }
        }

        match self.item_named(name) {
            Ok(item) => Ok(self.whole_row(item)),
            Err(error) if error.code == code::AMBIGUOUS_ALIAS => Err(error),
            Err(_) => fail(code::UNDEFINED_COLUMN, format!("column \"{name}\" does not exist")),
        }
    }

    fn qualified(&self, qualifier: &[String], name: &str) -> Result<Reference> {
        let item = self.item(qualifier)?;
        let table = item.name.as_deref().unwrap_or_default();

        let listed = only(item.columns.iter().filter(|column| is_named(&column.name, name)), name)?;
        match listed.map(|column| self.column_reference(column)).or_else(|| self.unlisted_column(item, name)) {
            Some(found) => Ok(found),
            // An earlier release may have found the column in a nearer table of the same name.
            None if self.exprs.is_stored_text && qualifier.len() > 1 => self.qualified(&[table.to_owned()], name),
            None => fail(code::UNDEFINED_COLUMN, format!("column {table}.{name} does not exist")),
        }
    }

    fn column_reference(&self, column: &Column<'_>) -> Reference {
        let kind = match column.origin {
            Origin::Range(reference) => NodeKind::Column(reference),
            Origin::Output => NodeKind::OutputColumn(column.name.to_string()),
            Origin::DomainValue => NodeKind::DomainValue,
        };
        Reference { kind, expr: column.stand_in.map_or_else(null, |id| self.exprs.column(id)) }
    }

    /// A column that `*` omits: a hidden region column, or a system column.
    fn unlisted_column(&self, item: &Item<'_>, name: &str) -> Option<Reference> {
        if let Some(hidden) = item.hidden.iter().find(|column| is_named(&column.name, name)) {
            return Some(self.column_reference(hidden));
        }

        let (range, (_, ty)) = item.range.zip(item.system_columns.iter().find(|(own, _)| *own == name))?;
        Some(Reference { kind: NodeKind::SystemColumn(range, name.to_owned()), expr: opaque(range.0, Vec::new(), *ty) })
    }

    fn whole_row(&self, item: &Item<'_>) -> Reference {
        let (Some(range), false) = (item.range, item.is_scalar) else { return self.column_reference(&item.columns[0]) };

        let output =
            |column: &Column<'_>| Output { name: column.name.to_string(), expr: self.column_reference(column).expr };
        let row = || {
            self.exprs.whole_row(item.columns.iter().map(output).collect(), item.relation, item.result_type.as_ref())
        };
        Reference { kind: NodeKind::WholeRow(range), expr: if self.infers_types { row() } else { null() } }
    }

    /// Resolves a name that has failed with `error`, if it means `xmax`.
    fn xmax_or(&mut self, names: &[String], error: SqlError) -> Result<Value> {
        let is_table = |item: &&Item<'_>| {
            names.iter().nth_back(1).map_or(!item.is_row_version, |qualifier| item.name.as_deref() == Some(qualifier))
                && !item.system_columns.is_empty()
        };
        let is_xmax = error.code == code::UNDEFINED_COLUMN && names.last().is_some_and(|name| name == "xmax");
        let table = self.scopes.iter().rev().flat_map(|scope| &scope.items).find(is_table);
        let Some(range) = table.and_then(|item| item.range).filter(|_| is_xmax) else { return Err(error) };

        let expr = opaque(range.0, Vec::new(), PgType::Xid);
        Ok(self.add_built(NodeKind::SystemColumn(range, "xmax".to_owned()), Vec::new(), expr))
    }

    /// What a name stands for, given what it means among the columns.
    fn or_variable(&mut self, parts: &[String], column: Result<Reference>) -> Result<Value> {
        let Some((variables, variable, fields)) = self.variable_named(parts, &column)? else {
            return column.map(|column| self.reference(column));
        };

        let ty = &variables.types[variable];
        if !fields.is_empty() && self.exprs.with_fields(ty).fields.is_none() {
            let message = format!("record \"{}\" is not assigned yet", parts[0]);
            return fail(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
        }

        let value = Expr::new(Op::Param(variable), Vec::new(), ty.clone());
        let value = self.add_built(NodeKind::Parameter(variable), Vec::new(), value);
        fields.iter().try_fold(value, |row, name| self.field(&row, name))
    }

    /// The variable that the first parts of a name stand for, unless the column wins, and the parts that are left.
    fn variable_named<'p>(
        &self,
        parts: &'p [String],
        column: &Result<Reference>,
    ) -> Result<Option<(&'a Variables, usize, &'p [String])>> {
        let Some(variables) = self.exprs.variables.variables() else { return Ok(None) };
        let found = VariableName::find(&variables.names, parts);
        let found = found.filter(|(at, fields)| fields.is_empty() || variables.types[*at].base.is_row());
        let Some((variable, fields)) = found else { return Ok(None) };

        let is_column = column.as_ref().err().is_none_or(|error| error.code == code::AMBIGUOUS_COLUMN);
        match variables.conflict {
            NameConflict::UseColumn if is_column => Ok(None),
            NameConflict::Error if is_column => {
                let message = format!("column reference \"{}\" is ambiguous", parts.join("."));
                Err(SqlError::new(code::AMBIGUOUS_COLUMN, message)
                    .detail("It could refer to either a PL/pgSQL variable or a table column."))
            }
            _ => Ok(Some(match HiddenFields::find(&variables.hidden, variable, fields) {
                Some(hidden) => (variables, hidden, &[]),
                None => (variables, variable, fields),
            })),
        }
    }
}
