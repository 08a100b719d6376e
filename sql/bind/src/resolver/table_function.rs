//! Functions in FROM, and their column definition lists.

use std::sync::Arc;

use sql_catalog::definition::{Call, CallSyntax, Callee, FunctionColumn, NodeKind, RangeKind};
use sql_error::code;
use sql_parser::ROWS_FROM;
use sql_parser::syntax::call_and_definitions;
use sql_types::{Field, PgType, Type};
use sqlparser::ast::{self, Expr as Ast, FunctionArg};

use super::call::{function_name, plain_arguments, positional};
use super::column_name::name_of;
use super::scope::Item;
use super::{Resolver, Value};
use crate::errors::{Result, fail, refuse_any};
use crate::expressions::columns::Output;
use crate::expressions::json_record::{missing_definitions, reads_json_records};
use crate::names::{name_parts, normalize};
use crate::tree::{Expr, Op};

/// One call of a range entry.
struct TableCall {
    /// The name of its function.
    label: String,
    value: Value,
    /// The types in its column definition list.
    types: Vec<Type>,
    /// See [`FunctionColumn::is_defined`].
    is_defined: bool,
}

impl<'a> Resolver<'a> {
    /// The next range entry and its item, for one function or for ROWS FROM.
    pub(super) fn function_range(
        &mut self,
        name: &ast::ObjectName,
        args: &'a [FunctionArg],
        alias: Option<&ast::TableAlias>,
        with_ordinality: bool,
        is_lateral: bool,
    ) -> Result<(RangeKind, Item<'a>)> {
        self.require_types()?;
        let definitions =
            alias.map(|alias| &alias.columns[..]).filter(|list| list.iter().any(|own| own.data_type.is_some()));
        let fields = definitions.map(|list| self.alias_fields(list, with_ordinality)).transpose()?;

        let calls = if is_rows_from(name) {
            let lists = args.iter().map(|entry| self.listed_calls(positional(entry)?)).collect::<Result<Vec<_>>>()?;
            self.define(lists.into_iter().flatten().collect(), fields)?
        } else {
            self.table_calls(name, args, fields, false)?
        };

        let (mut columns, mut outputs) = (Vec::new(), Vec::new());
        for (call, TableCall { label, value, is_defined, .. }) in calls.iter().enumerate() {
            if !value.expr.ty.base.is_row() {
                let alias = alias.filter(|_| calls.len() == 1).map(|alias| normalize(&alias.name));
                let name = declared_name(&value.expr).map(str::to_owned).or(alias).unwrap_or_else(|| label.clone());
                columns.push(Output { name, expr: value.expr.clone() });
                outputs.push(FunctionColumn { call, field: None, is_defined: false });
                continue;
            }

            for (index, field) in self.exprs.result_fields(&value.expr, &value.expr)?.into_iter().enumerate() {
                let reference = self.field_reference(&value.expr.ty, index, &field.name);
                outputs.push(FunctionColumn { call, field: Some(reference), is_defined: *is_defined });
                columns.push(field);
            }
        }

        let is_scalar = !with_ordinality && matches!(&outputs[..], [only] if only.field.is_none());
        let result_type = match &calls[..] {
            [only] if !with_ordinality && !is_scalar => self.exprs.function_row_type(&columns, only.value.expr.ty.base),
            _ => None,
        };

        let columns = columns.into_iter().map(|column| (column.name, column.expr.ty));
        let columns = self
            .numbered_columns(columns.chain(with_ordinality.then(|| ("ordinality".to_owned(), PgType::Int8.into()))));
        let name = calls.first().map(|first| first.label.clone().into());

        let column_types = calls.iter().flat_map(|call| call.types.iter().cloned()).collect();
        let calls = calls.iter().map(|call| call.value.node).collect();
        let kind = RangeKind::Functions { calls, outputs, column_types, with_ordinality, is_lateral };
        Ok((kind, Item { name, columns, is_scalar, result_type, ..Item::default() }))
    }

    /// The calls that a function in FROM stands for: `unnest` of several arrays is one call for each.
    fn table_calls(
        &mut self,
        name: &ast::ObjectName,
        args: &'a [FunctionArg],
        fields: Option<Arc<[Field]>>,
        is_listed: bool,
    ) -> Result<Vec<TableCall>> {
        let (function, label) = (function_name(name)?, name_parts(name)?.pop().unwrap_or_default());
        if reads_json_records(&function, fields.is_some()) {
            let mut call = Call::new(Callee::BuiltIn(function.clone()), CallSyntax::Plain);
            let values = self.arguments(args, &mut call)?;
            refuse_any(&[(!call.argument_names.is_empty(), "an argument by name")])?;

            let types = types_of(fields.as_deref().unwrap_or_default());
            let value = self.add(NodeKind::Call(Box::new(call)), values, PgType::Unknown, |exprs, _, _, args| {
                exprs.json_records(&function, args, fields)
            })?;
            return Ok(vec![TableCall { label, value, types, is_defined: is_listed }]);
        }

        let lists = if function == "unnest" && !args.is_empty() { args.chunks(1).collect() } else { vec![args] };
        let call = |args| {
            Ok(TableCall {
                label: label.clone(),
                value: self.named_call(name, args)?,
                types: Vec::new(),
                is_defined: false,
            })
        };
        let calls = lists.into_iter().map(call).collect::<Result<_>>()?;
        self.define(calls, fields)
    }

    /// The same for an entry of ROWS FROM, which may also be a function with a syntax of its own.
    fn listed_calls(&mut self, entry: &'a Ast) -> Result<Vec<TableCall>> {
        let (call, columns) = call_and_definitions(entry);
        let fields = self.defined_fields(columns.iter().map(|own| (&own.name, &own.data_type)))?;
        let fields = Some(fields).filter(|fields| !fields.is_empty());

        if let Ast::Function(function) = call
            && let Some((name, args)) = plain_arguments(function)
        {
            return self.table_calls(name, args, fields, true);
        }
        let call = TableCall {
            value: self.typed_expression(call)?,
            label: name_of(call),
            types: Vec::new(),
            is_defined: false,
        };
        self.define(vec![call], fields)
    }

    /// Gives the only one of these calls the type of a column definition list, if there is one.
    fn define(&mut self, mut calls: Vec<TableCall>, fields: Option<Arc<[Field]>>) -> Result<Vec<TableCall>> {
        let Some(fields) = fields else { return Ok(calls) };
        let [call] = &mut calls[..] else {
            return fail(code::SYNTAX_ERROR, "several functions cannot share a column definition list");
        };

        (call.types, call.is_defined) = (types_of(&fields), true);
        call.value.expr = self.exprs.define_result(call.value.expr.clone(), fields)?;
        Ok(calls)
    }

    /// The column definition list after an alias.
    fn alias_fields(&self, columns: &[ast::TableAliasColumnDef], is_numbered: bool) -> Result<Arc<[Field]>> {
        if columns.is_empty() || columns.iter().any(|column| column.data_type.is_none()) {
            return Err(missing_definitions());
        }
        if is_numbered {
            return fail(code::SYNTAX_ERROR, "WITH ORDINALITY cannot be used with a column definition list");
        }
        self.defined_fields(columns.iter().filter_map(|column| Some((&column.name, column.data_type.as_ref()?))))
    }

    fn defined_fields<'s>(
        &self,
        columns: impl Iterator<Item = (&'s ast::Ident, &'s ast::DataType)>,
    ) -> Result<Arc<[Field]>> {
        let mut fields = Vec::<Field>::new();
        for (name, data_type) in columns {
            let name = normalize(name);
            if fields.iter().any(|field| field.name == name) {
                return fail(code::DUPLICATE_COLUMN, format!("column name \"{name}\" specified more than once"));
            }
            fields.push(Field { name, ty: self.named_type(data_type)? });
        }
        Ok(fields.into())
    }
}

fn is_rows_from(name: &ast::ObjectName) -> bool {
    matches!(name.0[0].as_ident(), Some(word) if word.quote_style.is_none() && word.value == ROWS_FROM)
}

/// The name of a function's only OUT parameter.
fn declared_name(call: &Expr) -> Option<&str> {
    match &call.op {
        Op::Call(function) => function.column_name(),
        Op::Routine(call) => call.column_name(),
        _ => None,
    }
}

fn types_of(fields: &[Field]) -> Vec<Type> {
    fields.iter().map(|field| field.ty.clone()).collect()
}
