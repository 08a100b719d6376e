//! A table's descriptor, put together from column definitions and constraints.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_bind::{Binder, Clause, check_collation, find_type, normalize};
use sql_catalog::{
    Catalog, CatalogManager, CheckDescriptor, ColumnDescriptor, FIRST_INDEX_ID, Identity, IndexColumn, IndexDescriptor,
    SequenceDescriptor, TableDescriptor,
};
use sql_context::SessionView;
use sql_context::names::{generated_name, quote_identifier};
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sql_types::{PgType, Type};
use sqlparser::ast::{self, ColumnOption, DataType, Expr, GeneratedAs, TableConstraint};

use super::free_name;
use super::index_definition::{IndexDefinition, refuse_unenforced};
use super::sequence::sequence_of_column;

/// The name of the hidden row ID.
pub(super) const ROW_ID: &str = "rowid";

/// Puts a table's descriptor together.
pub(super) struct TableBuilder<'a> {
    pub table: TableDescriptor,
    /// Sequences of serial and identity columns.
    pub sequences: Vec<SequenceDescriptor>,
    pub notices: Vec<String>,
    view: &'a Arc<SessionView>,
    catalog: &'a Arc<Catalog>,
    statement: &'a Statement,
    has_primary: bool,
    /// Names given to indexes and sequences so far.
    taken: Vec<String>,
}

impl<'a> TableBuilder<'a> {
    pub fn new(
        id: u32,
        schema_id: u32,
        name: &str,
        view: &'a Arc<SessionView>,
        catalog: &'a Arc<Catalog>,
        statement: &'a Statement,
    ) -> Self {
        let primary = IndexDescriptor {
            id: 0,
            index_id: FIRST_INDEX_ID,
            name: String::new(),
            columns: vec![],
            unique: true,
            constraint: true,
            bucket_count: None,
            partitions: Vec::new(),
            zone: Default::default(),
        };
        let table = TableDescriptor {
            id,
            version: 0,
            schema_id,
            name: name.to_owned(),
            owner: view.user.clone(),
            columns: Vec::new(),
            next_column_id: 1,
            primary,
            has_primary_key: false,
            indexes: Vec::new(),
            checks: Vec::new(),
            options: Vec::new(),
            types: Vec::new(),
            lock: None,
            zone: Default::default(),
        };
        let taken = vec![name.to_owned()];
        TableBuilder { table, sequences: vec![], notices: vec![], view, catalog, statement, has_primary: false, taken }
    }

    /// Goes on with a table that exists.
    pub fn of(
        table: TableDescriptor,
        view: &'a Arc<SessionView>,
        catalog: &'a Arc<Catalog>,
        statement: &'a Statement,
    ) -> Self {
        let has_primary = table.has_primary_key;
        TableBuilder { table, sequences: vec![], notices: vec![], view, catalog, statement, has_primary, taken: vec![] }
    }

    /// Adds a column with its constraints.
    pub async fn add_column(&mut self, definition: &ast::ColumnDef, manager: &CatalogManager) -> Result<(), SqlError> {
        let name = name_of_column(&definition.name)?;
        if self.table.column(&name).is_some() {
            return Err(SqlError::new(code::DUPLICATE_COLUMN, format!("column \"{name}\" specified more than once")));
        }
        let serial = serial_type(&definition.data_type);
        let Type { base: ty, typmod, domain, .. } = match serial {
            Some(ty) => ty.into(),
            None => find_type(self.catalog, self.view, &definition.data_type)?,
        };
        let id = self.table.next_column_id;
        self.table.next_column_id += 1;
        self.table.columns.push(ColumnDescriptor {
            id,
            name: name.clone(),
            ty,
            domain,
            typmod,
            nullable: serial.is_none(),
            default: None,
            missing: None,
            identity: None,
            sequence_id: None,
            hidden: false,
        });
        if serial.is_some() {
            let sequence = self.add_sequence(&name, ty, &[], manager).await?;
            // Not every search path leads to another schema than the one that all have.
            let schema = self.catalog.schema_by_id(self.table.schema_id).filter(|schema| schema.name != "public");
            let schema = schema.map(|schema| quote_identifier(&schema.name) + ".").unwrap_or_default();
            let place = self.column_mut(&name)?;
            place.default = Some(format!("nextval('{schema}{}'::regclass)", quote_identifier(&sequence)));
        }
        for option in &definition.options {
            self.add_option(&name, option, manager).await?;
        }
        Ok(())
    }

    async fn add_option(
        &mut self,
        column: &str,
        option: &ast::ColumnOptionDef,
        manager: &CatalogManager,
    ) -> Result<(), SqlError> {
        let (constraint_name, annotations) = (option.name.as_ref().map(normalize), &self.statement.annotations);
        match &option.option {
            ColumnOption::Null => {}
            ColumnOption::NotNull => self.column_mut(column)?.nullable = false,
            ColumnOption::Default(expr) => {
                self.verify_default(column, expr)?;
                sql_parser::check_kept(expr)?;
                self.column_mut(column)?.default = Some(expr.to_string());
            }
            ColumnOption::PrimaryKey(primary) => {
                self.set_primary(
                    IndexDefinition::of_primary_key(primary, annotations)?.named(constraint_name),
                    manager,
                )
                .await?;
            }
            ColumnOption::Unique(unique) => {
                self.add_index(IndexDefinition::of_unique(unique, annotations)?.named(constraint_name), manager)
                    .await?;
            }
            ColumnOption::Check(check) => {
                refuse_unenforced(check.enforced)?;
                self.add_check(constraint_name, &check.expr, manager).await?;
            }
            ColumnOption::Generated { generated_as, sequence_options, generation_expr: None, .. } => {
                let identity = match generated_as {
                    GeneratedAs::Always => Identity::Always,
                    GeneratedAs::ByDefault => Identity::ByDefault,
                    GeneratedAs::ExpStored => return Err(SqlError::unsupported("a generated column")),
                };
                let ty = self.column_mut(column)?.full_type().declared();
                let options = sequence_options.clone().unwrap_or_default();
                self.add_sequence(column, ty, &options, manager).await?;
                let place = self.column_mut(column)?;
                place.identity = Some(identity);
                place.nullable = false;
            }
            ColumnOption::Collation(collation) => check_collation(collation)?,
            other => return Err(SqlError::unsupported(other)),
        }
        Ok(())
    }

    /// Adds a table constraint.
    pub async fn add_constraint(
        &mut self,
        constraint: &TableConstraint,
        manager: &CatalogManager,
    ) -> Result<(), SqlError> {
        match constraint {
            TableConstraint::PrimaryKey(primary) => {
                self.set_primary(IndexDefinition::of_primary_key(primary, &self.statement.annotations)?, manager).await
            }
            TableConstraint::Unique(unique) => self
                .add_index(IndexDefinition::of_unique(unique, &self.statement.annotations)?, manager)
                .await
                .map(drop),
            TableConstraint::Check(check) => {
                refuse_unenforced(check.enforced)?;
                self.add_check(check.name.as_ref().map(normalize), &check.expr, manager).await
            }
            other => Err(SqlError::unsupported(other)),
        }
    }

    /// Makes the columns the primary key.
    pub async fn set_primary(&mut self, definition: IndexDefinition, manager: &CatalogManager) -> Result<(), SqlError> {
        let IndexDefinition { name, columns, bucket_count, .. } = definition;
        if self.has_primary {
            return Err(SqlError::new(
                code::INVALID_TABLE_DEFINITION,
                format!("multiple primary keys for table \"{}\" are not allowed", self.table.name),
            ));
        }
        let parts = self.index_parts(&columns, true)?;
        for part in &parts {
            if let Some(column) = self.table.columns.iter_mut().find(|column| column.id == part.column_id) {
                column.nullable = false;
            }
        }
        let name = self.relation_name(name, "", "pkey")?;
        let index_id = self.table.primary.index_id;
        self.table.primary = IndexDescriptor {
            id: manager.allocate_id().await?,
            index_id,
            name,
            columns: parts,
            unique: true,
            constraint: true,
            bucket_count,
            partitions: Vec::new(),
            zone: Default::default(),
        };
        self.table.has_primary_key = true;
        self.has_primary = true;
        Ok(())
    }

    /// Adds a secondary index, and answers it.
    pub async fn add_index(
        &mut self,
        definition: IndexDefinition,
        manager: &CatalogManager,
    ) -> Result<IndexDescriptor, SqlError> {
        let IndexDefinition { name, columns, unique, constraint, bucket_count } = definition;
        let parts = self.index_parts(&columns, constraint)?;
        let names: Vec<&str> = columns.iter().map(|(name, _, _)| name.as_str()).collect();
        let suffix = if constraint { "key" } else { "idx" };
        let name = self.relation_name(name, &names.join("_"), suffix)?;
        let id = manager.allocate_id().await?;
        let index = IndexDescriptor {
            id,
            index_id: id,
            name,
            columns: parts,
            unique,
            constraint,
            bucket_count,
            partitions: Vec::new(),
            zone: Default::default(),
        };
        self.table.indexes.push(index.clone());
        Ok(index)
    }

    async fn add_check(&mut self, name: Option<String>, expr: &Expr, manager: &CatalogManager) -> Result<(), SqlError> {
        // A check on one column is named after it.
        let named: BTreeSet<String> =
            columns_named(expr).into_iter().filter(|name| self.table.column(name).is_some()).collect();
        let column = named.first().filter(|_| named.len() == 1).map_or("", String::as_str);
        let exists = |table: &TableDescriptor, name: &str| table.checks.iter().any(|check| check.name == name);
        let name = match name {
            Some(name) if exists(&self.table, &name) => {
                return Err(SqlError::new(
                    code::DUPLICATE_OBJECT,
                    format!("constraint \"{name}\" for relation \"{}\" already exists", self.table.name),
                ));
            }
            Some(name) => name,
            None => free_name(&self.table.name, column, "check", |name| !exists(&self.table, name)),
        };
        let id = manager.allocate_id().await?;
        sql_parser::check_kept(expr)?;
        self.table.checks.push(CheckDescriptor { id, name, expression: expr.to_string(), not_valid: false });
        Ok(())
    }

    async fn add_sequence(
        &mut self,
        column: &str,
        ty: PgType,
        options: &[ast::SequenceOptions],
        manager: &CatalogManager,
    ) -> Result<String, SqlError> {
        let name = self.relation_name(None, column, "seq")?;
        let id = manager.allocate_id().await?;
        let column_id = self.column_mut(column)?.id;
        let sequence = sequence_of_column(id, &self.table, column_id, &name, ty, options)?;
        self.sequences.push(sequence);
        self.column_mut(column)?.sequence_id = Some(id);
        Ok(name)
    }

    /// Ends: a table without a primary key gets a hidden row ID; checks must be sound.
    pub async fn finish(
        mut self,
        manager: &CatalogManager,
    ) -> Result<(TableDescriptor, Vec<SequenceDescriptor>, Vec<String>), SqlError> {
        if self.table.primary.columns.is_empty() {
            let name = if self.table.column(ROW_ID).is_some() { "rowid_1" } else { ROW_ID };
            let id = self.table.next_column_id;
            self.table.next_column_id += 1;
            self.table.columns.push(ColumnDescriptor {
                id,
                name: name.to_owned(),
                ty: PgType::Int8,
                domain: None,
                typmod: -1,
                nullable: false,
                default: None,
                missing: None,
                identity: None,
                sequence_id: None,
                hidden: true,
            });
            let part = IndexColumn { column_id: id, descending: false, nulls_first: false };
            self.table.primary.columns = vec![part];
            self.table.primary.id = manager.allocate_id().await?;
            self.table.primary.name = generated_name(&self.table.name, "", ROW_ID);
        }
        self.verify_checks()?;
        Ok((self.table, self.sequences, self.notices))
    }

    /// Binds every check, so that a wrong one shows now.
    pub fn verify_checks(&self) -> Result<(), SqlError> {
        let table = sql_catalog::Table::new(self.table.clone(), clock::Timestamp::MIN);
        sql_execute::dml::rules::Rules::bind(&Arc::new(table), self.catalog, self.view).map(|_| ())
    }

    /// Binds a default, so that a wrong one shows now.
    pub fn verify_default(&self, column: &str, expr: &Expr) -> Result<(), SqlError> {
        let Some(column) = self.table.column(column) else { return Ok(()) };
        let mut binder = Binder::new(
            sql_functions::FunctionContext { catalog: self.catalog, session: self.view },
            &self.statement.text,
            &[],
        );
        binder.in_clause(Clause::Plain("DEFAULT expression"), |binder| binder.bind_assigned(expr, column))?;
        match binder.params.is_empty() {
            true => Ok(()),
            false => Err(SqlError::new(code::UNDEFINED_PARAMETER, "a default cannot have parameters")),
        }
    }

    fn column_mut(&mut self, name: &str) -> Result<&mut ColumnDescriptor, SqlError> {
        let missing = missing_column(name, true);
        self.table.columns.iter_mut().find(|column| column.name == name && !column.hidden).ok_or(missing)
    }

    fn index_parts(&self, columns: &[(String, bool, bool)], constraint: bool) -> Result<Vec<IndexColumn>, SqlError> {
        let mut parts: Vec<IndexColumn> = Vec::with_capacity(columns.len());
        for (name, descending, nulls_first) in columns {
            let column = self
                .table
                .column(name)
                .filter(|column| !column.hidden)
                .ok_or_else(|| missing_column(name, constraint))?;
            if matches!(column.ty, PgType::Json | PgType::Jsonb) {
                return Err(SqlError::unsupported(format!("an index on {}", column.ty.typname())));
            }
            super::user_type::check_indexable(self.catalog, column)?;
            if parts.iter().any(|part| part.column_id == column.id) {
                return Err(SqlError::new(
                    code::DUPLICATE_COLUMN,
                    format!("column \"{name}\" appears twice in the constraint"),
                ));
            }
            parts.push(IndexColumn { column_id: column.id, descending: *descending, nulls_first: *nulls_first });
        }
        Ok(parts)
    }

    /// The name of a new index or sequence: the given one, or one made of the table's, these columns' and a label.
    fn relation_name(&mut self, given: Option<String>, columns: &str, label: &str) -> Result<String, SqlError> {
        let is_free =
            |name: &String| self.catalog.relation(self.table.schema_id, name).is_none() && !self.taken.contains(name);
        let name = match given {
            Some(name) if !is_free(&name) => return Err(super::exists_already(&name)),
            Some(name) => name,
            None => free_name(&self.table.name, columns, label, is_free),
        };
        self.taken.push(name.clone());
        Ok(name)
    }
}

/// A name for a column of a table.
///
/// # Errors
/// 42701 for those of PostgreSQL's system columns, by which clients would get something else than they ask for.
pub(super) fn name_of_column(name: &ast::Ident) -> Result<String, SqlError> {
    let name = normalize(name);
    if matches!(&*name, "tableoid" | "xmin" | "cmin" | "xmax" | "cmax" | "ctid") {
        let message = format!("column name \"{name}\" conflicts with a system column name");
        return Err(SqlError::new(code::DUPLICATE_COLUMN, message));
    }
    Ok(name)
}

/// The names that may be columns in an expression.
fn columns_named(expr: &Expr) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let _ = ast::visit_expressions(expr, |expr| {
        match expr {
            Expr::Identifier(ident) => drop(names.insert(normalize(ident))),
            Expr::CompoundIdentifier(parts) => names.extend(parts.last().map(normalize)),
            _ => {}
        }
        std::ops::ControlFlow::<()>::Continue(())
    });
    names
}

fn missing_column(name: &str, constraint: bool) -> SqlError {
    let place = if constraint { " named in key" } else { "" };
    SqlError::new(code::UNDEFINED_COLUMN, format!("column \"{name}\"{place} does not exist"))
}

fn serial_type(data_type: &DataType) -> Option<PgType> {
    let DataType::Custom(name, modifiers) = data_type else { return None };
    if !modifiers.is_empty() {
        return None;
    }
    match name.to_string().to_lowercase().as_str() {
        "serial" | "serial4" => Some(PgType::Int4),
        "bigserial" | "serial8" => Some(PgType::Int8),
        "smallserial" | "serial2" => Some(PgType::Int2),
        _ => None,
    }
}
