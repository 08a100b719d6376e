//! Fields of rows, and subscripts.

use std::sync::Arc;

use sql_catalog::definition::{FieldOwner, FieldRef, NodeKind, Subscript};
use sql_error::code;
use sql_types::{PgType, Type};
use sqlparser::ast::{self, AccessExpr, Expr as Ast};

use super::{Resolver, Value};
use crate::errors::{Result, fail};
use crate::expressions::columns::Output;
use crate::names::normalize;

impl<'a> Resolver<'a> {
    /// A value with the subscripts and fields that follow it.
    pub(super) fn indirection(&mut self, root: &'a Ast, mut chain: &'a [AccessExpr]) -> Result<Value> {
        let mut value = match root {
            Ast::Identifier(first) => {
                let mut parts = vec![first.clone()];
                while let [AccessExpr::Dot(Ast::Identifier(part)), rest @ ..] = chain {
                    parts.push(part.clone());
                    chain = rest;
                }
                self.identifier(&parts)?
            }
            other => self.expression(other)?,
        };

        let is_subscript = |access: &AccessExpr| matches!(access, AccessExpr::Subscript(_));
        for accesses in chain.chunk_by(|one, next| is_subscript(one) && is_subscript(next)) {
            value = match &accesses[0] {
                AccessExpr::Dot(Ast::Identifier(name)) => self.selected_field(value, &normalize(name))?,
                AccessExpr::Dot(other) => {
                    return fail(code::SYNTAX_ERROR, format!("syntax error at or near \"{other}\""));
                }
                AccessExpr::Subscript(_) => self.subscripted(value, accesses)?,
            };
        }
        Ok(value)
    }

    /// The fields that `t.*` or `(row).*` stands for in a list of values. `None` for other syntax.
    pub(super) fn expanded(&mut self, syntax: &'a Ast) -> Result<Option<Vec<Value>>> {
        let fields = match syntax {
            Ast::QualifiedWildcard(name, _) => self.qualified_star(name)?,
            Ast::CompoundFieldAccess { root, access_chain }
                if let [chain @ .., AccessExpr::Dot(Ast::Wildcard(_))] = &access_chain[..] =>
            {
                self.require_types()?;
                let row = self.indirection(root, chain)?;
                self.all_fields(&row)?
            }
            _ => return Ok(None),
        };
        Ok(Some(fields.into_iter().map(|(_, value)| value).collect()))
    }

    /// The entries of VALUES or of a row constructor.
    pub(super) fn value_list(&mut self, entries: impl IntoIterator<Item = &'a Ast>) -> Result<Vec<Value>> {
        let mut values = Vec::new();
        for entry in entries {
            match self.expanded(entry)? {
                Some(fields) => values.extend(fields),
                None => values.push(self.expression(entry)?),
            }
        }
        Ok(values)
    }

    /// `(value).name`.
    fn selected_field(&mut self, row: Value, name: &str) -> Result<Value> {
        self.require_types()?;

        // A definition then depends on the column alone, not on the whole row.
        if let NodeKind::WholeRow(range) = self.tree[row.node].kind
            && self.exprs.is_defining
            && let Some(column) = self.item_of(range).and_then(|item| item.columns.iter().find(|own| own.name == name))
        {
            let column = column.clone();
            self.tree.nodes.pop();
            return Ok(self.column_value(&column));
        }
        self.field(&row, name).or_else(|missing| self.computed_field(row, name, missing))
    }

    /// REQUIRES: the row has its type.
    pub(super) fn field(&mut self, row: &Value, name: &str) -> Result<Value> {
        let ty = self.exprs.with_fields(&row.expr.ty);
        if !ty.base.is_row() {
            let message = format!("column notation .{name} applied to type {}, which is not a composite type", ty.base);
            return fail(code::WRONG_OBJECT_TYPE, message);
        }

        match ty.fields.iter().flat_map(|fields| fields.iter()).position(|field| field.name == name) {
            Some(index) => self.field_at(row, index, name),
            None if ty.base != PgType::Record => {
                fail(code::UNDEFINED_COLUMN, format!("column \"{name}\" not found in data type {}", ty.base))
            }
            None => fail(code::UNDEFINED_COLUMN, format!("could not identify column \"{name}\" in record data type")),
        }
    }

    /// `(row).*`: consecutive nodes that share their operand. REQUIRES: the row has its type.
    pub(super) fn all_fields(&mut self, row: &Value) -> Result<Vec<(String, Value)>> {
        let fields = self.exprs.fields_of(&row.expr)?.into_iter().enumerate();
        fields.map(|(index, Output { name, .. })| self.field_at(row, index, &name).map(|value| (name, value))).collect()
    }

    fn field_at(&mut self, row: &Value, index: usize, name: &str) -> Result<Value> {
        let field = self.field_reference(&row.expr.ty, index, name);
        let expr = self.exprs.field(row.expr.clone(), &field)?;
        Ok(self.add_built(NodeKind::Field(field), vec![row.node], expr))
    }

    /// A definition refers to a declared field by its ID, which survives a rename.
    pub(super) fn field_reference(&self, row: &Type, index: usize, name: &str) -> FieldRef {
        let declared = || {
            // Two tables may have equal columns, so the shared allocation identifies the row type.
            let is_same =
                |other: &Type| other.fields.as_ref().zip(row.fields.as_ref()).is_some_and(|(a, b)| Arc::ptr_eq(a, b));
            let relation = self.row_types.iter().find(|(other, _)| is_same(other));

            let catalog = self.context.catalog;
            let owner = catalog.field_owner(row.base).or(relation.map(|(_, id)| FieldOwner::Relation(*id)))?;
            Some(FieldRef::Declared(owner, catalog.declared_fields(owner).get(index)?.0))
        };
        self.exprs.is_defining.then(declared).flatten().unwrap_or_else(|| FieldRef::Anonymous(index, name.to_owned()))
    }

    pub(super) fn subscripted(&mut self, container: Value, chain: &'a [AccessExpr]) -> Result<Value> {
        let ty = container.expr.ty.base.is_array().then_some(PgType::Int4);
        let (mut subscripts, mut operands) = (Vec::new(), vec![container]);
        for access in chain {
            subscripts.push(match access {
                AccessExpr::Subscript(ast::Subscript::Index { index }) => {
                    operands.extend(self.settled([index], ty)?);
                    Subscript::Index
                }
                AccessExpr::Subscript(ast::Subscript::Slice { lower_bound, upper_bound, stride: None }) => {
                    operands.extend(self.settled(lower_bound.iter().chain(upper_bound), ty)?);
                    Subscript::Slice { has_lower: lower_bound.is_some(), has_upper: upper_bound.is_some() }
                }
                _ => return fail(code::SYNTAX_ERROR, "syntax error at or near \":\""),
            });
        }
        self.operation(NodeKind::Subscripts(subscripts), operands)
    }
}
