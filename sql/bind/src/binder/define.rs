//! Makes new definitions: resolves their syntax, and lowers the tree to find the errors that only lowering finds.
//!
//! The stored form is then lowered once more, so that one that could not be used is never stored.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_catalog::definition::{Definition, NodeId, Reference, Root, StoredDefinition, Tree};
use sql_catalog::{ColumnDescriptor, Dependency, Table, Updatability, ViewDefinition};
use sql_error::stack::{KEPT_LEVELS_MAX, with_room};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::{KeptQuery, check_kept, parse_view};
use sql_types::{PgType, Type};
use sqlparser::ast;

use super::Binder;
use super::query::Query;
use super::view::{SELECT, check_levels, condition_of};
use crate::errors::{Result, fail};
use crate::expressions::columns::Clause;
use crate::expressions::volatility::{any_part, converts_interval, depends_on_session, is_mutable_routine};
use crate::resolver::Resolved;
use crate::tree::{ColumnId, Expr, Traits};

/// The purpose of an expression, which decides what it may refer to. A table need not be in the catalog yet.
#[derive(Clone, Copy)]
pub enum Site<'a> {
    /// The default of a column or a domain.
    Default(&'a ColumnDescriptor),
    /// The default of a routine's parameter of this type.
    ParameterDefault(&'a Type),
    /// A table's CHECK constraint.
    Check(&'a Arc<Table>),
    /// A CHECK constraint of a domain over this type.
    DomainCheck(&'a Type),
    /// A generated column.
    Generated(&'a Arc<Table>, &'a ColumnDescriptor),
    /// A key of an index.
    IndexExpression(&'a Arc<Table>),
    /// The WHERE clause of an index.
    IndexPredicate(&'a Arc<Table>),
    /// An expression of PARTITION BY.
    PartitionKey(&'a Arc<Table>),
    /// A value of FOR VALUES, for this key column.
    PartitionBound(&'a ColumnDescriptor),
    /// An expression of CREATE STATISTICS.
    Statistics(&'a Arc<Table>),
    /// The `ttl_expiration_expression` of a table.
    Expiry(&'a Arc<Table>),
    /// The WHERE clause of a table in a publication.
    RowFilter(&'a Arc<Table>),
    /// The USING clause of ALTER COLUMN TYPE, with the column as it will be.
    Transform(&'a Arc<Table>, &'a ColumnDescriptor),
}

impl<'a> Site<'a> {
    fn name(self) -> &'static str {
        match self {
            Site::Default(_) | Site::ParameterDefault(_) => "DEFAULT expressions",
            Site::Check(_) | Site::DomainCheck(_) => "check constraint",
            Site::Expiry(_) => "row TTL",
            Site::Generated(..) => "column generation expression",
            Site::IndexExpression(_) => "index expression",
            Site::IndexPredicate(_) => "index predicate",
            Site::PartitionKey(_) => "partition key expression",
            Site::PartitionBound(_) => "partition bound",
            Site::Statistics(_) => "statistics expression",
            Site::RowFilter(_) => "WHERE",
            Site::Transform(..) => "transform expression",
        }
    }

    fn table(self) -> Option<&'a Arc<Table>> {
        match self {
            Site::Default(_) | Site::ParameterDefault(_) | Site::DomainCheck(_) | Site::PartitionBound(_) => None,
            Site::Check(table)
            | Site::Generated(table, _)
            | Site::IndexExpression(table)
            | Site::IndexPredicate(table)
            | Site::PartitionKey(table)
            | Site::Statistics(table)
            | Site::Expiry(table)
            | Site::RowFilter(table)
            | Site::Transform(table, _) => Some(table),
        }
    }

    /// An index may call a function that is not marked IMMUTABLE if its inlined body is, as in PostgreSQL.
    fn is_in_index(self) -> bool {
        matches!(self, Site::IndexExpression(_) | Site::IndexPredicate(_))
    }

    fn not_immutable<T>(self) -> Result<T> {
        if matches!(self, Site::RowFilter(_)) {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "invalid publication WHERE expression")
                .detail("User-defined or built-in mutable functions are not allowed."));
        }
        fail(code::INVALID_OBJECT_DEFINITION, format!("functions in {} must be marked IMMUTABLE", self.name()))
    }

    fn must_be_immutable(self) -> bool {
        matches!(
            self,
            Site::Generated(..)
                | Site::IndexExpression(_)
                | Site::IndexPredicate(_)
                | Site::PartitionKey(_)
                | Site::Statistics(_)
                | Site::RowFilter(_)
        )
    }
}

impl Binder<'_> {
    /// Resolves an expression in a new binder. In the bound expression that is returned too, a table's columns have
    /// their positions as IDs, and no function is inlined.
    ///
    /// # Errors
    /// Those of binding; 54001 if it nests too deeply; 42P17 if it must be immutable and is not. Stored text is exempt
    /// from that, because earlier releases checked less.
    pub fn resolve_expression(&mut self, expr: &ast::Expr, site: Site<'_>) -> Result<(Definition, Expr)> {
        check_kept(expr)?;
        self.exprs.set_clause(Clause::Plain(site.name()));
        if let Some(table) = site.table() {
            let columns = self.row_of(table);
            self.add_own_rows(table, &[(&table.name, &columns)]);
        } else if let Site::DomainCheck(ty) = site {
            self.add_domain_value(ty)?;
        }

        with_room(KEPT_LEVELS_MAX, || {
            self.exprs.is_defining = true;
            let (resolved, root) = self.resolve(|resolver| match site {
                Site::Check(_) | Site::DomainCheck(_) | Site::IndexPredicate(_) | Site::RowFilter(_) => {
                    resolver.expression_as(expr, PgType::Bool)
                }
                Site::IndexExpression(_) | Site::Statistics(_) | Site::Expiry(_) => {
                    Ok(resolver.typed_expression(expr)?.node)
                }
                Site::Default(column)
                | Site::PartitionBound(column)
                | Site::Generated(_, column)
                | Site::Transform(_, column) => resolver.expression_as(expr, column.full_type()),
                Site::ParameterDefault(ty) if !ty.base.has_no_values() => resolver.expression_as(expr, ty.clone()),
                _ => Ok(resolver.expression(expr)?.node),
            })?;
            let (tree, bound) = self
                .finish_definition(resolved, Root::Expression(root), |binder, tree| binder.bind_at(tree, root, site))?;
            let definition = Definition::from(tree);

            // Only functions that cannot be inlined count.
            self.exprs.calls_routines = false;
            let inlined = self.stored(&definition.clone().into())?;
            if site.is_in_index()
                && !self.exprs.is_stored_text
                && any_part(&bound, is_mutable_routine)
                && any_part(&inlined, depends_on_session)
            {
                return site.not_immutable();
            }
            Ok((definition, bound))
        })
    }

    fn bind_at(&mut self, tree: &Tree, root: NodeId, site: Site<'_>) -> Result<Expr> {
        let bound = match site {
            Site::Check(_) | Site::DomainCheck(_) => self.condition(tree, root, "CHECK")?,
            Site::IndexPredicate(_) => self.condition(tree, root, "WHERE")?,
            Site::RowFilter(_) => self.condition(tree, root, "PUBLICATION WHERE")?,
            Site::IndexExpression(_) | Site::Statistics(_) | Site::Expiry(_) => self.typed_expression(tree, root)?,
            _ => self.expression(tree, root)?,
        };

        // Writers compute these in the default IntervalStyle, unless the expression needs the executor.
        let has_fixed_style =
            (site.is_in_index() || matches!(site, Site::Generated(..))) && !bound.traits.has(Traits::WAITS);

        // As in PostgreSQL, the assignment cast of a generated column is not checked.
        let is_mutable = any_part(&bound, |part| {
            let is_exempt = || {
                self.exprs.is_declared_immutable(part)
                    || (has_fixed_style && converts_interval(part))
                    || (site.is_in_index() && is_mutable_routine(part))
            };
            depends_on_session(part) && !is_exempt()
        });
        if is_mutable && site.must_be_immutable() && !self.exprs.is_stored_text {
            return site.not_immutable();
        }

        match site {
            Site::Generated(_, column)
                if has_fixed_style && !self.exprs.is_stored_text && any_part(&bound, converts_interval) =>
            {
                // The check of the column's domain may need the executor.
                let assigned = self.exprs.assign(bound, column)?;
                if assigned.traits.has(Traits::WAITS) { site.not_immutable() } else { Ok(assigned) }
            }
            Site::Default(column)
            | Site::PartitionBound(column)
            | Site::Generated(_, column)
            | Site::Transform(_, column) => self.exprs.assign(bound, column),
            Site::ParameterDefault(ty) if !ty.base.has_no_values() => {
                self.exprs.assign_to(bound, ty, || "argument of DEFAULT".to_owned())
            }
            _ => Ok(bound),
        }
    }

    /// Resolves the query of the view with this OID, which is being created or replaced.
    pub fn resolve_view(&mut self, id: u32, query: &KeptQuery) -> Result<(Query, ViewDefinition)> {
        self.begin_defining(Some(id));
        self.resolve_query(id, &query.tree, parse_view(&query.text)?.levels())
    }

    pub(super) fn resolve_query(
        &mut self,
        id: u32,
        query: &ast::Query,
        levels: usize,
    ) -> Result<(Query, ViewDefinition)> {
        self.exprs.is_defining = true;
        let (resolved, root) = self.resolve(|resolver| Ok(resolver.typed_query(query)?.id))?;
        let (tree, (bound, updatability)) = self.finish_definition(resolved, Root::Query(root), |binder, tree| {
            Ok((binder.typed_query(tree, root)?, binder.updatability(tree, root)?))
        })?;

        let view =
            ViewDefinition { output_names: bound.names(), updatability, ..self.describe_tree(tree, levels, None)? };

        Binder::new(self.context, "", &[]).unchecked().view_query(id, &view)?;
        Ok((bound, view))
    }

    /// Resolves the condition of a policy or a trigger, in which a row of its table has each of these names.
    pub fn resolve_condition(
        context: FunctionContext<'_>,
        table: &Arc<Table>,
        text: &str,
        names: &[&str],
        clause: Clause,
    ) -> Result<ViewDefinition> {
        let statement = parse_view(&format!("{SELECT}{text}"))?;
        let mut binder = Binder::of_statement(context, &statement, &[]);
        binder.begin_defining(None);

        let levels = statement.levels();
        with_room(levels, || binder.resolve_over_rows(table, condition_of(&statement)?, names, clause, levels))
            .map_err(SqlError::without_position)
    }

    pub(super) fn resolve_over_rows(
        &mut self,
        table: &Arc<Table>,
        condition: &ast::Expr,
        names: &[&str],
        clause: Clause,
        levels: usize,
    ) -> Result<ViewDefinition> {
        let columns: Vec<Vec<ColumnId>> = names.iter().map(|_| self.row_of(table)).collect();
        let rows: Vec<(&str, &[ColumnId])> = names.iter().copied().zip(columns.iter().map(Vec::as_slice)).collect();
        self.add_own_rows(table, &rows);

        self.exprs.is_defining = true;
        let (resolved, root) = self.resolve(|resolver| resolver.expression_as(condition, PgType::Bool))?;
        let (tree, _) = self.finish_definition(resolved, Root::Expression(root), |binder, tree| {
            binder.conditions(tree, Some(root), clause)
        })?;
        let stored = self.describe_tree(tree, levels, Some(table))?;

        self.kept_condition(table, &stored, &rows, clause)?;
        Ok(stored)
    }

    /// Lowers a new definition with `lower`, and returns its stored form.
    pub(super) fn finish_definition<T>(
        &mut self,
        mut resolved: Resolved,
        root: Root,
        lower: impl FnOnce(&mut Self, &Tree) -> Result<T>,
    ) -> Result<(Tree, T)> {
        let lowered =
            self.in_tree(false, std::mem::take(&mut resolved.positions), |binder| lower(binder, &resolved.tree))?;
        self.exprs.is_defining = false;
        if !self.exprs.params.is_empty() {
            return fail(code::UNDEFINED_PARAMETER, format!("there is no parameter ${}", self.exprs.params.len()));
        }

        let grouped_tables = std::mem::take(&mut self.grouped_tables).into_iter().collect();
        let derivations = std::mem::take(&mut self.exprs.derivations);
        Ok((Tree { grouped_tables, derivations, ..resolved.into_stored(self.context, root)? }, lowered))
    }

    /// Wraps the tree of a view or a condition, with the summary of what it uses.
    fn describe_tree(&self, mut tree: Tree, levels: usize, owner: Option<&Arc<Table>>) -> Result<ViewDefinition> {
        check_levels(levels + self.exprs.view_levels)?;
        tree.levels = levels;

        let references = tree.references();
        let dependency = |table: &Arc<Table>| {
            let is_owner = owner.is_some_and(|owner| owner.id == table.id);
            let columns = table.columns.iter().map(|column| column.id).filter(|id| {
                references.contains(&Reference::Column(table.id, *id))
                    || (is_owner && references.contains(&Reference::OwnColumn(*id)))
            });
            (table.id, Dependency { table: table.id, columns: columns.collect(), next_column_id: table.next_column_id })
        };
        let mut reads: BTreeMap<u32, Dependency> = owner.map(dependency).into_iter().collect();
        let mut types = Vec::new();
        let mut routines = Vec::new();
        for &reference in &references {
            match reference {
                Reference::Relation(id) => reads.extend(self.context.catalog.table(id).map(dependency)),
                Reference::Type(id) => types.push(id),
                Reference::Routine(id) | Reference::Extension(id) => routines.push(id),
                _ => {}
            }
        }

        Ok(ViewDefinition {
            query: StoredDefinition::Resolved(tree.into()),
            search_path: Vec::new(),
            time_zone: String::new(),
            reads: reads.into_values().collect(),
            types,
            routines,
            is_materialized: false,
            is_populated: true,
            abbreviations: Vec::new(),
            output_names: Vec::new(),
            updatability: Updatability::Unknown,
        })
    }
}
