//! CREATE, ALTER and DROP of types and domains. Each rule begins at TYPE or DOMAIN.

use sql_error::SqlError;
use sqlparser::ast::{DropBehavior, Ident, ObjectName};

use super::{Grammar, Result};
use crate::ddl::{ColumnDef, ColumnOption, ColumnOptionDef};
use crate::statement::StatementKind;
use crate::type_statement::{AttributeChange, TypeChange, TypeStatement};

impl Grammar<'_, '_> {
    /// `TYPE name AS [ENUM | RANGE] (…)`, `DOMAIN name [AS] type [option …]`.
    pub(super) fn create_type(&mut self) -> Result<StatementKind> {
        let (is_domain, name) = (self.advance() == "domain", self.qualified_name()?);
        let statement = if is_domain {
            self.take("as");
            TypeStatement::CreateDomain { name, over: self.data_type()?, options: self.domain_options()? }
        } else if self.take("as range") {
            self.range_type(name)?
        } else if self.at("(") || self.at_end() {
            return Err(SqlError::unsupported("CREATE TYPE of a base type"));
        } else {
            self.expect("as")?;
            match self.take("enum") {
                true => TypeStatement::CreateEnum { name, labels: self.possibly_empty_tuple(Self::string)? },
                false => {
                    TypeStatement::CreateComposite { name, attributes: self.possibly_empty_tuple(Self::attribute)? }
                }
            }
        };
        Ok(StatementKind::Type(Box::new(statement)))
    }

    fn range_type(&mut self, name: ObjectName) -> Result<TypeStatement> {
        let (mut subtype, mut attributes) = (None, Vec::<(String, ObjectName)>::new());
        self.tuple(|grammar| {
            let attribute = grammar.advance().to_owned();
            grammar.expect("=")?;
            if attributes.iter().any(|(earlier, _)| *earlier == attribute)
                || (attribute == "subtype" && subtype.is_some())
            {
                return Err(SqlError::syntax("conflicting or redundant options"));
            }
            match &*attribute {
                "subtype" => subtype = Some(grammar.data_type()?),
                _ => attributes.push((attribute, grammar.qualified_name()?)),
            }
            Ok(())
        })?;

        let subtype = subtype.ok_or_else(|| SqlError::syntax("type attribute \"subtype\" is required"))?;
        Ok(TypeStatement::CreateRange { name, subtype, attributes })
    }

    /// `{TYPE | DOMAIN} name change`.
    pub(super) fn alter_type(&mut self) -> Result<StatementKind> {
        let (is_domain, name) = (self.advance() == "domain", self.qualified_name()?);
        let change = if is_domain { self.domain_change()? } else { self.type_change()? };
        Ok(StatementKind::Type(Box::new(TypeStatement::Alter { is_domain, name, change })))
    }

    fn type_change(&mut self) -> Result<TypeChange> {
        self.refuse("set (", "ALTER TYPE … SET")?;
        Ok(if self.take("add value") {
            let (if_not_exists, label, is_before) = (self.if_not_exists()?, self.string()?, self.take("before"));
            let neighbor = (is_before || self.take("after")).then(|| self.string()).transpose()?;
            TypeChange::AddValue { if_not_exists, label, is_before, neighbor }
        } else if self.take("rename value") {
            let (old, new) = self.old_to_new(Self::string)?;
            TypeChange::RenameValue { old, new }
        } else if self.take("rename attribute") {
            let (old, new) = self.old_to_new(Self::name)?;
            TypeChange::RenameAttribute { old, new, cascade: self.drop_behavior() == Some(DropBehavior::Cascade) }
        } else {
            TypeChange::Attributes(self.list(Self::attribute_change)?)
        })
    }

    fn attribute_change(&mut self) -> Result<AttributeChange> {
        let cascades = |grammar: &mut Self| grammar.drop_behavior() == Some(DropBehavior::Cascade);
        Ok(if self.take("add") {
            self.expect("attribute")?;
            AttributeChange::Add { definition: self.attribute()?, cascade: cascades(self) }
        } else if self.take("alter") {
            self.expect("attribute")?;
            let name = self.name()?;
            self.expect(if self.at("set") { "set data type" } else { "type" })?;
            AttributeChange::SetType { definition: self.attribute_named(name)?, cascade: cascades(self) }
        } else {
            self.expect("drop attribute")?;
            AttributeChange::Drop { if_exists: self.if_exists(), name: self.name()?, cascade: cascades(self) }
        })
    }

    fn domain_change(&mut self) -> Result<TypeChange> {
        let plain = [
            ("drop default", TypeChange::SetDefault(None)),
            ("set not null", TypeChange::SetNotNull(true)),
            ("drop not null", TypeChange::SetNotNull(false)),
        ];
        Ok(if let Some(plain) = self.choose(plain) {
            plain
        } else if self.take("set default") {
            TypeChange::SetDefault(Some(Box::new(self.expression()?)))
        } else if self.take("add") {
            let name = self.behind("constraint", Self::name)?;
            if self.take("not null") {
                if self.at("not valid") {
                    return Err(super::constraint::cannot_be_marked("NOT NULL", "NOT VALID"));
                }
                return Ok(TypeChange::AddNotNull(name));
            }
            self.expect("check")?;
            let condition = Box::new(self.parenthesized(Self::expression)?);
            TypeChange::AddCheck { name, condition, not_valid: self.take("not valid") }
        } else if self.take("drop constraint") {
            let (if_exists, name) = (self.if_exists(), self.name()?);
            self.drop_behavior();
            TypeChange::DropCheck { if_exists, name }
        } else if self.take("rename constraint") {
            let (old, new) = self.old_to_new(Self::name)?;
            TypeChange::RenameCheck { old, new }
        } else {
            self.expect("validate constraint")?;
            TypeChange::ValidateCheck(self.name()?)
        })
    }

    /// The options of a column, as many as come next.
    fn domain_options(&mut self) -> Result<Vec<ColumnOptionDef>> {
        let mut options = Vec::new();
        loop {
            let name = self.behind("constraint", Self::name)?;
            match self.column_option(&"value".into())? {
                Some(option) => options.push(ColumnOptionDef { name, option }),
                None if name.is_none() => return Ok(options),
                None => return self.unexpected(),
            }
        }
    }

    /// `name type [COLLATE collation]`.
    fn attribute(&mut self) -> Result<ColumnDef> {
        let name = self.name()?;
        self.attribute_named(name)
    }

    fn attribute_named(&mut self, name: Ident) -> Result<ColumnDef> {
        let data_type = self.data_type()?;
        let collation = self.behind("collate", Self::qualified_name)?;
        let options =
            collation.map(|collation| ColumnOptionDef { name: None, option: ColumnOption::Collation(collation) });
        Ok(ColumnDef { name, data_type, options: options.into_iter().collect() })
    }

    /// `old TO new`.
    fn old_to_new<T>(&mut self, name: fn(&mut Self) -> Result<T>) -> Result<(T, T)> {
        let old = name(self)?;
        self.expect("to")?;
        Ok((old, name(self)?))
    }

    /// `([item, …])`.
    fn possibly_empty_tuple<T>(&mut self, item: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        if self.take("( )") { Ok(Vec::new()) } else { self.tuple(item) }
    }
}
