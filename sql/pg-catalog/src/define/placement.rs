//! A table's locality, partitions and zones, for SHOW CREATE.

use kv_types::zone::ZoneOptions;
use sql_catalog::{IndexDescriptor, REGION_COLUMN, Table, TableLocality};
use sql_context::names::quote_identifier;
use sql_parser::StatementKind;

use super::column_names;

/// The LOCALITY clause, with a space before it.
pub(super) fn locality_clause(table: &Table) -> String {
    let locality = match (&table.locality, table.region_column()) {
        (TableLocality::Global, _) => "GLOBAL".to_owned(),
        (TableLocality::PrimaryRegion, _) => "REGIONAL BY TABLE IN PRIMARY REGION".to_owned(),
        (TableLocality::Region(region), _) => format!("REGIONAL BY TABLE IN {}", quote_identifier(region)),
        // Without AS, the column would get a default.
        (_, Some(column)) if column.name == REGION_COLUMN && column.default.is_some() => "REGIONAL BY ROW".to_owned(),
        (TableLocality::ByRow(id), _) => format!("REGIONAL BY ROW AS {}", column_names(table, &[*id])),
    };
    format!(" LOCALITY {locality}")
}

/// PARTITION BY and CONFIGURE ZONE statements. Zones that follow from the locality need none.
pub(super) fn statements(table: &Table) -> Vec<String> {
    let table_target = format!("TABLE {}", quote_identifier(&table.name));
    let mut statements = Vec::from_iter(configure_zone(&table_target, &table.zone));

    for index in table.all_indexes() {
        let index_target = format!("INDEX {}", quote_identifier(&index.name));
        statements.extend(configure_zone(&index_target, &index.zone));

        let target = if index.id == table.primary.id { &table_target } else { &index_target };
        statements.extend(partition_by(target, table, index));
        for partition in &index.partitions {
            let target = format!("PARTITION {} OF {target}", quote_identifier(&partition.name));
            statements.extend(configure_zone(&target, &partition.zone));
        }
    }
    statements
}

fn configure_zone(target: &str, zone: &ZoneOptions) -> Option<String> {
    let variables =
        Vec::from_iter(zone.iter().map(|(name, value)| format!("{name} = '{}'", value.replace('\'', "''"))));
    (!variables.is_empty()).then(|| format!("ALTER {target} CONFIGURE ZONE USING {}", variables.join(", ")))
}

fn partition_by(target: &str, table: &Table, index: &IndexDescriptor) -> Option<String> {
    let method = if index.partitions.first()?.values.starts_with("FROM") { "RANGE" } else { "LIST" };
    let partitions = index
        .partitions
        .iter()
        .map(|part| format!("PARTITION {} VALUES {}", quote_identifier(&part.name), part.values));
    let partitions = Vec::from_iter(partitions).join(",\n    ");
    let statement = |count: usize| {
        let columns = column_names(table, &Vec::from_iter(index.column_ids().take(count)));
        format!("ALTER {target} PARTITION BY {method} ({columns}) (\n    {partitions}\n)")
    };

    // The descriptor does not store the number of partitioning columns, but each value list has as many entries.
    Some(statement(values_per_row(&statement(1)).unwrap_or(1)))
}

fn values_per_row(statement: &str) -> Option<usize> {
    let parsed = sql_parser::parse(statement).ok()?;
    let StatementKind::PartitionBy { by, .. } = &**parsed.first()?.kind else { return None };
    by.values.iter().flatten().map(Vec::len).find(|count| *count > 0)
}
