//! A table's descriptor, put together from column definitions and constraints.

mod like;

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_bind::{Binder, Clause, find_collation, find_type, normalize};
use sql_catalog::pg_catalog::{Context, OperatorClass};
use sql_catalog::{
    CatalogManager, CheckDescriptor, ColumnDescriptor, FIRST_INDEX_ID, IndexColumn, IndexDescriptor, IndexMethod,
    SequenceDescriptor, TableDescriptor,
};
use sql_context::names::generated_name;
use sql_error::{SqlError, code};
use sql_execute::dml::exclusion::ExclusionCheck;
use sql_execute::dml::rules::Rules;
use sql_parser::ddl::{ColumnDef, ColumnOption, ColumnOptionDef, ForeignKeyConstraint, TableConstraint};
use sql_parser::{SequenceClauses, Statement, TableElement, parse_expression};
use sql_types::{PgType, Type};
use sqlparser::ast::{self, DataType, Expr};

use crate::context::Ddl;
use crate::index_definition::{Element, IndexDefinition, refuse_unenforced};
use crate::kept::{as_condition, bare_draft, draft, functions, kept, without_parentheses};
use crate::names::free_name;
use crate::qualifiers::unqualified;
use crate::sequence::{identity_of, identity_sequence_name, owner_of, sequence_of_column};
use crate::user_type::{check_indexable, is_pseudo_type};
use crate::visit::for_each_part;

/// The name of the hidden row ID.
const ROW_ID: &str = "rowid";

/// The most columns that a table has: PostgreSQL's.
const COLUMNS_MAX: usize = 1_600;

/// Puts a table's descriptor together.
pub(crate) struct TableBuilder<'a> {
    pub table: TableDescriptor,
    /// Sequences of serial and identity columns.
    pub sequences: Vec<SequenceDescriptor>,
    /// To be added once the table is written, as they may refer to it.
    pub foreign_keys: Vec<ForeignKeyConstraint>,
    context: Context,
    pub statement: &'a Statement,
    manager: Arc<CatalogManager>,
    /// Names given to indexes and sequences so far.
    taken: Vec<String>,
}

/// Goes on with a table's descriptor.
pub(crate) fn table_builder<'a>(
    ddl: &mut Ddl<'_>,
    table: &TableDescriptor,
    statement: &'a Statement,
) -> TableBuilder<'a> {
    TableBuilder {
        table: table.clone(),
        sequences: Vec::new(),
        foreign_keys: Vec::new(),
        context: ddl.context(),
        statement,
        manager: ddl.node.manager.clone(),
        taken: vec![table.name.clone()],
    }
}

/// That of a new table or view, which has nothing yet.
pub(crate) async fn blank_table(ddl: &Ddl<'_>, schema_id: u32, name: String) -> Result<TableDescriptor, SqlError> {
    let (id, owner) = (ddl.node.manager.allocate_id().await?, ddl.view().user().id);
    let primary = IndexDescriptor { index_id: FIRST_INDEX_ID, unique: true, constraint: true, ..Default::default() };
    Ok(TableDescriptor { id, schema_id, name, owner, next_column_id: 1, primary, ..Default::default() })
}

impl TableBuilder<'_> {
    /// Adds what CREATE TABLE lists: the columns first, as a constraint may name those behind it.
    pub async fn add_elements(&mut self, elements: &[TableElement]) -> Result<(), SqlError> {
        for element in elements {
            match element {
                TableElement::Column(column) => self.add_column(column).await?,
                TableElement::Like(name, included) => self.add_like(name, included).await?,
                _ => {}
            }
        }
        for element in elements {
            match element {
                TableElement::Constraint(constraint) => self.add_constraint(constraint).await?,
                TableElement::Exclusion(exclusion) => {
                    self.add_index(IndexDefinition::of_exclusion(exclusion)?).await.map(drop)?
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Adds a column that has nothing but its type.
    pub fn add_plain_column(&mut self, name: &str, ty: &Type) -> Result<&mut ColumnDescriptor, SqlError> {
        if self.table.column(name).is_some() {
            return Err(SqlError::new(code::DUPLICATE_COLUMN, format!("column \"{name}\" specified more than once")));
        }
        crate::user_type::require_usage(&self.context.catalog, &self.context.session, ty)?;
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
        self.table.columns.push(ColumnDescriptor::new(self.table.next_column_id, name, ty));
        self.table.next_column_id += 1;
        self.column_mut(name)
    }

    /// Adds a column with its constraints.
    pub async fn add_column(&mut self, definition: &ColumnDef) -> Result<(), SqlError> {
        let name = name_of_column(&definition.name)?;
        let gives_value = |one: &&ColumnOptionDef| {
            matches!(one.option, ColumnOption::Default(_) | ColumnOption::Generated(_) | ColumnOption::Identity(..))
        };
        let serial = serial_type(&definition.data_type);
        if definition.options.iter().filter(gives_value).count() + usize::from(serial.is_some()) > 1 {
            let message =
                format!("more than one default, identity or generation expression specified for column \"{name}\"");
            return Err(SqlError::syntax(message));
        }
        let says = |wanted: ColumnOption| definition.options.iter().any(|one| one.option == wanted);
        if says(ColumnOption::Null) && (says(ColumnOption::NotNull) || serial.is_some()) {
            return Err(SqlError::syntax(format!("conflicting NULL/NOT NULL declarations for column \"{name}\"")));
        }
        if let Some(ty) = serial {
            self.add_plain_column(&name, &ty.into())?.nullable = false;
            let sequence = self.add_sequence(&name, ty, &SequenceClauses::default()).await?;
            let sequence = self.context.name_in_schema(self.table.schema_id, &sequence).replace('\'', "''");
            self.column_mut(&name)?.default =
                Some(sql_catalog::definition::StoredDefinition::Legacy(format!("nextval('{sequence}'::regclass)")));
        } else {
            self.add_plain_column(
                &name,
                &find_type(&self.context.catalog, &self.context.session, &definition.data_type)?,
            )?;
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
            ColumnOption::Null => {}
            ColumnOption::NotNull => self.column_mut(column)?.nullable = false,
            ColumnOption::Default(expr) => self.set_default(column, expr)?,
            ColumnOption::PrimaryKey(primary) => {
                self.set_primary(IndexDefinition::of_primary_key(primary)?.named(name)).await?;
            }
            ColumnOption::Unique(unique) => {
                self.add_index(IndexDefinition::of_unique(unique)?.named(name)).await?;
            }
            ColumnOption::Check(check) => {
                refuse_unenforced(check.enforced)?;
                self.add_check(name, &check.expr).await?;
            }
            ColumnOption::ForeignKey(key) => {
                self.foreign_keys.push(ForeignKeyConstraint { name: option.name.clone(), ..key.clone() });
            }
            ColumnOption::Generated(expr) => {
                let expr = &unqualified(expr, &self.table, &self.context)?;
                self.column_mut(column)?.generated = Some(kept(without_parentheses(expr))?)
            }
            ColumnOption::Identity(generated_as, clauses) => {
                let ty = self.column_mut(column)?.full_type().declared();
                self.add_sequence(column, ty, clauses).await?;
                let place = self.column_mut(column)?;
                (place.identity, place.nullable) = (Some(identity_of(*generated_as)), false);
            }
            ColumnOption::Collation(collation) => {
                let column = self.column_mut(column)?;
                column.collation = find_collation(collation, column.ty)?;
            }
        }
        Ok(())
    }

    /// Adds a table constraint.
    pub async fn add_constraint(&mut self, constraint: &TableConstraint) -> Result<(), SqlError> {
        match constraint {
            TableConstraint::PrimaryKey(primary) => self.set_primary(IndexDefinition::of_primary_key(primary)?).await,
            TableConstraint::Unique(unique) => self.add_index(IndexDefinition::of_unique(unique)?).await.map(drop),
            TableConstraint::Check(check) => {
                refuse_unenforced(check.enforced)?;
                self.add_check(check.name.as_ref().map(normalize), &check.expr).await
            }
            TableConstraint::ForeignKey(key) => {
                self.foreign_keys.push(key.clone());
                Ok(())
            }
        }
    }

    /// Makes the columns the primary key, in the place of a hidden row ID.
    pub async fn set_primary(&mut self, definition: IndexDefinition) -> Result<(), SqlError> {
        if self.table.has_primary_key {
            let message = format!("multiple primary keys for table \"{}\" are not allowed", self.table.name);
            return Err(SqlError::new(code::INVALID_TABLE_DEFINITION, message));
        }
        let index =
            IndexDescriptor { index_id: self.table.primary.index_id, ..self.index(definition, "", "pkey").await? };
        self.table.columns.retain(|column| !column.is_row_id());
        for column in self.table.columns.iter_mut().filter(|column| index.column_ids().any(|id| id == column.id)) {
            column.nullable = false;
        }
        (self.table.primary, self.table.has_primary_key) = (index, true);
        Ok(())
    }

    /// Makes a hidden row ID the key, in the place of a declared one.
    pub async fn set_row_id(&mut self) -> Result<(), SqlError> {
        let (name, column_id) =
            (if self.table.column(ROW_ID).is_some() { "rowid_1" } else { ROW_ID }, self.table.next_column_id);
        let column = ColumnDescriptor::new(column_id, name, &PgType::Int8.into());
        self.table.columns.push(ColumnDescriptor { nullable: false, hidden: true, ..column });
        self.table.next_column_id += 1;
        self.table.has_primary_key = false;
        self.table.primary = IndexDescriptor {
            id: self.manager.allocate_id().await?,
            index_id: self.table.primary.index_id,
            name: generated_name(&self.table.name, "", ROW_ID),
            columns: vec![IndexColumn { column_id, descending: false, nulls_first: false }],
            unique: true,
            constraint: true,
            ..IndexDescriptor::default()
        };
        Ok(())
    }

    /// Adds a secondary index, and answers it.
    pub async fn add_index(&mut self, definition: IndexDefinition) -> Result<IndexDescriptor, SqlError> {
        let mut names: Vec<String> = Vec::new();
        for label in definition.elements.iter().map(Element::label).chain(definition.included.iter().cloned()) {
            let numbered = (1..).map(|number| format!("{label}{number}"));
            names.extend(std::iter::once(label.clone()).chain(numbered).find(|name| !names.contains(name)));
        }
        let suffix = match &definition.exclusion {
            Some(_) => "excl",
            None if definition.constraint => "key",
            None => "idx",
        };
        let index = self.index(definition, &names.join("_"), suffix).await?;
        self.table.indexes.push(index.clone());
        Ok(index)
    }

    /// An index that gets a name of these columns and this label unless it has one.
    async fn index(
        &mut self,
        definition: IndexDefinition,
        columns: &str,
        label: &str,
    ) -> Result<IndexDescriptor, SqlError> {
        let IndexDefinition { name, elements, predicate, unique, constraint, .. } = &definition;
        let mut parts: Vec<IndexColumn> = Vec::with_capacity(elements.len());
        let mut operator_classes = Vec::new();
        for Element { expr, descending, nulls_first, operator_class } in elements {
            let column_id = self.indexed_column(expr, *constraint)?;
            if let Some(column) = self.table.column_by_id(column_id) {
                check_key_type(column, definition.method, operator_class.as_deref(), &self.context)?;
                let class = OperatorClass::find(definition.method, column.ty, operator_class.as_deref());
                operator_classes
                    .extend(class.ok().filter(|class| !class.is_default).map(|class| (column_id, class.name.clone())));
            }
            if parts.iter().any(|part| part.column_id == column_id) {
                let message = format!("column \"{expr}\" appears twice in the constraint");
                return Err(SqlError::new(code::DUPLICATE_COLUMN, message));
            }
            parts.push(IndexColumn { column_id, descending: *descending, nulls_first: *nulls_first });
        }
        let included =
            definition.included.iter().map(|name| self.named_column(name, *constraint)).collect::<Result<_, _>>()?;
        let predicate = predicate.as_ref().map(|predicate| self.predicate_column(predicate)).transpose()?;
        let name = self.relation_name(name.clone(), columns, label)?;
        if *constraint {
            check_constraint_name(&self.table, &name)?;
        }
        let id = self.manager.allocate_id().await?;
        Ok(IndexDescriptor {
            id,
            index_id: id,
            name,
            columns: parts,
            included,
            method: definition.method,
            operator_classes,
            predicate,
            unique: *unique,
            constraint: *constraint,
            nulls_not_distinct: definition.nulls_not_distinct,
            deferrability: definition.deferrability,
            exclusion: definition.exclusion,
            bucket_count: definition.bucket_count,
            options: definition.options,
            ..IndexDescriptor::default()
        })
    }

    /// The ID of the column that an element of an index names, or of a new virtual one for its expression.
    fn indexed_column(&mut self, expr: &Expr, is_of_constraint: bool) -> Result<u32, SqlError> {
        Ok(if let Expr::Identifier(name) = expr {
            self.named_column(&normalize(name), is_of_constraint)?
        } else {
            let expr = &unqualified(expr, &self.table, &self.context)?;
            let table = bare_draft(&self.table);
            let bound = Binder::immutable(functions(&self.context), &table, expr, "index expression")?;
            match bound.as_column() {
                Some(position) => table.columns[position].id,
                None => self.table.add_virtual_column(kept(expr)?, &bound.ty.base.into()),
            }
        })
    }

    fn named_column(&self, name: &str, is_of_constraint: bool) -> Result<u32, SqlError> {
        let column = self.table.column(name).filter(|column| !column.hidden);
        column.map(|column| column.id).ok_or_else(|| missing_column(name, is_of_constraint))
    }

    fn predicate_column(&mut self, predicate: &Expr) -> Result<u32, SqlError> {
        let predicate = &as_condition(&unqualified(predicate, &self.table, &self.context)?);
        let ty =
            Binder::immutable(functions(&self.context), &bare_draft(&self.table), predicate, "index predicate")?.ty;
        if ty.base != PgType::Bool {
            let message = format!("argument of WHERE must be type boolean, not type {}", ty.base);
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
        }
        Ok(self.table.add_virtual_column(kept(predicate)?, &PgType::Bool.into()))
    }

    async fn add_check(&mut self, name: Option<String>, expr: &Expr) -> Result<(), SqlError> {
        let expr = &unqualified(expr, &self.table, &self.context)?;

        // A check on one column is named after it.
        let named: BTreeSet<String> =
            columns_named(expr).into_iter().filter(|name| self.table.column(name).is_some()).collect();
        let column = named.first().filter(|_| named.len() == 1).map_or("", String::as_str);
        let name = constraint_name(&self.table, name, column, "check")?;
        let id = self.manager.allocate_id().await?;
        self.table.checks.push(CheckDescriptor {
            id,
            name,
            expression: kept(without_parentheses(expr))?,
            not_valid: false,
        });
        Ok(())
    }

    /// Gives a column a sequence, which gets a name unless one is given. Answers the name.
    pub async fn add_sequence(
        &mut self,
        column: &str,
        ty: PgType,
        clauses: &SequenceClauses,
    ) -> Result<String, SqlError> {
        let name = identity_sequence_name(&self.context, &self.table, clauses)?;
        let name = self.relation_name(name, column, "seq")?;
        let id = self.manager.allocate_id().await?;
        let column_id = self.column_mut(column)?.id;
        let sequence = sequence_of_column(id, &self.table, column_id, &name, ty, clauses)?;
        if let Some(owner) = &clauses.owned_by {
            // As in PostgreSQL, the clause is checked, but the identity column owns the sequence.
            owner_of(&self.context.catalog, &self.context.session, owner, &sequence)?;
        }
        self.sequences.push(sequence);
        self.column_mut(column)?.sequence_id = Some(id);
        Ok(name)
    }

    /// Binds all that the table computes and demands, so that what is wrong shows now. Virtual columns get the types that their
    /// expressions have now.
    pub fn verify(&mut self) -> Result<(), SqlError> {
        let (table, context) = (bare_draft(&self.table), functions(&self.context));
        for column in &mut self.table.columns {
            let Some(text) = &column.generated else { continue };
            let what = if column.hidden { "index expression" } else { "column generation expression" };
            let bound = Binder::immutable(context, &table, &parse_expression(text)?, what)?;
            if column.hidden {
                column.ty = bound.ty.base;
                continue;
            }
            let mut used = bound.columns().into_iter().map(|position| &table.columns[position]);
            if let Some(other) = used.find(|other| other.generated.is_some()) {
                let message = format!("cannot use generated column \"{}\" in column generation expression", other.name);
                return Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message));
            }
        }
        let rules = Rules::bind(&draft(&self.table), context)?;
        for index in self.table.all_indexes() {
            let mut columns = index.columns.iter().filter_map(|part| self.table.column_by_id(part.column_id));
            columns.try_for_each(|column| {
                check_key_type(column, index.method, index.operator_class(column.id), &self.context)
            })?;
            if index.is_checked_afterwards() {
                ExclusionCheck::bind(&rules, index, context)?;
            }
        }
        Ok(())
    }

    /// Gives a column a default, which is bound so that a wrong one shows now.
    pub fn set_default(&mut self, column: &str, expr: &Expr) -> Result<(), SqlError> {
        let (context, statement) = (self.context.clone(), self.statement);
        let (column, mut binder) = (self.column_mut(column)?, Binder::new(functions(&context), &statement.text, &[]));
        binder.in_clause(Clause::Plain("DEFAULT expression"), |binder| binder.bind_assigned(expr, column))?;
        if !binder.params.is_empty() {
            return Err(SqlError::new(code::UNDEFINED_PARAMETER, "a default cannot have parameters"));
        }
        column.default = Some(kept(expr)?);
        Ok(())
    }

    fn column_mut(&mut self, name: &str) -> Result<&mut ColumnDescriptor, SqlError> {
        let found = self.table.columns.iter_mut().find(|column| column.name == name && !column.hidden);
        found.ok_or_else(|| missing_column(name, true))
    }

    /// The name of a new index or sequence: the given one, or one made of the table's, these columns' and a label.
    fn relation_name(&mut self, given: Option<String>, columns: &str, label: &str) -> Result<String, SqlError> {
        crate::names::require_create(&self.context, self.table.schema_id)?;

        let is_free = |name: &String| {
            self.context.catalog.relation(self.table.schema_id, name).is_none() && !self.taken.contains(name)
        };
        let name = match given {
            Some(name) if !is_free(&name) => return Err(crate::names::exists_already(&name)),
            Some(name) => name,
            None => free_name(&self.table.name, columns, label, is_free),
        };
        self.taken.push(name.clone());
        Ok(name)
    }
}

/// The name of a new constraint: the given one, or one made of the table's, these columns' and a label.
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

/// Refuses a column that an index of this method cannot have, under the operator class that is named.
fn check_key_type(
    column: &ColumnDescriptor,
    method: IndexMethod,
    class: Option<&str>,
    context: &Context,
) -> Result<(), SqlError> {
    let of_trigrams = class.filter(|name| OperatorClass::is_of_trigrams(name));
    if let Some(name) = of_trigrams.filter(|name| context.extension_of_class(name).is_none()) {
        let message = format!("operator class \"{name}\" does not exist for access method \"{}\"", method.name());
        return Err(SqlError::new(code::UNDEFINED_OBJECT, message).hint("CREATE EXTENSION pg_trgm brings it."));
    }
    if is_pseudo_type(column.ty)
        || (method == IndexMethod::Gist && of_trigrams.is_none() && column.ty != PgType::TsVector)
    {
        return Err(SqlError::unsupported(format!("a {} index on {}", method.name(), column.ty.typname())));
    }
    if method.is_inverted() || class.is_some() {
        OperatorClass::find(method, column.ty, class)?;
    }
    if !column.full_type().is_comparable() {
        let message = format!("data type {} has no default operator class for access method \"btree\"", column.ty);
        return Err(SqlError::new(code::UNDEFINED_OBJECT, message));
    }
    check_indexable(&context.catalog, column)
}

/// A name for a column of a table.
///
/// # Errors
/// 42701 for those of PostgreSQL's system columns, by which clients would get something else than they ask for.
pub(crate) fn name_of_column(name: &ast::Ident) -> Result<String, SqlError> {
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
    for_each_part(&mut expr.clone(), |part| match part {
        Expr::Identifier(ident) => drop(names.insert(normalize(ident))),
        Expr::CompoundIdentifier(parts) => names.extend(parts.last().map(normalize)),
        _ => {}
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
