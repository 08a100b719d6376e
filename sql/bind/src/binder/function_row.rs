//! The whole row of a function in FROM that returns a named row type.
//!
//! It is a `record`, because released programs combine it with other rows and convert it by position. It has its declared
//! type where that decides a result: in `pg_typeof`, and as the argument of a routine that takes this type.

use std::sync::Arc;

use sql_catalog::RoutineDescriptor;
use sql_types::{PgType, Type};

use super::{Binder, Result};
use crate::tree::Expr;

impl Binder<'_> {
    /// Registers the type of such a row. The allocation of its fields identifies it, also outside its subquery.
    pub(super) fn function_row_type(&mut self, record: Type, declared: PgType) -> Type {
        self.function_rows.extend(record.fields.clone().map(|fields| (fields, declared)));
        record
    }

    /// The declared type of such a row, or of an array of them.
    pub(super) fn declared_row_type(&self, ty: &Type) -> Option<PgType> {
        let fields = ty.fields.as_ref()?;
        let (_, declared) = self.function_rows.iter().find(|(known, _)| Arc::ptr_eq(known, fields))?;
        match ty.base {
            PgType::Record => Some(*declared),
            PgType::RecordArray => declared.array(),
            _ => None,
        }
    }

    /// Casts such rows among the arguments to their declared types, if one of the routines has a parameter of that type.
    pub(super) fn declare_row_arguments(
        &mut self,
        routines: &[Arc<RoutineDescriptor>],
        args: &mut [(Option<String>, Expr)],
    ) -> Result<()> {
        let catalog = self.context.catalog;
        for (_, value) in args {
            let Some(declared) = self.declared_row_type(&value.ty) else { continue };
            let mut parameters = routines.iter().flat_map(|routine| &routine.parameters);
            if parameters.any(|parameter| catalog.type_of(parameter.ty).is_ok_and(|ty| ty.base == declared)) {
                *value = self.coerce(value.clone(), declared)?;
            }
        }
        Ok(())
    }
}
