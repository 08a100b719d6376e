//! The constraints of a table, and SET CONSTRAINTS.

use sql_error::{SqlError, code};
use sqlparser::ast::{
    CheckConstraint, ConstraintCharacteristics, ConstraintReferenceMatchKind, DeferrableInitial, ForeignKeyConstraint,
    Ident, IndexColumn, KeyOrIndexDisplay, NullsDistinctOption, ObjectName, PrimaryKeyConstraint, ReferentialAction,
    Spanned, TableConstraint, UniqueConstraint,
};
use sqlparser::parser::Parser;

use super::{Grammar, Result};
use crate::annotations::place_of_key;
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
            "primary" => TableConstraint::PrimaryKey(self.primary_key(name, columns)?),
            "unique" => TableConstraint::Unique(self.unique(name, columns)?),
            "foreign" => {
                let columns = self.expect("foreign key").and_then(|()| self.tuple(Self::name))?;
                TableConstraint::ForeignKey(self.references(name, columns)?)
            }
            _ => TableConstraint::Check(self.check_constraint(name)?),
        }))
    }

    /// `REFERENCES table [(column, …)] [MATCH …] [ON {DELETE | UPDATE} action] …`, behind these columns.
    pub(super) fn references(&mut self, name: Option<Ident>, columns: Vec<Ident>) -> Result<ForeignKeyConstraint> {
        use ConstraintReferenceMatchKind::{Full, Simple};
        self.expect("references")?;
        let (foreign_table, referred_columns) = (self.qualified_name()?, self.optional_tuple(Self::name)?);
        self.refuse("match partial", "MATCH PARTIAL")?;
        let match_kind = self.choose([("match full", Full), ("match simple", Simple)]);
        let mut on_delete = self.behind("on delete", |grammar| grammar.action_on_delete(&foreign_table))?;
        let on_update = self.behind("on update", Self::referential_action)?;
        self.refuse("(", "a list of columns behind an action other than ON DELETE SET NULL or SET DEFAULT")?;
        if on_delete.is_none() {
            on_delete = self.behind("on delete", |grammar| grammar.action_on_delete(&foreign_table))?;
        }
        Ok(ForeignKeyConstraint {
            characteristics: self.characteristics()?,
            name,
            index_name: None,
            columns,
            foreign_table,
            referred_columns,
            on_delete,
            on_update,
            match_kind,
        })
    }

    /// An action, and for one that sets columns `[(column, …)]`.
    fn action_on_delete(&mut self, referenced: &ObjectName) -> Result<ReferentialAction> {
        let action = self.referential_action()?;
        if matches!(action, ReferentialAction::SetNull | ReferentialAction::SetDefault) {
            let columns = self.optional_tuple(Self::name)?;
            self.dialect.annotations.borrow_mut().set_on_delete.insert(referenced.span().start, columns);
        }
        Ok(action)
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
            let element = grammar.index_column()?;
            grammar.expect("with")?;
            match &grammar.operator_name()?[..] {
                [symbol] => Ok((element, symbol.clone())),
                [schema, symbol] if schema.trim_matches('"').eq_ignore_ascii_case("pg_catalog") => {
                    Ok((element, symbol.clone()))
                }
                parts => Err(SqlError::new(
                    code::UNDEFINED_FUNCTION,
                    format!("operator does not exist: {}", parts.join(".")),
                )),
            }
        })?;
        let (elements, operators) = pairs.into_iter().unzip();
        self.refuse("include", "INCLUDE in an exclusion constraint")?;
        let options = self.behind("with", Self::storage_parameters)?.unwrap_or_default();
        let predicate = self.behind("where", |grammar| grammar.parenthesized(Self::expression))?;
        Ok(ExclusionConstraint {
            name,
            method,
            elements,
            operators,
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

    pub(super) fn primary_key(
        &mut self,
        name: Option<Ident>,
        columns: impl FnOnce(&mut Self) -> Result<Vec<IndexColumn>>,
    ) -> Result<PrimaryKeyConstraint> {
        self.expect("primary key")?;
        self.key(name, columns)
    }

    pub(super) fn unique(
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
        if let Some(included) = self.behind("include", |grammar| grammar.tuple(Self::name))? {
            self.dialect
                .annotations
                .borrow_mut()
                .included
                .extend(place_of_key(&columns).map(|place| (place, included)));
        }
        if let Some(options) = self.behind("with", Self::storage_parameters)? {
            let entry = place_of_key(&columns).map(|place| (place, options));
            self.dialect.annotations.borrow_mut().key_options.extend(entry);
        }
        let characteristics = self.characteristics()?;
        Ok(PrimaryKeyConstraint { name, index_name: None, index_type: None, columns, index_options, characteristics })
    }

    /// `CHECK (condition)`.
    pub(super) fn check_constraint(&mut self, name: Option<Ident>) -> Result<CheckConstraint> {
        self.expect("check")?;
        let expr = Box::new(self.parenthesized(Self::expression)?);
        self.refuse("no inherit", "NO INHERIT")?;
        let when = self.characteristics()?.unwrap_or_default();
        if when.deferrable == Some(true) || when.initially == Some(DeferrableInitial::Deferred) {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "CHECK constraints cannot be marked DEFERRABLE"));
        }
        Ok(CheckConstraint { name, expr, enforced: when.enforced })
    }
}
