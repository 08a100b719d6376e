//! What is made of a query: views, materialized views, CREATE TABLE AS and SELECT INTO.

use sql_error::SqlError;
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{Cte, Expr, Ident, ObjectType, Query, SelectInto, SetExpr, SqlOption, With};

use super::from::alias;
use super::query::select_from;
use super::{Grammar, Result};
use crate::dml::{Body, Dml, Preparable};
use crate::statement::StatementKind;
use crate::table_statement::{KeptQuery, NewRelation, TableStatement};

impl Grammar<'_, '_> {
    /// `[RECURSIVE] VIEW name [(column, …)] AS query [WITH [CASCADED | LOCAL] CHECK OPTION]`.
    pub(super) fn create_view(&mut self, or_replace: bool, is_temporary: bool) -> Result<StatementKind> {
        let is_recursive = self.take("recursive");
        self.expect("view")?;
        if self.at("if not") {
            self.advance();
            return self.unexpected();
        }
        let mut new = self.new_relation(is_temporary)?;
        new.columns = if is_recursive { self.tuple(Self::name)? } else { self.optional_tuple(Self::name)? };
        new.options = self.behind("with", Self::storage_parameters)?.unwrap_or_default();
        let query =
            if is_recursive { recursive_query(&new, self.nested(Self::kept_query)?) } else { self.kept_query()? };
        if self.take("with") {
            let reach = if self.take("local") { "local" } else { "cascaded" };
            _ = reach == "cascaded" && self.take(reach);
            self.expect("check option")?;
            let value = Expr::Identifier(Ident::new(reach));
            new.options.push(SqlOption::KeyValue { key: Ident::new("check_option"), value });
        }
        Ok(StatementKind::Table(Box::new(TableStatement::CreateView { new, query, or_replace })))
    }

    /// `MATERIALIZED VIEW [IF NOT EXISTS] name [(column, …)] option … AS query [WITH [NO] DATA]`.
    pub(super) fn create_materialized_view(&mut self) -> Result<StatementKind> {
        self.expect("materialized view")?;
        let mut new = self.new_relation(false)?;
        new.columns = self.optional_tuple(Self::name)?;
        self.table_options(&mut new)?;
        let (query, with_data) = (self.kept_query()?, self.with_data()?);
        Ok(StatementKind::Table(Box::new(TableStatement::CreateMaterialized { new, query, with_data })))
    }

    /// `AS query [WITH [NO] DATA]`.
    pub(super) fn create_table_as(&mut self, new: NewRelation) -> Result<StatementKind> {
        self.expect("as")?;
        if self.at("execute") {
            let mut execute = self.execute()?;
            execute.into = Some(Box::new((new, self.with_data()?)));
            return Ok(StatementKind::Execute(execute));
        }
        let (query, with_data) = (self.top_level_query()?, self.with_data()?);
        Ok(StatementKind::Table(Box::new(TableStatement::CreateAs { new, query, with_data })))
    }

    /// `REFRESH MATERIALIZED VIEW name [WITH [NO] DATA]`.
    pub(super) fn refresh(&mut self) -> Result<StatementKind> {
        self.expect("refresh materialized view")?;
        let concurrently = self.take("concurrently");
        let (name, with_data) = (self.qualified_name()?, self.with_data()?);
        if concurrently && !with_data {
            return Err(SqlError::syntax("CONCURRENTLY and WITH NO DATA options cannot be used together"));
        }
        Ok(StatementKind::Table(Box::new(TableStatement::Refresh { name, concurrently, with_data })))
    }

    /// `[MATERIALIZED] VIEW [IF EXISTS] name change, …`.
    pub(super) fn alter_view(&mut self) -> Result<StatementKind> {
        let kind = if self.take("materialized") { ObjectType::MaterializedView } else { ObjectType::View };
        self.expect("view")?;
        let (if_exists, name) = (self.if_exists(), self.qualified_name()?);
        self.changes(kind, if_exists, name)
    }

    /// `AS query`.
    fn kept_query(&mut self) -> Result<KeptQuery> {
        self.expect("as")?;
        let first = self.parser.index();
        let tree = self.query()?;
        if self.dialect.as_of.borrow().is_some() {
            return Err(SqlError::unsupported("AS OF SYSTEM TIME in a view"));
        }
        Ok(KeptQuery { tree, text: self.text_since(first).to_owned() })
    }

    fn with_data(&mut self) -> Result<bool> {
        let is_without = self.behind("with", |grammar| {
            let is_without = grammar.take("no");
            grammar.expect("data").map(|()| is_without)
        })?;
        Ok(is_without != Some(true))
    }

    /// `[TEMPORARY | UNLOGGED] [TABLE] name`, behind INTO.
    pub(super) fn selected_into(&mut self) -> Result<SelectInto> {
        let is_word = self.peek_nth(1) != "from" && !matches!(self.peek_nth(1), ";" | crate::lexer::END);
        let temporary = is_word && (self.take("temporary") || self.take("temp"));
        let unlogged = is_word && !temporary && self.take("unlogged");
        Ok(SelectInto { temporary, unlogged, table: self.take("table"), name: self.qualified_name()? })
    }
}

/// The query of a recursive view: `WITH RECURSIVE name (column, …) AS (query) SELECT column, … FROM name`.
fn recursive_query(view: &NewRelation, KeptQuery { tree, text }: KeptQuery) -> KeptQuery {
    let name = view.name.0.last().and_then(|part| part.as_ident()).expect("a relation has a name").clone();
    let mut outer = select_from(vec![name.clone()].into(), false, &view.columns);
    let alias = alias(false, name, view.columns.clone());
    let text = format!("WITH RECURSIVE {alias} AS ({text}\n) {outer}");

    let item = Cte { alias, query: tree, from: None, materialized: None, closing_paren_token: AttachedToken::empty() };
    outer.with = Some(With { with_token: AttachedToken::empty(), recursive: true, cte_tables: vec![item] });
    KeptQuery { tree: outer, text }
}

/// A statement that stands by itself. If its first SELECT has an INTO, it makes a table.
pub(super) fn select_into(mut statement: Preparable) -> StatementKind {
    let (Preparable::Query(query) | Preparable::Dml(Dml { body: Body::Query(query), .. })) = &mut statement else {
        return statement.into();
    };
    let Some(SelectInto { temporary: is_temporary, unlogged: is_unlogged, name, .. }) = take_into(query) else {
        return statement.into();
    };
    let new = NewRelation {
        name,
        columns: Vec::new(),
        if_not_exists: false,
        is_temporary,
        is_unlogged,
        is_select_into: true,
        on_commit: None,
        locality: None,
        options: Vec::new(),
    };
    StatementKind::Table(Box::new(TableStatement::CreateAs { new, query: statement, with_data: true }))
}

fn take_into(query: &mut Query) -> Option<SelectInto> {
    let mut body = &mut *query.body;
    loop {
        body = match body {
            SetExpr::Select(select) => return select.into.take(),
            SetExpr::Query(inner) => &mut inner.body,
            SetExpr::SetOperation { left, .. } => left,
            _ => return None,
        };
    }
}
