//! The attributes of composite types. Rows store their values by place, and keys hold them all.

use sql_bind::{find_collation, find_type, normalize};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{ColumnDescriptor, Table, TypeDefinition};
use sql_error::{SqlError, code};
use sql_parser::AttributeChange;
use sql_parser::ddl::{ColumnDef, ColumnOption};
use sql_types::Field;

use super::is_pseudo_type;
use crate::context::Ddl;
use crate::type_change::Alteration;

/// The most attributes of a type: PostgreSQL's.
const ATTRIBUTES_MAX: usize = 1600;

pub(super) async fn new_composite(ddl: &mut Ddl<'_>, definitions: &[ColumnDef]) -> Result<TypeDefinition, SqlError> {
    ddl.begin_ddl().await?;
    let (catalog, session) = (ddl.catalog(), ddl.view());
    let (context, mut attributes) = (Context { catalog, session }, Vec::<Field>::new());
    for definition in definitions {
        let new = attribute(definition, attributes.len(), &context)?;
        if attributes.iter().any(|known| known.name == new.name) {
            return Err(SqlError::new(
                code::DUPLICATE_COLUMN,
                format!("column \"{}\" specified more than once", new.name),
            ));
        }
        attributes.push(new);
    }
    Ok(TypeDefinition::Composite(attributes))
}

impl Alteration {
    /// Adds or drops an attribute. Returns what the client is to be told.
    pub fn change_attribute(&mut self, change: &AttributeChange) -> Result<Option<String>, SqlError> {
        match change {
            AttributeChange::Add(definition) => {
                let new = attribute(definition, self.attributes()?.len(), &self.context)?;
                self.check_attribute_is_new(&new.name)?;
                self.refuse_stored("adding an attribute to a type whose values are in an index", |table, column| {
                    table.all_indexes().any(|index| index.columns.iter().any(|part| part.column_id == column.id))
                })?;
                self.attributes()?.push(new);
            }
            AttributeChange::Drop { if_exists, name, .. } => match self.drop_attribute(&normalize(name)) {
                Err(error) if *if_exists && error.code == code::UNDEFINED_COLUMN => {
                    return Ok(Some(format!("{}, skipping", error.message)));
                }
                dropped => dropped?,
            },
        }
        Ok(None)
    }

    pub fn drop_attribute(&mut self, name: &str) -> Result<(), SqlError> {
        let Some(place) = self.attributes()?.iter().position(|known| known.name == name) else {
            let message = format!("column \"{name}\" of relation \"{}\" does not exist", self.ty.name);
            return Err(SqlError::new(code::UNDEFINED_COLUMN, message));
        };
        self.refuse_stored("dropping an attribute of a type whose values are in a table", |_, _| true)?;
        self.ty.remove_attribute(place, false);
        Ok(())
    }

    pub fn rename_attribute(&mut self, old: &str, new: String) -> Result<(), SqlError> {
        let Some(place) = self.attributes()?.iter().position(|known| known.name == old) else {
            return Err(SqlError::new(code::UNDEFINED_COLUMN, format!("column \"{old}\" does not exist")));
        };
        self.check_attribute_is_new(&new)?;
        self.attributes()?[place].name = new;
        Ok(())
    }

    fn attributes(&mut self) -> Result<&mut Vec<Field>, SqlError> {
        match &mut self.ty.definition {
            TypeDefinition::Composite(attributes) => Ok(attributes),
            _ => Err(SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", self.ty.name))),
        }
    }

    fn check_attribute_is_new(&self, name: &str) -> Result<(), SqlError> {
        if self.ty.attributes().iter().any(|known| known.name == name) {
            let message = format!("column \"{name}\" of relation \"{}\" already exists", self.ty.name);
            return Err(SqlError::new(code::DUPLICATE_COLUMN, message));
        }
        Ok(())
    }

    /// Refuses a change if the type is a part of such a column.
    pub fn refuse_stored(
        &self,
        what: &str,
        is_such: impl Fn(&Table, &ColumnDescriptor) -> bool,
    ) -> Result<(), SqlError> {
        let has_it =
            |column: &ColumnDescriptor| self.context.catalog.is_made_of(column.full_type().declared(), self.ty.id);
        for table in &self.tables {
            if let Some(column) = table.columns.iter().find(|column| has_it(column) && is_such(table, column)) {
                return Err(
                    SqlError::unsupported(what).detail(format!("Column \"{}.{}\" uses it.", table.name, column.name))
                );
            }
        }
        Ok(())
    }
}

/// The attribute that comes behind so many.
fn attribute(definition: &ColumnDef, before: usize, context: &Context) -> Result<Field, SqlError> {
    if before >= ATTRIBUTES_MAX {
        return Err(SqlError::new(code::TOO_MANY_COLUMNS, format!("tables can have at most {ATTRIBUTES_MAX} columns")));
    }
    let (name, mut ty) =
        (normalize(&definition.name), find_type(&context.catalog, &context.session, &definition.data_type)?);
    super::require_usage(&context.catalog, &context.session, &ty)?;
    if is_pseudo_type(ty.base) {
        return Err(SqlError::new(
            code::INVALID_TABLE_DEFINITION,
            format!("column \"{name}\" has pseudo-type {}", ty.base),
        ));
    }
    for option in &definition.options {
        if let ColumnOption::Collation(collation) = &option.option {
            ty.collation = find_collation(collation, ty.base)?;
        }
    }
    Ok(Field { name, ty })
}
