//! The row type of `XMLTABLE`, and the types of its operands.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_error::SqlError;
use sql_types::{CastContext, Datum, Field, PgType, Type};

use super::ExprBuilder;
use super::overloads::types_of;
use crate::errors::{Result, refuse_any};
use crate::tree::{Expr, Op};

impl ExprBuilder<'_> {
    /// `args` are the document, the row path, and pairs of a clause and its operand, as the parser lists them.
    pub(crate) fn xml_table(&mut self, mut args: Vec<Expr>) -> Result<Expr> {
        let invalid = || SqlError::syntax("invalid XMLTABLE clauses");
        let text = Type::from(PgType::Text);
        if args.len() < 4 || !args.len().is_multiple_of(2) {
            return Err(invalid());
        }
        args[0] = self.construct_argument(args[0].clone(), PgType::Xml, "XMLTABLE")?;
        args[1] = self.cast(args[1].clone(), &text, CastContext::Assignment)?;

        let (mut fields, mut names) = (Vec::<Field>::new(), BTreeSet::new());
        for [key, operand] in args[2..].as_chunks_mut::<2>().0 {
            *key = self.coerce(key.clone(), PgType::Text)?;
            let key = key.as_const().and_then(Datum::as_str);
            let (clause, name) = key.and_then(|key| key.split_once(':')).ok_or_else(invalid)?;
            if !name.is_empty() && !names.insert((clause == "namespace", name.to_owned())) {
                let kind = if clause == "namespace" { clause } else { "column" };
                return Err(SqlError::syntax(format!("{kind} name \"{name}\" is not unique")));
            }

            *operand = match (clause, fields.last()) {
                ("default", Some(column)) => {
                    // It is evaluated once, whether or not it is needed.
                    refuse_any(&[(operand.is_volatile(), "a volatile DEFAULT in XMLTABLE")])?;
                    self.cast(operand.clone(), &column.ty, CastContext::Assignment)?
                }
                ("namespace", _) | ("path" | "required", Some(_)) => {
                    self.cast(operand.clone(), &text, CastContext::Assignment)?
                }
                ("column" | "ordinality", _) => {
                    let ty = if clause == "column" { operand.ty.clone() } else { PgType::Int4.into() };
                    self.check_xml_column(&ty)?;
                    fields.push(Field { name: name.to_owned(), ty });
                    Expr::constant(Datum::Null, PgType::Text)
                }
                _ => return Err(invalid()),
            };
        }

        let fields: Arc<[Field]> = fields.into();
        let ty = Type::record(fields.clone());
        args.insert(0, Expr::constant(Datum::record(fields.clone(), vec![Datum::Null; fields.len()])?, ty.clone()));
        let mut function = sql_functions::resolve("xmltable", &types_of(&args))?;
        function.result = ty.clone();

        // The result does not take the collation of an operand.
        let mut value = Expr::new(Op::Call(Arc::new(function)), args, ty.clone());
        value.ty = ty;
        Ok(value)
    }

    /// Reading a value from text checks no domain constraints.
    fn check_xml_column(&mut self, ty: &Type) -> Result<()> {
        let has_constraints = self.constraints_of(ty.declared())?.is_some();
        if has_constraints || matches!(ty.base.category(), 'P' | 'X') {
            return Err(SqlError::unsupported(format!("an XMLTABLE column of type {}", ty.declared())));
        }
        Ok(())
    }
}
