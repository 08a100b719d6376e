//! The constraints of a table, and SET CONSTRAINTS.

use sql_error::{SqlError, code};
use sqlparser::ast::{ConstraintCharacteristics, DeferrableInitial, Ident, IndexColumn, ReferentialAction};
use sqlparser::parser::Parser;

use super::{Grammar, Result};
use crate::ddl::{CheckConstraint, ForeignKeyConstraint, KeyConstraint, TableConstraint};
use crate::statement::StatementKind;
use crate::table_statement::{ExclusionConstraint, TableElement};

impl Grammar<'_, '_> {
    pub(super) fn at_constraint(&self) -> bool {
        matches!(self.peek(), "constraint" | "check" | "unique" | "primary" | "foreign")
            || self.at("exclude using")
            || self.at("exclude (")
    }

    /// `[CONSTRAINT name] {PRIMARY KEY | UNIQUE | FOREIGN KEY | EXCLUDE | CHECK} …`.
    pub(super) fn table_constraint(&mut self) -> Result<TableElement> {
        let name = self.behind("constraint", Self::name)?;
        let columns = |grammar: &mut Self| {
            grammar.refuse("using index", "USING INDEX")?;
            grammar.tuple(Self::index_column)
        };
        Ok(TableElement::Constraint(match self.peek() {
            "exclude" => return self.exclusion(name).map(TableElement::Exclusion),
            "primary" => TableConstraint::PrimaryKey(self.key(name, columns)?),
            "unique" => TableConstraint::Unique(self.key(name, columns)?),
            "foreign" => {
                let columns = self.expect("foreign key").and_then(|()| self.tuple(Self::name))?;
                TableConstraint::ForeignKey(self.references(name, columns)?)
            }
            _ => TableConstraint::Check(self.check_constraint(name)?),
        }))
    }

    /// `[NOT VALID]` after a table constraint. The NO INHERIT of a check may follow it.
    pub(super) fn not_valid(&mut self, constraint: &mut TableConstraint) -> bool {
        let not_valid = self.take("not valid");
        if let TableConstraint::Check(check) = constraint {
            check.no_inherit |= self.take("no inherit");
        }
        not_valid
    }

    /// `REFERENCES table [(column, …)] [MATCH …] [ON {DELETE | UPDATE} action] …`, behind these columns.
    pub(super) fn references(&mut self, name: Option<Ident>, columns: Vec<Ident>) -> Result<ForeignKeyConstraint> {
        self.expect("references")?;
        let (foreign_table, referred_columns) = (self.qualified_name()?, self.optional_tuple(Self::name)?);
        self.refuse("match partial", "MATCH PARTIAL")?;
        let is_match_full = self.choose([("match full", true), ("match simple", false)]) == Some(true);

        let mut on_delete = self.behind("on delete", Self::action_on_delete)?;
        let on_update = self.behind("on update", Self::referential_action)?;
        self.refuse("(", "a list of columns behind an action other than ON DELETE SET NULL or SET DEFAULT")?;
        if on_delete.is_none() {
            on_delete = self.behind("on delete", Self::action_on_delete)?;
        }
        let (on_delete, set_on_delete) = on_delete.unzip();

        Ok(ForeignKeyConstraint {
            characteristics: self.characteristics()?,
            name,
            columns,
            foreign_table,
            referred_columns,
            on_delete,
            on_update,
            is_match_full,
            set_on_delete: set_on_delete.unwrap_or_default(),
        })
    }

    /// An action, and for one that sets columns `[(column, …)]`.
    fn action_on_delete(&mut self) -> Result<(ReferentialAction, Vec<Ident>)> {
        let action = self.referential_action()?;
        let sets_columns = matches!(action, ReferentialAction::SetNull | ReferentialAction::SetDefault);
        Ok((action, if sets_columns { self.optional_tuple(Self::name)? } else { Vec::new() }))
    }

    fn referential_action(&mut self) -> Result<ReferentialAction> {
        let action = self.choose([
            ("no action", ReferentialAction::NoAction),
            ("restrict", ReferentialAction::Restrict),
            ("cascade", ReferentialAction::Cascade),
            ("set null", ReferentialAction::SetNull),
            ("set default", ReferentialAction::SetDefault),
        ]);
        action.map_or_else(|| self.unexpected(), Ok)
    }

    fn exclusion(&mut self, name: Option<Ident>) -> Result<ExclusionConstraint> {
        self.advance();
        let method = self.behind("using", Self::name)?;
        let pairs = self.tuple(|grammar| {
            let element = grammar.index_element()?;
            grammar.expect("with")?;
            let mut parts = grammar.operator_name()?;
            let symbol = parts.pop().unwrap_or_default();
            Ok((element, (parts.pop(), symbol)))
        })?;
        let ((elements, class_options), (operator_schemas, operators)) = pairs.into_iter().unzip();
        let include = self.behind("include", |grammar| grammar.tuple(Self::name))?.unwrap_or_default();
        let options = self.behind("with", Self::storage_parameters)?.unwrap_or_default();
        self.behind("using index tablespace", Self::default_tablespace)?;
        let predicate = self.behind("where", |grammar| grammar.parenthesized(Self::expression))?;
        Ok(ExclusionConstraint {
            name,
            method,
            elements,
            class_options,
            operators,
            operator_schemas,
            include,
            options,
            predicate,
            characteristics: self.characteristics()?,
        })
    }

    /// `[[NOT] DEFERRABLE] [INITIALLY {DEFERRED | IMMEDIATE}]`.
    pub(super) fn characteristics(&mut self) -> Result<Option<ConstraintCharacteristics>> {
        let when = self.by_sqlparser(Parser::parse_constraint_characteristics)?;
        if when
            .is_some_and(|when| when.deferrable == Some(false) && when.initially == Some(DeferrableInitial::Deferred))
        {
            return Err(SqlError::syntax("constraint declared INITIALLY DEFERRED must be DEFERRABLE"));
        }
        Ok(when)
    }

    /// `SET CONSTRAINTS {ALL | name, …} {DEFERRED | IMMEDIATE}`.
    pub(super) fn set_constraints(&mut self) -> Result<StatementKind> {
        self.expect("set constraints")?;
        let names = if self.take("all") { Vec::new() } else { self.list(Self::qualified_name)? };
        match self.choose([("deferred", true), ("immediate", false)]) {
            Some(are_deferred) => Ok(StatementKind::SetConstraints { names, are_deferred }),
            None => self.unexpected(),
        }
    }

    /// `{PRIMARY KEY | UNIQUE [NULLS [NOT] DISTINCT]} columns …`.
    pub(super) fn key(
        &mut self,
        name: Option<Ident>,
        columns: impl FnOnce(&mut Self) -> Result<Vec<IndexColumn>>,
    ) -> Result<KeyConstraint> {
        let nulls_not_distinct = match self.take("unique") {
            true => self.nulls_distinct()? == Some(false),
            false => self.expect("primary key").map(|()| false)?,
        };
        Ok(KeyConstraint {
            name,
            nulls_not_distinct,
            columns: columns(self)?,
            sharding: self.sharding()?,
            include: self.behind("include", |grammar| grammar.tuple(Self::name))?.unwrap_or_default(),
            with: self.behind("with", Self::storage_parameters)?.unwrap_or_default(),
            characteristics: self
                .behind("using index tablespace", Self::default_tablespace)
                .and_then(|_| self.characteristics())?,
        })
    }

    /// `CHECK (condition)`.
    pub(super) fn check_constraint(&mut self, name: Option<Ident>) -> Result<CheckConstraint> {
        self.expect("check")?;
        let expr = Box::new(self.parenthesized(Self::expression)?);
        let no_inherit = self.take("no inherit");
        let when = self.characteristics()?.unwrap_or_default();
        if when.deferrable == Some(true) || when.initially == Some(DeferrableInitial::Deferred) {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "CHECK constraints cannot be marked DEFERRABLE"));
        }
        Ok(CheckConstraint { name, expr, no_inherit, enforced: when.enforced })
    }
}
