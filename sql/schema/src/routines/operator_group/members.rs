//! Resolves and checks the operators and support functions of a family or a class.
//!
//! Source: PostgreSQL 15 manual, 38.16 (interfacing extensions to indexes).

use sql_bind::{name_parts, routine_type};
use sql_catalog::pg_catalog::{Context, FunctionEntry, operators};
use sql_catalog::{ClassDefinition, GroupMember, IndexMethod, MemberSlot, OperatorGroup};
use sql_error::{SqlError, code};
use sql_parser::{MemberSyntax, SlotSyntax, TypeSyntax};
use sql_types::PgType;

use crate::context::Ddl;
use crate::routines::attributes::{functions_named, missing_function};
use crate::routines::routine::routine_schemas;

pub(super) async fn add_members(
    ddl: &mut Ddl<'_>,
    group: &mut OperatorGroup,
    written: &[MemberSyntax],
) -> Result<(), SqlError> {
    let context = ddl.context();
    let mut added: Vec<GroupMember> = Vec::new();
    for member in written {
        let (slot, object) = match member.slot.is_operator {
            true => resolve_operator(ddl, group, member)?,
            false => resolve_function(ddl, group, member)?,
        };
        if added.iter().any(|earlier| earlier.slot == slot) {
            return Err(invalid(format!("{} appears more than once", describe(&context, slot))));
        }

        let sort_family = resolve_sort_family(&context, group.method, member)?;
        added.push(GroupMember { id: ddl.node.manager.allocate_id().await?, slot, object, sort_family });
    }

    if let Some(taken) = added.iter().find(|new| context.family_member(group.family_id(), new.slot).is_some()) {
        let message = format!("{} already exists in the operator family", describe(&context, taken.slot));
        return Err(SqlError::new(code::DUPLICATE_OBJECT, message));
    }
    group.members.extend(added);
    Ok(())
}

pub(super) fn drop_members(
    context: &Context,
    family: &mut OperatorGroup,
    slots: &[SlotSyntax],
) -> Result<(), SqlError> {
    let needed = |message: String| Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message));
    for written in slots {
        let types =
            written_types(context, written)?.ok_or_else(|| SqlError::internal("a dropped member has no types"))?;
        let slot = slot_of(family.method, written, types)?;
        let name = describe(context, slot);
        if context.family_member(family.id, slot).is_none() {
            let message = format!("{name} does not exist in operator family \"{}\"", family.name);
            return Err(SqlError::new(code::UNDEFINED_OBJECT, message));
        }
        if family.members.iter().all(|member| member.slot != slot) {
            return needed(format!("cannot drop {name} because an operator class requires it"));
        }

        // A dump of the table would be restored with other routing, or not at all.
        let routes_by_it = |id: &u32| {
            let class = context.catalog.get::<OperatorGroup>(*id).and_then(|group| group.class);
            class.is_some_and(|class| class.family == family.id && routes_rows(family.method, class, slot))
        };
        let mut tables = context.catalog.tables();
        if let Some(table) =
            tables.find(|table| table.partition_key.iter().flat_map(|key| &key.classes).any(routes_by_it))
        {
            return needed(format!("cannot drop {name} because the partition key of \"{}\" requires it", table.name));
        }
        family.members.retain(|member| member.slot != slot);
    }
    Ok(())
}

/// Whether a partition key with this class relies on a member: the hash function, or the operators `<` and `=`.
fn routes_rows(method: IndexMethod, class: ClassDefinition, slot: MemberSlot) -> bool {
    match method {
        IndexMethod::Hash => slot == class.hash_function(),
        _ => slot.is_operator && matches!(slot.number, 1 | 3) && [slot.left, slot.right] == [class.input; 2],
    }
}

fn resolve_operator(
    ddl: &Ddl<'_>,
    group: &OperatorGroup,
    member: &MemberSyntax,
) -> Result<(MemberSlot, u32), SqlError> {
    let context = ddl.context();
    let types = written_types(&context, &member.slot)?.or(group.class.map(|class| [class.input; 2]));
    let types =
        types.ok_or_else(|| SqlError::syntax("operator argument types must be specified in ALTER OPERATOR FAMILY"))?;
    let slot = slot_of(group.method, &member.slot, types)?;

    let mut qualifier = name_parts(&member.object.name)?;
    let symbol = qualifier.pop().unwrap_or_default();
    let built_in = operators()
        .iter()
        .filter(|_| qualifier.last().is_none_or(|schema| schema == "pg_catalog"))
        .find(|operator| operator.symbol == symbol && operator.sides == types.map(PgType::oid))
        .map(|operator| (operator.id, FunctionEntry::built_in(operator.function).first().map(|own| own.result)));

    let schemas = routine_schemas(ddl, qualifier.pop())?;
    let own = context.catalog.operators_named(&schemas, &symbol).into_iter().find_map(|operator| {
        let fits = operator.inputs().map(|input| input.ty.pg_type()).eq(types);
        fits.then(|| (operator.id, Some(operator.result.pg_type())))
    });

    let Some((id, result)) = built_in.or(own) else {
        let [left, right] = types.map(|ty| context.type_name(ty, -1));
        let message = format!("operator does not exist: {left} {symbol} {right}");
        return Err(SqlError::new(code::UNDEFINED_FUNCTION, message));
    };
    if member.sort_family.is_none() && result.is_some_and(|ty| ty != PgType::Bool) {
        return Err(invalid("index search operators must return boolean"));
    }
    Ok((slot, id))
}

fn resolve_sort_family(context: &Context, method: IndexMethod, member: &MemberSyntax) -> Result<Option<u32>, SqlError> {
    let Some(name) = &member.sort_family else { return Ok(None) };
    if !matches!(method, IndexMethod::Gist | IndexMethod::Spgist) {
        return Err(invalid(format!("access method \"{}\" does not support ordering operators", method.name())));
    }

    let parts = name_parts(name)?;
    match context.built_in_operator_group(false, &parts, IndexMethod::Btree) {
        Some(id) => Ok(Some(id)),
        None => Ok(Some(context.find_operator_group(false, &parts, IndexMethod::Btree)?.id)),
    }
}

fn resolve_function(
    ddl: &mut Ddl<'_>,
    group: &OperatorGroup,
    member: &MemberSyntax,
) -> Result<(MemberSlot, u32), SqlError> {
    let (context, name) = (ddl.context(), &member.object.name);
    let number = check_number(group.method, &member.slot)?;
    let parameters = member.object.parameters.iter().flatten().filter(|parameter| parameter.mode != "out");
    let inputs = parameters.map(|parameter| type_of(&context, &parameter.ty)).collect::<Result<Vec<_>, _>>()?;

    let mut found = functions_named(ddl, name)?;
    found.retain(|function| member.object.parameters.is_none() || function.inputs == inputs);
    let function = match &found[..] {
        [] => return Err(missing_function(ddl, name, &inputs)),
        [only] => only,
        _ => return Err(SqlError::new(code::AMBIGUOUS_FUNCTION, format!("function name \"{name}\" is not unique"))),
    };
    if signature(group.method, number).is_some_and(|needed| needed != (function.inputs.len(), function.result)) {
        return Err(invalid(format!(
            "{name} does not have the signature of {} function {number}",
            group.method.name()
        )));
    }

    let implied = match (group.method, number, &function.inputs[..]) {
        (IndexMethod::Btree, 1, &[left, right]) | (IndexMethod::Btree, 3, &[left, _, right, ..]) => Some([left, right]),
        (IndexMethod::Hash, 1 | 2, &[both, ..]) => Some([both; 2]),
        _ => group.class.map(|class| [class.input; 2]),
    };
    let types = written_types(&context, &member.slot)?.or(implied);
    let types = types.ok_or_else(|| invalid("associated data types must be specified for index support function"))?;
    if group.method == IndexMethod::Btree && number == 4 && types[0] != types[1] {
        return Err(invalid("btree equal image functions must not be cross-type"));
    }
    Ok((slot_of(group.method, &member.slot, types)?, function.id))
}

/// The number of arguments and the result of a support function, for the methods that PostgreSQL checks.
fn signature(method: IndexMethod, number: u16) -> Option<(usize, PgType)> {
    use IndexMethod::{Btree, Hash};
    Some(match (method, number) {
        (Btree, 1) => (2, PgType::Int4),
        (Btree, 3) => (5, PgType::Bool),
        (Btree, 4) => (1, PgType::Bool),
        (Hash, 1) => (1, PgType::Int4),
        (Hash, 2) => (2, PgType::Int8),
        (Btree | Hash, _) => (1, PgType::Void),
        _ => return None,
    })
}

fn check_number(method: IndexMethod, written: &SlotSyntax) -> Result<u16, SqlError> {
    let unlimited = i16::MAX.cast_unsigned();
    let (strategies, functions) = match method {
        IndexMethod::Btree => (5, 5),
        IndexMethod::Hash => (1, 3),
        IndexMethod::Bloom | IndexMethod::Hnsw | IndexMethod::Ivfflat => (1, 2),
        IndexMethod::Gist => (unlimited, 11),
        IndexMethod::Gin | IndexMethod::Spgist => (unlimited, 7),
        IndexMethod::Brin => (unlimited, 15),
    };

    let (kind, max) = if written.is_operator { ("operator", strategies) } else { ("function", functions) };
    let number = u16::try_from(written.number).ok().filter(|number| (1..=max).contains(number));
    number.ok_or_else(|| invalid(format!("invalid {kind} number {}, must be between 1 and {max}", written.number)))
}

fn slot_of(method: IndexMethod, written: &SlotSyntax, [left, right]: [PgType; 2]) -> Result<MemberSlot, SqlError> {
    Ok(MemberSlot { is_operator: written.is_operator, number: check_number(method, written)?, left, right })
}

fn written_types(context: &Context, written: &SlotSyntax) -> Result<Option<[PgType; 2]>, SqlError> {
    written.types.as_ref().map(|[left, right]| Ok([type_of(context, left)?, type_of(context, right)?])).transpose()
}

fn type_of(context: &Context, written: &TypeSyntax) -> Result<PgType, SqlError> {
    Ok(routine_type(context, written)?.0.pg_type())
}

fn describe(context: &Context, slot: MemberSlot) -> String {
    let [left, right] = [slot.left, slot.right].map(|ty| context.type_name(ty, -1));
    format!("{} {}({left},{right})", if slot.is_operator { "operator" } else { "function" }, slot.number)
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(code::INVALID_OBJECT_DEFINITION, message)
}
