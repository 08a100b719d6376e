//! Applies a LOCALITY clause to a table's descriptor.

use sql_bind::normalize;
use sql_catalog::definition::{Call, CallSyntax, Callee, Definition, NodeKind, Root, Tree};
use sql_catalog::{ColumnDescriptor, EXPIRATION_COLUMN, REGION_COLUMN, REGION_TYPE, TableLocality};
use sql_error::{SqlError, code};
use sql_parser::{LocalityClause, syntax};
use sql_types::PgType;
use sqlparser::ast::{CastKind, DataType, Expr, Ident};

use super::{TableBuilder, missing_column};
use crate::objects::region_type::{no_regions, require_region};

impl TableBuilder<'_> {
    /// Sets the locality, and adjusts the indexes to it. REGIONAL BY ROW adds its hidden column if that is missing.
    pub fn set_locality(&mut self, clause: &LocalityClause) -> Result<(), SqlError> {
        let catalog = self.context.catalog.clone();
        let database = &self.context.session.database;
        let regions = catalog.regions_of(&self.table).ok_or_else(|| no_regions(database))?;
        if catalog.is_temporary(self.table.schema_id) {
            return Err(SqlError::unsupported("LOCALITY for a temporary table"));
        }
        let ty = catalog.type_by_id(regions.type_id).ok_or_else(|| {
            SqlError::new(code::UNDEFINED_OBJECT, format!("type \"{REGION_TYPE}\" was dropped with its schema"))
                .hint("CREATE SCHEMA public or ALTER DATABASE ... SET PRIMARY REGION creates it again.")
        })?;

        self.table.locality = match clause {
            LocalityClause::Global => TableLocality::Global,
            LocalityClause::ByTable(None) => TableLocality::PrimaryRegion,
            LocalityClause::ByTable(Some(region)) => {
                require_region(database, regions, region)?;
                TableLocality::Region(region.clone())
            }
            LocalityClause::ByRow(column) => TableLocality::ByRow(self.region_column(column.as_ref(), ty.pg_type())?),
        };

        for index in std::iter::once(&mut self.table.primary).chain(&mut self.table.indexes) {
            index.follow_locality(&self.table.locality);
        }
        Ok(())
    }

    /// Finds or adds the region column, and returns its ID. Like a primary key column, it becomes NOT NULL.
    fn region_column(&mut self, named: Option<&Ident>, ty: PgType) -> Result<u32, SqlError> {
        if self.table.view.is_some() {
            return Err(SqlError::unsupported("REGIONAL BY ROW for a materialized view"));
        }
        if let Some(index) = self.table.all_indexes().find(|index| !index.partitions.is_empty()) {
            return Err(SqlError::unsupported("REGIONAL BY ROW for a table with partitions")
                .hint(format!("Remove the partitions of index \"{}\" with PARTITION BY NOTHING.", index.name)));
        }

        let name = named.map_or_else(|| REGION_COLUMN.to_owned(), normalize);
        if named.is_none() && self.table.column(&name).is_none() {
            self.add_plain_column(&name, &ty.into())?.hidden = true;
        }

        let column = self.column_mut(&name).map_err(|_| missing_column(&name, false))?;
        if column.full_type().declared() != ty {
            let message = format!("region column \"{name}\" must be of type {REGION_TYPE}");
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
        }
        if named.is_none() && column.generated.is_none() {
            column.default.get_or_insert_with(|| gateway_default(ty).into());
        }
        column.nullable = false;
        Ok(column.id)
    }

    /// Applies NOT VISIBLE.
    pub(super) fn hide_column(&mut self, name: &str) -> Result<(), SqlError> {
        let column = self.column_mut(name)?.clone();
        let is_expiry = self.table.expire_after().is_some() && column.name == EXPIRATION_COLUMN;
        if !self.holds_region(&column) && !is_expiry {
            return Err(SqlError::unsupported(format!("NOT VISIBLE for a column that is not of type {REGION_TYPE}")));
        }
        self.column_mut(name)?.hidden = true;
        Ok(())
    }

    /// Whether a column is declared as the region enum.
    pub(super) fn holds_region(&self, column: &ColumnDescriptor) -> bool {
        self.context.catalog.is_region_type(column.full_type().declared().oid())
    }
}

/// Casts the literal results of a CASE. CockroachDB gives them the type of the generated column; PostgreSQL makes them text.
pub(super) fn with_typed_results(mut expr: Expr, data_type: &DataType) -> Expr {
    let mut pending = vec![&mut expr];
    while let Some(result) = pending.pop() {
        match result {
            Expr::Value(_) => {
                *result = syntax::cast(CastKind::DoubleColon, Box::new(result.clone()), data_type.clone())
            }
            Expr::Nested(inner) => pending.push(inner),
            Expr::Case { conditions, else_result, .. } => {
                pending.extend(conditions.iter_mut().map(|when| &mut when.result).chain(else_result.as_deref_mut()));
            }
            _ => {}
        }
    }
    expr
}

/// `default_to_database_primary_region(gateway_region())::crdb_internal_region`.
fn gateway_default(ty: PgType) -> Definition {
    let call = |name: &str| NodeKind::Call(Box::new(Call::new(Callee::BuiltIn(name.to_owned()), CallSyntax::Plain)));

    let mut tree = Tree::default();
    let gateway = tree.add(call("gateway_region"), Vec::new(), PgType::Text);
    let region = tree.add(call("default_to_database_primary_region"), vec![gateway], PgType::Text);
    tree.root = Root::Expression(tree.add(NodeKind::Cast, vec![region], ty));
    tree.into()
}
