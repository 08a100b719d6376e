//! System tables and sequences in FROM, and the privileges on them.

use std::sync::Arc;

use sql_catalog::pg_catalog::{self, SEQUENCE_COLUMNS, SystemTable};
use sql_catalog::{Acl, BuiltIn, Privileges, READ_ALL_DATA_OID, READ_ALL_STATS_OID};
use sql_types::{Datum, PgType};

use super::Binder;
use super::item::Item;
use crate::errors::{Result, missing};
use crate::tree::{ColumnId, Effect, Expr, Node, Op, Rel};

impl Binder<'_> {
    /// `columns` has the names of the table's columns when the tree was resolved.
    pub(super) fn system_range(&mut self, schema: &str, name: &str, columns: &[String]) -> Result<(Rel, Item)> {
        let table = match self.exprs.is_stored {
            true => pg_catalog::stored_table(schema, name, columns),
            false => pg_catalog::table_in(self.exprs.catalog_version(), schema, name),
        };
        self.system_scan(table.ok_or_else(|| missing("relation"))?)
    }

    fn system_scan(&mut self, table: &'static SystemTable) -> Result<(Rel, Item)> {
        let first = self.exprs.columns.len();
        let (names, ids): (_, Vec<_>) =
            table.columns.iter().map(|column| (column.name.to_owned(), self.new_column(column.ty))).unzip();
        let key = table.columns.first().filter(|column| column.name == "oid").map(|_| first).into_iter().collect();
        let mut item = Item {
            name: Some(table.name.to_owned()),

            columns: self.named_columns(names, &ids),
            key,
            relation: Some(table.oid),
            ..Item::default()
        };

        self.exprs.calls_routines |= table.is_served_by_session();
        let mut rel = Rel::leaf(Node::System(table, first));
        if let ("pg_sequences", Some(last_value)) = (table.name, item.columns.last_mut()) {
            // The catalog puts the sequence's OID there.
            let read = Expr::new(Op::Effect(Effect::SequenceLastValue), vec![last_value.expr.clone()], PgType::Int8);
            let id = self.new_column(PgType::Int8);
            last_value.expr = self.column(id);
            rel = rel.map(vec![(id, read)]);
        }
        self.restrict_system_table(table, &item)?;
        Ok((rel, item))
    }

    /// Refuses a system table of which no column may be read. Other unreadable columns are refused when they are named.
    fn restrict_system_table(&mut self, table: &SystemTable, item: &Item) -> Result<()> {
        let catalog = self.context.catalog;
        if self.exprs.rights.checks_names && table.schema == "information_schema" {
            catalog.require_qualifier_usage(self.context.session, &[table.schema, table.name])?;
        }

        let roles = self.roles();
        let relation = BuiltIn::Relation(table.oid);
        if self.context.session.settings.has_strict_privileges()
            && !roles.has(READ_ALL_DATA_OID)
            && catalog.changed_acl(self.context.session.database_id, &relation).is_none()
        {
            self.restrict_empty_table(table, item)?;
        }
        let Err(denied) = catalog.require_on_built_in(&roles, &relation, Privileges::SELECT) else { return Ok(()) };

        let mut may_read_any = false;
        for (column, output) in BuiltIn::columns_of(table).iter().zip(&item.columns) {
            if catalog.may_on_built_in(&roles, column, Privileges::SELECT) {
                may_read_any = true;
            } else if let Some(id) = output.expr.as_column() {
                self.exprs.columns[id].refusal = Some(Arc::new(denied.clone()));
            }
        }
        if may_read_any { Ok(()) } else { Err(denied) }
    }

    /// These have no rows here, so they are public. PostgreSQL restricts them.
    fn restrict_empty_table(&mut self, table: &SystemTable, item: &Item) -> Result<()> {
        let denied = BuiltIn::Relation(table.oid).securable(&Acl(None)).denied();
        let is_about_memory = matches!(table.name, "pg_shmem_allocations" | "pg_backend_memory_contexts");
        if table.name.starts_with("_pg_") || (is_about_memory && !self.roles().has(READ_ALL_STATS_OID)) {
            return Err(denied);
        }

        let secret = item.columns.iter().find(|column| column.name == "subconninfo");
        if let Some(id) = secret.and_then(|column| column.expr.as_column()) {
            self.exprs.columns[id].refusal = Some(Arc::new(denied));
        }
        Ok(())
    }

    /// The one row of a sequence. Nothing is logged ahead here, so `log_cnt` is 0.
    pub(super) fn sequence_row(&mut self, id: u32) -> Result<(Rel, Item)> {
        let sequence = self.context.catalog.sequence(id).ok_or_else(|| missing("relation"))?;

        // A view reads with its owner's privileges. Otherwise the executor checks each read for the current user.
        let is_authorized = self.exprs.views.is_within();
        let roles = if is_authorized { self.roles() } else { self.strict_roles() };
        roles.require(sequence.securable(), Privileges::SELECT)?;

        let read = |effect, ty: PgType| {
            let args = vec![Expr::constant(Datum::Oid(id), PgType::Regclass), Expr::boolean(is_authorized)];
            Expr::new(Op::Effect(effect), args, ty)
        };
        let values = [
            read(Effect::SequenceValue, PgType::Int8),
            Expr::constant(Datum::Int8(0), PgType::Int8),
            read(Effect::SequenceIsCalled, PgType::Bool),
        ];
        let ids: Vec<ColumnId> = values.iter().map(|value| self.new_column(value.ty.clone())).collect();
        let columns = self.named_columns(SEQUENCE_COLUMNS.map(|(name, _)| name.to_owned()).into(), &ids);

        let rel = Rel::default().map(ids.into_iter().zip(values).collect());
        Ok((rel, Item { name: Some(sequence.name.clone()), columns, ..Item::default() }))
    }
}
