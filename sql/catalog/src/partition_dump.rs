//! Finds the partitioned tables whose rows may belong in other partitions after a dump and restore.
//!
//! pg_dump normally loads each partition directly, which fails if the target routes a row differently. Such tables are
//! loaded through their parent instead, in both directions.

use std::sync::Arc;

use sql_context::SessionBase;
use sql_types::{Collation, PgType};

use crate::partition_map::key_orders;
use crate::{Catalog, ColumnDescriptor, Firing, PartitionStrategy, Table, TableDescriptor};

/// A transaction-local setting that [`stop_rerouting`] defines.
const REROUTING: &str = "meridian.reroute_dumped_rows";

/// Whether a new table with the same definition, here or in PostgreSQL, puts each row in the same partition.
pub fn has_portable_routing(catalog: &Catalog, database_id: u32, table: &TableDescriptor) -> bool {
    let Some(key) = &table.partition_key else { return true };
    let scalar = |column: &ColumnDescriptor| column.ty.element().unwrap_or(column.ty);

    let locale = catalog.locale_of(database_id, Collation::Default);
    let folding = locale.and_then(|locale| locale.own_folding().ok()).unwrap_or_default();
    let inputs = table.partition_inputs().filter_map(|id| table.column_by_id(id));
    let mut types = table.partition_columns().chain(inputs).map(scalar);
    if folding.case != table.text_rules.folding.case && types.any(|ty| ty == PgType::Citext || ty.is_row()) {
        return false;
    }

    if key.strategy != PartitionStrategy::Hash {
        return has_current_order(catalog, database_id, table);
    }

    // PostgreSQL hashes the OID of an enum's label, and sort keys change with the version of ICU. Tables and dumps of
    // cluster version 5 have another hash for oidvector.
    table.partition_columns().enumerate().all(|(at, column)| {
        let is_vector = matches!(column.ty, PgType::OidVector | PgType::OidVectorArray);
        scalar(column).category() != 'E' && table.partition_collation(at).collator.is_none() && !is_vector
    })
}

/// The ancestor that must route the rows which a dump has for this partition. `None` unless the session is loading a dump.
pub fn loading_root<'a>(catalog: &'a Catalog, session: &SessionBase, table: &Table) -> Option<&'a Arc<Table>> {
    if !table.is_partition() || !is_loading_dump(session) || session.settings.changed(REROUTING) == Some("off") {
        return None;
    }
    // With --disable-triggers, a dump disables only the named partition's triggers. Those of its siblings must not fire.
    if table.triggers.iter().any(|trigger| trigger.firing == Firing::Disabled) {
        return None;
    }

    let ancestors = catalog.partition_ancestors(table);
    ancestors.into_iter().rfind(|ancestor| !has_portable_routing(catalog, session.database_id, ancestor))
}

/// Makes [`loading_root`] return `None` for the rest of the transaction.
pub fn stop_rerouting(session: &SessionBase) {
    session.asked_settings.ask(REROUTING, "off", true);
}

/// Whether a session has the settings that every dump starts with.
fn is_loading_dump(session: &SessionBase) -> bool {
    ["check_function_bodies", "row_security"].iter().all(|name| session.settings.changed(name) == Some("off"))
        && session.search_path.iter().all(|schema| schema.is_empty() || *schema == session.temporary_schema)
}

/// A table keeps the order of its key across upgrades, and when it is restored into a database with another locale.
fn has_current_order(catalog: &Catalog, database_id: u32, table: &TableDescriptor) -> bool {
    let mut recreated = table.clone();
    recreated.text_rules.orders_like_queries = true;
    recreated.text_rules.collator = catalog.collator(database_id, Collation::Default).ok().flatten();
    if let Some(key) = &mut recreated.partition_key {
        key.collations.clear();
    }
    key_orders(catalog, table).ok() == key_orders(catalog, &recreated).ok()
}
