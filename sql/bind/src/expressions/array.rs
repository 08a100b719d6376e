//! `ARRAY[…]`, and subscripts: read, and assigned to.

use sql_catalog::definition::Subscript;
use sql_error::{SqlError, code};
use sql_types::{CastContext, Datum, Dimension, PgType, Type, cast_context};

use super::ExprBuilder;
use super::literal::integer;
use crate::errors::{Result, fail};
use crate::tree::{Expr, Op};

/// The subscripts of one access to an array, as the functions `[]` and `[:]` take them.
struct Subscripts {
    is_slice: bool,
    args: Vec<Expr>,
}

/// One pair of brackets, with its values.
#[derive(Clone)]
pub enum Bracket {
    /// `[index]`.
    Index(Expr),
    /// `[lower:upper]`, where either bound may be absent.
    Slice([Option<Expr>; 2]),
}

impl Bracket {
    /// Distributes the subscripts and bounds of a node among its brackets.
    pub(crate) fn list(subscripts: &[Subscript], values: impl IntoIterator<Item = Expr>) -> Vec<Bracket> {
        let mut values = values.into_iter();
        let bracket = |subscript: &Subscript| match *subscript {
            Subscript::Index => values.next().map(Bracket::Index),
            Subscript::Slice { has_lower, has_upper } => {
                Some(Bracket::Slice([has_lower, has_upper].map(|is_there| is_there.then(|| values.next()).flatten())))
            }
        };
        subscripts.iter().filter_map(bracket).collect()
    }
}

impl ExprBuilder<'_> {
    /// `ARRAY[…]`. `element` is the type that a following cast wants of the elements.
    pub(crate) fn array(&mut self, items: Vec<Expr>, element: Option<PgType>) -> Result<Expr> {
        let (items, ty) = match element {
            Some(element) => {
                let is_nested = items.iter().any(|item| item.ty.is_nested_in_arrays());
                let ty = if is_nested { Type::from(element).array()? } else { element.into() };
                (items.into_iter().map(|item| self.coerce(item, ty.base)).collect::<Result<_>>()?, ty)
            }
            None if items.is_empty() => {
                return Err(SqlError::new(code::INDETERMINATE_DATATYPE, "cannot determine type of empty array")
                    .hint("Explicitly cast to the desired type, for example ARRAY[]::integer[]."));
            }
            None => self.unify(items, "ARRAY")?,
        };
        self.make(Op::Array, items, if ty.is_nested_in_arrays() { ty } else { ty.array()? })
    }

    /// A value with the subscripts that follow it.
    pub fn subscripted(&mut self, value: Expr, chain: Vec<Bracket>) -> Result<Expr> {
        if value.ty.base == PgType::Hstore {
            let key = self.hstore_subscript(chain)?;
            return self.call("->", vec![value, key]);
        }
        if value.ty.base == PgType::Jsonb {
            return chain.into_iter().try_fold(value, |value, access| {
                let step = self.jsonb_subscript(access)?;
                let path = self.jsonb_path(vec![step])?;
                self.call("#>", vec![value, path])
            });
        }
        if let [Bracket::Index(index)] = &chain[..]
            && let ty @ (PgType::Name | PgType::Point | PgType::Lseg | PgType::Line | PgType::Box) = value.ty.base
        {
            let index = self.subscript(index.clone())?;
            return self.call(if ty == PgType::Name { "name[]" } else { "figure[]" }, vec![value, index]);
        }
        let (Subscripts { is_slice, args }, typmod) = (self.subscripts(&value.ty, chain)?, value.ty.visible_typmod());
        let mut part = self.call(if is_slice { "[:]" } else { "[]" }, [value].into_iter().chain(args).collect())?;
        part.ty.typmod = typmod;
        Ok(part)
    }

    /// `before`, a value of type `ty`, after `name[…] = value`. Its domains are not checked.
    pub fn with_subscripted(
        &mut self,
        [before, value]: [Expr; 2],
        ty: &Type,
        chain: Vec<Bracket>,
        name: &str,
    ) -> Result<Expr> {
        if ty.base == PgType::Hstore {
            let args =
                vec![before, self.hstore_subscript(chain)?, self.assigned_part(value, &PgType::Text.into(), name)?];
            return self.call("hstore_subscript_assign", args);
        }
        if ty.base == PgType::Jsonb {
            let steps = chain.into_iter().map(|access| self.jsonb_subscript(access)).collect::<Result<Vec<_>>>()?;
            let empty = if steps.first().is_some_and(|first| first.ty.base == PgType::Int4) { "[]" } else { "{}" };
            let before = vec![before, Expr::constant(Datum::Jsonb(empty.parse()?), PgType::Jsonb)];
            let (path, value) = (self.jsonb_path(steps)?, self.assigned_part(value, &PgType::Jsonb.into(), name)?);
            return self.call("jsonb[]=", vec![Expr::new(Op::Coalesce, before, PgType::Jsonb), path, value]);
        }
        if let ([Bracket::Index(index)], PgType::Point | PgType::Lseg) = (&chain[..], ty.base) {
            let part = if ty.base == PgType::Point { PgType::Float8 } else { PgType::Point };
            let args = vec![before, self.assigned_part(value, &part.into(), name)?, self.subscript(index.clone())?];
            return self.call("figure[]=", args);
        }
        let Subscripts { is_slice, args } = self.subscripts(ty, chain)?;
        let wanted = Type::new(ty.base.element().filter(|_| !is_slice).unwrap_or(ty.base), ty.typmod);
        let value = self.assigned_part(value, &wanted, name)?;
        self.call(if is_slice { "[:]=" } else { "[]=" }, [before, value].into_iter().chain(args).collect())
    }

    fn assigned_part(&mut self, value: Expr, wanted: &Type, name: &str) -> Result<Expr> {
        if !is_assignable(&value, wanted.base) {
            let (wanted, found) = (wanted.base, value.ty.base);
            let message = format!(
                "subscripted assignment to \"{name}\" requires type {wanted} but expression is of type {found}"
            );
            let hint = "You will need to rewrite or cast the expression.";
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message).hint(hint));
        }
        self.cast(value, wanted, CastContext::Assignment)
    }

    fn hstore_subscript(&mut self, chain: Vec<Bracket>) -> Result<Expr> {
        let Ok([Bracket::Index(index)]) = <[Bracket; 1]>::try_from(chain) else {
            return fail(code::FEATURE_NOT_SUPPORTED, "hstore allows only one subscript");
        };
        self.construct_argument(index, PgType::Text, "an hstore subscript")
    }

    /// A subscript of jsonb: an integer or a text.
    fn jsonb_subscript(&mut self, access: Bracket) -> Result<Expr> {
        let Bracket::Index(index) = access else {
            return fail(code::DATATYPE_MISMATCH, "jsonb subscript does not support slices");
        };

        let is_implicit = |to: &PgType| cast_context(index.ty.base, *to) == Some(CastContext::Implicit);
        match [PgType::Text, PgType::Int4].into_iter().find(is_implicit) {
            Some(ty) => self.coerce(index, ty),
            None => Err(SqlError::new(
                code::DATATYPE_MISMATCH,
                format!("subscript type {} is not supported", index.ty.base),
            )
            .hint("jsonb subscript must be coercible to either integer or text.")),
        }
    }

    fn jsonb_path(&mut self, steps: Vec<Expr>) -> Result<Expr> {
        let steps = steps.into_iter().map(|step| self.coerce(step, PgType::Text)).collect::<Result<_>>()?;
        self.make(Op::Array, steps, PgType::TextArray)
    }

    /// Where one subscript is a slice, all are: `[n]` is then `[1:n]`.
    fn subscripts(&mut self, ty: &Type, chain: Vec<Bracket>) -> Result<Subscripts> {
        if matches!(ty.base, PgType::Name | PgType::Point | PgType::Lseg | PgType::Line | PgType::Box) {
            return Err(SqlError::unsupported(format!("this use of subscripts on type {}", ty.base)));
        }
        if !ty.base.is_array() {
            let message = format!("cannot subscript type {} because it does not support subscripting", ty.base);
            return fail(code::DATATYPE_MISMATCH, message);
        }
        Dimension::check_count(chain.len())?;
        let is_slice = chain.iter().any(|access| matches!(access, Bracket::Slice(_)));
        let mut args = Vec::new();
        for access in chain {
            match access {
                Bracket::Index(index) => {
                    args.extend(is_slice.then(|| integer(1)));
                    args.push(self.subscript(index)?);
                }
                Bracket::Slice(bounds) => {
                    for bound in bounds {
                        args.push(bound.map_or(Ok(Expr::boolean(false)), |bound| self.subscript(bound))?);
                    }
                }
            }
        }
        Ok(Subscripts { is_slice, args })
    }

    fn subscript(&mut self, index: Expr) -> Result<Expr> {
        if !is_assignable(&index, PgType::Int4) {
            return fail(code::DATATYPE_MISMATCH, "array subscript must have type integer");
        }
        self.coerce(index, PgType::Int4)
    }
}

fn is_assignable(value: &Expr, to: PgType) -> bool {
    cast_context(value.ty.base, to).is_some_and(|least| least <= CastContext::Assignment)
}
