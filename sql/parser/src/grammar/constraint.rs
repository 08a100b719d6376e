//! The constraints of a table, and SET CONSTRAINTS.

use sql_error::{SqlError, code};
use sqlparser::ast::{ConstraintCharacteristics, DeferrableInitial, Ident, IndexColumn, ReferentialAction};
use sqlparser::parser::Parser;

use super::{Grammar, Result};
use crate::ddl::{CheckConstraint, ForeignKeyConstraint, KeyConstraint, NotNullConstraint, TableConstraint};
use crate::statement::StatementKind;
use crate::table_statement::{ExclusionConstraint, TableChange, TableElement};

impl Grammar<'_, '_> {
    pub(super) fn at_constraint(&self) -> bool {
        matches!(self.peek(), "constraint" | "check" | "unique" | "primary" | "foreign")
            || self.at("not null")
            || self.at("exclude using")
            || self.at("exclude (")
    }

    /// `[CONSTRAINT name] {PRIMARY KEY | UNIQUE | FOREIGN KEY | EXCLUDE | NOT NULL | CHECK} …`.
    pub(super) fn table_constraint(&mut self) -> Result<TableElement> {
        let name = self.behind("constraint", Self::name)?;
        let columns = |grammar: &mut Self| {
            grammar.refuse("using index", "USING INDEX")?;
            grammar.key_columns()
        };
        Ok(TableElement::Constraint(match self.peek() {
            "exclude" => return self.exclusion(name).map(TableElement::Exclusion),
            "primary" => TableConstraint::PrimaryKey(self.key(name, columns)?),
            "unique" => TableConstraint::Unique(self.key(name, columns)?),
            "foreign" => {
                let columns = self.expect("foreign key").and_then(|()| self.columns_with_period())?;
                TableConstraint::ForeignKey(self.references(name, columns)?)
            }
            _ if self.take("not null") => {
                TableConstraint::NotNull(NotNullConstraint { name, column: self.name()?, no_inherit: false })
            }
            _ => TableConstraint::Check(self.check_constraint(name)?),
        }))
    }

    /// `(column, … [WITHOUT OVERLAPS])`, and whether those words are there.
    fn key_columns(&mut self) -> Result<(Vec<IndexColumn>, bool)> {
        self.parenthesized(|grammar| {
            let columns = grammar.list(|grammar| match (grammar.peek_nth(1), grammar.peek_nth(2)) {
                ("without", "overlaps") => grammar.name().map(IndexColumn::from),
                _ => grammar.index_column(),
            })?;
            Ok((columns, grammar.take("without overlaps")))
        })
    }

    /// `(column, … [, PERIOD column])`, and whether PERIOD is there.
    fn columns_with_period(&mut self) -> Result<(Vec<Ident>, bool)> {
        self.parenthesized(|grammar| {
            let mut columns = vec![grammar.name()?];
            let mut has_period = false;
            while !has_period && grammar.take(",") {
                has_period = !matches!(grammar.peek_nth(1), "," | ")") && grammar.take("period");
                columns.push(grammar.name()?);
            }
            Ok((columns, has_period))
        })
    }

    /// The remaining attributes of a table constraint, in any order. Returns whether NOT VALID is among them.
    pub(super) fn not_valid(&mut self, constraint: &mut TableConstraint) -> Result<bool> {
        let mut not_valid = false;
        loop {
            match &mut *constraint {
                _ if self.take("not valid") => not_valid = true,
                TableConstraint::Check(CheckConstraint { no_inherit, .. })
                | TableConstraint::NotNull(NotNullConstraint { no_inherit, .. })
                    if self.take("no inherit") =>
                {
                    *no_inherit = true
                }
                TableConstraint::Check(check) if let Some(more) = self.characteristics()? => {
                    refuse_deferrable("CHECK", more)?;
                    check.enforced = merged(check.enforced, more.enforced)?;
                }
                TableConstraint::NotNull(_) if let Some(more) = self.characteristics()? => {
                    refuse_deferrable("NOT NULL", more)?;
                    if more.enforced == Some(false) {
                        return Err(cannot_be_marked("NOT NULL", "NOT ENFORCED"));
                    }
                }
                TableConstraint::ForeignKey(key) if let Some(more) = self.characteristics()? => {
                    let known = key.characteristics.unwrap_or_default();
                    key.characteristics = Some(ConstraintCharacteristics {
                        deferrable: merged(known.deferrable, more.deferrable)?,
                        initially: merged(known.initially, more.initially)?,
                        enforced: merged(known.enforced, more.enforced)?,
                    });
                }
                _ => return Ok(not_valid),
            }
        }
    }

    /// `name {[NO] INHERIT | characteristics}`, after ALTER CONSTRAINT.
    pub(super) fn change_of_constraint(&mut self) -> Result<TableChange> {
        let name = self.name()?;
        if let Some(inherits) = self.choose([("inherit", true), ("no inherit", false)]) {
            return Ok(TableChange::InheritNotNull(name, inherits));
        }

        let characteristics = self.characteristics()?.unwrap_or_default();
        if self.at("not valid") {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "constraints cannot be altered to be NOT VALID"));
        }
        Ok(TableChange::AlterForeignKey(name, characteristics))
    }

    /// `REFERENCES table [(column, …)] [MATCH …] [ON {DELETE | UPDATE} action] …`, behind these columns.
    pub(super) fn references(
        &mut self,
        name: Option<Ident>,
        (columns, has_period): (Vec<Ident>, bool),
    ) -> Result<ForeignKeyConstraint> {
        self.expect("references")?;
        let foreign_table = self.qualified_name()?;
        let (referred_columns, refers_to_period) =
            if self.at("(") { self.columns_with_period()? } else { (Vec::new(), has_period) };
        if has_period != refers_to_period {
            let [one, other] = if has_period { ["referencing", "referenced"] } else { ["referenced", "referencing"] };
            let message = format!("foreign key uses PERIOD on the {one} table but not the {other} table");
            return Err(SqlError::new(code::INVALID_FOREIGN_KEY, message));
        }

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
            has_period,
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

    /// `[[NOT] DEFERRABLE] [INITIALLY {DEFERRED | IMMEDIATE}] [[NOT] ENFORCED]`.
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
        columns: impl FnOnce(&mut Self) -> Result<(Vec<IndexColumn>, bool)>,
    ) -> Result<KeyConstraint> {
        let nulls_not_distinct = match self.take("unique") {
            true => self.nulls_distinct()? == Some(false),
            false => self.expect("primary key").map(|()| false)?,
        };
        let (columns, without_overlaps) = columns(self)?;
        Ok(KeyConstraint {
            name,
            nulls_not_distinct,
            columns,
            without_overlaps,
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
        refuse_deferrable("CHECK", when)?;
        Ok(CheckConstraint { name, expr, no_inherit, enforced: when.enforced })
    }
}

fn refuse_deferrable(kind: &str, when: ConstraintCharacteristics) -> Result<()> {
    if when.deferrable == Some(true) || when.initially == Some(DeferrableInitial::Deferred) {
        return Err(cannot_be_marked(kind, "DEFERRABLE"));
    }
    Ok(())
}

pub(super) fn cannot_be_marked(kind: &str, attribute: &str) -> SqlError {
    SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("{kind} constraints cannot be marked {attribute}"))
}

/// An attribute that may have been written twice.
fn merged<T: PartialEq>(first: Option<T>, second: Option<T>) -> Result<Option<T>> {
    match (first, second) {
        (Some(first), Some(second)) if first != second => Err(SqlError::syntax("conflicting constraint properties")),
        (first, second) => Ok(first.or(second)),
    }
}
