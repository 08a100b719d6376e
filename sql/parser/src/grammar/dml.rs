//! INSERT, UPDATE and DELETE.

use crate::dml::Returning;
use sql_error::{SqlError, code};
use sqlparser::ast::{AccessExpr, Expr, Ident, ObjectName};

use super::query::nested_write;
use super::{Grammar, Result};
use crate::dml::{
    Assignment, Body, Command, ConflictTarget, ConflictUpdate, Dml, Insert, InsertColumns, OnConflict, Preparable,
    RowSelection, TargetColumn, Write,
};

impl Grammar<'_, '_> {
    /// A query, INSERT, UPDATE, DELETE or MERGE: the statements that PREPARE accepts.
    pub(super) fn preparable(&mut self) -> Result<Preparable> {
        self.top_level(true)
    }

    /// A query whose WITH clause may modify rows.
    pub(super) fn top_level_query(&mut self) -> Result<Preparable> {
        self.top_level(false)
    }

    fn top_level(&mut self, allows_write: bool) -> Result<Preparable> {
        self.nested(|grammar| {
            if grammar.at("(") {
                return grammar.parenthesized_top_level();
            }

            let with = grammar.with_items()?;
            let body = if allows_write && grammar.at_write() {
                Body::Write(grammar.write()?)
            } else if with.has_writes() {
                Body::Query(grammar.query_behind(None)?)
            } else {
                return grammar.query_behind(Self::read_only_with(with)?).map(Preparable::Query);
            };
            Ok(Preparable::Dml(Dml { with, body }))
        })
    }

    /// A query in parentheses is still at the top level, unless it is an operand of a set operation.
    fn parenthesized_top_level(&mut self) -> Result<Preparable> {
        match self.parenthesized(Self::top_level_query)? {
            Preparable::Query(query) => self.query_from(query).map(Preparable::Query),
            Preparable::Dml(Dml { with, body: Body::Query(query) })
                if !matches!(self.peek(), "union" | "intersect" | "except") =>
            {
                Ok(Preparable::Dml(Dml { with, body: Body::Query(self.query_from(query)?) }))
            }
            Preparable::Dml(_) => Err(nested_write()),
        }
    }

    pub(super) fn at_write(&self) -> bool {
        matches!(self.peek(), "insert" | "update" | "delete" | "merge")
    }

    /// Not inlined, to keep the stack frames of its recursive callers small.
    #[inline(never)]
    pub(super) fn write(&mut self) -> Result<Box<Write>> {
        let write = match self.peek() {
            "insert" => self.insert(),
            "merge" => self.merge(),
            _ => self.update_or_delete(),
        };
        write.map(Box::new)
    }

    fn insert(&mut self) -> Result<Write> {
        self.expect("insert into")?;
        let table = self.qualified_name()?;
        let alias = self.behind("as", Self::name)?;

        let has_columns = !matches!(self.peek_nth(1), "select" | "with" | "table" | "(") && !self.at("( values (");
        let columns = self.insert_columns(has_columns)?;
        let source = if self.default_values(&columns)? { None } else { Some(self.query()?) };

        let as_of = self.dialect.as_of.take();
        let on_conflict = self.behind("on", Self::on_conflict)?;
        let returning = self.returning()?;
        if self.dialect.as_of.replace(as_of).is_some() {
            return Err(SqlError::unsupported("AS OF SYSTEM TIME in ON CONFLICT or RETURNING"));
        }

        Ok(Write {
            table,
            is_only: false,
            alias,
            command: Command::Insert(Insert { columns, source, on_conflict }),
            returning,
        })
    }

    /// `[(column, …)] [OVERRIDING {SYSTEM | USER} VALUE]`.
    pub(super) fn insert_columns(&mut self, has_columns: bool) -> Result<InsertColumns> {
        let targets = if has_columns { self.optional_tuple(Self::target_column)? } else { Vec::new() };
        let is_system =
            self.behind("overriding", |grammar| grammar.one_of([("system value", true), ("user value", false)]))?;
        Ok(InsertColumns {
            targets,
            overrides_system_value: is_system == Some(true),
            overrides_user_value: is_system == Some(false),
        })
    }

    /// `[DEFAULT VALUES]`, which allows neither a column list nor OVERRIDING.
    pub(super) fn default_values(&mut self, columns: &InsertColumns) -> Result<bool> {
        let is_default = columns.targets.is_empty()
            && !columns.overrides_system_value
            && !columns.overrides_user_value
            && self.take("default");
        if is_default {
            self.expect("values")?;
        }
        Ok(is_default)
    }

    /// `CONFLICT [(element, …) [WHERE …] | ON CONSTRAINT name] DO {NOTHING | UPDATE SET … [WHERE …]}`.
    fn on_conflict(&mut self) -> Result<Box<OnConflict>> {
        self.expect("conflict")?;
        let target = if self.take("on") {
            self.expect("constraint")?;
            Some(ConflictTarget::Constraint(self.name()?))
        } else if self.at("(") {
            let elements = self.tuple(Self::conflict_element)?;
            Some(ConflictTarget::Index { elements, predicate: self.behind("where", Self::expression)?.map(Box::new) })
        } else {
            None
        };

        self.expect("do")?;
        if self.take("nothing") {
            return Ok(Box::new(OnConflict { target, update: None }));
        }

        self.expect("update set")?;
        let assignments = self.list(Self::assignment)?;
        let condition = self.behind("where", Self::expression)?;
        Ok(Box::new(OnConflict { target, update: Some(ConflictUpdate { assignments, condition }) }))
    }

    fn conflict_element(&mut self) -> Result<Expr> {
        let element = self.index_column()?;
        if element.column.options != Default::default() {
            return Err(SqlError::new(
                code::INVALID_COLUMN_REFERENCE,
                "a sort order is not allowed in ON CONFLICT clause",
            ));
        }
        match element.operator_class {
            None => Ok(element.column.expr),
            Some(_) => Err(SqlError::unsupported("ON CONFLICT with an operator class")),
        }
    }

    fn update_or_delete(&mut self) -> Result<Write> {
        let mut write = self.write_until_where()?;
        if let Command::Update(_, selection) | Command::Delete(selection) = &mut write.command {
            selection.cursor = self.behind("where current of", Self::name)?;
            if selection.cursor.is_none() {
                selection.condition = self.behind("where", Self::expression)?.map(Box::new);
            }
        }
        write.returning = self.returning()?;
        Ok(write)
    }

    /// UPDATE or DELETE, without WHERE and RETURNING.
    pub(super) fn write_until_where(&mut self) -> Result<Write> {
        let is_update = self.take("update");
        if !is_update {
            self.expect("delete from")?;
        }
        let is_only = self.at("only");
        let (table, alias) = self.target_table()?;

        let command = if is_update {
            self.expect("set")?;
            Command::Update(self.list(Self::assignment)?, self.other_tables("from")?)
        } else {
            Command::Delete(self.other_tables("using")?)
        };
        Ok(Write { table, is_only, alias, command, returning: None })
    }

    /// `table [[AS] alias]`. SET cannot be the alias, although it is not reserved.
    pub(super) fn target_table(&mut self) -> Result<(ObjectName, Option<Ident>)> {
        let name = self.table_name()?;
        self.as_of()?;
        let alias = if self.at("set") { None } else { self.alias_name()? };
        self.as_of()?;
        Ok((name, alias))
    }

    fn other_tables(&mut self, keyword: &str) -> Result<RowSelection> {
        let from = self.behind(keyword, Self::sources)?.unwrap_or_default();
        Ok(RowSelection { from, condition: None, cursor: None })
    }

    /// `column = value`, or `(column, …) = row`.
    pub(super) fn assignment(&mut self) -> Result<Assignment> {
        let is_row = self.at("(");
        let targets = if is_row { self.tuple(Self::target_column)? } else { vec![self.target_column()?] };
        self.expect("=")?;
        Ok(Assignment { targets, is_row, value: self.expression()? })
    }

    fn target_column(&mut self) -> Result<TargetColumn> {
        let mut target = TargetColumn { name: self.name()?, path: Vec::new() };
        while matches!(self.peek(), "[" | ".") {
            target.path.push(match self.take(".") {
                true => AccessExpr::Dot(Expr::Identifier(self.label()?)),
                false => AccessExpr::Subscript(self.subscript()?),
            });
        }
        Ok(target)
    }

    pub(super) fn returning(&mut self) -> Result<Option<Returning>> {
        self.behind("returning", |grammar| {
            let mut clause = Returning::default();
            for (is_old, alias) in grammar.behind("with", |grammar| grammar.tuple(Self::row_alias))?.unwrap_or_default()
            {
                let (name, word) = if is_old { (&mut clause.old, "OLD") } else { (&mut clause.new, "NEW") };
                if name.replace(alias).is_some() {
                    return Err(SqlError::syntax(format!("{word} cannot be specified multiple times")));
                }
            }
            Ok(Returning { items: grammar.list(Self::select_item)?, ..clause })
        })
    }

    /// `{OLD | NEW} AS alias`, and whether it is OLD.
    fn row_alias(&mut self) -> Result<(bool, Ident)> {
        let Some(is_old) = self.choose([("old as", true), ("new as", false)]) else { return self.unexpected() };
        Ok((is_old, self.name()?))
    }
}
