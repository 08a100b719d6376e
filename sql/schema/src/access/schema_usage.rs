//! Schema USAGE for the names in new defaults, checks, generated columns and index expressions.
//!
//! These expressions are resolved and used without that check: as in PostgreSQL, their author needs USAGE
//! and their users do not. Views, policies and trigger conditions are checked by the binder that defines them.

use sql_bind::name_parts;
use sql_error::SqlError;
use sql_parser::ddl::{ColumnDef, ColumnOption};
use sql_parser::{
    ExclusionConstraint, ObjectStatement, RoutineStatement, StatementKind, TableChange, TableElement, TableStatement,
    parse_expression,
};
use sql_types::identifiers::qualified_name;
use sql_types::{PgType, from_sqlparser};
use sqlparser::ast::{self, ArrayElemTypeDef, DataType, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Visit};

use crate::context::Ddl;

/// Refuses a statement that would store an expression with a name in a schema that the current user may not use.
pub async fn require_schema_usage(ddl: &mut Ddl<'_>, kind: &StatementKind) -> Result<(), SqlError> {
    let mut names = Names::default();
    names.add_statement(kind)?;

    for parts in &names.0 {
        let [.., schema, _] = &parts[..] else { continue };
        let is_known = matches!(schema.as_str(), "pg_catalog" | "pg_temp")
            || ddl.catalog().schema(ddl.activity.database_id, schema).is_some();
        if !is_known {
            // The statement would find a schema that was created since the transaction began.
            ddl.begin_ddl().await?;
        }
        ddl.catalog().require_qualifier_usage(ddl.host.settings(), parts)?;
    }
    Ok(())
}

/// Names of functions, types, relations and operator classes, each in its parts.
#[derive(Default)]
struct Names(Vec<Vec<String>>);

impl Names {
    fn add_statement(&mut self, kind: &StatementKind) -> Result<(), SqlError> {
        match kind {
            StatementKind::Table(statement) => self.add_table_statement(statement),
            StatementKind::Type(statement) => statement.expressions().into_iter().for_each(|expr| self.add(expr)),
            StatementKind::Object(statement) => {
                let statement: &ObjectStatement = statement;
                if let ObjectStatement::Routine(RoutineStatement::Create(routine)) = statement {
                    for default in routine.parameters.iter().filter_map(|parameter| parameter.default.as_ref()) {
                        self.add(&parse_expression(default)?);
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn add_table_statement(&mut self, statement: &TableStatement) {
        statement.partition_expressions().into_iter().for_each(|expr| self.add(expr));
        match statement {
            TableStatement::Create { elements, .. } => elements.iter().for_each(|element| match element {
                TableElement::Column(column) => self.add_column(column),
                TableElement::Constraint(constraint) => self.add(constraint),
                TableElement::Exclusion(exclusion) => self.add_exclusion(exclusion),
                TableElement::Like(..) => {}
            }),
            TableStatement::CreateIndex(index) => {
                self.add(index);
                let classes = index.columns.iter().filter_map(|column| column.operator_class.as_ref());
                self.0.extend(classes.flat_map(name_parts));
            }
            TableStatement::Alter { changes, .. } => changes.iter().for_each(|change| match change {
                TableChange::AddColumn { column_def, .. } => self.add_column(column_def),
                TableChange::AddConstraint { constraint, .. } => self.add(constraint),
                TableChange::Sql(operation) => self.add(operation),
                TableChange::AddExclusion(exclusion) => self.add_exclusion(exclusion),
                _ => {}
            }),
            _ => {}
        }
    }

    fn add_column(&mut self, column: &ColumnDef) {
        self.add(column);
        for option in &column.options {
            if let ColumnOption::Default(default) = &option.option {
                self.add_cast(default, &column.data_type);
            }
        }
    }

    fn add_exclusion(&mut self, exclusion: &ExclusionConstraint) {
        self.add(&exclusion.elements);
        self.add(&exclusion.predicate);
    }

    fn add(&mut self, tree: &impl Visit) {
        sql_parser::for_each_expression(tree, |expr| match expr {
            Expr::Function(call) => self.add_call(call),
            Expr::Cast { data_type, .. } | Expr::TypedString(ast::TypedString { data_type, .. }) => {
                self.add_cast(expr, data_type);
            }
            _ => {}
        });
    }

    fn add_call(&mut self, call: &ast::Function) {
        let name = name_parts(&call.name).unwrap_or_default();
        if name.last().is_some_and(|name| matches!(name.as_str(), "nextval" | "currval" | "setval"))
            && let FunctionArguments::List(list) = &call.args
            && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(sequence))) = list.args.first()
        {
            self.add_literal(sequence);
        }
        self.0.push(name);
    }

    fn add_cast(&mut self, cast: &Expr, mut data_type: &DataType) {
        if let Ok((PgType::Regclass | PgType::Regtype | PgType::Regproc | PgType::Regprocedure, _)) =
            from_sqlparser(data_type)
        {
            self.add_literal(cast);
        }

        while let DataType::Array(ArrayElemTypeDef::SquareBracket(element, _)) = data_type {
            data_type = element;
        }
        if let DataType::Custom(name, _) = data_type {
            self.0.extend(name_parts(name));
        }
    }

    /// Adds the name in a string literal, which may be inside casts and parentheses.
    fn add_literal(&mut self, mut expr: &Expr) {
        while let Expr::Nested(inner) | Expr::Cast { expr: inner, .. } = expr {
            expr = inner;
        }
        if let Expr::Value(literal) | Expr::TypedString(ast::TypedString { value: literal, .. }) = expr
            && let Some(text) = literal.value.clone().into_string()
        {
            self.0.extend(qualified_name(&text));
        }
    }
}
