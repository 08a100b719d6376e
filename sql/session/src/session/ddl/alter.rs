//! ALTER TABLE.

use std::sync::Arc;

use sql_bind::tree::EvalContext;
use sql_bind::{find_type, name_parts, normalize};
use sql_catalog::{Descriptor, Table, TableDescriptor};
use sql_context::names::is_named;
use sql_error::{SqlError, code};
use sql_execute::codec::decode_row;
use sql_execute::dml::clauses::find_column;
use sql_execute::dml::rules::{Rules, default_of};
use sql_functions::FunctionContext;
use sql_parser::Statement;
use sql_types::numeric::precision_and_scale;
use sql_types::{Datum, PgType, Type, to_text};
use sqlparser::ast::{
    self, AlterColumnOperation, AlterTableOperation as Operation, ColumnOption, RenameTableNameKind, TableConstraint,
};
use txn::ScanRequest;

use super::backfill::{Fill, null_in};
use super::build::{TableBuilder, name_of_column};
use super::create::storage_parameters;
use super::index_definition::IndexDefinition;
use super::{exists_already, place, role_named};
use crate::session::{Outcome, Session, done};

impl Session {
    pub(super) async fn alter_table(
        &mut self,
        statement: &Statement,
        alter: &ast::AlterTable,
    ) -> Result<Outcome, SqlError> {
        let parts = name_parts(&alter.name)?;
        self.handle().await?;
        let mut table = match self.table_to_change(&parts).await {
            Err(error) if alter.if_exists && error.code == code::UNDEFINED_TABLE => {
                self.notice(format!("relation \"{}\" does not exist, skipping", parts.join(".")));
                return done("ALTER TABLE");
            }
            found => found?,
        };
        for operation in &alter.operations {
            table = self.alter_once(statement, table, operation).await?;
        }
        done("ALTER TABLE")
    }

    async fn alter_once(
        &mut self,
        statement: &Statement,
        table: Arc<Table>,
        operation: &Operation,
    ) -> Result<Arc<Table>, SqlError> {
        match operation {
            Operation::AddColumn { if_not_exists, column_def, .. } => {
                if *if_not_exists && table.column(&normalize(&column_def.name)).is_some() {
                    let name = normalize(&column_def.name);
                    self.notice(format!("column \"{name}\" of relation \"{}\" already exists, skipping", table.name));
                    return Ok(table);
                }
                self.add_column(statement, &table, column_def).await
            }
            Operation::DropColumn { column_names, if_exists, .. } => {
                let mut table = table;
                for name in column_names {
                    table = self.drop_column(&table, &normalize(name), *if_exists).await?;
                }
                Ok(table)
            }
            Operation::AddConstraint { constraint: TableConstraint::Check(check), not_valid } => {
                self.add_check(statement, &table, check, *not_valid).await
            }
            Operation::AddConstraint { constraint, not_valid: true } => {
                Err(SqlError::unsupported(format!("{constraint} NOT VALID")))
            }
            Operation::AddConstraint { constraint, .. } => self.add_constraint(statement, &table, constraint).await,
            Operation::ValidateConstraint { name } => self.validate_constraint(&table, &normalize(name)).await,
            Operation::DropConstraint { if_exists, name, .. } => {
                self.drop_constraint(&table, &normalize(name), *if_exists).await
            }
            Operation::RenameColumn { old_column_name, new_column_name } => {
                let old = normalize(old_column_name);
                let missing = |_| SqlError::new(code::UNDEFINED_COLUMN, format!("column \"{old}\" does not exist"));
                let position = find_column(&table, &old).map_err(missing)?;
                let new = name_of_column(new_column_name)?;
                if table.column(&new).is_some() {
                    return Err(duplicate_column(&table, &new));
                }
                if !table.checks.is_empty() {
                    return Err(SqlError::unsupported("renaming a column of a table with CHECK constraints"));
                }
                let mut descriptor = table.descriptor().clone();
                descriptor.columns[position].name = new;
                self.put_table(descriptor).await
            }
            Operation::RenameTable { table_name } => {
                let (RenameTableNameKind::As(name) | RenameTableNameKind::To(name)) = table_name;
                let (_, catalog, view) = self.ddl();
                let (_, name) = place(&catalog, &view, name)?;
                if catalog.relation(table.schema_id, &name).is_some() {
                    return Err(exists_already(&name));
                }
                super::user_type::check_no_type(&catalog, table.schema_id, &name)?;
                let mut descriptor = table.descriptor().clone();
                descriptor.name = name;
                self.put_table(descriptor).await
            }
            Operation::AlterColumn { column_name, op } => {
                self.alter_column(statement, &table, &normalize(column_name), op).await
            }
            Operation::OwnerTo { new_owner } => self.set_owner(&table, new_owner).await,
            Operation::SetOptionsParens { options } => {
                storage_parameters(options)?;
                Ok(table)
            }
            Operation::ReplicaIdentity { identity: ast::ReplicaIdentity::Default } => Ok(table),
            other => Err(SqlError::unsupported(format!("ALTER TABLE {other}"))),
        }
    }

    async fn set_owner(&mut self, table: &Arc<Table>, owner: &ast::Owner) -> Result<Arc<Table>, SqlError> {
        let mut descriptor = table.descriptor().clone();
        descriptor.owner = match owner {
            ast::Owner::Ident(role) => role_named(role)?,
            _ => self.view().user.clone(),
        };
        self.put_table(descriptor).await
    }

    async fn add_column(
        &mut self,
        statement: &Statement,
        table: &Arc<Table>,
        definition: &ast::ColumnDef,
    ) -> Result<Arc<Table>, SqlError> {
        let name = normalize(&definition.name);
        if table.column(&name).is_some() {
            return Err(duplicate_column(table, &name));
        }
        let makes_key = definition
            .options
            .iter()
            .any(|option| matches!(option.option, ColumnOption::PrimaryKey(_) | ColumnOption::Unique(_)));
        let (_, catalog, view) = self.ddl();
        let manager = self.shared.manager.clone();
        let mut builder = TableBuilder::of(table.descriptor().clone(), &view, &catalog, statement);
        builder.add_column(definition, &manager).await?;
        builder.verify_checks()?;
        for sequence in std::mem::take(&mut builder.sequences) {
            self.put_descriptor(Descriptor::Sequence(sequence)).await?;
        }
        let mut descriptor = builder.table;
        let (_, catalog, view) = self.ddl();
        let column = descriptor.columns.last_mut().ok_or_else(|| SqlError::internal("no column was added"))?;
        let default = default_of(column, &catalog, &view)?;
        if !default.is_volatile() && !makes_key {
            let value = match default.eval(&EvalContext::new(FunctionContext { catalog: &catalog, session: &view })) {
                // A domain refuses only what a row would get.
                Err(error) if error.code.starts_with("23") && !self.has_rows(table).await? => Datum::Null,
                value => value?,
            };
            let plain = sql_types::TypeSettings::default();
            column.missing = (!value.is_null()).then(|| to_text(&value, column.ty, column.typmod, &plain));
            let refuses_null = !column.nullable && value.is_null();
            let column_name = column.name.clone();
            if (refuses_null || !descriptor.checks.is_empty()) && self.has_rows(table).await? {
                if refuses_null {
                    return Err(null_in(&column_name, &table.name));
                }
                let new = self.put_table(descriptor).await?;
                return self.verify_rows(&new).await.map(|()| new);
            }
            return self.put_table(descriptor).await;
        }
        self.rewrite(table, descriptor, Some(default)).await
    }

    /// Gives the table new places, and fills them from the old; a new last column gets the value of `default` in each row.
    async fn rewrite(
        &mut self,
        table: &Arc<Table>,
        mut descriptor: TableDescriptor,
        default: Option<sql_bind::tree::Expr>,
    ) -> Result<Arc<Table>, SqlError> {
        let old: Vec<u32> = table.all_indexes().map(|index| index.index_id).collect();
        self.move_indexes(&mut descriptor).await?;
        let new = self.put_table(descriptor).await?;
        self.begin_indexes(&new).await?;
        old.into_iter().for_each(|index| self.mark_stale(table.id, index));
        if default.is_some() && self.has_rows(table).await? {
            return Err(SqlError::unsupported(
                "adding a column whose default differs from row to row, or which is a key, to a table that has rows",
            ));
        }
        self.backfill(table, &new, &Fill::Rows).await?;
        Ok(new)
    }

    pub(super) async fn drop_column(
        &mut self,
        table: &Arc<Table>,
        name: &str,
        if_exists: bool,
    ) -> Result<Arc<Table>, SqlError> {
        let Some(column) = table.column(name).filter(|column| !column.hidden) else {
            if if_exists {
                self.notice(format!("column \"{name}\" of relation \"{}\" does not exist, skipping", table.name));
                return Ok(table.clone());
            }
            return find_column(table, name).map(|_| table.clone());
        };
        let id = column.id;
        if table.primary.columns.iter().any(|part| part.column_id == id) {
            return Err(SqlError::unsupported("dropping a column of the primary key"));
        }
        let mut descriptor = table.descriptor().clone();
        let (gone, kept): (Vec<_>, Vec<_>) =
            descriptor.indexes.drain(..).partition(|index| index.columns.iter().any(|part| part.column_id == id));
        descriptor.indexes = kept;
        descriptor.columns.retain(|column| column.id != id);
        // A check that no longer binds was about the column.
        let (_, catalog, view) = self.ddl();
        let mut checks = std::mem::take(&mut descriptor.checks);
        checks.retain(|check| {
            let alone = TableDescriptor { checks: vec![check.clone()], ..descriptor.clone() };
            Rules::bind(&Table::new(alone, table.valid_from).into(), &catalog, &view).is_ok()
        });
        descriptor.checks = checks;
        if let Some(sequence) = column.sequence_id {
            self.delete_descriptor(sequence).await?;
        }
        for index in gone {
            self.mark_stale(table.id, index.index_id);
        }
        self.put_table(descriptor).await
    }

    async fn add_constraint(
        &mut self,
        statement: &Statement,
        table: &Arc<Table>,
        constraint: &TableConstraint,
    ) -> Result<Arc<Table>, SqlError> {
        let (_, catalog, view) = self.ddl();
        let manager = self.shared.manager.clone();
        let mut builder = TableBuilder::of(table.descriptor().clone(), &view, &catalog, statement);
        match constraint {
            TableConstraint::PrimaryKey(primary) => {
                builder
                    .set_primary(IndexDefinition::of_primary_key(primary, &statement.annotations)?, &manager)
                    .await?;
                let mut descriptor = builder.table;
                // The hidden row ID has served its purpose.
                descriptor.columns.retain(|column| !column.hidden);
                self.rewrite(table, descriptor, None).await
            }
            TableConstraint::Unique(unique) => {
                self.add_index(statement, table, IndexDefinition::of_unique(unique, &statement.annotations)?).await
            }
            other => Err(SqlError::unsupported(format!("ADD {other}"))),
        }
    }

    async fn add_check(
        &mut self,
        statement: &Statement,
        table: &Arc<Table>,
        check: &ast::CheckConstraint,
        not_valid: bool,
    ) -> Result<Arc<Table>, SqlError> {
        let (_, catalog, view) = self.ddl();
        let manager = self.shared.manager.clone();
        let mut builder = TableBuilder::of(table.descriptor().clone(), &view, &catalog, statement);
        builder.add_constraint(&TableConstraint::Check(check.clone()), &manager).await?;
        builder.verify_checks()?;
        if let Some(added) = builder.table.checks.last_mut() {
            added.not_valid = not_valid;
        }
        let new = self.put_table(builder.table).await?;
        if !not_valid {
            self.verify_rows(&new).await?;
        }
        Ok(new)
    }

    async fn validate_constraint(&mut self, table: &Arc<Table>, name: &str) -> Result<Arc<Table>, SqlError> {
        let mut descriptor = table.descriptor().clone();
        let Some(check) = descriptor.checks.iter_mut().find(|check| is_named(&check.name, name)) else {
            let message = format!("constraint \"{name}\" of relation \"{}\" does not exist", table.name);
            return Err(match table.all_indexes().any(|index| index.constraint && index.name == name) {
                true => SqlError::new(
                    code::WRONG_OBJECT_TYPE,
                    format!(
                        "constraint \"{name}\" of relation \"{}\" is not a foreign key or check constraint",
                        table.name
                    ),
                ),
                false => SqlError::new(code::UNDEFINED_OBJECT, message),
            });
        };
        if !std::mem::take(&mut check.not_valid) {
            return Ok(table.clone());
        }
        let new = self.put_table(descriptor).await?;
        self.verify_rows(&new).await?;
        Ok(new)
    }

    async fn drop_constraint(
        &mut self,
        table: &Arc<Table>,
        name: &str,
        if_exists: bool,
    ) -> Result<Arc<Table>, SqlError> {
        let mut descriptor = table.descriptor().clone();
        if descriptor.has_primary_key && descriptor.primary.name == name {
            return Err(SqlError::unsupported("dropping a primary key"));
        }
        let checks = descriptor.checks.len();
        descriptor.checks.retain(|check| !is_named(&check.name, name));
        let index = descriptor.indexes.iter().position(|index| index.constraint && is_named(&index.name, name));
        match index {
            Some(at) => {
                let index = descriptor.indexes.remove(at);
                self.mark_stale(table.id, index.index_id);
            }
            None if descriptor.checks.len() < checks => {}
            None if if_exists => {
                self.notice(format!("constraint \"{name}\" of relation \"{}\" does not exist, skipping", table.name));
                return Ok(table.clone());
            }
            None => {
                return Err(SqlError::new(
                    code::UNDEFINED_OBJECT,
                    format!("constraint \"{name}\" of relation \"{}\" does not exist", table.name),
                ));
            }
        }
        self.put_table(descriptor).await
    }

    async fn alter_column(
        &mut self,
        statement: &Statement,
        table: &Arc<Table>,
        name: &str,
        operation: &AlterColumnOperation,
    ) -> Result<Arc<Table>, SqlError> {
        let position = find_column(table, name)?;
        let mut descriptor = table.descriptor().clone();
        let column = &mut descriptor.columns[position];
        match operation {
            AlterColumnOperation::SetDefault { value } => {
                sql_parser::check_kept(value)?;
                column.default = Some(value.to_string());
                let (_, catalog, view) = self.ddl();
                let builder = TableBuilder::of(table.descriptor().clone(), &view, &catalog, statement);
                builder.verify_default(name, value)?;
            }
            AlterColumnOperation::DropDefault => column.default = None,
            AlterColumnOperation::DropNotNull => {
                if table.primary.columns.iter().any(|part| part.column_id == column.id) {
                    return Err(SqlError::new(
                        code::INVALID_TABLE_DEFINITION,
                        format!("column \"{name}\" is in a primary key"),
                    ));
                }
                column.nullable = true;
            }
            AlterColumnOperation::SetNotNull => {
                column.nullable = false;
                let new = Arc::new(Table::new(descriptor.clone(), table.valid_from));
                self.verify_rows(&new).await?;
            }
            AlterColumnOperation::SetDataType { data_type, using: None, .. } => {
                let (_, catalog, view) = self.ddl();
                let Type { base: ty, typmod, domain, .. } = find_type(&catalog, &view, data_type)?;
                let wider = ty == column.ty && holds_all(ty, column.typmod, typmod)
                    || matches!(
                        (column.ty, ty),
                        (PgType::Int2, PgType::Int4 | PgType::Int8) | (PgType::Int4, PgType::Int8)
                    )
                    || column.ty.is_string() && ty == PgType::Text;
                if !wider || ty == PgType::Bpchar || domain.is_some_and(|domain| Some(domain) != column.domain) {
                    return Err(SqlError::unsupported("changing a column's type where rows must be rewritten"));
                }
                (column.ty, column.typmod, column.domain) = (ty, typmod, domain);
            }
            other => return Err(SqlError::unsupported(format!("ALTER COLUMN {other}"))),
        }
        self.put_table(descriptor).await
    }

    async fn has_rows(&mut self, table: &Table) -> Result<bool, SqlError> {
        let transaction = self.open_handle().transaction.clone();
        let (start, end) = table.index_span(&table.primary);
        let mut request = ScanRequest { max_rows: 1, ..ScanRequest::over(start, end) };
        loop {
            let page = transaction.scan(&request).await?;
            match page.resume {
                _ if !page.rows.is_empty() => return Ok(true),
                Some(rest) => request = request.resumed(rest),
                None => return Ok(false),
            }
        }
    }

    /// Verifies every row against the table's rules.
    async fn verify_rows(&mut self, table: &Arc<Table>) -> Result<(), SqlError> {
        let (handle, catalog, view) = self.ddl();
        let transaction = handle.transaction.clone();
        let mut valid = table.descriptor().clone();
        valid.checks.retain(|check| !check.not_valid);
        let rules = Rules::bind(&Table::new(valid, table.valid_from).into(), &catalog, &view)?;
        let (start, end) = table.index_span(&table.primary);
        let mut request = ScanRequest { max_bytes: 1 << 20, guarded: true, ..ScanRequest::over(start, end) };
        loop {
            let page = transaction.scan(&request).await?;
            for found in &page.rows {
                let row: Vec<Datum> = decode_row(table, &found.value)?;
                let context = EvalContext {
                    row: &row,
                    ..EvalContext::new(FunctionContext { catalog: &catalog, session: &view })
                };
                rules.verify(table, &context).map_err(|error| match error.code {
                    code::CHECK_VIOLATION => {
                        let name = error.constraint.clone().unwrap_or_default();
                        SqlError::new(
                            code::CHECK_VIOLATION,
                            format!(
                                "check constraint \"{name}\" of relation \"{}\" is violated by some row",
                                table.name
                            ),
                        )
                        .table_in(table.schema_id, &table.name)
                        .constraint(name)
                    }
                    _ => null_in(error.column.as_deref().unwrap_or_default(), &table.name),
                })?;
            }
            match page.resume {
                Some(rest) => request = request.resumed(rest),
                None => return Ok(()),
            }
        }
    }
}

/// Whether every value of a type with one typmod is, as it is stored, one with another.
fn holds_all(ty: PgType, old: i32, new: i32) -> bool {
    if new < 0 || old < 0 {
        return new < 0;
    }
    match (ty.element().unwrap_or(ty), precision_and_scale(old), precision_and_scale(new)) {
        // Digits behind the point are kept as they were written.
        (PgType::Numeric, Some((old, old_scale)), Some((new, new_scale))) => new >= old && new_scale == old_scale,
        (PgType::Numeric, _, _) => false,
        (PgType::Bit, _, _) => new == old,
        _ => new >= old,
    }
}

fn duplicate_column(table: &Table, name: &str) -> SqlError {
    SqlError::new(code::DUPLICATE_COLUMN, format!("column \"{name}\" of relation \"{}\" already exists", table.name))
}
