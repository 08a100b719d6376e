//! The `name = value` lists that define aggregates and operators.

use std::collections::BTreeMap;

use sql_bind::{name_parts, routine_type};
use sql_catalog::pg_catalog::{FunctionEntry, Precedence, builtin};
use sql_catalog::{BuiltIn, Extension, FIRST_USER_ID, Privileges};
use sql_error::{SqlError, code};
use sql_parser::{Attribute, AttributeValue};
use sql_types::PgType;
use sqlparser::ast::ObjectName;

use crate::context::Ddl;
use crate::routines::routine::routine_schemas;

/// Obsolete names, each with the current one.
const SYNONYMS: [(&str, &str); 4] =
    [("sfunc1", "sfunc"), ("stype1", "stype"), ("initcond1", "initcond"), ("procedure", "function")];

/// The attributes that have not been read yet. The last of a name counts.
pub(crate) struct Attributes<'a>(BTreeMap<&'a str, Option<&'a AttributeValue>>);

impl<'a> Attributes<'a> {
    pub fn new(written: &'a [Attribute]) -> Self {
        let current = |name: &'a str| SYNONYMS.iter().find(|(old, _)| *old == name).map_or(name, |(_, new)| *new);
        Attributes(written.iter().map(|(name, value)| (current(name), value.as_ref())).collect())
    }

    pub fn has(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    /// Whether an attribute is present, whatever its value.
    pub fn take_any(&mut self, key: &str) -> bool {
        self.0.remove(key).is_some()
    }

    /// The name of a function or an operator; `None` also for NONE.
    pub fn take_name(&mut self, key: &str) -> Option<&'a ObjectName> {
        if let AttributeValue::Name(name) = self.0.remove(key)?? { Some(name) } else { None }
    }

    pub fn take_type(&mut self, ddl: &Ddl<'_>, key: &str) -> Result<Option<PgType>, SqlError> {
        let Some(Some(AttributeValue::Type(written))) = self.0.remove(key) else { return Ok(None) };
        Ok(Some(routine_type(&ddl.context(), written)?.0.pg_type()))
    }

    pub fn take_text(&mut self, key: &str) -> Result<Option<&'a str>, SqlError> {
        match self.0.remove(key) {
            None => Ok(None),
            Some(Some(AttributeValue::Text(text))) => Ok(Some(text)),
            Some(_) => Err(SqlError::syntax(format!("{key} requires a parameter"))),
        }
    }

    pub fn take_flag(&mut self, key: &str) -> Result<bool, SqlError> {
        if matches!(self.0.get(key), Some(None)) {
            return Ok(self.take_any(key));
        }
        self.take_text(key)?.map_or(Ok(false), |text| parse_flag(key, text))
    }

    /// An error for each attribute that is left.
    pub fn unrecognized(self, kind: &str) -> Vec<SqlError> {
        self.0.into_keys().map(|key| SqlError::syntax(format!("{kind} attribute \"{key}\" not recognized"))).collect()
    }
}

/// The value of a Boolean option of DDL.
pub(crate) fn parse_flag(key: &str, text: &str) -> Result<bool, SqlError> {
    match &*text.to_lowercase() {
        "true" | "on" | "1" => Ok(true),
        "false" | "off" | "0" => Ok(false),
        _ => Err(SqlError::syntax(format!("{key} requires a Boolean value"))),
    }
}

/// The plain functions that a name may mean. A built-in one hides others with the same inputs, unless they override it.
pub(crate) fn functions_named(ddl: &mut Ddl<'_>, name: &ObjectName) -> Result<Vec<FunctionEntry>, SqlError> {
    let mut qualifier = name_parts(name)?;
    let own = qualifier.pop().unwrap_or_default();
    let is_in_catalog = qualifier.last().is_none_or(|schema| schema == "pg_catalog");
    let mut found = if is_in_catalog { FunctionEntry::built_in(&own) } else { Vec::new() };
    found.retain(|function| !builtin::is_newer(function.id) || sql_bind::ExprBuilder::can_call(function));
    let built_in = found.clone();

    let schemas = routine_schemas(ddl, qualifier.pop())?;
    let catalog = ddl.catalog();
    for routine in catalog.routines_named(&schemas, &own) {
        let function = FunctionEntry::of_routine(routine);
        let fits = |other: &FunctionEntry| sql_functions::Polymorphism::fits(&other.inputs, &function.inputs);
        let yields = ddl.context().yields_to_built_in(routine) && built_in.iter().any(fits);
        if !yields && ddl.context().precedence(routine, &function.inputs, None) == Precedence::Overrides {
            found.retain(|earlier| earlier.id >= FIRST_USER_ID || earlier.inputs != function.inputs);
        }
        if !yields && found.iter().all(|earlier| earlier.inputs != function.inputs) {
            found.push(function);
        }
    }
    if let Some(extension) =
        catalog.extension_with(&schemas, &own).and_then(|installed| Extension::named(&installed.name))
    {
        found.extend(FunctionEntry::of_extension(extension).into_iter().filter(|function| function.name == own));
        if found.is_empty() {
            return Err(unusable(&own));
        }
    }

    found.retain(|function| function.is_plain);
    Ok(found)
}

/// Checks that the current user can call a function.
pub(crate) fn require_callable(ddl: &Ddl<'_>, function: &FunctionEntry) -> Result<(), SqlError> {
    check_implemented(function)?;
    require_execute(ddl, function.id)
}

pub(crate) fn check_implemented(function: &FunctionEntry) -> Result<(), SqlError> {
    if function.id < FIRST_USER_ID && !sql_bind::ExprBuilder::can_call(function) {
        Err(unusable(&function.name))
    } else {
        Ok(())
    }
}

/// Requires EXECUTE on a built-in or user-defined function.
pub(crate) fn require_execute(ddl: &Ddl<'_>, id: u32) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    match catalog.routine(id) {
        Some(routine) => ddl.roles().require(routine.securable(), Privileges::EXECUTE),
        None => catalog.require_on_built_in(&ddl.roles(), &BuiltIn::Function(id), Privileges::EXECUTE),
    }
}

pub(crate) fn missing_function(ddl: &Ddl<'_>, name: &ObjectName, inputs: &[PgType]) -> SqlError {
    let inputs = Vec::from_iter(inputs.iter().map(|ty| ddl.context().type_name(*ty, -1))).join(", ");
    SqlError::new(code::UNDEFINED_FUNCTION, format!("function {name}({inputs}) does not exist"))
}

fn unusable(function: &str) -> SqlError {
    SqlError::unsupported(format!("the function {function} in an aggregate, an operator or a cast"))
        .hint("Use a function written in SQL.")
}
