//! The variables of a running routine.
//!
//! Variables form a stack, so each has the same index whenever a statement is reached, and plans can be cached.

use sql_bind::{VariableName, Variables};
use sql_catalog::pg_catalog::Context;
use sql_context::memory::{ClientMemory, Hold, PIECE_BYTES};
use sql_error::{SqlError, code};
use sql_parser::plpgsql::NameConflict;
use sql_types::{Datum, PgType, Type};

use crate::values::{convert, fields_of_type, with_current_fields};

pub(crate) struct Frame {
    pub variables: Variables,
    slots: Vec<Slot>,
}

#[derive(Default)]
struct Slot {
    value: Datum,
    is_constant: bool,
    is_not_null: bool,
    /// Declared as `record`, so its type follows the assigned row.
    is_record: bool,
    /// The memory reservation of a large value.
    hold: Option<Hold>,
}

/// A variable, or a field within it.
pub(crate) struct Place {
    variable: usize,
    /// The path of field indexes, outermost first.
    fields: Vec<usize>,
    /// The type of the variable or field.
    pub ty: Type,
}

impl Frame {
    pub fn new(conflict: NameConflict) -> Frame {
        Frame { variables: Variables { names: Vec::new(), types: Vec::new(), conflict }, slots: Vec::new() }
    }

    /// Adds a variable that has no name yet.
    pub fn add(&mut self, ty: Type, value: Datum) -> usize {
        let is_record = ty.base == PgType::Record && ty.fields.is_none();
        self.variables.types.push(if is_record { type_of_row(&value) } else { ty });
        self.slots.push(Slot { value, is_record, ..Slot::default() });
        self.slots.len() - 1
    }

    /// Adds a name for a variable, qualified by the label of its block.
    pub fn name(&mut self, variable: usize, label: Option<&str>, name: &str) {
        self.variables.names.push(VariableName { label: label.map(str::to_owned), name: name.to_owned(), variable });
    }

    /// Adds a named variable.
    pub fn declare(&mut self, label: Option<&str>, name: &str, ty: impl Into<Type>, value: Datum) -> usize {
        let variable = self.add(ty.into(), value);
        self.name(variable, label, name);
        variable
    }

    /// Marks a variable as CONSTANT or NOT NULL.
    pub fn restrict(&mut self, variable: usize, is_constant: bool, is_not_null: bool) {
        (self.slots[variable].is_constant, self.slots[variable].is_not_null) = (is_constant, is_not_null);
    }

    /// The numbers of variables and names, for [`Frame::truncate`].
    pub fn extent(&self) -> (usize, usize) {
        (self.slots.len(), self.variables.names.len())
    }

    /// Removes the variables and names declared since [`Frame::extent`].
    pub fn truncate(&mut self, (variables, names): (usize, usize)) {
        self.slots.truncate(variables);
        self.variables.types.truncate(variables);
        self.variables.names.truncate(names);
    }

    pub fn value(&self, variable: usize) -> &Datum {
        &self.slots[variable].value
    }

    /// The names, values and types of these variables, in the order of their declarations.
    pub fn named_values(&self, variables: &[usize]) -> Vec<(String, Datum, Type)> {
        let named = |variable: usize| {
            let known =
                self.variables.names.iter().find(|known| known.variable == variable && !known.name.is_empty())?;
            Some((known.name.clone(), self.value(variable).clone(), self.variables.types[variable].clone()))
        };
        (0..self.slots.len()).filter(|variable| variables.contains(variable)).filter_map(named).collect()
    }

    /// Sets a variable without conversion or memory accounting.
    pub fn set(&mut self, variable: usize, value: Datum) {
        self.slots[variable].value = value;
    }

    /// A whole variable.
    pub fn whole(&self, variable: usize) -> Place {
        let ty =
            if self.slots[variable].is_record { PgType::Record.into() } else { self.variables.types[variable].clone() };
        Place { variable, fields: Vec::new(), ty }
    }

    /// Resolves a qualified name to a variable or field.
    pub fn find(&self, context: &Context, parts: &[String]) -> Result<Place, SqlError> {
        let unknown = || SqlError::syntax(format!("\"{}\" is not a known variable", parts.join(".")));
        let (variable, path) = VariableName::find(&self.variables.names, parts).ok_or_else(unknown)?;
        if path.is_empty() {
            return Ok(self.whole(variable));
        }

        let mut place = Place { variable, fields: Vec::new(), ty: self.variables.types[variable].clone() };
        for name in path {
            let fields = fields_of_type(context, &place.ty).ok_or_else(|| match place.ty.base {
                PgType::Record => SqlError::new(
                    code::OBJECT_NOT_IN_PREREQUISITE_STATE,
                    format!("record \"{}\" is not assigned yet", parts[0]),
                ),
                _ => unknown(),
            })?;
            let missing =
                || SqlError::new(code::UNDEFINED_COLUMN, format!("record \"{}\" has no field \"{name}\"", parts[0]));
            let at = fields.iter().position(|field| field.name == *name).ok_or_else(missing)?;
            place.fields.push(at);
            place.ty = fields[at].ty.clone();
        }
        Ok(place)
    }

    /// The value of a variable or field.
    pub fn read(&self, context: &Context, place: &Place) -> Result<Datum, SqlError> {
        let ty = self.variables.types[place.variable].base;
        let whole = with_current_fields(context, self.value(place.variable).clone(), ty)?;
        Ok(place.fields.iter().fold(whole, |row, at| match row {
            Datum::Record(row) => row.values.into_iter().nth(*at).unwrap_or_default(),
            _ => Datum::Null,
        }))
    }

    /// Converts a value and assigns it to a variable or field.
    pub fn assign(
        &mut self,
        context: &Context,
        memory: &ClientMemory,
        place: &Place,
        (value, from): (Datum, &Type),
    ) -> Result<(), SqlError> {
        let value = convert(context, value, from, &place.ty)?;
        let slot = &mut self.slots[place.variable];
        let name =
            || self.variables.names.iter().find(|name| name.variable == place.variable).map_or("", |name| &name.name);
        if slot.is_constant {
            return Err(SqlError::new(
                code::ERROR_IN_ASSIGNMENT,
                format!("variable \"{}\" is declared CONSTANT", name()),
            ));
        }
        if slot.is_not_null && value.is_null() && place.fields.is_empty() {
            let message = format!("null value cannot be assigned to variable \"{}\" declared NOT NULL", name());
            return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, message));
        }

        let bytes = value.heap_bytes() + if place.fields.is_empty() { 0 } else { slot.value.heap_bytes() };
        slot.hold = None;
        slot.hold = (bytes > PIECE_BYTES).then(|| memory.hold(bytes)).transpose()?;
        let ty = &mut self.variables.types[place.variable];
        if slot.is_record && place.fields.is_empty() {
            *ty = type_of_row(&value);
        }
        set_field(context, &mut slot.value, ty, &place.fields, value)
    }
}

fn type_of_row(value: &Datum) -> Type {
    if let Datum::Record(row) = value { Type::record(row.fields.clone()) } else { PgType::Record.into() }
}

/// Replaces a value, or its field at `path`. A NULL row first becomes a row of NULLs.
fn set_field(context: &Context, whole: &mut Datum, ty: &Type, path: &[usize], value: Datum) -> Result<(), SqlError> {
    let (Some((at, rest)), Some(fields)) = (path.split_first(), fields_of_type(context, ty)) else {
        *whole = value;
        return Ok(());
    };

    let mut values = if let Datum::Record(row) = with_current_fields(context, std::mem::take(whole), ty.base)? {
        row.values
    } else {
        Vec::new()
    };
    values.resize(fields.len(), Datum::Null);
    set_field(context, &mut values[*at], &fields[*at].ty, rest, value)?;
    *whole = Datum::record(fields, values)?;
    Ok(())
}
