//! CREATE CAST.

use sql_error::SqlError;

use super::{Grammar, Result};
use crate::{ObjectClass, RoutineStatement, TypeSyntax};

impl Grammar<'_, '_> {
    /// `CAST (source AS target) WITH {FUNCTION function | INOUT} [AS {ASSIGNMENT | IMPLICIT}]`.
    pub(super) fn create_cast(&mut self) -> Result<RoutineStatement> {
        self.advance();
        let types = self.cast_types()?;
        if self.at("without function") {
            return Err(SqlError::unsupported("CREATE CAST … WITHOUT FUNCTION").hint("Use WITH INOUT."));
        }

        let function = self.behind("with function", |grammar| grammar.routine_name(ObjectClass::Function))?;
        if function.is_none() {
            self.expect("with inout")?;
        }
        let context =
            self.behind("as", |grammar| grammar.one_of(["assignment", "implicit"].map(|word| (word, word))))?;
        Ok(RoutineStatement::CreateCast { types, function, context })
    }

    /// `(source AS target)`.
    pub(super) fn cast_types(&mut self) -> Result<[TypeSyntax; 2]> {
        self.parenthesized(|grammar| {
            let source = grammar.type_syntax()?;
            grammar.expect("as")?;
            Ok([source, grammar.type_syntax()?])
        })
    }
}
