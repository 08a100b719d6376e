//! How a published table maps to a local one. Tables and columns are matched by name.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_catalog::definition::{Callee, NodeKind};
use sql_catalog::{
    Catalog, ColumnDescriptor, Firing, IndexDescriptor, IndexMethod, RelationRef, SubscriptionDescriptor, Table,
};
use sql_error::{SqlError, code};
use sql_types::PgType;
use sql_upstream::pgoutput::Relation;
use sql_upstream::quote_identifier;

use crate::batch::Rules;

/// A local table that the subscription may write.
pub(crate) struct LocalTable {
    pub table: Arc<Table>,
    /// Its qualified and quoted name.
    pub name: String,
    /// The role that writes it.
    pub role: u32,
}

/// A local table with the columns of a [`Relation`], under one version of the catalog.
pub(crate) struct Target {
    pub local: LocalTable,
    pub relation: Arc<Relation>,
    /// The local column for each of the relation's.
    pub columns: Vec<ColumnDescriptor>,
    /// How its changes may be combined.
    pub rules: Rules,
    /// Whether each column is in a B-tree index, so that its type has an equality that a search can use.
    pub is_indexed: Vec<bool>,
    /// Whether each column's type has a user's cast from text, which must not be applied to published values.
    pub has_user_cast: Vec<bool>,
    /// Each change is a statement. Routines or another subscribed table may depend on its order among the changes of other
    /// tables, or its values cannot be passed as text.
    pub is_sequential: bool,
    /// A trigger may suppress its changes.
    pub has_before_trigger: bool,
    /// The qualified names of its deferrable unique and exclusion constraints.
    pub deferrable: Vec<String>,
}

/// Finds the local table with a published table's name.
pub(crate) fn find_table(catalog: &Catalog, database: u32, schema: &str, name: &str) -> Result<Arc<Table>, SqlError> {
    let found = catalog.schema(database, schema).and_then(|schema| catalog.relation(schema.id, name));
    let table = if let Some(RelationRef::Table(id)) = found { catalog.table(id) } else { None };
    table.filter(|table| table.view.is_none()).cloned().ok_or_else(|| {
        let message = format!("logical replication target relation \"{schema}.{name}\" does not exist");
        SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
    })
}

/// Whether a trigger of the table or of one of its partitions fires for replicated changes.
pub(crate) fn fires_triggers(catalog: &Catalog, table: &Arc<Table>) -> bool {
    partitions(catalog, table).iter().flat_map(|table| &table.triggers).any(|trigger| fires(trigger.firing))
}

impl LocalTable {
    /// # Errors
    /// If the subscription's owner may not act as the table's, or row security applies.
    pub fn new(catalog: &Catalog, subscription: &SubscriptionDescriptor, table: Arc<Table>) -> Result<Self, SqlError> {
        let role = if subscription.options.runs_as_owner { subscription.owner } else { table.owner };
        if !catalog.may_become(subscription.owner, role, subscription.database_id) {
            let (owner, role) = (catalog.role_name(subscription.owner), catalog.role_name(role));
            return Err(SqlError::denied(format!("role \"{owner}\" cannot SET ROLE to \"{role}\"")));
        }

        let roles = catalog.enabled_roles(role, subscription.database_id);
        if let Some(secured) = partitions(catalog, &table).iter().find(|table| roles.is_subject_to_policies(table)) {
            let message = format!(
                "user \"{}\" cannot replicate into relation with row-level security enabled: \"{}\"",
                catalog.role_name(role),
                secured.name
            );
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }
        Ok(LocalTable { name: qualified(catalog, table.schema_id, &table.name), table, role })
    }

    /// Its name for UPDATE, DELETE and TRUNCATE. Inheritance children are replicated on their own.
    pub fn only(&self) -> String {
        if self.table.is_partitioned() { self.name.clone() } else { format!("ONLY {}", self.name) }
    }

    /// The local columns with the published names.
    ///
    /// # Errors
    /// 55000 if one is missing, or if a row's region would be that of the job's node.
    pub fn columns(&self, names: &[&str]) -> Result<Vec<ColumnDescriptor>, SqlError> {
        let find = |name: &&str| {
            self.table.column(name).filter(|column| column.is_nameable()).cloned().ok_or_else(|| {
                let message = format!(
                    "logical replication target relation \"{}\" is missing replicated column: \"{name}\"",
                    self.table.name
                );
                SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint("Add the column to the subscriber.")
            })
        };
        let columns = names.iter().map(find).collect::<Result<Vec<_>, _>>()?;

        if let Some(region) = self.table.region_column()
            && columns.iter().all(|column| column.id != region.id)
            && defaults_to_gateway(region)
        {
            let message = format!("cannot replicate into table \"{}\": its rows have no region", self.table.name);
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .detail(format!("Column \"{}\" is not published, and defaults to the region of a node.", region.name))
                .hint("Publish the column, make it a generated column, or give it a constant default."));
        }
        Ok(columns)
    }
}

impl Target {
    pub fn new(
        catalog: &Catalog,
        database: u32,
        local: LocalTable,
        relation: Arc<Relation>,
        is_subscribed: impl Fn(u32) -> bool,
    ) -> Result<Self, SqlError> {
        let columns = local.columns(&Vec::from_iter(relation.columns.iter().map(|column| column.name.as_str())))?;
        let tables = partitions(catalog, &local.table);
        let indexes = || tables.iter().flat_map(|table| table.all_indexes().map(move |index| (&**table, index)));

        let key = unique_key(&local.table, &relation);
        let (mut guarded, mut has_other_keys) = (BTreeSet::new(), false);
        for (table, index) in indexes().filter(|(table, index)| is_constraining(table, index)) {
            let positions = positions(table, index, &relation).filter(|_| index.predicate.is_none());
            if positions.is_none() || positions != key {
                has_other_keys = true;
                guarded.extend(positions.unwrap_or_else(|| (0..columns.len()).collect()));
            }
        }

        let is_indexed = |column: &ColumnDescriptor| {
            indexes().any(|(table, index)| {
                let is_named = |id| table.column_by_id(id).is_some_and(|own| own.name == column.name);
                index.method == IndexMethod::Btree
                    && index.exclusion.is_none()
                    && index.declared_column_ids().any(is_named)
            })
        };
        let triggers = || tables.iter().flat_map(|table| &table.triggers).filter(|trigger| fires(trigger.firing));
        let deferrable = indexes().filter(|(_, index)| !index.deferrability.is_immediate());
        let user_cast = |column: &ColumnDescriptor| catalog.user_cast(database, PgType::Text, column.ty);
        let has_user_cast =
            Vec::from_iter(columns.iter().map(|column| user_cast(column).is_some_and(|cast| cast.function.is_some())));
        Ok(Target {
            is_indexed: columns.iter().map(is_indexed).collect(),
            is_sequential: triggers().any(|trigger| trigger.is_for_each_row)
                || has_user_cast.contains(&true)
                || tables.iter().any(|table| table.names_routines)
                || catalog.partition_ancestors(&local.table).iter().any(|ancestor| is_subscribed(ancestor.id)),
            has_before_trigger: triggers().any(|trigger| trigger.is_for_each_row && trigger.is_before),
            deferrable: deferrable.map(|(table, index)| qualified(catalog, table.schema_id, &index.name)).collect(),
            rules: Rules { key, guarded: Vec::from_iter(guarded), keeps_order: has_other_keys, may_merge: true },
            has_user_cast,
            local,
            relation,
            columns,
        })
    }
}

/// The table with all its partitions.
fn partitions(catalog: &Catalog, table: &Arc<Table>) -> Vec<Arc<Table>> {
    if table.is_partitioned() {
        catalog.table_tree(table.id).into_iter().cloned().collect()
    } else {
        vec![table.clone()]
    }
}

fn fires(firing: Firing) -> bool {
    matches!(firing, Firing::Replica | Firing::Always)
}

fn qualified(catalog: &Catalog, schema_id: u32, name: &str) -> String {
    let schema = catalog.schema_by_id(schema_id).map_or("", |schema| &schema.name);
    format!("{}.{}", quote_identifier(schema), quote_identifier(name))
}

fn defaults_to_gateway(column: &ColumnDescriptor) -> bool {
    let gateway = Callee::BuiltIn("gateway_region".to_owned());
    column.default.as_ref().and_then(|default| default.resolved()).is_some_and(|default| {
        default.nodes.iter().any(|node| matches!(&node.kind, NodeKind::Call(call) if call.callee == gateway))
    })
}

/// Whether an index can make one row's change depend on another's.
fn is_constraining(table: &Table, index: &IndexDescriptor) -> bool {
    let is_row_id = index.id == table.primary.id && !table.has_primary_key;
    (index.unique && !is_row_id) || index.exclusion.is_some()
}

/// The relation's columns that an index consists of; `None` if it has others, or computed ones.
fn positions(table: &Table, index: &IndexDescriptor, relation: &Relation) -> Option<Vec<usize>> {
    let position = |id| {
        let column = table.column_by_id(id).filter(|column| column.generated.is_none())?;
        relation.columns.iter().position(|published| published.name == column.name)
    };
    index.declared_column_ids().map(position).collect()
}

/// The columns of a local unique key that lies within the publisher's replica identity.
fn unique_key(table: &Table, relation: &Relation) -> Option<Vec<usize>> {
    let is_key = |index: &&IndexDescriptor| {
        let is_required = |id| table.column_by_id(id).is_some_and(|column| !column.nullable);
        index.has_unique_keys() && index.predicate.is_none() && index.declared_column_ids().all(is_required)
    };
    let preferred = table.all_indexes().filter(|index| index.is_replica_identity);
    let keys = preferred.chain(table.all_indexes()).filter(is_key);
    keys.filter_map(|index| positions(table, index, relation))
        .find(|key| !key.is_empty() && key.iter().all(|position| relation.columns[*position].is_identity))
}
