//! Assignment to a part of a variable, such as `points[2].tags[1:2] := value` or `document['key'] := value`.
//!
//! Each container on the path is read, and then rebuilt around its new part, from the innermost outwards.

use std::sync::Arc;

use sql_bind::Bracket;
use sql_bind::tree::Expr;
use sql_catalog::pg_catalog::Context;
use sql_error::{SqlError, code};
use sql_parser::plpgsql::{Access, Sql};
use sql_types::{Datum, Field, PgType, Type};

use super::Interpreter;
use crate::frame::Place;
use crate::host::Host;
use crate::values::{convert, evaluate, fields_of_type};

/// Where a part is in its container.
enum Position {
    Subscripts(Vec<Bracket>),
    Field(Arc<[Field]>, usize),
}

impl<H: Host> Interpreter<'_, H> {
    pub(super) async fn assign_part(
        &mut self,
        place: &Place,
        path: &[Access],
        mut value: (Datum, Type),
    ) -> Result<(), SqlError> {
        let (mut part, mut ty) = (self.frame.read(&self.context(), place)?, place.ty.clone());
        let mut containers = Vec::new();

        let is_subscript = |access: &Access| !matches!(access, Access::Field(_));
        for accesses in path.chunk_by(|one, next| is_subscript(one) && is_subscript(next)) {
            let position = self.position(accesses, &ty).await?;
            let container = (part, ty);
            (part, ty) = position.read(&self.context(), &container)?;
            containers.push((container, position));
        }

        for ((container, container_type), position) in containers.into_iter().rev() {
            let (given, given_type) = self.checked(value, &ty).await?;
            let part = convert(&self.context(), given, &given_type, &ty)?;
            let rebuilt = position.replace(&self.context(), (container, &container_type), (part, &ty))?;
            value = (rebuilt, without_domain(&container_type));
            ty = container_type;
        }
        self.assign_checked(place, value).await
    }

    /// Evaluates one field or a run of subscripts.
    async fn position(&mut self, accesses: &[Access], container: &Type) -> Result<Position, SqlError> {
        let mut brackets = Vec::new();
        for access in accesses {
            brackets.push(match access {
                Access::Field(name) => return field_position(&self.context(), container, name),
                Access::Index(index) => Bracket::Index(self.subscript(*index, container).await?),
                Access::Slice(bounds) => {
                    let mut values = [None, None];
                    for (value, bound) in values.iter_mut().zip(bounds) {
                        if let Some(bound) = bound {
                            *value = Some(self.subscript(*bound, container).await?);
                        }
                    }
                    Bracket::Slice(values)
                }
            });
        }
        Ok(Position::Subscripts(brackets))
    }

    async fn subscript(&mut self, sql: Sql, container: &Type) -> Result<Expr, SqlError> {
        let ty = match container.base {
            // The subscript's own type tells a key from an index.
            PgType::Jsonb => return self.value(sql).await.map(|(value, ty)| Expr::constant(value, ty)),
            PgType::Hstore => PgType::Text,
            _ => PgType::Int4,
        };
        Ok(Expr::constant(self.value_as(sql, ty).await?, ty))
    }
}

impl Position {
    fn read(&self, context: &Context, (container, ty): &(Datum, Type)) -> Result<(Datum, Type), SqlError> {
        match (self, container) {
            (Position::Field(fields, at), Datum::Record(row)) => Ok((row.values[*at].clone(), fields[*at].ty.clone())),
            (Position::Field(fields, at), _) => Ok((Datum::Null, fields[*at].ty.clone())),
            (Position::Subscripts(brackets), _) => {
                let mut part_type = ty.clone();
                let part = evaluate(context, |binder| {
                    let part = binder
                        .exprs
                        .subscripted(Expr::constant(container.clone(), without_domain(ty)), brackets.clone())?;
                    part_type = part.ty.clone();
                    Ok(part)
                })?;
                Ok((part, part_type))
            }
        }
    }

    /// The container with another part at this position.
    fn replace(
        self,
        context: &Context,
        (container, ty): (Datum, &Type),
        (part, part_type): (Datum, &Type),
    ) -> Result<Datum, SqlError> {
        match self {
            Position::Field(fields, at) => {
                let mut values =
                    if let Datum::Record(row) = container { row.values } else { vec![Datum::Null; fields.len()] };
                values[at] = part;
                Datum::record(fields, values)
            }
            Position::Subscripts(brackets) => {
                let values =
                    [Expr::constant(container, without_domain(ty)), Expr::constant(part, without_domain(part_type))];
                evaluate(context, |binder| binder.exprs.with_subscripted(values, ty, brackets, "variable"))
            }
        }
    }
}

fn without_domain(ty: &Type) -> Type {
    Type { domain: None, ..ty.clone() }
}

fn field_position(context: &Context, container: &Type, name: &str) -> Result<Position, SqlError> {
    let Some(fields) = fields_of_type(context, container) else {
        let message = format!("cannot assign to field \"{name}\" because type {} is not composite", container.base);
        return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
    };
    let Some(at) = fields.iter().position(|field| field.name == name) else {
        let message = format!(
            "cannot assign to field \"{name}\" because there is no such column in data type {}",
            container.base
        );
        return Err(SqlError::new(code::UNDEFINED_COLUMN, message));
    };
    Ok(Position::Field(fields, at))
}
