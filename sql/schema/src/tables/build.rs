//! Builds a table's descriptor from column definitions and constraints.

mod expiration;
mod index;
mod index_method;
mod inherit;
mod like;
mod locality;
mod not_null;
mod partition_key;
mod repeated_keys;
pub(crate) mod vector_index;

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_bind::{Site, find_collation, find_type, normalize};
use sql_catalog::definition::{Constant, Definition, NodeKind, StoredDefinition};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{
    CatalogManager, CheckDescriptor, ColumnDescriptor, FIRST_INDEX_ID, IndexDescriptor, SequenceDescriptor, Table,
    TableDescriptor,
};
use sql_error::{SqlError, code};
use sql_execute::dml::exclusion::ExclusionCheck;
use sql_execute::dml::rules::Rules;
use sql_parser::ddl::{
    CheckConstraint, ColumnDef, ColumnOption, ColumnOptionDef, ForeignKeyConstraint, NotNullConstraint, TableConstraint,
};
use sql_parser::{LocalityClause, SequenceClauses, Statement, TableElement};
use sql_types::{PgType, Type};
use sqlparser::ast::{self, DataType, Expr};

use crate::context::Ddl;
use crate::definitions::{draft, functions, resolve_expression, uses_whole_row};
use crate::indexes::index_definition::IndexDefinition;
use crate::names::free_name;
use crate::tables::sequence::{identity_of, identity_sequence_name, owner_of, sequence_of_column};
use crate::types::user_type::is_pseudo_type;

/// Maximum number of columns in a table, as in PostgreSQL.
const COLUMNS_MAX: usize = 1_600;

/// Builds a table's descriptor, and collects the objects that must be created with it.
pub(crate) struct TableBuilder<'a> {
    pub table: TableDescriptor,
    /// Sequences of serial and identity columns.
    pub sequences: Vec<SequenceDescriptor>,
    /// To be added once the table is written, as they may refer to it.
    pub foreign_keys: Vec<ForeignKeyConstraint>,
    /// To be reported when the table is written.
    pub notices: Vec<String>,
    /// Whether a new index or sequence needs CREATE on the schema.
    pub requires_create: bool,
    context: Context,
    pub statement: &'a Statement,
    manager: Arc<CatalogManager>,
    /// Fails while older nodes may read the table.
    index_method_gate: Result<(), SqlError>,
    /// The same for vector indexes.
    vector_index_gate: Result<(), SqlError>,
    /// Names given to indexes and sequences so far.
    taken: Vec<String>,
}

/// A builder that starts from a copy of `table`.
pub(crate) fn table_builder<'a>(
    ddl: &mut Ddl<'_>,
    table: &TableDescriptor,
    statement: &'a Statement,
) -> TableBuilder<'a> {
    TableBuilder {
        table: table.clone(),
        sequences: Vec::new(),
        foreign_keys: Vec::new(),
        notices: Vec::new(),
        requires_create: true,
        context: ddl.context(),
        statement,
        manager: ddl.node.manager.clone(),
        index_method_gate: ddl.node.cluster.require(index_method::INDEX_METHODS),
        vector_index_gate: ddl.node.cluster.require(vector_index::VECTOR_INDEXES),
        taken: vec![table.name.clone()],
    }
}

/// The descriptor of a new table or view, without columns.
pub(crate) async fn blank_table(ddl: &Ddl<'_>, schema_id: u32, name: String) -> Result<TableDescriptor, SqlError> {
    let (id, owner) = (ddl.node.manager.allocate_id().await?, ddl.view().user().id);
    let primary = IndexDescriptor { index_id: FIRST_INDEX_ID, unique: true, constraint: true, ..Default::default() };
    Ok(TableDescriptor { id, schema_id, name, owner, next_column_id: 1, primary, ..Default::default() })
}

impl TableBuilder<'_> {
    /// Adds the elements of CREATE TABLE. Columns come first, because an expression or a constraint may name later ones.
    pub async fn add_elements(
        &mut self,
        elements: &[TableElement],
        locality: Option<&LocalityClause>,
    ) -> Result<(), SqlError> {
        let elements = &repeated_keys::without_repeated_keys(elements);
        let mut declared = BTreeSet::new();
        for element in elements {
            match element {
                TableElement::Column(column) if !declared.insert(normalize(&column.name)) => {
                    return Err(duplicate_column(&normalize(&column.name)));
                }
                TableElement::Column(column) if column.data_type == DataType::Unspecified => {
                    self.add_options_only(column).await?
                }
                TableElement::Column(column) => self.declare_column(column).await?,
                TableElement::Like(name, included) => self.add_like(name, included).await?,
                _ => {}
            }
        }

        locality.map(|clause| self.set_locality(clause)).transpose()?;
        self.follow_expire_after()?;

        for element in elements {
            if let TableElement::Column(column) = element {
                self.add_row_expressions(column).await?;
            }
        }

        for element in elements {
            match element {
                TableElement::Constraint(constraint) => self.add_constraint(constraint).await?,
                TableElement::Exclusion(exclusion) => {
                    let definition = IndexDefinition::of_exclusion(exclusion, &self.context)?;
                    self.add_index(definition).await?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Adds a nullable column without a default, or redeclares an inherited one.
    pub fn add_plain_column(&mut self, name: &str, ty: &Type) -> Result<&mut ColumnDescriptor, SqlError> {
        if let Some(existing) = self.table.column(name) {
            if !existing.only_inherited {
                return Err(duplicate_column(name));
            }
            self.notices.push(format!("merging column \"{name}\" with inherited definition"));
            let column = self.column_mut(name)?;
            *column = ColumnDescriptor::new(column.id, name, ty);
            return Ok(column);
        }
        crate::types::user_type::require_usage(&self.context.catalog, &self.context.session, ty)?;
        if is_pseudo_type(ty.base) {
            let message = format!("column \"{name}\" has pseudo-type {}", ty.base);
            return Err(SqlError::new(code::INVALID_TABLE_DEFINITION, message));
        }
        if self.table.columns.iter().filter(|column| !column.hidden).count() >= COLUMNS_MAX {
            return Err(SqlError::new(
                code::TOO_MANY_COLUMNS,
                format!("tables can have at most {COLUMNS_MAX} columns"),
            ));
        }

        let column = ColumnDescriptor::new(self.table.next_column_id, name, ty);
        self.table.columns.push(ColumnDescriptor { array_dimensions: ty.declared().is_array().then_some(0), ..column });
        self.table.next_column_id += 1;
        self.column_mut(name)
    }

    /// Adds a column with its constraints.
    pub async fn add_column(&mut self, definition: &ColumnDef) -> Result<(), SqlError> {
        self.declare_column(definition).await?;
        self.add_row_expressions(definition).await
    }

    /// Adds a column with the options that do not refer to other columns.
    async fn declare_column(&mut self, definition: &ColumnDef) -> Result<(), SqlError> {
        let name = name_of_column(&definition.name)?;
        let gives_value = |one: &&ColumnOptionDef| {
            matches!(one.option, ColumnOption::Default(_) | ColumnOption::Generated { .. } | ColumnOption::Identity(..))
        };

        let serial = serial_type(&definition.data_type);
        if definition.options.iter().filter(gives_value).count() + usize::from(serial.is_some()) > 1 {
            let message =
                format!("more than one default, identity or generation expression specified for column \"{name}\"");
            return Err(SqlError::syntax(message));
        }

        let says = |wanted: ColumnOption| definition.options.iter().any(|one| one.option == wanted);
        if says(ColumnOption::Null)
            && (says(ColumnOption::NotNull { no_inherit: false })
                || says(ColumnOption::NotNull { no_inherit: true })
                || serial.is_some())
        {
            return Err(SqlError::syntax(format!("conflicting NULL/NOT NULL declarations for column \"{name}\"")));
        }
        if let Some(ty) = serial {
            self.add_plain_column(&name, &ty.into())?.nullable = false;
            let sequence = self.add_sequence(&name, ty, &SequenceClauses::default()).await?;
            self.column_mut(&name)?.default = Some(Definition::next_value(sequence).into());
        } else {
            let ty = find_type(&self.context.catalog, &self.context.session, &definition.data_type)?;
            self.add_plain_column(&name, &ty)?.array_dimensions =
                crate::types::array_dimensions::declared(&ty, &definition.data_type);
        }

        for option in &definition.options {
            self.add_option(&definition.name, option).await?;
        }
        Ok(())
    }

    async fn add_option(&mut self, written: &ast::Ident, option: &ColumnOptionDef) -> Result<(), SqlError> {
        let column = &*normalize(written);
        let name = option.name.as_ref().map(normalize);
        match &option.option {
            ColumnOption::Null | ColumnOption::Check(_) | ColumnOption::Generated { .. } => {}
            ColumnOption::NotNull { no_inherit } => self.declare_not_null(column, name, *no_inherit)?,
            ColumnOption::Storage(mode) => {
                let column = self.column_mut(column)?;
                column.tuning.storage = mode.as_ref().map(|mode| storage_letter(column, &mode.value)).transpose()?;
            }
            ColumnOption::Compression(method) => set_compression(self.column_mut(column)?, method.as_ref())?,
            ColumnOption::NotVisible => self.hide_column(column)?,
            ColumnOption::Default(expr) => self.set_default(column, expr)?,
            ColumnOption::PrimaryKey(primary) => {
                self.set_primary(IndexDefinition::of_primary_key(primary)?.named(name)).await?;
            }
            ColumnOption::Unique(unique) => {
                self.add_index(IndexDefinition::of_unique(unique)?.named(name)).await?;
            }
            ColumnOption::ForeignKey(key) => {
                self.foreign_keys.push(ForeignKeyConstraint { name: option.name.clone(), ..key.clone() });
            }
            ColumnOption::Identity(generated_as, clauses) => {
                let ty = self.column_mut(column)?.full_type().declared();
                self.add_sequence(column, ty, clauses).await?;
                self.column_mut(column)?.identity = Some(identity_of(*generated_as));
                self.declare_not_null(column, None, false)?;
            }
            ColumnOption::Collation(collation) => {
                let context = self.context.clone();
                let column = self.column_mut(column)?;
                column.collation = find_collation(&context.catalog, &context.session, collation, column.ty)?;
            }
        }
        Ok(())
    }

    /// Adds a declared column's checks and generation expression.
    async fn add_row_expressions(&mut self, definition: &ColumnDef) -> Result<(), SqlError> {
        for ColumnOptionDef { name, option } in &definition.options {
            match option {
                ColumnOption::Check(check) => self.add_check(name.as_ref(), check).await?,
                ColumnOption::Generated { expr, is_stored } => self.set_generated(definition, expr, *is_stored)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn set_generated(&mut self, definition: &ColumnDef, expr: &Expr, is_stored: bool) -> Result<(), SqlError> {
        let column = self.column_mut(&normalize(&definition.name))?.clone();
        if column.hidden {
            return Err(SqlError::unsupported("NOT VISIBLE for a generated column"));
        }

        let typed =
            self.holds_region(&column).then(|| locality::with_typed_results(expr.clone(), &definition.data_type));
        let expression = self.resolve(typed.as_ref().unwrap_or(expr), Site::Generated(&draft(&self.table), &column))?;

        let column = self.column_mut(&column.name)?;
        column.generated = Some(expression.into());
        column.is_computed_on_read = !is_stored;
        // REGIONAL BY ROW may have supplied one.
        column.default = None;
        Ok(())
    }

    /// Replaces the expression of a generated column.
    pub fn set_expression(&mut self, position: usize, expr: &Expr) -> Result<(), SqlError> {
        let expression = self.resolve(expr, Site::Generated(&draft(&self.table), &self.table.columns[position]))?;
        self.table.columns[position].generated = Some(expression.into());
        Ok(())
    }

    /// Adds a table constraint.
    pub async fn add_constraint(&mut self, constraint: &TableConstraint) -> Result<(), SqlError> {
        match constraint {
            TableConstraint::PrimaryKey(primary) => self.set_primary(IndexDefinition::of_primary_key(primary)?).await,
            TableConstraint::Unique(unique) => self.add_index(IndexDefinition::of_unique(unique)?).await.map(drop),
            TableConstraint::Check(check) => self.add_check(check.name.as_ref(), check).await,
            TableConstraint::NotNull(NotNullConstraint { name, column, no_inherit }) => {
                self.declare_not_null(&normalize(column), name.as_ref().map(normalize), *no_inherit)
            }
            TableConstraint::ForeignKey(key) => {
                self.foreign_keys.push(key.clone());
                Ok(())
            }
        }
    }

    async fn add_check(&mut self, name: Option<&ast::Ident>, check: &CheckConstraint) -> Result<(), SqlError> {
        let expression = self.resolve(&check.expr, Site::Check(&draft(&self.table)))?;
        let added = self.add_stored_check(name.map(normalize), expression.into()).await?;
        added.no_inherit = check.no_inherit;
        added.not_enforced = check.enforced == Some(false);
        added.not_valid = added.not_enforced;
        Ok(())
    }

    async fn add_stored_check(
        &mut self,
        name: Option<String>,
        expression: StoredDefinition,
    ) -> Result<&mut CheckDescriptor, SqlError> {
        // A check on one column is named after it.
        let column = match expression.own_columns()[..] {
            [only] => self.table.column_by_id(only).map_or("", |column| &column.name),
            _ => "",
        };

        let name = constraint_name(&self.table, name, column, "check")?;

        let id = self.manager.allocate_id().await?;
        self.table.checks.push(CheckDescriptor::new(id, name, expression));
        Ok(self.table.checks.last_mut().expect("it was just added"))
    }

    /// Gives a column its own sequence, and returns the sequence's OID.
    pub async fn add_sequence(&mut self, column: &str, ty: PgType, clauses: &SequenceClauses) -> Result<u32, SqlError> {
        let name = identity_sequence_name(&self.context, &self.table, clauses)?;
        let name = self.relation_name(name, column, "seq")?;
        let id = self.manager.allocate_id().await?;
        let column_id = self.column_mut(column)?.id;
        let sequence = sequence_of_column(&self.context, id, &self.table, column_id, &name, ty, clauses)?;
        if let Some(owner) = &clauses.owned_by {
            // As in PostgreSQL, the clause is checked, but the identity column owns the sequence.
            owner_of(&self.context.catalog, &self.context.session, owner, &sequence)?;
        }

        self.sequences.push(sequence);
        self.column_mut(column)?.sequence_id = Some(id);
        Ok(id)
    }

    /// Checks the rules that involve several parts of the table.
    pub fn verify(&self) -> Result<(), SqlError> {
        let stored = self.table.columns.iter().filter(|column| !column.hidden);
        for expression in stored.filter_map(|column| column.generated.as_ref()) {
            crate::tables::generated::check_inputs(&self.table, expression)?;
        }

        // A function that takes the table's row must see the new row type.
        let table = Arc::new(Table::new(self.table.clone()));
        let mut catalog = self.context.catalog.clone();
        if table.stored_definitions().any(uses_whole_row) {
            Arc::make_mut(&mut catalog).insert_table(table.clone());
        }

        let context = sql_functions::FunctionContext { catalog: &catalog, ..functions(&self.context) };
        let rules = Rules::bind(&table, context)?;
        for index in self.table.all_indexes() {
            self.check_method(index)?;
            if index.is_checked_afterwards() {
                ExclusionCheck::bind(&rules, index, context)?;
            }
        }
        Ok(())
    }

    /// Sets a column's default.
    pub fn set_default(&mut self, name: &str, expr: &Expr) -> Result<(), SqlError> {
        let column = self.column_mut(name)?.clone();
        let default = self.resolve(expr, Site::Default(&column)).map_err(|error| match error.code {
            code::UNDEFINED_COLUMN => {
                SqlError::new(code::FEATURE_NOT_SUPPORTED, "cannot use column reference in DEFAULT expression")
            }
            _ => error,
        })?;

        // PostgreSQL stores DEFAULT NULL only where it overrides a domain's default or needs a cast.
        let is_null = default
            .expression()
            .is_some_and(|root| root.kind == NodeKind::Constant(Constant::Null) && root.ty.base == column.ty);
        let is_implied = is_null && column.domain.is_none() && column.typmod < 0;
        self.column_mut(name)?.default = (!is_implied).then(|| default.into());
        Ok(())
    }

    fn resolve(&self, expr: &Expr, site: Site<'_>) -> Result<Definition, SqlError> {
        resolve_expression(&self.context, self.statement, expr, site)
    }

    fn column_mut(&mut self, name: &str) -> Result<&mut ColumnDescriptor, SqlError> {
        let found = self.table.columns.iter_mut().find(|column| column.name == name && column.is_nameable());
        found.ok_or_else(|| missing_column(name, true))
    }

    fn is_free_relation_name(&self, name: &String) -> bool {
        self.context.catalog.relation(self.table.schema_id, name).is_none() && !self.taken.contains(name)
    }

    /// Reserves a name for a new index or sequence: the given one, or else `table_columns_label`.
    fn relation_name(&mut self, given: Option<String>, columns: &str, label: &str) -> Result<String, SqlError> {
        if self.requires_create {
            crate::names::require_create(&self.context, self.table.schema_id)?;
        }

        let is_free = |name: &String| self.is_free_relation_name(name);
        let name = match given {
            Some(name) if !is_free(&name) => return Err(crate::names::exists_already(&name)),
            Some(name) => name,
            None => free_name(&self.table.name, columns, label, is_free),
        };

        self.taken.push(name.clone());
        Ok(name)
    }
}

/// The name of a new constraint: the given one, or else `table_columns_label`.
pub(crate) fn constraint_name(
    table: &TableDescriptor,
    given: Option<String>,
    columns: &str,
    label: &str,
) -> Result<String, SqlError> {
    match given {
        Some(name) => check_constraint_name(table, &name).map(|()| name),
        None => Ok(free_name(&table.name, columns, label, |name| check_constraint_name(table, name).is_ok())),
    }
}

/// Refuses a name that a constraint of the table has.
pub(crate) fn check_constraint_name(table: &TableDescriptor, name: &str) -> Result<(), SqlError> {
    if table.constraints().all(|(_, own, _)| own != name) {
        return Ok(());
    }
    let message = format!("constraint \"{name}\" for relation \"{}\" already exists", table.name);
    Err(SqlError::new(code::DUPLICATE_OBJECT, message))
}

/// Normalizes the name of a new column.
///
/// # Errors
/// 42701 for the name of one of PostgreSQL's system columns.
pub(crate) fn name_of_column(name: &ast::Ident) -> Result<String, SqlError> {
    let name = normalize(name);
    if is_system_column(&name) {
        let message = format!("column name \"{name}\" conflicts with a system column name");
        return Err(SqlError::new(code::DUPLICATE_COLUMN, message));
    }
    Ok(name)
}

/// Whether every table of PostgreSQL has a column of this name.
pub(crate) fn is_system_column(name: &str) -> bool {
    matches!(name, "tableoid" | "xmin" | "cmin" | "xmax" | "cmax" | "ctid")
}

/// Refuses a name that a column of the table has.
pub(crate) fn check_column_name(table: &Table, name: &str) -> Result<(), SqlError> {
    let message = || format!("column \"{name}\" of relation \"{}\" already exists", table.name);
    table.column(name).map_or(Ok(()), |_| Err(SqlError::new(code::DUPLICATE_COLUMN, message())))
}

fn duplicate_column(name: &str) -> SqlError {
    SqlError::new(code::DUPLICATE_COLUMN, format!("column \"{name}\" specified more than once"))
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

/// The letter of a storage mode in `pg_attribute`.
pub(crate) fn storage_letter(column: &ColumnDescriptor, mode: &str) -> Result<char, SqlError> {
    let letter = match &*mode.to_ascii_lowercase() {
        "plain" => 'p',
        "external" => 'e',
        "extended" => 'x',
        "main" => 'm',
        _ => return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("invalid storage type \"{mode}\""))),
    };
    if letter != 'p' && column.ty.typlen() != -1 {
        let message = format!("column data type {} can only have storage PLAIN", column.ty);
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
    }
    Ok(letter)
}

/// Stores a compression method. `None` is DEFAULT.
pub(crate) fn set_compression(column: &mut ColumnDescriptor, method: Option<&ast::Ident>) -> Result<(), SqlError> {
    column.tuning.compression = match method.map(normalize).as_deref() {
        None | Some("default") => None,
        Some(_) if column.ty.typlen() != -1 => {
            let message = format!("column data type {} does not support compression", column.ty);
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }
        Some("pglz") => Some('p'),
        Some("lz4") => Some('l'),
        Some(other) => {
            let message = format!("invalid compression method \"{other}\"");
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
        }
    };
    Ok(())
}
