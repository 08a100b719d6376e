//! Turns syntax into resolved definitions: binds it with a [`Recording`], then runs the [`Builder`].
//!
//! Each new definition is bound once from its stored form, so that one that could not be used is never stored.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_catalog::definition::{Definition, NodeKind, Reference, Root, StoredDefinition, Tree};
use sql_catalog::{ColumnDescriptor, Dependency, Table, Updatability, ViewDefinition};
use sql_error::stack::{KEPT_LEVELS_MAX, with_room};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::{KeptQuery, check_kept, parse_view};
use sql_types::Type;
use sqlparser::ast;

use super::builder::Builder;
use super::recording::Recording;
use super::scope::Item;
use super::view::{SELECT, check_levels, condition_of};
use super::volatility::{any_part, converts_interval, depends_on_session, is_mutable_routine};
use super::{Binder, Clause, Output, Query, Result, fail};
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
    /// The USING clause of ALTER COLUMN TYPE, with the column as it will be.
    Transform(&'a Arc<Table>, &'a ColumnDescriptor),
}

impl<'a> Site<'a> {
    fn name(self) -> &'static str {
        match self {
            Site::Default(_) | Site::ParameterDefault(_) => "DEFAULT expressions",
            Site::Check(_) | Site::DomainCheck(_) => "check constraint",
            Site::Generated(..) => "column generation expression",
            Site::IndexExpression(_) => "index expression",
            Site::IndexPredicate(_) => "index predicate",
            Site::PartitionKey(_) => "partition key expression",
            Site::PartitionBound(_) => "partition bound",
            Site::Statistics(_) => "statistics expression",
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
            | Site::Transform(table, _) => Some(table),
        }
    }

    /// An index may call a function that is not marked IMMUTABLE if its inlined body is, as in PostgreSQL.
    fn is_in_index(self) -> bool {
        matches!(self, Site::IndexExpression(_) | Site::IndexPredicate(_))
    }

    fn not_immutable<T>(self) -> Result<T> {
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
        self.scope().clause = Clause::Plain(site.name());

        with_room(KEPT_LEVELS_MAX, || {
            let (bound, recording) = self.recorded(|binder| binder.bind_at(expr, site))?;

            let mut builder = Builder::new(self.context, self.annotations, &recording);
            if site.table().is_some() {
                builder.add_owner(None);
            }
            builder.tree.root = Root::Expression(builder.expression(expr)?);
            let definition = Definition::from(builder.tree);

            // Only functions that cannot be inlined count.
            self.calls_routines = false;
            let inlined = self.stored(&definition.clone().into())?;
            if site.is_in_index()
                && !self.is_stored_text
                && any_part(&bound, is_mutable_routine)
                && any_part(&inlined, depends_on_session)
            {
                return site.not_immutable();
            }
            Ok((definition, bound))
        })
    }

    fn bind_at(&mut self, expr: &ast::Expr, site: Site<'_>) -> Result<Expr> {
        if let Some(table) = site.table() {
            let columns = self.row_of(table);
            self.add_own_rows(table, &[(&table.name, &columns)])?;
        } else if let Site::DomainCheck(ty) = site {
            let id = self.new_column(self.checked_type(ty)?);
            let mut value = self.column(id);
            self.record_reference(&mut value, || Some(NodeKind::DomainValue));
            self.add_item(
                Item { columns: vec![Output { name: "value".to_owned(), expr: value }], ..Item::default() },
                None,
            )?;
        }

        let bound = match site {
            Site::Check(_) | Site::DomainCheck(_) => self.condition(expr, "CHECK")?,
            Site::IndexPredicate(_) => self.condition(expr, "WHERE")?,
            Site::IndexExpression(_) | Site::Statistics(_) => self.bind_resolved(expr)?,
            _ => self.bind(expr)?,
        };

        // Writers compute these in the default IntervalStyle, unless the expression needs the executor.
        let has_fixed_style =
            (site.is_in_index() || matches!(site, Site::Generated(..))) && !bound.traits.has(Traits::WAITS);

        // As in PostgreSQL, the assignment cast of a generated column is not checked.
        let is_mutable = any_part(&bound, |part| {
            let is_exempt = || {
                self.is_declared_immutable(part)
                    || (has_fixed_style && converts_interval(part))
                    || (site.is_in_index() && is_mutable_routine(part))
            };
            depends_on_session(part) && !is_exempt()
        });
        if is_mutable && site.must_be_immutable() && !self.is_stored_text {
            return site.not_immutable();
        }

        match site {
            Site::Generated(_, column)
                if has_fixed_style && !self.is_stored_text && any_part(&bound, converts_interval) =>
            {
                // The check of the column's domain may need the executor.
                let assigned = self.assign(bound, column)?;
                if assigned.traits.has(Traits::WAITS) { site.not_immutable() } else { Ok(assigned) }
            }
            Site::Default(column)
            | Site::PartitionBound(column)
            | Site::Generated(_, column)
            | Site::Transform(_, column) => self.assign(bound, column),
            Site::ParameterDefault(ty) if !ty.base.has_no_values() => {
                self.assign_to(bound, ty, || "argument of DEFAULT".to_owned())
            }
            _ => Ok(bound),
        }
    }

    /// Resolves the query of the view with this OID, which is being created or replaced.
    pub fn resolve_view(&mut self, id: u32, query: &KeptQuery) -> Result<(Query, ViewDefinition)> {
        self.begin_resolving(Some(id));
        self.resolve_query(id, &query.tree, parse_view(&query.text)?.levels())
    }

    /// Resolves the legacy text of a view as it was meant when it was written.
    pub fn resolve_legacy_view(
        context: FunctionContext<'_>,
        id: u32,
        legacy: &ViewDefinition,
    ) -> Result<ViewDefinition> {
        if legacy.query.resolved().is_some() {
            return Ok(legacy.clone());
        }

        let (_, resolved) = Binder::new(context, "", &[]).unchecked().within_view(id, legacy, |inner, query| {
            let levels = inner.begin_resolving(None);
            inner.resolve_query(id, query, levels)
        })?;
        Ok(ViewDefinition { is_materialized: legacy.is_materialized, is_populated: legacy.is_populated, ..resolved })
    }

    fn resolve_query(&mut self, id: u32, query: &ast::Query, levels: usize) -> Result<(Query, ViewDefinition)> {
        let (bound, recording) = self.recorded(|binder| binder.resolved_query(query))?;
        let updatability = self.updatability(query)?;

        let mut builder = Builder::new(self.context, self.annotations, &recording);
        builder.tree.root = Root::Query(builder.query(query)?);
        let view = ViewDefinition {
            output_names: bound.names(),
            updatability,
            ..self.describe_tree(builder.tree, levels, None)?
        };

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
        binder.begin_resolving(None);

        let levels = statement.levels();
        with_room(levels, || binder.resolve_over_rows(table, condition_of(&statement)?, names, clause, levels))
            .map_err(SqlError::without_position)
    }

    /// Resolves the legacy text of such a condition as it was meant when it was written.
    pub fn resolve_legacy_condition(
        context: FunctionContext<'_>,
        table: &Arc<Table>,
        legacy: &ViewDefinition,
        names: &[&str],
        clause: Clause,
    ) -> Result<ViewDefinition> {
        if legacy.query.resolved().is_some() {
            return Ok(legacy.clone());
        }

        Binder::new(context, "", &[]).unchecked().within_condition(table, legacy, |inner, condition| {
            let levels = inner.begin_resolving(None);
            inner.resolve_over_rows(table, condition, names, clause, levels)
        })
    }

    fn resolve_over_rows(
        &mut self,
        table: &Arc<Table>,
        condition: &ast::Expr,
        names: &[&str],
        clause: Clause,
        levels: usize,
    ) -> Result<ViewDefinition> {
        let columns: Vec<Vec<ColumnId>> = names.iter().map(|_| self.row_of(table)).collect();
        let rows: Vec<(&str, &[ColumnId])> = names.iter().copied().zip(columns.iter().map(Vec::as_slice)).collect();
        let (_, recording) = self.recorded(|binder| binder.condition_over(table, condition, &rows, clause))?;

        let mut builder = Builder::new(self.context, self.annotations, &recording);
        for name in names {
            builder.add_owner(Some(*name).filter(|name| names.len() > 1 || *name != table.name));
        }
        builder.tree.root = Root::Expression(builder.expression(condition)?);
        let stored = self.describe_tree(builder.tree, levels, Some(table))?;

        self.kept_condition(table, &stored, &rows, clause)?;
        Ok(stored)
    }

    pub(super) fn recorded<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<(T, Recording)> {
        self.recording = Some(Box::default());
        let bound = bind(self);
        let recording = self.recording.take().unwrap_or_default().into_inner();

        let bound = bound?;
        if !self.params.is_empty() {
            return fail(code::UNDEFINED_PARAMETER, format!("there is no parameter ${}", self.params.len()));
        }
        Ok((bound, recording))
    }

    /// Wraps the tree of a view or a condition, with the summary of what it uses.
    fn describe_tree(&self, mut tree: Tree, levels: usize, owner: Option<&Arc<Table>>) -> Result<ViewDefinition> {
        check_levels(levels + self.view_levels)?;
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
