//! Queries.
//!
//! ```text
//!   [WITH …] term {UNION | INTERSECT | EXCEPT} term … [ORDER BY …] [LIMIT … | OFFSET … | FETCH … | FOR UPDATE …]
//!   term: SELECT … | VALUES … | TABLE t | (query)
//! ```

use crate::annotations::SORT_USING;
use sql_context::names::is_bare_label;
use sql_error::{SqlError, code};
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{
    AccessExpr, BinaryOperator, Cte, CteAsMaterialized, Distinct, Expr, Fetch, GroupByExpr, Ident, LimitClause,
    LockClause, LockType, NamedWindowDefinition, NamedWindowExpr, NonBlock, ObjectName, Offset, OffsetRows, OrderBy,
    OrderByExpr, OrderByKind, OrderByOptions, Parens, Query, Select, SelectFlavor, SelectItem,
    SelectItemQualifiedWildcardKind, SetExpr, SetOperator, SetQuantifier, TableWithJoins, Value, Values,
    WildcardAdditionalOptions, With,
};

use super::from::{alias, table};
use super::{Grammar, Result};
use crate::annotations::{Cycle, Search, Traversal};
use crate::dml::{self, WithItem};
use crate::lexer::END;

impl Grammar<'_, '_> {
    /// Whether a query comes next that does not begin with a parenthesis.
    pub(super) fn at_query(&self) -> bool {
        matches!(self.peek(), "select" | "with" | "table") || self.at("values (")
    }

    /// Whether what comes next makes the query in parentheses before it a part of a larger one.
    pub(super) fn at_rest_of_query(&self) -> bool {
        matches!(self.peek(), "union" | "intersect" | "except" | "order" | "limit" | "offset" | "fetch" | "for")
    }

    /// A whole query.
    pub(super) fn query(&mut self) -> Result<Box<Query>> {
        self.nested(|grammar| {
            let with = Self::read_only_with(grammar.with_items()?)?;
            grammar.query_behind(with)
        })
    }

    /// A query whose WITH is read.
    pub(super) fn query_behind(&mut self, with: Option<With>) -> Result<Box<Query>> {
        let first = self.term()?;
        self.rest_of_query(with, first)
    }

    /// A query whose first term is read, and stood in parentheses.
    pub(super) fn query_from(&mut self, first: Box<Query>) -> Result<Box<Query>> {
        self.deepen(1)?;
        self.rest_of_query(None, Box::new(SetExpr::Query(first)))
    }

    fn rest_of_query(&mut self, with: Option<With>, first: Box<SetExpr>) -> Result<Box<Query>> {
        let mut body = self.intersections(first)?;
        while let Some(op) = self.choose([("union", SetOperator::Union), ("except", SetOperator::Except)]) {
            let (set_quantifier, right) = (
                self.set_quantifier()?,
                self.nested(|grammar| {
                    let first = grammar.term()?;
                    grammar.intersections(first)
                })?,
            );
            body = Box::new(SetExpr::SetOperation { left: body, op, set_quantifier, right });
        }
        let mut query = query_of(with, body);
        query.order_by =
            self.order_by()?.map(|keys| OrderBy { kind: OrderByKind::Expressions(keys), interpolate: None });
        let mut are_key_locks = Vec::new();
        let locks_first = self.locks(&mut query.locks, &mut are_key_locks)?;
        self.limits(&mut query)?;
        if !locks_first {
            self.locks(&mut query.locks, &mut are_key_locks)?;
        }
        let query = self.as_of().map(|_| merged(query))?;
        if let SetExpr::Select(select) = &*query.body {
            let places = (0..query.locks.len()).rev().zip(are_key_locks.into_iter().rev());
            let places =
                places.filter_map(|(place, is_key)| is_key.then_some((select.select_token.0.span.start, place)));
            self.dialect.annotations.borrow_mut().key_locks.extend(places);
        }
        Ok(query)
    }

    /// INTERSECT binds more tightly than UNION and EXCEPT.
    fn intersections(&mut self, mut left: Box<SetExpr>) -> Result<Box<SetExpr>> {
        while self.take("intersect") {
            let (set_quantifier, right) = (self.set_quantifier()?, self.nested(Self::term)?);
            left = Box::new(SetExpr::SetOperation { left, op: SetOperator::Intersect, set_quantifier, right });
        }
        Ok(left)
    }

    /// `[ALL | DISTINCT]` behind a set operator, which is a level above what was read before it.
    fn set_quantifier(&mut self) -> Result<SetQuantifier> {
        self.deepen(1)?;
        let written = self.choose([("all", SetQuantifier::All), ("distinct", SetQuantifier::Distinct)]);
        Ok(written.unwrap_or(SetQuantifier::None))
    }

    fn term(&mut self) -> Result<Box<SetExpr>> {
        Ok(Box::new(match self.peek() {
            "(" => SetExpr::Query(self.parenthesized(Self::query)?),
            "values" => {
                self.advance();
                let rows = self.list(|grammar| grammar.tuple(Self::expression).map(Parens::with_empty_span))?;
                SetExpr::Values(Values { explicit_row: false, value_keyword: false, rows })
            }
            "table" => {
                self.advance();
                let is_only = self.at("only");
                *select_from(self.table_name()?, is_only, &[]).body
            }
            _ => SetExpr::Select(self.select()?),
        }))
    }

    /// `[WITH [RECURSIVE] name [(columns)] AS [[NOT] MATERIALIZED] (statement), …]`.
    pub(super) fn with_items(&mut self) -> Result<dml::With> {
        if !self.take("with") {
            return Ok(dml::With::default());
        }
        let is_recursive = !matches!(self.peek_nth(1), "as" | "(") && self.take("recursive");
        Ok(dml::With { is_recursive, items: self.list(Self::with_item)? })
    }

    /// The WITH clause of a subquery or of a read-only statement.
    pub(super) fn read_only_with(with: dml::With) -> Result<Option<With>> {
        let query = |item| match item {
            WithItem::Query(cte) => Ok(*cte),
            WithItem::Write { .. } => Err(nested_write()),
        };
        let cte_tables = with.items.into_iter().map(query).collect::<Result<Vec<_>>>()?;
        let recursive = with.is_recursive;
        Ok((!cte_tables.is_empty()).then(|| With { with_token: AttachedToken::empty(), recursive, cte_tables }))
    }

    fn with_item(&mut self) -> Result<WithItem> {
        use CteAsMaterialized::{Materialized, NotMaterialized};
        let alias = alias(false, self.name()?, self.optional_tuple(Self::name)?);
        self.expect("as")?;
        let materialized = self.choose([("materialized", Materialized), ("not materialized", NotMaterialized)]);
        let location = alias.name.span.start;

        self.expect("(")?;
        let item = self.nested(|grammar| {
            let with = Self::read_only_with(grammar.with_items()?)?;
            if grammar.at_write() {
                return Ok(WithItem::Write {
                    alias: Box::new(alias),
                    with: with.map(Box::new),
                    write: grammar.write()?,
                });
            }
            let query = grammar.query_behind(with)?;
            let closing_paren_token = AttachedToken::empty();
            Ok(WithItem::Query(Box::new(Cte { alias, query, from: None, materialized, closing_paren_token })))
        })?;
        self.expect(")")?;

        let (search, cycle) = (self.behind("search", Self::search)?, self.behind("cycle", Self::cycle)?);
        if search.is_some() || cycle.is_some() {
            self.dialect.annotations.borrow_mut().traversals.insert(location, Traversal { search, cycle });
        }
        Ok(item)
    }

    fn search(&mut self) -> Result<Search> {
        let is_depth_first = self.one_of([("depth", true), ("breadth", false)])?;
        let by = self.expect("first by").and_then(|()| self.list(Self::name))?;
        Ok(Search { is_depth_first, by, sequence: self.expect("set").and_then(|()| self.name())? })
    }

    fn cycle(&mut self) -> Result<Cycle> {
        // Constants only, which have no levels to count.
        let constant = |grammar: &mut Self| match grammar.operand()? {
            value @ (Expr::Value(_) | Expr::TypedString(_)) => Ok(value),
            _ => grammar.unexpected(),
        };
        let (by, mark) = (self.list(Self::name)?, self.expect("set").and_then(|()| self.name())?);
        let values = self.behind("to", |grammar| {
            Ok([constant(grammar)?, grammar.expect("default").and_then(|()| constant(grammar))?])
        })?;
        Ok(Cycle { by, mark, values, path: self.expect("using").and_then(|()| self.name())? })
    }

    fn select(&mut self) -> Result<Box<Select>> {
        let select_token = AttachedToken(self.parser.peek_token());
        self.expect("select")?;
        let distinct = match self.choose([("all", false), ("distinct", true)]) {
            Some(true) if self.take("on") => Some(Distinct::On(self.tuple(Self::expression)?)),
            Some(true) => Some(Distinct::Distinct),
            _ => None,
        };
        let is_empty = self.at_rest_of_query()
            || matches!(self.peek(), "from" | "into" | "where" | "group" | "having" | "window" | ")" | ";" | END);
        let projection = if is_empty && distinct.is_none() { Vec::new() } else { self.list(Self::select_item)? };
        let into = self.behind("into", Self::selected_into)?;
        let from = self.behind("from", Self::sources)?.unwrap_or_default();
        let mut select = select_of(projection, from);
        (select.select_token, select.distinct, select.into) = (select_token, distinct, into);
        select.selection = self.behind("where", Self::expression)?;
        if self.take("group") {
            self.expect("by")?;
            if self.choose([("all", false), ("distinct", true)]) == Some(true) {
                self.dialect.annotations.borrow_mut().distinct_groupings.insert(select.select_token.0.span.start);
            }
            select.group_by = GroupByExpr::Expressions(self.list(Self::grouping_element)?, Vec::new());
        }
        select.having = self.behind("having", Self::expression)?;
        select.named_window = self.behind("window", |grammar| grammar.list(Self::named_window))?.unwrap_or_default();
        self.as_of().map(|_| select)
    }

    /// `*`, or `expression [[AS] name]`.
    pub(super) fn select_item(&mut self) -> Result<SelectItem> {
        use SelectItemQualifiedWildcardKind as Kind;
        let at = |star| WildcardAdditionalOptions { wildcard_token: AttachedToken(star), ..Default::default() };
        if self.take("*") {
            return Ok(SelectItem::Wildcard(at(self.parser.get_current_token().clone())));
        }
        let expr = self.selected_expression()?;
        let is_named = !self.as_of()? && (self.take("as") || (self.category().is_some() && is_bare_label(self.peek())));
        let alias = is_named.then(|| self.label()).transpose()?;
        let all_of = |kind| SelectItem::QualifiedWildcard(kind, Default::default());
        Ok(match (expr, alias) {
            (Expr::QualifiedWildcard(name, star), _) => {
                SelectItem::QualifiedWildcard(Kind::ObjectName(name), at(star.0))
            }
            (Expr::CompoundFieldAccess { root, mut access_chain }, _)
                if matches!(access_chain.last(), Some(AccessExpr::Dot(Expr::Wildcard(_)))) =>
            {
                access_chain.pop();
                all_of(Kind::Expr(if access_chain.is_empty() {
                    *root
                } else {
                    Expr::CompoundFieldAccess { root, access_chain }
                }))
            }
            (expr, Some(alias)) => SelectItem::ExprWithAlias { expr, alias },
            (expr, None) => SelectItem::UnnamedExpr(expr),
        })
    }

    /// An expression, `()`, `ROLLUP (…)`, `CUBE (…)`, or `GROUPING SETS (element, …)`.
    fn grouping_element(&mut self) -> Result<Expr> {
        if self.take("( )") {
            return Ok(Expr::Tuple(Vec::new()));
        }
        let members = |set| if let Expr::Tuple(members) = set { members } else { vec![set] };
        if self.take("grouping sets") {
            return self.tuple(|grammar| grammar.nested(Self::grouping_element).map(members)).map(Expr::GroupingSets);
        }
        if !self.at("rollup (") && !self.at("cube (") {
            return self.expression();
        }
        let make = if self.advance() == "rollup" { Expr::Rollup } else { Expr::Cube };
        self.tuple(|grammar| grammar.expression().map(members)).map(make)
    }

    fn named_window(&mut self) -> Result<NamedWindowDefinition> {
        let name = self.name()?;
        self.expect("as")?;
        let window = self.window(&name)?;
        Ok(NamedWindowDefinition(name, NamedWindowExpr::WindowSpec(window)))
    }

    /// `[word BY item, …]`.
    pub(super) fn by<T>(&mut self, word: &str, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Option<Vec<T>>> {
        self.behind(word, |grammar| grammar.expect("by").and_then(|()| grammar.list(item)))
    }

    /// `[ORDER BY key, …]`.
    pub(super) fn order_by(&mut self) -> Result<Option<Vec<OrderByExpr>>> {
        self.by("order", Self::sort_key)
    }

    /// `expression [ASC | DESC | USING operator] [NULLS {FIRST | LAST}]`.
    pub(super) fn sort_key(&mut self) -> Result<OrderByExpr> {
        let expr = self.expression()?;
        let Some(operator) = self.behind("using", Self::operator_name)? else {
            let asc = self.parser.parse_asc_desc();
            return Ok(self.with_nulls(expr, asc));
        };

        let right = Box::new(Expr::CompoundIdentifier(operator.into_iter().map(Ident::new).collect()));
        let op = BinaryOperator::Custom(SORT_USING.to_owned());
        Ok(self.with_nulls(Expr::BinaryOp { left: Box::new(expr), op, right }, None))
    }

    /// A key of an order, with the `[NULLS {FIRST | LAST}]` that comes next.
    pub(super) fn with_nulls(&mut self, expr: Expr, asc: Option<bool>) -> OrderByExpr {
        let nulls_first = self.choose([("nulls first", true), ("nulls last", false)]);
        OrderByExpr { expr, options: OrderByOptions { asc, nulls_first }, with_fill: None }
    }

    /// LIMIT or FETCH, and OFFSET, in either order.
    fn limits(&mut self, query: &mut Query) -> Result<()> {
        let early_offset = self.behind("offset", Self::offset)?;
        let start = self.parser.index();
        let limit = self.behind("limit", |grammar| match grammar.take("all") {
            true => Ok(Expr::value(Value::Null)),
            false => grammar.expression(),
        })?;
        if limit.is_some() && self.at(",") {
            let error =
                SqlError::syntax("LIMIT #,# syntax is not supported").hint("Use separate LIMIT and OFFSET clauses.");
            return Err(self.at_token(error, start));
        }
        query.fetch = if limit.is_none() { self.behind("fetch", Self::fetch)? } else { None };
        let offset = if early_offset.is_none() { self.behind("offset", Self::offset)? } else { early_offset };
        if limit.is_some() || offset.is_some() {
            query.limit_clause = Some(LimitClause::LimitOffset { limit, offset, limit_by: Vec::new() });
        }
        Ok(())
    }

    fn offset(&mut self) -> Result<Offset> {
        let value = self.expression()?;
        let rows = self.choose([("row", OffsetRows::Row), ("rows", OffsetRows::Rows)]);
        Ok(Offset { value, rows: rows.unwrap_or(OffsetRows::None) })
    }

    /// `{FIRST | NEXT} [count] {ROW | ROWS} {ONLY | WITH TIES}`.
    fn fetch(&mut self) -> Result<Fetch> {
        self.expect(if self.at("next") { "next" } else { "first" })?;
        let quantity = match (self.peek(), self.peek_nth(1)) {
            ("row" | "rows", "only" | "with") => None,
            ("+" | "-", _) => Some(Expr::value(Value::Number(self.signed_number()?, false))),
            _ => Some(self.nested(Self::operand)?),
        };
        self.expect(if self.at("row") { "row" } else { "rows" })?;
        let with_ties = self.take("with");
        self.expect(if with_ties { "ties" } else { "only" })?;
        Ok(Fetch { with_ties, percent: false, quantity })
    }

    /// `FOR {[NO KEY] UPDATE | [KEY] SHARE} [OF t, …] [NOWAIT | SKIP LOCKED]`, any number of times; whether there was one.
    fn locks(&mut self, locks: &mut Vec<LockClause>, are_key_locks: &mut Vec<bool>) -> Result<bool> {
        let is_there = self.at("for");
        while self.take("for") {
            if self.take("read only") {
                break;
            }
            let is_key_lock = self.at("no key update") || self.at("key share");
            let updates = ["update", "no key update"].map(|words| (words, LockType::Update));
            let shares = ["share", "key share"].map(|words| (words, LockType::Share));
            let Some(lock_type) = self.choose(updates).or_else(|| self.choose(shares)) else {
                return self.unexpected();
            };
            let tables = self.behind("of", |grammar| grammar.list(Self::qualified_name))?;
            let nonblock = self.choose([("nowait", NonBlock::Nowait), ("skip locked", NonBlock::SkipLocked)]);
            let tables = tables.map_or_else(|| vec![None], |tables| tables.into_iter().map(Some).collect());
            locks.extend(tables.into_iter().map(|of| LockClause { lock_type, of, nonblock }));
            are_key_locks.resize(locks.len(), is_key_lock);
        }
        Ok(is_there)
    }
}

/// As in PostgreSQL, the clauses around a query in parentheses are that query's own. Where it has one of them already, which PostgreSQL
/// refuses, they apply to its result.
fn merged(mut outer: Box<Query>) -> Box<Query> {
    let clauses = |query: &Query| {
        let (has_limit, has_offset) = match &query.limit_clause {
            Some(LimitClause::LimitOffset { limit, offset, .. }) => (limit.is_some(), offset.is_some()),
            _ => (false, false),
        };
        [query.with.is_some(), query.order_by.is_some(), has_limit || query.fetch.is_some(), has_offset]
    };
    let around = clauses(&outer);
    let SetExpr::Query(inner) = &mut *outer.body else { return outer };
    if clauses(inner).into_iter().zip(around).any(|(within, around)| within && around) {
        return outer;
    }
    inner.with = inner.with.take().or(outer.with.take());
    inner.order_by = inner.order_by.take().or(outer.order_by.take());
    inner.fetch = inner.fetch.take().or(outer.fetch.take());
    inner.locks.append(&mut outer.locks);
    match (&mut inner.limit_clause, outer.limit_clause.take()) {
        (
            Some(LimitClause::LimitOffset { limit, offset, .. }),
            Some(LimitClause::LimitOffset { limit: count, offset: skipped, .. }),
        ) => {
            (*limit, *offset) = (limit.take().or(count), offset.take().or(skipped));
        }
        (own, other) => *own = own.take().or(other),
    }
    if let SetExpr::Query(inner) = *outer.body { inner } else { outer }
}

/// `SELECT value`.
pub fn select_value(value: Expr) -> Box<Query> {
    query_of(None, Box::new(SetExpr::Select(select_of(vec![SelectItem::UnnamedExpr(value)], Vec::new()))))
}

/// The query that gives these columns of a table, or all of them: what `TABLE name` and `COPY name (columns) TO` stand for.
pub fn select_from(name: ObjectName, is_only: bool, columns: &[Ident]) -> Box<Query> {
    let mut items: Vec<_> = columns.iter().cloned().map(Expr::Identifier).map(SelectItem::UnnamedExpr).collect();
    if items.is_empty() {
        items.push(SelectItem::Wildcard(Default::default()));
    }
    let from = TableWithJoins { relation: table(name, is_only, None), joins: Vec::new() };
    query_of(None, Box::new(SetExpr::Select(select_of(items, vec![from]))))
}

/// A query with nothing behind its body.
pub fn query_of(with: Option<With>, body: Box<SetExpr>) -> Box<Query> {
    Box::new(Query {
        with,
        body,
        order_by: None,
        limit_clause: None,
        fetch: None,
        locks: Vec::new(),
        for_clause: None,
        settings: None,
        format_clause: None,
        pipe_operators: Vec::new(),
    })
}

/// A SELECT without further clauses.
pub fn select_of(projection: Vec<SelectItem>, from: Vec<TableWithJoins>) -> Box<Select> {
    Box::new(Select {
        select_token: AttachedToken::empty(),
        optimizer_hints: Vec::new(),
        distinct: None,
        select_modifiers: None,
        top: None,
        top_before_distinct: false,
        projection,
        exclude: None,
        into: None,
        from,
        lateral_views: Vec::new(),
        prewhere: None,
        selection: None,
        connect_by: Vec::new(),
        group_by: GroupByExpr::Expressions(Vec::new(), Vec::new()),
        cluster_by: Vec::new(),
        distribute_by: Vec::new(),
        sort_by: Vec::new(),
        having: None,
        named_window: Vec::new(),
        qualify: None,
        window_before_qualify: false,
        value_table_mode: None,
        flavor: SelectFlavor::Standard,
    })
}

pub(super) fn nested_write() -> SqlError {
    SqlError::new(
        code::FEATURE_NOT_SUPPORTED,
        "WITH clause containing a data-modifying statement must be at the top level",
    )
}
