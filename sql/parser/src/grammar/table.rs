//! CREATE TABLE and ALTER TABLE: columns, and what can be changed of a table. Both rules begin at the word TABLE.

use sql_error::{SqlError, code};
use sqlparser::ast::{
    AlterColumnOperation, AlterTableOperation as Operation, DataType, GeneratedAs, Ident, IndexColumn, ObjectName,
    ObjectType, OnCommit, Owner, RenameTableNameKind, ReplicaIdentity, SqlOption, TablespaceOption,
};

use super::{Grammar, Result};
use crate::ddl::{ColumnDef, ColumnOption, ColumnOptionDef, TableConstraint};
use crate::partition_clause::{LinkChange, TableBase};
use crate::statement::StatementKind;
use crate::table_statement::{NewRelation, TableChange, TableElement, TableStatement, TuningChange};

/// What LIKE can include.
const LIKE_OPTIONS: [&str; 9] =
    ["comments", "compression", "constraints", "defaults", "generated", "identity", "indexes", "statistics", "storage"];

/// How PostgreSQL's changes of a table begin that Meridian does not have.
const ABSENT_CHANGES: [&str; 2] = ["disable rule", "enable rule"];

/// The same of a column.
const ABSENT_COLUMN_CHANGES: [&str; 3] = ["options", "set not visible", "set visible"];

impl Grammar<'_, '_> {
    /// `TABLE [IF NOT EXISTS] name {(element, …) option … | [(column, …)] option … AS query}`.
    pub(super) fn create_table(&mut self, is_temporary: bool, is_unlogged: bool) -> Result<StatementKind> {
        self.advance();
        let mut new = NewRelation { is_unlogged, ..self.new_relation(is_temporary)? };

        let (elements, base) = if let Some(ty) = self.behind("of", Self::qualified_name)? {
            (self.optional_tuple(Self::untyped_element)?, Some(TableBase::OfType(ty)))
        } else if let Some(parent) = self.behind("partition of", Self::qualified_name)? {
            (self.optional_tuple(Self::untyped_element)?, Some(TableBase::PartitionOf(parent, self.bound_clause()?)))
        } else if !self.at("(") || (self.peek_nth(1) != ")" && matches!(self.peek_nth(2), "," | ")")) {
            new.columns = self.optional_tuple(Self::name)?;
            self.table_options(&mut new)?;
            return self.create_table_as(new);
        } else {
            let elements = if self.take("( )") { Vec::new() } else { self.tuple(Self::table_element)? };
            let parents = self.behind("inherits", |grammar| grammar.tuple(Self::qualified_name))?;
            (elements, parents.map(TableBase::Inherits))
        };

        let partition_by = self.behind("partition by", Self::partition_key)?;
        self.table_options(&mut new)?;
        Ok(TableStatement::Create { new, elements, base, partition_by }.into())
    }

    /// `[IF NOT EXISTS] name`.
    pub(super) fn new_relation(&mut self, is_temporary: bool) -> Result<NewRelation> {
        let (if_not_exists, name) = (self.if_not_exists()?, self.qualified_name()?);
        Ok(NewRelation {
            is_select_into: false,
            name,
            columns: Vec::new(),
            if_not_exists,
            is_temporary,
            is_unlogged: false,
            on_commit: None,
            locality: None,
            options: Vec::new(),
        })
    }

    /// `[USING heap] [WITH (…) | WITHOUT OIDS] [ON COMMIT …] [TABLESPACE name] [LOCALITY …]`.
    pub(super) fn table_options(&mut self, new: &mut NewRelation) -> Result<()> {
        self.behind("using", Self::heap_method)?;
        new.options = self.behind("with", Self::storage_parameters)?.unwrap_or_default();
        self.take("without oids");
        new.on_commit = self.behind("on commit", |grammar| {
            let actions = [
                ("drop", OnCommit::Drop),
                ("delete rows", OnCommit::DeleteRows),
                ("preserve rows", OnCommit::PreserveRows),
            ];
            grammar.choose(actions).map_or_else(|| grammar.unexpected(), Ok)
        })?;
        let tablespace = self.behind("tablespace", Self::name)?.map(|name| name.value);
        new.options.extend(tablespace.map(|name| SqlOption::TableSpace(TablespaceOption { name, storage: None })));
        new.locality = self.behind("locality", Self::locality)?;
        Ok(())
    }

    /// The name of a table access method, of which there is only one.
    fn heap_method(&mut self) -> Result<()> {
        match &*self.folded()? {
            "heap" | "default" => Ok(()),
            name => Err(SqlError::new(code::UNDEFINED_OBJECT, format!("access method \"{name}\" does not exist"))),
        }
    }

    /// A constraint or `column [WITH OPTIONS] option …`, of a partition or a typed table.
    fn untyped_element(&mut self) -> Result<TableElement> {
        if self.at_constraint() {
            return self.table_element();
        }
        let name = self.name()?;
        self.take("with options");
        self.column_with_options(name, DataType::Unspecified).map(TableElement::Column)
    }

    fn table_element(&mut self) -> Result<TableElement> {
        if self.at_constraint() {
            let mut element = self.table_constraint()?;
            if let TableElement::Constraint(
                constraint @ (TableConstraint::Check(_) | TableConstraint::ForeignKey(_) | TableConstraint::NotNull(_)),
            ) = &mut element
            {
                // A new table is empty, so the constraint is valid all the same.
                self.not_valid(constraint)?;
            }
            return Ok(element);
        }
        let Some(table) = self.behind("like", Self::qualified_name)? else {
            return self.column_definition().map(TableElement::Column);
        };
        let mut included = Vec::new();
        while let Some(is_included) = self.choose([("including", true), ("excluding", false)]) {
            let named: Vec<&str> =
                LIKE_OPTIONS.into_iter().filter(|option| self.at(option) || self.at("all")).collect();
            if named.is_empty() {
                return self.unexpected();
            }
            self.advance();
            included.retain(|option| !named.contains(option));
            included.extend(named.into_iter().filter(|_| is_included));
        }
        Ok(TableElement::Like(table, included))
    }

    fn column_definition(&mut self) -> Result<ColumnDef> {
        let (name, data_type) = (self.name()?, self.data_type()?);
        let storage = self.behind("storage", Self::name_or_default)?.map(ColumnOption::Storage);
        let compression = self.behind("compression", Self::name_or_default)?.map(ColumnOption::Compression);
        self.refuse("options", "OPTIONS")?;

        let mut column = self.column_with_options(name, data_type)?;
        column
            .options
            .extend(storage.into_iter().chain(compression).map(|option| ColumnOptionDef { name: None, option }));
        Ok(column)
    }

    /// `None` for DEFAULT.
    fn name_or_default(&mut self) -> Result<Option<Ident>> {
        if self.take("default") { Ok(None) } else { self.name().map(Some) }
    }

    /// What follows SET STATISTICS; -1 for DEFAULT.
    pub(super) fn statistics_target(&mut self) -> Result<i32> {
        if self.take("default") {
            return Ok(-1);
        }
        let sign = self.choose([("-", -1), ("+", 1)]).unwrap_or(1);
        Ok(sign * i32::try_from(self.integer()?).unwrap_or(i32::MAX))
    }

    fn column_with_options(&mut self, name: Ident, data_type: DataType) -> Result<ColumnDef> {
        let mut options = Vec::new();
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
        let own_column = |_: &mut Self| Ok((vec![IndexColumn::from(column.clone())], false));
        Ok(Some(match self.peek() {
            "primary" => ColumnOption::PrimaryKey(self.key(None, own_column)?),
            "unique" => ColumnOption::Unique(self.key(None, own_column)?),
            "check" => ColumnOption::Check(self.check_constraint(None)?),
            "references" => ColumnOption::ForeignKey(self.references(None, (vec![column.clone()], false))?),
            "generated" => self.generated()?,
            "as" if self.at("as (") => self.generation_expression()?,
            _ if self.take("not visible") => ColumnOption::NotVisible,
            "not" => self.expect("not null").map(|()| ColumnOption::NotNull { no_inherit: self.take("no inherit") })?,
            _ if self.take("null") => ColumnOption::Null,
            _ if self.take("default") => ColumnOption::Default(self.restricted_expression()?),
            _ if self.take("collate") => ColumnOption::Collation(self.qualified_name()?),
            _ => return Ok(None),
        }))
    }

    /// `GENERATED {ALWAYS | BY DEFAULT} AS IDENTITY [(clause …)]`, or `GENERATED ALWAYS AS (expression) …`.
    fn generated(&mut self) -> Result<ColumnOption> {
        self.advance();
        let generated_as = self.generated_when()?;
        if self.at("as (") {
            if generated_as != GeneratedAs::Always {
                return Err(SqlError::syntax("for a generated column, GENERATED ALWAYS must be specified"));
            }
            return self.generation_expression();
        }
        Ok(ColumnOption::Identity(generated_as, Box::new(self.identity()?)))
    }

    /// `AS (expression) [STORED | VIRTUAL]`. As in CockroachDB, GENERATED ALWAYS is optional before it.
    fn generation_expression(&mut self) -> Result<ColumnOption> {
        self.expect("as")?;
        let expr = self.parenthesized(Self::expression)?;
        let is_stored = self.choose([("stored", true), ("virtual", false)]) == Some(true);
        Ok(ColumnOption::Generated { expr, is_stored })
    }

    /// `TABLE [IF EXISTS] table {change, … | RENAME …}`, or what Meridian can do with a table's ranges.
    pub(super) fn alter_table(&mut self) -> Result<StatementKind> {
        self.advance();
        self.refuse("all in tablespace", "ALTER TABLE ALL IN TABLESPACE")?;
        let (if_exists, only, name) = (self.if_exists(), self.at("only"), self.table_name()?);
        if !if_exists && self.at_change_of_ranges() {
            return self.change_of_ranges(name);
        }

        let changes = match self.attach_or_detach()? {
            Some(change) => vec![TableChange::Link(change)],
            None => self.subcommands()?,
        };
        Ok(TableStatement::Alter { kind: ObjectType::Table, if_exists, only, name, changes }.into())
    }

    /// What follows the name of a table or a view behind ALTER.
    pub(super) fn changes(&mut self, kind: ObjectType, if_exists: bool, name: ObjectName) -> Result<StatementKind> {
        Ok(TableStatement::Alter { kind, if_exists, only: false, name, changes: self.subcommands()? }.into())
    }

    fn subcommands(&mut self) -> Result<Vec<TableChange>> {
        if let Some(schema) = self.behind("set schema", Self::name)? {
            return Ok(vec![TableChange::SetSchema(schema)]);
        }
        self.list(|grammar| {
            grammar.refuse_any("ALTER TABLE ", &ABSENT_CHANGES)?;
            match grammar.peek() {
                _ if grammar.take("set without oids") => Ok(TableChange::Needless("no table has OIDs")),
                _ if grammar.take("set tablespace") => {
                    grammar.default_tablespace().map(|()| TableChange::Needless("there is only one tablespace"))
                }
                _ if grammar.take("set access method") => {
                    grammar.heap_method().map(|()| TableChange::Needless("there is only one table access method"))
                }
                _ if grammar.take("set without cluster") => Ok(TableChange::ClusterOn(None)),
                _ if grammar.take("cluster on") => Ok(TableChange::ClusterOn(Some(grammar.name()?))),
                _ if grammar.take("set logged") => Ok(TableChange::Unlogged(false)),
                _ if grammar.take("set unlogged") => Ok(TableChange::Unlogged(true)),
                _ if grammar.take("set locality") => grammar.locality().map(TableChange::SetLocality),
                _ if grammar.take("inherit") => Ok(TableChange::Link(LinkChange::Inherit(grammar.qualified_name()?))),
                _ if grammar.take("no inherit") => {
                    Ok(TableChange::Link(LinkChange::NoInherit(grammar.qualified_name()?)))
                }
                _ if grammar.take("of") => Ok(TableChange::OfType(Some(grammar.qualified_name()?))),
                _ if grammar.take("not of") => Ok(TableChange::OfType(None)),
                _ if grammar.take("add") => grammar.addition(),
                _ if grammar.take("alter constraint") => grammar.change_of_constraint(),
                _ if grammar.take("alter") => grammar.change_of_column(),
                _ if grammar.take("reset") => grammar.tuple(Self::parameter_name).map(TableChange::ResetOptions),
                "enable" | "disable" | "force" | "no" => grammar.enable_or_disable(),
                _ => grammar.table_change().map(TableChange::Sql),
            }
        })
    }

    /// What turns triggers or row-level security on or off.
    fn enable_or_disable(&mut self) -> Result<TableChange> {
        let change = match self.one_of(
            ["enable replica", "enable always", "enable", "disable", "no force", "force"].map(|words| (words, words)),
        )? {
            words if !words.ends_with("force") && self.take("trigger") => {
                return Ok(TableChange::Triggers(words, self.label()?));
            }
            words @ ("enable" | "disable") => TableChange::RowSecurity(words == "enable"),
            words @ ("force" | "no force") => TableChange::ForceRowSecurity(words == "force"),
            _ => return self.unexpected(),
        };
        self.expect("row level security").map(|()| change)
    }

    fn table_change(&mut self) -> Result<Operation> {
        Ok(match self.peek() {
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
            "validate" => {
                Operation::ValidateConstraint { name: self.expect("validate constraint").and_then(|()| self.name())? }
            }
            "owner" => Operation::OwnerTo { new_owner: self.owner()? },
            "replica" => {
                self.expect("replica identity")?;
                let identity = match self.behind("using index", Self::name)? {
                    Some(index) => ReplicaIdentity::Index(index),
                    None => self.one_of([
                        ("default", ReplicaIdentity::Default),
                        ("full", ReplicaIdentity::Full),
                        ("nothing", ReplicaIdentity::Nothing),
                    ])?,
                };
                Operation::ReplicaIdentity { identity }
            }
            _ => Operation::SetOptionsParens { options: self.expect("set").and_then(|()| self.storage_parameters())? },
        })
    }

    /// `OWNER TO role`.
    pub(super) fn owner(&mut self) -> Result<Owner> {
        self.expect("owner to").and_then(|()| self.role_name())
    }

    fn addition(&mut self) -> Result<TableChange> {
        let kind = if self.at("constraint") { 2 } else { 0 };
        let behind_kind = kind + if self.peek_nth(kind) == "primary" { 2 } else { 1 };
        if matches!(self.peek_nth(kind), "primary" | "unique") && self.peek_nth(behind_kind) == "using" {
            let name = self.behind("constraint", Self::name)?;
            let is_primary = self.one_of([("primary key", true), ("unique", false)])?;
            let index = self.expect("using index").and_then(|()| self.name())?;
            return Ok(TableChange::AddUsingIndex { name, is_primary, index, when: self.characteristics()? });
        }
        if self.at_constraint() {
            return Ok(match self.table_constraint()? {
                TableElement::Exclusion(exclusion) => TableChange::AddExclusion(exclusion),
                TableElement::Constraint(mut constraint) => {
                    TableChange::AddConstraint { not_valid: self.not_valid(&mut constraint)?, constraint }
                }
                _ => unreachable!("it is a constraint"),
            });
        }
        self.take("column");
        Ok(TableChange::AddColumn { if_not_exists: self.if_not_exists()?, column_def: self.column_definition()? })
    }

    fn renaming(&mut self) -> Result<Operation> {
        if let Some(name) = self.behind("to", Self::name)? {
            return Ok(Operation::RenameTable { table_name: RenameTableNameKind::To(vec![name].into()) });
        }
        if let Some(old_name) = self.behind("constraint", Self::name)? {
            self.expect("to")?;
            return Ok(Operation::RenameConstraint { old_name, new_name: self.name()? });
        }
        self.take("column");
        let old_column_name = self.name()?;
        self.expect("to")?;
        Ok(Operation::RenameColumn { old_column_name, new_column_name: self.name()? })
    }

    fn tuning_change(&mut self) -> Result<Option<TuningChange>> {
        Ok(Some(if self.take("set statistics") {
            TuningChange::Statistics(self.statistics_target()?)
        } else if self.take("set storage") {
            TuningChange::Storage(self.name_or_default()?)
        } else if self.take("set compression") {
            TuningChange::Compression(self.name_or_default()?)
        } else if self.at("set (") {
            self.advance();
            TuningChange::SetOptions(self.storage_parameters()?)
        } else if self.take("reset") {
            TuningChange::ResetOptions(self.tuple(Self::parameter_name)?)
        } else {
            return Ok(None);
        }))
    }

    /// `[COLUMN] name change`, behind ALTER.
    fn change_of_column(&mut self) -> Result<TableChange> {
        self.take("column");
        if self.peek() == crate::lexer::NUMBER && self.peek_nth(2) == "statistics" {
            let number = usize::try_from(self.integer()?).unwrap_or(usize::MAX);
            let Some(TuningChange::Statistics(target)) = self.tuning_change()? else { return self.unexpected() };
            return Ok(TableChange::Tune(
                Ident::new(number.to_string()),
                TuningChange::IndexStatistics(number, target),
            ));
        }

        let column_name = self.name()?;
        if let Some(change) = self.tuning_change()? {
            return Ok(TableChange::Tune(column_name, change));
        }
        if let Some(expr) = self.behind("set expression as", |grammar| grammar.parenthesized(Self::expression))? {
            return Ok(TableChange::SetExpression(column_name, expr));
        }
        if self.take("drop expression") {
            return Ok(TableChange::DropExpression(column_name, self.if_exists()));
        }
        if self.take("type") || self.take("set data type") {
            let data_type = self.data_type()?;
            let collation = self.behind("collate", Self::qualified_name)?;
            let using = self.behind("using", Self::expression)?;
            return Ok(TableChange::ColumnType { column_name, data_type, collation, using });
        }
        Ok(match self.identity_change()? {
            Some(change) => TableChange::Identity(column_name, change),
            None => TableChange::Sql(Operation::AlterColumn { column_name, op: self.column_change()? }),
        })
    }

    fn column_change(&mut self) -> Result<AlterColumnOperation> {
        self.refuse_any("ALTER COLUMN ", &ABSENT_COLUMN_CHANGES)?;
        if self.take("drop") {
            return match self.take("default") {
                true => Ok(AlterColumnOperation::DropDefault),
                false => self.expect("not null").map(|()| AlterColumnOperation::DropNotNull),
            };
        }
        self.expect("set")?;
        match self.take("default") {
            true => Ok(AlterColumnOperation::SetDefault { value: self.expression()? }),
            false => self.expect("not null").map(|()| AlterColumnOperation::SetNotNull),
        }
    }
}
