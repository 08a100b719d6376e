//! CREATE and ALTER of functions and procedures, and the lookup of routines.

mod extension_function;
mod hidden;
mod range_constructor;

use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::{Binder, Site, is_built_in, name_parts, normalize, routine_type};
use sql_catalog::definition::StoredDefinition;
use sql_catalog::pg_catalog::{Context, FunctionEntry, operators};
use sql_catalog::{
    Acl, BuiltIn, Descriptor, Language, Parameter, ParameterMode, PlannerHints, Privileges, RoutineDescriptor,
    RoutineType, RoutineVolatility,
};
use sql_context::RunAs;
use sql_context::names::unaliased_schema;
use sql_context::settings::names_user;
use sql_error::{SqlError, code};
use sql_functions::Polymorphism;
use sql_parser::{NewRoutine, ObjectClass, ParameterSyntax, RoutineName, RoutineOption, Statement, parse_expression};
use sql_types::PgType;
use sqlparser::ast::ObjectName;

pub(crate) use self::range_constructor::skips_constructor;
use crate::context::{CommandTag, Ddl, done};
use crate::definitions::{functions, resolve_expression};
use crate::legacy::version_4;
use crate::objects::schema::schema_named;
use crate::objects::temporary::place_object;
use crate::setting_value::change_settings;

/// As in PostgreSQL.
const PARAMETERS_MAX: usize = 100;

const POLYMORPHIC_TYPES: Feature = Feature::catalog_v5("a polymorphic type other than anyelement and anyarray");

/// A routine without parameters, result or body, in the schema that its name selects.
pub(crate) async fn new_internal_routine(ddl: &mut Ddl<'_>, name: &ObjectName) -> Result<RoutineDescriptor, SqlError> {
    let (schema_id, name) = place_object(ddl, name, false).await?;
    Ok(RoutineDescriptor {
        id: 0,
        schema_id,
        name,
        owner: ddl.view().user().id,
        acl: Acl::default(),
        is_procedure: false,
        aggregate: None,
        operator: None,
        language: Language::Internal,
        result: RoutineType::Plain(PgType::Void),
        parameters: Vec::new(),
        returns_set: false,
        volatility: RoutineVolatility::Immutable,
        is_strict: false,
        is_security_definer: false,
        settings: Vec::new(),
        hints: PlannerHints::default(),
        body: String::new(),
        standard_body: None,
        named_types: Vec::new(),
        named_at_version: ddl.naming_version(),
        times: None,
        comment: None,
    })
}

pub(crate) fn unnamed_input(ty: PgType) -> Parameter {
    Parameter { name: String::new(), mode: ParameterMode::In, ty: RoutineType::of(ty), default: None }
}

/// Checks a new routine, gives it an OID, and writes it.
pub(crate) async fn store_routine(
    ddl: &mut Ddl<'_>,
    routine: &mut RoutineDescriptor,
    or_replace: bool,
) -> Result<(), SqlError> {
    let context = ddl.context();
    check_definition(routine)?;
    for ty in routine.types().map(RoutineType::pg_type) {
        crate::types::user_type::require_usage(&context.catalog, &context.session, &ty.into())?;
        if ty.is_polymorphic() && !matches!(ty, PgType::AnyElement | PgType::AnyArray) {
            ddl.node.cluster.require(POLYMORPHIC_TYPES)?;
        }
    }

    check_not_reserved(&context, routine)?;
    match with_same_signature(&context, routine) {
        Some(old) if or_replace => {
            ddl.roles().require_ownership(old.securable())?;
            check_replacement(&context, old, routine)?;
            (routine.id, routine.owner, routine.acl, routine.comment) =
                (old.id, old.owner, old.acl.clone(), old.comment.clone());
            routine.named_at_version = old.named_at_version;
            routine.times = old.times;
        }
        Some(old) => return Err(exists_already(old)),
        None => routine.id = ddl.node.manager.allocate_id().await?,
    }
    if let Some(now_ns) = ddl.naming_time_ns()? {
        routine.times.get_or_insert_default().defined_ns = now_ns;
    }
    ddl.put_descriptor(Descriptor::Routine(routine.clone())).await
}

pub(crate) async fn create_routine(ddl: &mut Ddl<'_>, new: &NewRoutine) -> Result<CommandTag, SqlError> {
    let placed = new_internal_routine(ddl, &new.name).await?;
    let context = ddl.context();
    let parameters = parameters_of(&context, &new.parameters)?;
    let mut routine = RoutineDescriptor {
        is_procedure: new.is_procedure,
        language: language_of(ddl, &new.options)?,
        result: result_of(&context, new, &parameters)?,
        parameters,
        returns_set: new.returns_set,
        volatility: RoutineVolatility::Volatile,
        ..placed
    };
    apply_options(ddl, &mut routine, &new.options)?;
    version_4::gate_defaults(ddl, &routine)?;
    crate::routines::standard_body::resolve(ddl, &mut routine, &new.options)?;

    // Written before the body is checked, because the body may be recursive.
    store_routine(ddl, &mut routine, new.or_replace).await?;
    ddl.strict_roles().require(routine.securable(), Privileges::EXECUTE)?;
    hidden::warn(ddl, &routine);
    let tag = format!("CREATE {}", routine.kind().to_uppercase());
    if ddl.host.show_setting("check_function_bodies")? == "on" {
        ddl.host.enter(RunAs::with_settings(&routine.settings))?;
        let checked = ddl.host.check_body(Arc::new(routine)).await;
        ddl.host.leave();
        checked?;
    }
    done(tag)
}

pub(crate) fn apply_options(
    ddl: &mut Ddl<'_>,
    routine: &mut RoutineDescriptor,
    options: &[RoutineOption],
) -> Result<(), SqlError> {
    let positive = |what: &str, text: &str| {
        let invalid = || SqlError::new(code::INVALID_PARAMETER_VALUE, format!("{what} must be positive"));
        text.parse().ok().filter(|number: &f32| *number > 0.0 && number.is_finite()).map(Some).ok_or_else(invalid)
    };

    for (at, option) in options.iter().enumerate() {
        let is_repeated =
            options[..at].iter().any(|earlier| std::mem::discriminant(earlier) == std::mem::discriminant(option));
        match option {
            RoutineOption::Setting(change) => {
                change_settings(ddl, &mut routine.settings, change)?;
                routine.settings.iter().try_for_each(|(name, _)| sql_context::share::refuse_in_session(name))?;
            }
            _ if is_repeated => return Err(SqlError::syntax("conflicting or redundant options")),
            RoutineOption::Body(body) => ddl.host.check_strings(body).map(|()| routine.body.clone_from(body))?,
            RoutineOption::Language(_) | RoutineOption::StandardBody { .. } => {}
            RoutineOption::SecurityDefiner(is_definer) => routine.is_security_definer = *is_definer,
            _ if routine.is_procedure => return Err(invalid("invalid attribute in procedure definition")),
            RoutineOption::Volatility("immutable") => routine.volatility = RoutineVolatility::Immutable,
            RoutineOption::Volatility("stable") => routine.volatility = RoutineVolatility::Stable,
            RoutineOption::Volatility(_) => routine.volatility = RoutineVolatility::Volatile,
            RoutineOption::Strict(is_strict) => routine.is_strict = *is_strict,
            RoutineOption::Leakproof(false) => routine.hints.is_leakproof = false,
            RoutineOption::Leakproof(true) => {
                routine.hints.is_leakproof =
                    ddl.roles().require_superuser("define a leakproof function").map(|()| true)?
            }
            RoutineOption::Parallel(word) if word.eq_ignore_ascii_case("unsafe") => routine.hints.parallel = None,
            RoutineOption::Parallel(word) if matches!(&*word.to_lowercase(), "safe" | "restricted") => {
                routine.hints.parallel = Some(word.to_uppercase())
            }
            RoutineOption::Parallel(_) => {
                return Err(SqlError::syntax("parameter \"parallel\" must be SAFE, RESTRICTED, or UNSAFE"));
            }
            RoutineOption::Cost(cost) => routine.hints.cost = positive("COST", cost)?,
            RoutineOption::Rows(rows) if routine.returns_set => routine.hints.rows = positive("ROWS", rows)?,
            RoutineOption::Rows(_) => {
                return Err(SqlError::new(
                    code::INVALID_PARAMETER_VALUE,
                    "ROWS is not applicable when function does not return a set",
                ));
            }
        }
    }

    match routine.settings.iter().any(|(name, _)| names_user(name)) {
        true => Err(SqlError::unsupported("SET role in the definition of a routine").hint("Use SECURITY DEFINER.")),
        false => Ok(()),
    }
}

/// The schemas in which a routine's name with this qualifier is looked up.
pub(crate) fn routine_schemas(ddl: &Ddl<'_>, qualifier: Option<String>) -> Result<Vec<u32>, SqlError> {
    let context = ddl.context();
    let schemas = match qualifier {
        Some(schema) if schema == "pg_catalog" => Vec::new(),
        Some(schema) => vec![schema_named(ddl, unaliased_schema(&schema, &context.session.search_path))?.id],
        None => context.function_schemas(),
    };
    schemas.iter().try_for_each(|id| context.catalog.require_schema_usage(&ddl.roles(), *id))?;
    Ok(schemas)
}

/// The routine that a statement names.
pub(crate) fn routine_named(ddl: &mut Ddl<'_>, named: &RoutineName) -> Result<Arc<RoutineDescriptor>, SqlError> {
    let (context, mut parts) = (ddl.context(), name_parts(&named.name)?);
    context.catalog.check_database_qualifier(context.session.database_id, &parts)?;
    let (full, name) = (parts.join("."), parts.pop().unwrap_or_default());
    let schemas = routine_schemas(ddl, parts.pop())?;
    let written = named.parameters.as_ref().map(|parameters| parameters_of(&context, parameters)).transpose()?;
    let types = |all: &[Parameter], with_outputs: bool| {
        Vec::from_iter(all.iter().filter(|one| with_outputs || one.mode.is_input()).map(|one| one.ty))
    };

    let mut found = match named.class {
        ObjectClass::Operator => context.catalog.operators_named(&schemas, &name),
        _ => context.catalog.routines_named(&schemas, &name),
    };
    found.retain(|routine| full != name || !context.is_hidden_by_built_in(routine));
    found.retain(|routine| {
        let fits = |written: &[Parameter], with_outputs| {
            types(written, with_outputs) == types(&routine.parameters, with_outputs)
        };
        written.as_ref().is_none_or(|written| {
            fits(written, false)
                || (routine.is_procedure
                    && written.iter().all(|one| one.mode == ParameterMode::In)
                    && fits(written, true))
        })
    });
    // A list with modes means the inputs alone.
    let has_modes = named.parameters.iter().flatten().any(|one| one.has_mode);
    if let Some(written) = written.as_ref().filter(|_| has_modes && found.len() > 1) {
        found.retain(|routine| types(written, false) == types(&routine.parameters, false));
    }

    let kind = match named.class {
        ObjectClass::Procedure => "procedure",
        ObjectClass::Aggregate => "aggregate",
        ObjectClass::Operator => "operator",
        _ => "function",
    };
    let inputs = Vec::from_iter(written.iter().flatten().map(|input| input.ty.pg_type()));
    let names_built_in = is_built_in_routine(named.class, &name, &inputs);
    let listed = written.map(|written| {
        Vec::from_iter(types(&written, false).into_iter().map(|ty| context.routine_type_name(ty))).join(", ")
    });

    match (&found[..], listed) {
        ([only], _) if named.class == ObjectClass::Routine || only.kind() == kind => Ok(Arc::clone(only)),
        ([only], _) if named.class == ObjectClass::Function && only.aggregate.is_some() => Ok(Arc::clone(only)),
        ([only], _) if named.class == ObjectClass::Aggregate => Err(SqlError::new(
            code::WRONG_OBJECT_TYPE,
            format!("function {} is not an aggregate", context.routine_signature(only)),
        )),
        ([only], _) => {
            Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("{} is not a {kind}", context.routine_signature(only))))
        }
        ([], _) if names_built_in && (full == name || schemas.is_empty()) => {
            Err(SqlError::unsupported(format!("changing the built-in {kind} {name}")))
        }
        ([], _) if context.catalog.is_extension_function(&schemas, &name, &inputs) => {
            Err(SqlError::unsupported(format!("changing the extension's function {name}"))
                .hint("Wrap it in a function of your own."))
        }
        ([], Some(listed)) => {
            Err(SqlError::new(code::UNDEFINED_FUNCTION, format!("{kind} {full}({listed}) does not exist")))
        }
        ([], None) => Err(SqlError::new(code::UNDEFINED_FUNCTION, format!("could not find a {kind} named \"{full}\""))),
        _ => Err(SqlError::new(code::AMBIGUOUS_FUNCTION, format!("{kind} name \"{full}\" is not unique"))
            .hint(format!("Specify the argument list to select the {kind} unambiguously."))),
    }
}

fn is_built_in_routine(class: ObjectClass, name: &str, inputs: &[PgType]) -> bool {
    match class {
        // Programs for PostgreSQL 15 drop their own `any_value` if it exists.
        ObjectClass::Aggregate => FunctionEntry::built_in(name)
            .iter()
            .any(|function| function.inputs == inputs && !sql_catalog::pg_catalog::builtin::is_newer(function.id)),
        ObjectClass::Operator => operators().iter().any(|operator| {
            operator.symbol == name
                && operator.sides.into_iter().filter(|side| *side != 0).eq(inputs.iter().map(|ty| ty.oid()))
        }),
        _ => is_built_in(name),
    }
}

fn not_a_plain_function(aggregate: &RoutineDescriptor) -> SqlError {
    SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{}\" is an aggregate function", aggregate.name))
}

/// A copy of the named routine. Requires ownership.
pub(crate) async fn routine_to_change(ddl: &mut Ddl<'_>, named: &RoutineName) -> Result<RoutineDescriptor, SqlError> {
    ddl.begin_ddl().await?;
    let routine = routine_named(ddl, named)?;
    ddl.roles().require_ownership(routine.securable()).map(|()| RoutineDescriptor::clone(&routine))
}

pub(crate) async fn alter_routine(
    ddl: &mut Ddl<'_>,
    named: &RoutineName,
    options: &[RoutineOption],
) -> Result<CommandTag, SqlError> {
    ddl.begin_ddl().await?;
    let tag = format!("ALTER {:?}", named.class).to_uppercase();
    if skips_constructor(ddl, named) {
        return done(tag);
    }
    if let Some(extension) = extension_function::altered_extension(ddl, named, options)? {
        return ddl.put_descriptor(Descriptor::Extension(extension)).await.and(done(tag));
    }

    let mut routine = routine_to_change(ddl, named).await?;
    if routine.aggregate.is_some() {
        return Err(not_a_plain_function(&routine));
    }
    apply_options(ddl, &mut routine, options)?;
    ddl.put_descriptor(Descriptor::Routine(routine)).await.and(done(tag))
}

/// Checks a routine that has its new name or schema.
pub(crate) fn check_signature_is_free(context: &Context, routine: &RoutineDescriptor) -> Result<(), SqlError> {
    check_not_reserved(context, routine)?;
    let other = with_same_signature(context, routine).filter(|other| other.id != routine.id);
    other.map_or(Ok(()), |other| Err(exists_already(other)))
}

/// The OID of the routine that DROP names.
pub(crate) fn routine_to_drop(ddl: &mut Ddl<'_>, name: &RoutineName, if_exists: bool) -> Result<u32, SqlError> {
    match routine_named(ddl, name) {
        // Version 4 skipped this name, because it was not built in.
        Err(error)
            if if_exists
                && error.code == code::FEATURE_NOT_SUPPORTED
                && let [own] = &name_parts(&name.name)?[..]
                && hidden::is_new_built_in(own, name.parameters.as_ref().map_or(0, Vec::len)) =>
        {
            Err(SqlError::new(code::UNDEFINED_FUNCTION, format!("function {own} is built in")))
        }
        Ok(routine) if routine.aggregate.is_some() && name.class == ObjectClass::Function => {
            Err(not_a_plain_function(&routine).hint("Use DROP AGGREGATE to drop aggregate functions."))
        }
        found => found.map(|routine| routine.id),
    }
}

pub(crate) fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(code::INVALID_FUNCTION_DEFINITION, message)
}

fn check_not_reserved(context: &Context, routine: &RoutineDescriptor) -> Result<(), SqlError> {
    let inputs = Vec::from_iter(routine.inputs().map(|input| input.ty.pg_type()));
    let is_reserved = context.catalog.is_extension_function(&[routine.schema_id], &routine.name, &inputs);
    if is_reserved { Err(exists_already(routine)) } else { Ok(()) }
}

fn exists_already(routine: &RoutineDescriptor) -> SqlError {
    SqlError::new(
        code::DUPLICATE_FUNCTION,
        format!("{} \"{}\" already exists with same argument types", routine.kind(), routine.name),
    )
}

/// The routine that has the same schema, name and inputs.
fn with_same_signature<'c>(context: &'c Context, routine: &RoutineDescriptor) -> Option<&'c Arc<RoutineDescriptor>> {
    context
        .catalog
        .overloads_of(&[routine.schema_id], routine)
        .into_iter()
        .find(|other| other.signature() == routine.signature())
}

fn language_of(ddl: &Ddl<'_>, options: &[RoutineOption]) -> Result<Language, SqlError> {
    let name = options
        .iter()
        .find_map(|option| if let RoutineOption::Language(name) = option { Some(name.to_lowercase()) } else { None });
    let is_standard = matches!(options.last(), Some(RoutineOption::StandardBody { .. }));
    let name = name.or_else(|| is_standard.then(|| "sql".to_owned()));
    let name = name.ok_or_else(|| invalid("no language specified"))?;
    ddl.catalog().require_on_built_in(&ddl.roles(), &BuiltIn::language(&name)?, Privileges::USAGE)?;

    let language = match &*name {
        "sql" => Language::Sql,
        "plpgsql" => Language::Plpgsql,
        name @ ("c" | "internal") if !ddl.roles().is_superuser => {
            return Err(SqlError::new(code::INSUFFICIENT_PRIVILEGE, format!("permission denied for language {name}")));
        }
        name @ ("c" | "internal") => return Err(SqlError::unsupported(format!("a routine in the language {name}"))),
        name => return Err(SqlError::new(code::UNDEFINED_OBJECT, format!("language \"{name}\" does not exist"))),
    };

    if is_standard || options.iter().any(|option| matches!(option, RoutineOption::Body(_))) {
        Ok(language)
    } else {
        Err(invalid("no function body specified"))
    }
}

pub(crate) fn parameters_of(context: &Context, written: &[ParameterSyntax]) -> Result<Vec<Parameter>, SqlError> {
    if written.len() > PARAMETERS_MAX {
        return Err(SqlError::new(
            code::TOO_MANY_ARGUMENTS,
            format!("functions cannot have more than {PARAMETERS_MAX} arguments"),
        ));
    }

    let parameter = |written: &ParameterSyntax| {
        let mode = match written.mode {
            "out" => ParameterMode::Out,
            "inout" => ParameterMode::InOut,
            "variadic" => ParameterMode::Variadic,
            "table" => ParameterMode::Table,
            _ => ParameterMode::In,
        };
        let name = written.name.as_ref().map(normalize).unwrap_or_default();
        let ty = routine_type(context, &written.ty)?.0;
        let default = written.default.as_deref().map(|text| parameter_default(context, text, ty)).transpose()?;
        Ok(Parameter { name, mode, ty, default })
    };
    written.iter().map(parameter).collect()
}

fn parameter_default(context: &Context, text: &str, ty: RoutineType) -> Result<StoredDefinition, SqlError> {
    let ty = context.catalog.type_of(ty)?;
    let default =
        resolve_expression(context, &Statement::empty(), &parse_expression(text)?, Site::ParameterDefault(&ty))?;

    // Binding the stored form refuses the expressions that a call cannot evaluate.
    let default = StoredDefinition::from(default);
    Binder::new(functions(context), "", &[]).exprs.parameter_default(&default, &ty)?;
    Ok(default)
}

fn result_of(context: &Context, new: &NewRoutine, parameters: &[Parameter]) -> Result<RoutineType, SqlError> {
    let outputs: Vec<_> = parameters.iter().filter(|parameter| parameter.mode.is_output()).collect();
    let implied = match outputs[..] {
        [] => new.is_procedure.then_some(RoutineType::Plain(PgType::Void)),
        [only] if !new.is_procedure => Some(only.ty),
        _ => Some(RoutineType::Plain(PgType::Record)),
    };

    match (new.result.as_ref().map(|written| routine_type(context, written)).transpose()?, implied) {
        (Some((written, _)), Some(implied)) if written != implied => Err(invalid(format!(
            "function result type must be {} because of OUT parameters",
            context.routine_type_name(implied)
        ))),
        (Some((ty, _)), _) | (None, Some(ty)) => Ok(ty),
        (None, None) => Err(invalid("function result type must be specified")),
    }
}

fn check_definition(routine: &RoutineDescriptor) -> Result<(), SqlError> {
    for (at, parameter) in routine.parameters.iter().enumerate() {
        let (earlier, mode, ty) = (&routine.parameters[..at], parameter.mode, parameter.ty.pg_type());
        let has_same_direction = |other: &Parameter| {
            (other.mode.is_input() && mode.is_input()) || (other.mode.is_output() && mode.is_output())
        };
        let needs_argument = mode.is_input() || routine.is_procedure;
        let message = match &parameter.default {
            _ if !parameter.name.is_empty()
                && earlier.iter().any(|other| other.name == parameter.name && has_same_direction(other)) =>
            {
                &*format!("parameter name \"{}\" used more than once", parameter.name)
            }
            _ if needs_argument && earlier.iter().any(|other| other.mode == ParameterMode::Variadic) => {
                "VARIADIC parameter must be the last input parameter"
            }
            _ if mode == ParameterMode::Variadic && Polymorphism::variadic_element(ty).is_none() => {
                "VARIADIC parameter must be an array"
            }
            _ if ty == PgType::EventTrigger || routine.result.pg_type() == PgType::EventTrigger => {
                "event trigger functions cannot have declared arguments"
            }
            _ if ty == PgType::Trigger || routine.is_trigger() => "trigger functions cannot have declared arguments",
            None if needs_argument && earlier.iter().any(|other| other.default.is_some()) => {
                "input parameters after one with a default value must also have defaults"
            }
            Some(_) if !mode.is_input() => "only input parameters can have default values",
            _ => continue,
        };
        return Err(invalid(message));
    }

    let inputs = Vec::from_iter(routine.inputs().map(|input| input.ty.pg_type()));
    for ty in routine.types().map(RoutineType::pg_type) {
        if !Polymorphism::determines(&inputs, ty) {
            return Err(
                invalid("cannot determine result data type").detail(format!("No input determines the type {ty}."))
            );
        }
        if (ty == PgType::AnyType && routine.language != Language::Internal) || (ty.has_no_values() && ty.is_array()) {
            return Err(invalid(format!("a {} cannot use the type {ty}", routine.kind())));
        }
    }
    if routine.result.pg_type() == PgType::EventTrigger && (routine.language == Language::Sql || routine.returns_set) {
        return Err(invalid("SQL functions cannot return type event_trigger"));
    }
    if routine.is_trigger() && (routine.language == Language::Sql || routine.returns_set) {
        return Err(invalid("only a function in PL/pgSQL that returns no set can return type trigger"));
    }
    Ok(())
}

/// CREATE OR REPLACE must keep existing calls valid.
fn check_replacement(context: &Context, old: &RoutineDescriptor, new: &RoutineDescriptor) -> Result<(), SqlError> {
    if old.kind() != new.kind() {
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, "cannot change routine kind").detail(format!(
            "\"{}\" is a{} {}.",
            old.name,
            if old.aggregate.is_some() { "n" } else { "" },
            old.kind()
        )));
    }

    let result = |of: &RoutineDescriptor| {
        let outputs =
            of.parameters.iter().filter(|one| one.mode.is_output() && of.result == RoutineType::Plain(PgType::Record));
        (of.result, of.returns_set, outputs.map(|one| (one.name.clone(), one.ty)).collect::<Vec<_>>())
    };

    let mut inputs = old.inputs().zip(new.inputs());
    let message = match inputs.find(|(old, new)| {
        (!old.name.is_empty() && old.name != new.name) || (old.default.is_some() && new.default.is_none())
    }) {
        _ if result(old) != result(new) => "cannot change return type of existing function".to_owned(),
        Some((old, new)) if old.name != new.name => format!("cannot change name of input parameter \"{}\"", old.name),
        Some(_) => "cannot remove parameter defaults from existing function".to_owned(),
        None => return Ok(()),
    };
    Err(invalid(message).hint(format!(
        "Use DROP {} {} first.",
        old.kind().to_uppercase(),
        context.routine_signature(old)
    )))
}
