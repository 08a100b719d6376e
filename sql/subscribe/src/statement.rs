//! The SQL that applies changes. Each column of many rows is one array parameter.
//!
//! ```text
//!   INSERT INTO t ("a", "b") OVERRIDING SYSTEM VALUE SELECT v.c1, v.c2 FROM unnest($1, $2) v (c1, c2)
//!   UPDATE ONLY t AS t SET "b" = v.c1 FROM unnest($1, $2) v (c1, c2) WHERE t."a" = v.c2
//! ```
//!
//! A row without a key is found by its columns' text forms, which every type has and which tell `1.0` from `1.00`.

use sql_catalog::ColumnDescriptor;
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType, TypeSettings, parse_text, to_text, unbounded_type_name};
use sql_upstream::pgoutput::Value;
use sql_upstream::quote_identifier;

use crate::batch::Shape;
use crate::change::{Command, RowChange};
use crate::host::Statement;
use crate::target::Target;

/// Builds one statement.
pub(crate) struct Builder<'a> {
    target: &'a Target,
    changes: &'a [RowChange],
    types: &'a TypeSettings,
    params: Vec<(PgType, Datum)>,
    /// Parameters are arrays with an element for each change. Otherwise there is one change.
    has_arrays: bool,
}

impl<'a> Builder<'a> {
    /// REQUIRES: the changes are those of one statement of a [batch](crate::batch).
    pub fn new(target: &'a Target, changes: &'a [RowChange], types: &'a TypeSettings) -> Self {
        Builder { target, changes, types, params: Vec::new(), has_arrays: changes.len() > 1 }
    }

    /// The statement that applies the changes.
    pub fn write(mut self, shape: &Shape) -> Result<Statement, SqlError> {
        let table = self.target.local.only();
        let sql = match shape.command {
            Command::Insert => self.insert()?,
            Command::Update => {
                let assignments = self.assignments(shape)?;
                let condition = self.condition()?;
                format!("UPDATE {table} AS t SET {assignments}{} WHERE {condition}", self.source("FROM"))
            }
            Command::Delete => {
                let condition = self.condition()?;
                format!("DELETE FROM {table} AS t{} WHERE {condition}", self.source("USING"))
            }
        };
        Ok(Statement { sql, params: self.params, role: self.target.local.role })
    }

    /// The query for the rows that updates or deletes refer to.
    pub fn search(mut self) -> Result<Statement, SqlError> {
        let condition = self.condition()?;
        let sql = format!("SELECT FROM {} AS t{} WHERE {condition}", self.target.local.only(), self.source(","));
        Ok(Statement { sql, params: self.params, role: self.target.local.role })
    }

    fn insert(&mut self) -> Result<String, SqlError> {
        let (mut names, mut values) = (Vec::new(), Vec::new());
        for position in self.writable() {
            names.push(self.name(position));
            values.push(self.parameter(position, |change| &change.new)?);
        }

        let table = &self.target.local.name;
        if names.is_empty() {
            self.params.push((PgType::Int8, Datum::Int8(self.changes.len() as i64)));
            return Ok(format!("INSERT INTO {table} SELECT FROM pg_catalog.generate_series(1, $1)"));
        }
        let (names, values) = (names.join(", "), values.join(", "));
        Ok(format!("INSERT INTO {table} ({names}) OVERRIDING SYSTEM VALUE SELECT {values}{}", self.source("FROM")))
    }

    fn assignments(&mut self, shape: &Shape) -> Result<String, SqlError> {
        let mut assignments = Vec::new();
        for position in self.writable() {
            let name = self.name(position);
            if !shape.unchanged.contains(&position) {
                assignments.push(format!("{name} = {}", self.parameter(position, |change| &change.new)?));
            }
        }

        // The row must still be found, and fire its triggers.
        if assignments.is_empty() {
            let Some(column) = self.target.local.table.columns.iter().find(|column| !column.hidden) else {
                return Err(SqlError::unsupported("replicating an update of a table without columns"));
            };
            let name = quote_identifier(&column.name);
            let value = if column.generated.is_some() { "DEFAULT".to_owned() } else { format!("t.{name}") };
            assignments.push(format!("{name} = {value}"));
        }
        Ok(assignments.join(", "))
    }

    /// Selects one row of `t` for each change.
    fn condition(&mut self) -> Result<String, SqlError> {
        let target = self.target;
        if let Some(key) = &target.rules.key {
            let mut tests = Vec::new();
            for &position in key {
                tests.push(format!("t.{} = {}", self.name(position), self.parameter(position, RowChange::before)?));
            }
            return Ok(tests.join(" AND "));
        }

        let before = self.changes[0].before();
        let mut tests = Vec::new();
        for (position, published) in target.relation.columns.iter().enumerate() {
            if published.is_identity && before[position] != Value::Unchanged {
                let (name, value) = (self.name(position), self.parameter(position, RowChange::before)?);
                if target.is_indexed[position] && before[position] != Value::Null {
                    tests.push(format!("t.{name} = {value}"));
                }
                // Unlike a cast to text, which users can redefine, `format` always gives the type's own output.
                let literal = |value: &str| format!("pg_catalog.format('%L', {value})");
                tests.push(format!("{} COLLATE \"C\" = {}", literal(&format!("t.{name}")), literal(&value)));
            }
        }
        if tests.is_empty() {
            let message = "the publisher did not send the replica identity of a changed row";
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }

        let (tests, table) = (tests.join(" AND "), target.local.only());
        let first = format!("SELECT t.tableoid, t.ctid FROM {table} AS t WHERE {tests} LIMIT 1");
        Ok(format!("{tests} AND (t.tableoid, t.ctid) = ({first})"))
    }

    /// Adds a parameter with a column's values, and returns the expression for one of them.
    fn parameter(&mut self, position: usize, tuple: impl Fn(&RowChange) -> &Vec<Value>) -> Result<String, SqlError> {
        let column = &self.target.columns[position];
        // There are no arrays of arrays, and `unnest` would take a composite value apart.
        let array = column.ty.array().filter(|_| column.ty.element().is_none() && column.ty.user_oid().is_none());
        let is_typed = array.is_some() || self.target.has_user_cast[position];

        let mut values = Vec::with_capacity(self.changes.len());
        for change in self.changes {
            let value = self.value(column, &tuple(change)[position], is_typed);
            values.push(value.map_err(|error| error.context(format!("column \"{}\"", column.name)))?);
        }

        let ty = if is_typed { column.ty } else { PgType::Text };
        let reference = if self.has_arrays {
            self.params.push((array.unwrap_or(PgType::TextArray), Datum::array(ty, values)));
            format!("v.c{}", self.params.len())
        } else {
            self.params.push((ty, values.swap_remove(0)));
            format!("${}", self.params.len())
        };
        if is_typed {
            return Ok(reference);
        }

        // A cast with a modifier would truncate silently.
        let name =
            unbounded_type_name(column.ty, -1).map_or_else(|| self.types.type_name(column.ty, -1), str::to_owned);
        Ok(format!("CAST({reference} AS {name})"))
    }

    /// A published value, as the column's type if `is_typed`, and otherwise as text.
    fn value(&self, column: &ColumnDescriptor, value: &Value, is_typed: bool) -> Result<Datum, SqlError> {
        let Value::Text(text) = value else { return Ok(Datum::Null) };
        let text = str::from_utf8(text).map_err(SqlError::internal)?;
        if !is_typed && column.typmod < 0 {
            return Ok(Datum::Text(text.to_owned()));
        }

        let parsed = parse_text(text, column.ty, column.typmod, self.types)?;
        Ok(if is_typed { parsed } else { Datum::Text(to_text(&parsed, column.ty, column.typmod, self.types)) })
    }

    /// The clause that makes the rows `v` of all parameters.
    fn source(&self, keyword: &str) -> String {
        if !self.has_arrays {
            return String::new();
        }
        let list = |prefix: &str| Vec::from_iter((1..=self.params.len()).map(|n| format!("{prefix}{n}"))).join(", ");
        format!(" {keyword} unnest({}) AS v ({})", list("$"), list("c"))
    }

    /// The positions of the columns that the subscriber does not compute itself.
    fn writable(&self) -> Vec<usize> {
        let columns = &self.target.columns;
        (0..columns.len()).filter(|position| columns[*position].generated.is_none()).collect()
    }

    fn name(&self, position: usize) -> String {
        quote_identifier(&self.target.columns[position].name)
    }
}
