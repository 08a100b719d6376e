//! INSERT, UPDATE and DELETE.

use sql_error::SqlError;
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{
    Assignment, AssignmentTarget, ConflictTarget, Delete, DoUpdate, Expr, FromTable, FunctionArg, FunctionArgExpr,
    Insert, ObjectName, ObjectNamePart, ObjectNamePartFunction, OnConflict, OnConflictAction, OnInsert, Query,
    SelectItem, SetExpr, Statement, TableAliasWithoutColumns, TableObject, TableWithJoins, Update, UpdateTableFromKind,
    With,
};

use super::from::{alias, table};
use super::query::query_of;
use super::{Grammar, Result};
use crate::annotations::Inference;
use crate::cursor_statement::CURRENT_OF;
use crate::levels::check_kept;

impl Grammar<'_, '_> {
    /// A query, INSERT, UPDATE, DELETE or MERGE: what PREPARE prepares.
    pub(super) fn preparable(&mut self) -> Result<Statement> {
        match self.peek() {
            "insert" => self.insert(),
            "update" => self.update(),
            "delete" => self.delete(),
            "merge" => self.merge(),
            _ => self.query_or_change().map(Statement::Query),
        }
    }

    /// The same as a query, which is how sqlparser's tree holds a change within or behind WITH.
    pub(super) fn query_or_change(&mut self) -> Result<Box<Query>> {
        self.nested(|grammar| {
            let with = grammar.with()?;
            if matches!(grammar.peek(), "insert" | "update" | "delete" | "merge") {
                grammar.change(with)
            } else {
                grammar.query_behind(with)
            }
        })
    }

    /// Apart from its caller, which recurs, as the trees of statements take much stack.
    #[inline(never)]
    fn change(&mut self, with: Option<With>) -> Result<Box<Query>> {
        let body = match self.peek() {
            "insert" => SetExpr::Insert,
            "update" => SetExpr::Update,
            "merge" => SetExpr::Merge,
            _ => SetExpr::Delete,
        };
        Ok(query_of(with, Box::new(body(self.preparable()?))))
    }

    fn insert(&mut self) -> Result<Statement> {
        let insert_token = AttachedToken(self.parser.next_token());
        self.expect("into")?;
        let table = TableObject::TableName(self.qualified_name()?);
        let table_alias =
            self.behind("as", Self::name)?.map(|alias| TableAliasWithoutColumns { explicit: true, alias });
        let has_columns = !matches!(self.peek_nth(1), "select" | "with" | "table" | "(") && !self.at("( values (");
        let columns = if has_columns { self.optional_tuple(Self::assigned_column)? } else { Vec::new() };
        let is_overriding = self.overriding(&insert_token)?;
        let source = match columns.is_empty() && !is_overriding && self.take("default") {
            true => self.expect("values").map(|()| None)?,
            false => Some(self.query()?),
        };
        Ok(Statement::Insert(Insert {
            on: self.behind("on", |grammar| grammar.on_conflict(&insert_token))?.map(OnInsert::OnConflict),
            returning: self.returning()?,
            insert_token,
            table,
            table_alias,
            columns,
            source,
            into: true,
            optimizer_hints: Vec::new(),
            or: None,
            ignore: false,
            overwrite: false,
            assignments: Vec::new(),
            partitioned: None,
            after_columns: Vec::new(),
            has_table_keyword: false,
            output: None,
            replace_into: false,
            priority: None,
            insert_alias: None,
            settings: None,
            format_clause: None,
            multi_table_insert_type: None,
            multi_table_into_clauses: Vec::new(),
            multi_table_when_clauses: Vec::new(),
            multi_table_else_clause: None,
        }))
    }

    /// `[OVERRIDING SYSTEM VALUE]`, which belongs to this word INSERT; whether it was there.
    pub(super) fn overriding(&mut self, insert: &AttachedToken) -> Result<bool> {
        self.refuse("overriding user value", "OVERRIDING USER VALUE")?;
        let is_there = self.behind("overriding", |grammar| grammar.expect("system value"))?.is_some();
        self.dialect.annotations.borrow_mut().overriding.extend(is_there.then_some(insert.0.span.start));
        Ok(is_there)
    }

    /// `CONFLICT [(element, …) [WHERE …] | ON CONSTRAINT name] DO {NOTHING | UPDATE SET … [WHERE …]}`.
    fn on_conflict(&mut self, insert: &AttachedToken) -> Result<OnConflict> {
        self.expect("conflict")?;
        let conflict_target = if self.take("on") {
            self.expect("constraint")?;
            Some(ConflictTarget::OnConstraint(vec![self.name()?].into()))
        } else if self.at("(") {
            let (mut columns, mut inference) = (Vec::new(), Inference::default());
            for element in self.tuple(Self::conflict_element)? {
                match element {
                    Expr::Identifier(name) => columns.push(name),
                    other => inference.expressions.push(other),
                }
            }
            inference.predicate = self.behind("where", Self::expression)?;
            inference.expressions.iter().chain(&inference.predicate).try_for_each(check_kept)?;
            self.dialect.annotations.borrow_mut().inferences.insert(insert.0.span.start, inference);
            Some(ConflictTarget::Columns(columns))
        } else {
            None
        };
        self.expect("do")?;
        if self.take("nothing") {
            return Ok(OnConflict { conflict_target, action: OnConflictAction::DoNothing });
        }
        self.expect("update set")?;
        let (assignments, selection) = (self.list(Self::assignment)?, self.behind("where", Self::expression)?);
        Ok(OnConflict { conflict_target, action: OnConflictAction::DoUpdate(DoUpdate { assignments, selection }) })
    }

    fn conflict_element(&mut self) -> Result<Expr> {
        let element = self.index_column()?;
        match element.operator_class.is_none() && element.column.options == Default::default() {
            true => Ok(element.column.expr),
            false => Err(SqlError::unsupported("ON CONFLICT with an operator class or an order")),
        }
    }

    fn update(&mut self) -> Result<Statement> {
        self.advance();
        let table = self.changed_table()?;
        self.expect("set")?;
        Ok(Statement::Update(Update {
            assignments: self.list(Self::assignment)?,
            from: self.behind("from", Self::sources)?.map(UpdateTableFromKind::AfterSet),
            selection: self.changed_rows()?,
            returning: self.returning()?,
            table,
            update_token: AttachedToken::empty(),
            optimizer_hints: Vec::new(),
            output: None,
            or: None,
            order_by: Vec::new(),
            limit: None,
        }))
    }

    fn delete(&mut self) -> Result<Statement> {
        self.expect("delete from")?;
        Ok(Statement::Delete(Delete {
            from: FromTable::WithFromKeyword(vec![self.changed_table()?]),
            using: self.behind("using", Self::sources)?,
            selection: self.changed_rows()?,
            returning: self.returning()?,
            delete_token: AttachedToken::empty(),
            optimizer_hints: Vec::new(),
            tables: Vec::new(),
            output: None,
            order_by: Vec::new(),
            limit: None,
        }))
    }

    /// `table [[AS] name]`. SET is no name here, though it is not reserved.
    pub(super) fn changed_table(&mut self) -> Result<TableWithJoins> {
        let name = self.table_name()?;
        self.as_of()?;
        let other_name = if self.at("set") { None } else { self.alias_name()? };
        self.as_of()?;
        Ok(TableWithJoins {
            relation: table(name, other_name.map(|name| alias(true, name, Vec::new()))),
            joins: Vec::new(),
        })
    }

    fn changed_rows(&mut self) -> Result<Option<Expr>> {
        if self.take("where current of") {
            let value = Box::new(Expr::Identifier(self.name()?));
            return Ok(Some(Expr::Prefixed { prefix: CURRENT_OF.into(), value }));
        }
        self.behind("where", Self::expression)
    }

    /// `column = value`, or `(column, …) = row`.
    pub(super) fn assignment(&mut self) -> Result<Assignment> {
        let target = match self.at("(") {
            true => AssignmentTarget::Tuple(self.tuple(Self::assigned_column)?),
            false => AssignmentTarget::ColumnName(self.assigned_column()?),
        };
        self.expect("=")?;
        Ok(Assignment { target, value: self.expression()? })
    }

    /// A column that gets a value, or a field or an element of one: see [`crate::subscripted_target`].
    pub(super) fn assigned_column(&mut self) -> Result<ObjectName> {
        let mut name = self.qualified_name()?;
        if self.at("[") {
            let subscripted = self.accesses(Expr::Identifier("element".into()), Vec::new())?;
            let args = vec![FunctionArg::Unnamed(FunctionArgExpr::Expr(subscripted))];
            name.0.push(ObjectNamePart::Function(ObjectNamePartFunction { name: "subscripts".into(), args }));
        }
        Ok(name)
    }

    fn returning(&mut self) -> Result<Option<Vec<SelectItem>>> {
        self.behind("returning", |grammar| grammar.list(Self::select_item))
    }
}
