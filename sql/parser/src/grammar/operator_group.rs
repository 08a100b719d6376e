//! Operator families and operator classes. Each rule for CREATE or ALTER begins after that word.

use sql_error::SqlError;

use super::{Grammar, Result};
use crate::{
    MemberSyntax, ObjectClass, ObjectStatement, ObjectTarget, OperatorGroupAction, OperatorGroupName, RoutineName,
    SlotSyntax, TypeSyntax,
};

impl Grammar<'_, '_> {
    /// `OPERATOR {CLASS | FAMILY}`, unless the second word is the schema of an operator.
    pub(super) fn at_operator_group(&self) -> bool {
        (self.at("operator class") || self.at("operator family")) && self.peek_nth(2) != "."
    }

    /// Passes those words, and returns whether they name a class.
    pub(super) fn operator_group_kind(&mut self) -> Result<bool> {
        self.one_of([("operator class", true), ("operator family", false)])
    }

    /// `name USING method`.
    pub(super) fn operator_group_name(&mut self, is_class: bool) -> Result<OperatorGroupName> {
        let name = self.qualified_name()?;
        self.expect("using")?;
        Ok(OperatorGroupName { is_class, name, method: self.name()? })
    }

    pub(super) fn create_operator_group(&mut self) -> Result<ObjectStatement> {
        if !self.operator_group_kind()? {
            let name = self.operator_group_name(false)?;
            return Ok(ObjectStatement::OperatorGroup(name, Box::new(OperatorGroupAction::CreateFamily)));
        }

        let name = self.qualified_name()?;
        // It would change how queries sort, group and index its type.
        self.refuse("default", "a user-defined DEFAULT operator class")?;
        self.expect("for type")?;
        let input = self.type_syntax()?;
        self.expect("using")?;
        let name = OperatorGroupName { is_class: true, name, method: self.name()? };
        let family = self.behind("family", Self::qualified_name)?;
        self.expect("as")?;

        let mut storage = None;
        let items = self.list(|grammar| {
            if storage.is_some() || !grammar.take("storage") {
                return grammar.group_member().map(Some);
            }
            storage = Some(grammar.type_syntax()?);
            Ok(None)
        })?;

        let members = items.into_iter().flatten().collect();
        let action = OperatorGroupAction::CreateClass { input, family, members, storage };
        Ok(ObjectStatement::OperatorGroup(name, Box::new(action)))
    }

    pub(super) fn alter_operator_group(&mut self) -> Result<ObjectStatement> {
        let is_class = self.operator_group_kind()?;
        let name = self.operator_group_name(is_class)?;

        let action = if !is_class && self.take("add") {
            OperatorGroupAction::Add(self.list(Self::group_member)?)
        } else if !is_class && self.take("drop") {
            OperatorGroupAction::Drop(self.list(|grammar| {
                let slot = grammar.member_slot()?;
                if slot.types.is_some() { Ok(slot) } else { grammar.unexpected() }
            })?)
        } else {
            let change = self.header_change(Self::name)?;
            return Ok(ObjectStatement::Alter { target: ObjectTarget::OperatorGroup(name), change });
        };
        Ok(ObjectStatement::OperatorGroup(name, Box::new(action)))
    }

    /// `FUNCTION number [(types)] function`, or `OPERATOR number symbol [(types)] [FOR {SEARCH | ORDER BY family}]`.
    fn group_member(&mut self) -> Result<MemberSyntax> {
        let mut slot = self.member_slot()?;
        if !slot.is_operator {
            return Ok(MemberSyntax { slot, object: self.routine_name(ObjectClass::Function)?, sort_family: None });
        }
        if slot.types.is_some() {
            return self.unexpected();
        }

        let object = RoutineName { class: ObjectClass::Operator, name: self.operator_symbol()?, parameters: None };
        slot.types = self.member_types()?;
        let sort_family =
            if self.take("for search") { None } else { self.behind("for order by", Self::qualified_name)? };
        Ok(MemberSyntax { slot, object, sort_family })
    }

    fn member_slot(&mut self) -> Result<SlotSyntax> {
        let is_operator = self.one_of([("operator", true), ("function", false)])?;
        Ok(SlotSyntax { is_operator, number: self.integer()?, types: self.member_types()? })
    }

    /// `[(type [, type])]`.
    fn member_types(&mut self) -> Result<Option<[TypeSyntax; 2]>> {
        match &self.optional_tuple(Self::type_syntax)?[..] {
            [] => Ok(None),
            [both] => Ok(Some([both.clone(), both.clone()])),
            [left, right] => Ok(Some([left.clone(), right.clone()])),
            _ => Err(SqlError::syntax("one or two argument types must be specified")),
        }
    }
}
