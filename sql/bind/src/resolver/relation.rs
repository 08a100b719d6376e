//! The names in FROM: WITH queries, system tables, tables, views and sequences.

use sql_catalog::definition::{RangeKind, Sample};
use sql_catalog::pg_catalog::{self, SystemTable};
use sql_catalog::{RelationRef, Table};
use sql_error::{SqlError, code};
use sql_types::{PgType, Type};
use sqlparser::ast;
use sqlparser::tokenizer::Location;

use super::Resolver;
use super::scope::{Item, SYSTEM_COLUMNS};
use crate::errors::{Result, fail, placed};
use crate::names::{name_parts, undefined_table};

/// What such a name refers to.
enum Relation<'a> {
    /// A WITH item or a transition table, with its columns and the number of those that `*` stands for.
    WithItem(Vec<(String, Type)>, usize),
    System(&'static SystemTable),
    Table(&'a Table),
    Sequence(u32),
}

impl<'a> Resolver<'a> {
    /// The next range entry and its item, for a name in FROM.
    pub(super) fn named_range(
        &mut self,
        name: &ast::ObjectName,
        is_only: bool,
        sample: Option<&'a ast::TableSampleKind>,
    ) -> Result<(RangeKind, Item<'a>)> {
        let mut parts = name_parts(name)?;
        let location = name.0[0].as_ident().map_or(Location::empty(), |first| first.span.start);
        let relation = self.relation(&parts).map_err(|error| placed(error, self.input.text, location))?;

        if sample.is_some() && !matches!(relation, Relation::Table(table) if !table.is_plain_view()) {
            let message = "TABLESAMPLE clause can only be applied to tables and materialized views";
            return fail(code::FEATURE_NOT_SUPPORTED, message);
        }
        let siblings = self.scope().items.len();
        let sample =
            sample.map(|sample| self.without_items(siblings, |resolver| resolver.sample(sample))).transpose()?;

        let name = parts.pop().unwrap_or_default();
        let (kind, item) = match relation {
            Relation::WithItem(columns, listed) => {
                let mut columns = self.numbered_columns(columns);
                let hidden = columns.split_off(listed);
                (RangeKind::Cte(name.clone()), Item { columns, hidden, ..Item::default() })
            }
            Relation::System(table) => {
                let kind = RangeKind::System { schema: table.schema.to_owned(), name: table.name.to_owned() };
                (kind, self.system_item(table))
            }
            Relation::Table(table) => {
                (RangeKind::Relation { id: table.id, is_only, sample }, self.table_item(table, self.next_range()))
            }
            Relation::Sequence(id) => {
                let columns = self.numbered_columns(pg_catalog::SEQUENCE_COLUMNS.map(|(name, ty)| (name, ty.into())));
                let schema =
                    self.context.catalog.sequence(id).and_then(|sequence| self.schema_name(sequence.schema_id));
                (RangeKind::Sequence(id), Item { columns, schema, ..Item::default() })
            }
        };
        Ok((kind, Item { name: Some(name.into()), ..item }))
    }

    fn system_item(&mut self, table: &'static SystemTable) -> Item<'a> {
        Item {
            columns: self.numbered_columns(table.columns.iter().map(|column| (column.name, column.ty.into()))),
            schema: Some(table.schema),
            relation: Some(table.oid),
            system_columns: match table.kind {
                'v' => &[],
                _ => SYSTEM_COLUMNS,
            },
            ..Item::default()
        }
    }

    fn sample(&mut self, syntax: &'a ast::TableSampleKind) -> Result<Sample> {
        let (ast::TableSampleKind::AfterTableAlias(sample) | ast::TableSampleKind::BeforeTableAlias(sample)) = syntax;
        let quantity = sample.quantity.as_ref().ok_or_else(|| SqlError::internal("TABLESAMPLE has no percentage"))?;

        Ok(Sample {
            is_bernoulli: sample.name == Some(ast::TableSampleMethod::Bernoulli),
            percentage: self.expression_as(&quantity.value, PgType::Float8)?,
            seed: sample.offset.as_ref().map(|seed| self.expression_as(seed, PgType::Float8)).transpose()?,
        })
    }

    fn relation(&self, parts: &[String]) -> Result<Relation<'a>> {
        if let [only] = parts
            && let Some((columns, listed)) = self.with_item_columns(only)?
        {
            return Ok(Relation::WithItem(columns, listed));
        }

        let (catalog, session) = (self.context.catalog, self.context.session);
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let path = &self.path_for(parts[0]);
        let system_table = |schema: &str, name: &str| pg_catalog::table_in(self.exprs.catalog_version(), schema, name);
        let system = match parts[..] {
            [only] if !path.iter().any(|schema| schema == "pg_catalog") => {
                system_table("pg_catalog", only).filter(|table| !table.is_searched_last())
            }
            [schema, last] => system_table(schema, last),
            [database, schema, last] if self.is_current_database(database) => system_table(schema, last),
            [.., schema, last] if self.exprs.is_stored_text => system_table(schema, last),
            _ => None,
        };
        if let Some(table) = system.filter(|table| table.extension().is_none()) {
            if self.exprs.rights.checks_names {
                catalog.require_qualifier_usage(session, &parts)?;
            }
            return Ok(Relation::System(table));
        }
        if let [.., schema, _] = parts[..]
            && let Some(schema) = catalog.schema(session.database_id, schema)
        {
            self.require_schema_usage(schema.id)?;
            if let Some(view) = self.extension_view(&parts)
                && catalog.yields_to_system_table(session, self.exprs.variables.routine_id(), schema.id, view.name)
            {
                return Ok(Relation::System(view));
            }
        }
        match catalog.resolve_in_query(session.database_id, path, &parts)? {
            Some(RelationRef::Table(id)) => {
                Ok(Relation::Table(catalog.table(id).ok_or_else(|| SqlError::internal("a name leads to no table"))?))
            }
            Some(RelationRef::Index { .. }) => {
                Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("cannot open relation \"{}\"", parts.join(".")))
                    .detail("This operation is not supported for indexes."))
            }
            Some(RelationRef::Composite(_)) => {
                fail(code::WRONG_OBJECT_TYPE, format!("\"{}\" is a composite type", parts.join(".")))
            }
            Some(RelationRef::Sequence(id)) => Ok(Relation::Sequence(id)),
            None => match path
                .iter()
                .map(String::as_str)
                .chain(["pg_catalog"])
                .find_map(|schema| system_table(schema, parts[0]))
            {
                Some(table) if parts.len() == 1 && table.extension().is_none() => Ok(Relation::System(table)),
                _ if let Some(view) = self.extension_view(&parts) => Ok(Relation::System(view)),
                _ => Err(undefined_table(&parts.join("."))),
            },
        }
    }

    /// The view of this name, if an extension of the database provides it.
    fn extension_view(&self, parts: &[&str]) -> Option<&'static SystemTable> {
        let (name, qualifiers) = parts.split_last()?;
        let view = pg_catalog::table_in(self.exprs.catalog_version(), "pg_catalog", name)?;
        let home = self.schema_name(self.context.to_owned().extension_schema(view)?)?;
        qualifiers.last().is_none_or(|schema| [view.schema, home].contains(schema)).then_some(view)
    }

    /// The schemas to search for a relation of this name.
    fn path_for(&self, name: &str) -> Vec<String> {
        let session = self.context.session;
        let is_searched = |schema: &&String| {
            let schema = self.context.catalog.schema(session.database_id, schema);
            schema.is_none_or(|schema| {
                self.may_use_schema(schema.id)
                    && !self.has_later_relation(schema.id, name)
                    && !self.context.catalog.yields_to_system_table(
                        session,
                        self.exprs.variables.routine_id(),
                        schema.id,
                        name,
                    )
            })
        };
        session.search_path.iter().filter(is_searched).cloned().collect()
    }

    /// Whether a schema has a relation of this name that the text of a view did not find at creation.
    fn has_later_relation(&self, schema_id: u32, name: &str) -> bool {
        self.exprs.views.legacy().is_some_and(|legacy| match self.context.catalog.relation(schema_id, name) {
            Some(RelationRef::Table(id)) => legacy.dependency_on(id).is_none(),
            other => other.is_some(),
        })
    }
}
