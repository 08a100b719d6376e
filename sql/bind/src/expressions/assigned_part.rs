//! Assignment to a part of a column, such as `SET points[2].tags[1] = value`.
//!
//! The result is the column's whole new value. Each container on the path is read, and rebuilt around its new part.

use sql_catalog::ColumnDescriptor;
use sql_catalog::definition::FieldRef;
use sql_error::stack::{KEPT_LEVELS_MAX, too_deep};
use sql_types::Type;

use super::ExprBuilder;
use super::array::Bracket;
use super::conditional::Shared;
use crate::errors::Result;
use crate::tree::{Expr, Op};

/// A run of subscripts or of fields in an assignment's target.
pub(crate) enum Step<'t> {
    Subscripts(Vec<Bracket>),
    Fields(Vec<&'t FieldRef>),
}

/// The field that a [`Step::Fields`] leads to.
struct NestedField {
    positions: Vec<usize>,
    name: String,
    ty: Type,
    /// One of the rows on the way is of a domain.
    is_in_domain: bool,
}

impl ExprBuilder<'_> {
    /// The value of a column after the assignment, given its value `before`.
    pub(crate) fn assign_part(
        &mut self,
        [mut before, value]: [Expr; 2],
        mut path: Vec<Step<'_>>,
        column: &ColumnDescriptor,
    ) -> Result<Expr> {
        // Each assignment to the same column makes the expression deeper than its statement is.
        if std::iter::successors(Some(&before), |expr| expr.args.first()).count() + 2 * path.len() > KEPT_LEVELS_MAX {
            return Err(too_deep());
        }

        // The column's domain is checked only once all its parts are assigned.
        let was_checked = matches!(before.op, Op::Constrain(_));
        if was_checked {
            before = before.args.remove(0);
        }

        let mut shared = Shared::default();
        if path.len() > 1 {
            before = shared.add(before);
            path.iter_mut().for_each(|step| share_subscripts(step, &mut shared));
        }

        let ty = column.full_type();
        let after = shared.around(self.with_part([before, value], &ty, &path, &column.name)?);
        match path.first() {
            Some(Step::Fields(fields)) if was_checked || self.nested_field(&ty, fields)?.is_in_domain => {
                self.constrained(after, &ty)
            }
            Some(Step::Fields(_)) => Ok(after),
            _ => self.assign(after, column),
        }
    }

    /// `before`, a value of type `ty` that is called `name`, with another value at the end of the path.
    fn with_part(&mut self, [before, value]: [Expr; 2], ty: &Type, path: &[Step<'_>], name: &str) -> Result<Expr> {
        match path {
            [] => Ok(value),
            [Step::Subscripts(brackets)] => self.with_subscripted([before, value], ty, brackets.clone(), name),
            [Step::Subscripts(brackets), rest @ ..] => {
                let element = self.subscripted(before.clone(), brackets.clone())?;
                let element_type = element.ty.clone();
                let element = self.with_inner_part([element, value], &element_type, rest, name)?;
                self.with_subscripted([before, element], ty, brackets.clone(), name)
            }
            [Step::Fields(fields), rest @ ..] => {
                let field = self.nested_field(ty, fields)?;
                let value = if rest.is_empty() {
                    value
                } else {
                    let old = fields.iter().try_fold(before.clone(), |row, field| self.field(row, field))?;
                    self.with_inner_part([old, value], &field.ty, rest, &field.name)?
                };

                let value = self.assign_to(value, &field.ty, || format!("subfield \"{}\"", field.name))?;
                Ok(Expr::new(Op::WithField(field.positions.into()), vec![before, value], ty.base))
            }
        }
    }

    /// The same for a container within the column. The domains of its rows are checked at once.
    fn with_inner_part(&mut self, values: [Expr; 2], ty: &Type, path: &[Step<'_>], name: &str) -> Result<Expr> {
        let after = self.with_part(values, ty, path, name)?;
        match path.first() {
            Some(Step::Fields(fields)) if self.nested_field(ty, fields)?.is_in_domain => self.constrained(after, ty),
            _ => Ok(after),
        }
    }

    fn nested_field(&self, row: &Type, fields: &[&FieldRef]) -> Result<NestedField> {
        let mut found =
            NestedField { positions: Vec::new(), name: String::new(), ty: row.clone(), is_in_domain: false };
        for next in fields {
            let (position, field) = self.find_field(&found.ty, next)?;
            found.is_in_domain |= found.ty.domain.is_some();
            found.positions.push(position);
            (found.name, found.ty) = (field.name, field.ty);
        }
        Ok(found)
    }
}

/// A subscript is used both to read its container and to rebuild it, but must be evaluated once.
fn share_subscripts(step: &mut Step<'_>, shared: &mut Shared) {
    let Step::Subscripts(brackets) = step else { return };
    for bracket in brackets {
        match bracket {
            Bracket::Index(index) => *index = shared.add(index.clone()),
            Bracket::Slice(bounds) => bounds.iter_mut().flatten().for_each(|bound| *bound = shared.add(bound.clone())),
        }
    }
}
