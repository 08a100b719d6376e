//! SHOW.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use sql_bind::{find_table, name_parts};
use sql_catalog::{Catalog, KeyFormatter, RelationRef, Table};
use sql_context::settings::{Definition, definitions, shown_name};
use sql_context::{Column, Row};
use sql_error::{SqlError, code};
use sql_execute::RowStream;
use sql_parser::StatementKind;
use sql_pg_catalog::{Printer, create_statement};
use sql_schema::cluster::RangeView;
use sql_types::{Datum, PgType};
use sqlparser::ast;

use super::super::{Outcome, RowsTag, Session};

/// A range that serves fewer requests a second is not hot.
const REQUESTS_SHOWN_MIN: f64 = 1.0;

/// What the rows of a SHOW consist of.
pub(super) fn columns(kind: &StatementKind) -> Option<Arc<[Column]>> {
    let texts = |names: &[&str]| -> Option<Arc<[Column]>> {
        Some(names.iter().map(|name| Column::computed(*name, PgType::Text)).collect())
    };
    match kind {
        StatementKind::ShowSetting { name } if name == "all" => texts(&["name", "setting", "description"]),
        StatementKind::ShowSetting { name } => texts(&[&shown_name(name)]),
        StatementKind::ShowRanges { .. } => Some(Arc::from([
            Column::computed("range_id", PgType::Int8),
            Column::computed("start_key", PgType::Text),
            Column::computed("end_key", PgType::Text),
            Column::computed("replicas", PgType::Text),
            Column::computed("voting_replicas", PgType::Text),
            Column::computed("live_voters", PgType::Text),
            Column::computed("leaseholder", PgType::Int8),
            Column::computed("bytes", PgType::Int8),
            Column::computed("keys", PgType::Int8),
            Column::computed("requests_per_second", PgType::Float8),
        ])),
        StatementKind::ShowNodes => Some(Arc::from([
            Column::computed("node_id", PgType::Int8),
            Column::computed("address", PgType::Text),
            Column::computed("locality", PgType::Text),
            Column::computed("is_live", PgType::Bool),
            Column::computed("membership", PgType::Text),
            Column::computed("replicas", PgType::Int8),
            Column::computed("leases", PgType::Int8),
            Column::computed("bytes", PgType::Int8),
            Column::computed("requests_per_second", PgType::Int8),
            Column::computed("build", PgType::Text),
            Column::computed("binary_version", PgType::Int8),
            Column::computed("store_version", PgType::Int8),
            Column::computed("cluster_version", PgType::Int8),
        ])),
        StatementKind::ShowObjects { what, .. } => match *what {
            "tables" | "sequences" => texts(&["schema_name", "name", "type", "owner"]),
            "schemas" => texts(&["schema_name", "owner"]),
            "databases" => texts(&["database_name", "owner"]),
            "indexes" => texts(&["table_name", "index_name", "unique", "columns"]),
            "columns" => texts(&["column_name", "data_type", "nullable", "default"]),
            "create" => texts(&["table_name", "create_statement"]),
            _ => texts(&["user_name"]),
        },
        _ => None,
    }
}

impl Session {
    pub(super) async fn show(&mut self, kind: &StatementKind) -> Result<Outcome, SqlError> {
        let rows = match kind {
            StatementKind::ShowSetting { name } if name == "all" => {
                let row = |known: &Definition| {
                    Ok(vec![text(known.name), text(self.settings.show(known.name)?), text(known.description())])
                };
                let catalog = self.catalog();
                let version = self.settings.frequent().postgres_version;
                let visible = definitions()
                    .filter(|known| known.is_listed_in(version))
                    .filter(|known| catalog.require_to_show(self.settings.base(), known.name).is_ok());
                visible.map(row).collect::<Result<_, SqlError>>()?
            }
            StatementKind::ShowSetting { name } => {
                self.catalog().require_to_show(self.settings.base(), name)?;
                vec![vec![text(self.settings.show(name)?)]]
            }
            StatementKind::ShowRanges { table, locality, hot } => {
                self.ranges(table.as_ref(), locality.as_deref(), *hot).await?
            }
            StatementKind::ShowNodes => self
                .shared
                .cluster
                .nodes()
                .into_iter()
                .map(|node| {
                    vec![
                        Datum::Int8(node.node_id as i64),
                        Datum::Text(node.address),
                        Datum::Text(node.locality),
                        Datum::Bool(node.live),
                        text(node.membership),
                        number(node.replicas),
                        number(node.leases),
                        number(node.bytes),
                        number(node.requests),
                        Datum::Text(node.build),
                        Datum::Int8(node.binary_version.into()),
                        Datum::Int8(node.store_version.into()),
                        Datum::Int8(node.cluster_version.into()),
                    ]
                })
                .collect(),
            StatementKind::ShowObjects { what, table } => self.objects(what, table.as_ref())?,
            _ => return Err(SqlError::internal("not a SHOW statement")),
        };
        Ok(Outcome::Rows {
            columns: columns(kind).unwrap_or_else(|| Arc::from([])),
            rows: RowStream::few(rows),
            tag: RowsTag::Fixed("SHOW"),
        })
    }

    /// The ranges, all of them in key order or only those that serve something, the busiest first; with a locality, those that
    /// have a replica there.
    async fn ranges(
        &mut self,
        table: Option<&ast::ObjectName>,
        locality: Option<&str>,
        hot: bool,
    ) -> Result<Vec<Row>, SqlError> {
        let (mut ranges, mut is_complete) = (Vec::new(), true);
        for (start, end) in self.shown_spans(table)? {
            let listed = self.shared.cluster.ranges(start.clone(), end.clone()).await?;
            is_complete &= RangeView::cover(&listed, &start, &end);
            ranges.extend(listed);
        }
        if !is_complete {
            let warning = SqlError::new(code::WARNING, "some ranges are not listed");
            self.warning(warning.detail("The range directory has yet to learn of a split or a merge."));
        }
        ranges.dedup_by_key(|range| range.range_id);

        if let Some(locality) = locality {
            let mut nodes = self.shared.cluster.nodes();
            nodes.retain(|node| locality.split(',').all(|tier| node.locality.split(',').any(|own| own == tier.trim())));
            ranges.retain(|range| nodes.iter().any(|node| range.replicas.contains(&node.node_id)));
        }
        if hot {
            ranges.retain(|range| range.requests.is_some_and(|requests| requests >= REQUESTS_SHOWN_MIN));
            ranges.sort_by(|one, other| other.requests.partial_cmp(&one.requests).unwrap_or(std::cmp::Ordering::Equal));
        }
        let catalog = self.running(Arc::from([])).catalog;
        let keys = KeyFormatter::new(&catalog, self.settings.base());
        let nodes =
            |ids: &[u64]| Datum::Text(format!("{{{}}}", ids.iter().map(u64::to_string).collect::<Vec<_>>().join(",")));
        Ok(ranges
            .into_iter()
            .map(|range| {
                vec![
                    Datum::Int8(range.range_id as i64),
                    Datum::Text(keys.key(&range.start)),
                    Datum::Text(keys.end(&range.end)),
                    nodes(&range.replicas),
                    nodes(&range.voters),
                    range.live_voters.as_deref().map_or(Datum::Null, nodes),
                    number(range.leaseholder),
                    number(range.bytes),
                    number(range.keys),
                    range.requests.map_or(Datum::Null, |requests| Datum::Float8((requests * 10.0).round() / 10.0)),
                ]
            })
            .collect())
    }

    /// The spans of a table or an index and of its partitions, in order; without a name, the whole keyspace.
    pub(super) fn shown_spans(&self, name: Option<&ast::ObjectName>) -> Result<Vec<(Bytes, Bytes)>, SqlError> {
        let Some(name) = name else { return Ok(vec![(kv_types::keys::MIN.into(), kv_types::keys::MAX.into())]) };
        let running = self.running(Arc::from([]));
        let (table, index) = sql_schema::table_or_index(&running.catalog, &running.view, name)?;

        let mut spans: Vec<_> = match index {
            None => running.catalog.with_partitions(table.id).iter().map(|table| table.span()).collect(),
            Some(index) => {
                let copies = running.catalog.part_tree(table.id, index.id).into_iter();
                copies
                    .filter_map(|(table, id)| Some(table.index_span(table.all_indexes().find(|own| own.id == id)?)))
                    .collect()
            }
        };
        spans.sort();
        Ok(spans)
    }

    pub(super) fn shown_table(&self, name: &ast::ObjectName) -> Result<Arc<Table>, SqlError> {
        let running = self.running(Arc::from([]));
        find_table(&running.catalog, &running.view, &name_parts(name)?)
    }

    fn objects(&self, what: &str, table: Option<&ast::ObjectName>) -> Result<Vec<Row>, SqlError> {
        let running = self.running(Arc::from([]));
        let (catalog, database) = (&running.catalog, running.view.database_id);
        let schemas = || catalog.schemas().filter(move |schema| schema.database_id == database && !schema.is_hidden());
        let owner = |id: u32| Datum::Text(catalog.role_name(id));
        Ok(match what {
            "databases" => {
                let mut rows: Vec<Row> = catalog
                    .listed_databases()
                    .map(|database| vec![text(&database.name), owner(database.owner)])
                    .collect();
                rows.sort_by(|left, right| left[0].as_str().cmp(&right[0].as_str()));
                rows
            }
            "schemas" => schemas().map(|schema| vec![text(&schema.name), owner(schema.owner)]).collect(),
            "tables" | "sequences" => {
                let mut rows = Vec::new();
                for schema in schemas() {
                    for (name, relation) in catalog.relations_in(schema.id) {
                        let kind = match relation {
                            RelationRef::Table(id) if what == "tables" => {
                                catalog.table(id).map_or("table", |table| table.kind().name())
                            }
                            RelationRef::Sequence(_) => "sequence",
                            RelationRef::Composite(_) => "type",
                            _ => continue,
                        };
                        if what == "tables" || kind == "sequence" {
                            let owner = owner_of(catalog, relation).map_or(Datum::Null, owner);
                            rows.push(vec![text(&schema.name), text(name), text(kind), owner]);
                        }
                    }
                }
                rows
            }
            "users" | "roles" => {
                let roles = catalog.roles().filter(|role| !role.name.starts_with("pg_"));
                roles.map(|role| &role.name).collect::<BTreeSet<_>>().into_iter().map(|name| vec![text(name)]).collect()
            }
            _ => {
                let name = table.ok_or_else(|| SqlError::syntax(format!("SHOW {what} needs FROM and a table")))?;
                let table = sql_bind::find_relation(catalog, &running.view, &name_parts(name)?)?;
                about_table(&table, what, &running.functions().to_owned())
            }
        })
    }
}

fn owner_of(catalog: &Catalog, relation: RelationRef) -> Option<u32> {
    match relation {
        RelationRef::Table(id) | RelationRef::Index { table: id, .. } => catalog.table(id).map(|table| table.owner),
        RelationRef::Sequence(id) => catalog.sequence(id).map(|sequence| sequence.owner),
        RelationRef::Composite(id) => catalog.type_by_id(id).map(|ty| ty.owner),
    }
}

fn about_table(table: &Table, what: &str, context: &sql_catalog::pg_catalog::Context) -> Vec<Row> {
    let context = &sql_pg_catalog::legacy::with_resolved(context, [table.id]);
    let table = context.catalog.table(table.id).map_or(table, |resolved| resolved);

    match what {
        "indexes" => table
            .primary_key()
            .into_iter()
            .chain(&table.indexes)
            .map(|index| {
                let columns: Vec<String> = table
                    .index_positions(index)
                    .iter()
                    .skip(index.implicit_columns)
                    .map(|at| Printer(context).column_label(table, &table.columns[*at]))
                    .collect();
                let unique = if index.unique { "t" } else { "f" };
                vec![text(&table.name), text(&index.name), text(unique), text(&columns.join(", "))]
            })
            .collect(),
        "columns" => table
            .visible_positions
            .iter()
            .map(|at| {
                let column = &table.columns[*at];
                let default = column
                    .default
                    .as_ref()
                    .map_or(Datum::Null, |value| text(&Printer(context).expression(value, None)));
                let nullable = if column.nullable { "t" } else { "f" };
                vec![
                    text(&column.name),
                    text(&context.type_declaration(column.full_type().declared(), column.typmod)),
                    text(nullable),
                    default,
                ]
            })
            .collect(),
        _ => vec![vec![text(&table.name), text(&create_statement(context, table))]],
    }
}

fn number(value: Option<u64>) -> Datum {
    value.map_or(Datum::Null, |value| Datum::Int8(value as i64))
}

fn text(value: &str) -> Datum {
    Datum::Text(value.to_owned())
}
