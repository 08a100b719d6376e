//! The parameters of a statement, which stand for variables within a routine.

use sql_types::PgType;

use super::Binder;
use crate::errors::{Result, missing};
use crate::expressions::columns::Output;
use crate::tree::{Expr, Node, Op, Rel};
use crate::variables::{Known, VariableName};

impl Binder<'_> {
    /// The parameter or the variable with this number, from 0.
    pub(super) fn parameter(&mut self, number: usize) -> Result<Expr> {
        let (variables, variable) = match self.exprs.variables {
            Known::None => return self.exprs.parameter(number, PgType::Unknown),
            Known::Arguments(_, values, _) => return values.get(number).cloned().ok_or_else(|| missing("parameter")),
            Known::Parameters(variables) => (variables, number),
        };
        let ty = variables.types.get(variable).ok_or_else(|| missing("parameter"))?;

        let number = self.used_variables.iter().position(|used| *used == variable).unwrap_or(self.used_variables.len());
        self.used_variables.extend((number == self.used_variables.len()).then_some(variable));
        self.exprs.params.infer(number, ty.base);
        Ok(self.exprs.parameter_or_value(number, ty.clone()))
    }

    pub(super) fn read_transition_table(&mut self, name: &str) -> Option<(Rel, Vec<Output>)> {
        let table = self.exprs.variables.transition_table(name)?;
        let (names, ids): (_, Vec<_>) =
            table.fields.iter().map(|field| (field.name.clone(), self.new_column(field.ty.clone()))).unzip();
        let columns = self.named_columns(names, &ids);
        Some((Rel::leaf(Node::Supplied(table.source, name.to_owned(), ids)), columns))
    }

    /// The number of the parameter that holds the refcursor variable of this name, if there is one.
    pub(crate) fn cursor_variable(&mut self, name: &str) -> Option<usize> {
        let (variable, _) = VariableName::find(&self.exprs.variables.variables()?.names, &[name.to_owned()])?;
        let value = self.parameter(variable).ok()?;
        if let (Op::Param(number), PgType::Refcursor) = (&value.op, value.ty.base) { Some(*number) } else { None }
    }
}
