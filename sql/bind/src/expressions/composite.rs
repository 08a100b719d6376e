//! Composite types: their fields, and rows that are cast to them.

use sql_catalog::definition::{Derivation, FieldRef};
use sql_catalog::pg_catalog::SystemTable;
use sql_error::{SqlError, code};
use sql_types::{CastContext, Datum, Field, PgType, Type};

use super::ExprBuilder;
use super::columns::Output;
use crate::errors::{Result, fail, missing};
use crate::tree::{Expr, Op};

impl Expr {
    /// Gives the values of a whole row the names that its type declares, which JSON and hstore show. Its static type keeps the
    /// column aliases, by which queries select its fields.
    pub(crate) fn with_declared_names(mut self, names: &[String]) -> Expr {
        let fields = self.ty.fields.clone().unwrap_or_default();
        if fields.iter().zip(names).all(|(field, name)| field.name == *name) {
            return self;
        }

        let declared = fields.iter().zip(names).map(|(field, name)| Field { name: name.clone(), ty: field.ty.clone() });
        let aliased = std::mem::replace(&mut self.ty, Type::record(declared.collect()));
        Expr::new(Op::Coalesce, vec![self], aliased)
    }

    /// Undoes [`Expr::with_declared_names`], for operations that take a row apart.
    pub(crate) fn without_declared_names(mut self) -> Expr {
        match (&self.op, &self.args[..]) {
            (Op::Coalesce, [row]) if row.op == Op::Row && row.ty != self.ty => {
                Expr { op: Op::Row, args: self.args.remove(0).args, ..self }
            }
            _ => self,
        }
    }
}

impl ExprBuilder<'_> {
    /// A type with its fields, if it is a composite type.
    pub(crate) fn with_fields(&self, ty: &Type) -> Type {
        let fields = self.context.catalog.user_types().fields(ty.base).cloned();
        Type { fields: fields.or_else(|| ty.fields.clone()), ..ty.clone() }
    }

    /// The whole row of a FROM item. It has the item's row type, unless aliases rename its columns or the relation is still
    /// being defined.
    pub(crate) fn whole_row(&self, columns: Vec<Output>, relation: Option<u32>, result_type: Option<&Type>) -> Expr {
        let mut row = Output::row(columns);
        // A system table's row stays a record, since clients could not find its type in `pg_type`.
        let relation_type = relation.map(PgType::row_of).filter(|ty| SystemTable::of_row_type(ty.oid()).is_none());
        let relation_type = relation_type.map(|ty| self.with_fields(&ty.into()));
        let Some(declared) = relation_type.or_else(|| result_type.cloned()) else { return row };

        let is_alike = |(one, other): (&Field, &Field)| one.name == other.name && one.ty.base == other.ty.base;
        if let (Some(own), Some(fields)) = (&row.ty.fields, &declared.fields)
            && own.len() == fields.len()
            && own.iter().zip(fields.iter()).all(is_alike)
        {
            row.ty = declared;
        }
        row
    }

    /// The position and the description of a field in a row of this type.
    pub(super) fn find_field(&self, row: &Type, field: &FieldRef) -> Result<(usize, Field)> {
        let fields = self.with_fields(row).fields.unwrap_or_default();
        let index = match field {
            FieldRef::Declared(owner, id) => {
                self.context.catalog.declared_fields(*owner).iter().position(|(own, _)| own == id)
            }
            FieldRef::Anonymous(index, name) if fields.get(*index).is_some_and(|own| own.name == *name) => Some(*index),
            // The row of a join gains and loses columns with its tables.
            FieldRef::Anonymous(_, name) => fields.iter().position(|own| own.name == *name),
        };
        index.and_then(|index| Some((index, fields.get(index)?.clone()))).ok_or_else(|| missing("field"))
    }

    pub(crate) fn field(&self, row: Expr, field: &FieldRef) -> Result<Expr> {
        let (index, field) = self.find_field(&row.ty, field)?;
        Ok(Expr::new(Op::Field(index), vec![row], field.ty))
    }

    /// The fields of a row, each by itself.
    pub(crate) fn fields_of(&self, value: &Expr) -> Result<Vec<Output>> {
        let fields = self.with_fields(&value.ty).fields.filter(|_| value.ty.base.is_row());
        let Some(fields) = fields else {
            return fail(code::WRONG_OBJECT_TYPE, format!("type {} is not composite", value.ty.base));
        };
        let field = |(place, field): (usize, &sql_types::Field)| Output {
            name: field.name.clone(),
            expr: match &value.op {
                Op::Row => value.args[place].clone(),
                Op::Const(Datum::Null) => Expr::constant(Datum::Null, field.ty.clone()),
                _ => Expr::new(Op::Field(place), vec![value.clone()], field.ty.clone()),
            },
        };
        Ok(fields.iter().enumerate().map(field).collect())
    }

    /// The row type among those of `values` that all the others derive from.
    pub(crate) fn common_ancestor(&mut self, values: &[Expr], construct: &str) -> Option<PgType> {
        let mut types = Vec::from_iter(values.iter().map(|value| value.ty.base).filter(|ty| *ty != PgType::Unknown));
        types.dedup();

        let derivation =
            |ty: PgType, base: PgType| Some(Derivation { table: ty.relation()?, ancestor: base.relation()? });
        let derives = |ty: PgType, base: PgType| {
            ty == base
                || self.context.catalog.is_derived_row_type(ty, base)
                || derivation(ty, base).is_some_and(|own| self.derivations.contains(&own))
        };
        let mut relations = types.iter().copied().filter(|base| base.relation().is_some());
        let base = relations.find(|base| types.iter().all(|ty| derives(*ty, *base)))?;

        // The conversions of these have no nodes in a stored tree.
        if self.is_defining && matches!(construct, "UNION" | "INTERSECT" | "EXCEPT" | "JOIN/USING") {
            self.derivations.extend(types.iter().filter(|ty| **ty != base).filter_map(|ty| derivation(*ty, base)));
        }
        Some(base)
    }

    /// Converts a relation's row to another row type, such as its parent's. Fields match by name.
    pub(crate) fn base_row(&mut self, value: Expr, to: PgType) -> Result<Expr> {
        let ty = self.with_fields(&to.into());
        self.sharing(value, |binder, value| {
            let own = binder.fields_of(value)?;
            let mut args = Vec::new();
            for field in ty.fields.as_deref().unwrap_or_default() {
                let Some(arg) = own.iter().find(|own| own.name == field.name).map(|own| own.expr.clone()) else {
                    let message = format!("cannot cast type {} to {to}", value.ty.base);
                    let detail = format!("Input has no column \"{}\".", field.name);
                    return Err(SqlError::new(code::CANNOT_COERCE, message).detail(detail));
                };
                let fits = arg.ty.declared() == field.ty.declared() && arg.ty.typmod == field.ty.typmod;
                args.push(if fits { arg } else { binder.cast(arg, &field.ty, CastContext::Assignment)? });
            }

            let converted = Expr::new(Op::Row, args, ty.clone());
            if value.op == Op::Row {
                return Ok(converted);
            }
            let is_null = Expr::test(Op::IsNull, vec![value.clone()]);
            Ok(Expr::new(Op::Case, vec![is_null, Expr::constant(Datum::Null, ty.clone()), converted], ty.clone()))
        })
    }

    /// A row that is written field by field, with each of them cast to the type that it has in a composite type. That gives
    /// literals and parameters among them their types.
    pub(crate) fn fit_row(&mut self, value: Expr, to: &Type, how: CastContext) -> Result<Expr> {
        let value = if to.base.is_row() && to.base != PgType::Record { value.without_declared_names() } else { value };
        let Some(fields) = self
            .context
            .catalog
            .user_types()
            .fields(to.base)
            .filter(|_| value.op == Op::Row && value.ty.base != to.base)
        else {
            return Ok(value);
        };
        let refused = |why: String| {
            SqlError::new(code::CANNOT_COERCE, format!("cannot cast type record to {}", to.base)).detail(why)
        };
        if value.args.len() != fields.len() {
            let count = if value.args.len() < fields.len() { "few" } else { "many" };
            return Err(refused(format!("Input has too {count} columns.")));
        }
        let mut args = Vec::with_capacity(fields.len());
        for (arg, Field { ty, .. }) in value.args.into_iter().zip(fields.iter()) {
            if !self.can_cast(&arg, ty.base, how) {
                return Err(refused(format!(
                    "Cannot cast type {} to {} in column {}.",
                    arg.ty.base,
                    ty.base,
                    args.len() + 1
                )));
            }
            args.push(self.convert(arg, &Type::new(ty.base, ty.typmod), how)?);
        }
        Ok(row(args))
    }
}

/// `ROW(…)`.
pub(crate) fn row(fields: Vec<Expr>) -> Expr {
    Output::row((1..).zip(fields).map(|(number, expr)| Output { name: format!("f{number}"), expr }).collect())
}
