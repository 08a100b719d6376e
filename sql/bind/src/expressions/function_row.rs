//! The whole row of a function in FROM that returns a named row type.
//!
//! It is a `record`, because released programs combine it with other rows and convert it by position. It has its declared
//! type where that decides a result: in `pg_typeof`, and as the argument of a routine that takes this type.

use std::sync::Arc;

use sql_catalog::RoutineDescriptor;
use sql_types::{PgType, Type};

use super::ExprBuilder;
use super::columns::Output;
use super::json_record::missing_definitions;
use crate::errors::Result;
use crate::tree::{Expr, Op};

impl ExprBuilder<'_> {
    /// The columns that a call in FROM returns as a row. `value` stands for that row.
    pub(crate) fn result_fields(&self, call: &Expr, value: &Expr) -> Result<Vec<Output>> {
        if matches!(call.op, Op::Routine(_) | Op::Call(_)) && call.ty == PgType::Record.into() {
            return Err(missing_definitions());
        }
        self.fields_of(value)
    }

    /// Registers the type of such a row, unless the function returns `record`. The allocation of its fields identifies it,
    /// also outside its subquery.
    pub(crate) fn function_row_type(&mut self, columns: &[Output], declared: PgType) -> Option<Type> {
        let record = (declared != PgType::Record).then(|| Output::row(columns.to_vec()).ty)?;
        self.function_rows.extend(record.fields.clone().map(|fields| (fields, declared)));
        Some(record)
    }

    /// The declared type of such a row, or of an array of them.
    pub(crate) fn declared_row_type(&self, ty: &Type) -> Option<PgType> {
        let fields = ty.fields.as_ref()?;
        let (_, declared) = self.function_rows.iter().find(|(known, _)| Arc::ptr_eq(known, fields))?;
        match ty.base {
            PgType::Record => Some(*declared),
            PgType::RecordArray => declared.array(),
            _ => None,
        }
    }

    /// Casts such rows among the arguments to their declared types, if one of the routines has a parameter of that type.
    pub(crate) fn declare_row_arguments(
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
