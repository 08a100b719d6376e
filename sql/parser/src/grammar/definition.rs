//! CREATE, ALTER and DROP of indexes, schemas and databases; DROP TABLE and TRUNCATE. Each rule for CREATE or ALTER begins
//! behind that word.

use sql_context::names::Category;
use sql_error::SqlError;
use sqlparser::ast::{
    CascadeOption, DropBehavior, Expr, Ident, IndexColumn, ObjectType, SqlOption, Statement, Truncate,
    TruncateIdentityOption, TruncateTableTarget,
};

use super::{Grammar, Result};
use crate::ObjectStatement;
use crate::ddl::{CreateIndex, DropObjects, HashSharding};
use crate::region_statement::RegionClauses;
use crate::statement::StatementKind;
use crate::table_statement::TableStatement;

impl Grammar<'_, '_> {
    /// `[UNIQUE] INDEX [CONCURRENTLY] [[IF NOT EXISTS] name] ON table [USING method] (column, …) …`.
    pub(super) fn create_index(&mut self) -> Result<StatementKind> {
        let unique = self.take("unique");
        self.expect("index")?;
        let (concurrently, if_not_exists) = (self.take("concurrently"), self.if_not_exists()?);
        let name = if self.at("on") && !if_not_exists { None } else { Some(self.name()?) };
        self.expect("on")?;
        let only = self.at("only");
        let table_name = self.table_name()?;
        let dumped_sharding = self.sharding_comment();
        let using = self.behind("using", Self::name)?;

        let (columns, class_options) = self.tuple(Self::index_element)?.into_iter().unzip();
        let sharding = self.sharding()?;
        let include = self.behind("include", |grammar| grammar.tuple(Self::name))?.unwrap_or_default();
        let sharding = if sharding.is_some() { sharding } else { self.sharding()? };
        let nulls_not_distinct = self.nulls_distinct()? == Some(false);
        let with = self.behind("with", Self::storage_parameters)?.unwrap_or_default();
        let sharding = if sharding.is_some() { sharding } else { self.sharding()? };
        self.behind("tablespace", Self::default_tablespace)?;
        let predicate = self.behind("where", Self::expression)?;

        let index = CreateIndex {
            unique,
            concurrently,
            if_not_exists,
            name,
            only,
            table_name,
            using,
            columns,
            class_options,
            sharding: sharding.or(dumped_sharding),
            include,
            nulls_not_distinct,
            with,
            predicate,
        };
        Ok(TableStatement::CreateIndex(Box::new(index)).into())
    }

    /// The name of a tablespace, of which there is only one.
    pub(super) fn default_tablespace(&mut self) -> Result<()> {
        let name = self.name()?.value;
        if name.eq_ignore_ascii_case("pg_default") {
            return Ok(());
        }
        Err(SqlError::new(sql_error::code::UNDEFINED_OBJECT, format!("tablespace \"{name}\" does not exist")))
    }

    /// An index element without parameters.
    pub(super) fn index_column(&mut self) -> Result<IndexColumn> {
        match self.index_element()? {
            (column, options) if options.is_empty() => Ok(column),
            _ => Err(SqlError::syntax("operator class parameters are not allowed here")),
        }
    }

    /// `{column | call | (expression)} [COLLATE name] [class [(parameter, …)]] [ASC | DESC] [NULLS {FIRST | LAST}]`.
    pub(super) fn index_element(&mut self) -> Result<(IndexColumn, Vec<SqlOption>)> {
        let is_call =
            self.category().is_some_and(|kind| kind != Category::Reserved) && matches!(self.peek_nth(1), "(" | ".");
        let mut expr = match self.at("(") || is_call || self.at_special_call() {
            true => self.nested(Self::operand)?,
            false => Expr::Identifier(self.name()?),
        };
        if let Some(collation) = self.behind("collate", Self::qualified_name)? {
            expr = Expr::Collate { expr: Box::new(expr), collation };
        }
        let has_class = self.at_name() && !self.at("nulls first") && !self.at("nulls last");
        let operator_class = has_class.then(|| self.qualified_name()).transpose()?;
        let options = if has_class && self.at("(") { self.storage_parameters()? } else { Vec::new() };
        let asc = self.parser.parse_asc_desc();
        Ok((IndexColumn { column: self.with_nulls(expr, asc), operator_class }, options))
    }

    /// `[USING HASH [WITH (bucket_count = n)]]` after the columns of a key or an index.
    pub(super) fn sharding(&mut self) -> Result<Option<HashSharding>> {
        if self.at("using index tablespace") {
            return Ok(None);
        }
        self.refuse("using index", "USING INDEX")?;
        let Some(method) = self.behind("using", Self::name)? else { return Ok(None) };
        if !method.value.eq_ignore_ascii_case("hash") {
            return Err(SqlError::unsupported(format!("USING {method} after the columns of an index")));
        }

        let bucket_count = self.behind("with ( bucket_count", |grammar| {
            grammar.expect("=")?;
            let count = grammar.option_text()?;
            grammar.expect(")").map(|()| count)
        })?;
        Ok(Some(HashSharding { bucket_count }))
    }

    /// `/* meridian: bucket_count = n */` before the next token. Dumps use this form, which PostgreSQL ignores.
    fn sharding_comment(&self) -> Option<HashSharding> {
        let lexemes = &self.dialect.lexemes;
        let next = self.parser.index();
        let gap = self.dialect.text.get(lexemes.bytes(next - 1)?.end..lexemes.bytes(next)?.start)?;

        let (count, _) = gap.trim_start().strip_prefix("/* meridian: bucket_count =")?.split_once("*/")?;
        Some(HashSharding { bucket_count: Some(count.trim().to_owned()) })
    }

    /// `[NULLS [NOT] DISTINCT]`.
    pub(super) fn nulls_distinct(&mut self) -> Result<Option<bool>> {
        self.behind("nulls", |grammar| {
            let are_distinct = !grammar.take("not");
            grammar.expect("distinct").map(|()| are_distinct)
        })
    }

    /// `(name[.name] [= value], …)`.
    pub(super) fn storage_parameters(&mut self) -> Result<Vec<SqlOption>> {
        self.tuple(|grammar| {
            let key = grammar.parameter_name()?;
            Ok(match grammar.behind("=", Self::option_value)? {
                Some(value) => SqlOption::KeyValue { key, value },
                None => SqlOption::Ident(key),
            })
        })
    }

    /// `name[.name]`, as one identifier.
    pub(super) fn parameter_name(&mut self) -> Result<Ident> {
        let mut name = self.folded()?;
        if let Some(part) = self.behind(".", Self::folded)? {
            name = format!("{name}.{part}");
        }
        Ok(Ident::with_quote('"', name))
    }

    /// `INDEX [IF EXISTS] name {RENAME TO name | SET (…) | RESET (…)}`, or what Meridian can do with an index's ranges.
    pub(super) fn alter_index(&mut self) -> Result<StatementKind> {
        self.advance();
        self.refuse("all in tablespace", "ALTER INDEX ALL IN TABLESPACE")?;
        let (if_exists, name) = (self.if_exists(), self.qualified_name()?);
        if !if_exists && self.at_change_of_ranges() {
            return self.change_of_ranges(name);
        }
        if self.at("set (") || self.at("set tablespace") || self.at("reset") || self.at("alter") {
            return self.changes(ObjectType::Index, if_exists, name);
        }
        if !if_exists && let Some(partition) = self.behind("attach partition", Self::qualified_name)? {
            return Ok(StatementKind::Object(Box::new(ObjectStatement::AttachIndex { name, partition })));
        }
        self.refuse_any("ALTER INDEX … ", &["depends on", "no depends on", "set"])?;
        self.expect("rename to")?;
        Ok(StatementKind::Object(Box::new(ObjectStatement::RenameIndex { if_exists, name, new: self.name()? })))
    }

    /// `SCHEMA [IF NOT EXISTS] [name] [AUTHORIZATION role] [statement …]`.
    pub(super) fn create_schema(&mut self) -> Result<StatementKind> {
        self.advance();
        let if_not_exists = self.if_not_exists()?;
        let name = (!self.at("authorization")).then(|| self.name()).transpose()?;
        let (owner, mut elements) = (self.behind("authorization", Self::role_name)?, Vec::new());
        while matches!(self.peek(), "create" | "grant") {
            if self.at("create schema") {
                self.advance();
                return self.unexpected();
            }
            elements.push(self.statement()?);
        }
        if if_not_exists && !elements.is_empty() {
            return Err(SqlError::unsupported("CREATE SCHEMA IF NOT EXISTS with statements in it"));
        }
        Ok(StatementKind::CreateSchema { if_not_exists, name, owner, elements })
    }

    /// `DATABASE [IF NOT EXISTS] name [WITH] [option [=] value …]`.
    pub(super) fn create_database(&mut self) -> Result<StatementKind> {
        self.advance();
        let (if_not_exists, name, mut options) = (self.if_not_exists()?, self.name()?, Vec::new());
        self.take("with");
        let mut regions = RegionClauses::default();
        while self.at_name() || self.at("primary") {
            if self.region_clause(&mut regions)? {
                continue;
            }
            let option = if self.take("connection limit") { Ident::new("connection_limit") } else { self.name()? };
            self.take("=");
            if !self.take("default") {
                options.push((option, self.option_value()?));
            }
        }
        Ok(StatementKind::Object(Box::new(ObjectStatement::CreateDatabase { if_not_exists, name, options, regions })))
    }

    /// `DATABASE name [WITH] option [=] {value | DEFAULT} …`.
    pub(super) fn alter_database_options(&mut self) -> Result<ObjectStatement> {
        self.advance();
        let name = self.name()?;
        self.take("with");

        let mut options = Vec::new();
        while !self.at_end() {
            let option = if self.take("connection limit") { "connection_limit".to_owned() } else { self.folded()? };
            self.take("=");
            options.push((option, (!self.take("default")).then(|| self.option_text()).transpose()?));
        }
        Ok(ObjectStatement::AlterDatabase { name, options })
    }

    /// `DATABASE [IF EXISTS] name [[WITH] (FORCE)]`.
    pub(super) fn drop_database(&mut self) -> Result<ObjectStatement> {
        self.advance();
        let (if_exists, name) = (self.if_exists(), self.name()?);
        let force = self.take("with") || self.at("(");
        if force {
            self.tuple(|grammar| grammar.expect("force"))?;
        }
        Ok(ObjectStatement::DropDatabase { name, if_exists, force })
    }

    /// The kind of object behind DROP, if it is one that can be dropped.
    pub(super) fn dropped_kind(&mut self) -> Option<ObjectType> {
        self.choose([
            ("table", ObjectType::Table),
            ("index", ObjectType::Index),
            ("sequence", ObjectType::Sequence),
            ("schema", ObjectType::Schema),
            ("view", ObjectType::View),
            ("materialized view", ObjectType::MaterializedView),
        ])
    }

    /// `[CONCURRENTLY] [IF EXISTS] name, … [CASCADE | RESTRICT]`.
    pub(super) fn drop_objects(&mut self, object_type: ObjectType) -> Result<StatementKind> {
        let concurrently = object_type == ObjectType::Index && self.take("concurrently");
        let (if_exists, names) = (self.if_exists(), self.list(Self::qualified_name)?);
        let cascade = self.drop_behavior() == Some(DropBehavior::Cascade);
        Ok(TableStatement::Drop(DropObjects { object_type, concurrently, if_exists, names, cascade }).into())
    }

    /// `[CASCADE | RESTRICT]`.
    pub(super) fn drop_behavior(&mut self) -> Option<DropBehavior> {
        self.choose([("cascade", DropBehavior::Cascade), ("restrict", DropBehavior::Restrict)])
    }

    /// `TRUNCATE [TABLE] table, … [{RESTART | CONTINUE} IDENTITY] [CASCADE | RESTRICT]`.
    pub(super) fn truncate(&mut self) -> Result<Statement> {
        use TruncateIdentityOption::{Continue, Restart};
        self.advance();
        let table = self.take("table");
        let table_names = self.list(|grammar| {
            Ok(TruncateTableTarget { only: grammar.at("only"), name: grammar.table_name()?, has_asterisk: false })
        })?;
        let identity = self.choose([("restart", Restart), ("continue", Continue)]);
        if identity.is_some() {
            self.expect("identity")?;
        }
        let cascade = self.choose([("cascade", CascadeOption::Cascade), ("restrict", CascadeOption::Restrict)]);
        Ok(Statement::Truncate(Truncate {
            table_names,
            partitions: None,
            table,
            if_exists: false,
            identity,
            cascade,
            on_cluster: None,
        }))
    }
}
