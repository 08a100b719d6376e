//! CREATE TABLE and ALTER TABLE: columns, constraints, and what can be changed of them. Both rules begin at the word TABLE.

use sql_error::{SqlError, code};
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::helpers::stmt_create_table::CreateTableBuilder;
use sqlparser::ast::{
    AlterColumnOperation, AlterTable, AlterTableOperation as Operation, CheckConstraint, ColumnDef, ColumnOption,
    ColumnOptionDef, CreateTableOptions, DeferrableInitial, GeneratedAs, Ident, IndexColumn, KeyOrIndexDisplay,
    NullsDistinctOption, Owner, PrimaryKeyConstraint, RenameTableNameKind, ReplicaIdentity, SqlOption, Statement,
    TableConstraint, TablespaceOption, UniqueConstraint,
};
use sqlparser::parser::Parser;

use super::{Grammar, Result};
use crate::lexer::END;
use crate::statement::StatementKind;

/// How PostgreSQL's changes of a table begin that Meridian does not have.
const ABSENT_CHANGES: [&str; 21] = [
    "alter constraint",
    "attach partition",
    "cluster on",
    "detach partition",
    "disable",
    "enable",
    "force row level security",
    "inherit",
    "no force row level security",
    "no inherit",
    "not of",
    "of",
    "replica identity full",
    "replica identity nothing",
    "replica identity using index",
    "reset",
    "set access method",
    "set logged",
    "set tablespace",
    "set unlogged",
    "set without",
];

/// The same of a column.
const ABSENT_COLUMN_CHANGES: [&str; 9] = [
    "add generated",
    "drop expression",
    "drop identity",
    "options",
    "reset",
    "restart",
    "set compression",
    "set statistics",
    "set storage",
];

impl Grammar<'_, '_> {
    /// `TABLE [IF NOT EXISTS] name ([column | constraint], …) [WITH (…)] [TABLESPACE name]`.
    pub(super) fn create_table(&mut self) -> Result<Statement> {
        self.advance();
        let (if_not_exists, name) = (self.if_not_exists()?, self.qualified_name()?);
        self.refuse_any("CREATE TABLE ", &["as", "of", "partition of"])?;
        if self.at("with (") || (self.at("(") && matches!(self.peek_nth(2), "," | ")") && self.is_behind_list("as")) {
            return Err(SqlError::unsupported("CREATE TABLE AS"));
        }
        let (mut columns, mut constraints) = (Vec::new(), Vec::new());
        if !self.take("( )") {
            self.tuple(|grammar| {
                grammar.refuse("like", "CREATE TABLE LIKE")?;
                match grammar.at_constraint() {
                    true => constraints.push(grammar.table_constraint()?),
                    false => columns.push(grammar.column_definition()?),
                }
                Ok(())
            })?;
        }
        self.refuse_any("CREATE TABLE … ", &["inherits", "partition by", "using"])?;
        let mut options = self.behind("with", Self::storage_parameters)?.unwrap_or_default();
        self.take("without oids");
        self.refuse("on commit", "ON COMMIT")?;
        let tablespace = self.behind("tablespace", Self::name)?;
        options
            .extend(tablespace.map(|name| SqlOption::TableSpace(TablespaceOption { name: name.value, storage: None })));
        let options = if options.is_empty() { CreateTableOptions::None } else { CreateTableOptions::With(options) };
        let table =
            CreateTableBuilder::new(name).if_not_exists(if_not_exists).columns(columns).constraints(constraints);
        Ok(Statement::CreateTable(table.table_options(options).build()))
    }

    /// Whether a word stands behind the next closing parenthesis.
    fn is_behind_list(&self, word: &str) -> bool {
        let closing = (0..).find(|ahead| matches!(self.peek_nth(*ahead), ")" | END));
        closing.is_some_and(|closing| self.peek_nth(closing + 1) == word)
    }

    fn column_definition(&mut self) -> Result<ColumnDef> {
        let (name, data_type, mut options) = (self.name()?, self.data_type()?, Vec::new());
        self.refuse_any("", &["compression", "options"])?;
        loop {
            let constraint = self.behind("constraint", Self::name)?;
            match self.column_option(&name)? {
                Some(option) => options.push(ColumnOptionDef { name: constraint, option }),
                None if constraint.is_some() => return self.unexpected(),
                None => return Ok(ColumnDef { name, data_type, options }),
            }
        }
    }

    pub(super) fn column_option(&mut self, column: &Ident) -> Result<Option<ColumnOption>> {
        self.refuse("references", "FOREIGN KEY")?;
        // A key has its one column as if that were named where the key is.
        let span = self.parser.peek_token_ref().span;
        let own_column = |_: &mut Self| Ok(vec![IndexColumn::from(Ident { span, ..column.clone() })]);
        Ok(Some(match self.peek() {
            "primary" => ColumnOption::PrimaryKey(self.primary_key(None, own_column)?),
            "unique" => ColumnOption::Unique(self.unique(None, own_column)?),
            "check" => ColumnOption::Check(self.check_constraint(None)?),
            "generated" => self.identity()?,
            "not" => self.expect("not null").map(|()| ColumnOption::NotNull)?,
            _ if self.take("null") => ColumnOption::Null,
            _ if self.take("default") => ColumnOption::Default(self.restricted_expression()?),
            _ if self.take("collate") => ColumnOption::Collation(self.qualified_name()?),
            _ => return Ok(None),
        }))
    }

    /// `GENERATED {ALWAYS | BY DEFAULT} AS IDENTITY [(clause …)]`.
    fn identity(&mut self) -> Result<ColumnOption> {
        self.advance();
        let generated_as = if self.take("always") {
            GeneratedAs::Always
        } else {
            self.expect("by default").map(|()| GeneratedAs::ByDefault)?
        };
        self.refuse("as (", "a generated column")?;
        self.expect("as identity")?;
        let clauses = self.at("(").then(|| self.parenthesized(Self::sequence_clauses)).transpose()?.unwrap_or_default();
        if clauses.data_type.is_some() {
            return Err(SqlError::syntax("conflicting or redundant options"));
        }
        if clauses.owned_by.is_some() {
            return Err(SqlError::unsupported("OWNED BY for an identity column"));
        }
        Ok(ColumnOption::Generated {
            generated_as,
            sequence_options: Some(clauses.options),
            generation_expr: None,
            generation_expr_mode: None,
            generated_keyword: true,
        })
    }

    fn at_constraint(&self) -> bool {
        matches!(self.peek(), "constraint" | "check" | "unique" | "primary" | "foreign")
            || self.at("exclude using")
            || self.at("exclude (")
    }

    fn table_constraint(&mut self) -> Result<TableConstraint> {
        let name = self.behind("constraint", Self::name)?;
        self.refuse_any("", &["foreign key", "exclude"])?;
        let columns = |grammar: &mut Self| {
            grammar.refuse("using index", "USING INDEX")?;
            grammar.tuple(Self::index_column)
        };
        match self.peek() {
            "primary" => self.primary_key(name, columns).map(TableConstraint::PrimaryKey),
            "unique" => self.unique(name, columns).map(TableConstraint::Unique),
            _ => self.check_constraint(name).map(TableConstraint::Check),
        }
    }

    fn primary_key(
        &mut self,
        name: Option<Ident>,
        columns: impl FnOnce(&mut Self) -> Result<Vec<IndexColumn>>,
    ) -> Result<PrimaryKeyConstraint> {
        self.expect("primary key")?;
        self.key(name, columns)
    }

    fn unique(
        &mut self,
        name: Option<Ident>,
        columns: impl FnOnce(&mut Self) -> Result<Vec<IndexColumn>>,
    ) -> Result<UniqueConstraint> {
        self.advance();
        let nulls_distinct = match self.nulls_distinct()? {
            None => NullsDistinctOption::None,
            Some(true) => NullsDistinctOption::Distinct,
            Some(false) => NullsDistinctOption::NotDistinct,
        };
        let PrimaryKeyConstraint { name, index_name, index_type, columns, index_options, characteristics } =
            self.key(name, columns)?;
        let index_type_display = KeyOrIndexDisplay::None;
        Ok(UniqueConstraint {
            name,
            index_name,
            index_type_display,
            index_type,
            columns,
            index_options,
            characteristics,
            nulls_distinct,
        })
    }

    /// What both kinds of keys have: their columns, their sharding, and when they are checked.
    fn key(
        &mut self,
        name: Option<Ident>,
        columns: impl FnOnce(&mut Self) -> Result<Vec<IndexColumn>>,
    ) -> Result<PrimaryKeyConstraint> {
        let columns = columns(self)?;
        let index_options = self.sharding(&columns)?;
        self.refuse("include", "INCLUDE in an index")?;
        self.refuse("with (", "WITH (…) for the index of a constraint")?;
        let characteristics = self.by_sqlparser(Parser::parse_constraint_characteristics)?;
        Ok(PrimaryKeyConstraint { name, index_name: None, index_type: None, columns, index_options, characteristics })
    }

    /// `CHECK (condition)`.
    pub(super) fn check_constraint(&mut self, name: Option<Ident>) -> Result<CheckConstraint> {
        self.expect("check")?;
        let expr = Box::new(self.parenthesized(Self::expression)?);
        self.refuse("no inherit", "NO INHERIT")?;
        let when = self.by_sqlparser(Parser::parse_constraint_characteristics)?.unwrap_or_default();
        if when.deferrable == Some(true) || when.initially == Some(DeferrableInitial::Deferred) {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "CHECK constraints cannot be marked DEFERRABLE"));
        }
        Ok(CheckConstraint { name, expr, enforced: when.enforced })
    }

    /// `TABLE [IF EXISTS] table {change, … | RENAME …}`, or what Meridian can do with a table's ranges.
    pub(super) fn alter_table(&mut self) -> Result<StatementKind> {
        self.advance();
        self.refuse("all in tablespace", "ALTER TABLE ALL IN TABLESPACE")?;
        let (if_exists, name) = (self.if_exists(), self.table_name()?);
        if !if_exists && self.at_change_of_ranges() {
            return self.change_of_ranges(name);
        }
        self.refuse("set schema", "SET SCHEMA")?;
        Ok(StatementKind::Sql(Statement::AlterTable(AlterTable {
            operations: self.list(Self::table_change)?,
            name,
            if_exists,
            only: false,
            location: None,
            on_cluster: None,
            table_type: None,
            end_token: AttachedToken::empty(),
        })))
    }

    fn table_change(&mut self) -> Result<Operation> {
        self.refuse_any("ALTER TABLE ", &ABSENT_CHANGES)?;
        Ok(match self.peek() {
            _ if self.take("add") => self.addition()?,
            _ if self.take("rename") => self.renaming()?,
            _ if self.take("drop constraint") => Operation::DropConstraint {
                if_exists: self.if_exists(),
                name: self.name()?,
                drop_behavior: self.drop_behavior(),
            },
            _ if self.take("drop") => Operation::DropColumn {
                has_column_keyword: self.take("column"),
                if_exists: self.if_exists(),
                column_names: vec![self.name()?],
                drop_behavior: self.drop_behavior(),
            },
            _ if self.take("alter") => {
                self.take("column");
                Operation::AlterColumn { column_name: self.name()?, op: self.column_change()? }
            }
            "validate" => {
                Operation::ValidateConstraint { name: self.expect("validate constraint").and_then(|()| self.name())? }
            }
            "owner" => Operation::OwnerTo { new_owner: self.owner()? },
            "replica" => {
                self.expect("replica identity default")?;
                Operation::ReplicaIdentity { identity: ReplicaIdentity::Default }
            }
            _ => Operation::SetOptionsParens { options: self.expect("set").and_then(|()| self.storage_parameters())? },
        })
    }

    /// `OWNER TO role`.
    pub(super) fn owner(&mut self) -> Result<Owner> {
        self.expect("owner to")?;
        let own = [
            ("current_role", Owner::CurrentRole),
            ("current_user", Owner::CurrentUser),
            ("session_user", Owner::SessionUser),
        ];
        self.choose(own).map_or_else(|| self.unreserved_word().map(Owner::Ident), Ok)
    }

    fn addition(&mut self) -> Result<Operation> {
        if self.at_constraint() {
            return Ok(Operation::AddConstraint {
                constraint: self.table_constraint()?,
                not_valid: self.take("not valid"),
            });
        }
        Ok(Operation::AddColumn {
            column_keyword: self.take("column"),
            if_not_exists: self.if_not_exists()?,
            column_def: self.column_definition()?,
            column_position: None,
        })
    }

    fn renaming(&mut self) -> Result<Operation> {
        if let Some(name) = self.behind("to", Self::name)? {
            return Ok(Operation::RenameTable { table_name: RenameTableNameKind::To(vec![name].into()) });
        }
        self.refuse("constraint", "ALTER TABLE RENAME CONSTRAINT")?;
        self.take("column");
        let old_column_name = self.name()?;
        self.expect("to")?;
        Ok(Operation::RenameColumn { old_column_name, new_column_name: self.name()? })
    }

    fn column_change(&mut self) -> Result<AlterColumnOperation> {
        self.refuse_any("ALTER COLUMN ", &ABSENT_COLUMN_CHANGES)?;
        if self.take("drop") {
            return match self.take("default") {
                true => Ok(AlterColumnOperation::DropDefault),
                false => self.expect("not null").map(|()| AlterColumnOperation::DropNotNull),
            };
        }
        let had_set = self.take("set");
        match self.peek() {
            "default" if had_set && self.take("default") => {
                return Ok(AlterColumnOperation::SetDefault { value: self.expression()? });
            }
            "not" if had_set => return self.expect("not null").map(|()| AlterColumnOperation::SetNotNull),
            "(" | "cache" | "cycle" | "generated" | "increment" | "maxvalue" | "minvalue" | "no" | "start"
                if had_set =>
            {
                return Err(SqlError::unsupported("ALTER COLUMN SET of an option"));
            }
            _ => self.expect(if had_set { "data type" } else { "type" })?,
        }
        let data_type = self.data_type()?;
        self.refuse("collate", "ALTER COLUMN TYPE … COLLATE")?;
        Ok(AlterColumnOperation::SetDataType { data_type, using: self.behind("using", Self::expression)?, had_set })
    }
}
