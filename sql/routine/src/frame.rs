//! The variables of a running routine.
//!
//! Variables form a stack, so each has the same index whenever a statement is reached, and plans can be cached.

use std::borrow::Cow;
use std::sync::Arc;

use sql_bind::{HiddenFields, TransitionTable, VariableName, Variables};
use sql_catalog::definition::StoredDefinition;
use sql_catalog::pg_catalog::Context;
use sql_context::memory::{ClientMemory, Hold, PIECE_BYTES};
use sql_error::{SqlError, code};
use sql_parser::plpgsql::NameConflict;
use sql_types::{Datum, Dimension, Field, PgType, RecordValue, Type};

use crate::values::{convert, fields_of_type, has_current_fields, same_fields, with_current_fields};

/// Room for a trigger's variables and a few more.
const USUAL_VARIABLES: usize = 16;

pub(crate) struct Frame<'a> {
    /// A later name hides an earlier one.
    names: Vec<Name<'a>>,
    /// Apart from the slots, because simple expressions take them as their parameters.
    values: Vec<Datum>,
    slots: Vec<Slot>,
    conflict: NameConflict,
    hidden: Vec<HiddenFields>,
    pub transition_tables: Vec<TransitionTable>,
    /// The stored form of the current statement, in a standard body.
    pub definition: Option<&'a StoredDefinition>,
    /// The OID of the routine.
    pub routine_id: Option<u32>,
}

/// A [`VariableName`] that borrows from the routine, so that a call does not allocate it.
pub(crate) struct Name<'a> {
    label: Option<&'a str>,
    name: Cow<'a, str>,
    variable: usize,
}

struct Slot {
    ty: Type,
    is_constant: bool,
    is_not_null: bool,
    /// Declared as `record`, so its type follows the assigned row.
    is_record: bool,
    /// The size of what has been assigned.
    bytes: usize,
    /// The memory reservation of a large value.
    hold: Option<Hold>,
}

/// A variable, or a field within it.
pub(crate) struct Place {
    pub variable: usize,
    /// The path of field indexes, outermost first.
    fields: Vec<usize>,
    /// The type of the variable or field.
    pub ty: Type,
}

impl Slot {
    #[inline]
    fn reserve(&mut self, memory: &ClientMemory, bytes: usize) -> Result<(), SqlError> {
        if bytes > PIECE_BYTES {
            self.hold.get_or_insert_with(|| memory.nothing()).resize(bytes)?;
        } else {
            self.hold = None;
        }
        self.bytes = bytes;
        Ok(())
    }
}

impl<'a> Frame<'a> {
    pub fn new(conflict: NameConflict) -> Self {
        Frame {
            names: Vec::with_capacity(USUAL_VARIABLES),
            values: Vec::with_capacity(USUAL_VARIABLES),
            slots: Vec::with_capacity(USUAL_VARIABLES),
            conflict,
            hidden: Vec::new(),
            transition_tables: Vec::new(),
            definition: None,
            routine_id: None,
        }
    }

    /// The names and types, for the binder.
    pub fn variables(&self) -> Variables {
        let owned = |known: &Name<'_>| VariableName {
            label: known.label.map(str::to_owned),
            name: known.name.to_string(),
            variable: known.variable,
        };
        let types = self.slots.iter().map(|slot| slot.ty.clone()).collect();
        Variables {
            names: self.names.iter().map(owned).collect(),
            types,
            conflict: self.conflict,
            hidden: self.hidden.clone(),
            transition_tables: self.transition_tables.clone(),
            definition: self.definition.and_then(StoredDefinition::resolved).cloned(),
            routine_id: self.routine_id,
        }
    }

    /// Whether variables still have the types that a plan was made for.
    #[inline]
    pub fn has_types(&self, planned: &[(usize, Type)]) -> bool {
        planned.iter().all(|(variable, planned)| {
            let current = &self.slots[*variable].ty;
            let key = |ty: &Type| (ty.base, ty.typmod, ty.domain, ty.collation, ty.fields.is_some());
            key(planned) == key(current)
                && planned.fields.as_ref().zip(current.fields.as_ref()).is_none_or(|(a, b)| same_fields(a, b))
        })
    }

    /// The collation that one of the first `count` variables has, other than the default.
    pub fn collation_of_first(&self, count: usize) -> Option<sql_types::Collation> {
        self.slots.iter().take(count).map(|slot| slot.ty.collation).find(|collation| !collation.is_default())
    }

    /// Adds a variable that has no name yet.
    pub fn add(&mut self, ty: Type, value: Datum) -> usize {
        let is_record = ty.base == PgType::Record && ty.fields.is_none();
        let ty = if is_record { type_of_row(&value) } else { ty };
        self.slots.push(Slot { ty, is_constant: false, is_not_null: false, is_record, bytes: 0, hold: None });
        self.values.push(value);
        self.slots.len() - 1
    }

    /// Adds a name for a variable, qualified by the label of its block.
    pub fn name(&mut self, variable: usize, label: Option<&'a str>, name: &'a str) {
        self.names.push(Name { label, name: name.into(), variable });
    }

    /// Adds the name `$number`, counted from 1.
    pub fn number(&mut self, variable: usize, number: usize) {
        let usual = ["$1", "$2", "$3", "$4", "$5", "$6", "$7", "$8"].get(number - 1);
        let name = usual.map_or_else(|| format!("${number}").into(), |name| Cow::Borrowed(*name));
        self.names.push(Name { label: None, name, variable });
    }

    /// Adds a named variable.
    pub fn declare(&mut self, label: Option<&'a str>, name: &'a str, ty: impl Into<Type>, value: Datum) -> usize {
        let variable = self.add(ty.into(), value);
        self.name(variable, label, name);
        variable
    }

    /// Adds variables for the hidden columns of a trigger's row.
    pub fn declare_hidden(&mut self, row: usize, fields: Arc<[Field]>) {
        let first = self.slots.len();
        for field in fields.iter() {
            self.add(field.ty.clone(), Datum::Null);
        }
        self.hidden.push(HiddenFields { row, fields, variables: first..self.slots.len() });
        self.sync_hidden(row);
    }

    /// Makes a trigger's row and the variables of its hidden columns agree, after one of them was assigned. Assigning a row
    /// that carries no hidden columns leaves them unchanged.
    fn sync_hidden(&mut self, assigned: usize) {
        let is_affected = |hidden: &&HiddenFields| hidden.row == assigned || hidden.variables.contains(&assigned);
        let Some(HiddenFields { row, fields, variables }) = self.hidden.iter().find(is_affected) else { return };
        let (earlier, values) = self.values[..variables.end].split_at_mut(variables.start);
        let Datum::Record(record) = &mut earlier[*row] else { return };

        for (field, value) in fields.iter().zip(values.iter_mut()) {
            if let Some(carried) = record.hidden_value(&field.name).filter(|_| assigned == *row) {
                *value = carried.clone();
            }
        }
        record.hidden = Some(Box::new(RecordValue { fields: fields.clone(), values: values.to_vec(), hidden: None }));
    }

    /// Marks a variable as CONSTANT or NOT NULL.
    pub fn restrict(&mut self, variable: usize, is_constant: bool, is_not_null: bool) {
        (self.slots[variable].is_constant, self.slots[variable].is_not_null) = (is_constant, is_not_null);
    }

    /// The numbers of variables and names, for [`Frame::truncate`].
    pub fn extent(&self) -> (usize, usize) {
        (self.slots.len(), self.names.len())
    }

    /// Removes the variables and names declared since [`Frame::extent`].
    pub fn truncate(&mut self, (variables, names): (usize, usize)) {
        self.slots.truncate(variables);
        self.values.truncate(variables);
        self.names.truncate(names);
    }

    /// Replaces the names that were declared after the first `count`, and returns them.
    pub fn replace_names(&mut self, count: usize, names: Vec<Name<'a>>) -> Vec<Name<'a>> {
        self.names.splice(count.., names).collect()
    }

    pub fn value(&self, variable: usize) -> &Datum {
        &self.values[variable]
    }

    pub fn values(&self) -> &[Datum] {
        &self.values
    }

    /// The names, values and types of these variables, in the order of their declarations.
    pub fn named_values(&self, variables: &[usize]) -> Vec<(String, Datum, Type)> {
        let named = |variable: usize| {
            let known = self.names.iter().find(|known| known.variable == variable && !known.name.is_empty())?;
            Some((known.name.to_string(), self.value(variable).clone(), self.slots[variable].ty.clone()))
        };
        (0..self.slots.len()).filter(|variable| variables.contains(variable)).filter_map(named).collect()
    }

    /// Sets a variable without conversion or memory accounting.
    pub fn set(&mut self, variable: usize, value: Datum) {
        self.values[variable] = value;
    }

    /// Overwrites the integer in a variable, if no conversion or check is needed. Returns whether it has.
    #[inline]
    pub fn set_integer(&mut self, variable: usize, value: i64) -> bool {
        let slot = &self.slots[variable];
        match (&mut self.values[variable], i32::try_from(value)) {
            _ if slot.is_constant || slot.ty.domain.is_some() => return false,
            (Datum::Int8(old), _) => *old = value,
            (Datum::Int4(old), Ok(value)) => *old = value,
            _ => return false,
        }
        true
    }

    /// A whole variable.
    pub fn whole(&self, variable: usize) -> Place {
        let ty = if self.slots[variable].is_record { PgType::Record.into() } else { self.slots[variable].ty.clone() };
        Place { variable, fields: Vec::new(), ty }
    }

    /// The variable that a qualified name starts with, and the number of parts that name it.
    pub fn resolve(&self, parts: &[String]) -> Result<(usize, usize), SqlError> {
        let found = self.names.iter().rev().find_map(|known| match parts {
            [label, name, ..] if known.name == **name && known.label == Some(label) => Some((known.variable, 2)),
            [name, ..] if known.name == **name => Some((known.variable, 1)),
            _ => None,
        });
        found.ok_or_else(|| unknown(parts))
    }

    /// Resolves a qualified name to a variable or field.
    pub fn find(&self, context: &Context, parts: &[String]) -> Result<Place, SqlError> {
        self.place(context, parts, self.resolve(parts)?)
    }

    /// The same, given the result of [`Frame::resolve`].
    #[inline]
    pub fn place(
        &self,
        context: &Context,
        parts: &[String],
        (variable, used): (usize, usize),
    ) -> Result<Place, SqlError> {
        let path = &parts[used..];
        if path.is_empty() {
            return Ok(self.whole(variable));
        }
        if let Some(hidden) = HiddenFields::find(&self.hidden, variable, path) {
            return Ok(self.whole(hidden));
        }

        let mut place = Place { variable, fields: Vec::new(), ty: self.slots[variable].ty.clone() };
        for name in path {
            let fields = fields_of_type(context, &place.ty).ok_or_else(|| match place.ty.base {
                PgType::Record => SqlError::new(
                    code::OBJECT_NOT_IN_PREREQUISITE_STATE,
                    format!("record \"{}\" is not assigned yet", parts[0]),
                ),
                _ => unknown(parts),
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
        let ty = self.slots[place.variable].ty.base;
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
        let name = || self.names.iter().find(|name| name.variable == place.variable).map_or("", |name| &*name.name);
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

        let whole = &mut self.values[place.variable];
        if !place.fields.is_empty() {
            slot.reserve(memory, value.heap_bytes() + whole.heap_bytes())?;
            set_field(context, whole, &slot.ty, &place.fields, value)?;
        } else {
            slot.reserve(memory, value.heap_bytes())?;
            if slot.is_record {
                slot.ty = type_of_row(&value);

                // The fields of a whole row are selected by their column aliases, which only its static type has.
                if let (PgType::Record, Some(aliased), Some(own)) = (from.base, &from.fields, &slot.ty.fields)
                    && aliased.iter().map(|field| field.ty.base).eq(own.iter().map(|field| field.ty.base))
                {
                    slot.ty = Type::record(aliased.clone());
                }
            }
            *whole = value;
        }
        self.sync_hidden(place.variable);
        Ok(())
    }

    /// Whether a place holds an array whose elements can be changed without checking or converting the whole.
    pub fn is_plain_array(&self, context: &Context, place: &Place) -> bool {
        let value = self.value(place.variable);
        matches!(value, Datum::Array(_))
            && !self.slots[place.variable].is_constant
            && place.ty.domain.is_none()
            && !place.ty.base.is_vector()
            && has_current_fields(context, value, place.ty.base)
    }

    /// Replaces an array element in place, or adds one directly after the last. Hands the element back for other subscripts.
    ///
    /// REQUIRES: [`Frame::is_plain_array`].
    pub fn set_element(
        &mut self,
        memory: &ClientMemory,
        variable: usize,
        subscripts: &[Datum],
        element: Datum,
    ) -> Result<Option<Datum>, SqlError> {
        let (slot, whole) = (&mut self.slots[variable], &mut self.values[variable]);
        let Datum::Array(array) = whole else { return Ok(Some(element)) };
        let usual = [Dimension { lower: 1, length: array.values.len() as i32 }];
        let dimensions = if array.shape().is_empty() { &usual } else { array.shape() };
        let Some(position) = position_of(dimensions, subscripts) else { return Ok(Some(element)) };

        let longer = [Dimension { length: dimensions[0].length + 1, ..dimensions[0] }];
        if let Some(old) = array.values.get_mut(position) {
            slot.reserve(memory, slot.bytes.saturating_sub(old.heap_bytes()) + element.heap_bytes())?;
            *old = element;
            return Ok(None);
        }

        Dimension::count_elements(&longer)?;
        slot.reserve(memory, slot.bytes + size_of::<Datum>() + element.heap_bytes())?;
        array.values.push(element);
        if !array.shape().is_empty() {
            *whole = Datum::shaped_array(array.element, std::mem::take(&mut array.values), &longer)?;
        }
        Ok(None)
    }
}

/// The position of an element among an array's values. In one dimension, it may be the one after the last.
fn position_of(dimensions: &[Dimension], subscripts: &[Datum]) -> Option<usize> {
    let position = dimensions.iter().zip(subscripts).try_fold(0, |position, (dimension, subscript)| {
        let (offset, length) = (subscript.as_i64()? - i64::from(dimension.lower), i64::from(dimension.length));
        (0..length + i64::from(dimensions.len() == 1)).contains(&offset).then_some(position * length + offset)
    });
    position.filter(|_| dimensions.len() == subscripts.len()).map(|position| position as usize)
}

fn unknown(parts: &[String]) -> SqlError {
    SqlError::syntax(format!("\"{}\" is not a known variable", parts.join(".")))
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

    let (mut values, hidden) = if let Datum::Record(row) = with_current_fields(context, std::mem::take(whole), ty.base)?
    {
        (row.values, row.hidden)
    } else {
        (Vec::new(), None)
    };
    values.resize(fields.len(), Datum::Null);
    set_field(context, &mut values[*at], &fields[*at].ty, rest, value)?;
    *whole = Datum::record_with_hidden(fields, values, hidden)?;
    Ok(())
}
