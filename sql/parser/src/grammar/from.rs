//! FROM: tables, subqueries, functions, the joins between them, and `AS OF SYSTEM TIME`.

use sql_context::names::Category;
use sql_error::{SqlError, code};
use sqlparser::ast::{
    CastKind, ColumnDef, DataType, Expr, Function, FunctionArg, FunctionArguments, Ident, Join, JoinConstraint,
    JoinOperator, ObjectName, TableAlias, TableAliasColumnDef, TableFactor, TableSample, TableSampleKind,
    TableSampleMethod, TableSampleModifier, TableSampleQuantity, TableWithJoins,
};

use super::call::positional;
use super::{Grammar, Result};
use crate::annotations::ROWS_FROM;

impl Grammar<'_, '_> {
    /// The list behind FROM or USING.
    pub(super) fn sources(&mut self) -> Result<Vec<TableWithJoins>> {
        self.list(Self::joined)
    }

    /// `[AS OF SYSTEM TIME expression]`; whether it was there. It is said of the whole statement, wherever it stands.
    pub(super) fn as_of(&mut self) -> Result<bool> {
        let first = self.parser.index();
        let Some(time) = self.behind("as of system time", Self::expression)? else { return Ok(false) };
        let mut as_of = self.dialect.as_of.borrow_mut();
        if as_of.as_ref().is_some_and(|earlier| *earlier != time) {
            return Err(self.at_token(SqlError::unsupported("reading as of different times in one statement"), first));
        }
        *as_of = Some(time);
        Ok(true)
    }

    pub(super) fn joined(&mut self) -> Result<TableWithJoins> {
        self.nested(|grammar| {
            let (relation, mut joins) = (grammar.source()?, Vec::new());
            while matches!(grammar.peek(), "join" | "cross" | "natural" | "inner" | "left" | "right" | "full") {
                joins.push(grammar.join()?);
                grammar.as_of()?;
            }
            Ok(TableWithJoins { relation, joins })
        })
    }

    fn join(&mut self) -> Result<Join> {
        let join = |relation, join_operator| Join { relation, global: false, join_operator };
        if self.take("cross") {
            self.expect("join")?;
            return Ok(join(self.source()?, JoinOperator::CrossJoin(JoinConstraint::None)));
        }
        let is_natural = self.take("natural");
        let operator = match self.peek() {
            "left" => JoinOperator::Left,
            "right" => JoinOperator::Right,
            "full" => JoinOperator::FullOuter,
            _ => JoinOperator::Join,
        };
        if self.choose([("left", true), ("right", true), ("full", true), ("inner", false)]) == Some(true) {
            self.take("outer");
        }
        self.expect("join")?;
        if is_natural {
            return Ok(join(self.source()?, operator(JoinConstraint::Natural)));
        }
        // In `a JOIN b JOIN c ON x ON y`, all that stands before the last ON is the right side.
        let right = match self.joined()? {
            TableWithJoins { relation, joins } if joins.is_empty() => relation,
            joined => TableFactor::NestedJoin { table_with_joins: Box::new(joined), alias: None },
        };
        if let Some(condition) = self.behind("on", Self::expression)? {
            return Ok(join(right, operator(JoinConstraint::On(condition))));
        }
        self.expect("using")?;
        let columns = self.tuple(Self::name)?;
        self.as_of()?;
        if let Some(alias) = self.behind("as", Self::name)? {
            self.dialect.annotations.borrow_mut().using_aliases.insert(columns[0].span.start, alias);
        }

        let columns = columns.into_iter().map(|name| vec![name].into()).collect();
        Ok(join(right, operator(JoinConstraint::Using(columns))))
    }

    /// One side of a join.
    fn source(&mut self) -> Result<TableFactor> {
        let lateral = self.take("lateral");
        if self.at("(") {
            return self.parenthesized_source(lateral);
        }
        if self.at_special_call() || self.at("xmltable (") || self.take("rows from") {
            let calls = match self.peek() {
                "(" => self.tuple(Self::listed_function)?,
                "xmltable" => vec![self.nested(Self::special_call)?],
                _ => vec![self.nested(Self::operand)?],
            };
            let calls = calls.into_iter().map(positional).collect();
            return self.function_source(lateral, vec![Ident::new(ROWS_FROM)].into(), calls);
        }
        if self.at("json_table (") {
            let (name, args) = self.nested(Self::json_table)?;
            return self.function_source(lateral, name, args);
        }
        if self.at_json_call() {
            return match self.nested(Self::json_call)? {
                Expr::Function(Function {
                    name,
                    args: FunctionArguments::List(list),
                    filter: None,
                    over: None,
                    within_group,
                    ..
                }) if within_group.is_empty() && list.clauses.is_empty() && list.duplicate_treatment.is_none() => {
                    self.function_source(lateral, name, list.args)
                }
                _ => Err(SqlError::unsupported("an aggregate or JSON_ARRAY of a query as a function in FROM")),
            };
        }
        let is_only = self.at("only");
        let category = self.category();
        let name = match category {
            Some(Category::TypeOrFunctionName) => vec![self.label()?].into(),
            _ if lateral => self.qualified_name()?,
            _ => self.table_name()?,
        };
        if (name.0.len() > 1 || matches!(category, Some(Category::Unreserved | Category::TypeOrFunctionName)))
            && self.at("(")
        {
            let args = if self.take("( )") { Vec::new() } else { self.tuple(Self::argument)? };
            return self.function_source(lateral, name, args);
        }
        if lateral || category == Some(Category::TypeOrFunctionName) {
            return self.unexpected();
        }
        let mut source = table(name, is_only, self.alias()?);
        if let TableFactor::Table { sample, .. } = &mut source {
            *sample = self.behind("tablesample", Self::sample)?;
        }
        Ok(source)
    }

    /// A subquery or a join in parentheses. Which of them `((SELECT 1) …` is shows only behind the inner parentheses.
    fn parenthesized_source(&mut self, lateral: bool) -> Result<TableFactor> {
        self.expect("(")?;
        let subquery = match if lateral || self.at_query() { None } else { Some(self.joined()?) } {
            None => self.query()?,
            Some(TableWithJoins {
                relation: TableFactor::Derived { lateral: false, subquery, alias: None, .. },
                joins,
            }) if joins.is_empty() => self.query_from(subquery)?,
            Some(joined)
                if !joined.joins.is_empty()
                    || matches!(joined.relation, TableFactor::NestedJoin { alias: None, .. }) =>
            {
                self.expect(")")?;
                return Ok(TableFactor::NestedJoin { table_with_joins: Box::new(joined), alias: self.alias()? });
            }
            Some(_) => return self.unexpected(),
        };
        self.expect(")")?;
        Ok(TableFactor::Derived { lateral, subquery, alias: self.alias()?, sample: None })
    }

    /// A call within ROWS FROM.
    fn listed_function(&mut self) -> Result<Expr> {
        let is_special = self.at_special_call();
        if !is_special && matches!(self.category(), None | Some(Category::Reserved)) {
            return self.unexpected();
        }
        let call = self.nested(Self::operand)?;
        if !is_special && !matches!(call, Expr::Function(_)) {
            return self.unexpected();
        }

        let column = |grammar: &mut Self| Ok((grammar.name()?, grammar.data_type()?));
        Ok(match self.behind("as", |grammar| grammar.tuple(column))? {
            Some(columns) => defined_call(call, columns),
            None => call,
        })
    }

    /// What stands behind a function: `[WITH ORDINALITY] [[AS] name [(column [type], …)] | AS (column type, …)]`.
    fn function_source(&mut self, lateral: bool, name: ObjectName, args: Vec<FunctionArg>) -> Result<TableFactor> {
        let with_ordinality = self.take("with ordinality");
        let own_name = name.0.last().and_then(|part| part.as_ident()).filter(|_| self.at("as (")).cloned();
        let alias_name = if own_name.is_some() && self.take("as") { own_name } else { self.alias_name()? };
        let alias = alias_name.map(|name| {
            let columns = self.optional_tuple(|grammar| {
                let name = grammar.name()?;
                let data_type = grammar.category().is_some().then(|| grammar.data_type()).transpose()?;
                Ok(TableAliasColumnDef { name, data_type })
            })?;
            self.as_of().map(|_| TableAlias { explicit: true, name, columns, at: None })
        });
        Ok(TableFactor::Function { lateral, name, args, with_ordinality, alias: alias.transpose()? })
    }

    /// `[[AS] name]`.
    pub(super) fn alias_name(&mut self) -> Result<Option<Ident>> {
        self.as_of()?;
        if self.take("as") || self.at_name() { self.name().map(Some) } else { Ok(None) }
    }

    /// `[[AS] name [(column, …)]]`.
    fn alias(&mut self) -> Result<Option<TableAlias>> {
        let Some(name) = self.alias_name()? else { return Ok(None) };
        let columns = self.optional_tuple(Self::name)?;
        self.as_of().map(|_| Some(alias(true, name, columns)))
    }

    /// `{SYSTEM | BERNOULLI} (percent) [REPEATABLE (seed)]`.
    fn sample(&mut self) -> Result<TableSampleKind> {
        let name = self.choose([("system", TableSampleMethod::System), ("bernoulli", TableSampleMethod::Bernoulli)]);
        let Some(method) = name else {
            let message = format!("tablesample method {} does not exist", self.unreserved_word()?.value);
            return Err(SqlError::new(code::UNDEFINED_OBJECT, message));
        };
        let value = self.parenthesized(Self::expression)?;
        let seed = self.behind("repeatable", |grammar| grammar.parenthesized(Self::expression))?;
        Ok(table_sample(method, value, seed))
    }
}

/// `TABLESAMPLE method (percentage) [REPEATABLE (seed)]`.
pub fn table_sample(method: TableSampleMethod, percentage: Expr, seed: Option<Expr>) -> TableSampleKind {
    TableSampleKind::AfterTableAlias(Box::new(TableSample {
        modifier: TableSampleModifier::TableSample,
        name: Some(method),
        quantity: Some(TableSampleQuantity { parenthesized: true, value: percentage, unit: None }),
        seed: None,
        bucket: None,
        // sqlparser's `seed` takes only a literal, and PostgreSQL has no offset here.
        offset: seed,
    }))
}

/// Whether a table was named with ONLY.
pub fn is_only(factor: &TableFactor) -> bool {
    matches!(factor, TableFactor::Table { with_hints, .. } if !with_hints.is_empty())
}

/// A table under its name or another.
pub fn table(name: ObjectName, is_only: bool, alias: Option<TableAlias>) -> TableFactor {
    TableFactor::Table {
        name,
        alias,
        args: None,
        // sqlparser has no field for ONLY, and PostgreSQL has no table hints.
        with_hints: Vec::from_iter(is_only.then(|| Expr::Identifier(Ident::new("ONLY")))),
        version: None,
        with_ordinality: false,
        partitions: Vec::new(),
        json_path: None,
        sample: None,
        index_hints: Vec::new(),
    }
}

/// A name with those of its columns; `explicit` where it is printed behind AS.
pub fn alias(explicit: bool, name: Ident, columns: Vec<Ident>) -> TableAlias {
    let columns = columns.into_iter().map(|name| TableAliasColumnDef { name, data_type: None }).collect();
    TableAlias { explicit, name, columns, at: None }
}

/// `call AS (name type, …)` within ROWS FROM. sqlparser has no node for it, so it is a cast to a table type.
pub fn defined_call(call: Expr, columns: Vec<(Ident, DataType)>) -> Expr {
    let columns = columns.into_iter().map(|(name, data_type)| ColumnDef { name, data_type, options: Vec::new() });
    super::expression::cast(CastKind::Cast, Box::new(call), DataType::Table(Some(columns.collect())))
}

/// An entry of ROWS FROM, and its column definition list, which may be empty.
pub fn call_and_definitions(entry: &Expr) -> (&Expr, &[ColumnDef]) {
    match entry {
        Expr::Cast { expr, data_type: DataType::Table(Some(columns)), .. } => (expr, columns),
        call => (call, &[]),
    }
}
