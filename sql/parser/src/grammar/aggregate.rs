//! Aggregates and operators. Each rule for CREATE or ALTER begins after that word.

use sql_error::{SqlError, code};
use sqlparser::ast::{DataType, Ident, ObjectName};

use super::{Grammar, Result};
use crate::lexer::{STRING, is_operator};
use crate::{
    Attribute, AttributeValue, ObjectClass, ObjectStatement, ParameterSyntax, RoutineName, RoutineStatement, TypeSyntax,
};

impl Grammar<'_, '_> {
    /// `AGGREGATE name [(parameters)] (attributes)`. Without parameters, an attribute names the input type.
    pub(super) fn create_aggregate(&mut self, or_replace: bool) -> Result<RoutineStatement> {
        self.advance();
        let name = self.function_name()?;
        let parameters = (self.peek_nth(2) != "=").then(|| self.aggregate_parameters()).transpose()?;
        Ok(RoutineStatement::CreateAggregate {
            or_replace,
            name,
            parameters,
            attributes: self.tuple(Self::defining_attribute)?,
        })
    }

    /// `OPERATOR name (attributes)`.
    pub(super) fn create_operator(&mut self) -> Result<RoutineStatement> {
        self.aggregate_or_operator()?;
        Ok(RoutineStatement::CreateOperator {
            name: self.operator_symbol()?,
            attributes: self.tuple(Self::defining_attribute)?,
        })
    }

    /// `{AGGREGATE | OPERATOR} signature change`.
    pub(super) fn alter_aggregate_or_operator(&mut self) -> Result<ObjectStatement> {
        let routine = self.aggregate_or_operator_name()?;
        match routine.class {
            ObjectClass::Operator if self.at("rename") => self.unexpected(),
            ObjectClass::Operator if !self.at("set schema") && self.take("set") => {
                let attributes = self.tuple(Self::defining_attribute)?;
                Ok(ObjectStatement::Routine(RoutineStatement::AlterOperator { operator: routine, attributes }))
            }
            _ => self.alter_routine_header(routine),
        }
    }

    /// `{AGGREGATE | OPERATOR} signature`.
    pub(super) fn aggregate_or_operator_name(&mut self) -> Result<RoutineName> {
        let class = self.aggregate_or_operator()?;
        self.signature(class)
    }

    pub(super) fn aggregate_or_operator(&mut self) -> Result<ObjectClass> {
        self.one_of([("aggregate", ObjectClass::Aggregate), ("operator", ObjectClass::Operator)])
    }

    pub(super) fn signature(&mut self, class: ObjectClass) -> Result<RoutineName> {
        let (name, parameters) = match class {
            ObjectClass::Aggregate => (self.function_name()?, self.aggregate_parameters()?),
            _ => (self.operator_symbol()?, self.parenthesized(Self::operand_types)?),
        };
        Ok(RoutineName { class, name, parameters: Some(parameters) })
    }

    /// `(* | parameter, …)`.
    fn aggregate_parameters(&mut self) -> Result<Vec<ParameterSyntax>> {
        if self.take("( * )") {
            return Ok(Vec::new());
        }
        self.tuple(|grammar| {
            let parameter = (!grammar.at("order by")).then(|| grammar.routine_parameter()).transpose()?;
            match parameter.filter(|_| !grammar.at("order by")) {
                None => Err(SqlError::unsupported("a user-defined ordered-set aggregate")),
                Some(ParameterSyntax { default: Some(_), .. }) => {
                    Err(SqlError::syntax("aggregates cannot have default arguments"))
                }
                Some(parameter @ ParameterSyntax { mode: "in" | "variadic", .. }) => Ok(parameter),
                Some(_) => Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "aggregates cannot have output arguments")),
            }
        })
    }

    /// `{type | NONE}, type`.
    fn operand_types(&mut self) -> Result<Vec<ParameterSyntax>> {
        let left = (!self.take("none")).then(|| self.type_syntax()).transpose()?;
        if self.at(")") {
            return Err(SqlError::syntax("missing argument")
                .hint("Use NONE to denote the missing argument of a unary operator."));
        }
        self.expect(",")?;
        if self.at("none") {
            return Err(SqlError::syntax("postfix operators are not supported"));
        }

        let types = left.into_iter().chain([self.type_syntax()?]);
        Ok(types.map(|ty| ParameterSyntax { mode: "in", has_mode: false, name: None, ty, default: None }).collect())
    }

    /// `[schema.]symbol`.
    pub(super) fn operator_symbol(&mut self) -> Result<ObjectName> {
        let mut parts = Vec::new();
        while self.at_name() {
            parts.push(self.name()?);
            self.expect(".")?;
        }
        if !is_operator(self.peek()) {
            return self.unexpected();
        }
        parts.push(Ident::new(self.advance()));
        Ok(parts.into())
    }

    fn defining_attribute(&mut self) -> Result<Attribute> {
        let name = self.folded()?;
        if !self.take("=") || self.take("none") {
            return Ok((name, None));
        }

        // `sfunc1` and the like are obsolete spellings.
        let stem = name.trim_end_matches('1').to_lowercase();
        let is_type = stem.ends_with("type") || stem.ends_with("arg");
        let is_name = stem.ends_with("func")
            || matches!(&*stem, "function" | "procedure" | "restrict" | "join" | "commutator" | "negator" | "sortop");

        let value = if (is_type || is_name) && (self.at(STRING) || self.at("any")) {
            let text = if self.take("any") { "any".to_owned() } else { self.string()? };
            let quoted = ObjectName::from(vec![Ident::with_quote('"', if text == "ANY" { "any" } else { &text })]);
            if is_type {
                AttributeValue::Type(TypeSyntax::Named(DataType::Custom(quoted, Vec::new())))
            } else {
                AttributeValue::Name(quoted)
            }
        } else if is_type {
            AttributeValue::Type(self.attribute_type()?)
        } else if is_operator(self.peek()) && matches!(self.peek_nth(1), "," | ")") {
            AttributeValue::Name(self.operator_symbol()?)
        } else if self.peek_nth(1) == "(" && self.take("operator") {
            AttributeValue::Name(self.parenthesized(Self::operator_symbol)?)
        } else if is_name {
            // As in PostgreSQL, the aggregate's or operator's own types choose the overload.
            AttributeValue::Name(self.routine_name(ObjectClass::Function)?.name)
        } else {
            AttributeValue::Text(self.option_text()?)
        };
        Ok((name, Some(value)))
    }

    fn attribute_type(&mut self) -> Result<TypeSyntax> {
        if self.at("setof") {
            return Err(SqlError::new(code::INVALID_FUNCTION_DEFINITION, "SETOF type not allowed here"));
        }
        if self.peek_nth(1) != "." {
            self.refuse("internal", "the type internal")?;
        }
        self.type_syntax()
    }
}
