//! CREATE TYPE AS RANGE, which also creates the multirange type.

use kv_types::version::Feature;
use sql_bind::{find_collation, find_type, name_parts};
use sql_catalog::pg_catalog::{Context, OperatorClass, builtin};
use sql_catalog::{IndexMethod, Privileges, RangeDefinition, RoutineVolatility, TypeDefinition, TypeDescriptor};
use sql_error::{SqlError, code};
use sql_types::{Collation, Names, PgType, Subtype};
use sqlparser::ast::{DataType, ObjectName};

use super::{check_name_is_free, is_pseudo_type, new_type};
use crate::change::type_change::put_type;
use crate::context::Ddl;
use crate::names::place;

const RANGE_TYPES: Feature = Feature::catalog_v5("CREATE TYPE AS RANGE");

const NAME_BYTES_MAX: usize = 63;

pub(super) async fn create_range(
    ddl: &mut Ddl<'_>,
    name: &ObjectName,
    subtype: &DataType,
    attributes: &[(String, ObjectName)],
) -> Result<(), SqlError> {
    ddl.node.cluster.require(RANGE_TYPES)?;
    ddl.begin_ddl().await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());

    let own = place(&catalog, &view, name)?;
    let multirange = match attributes.iter().find(|(attribute, _)| attribute == "multirange_type_name") {
        Some((_, name)) => place(&catalog, &view, name)?,
        None => (own.0, multirange_name(&own.1)),
    };
    if catalog.is_temporary(own.0) != catalog.is_temporary(multirange.0) {
        return Err(SqlError::unsupported("a range type and a multirange type of which only one is temporary"));
    }
    let range = definition(&ddl.context(), find_type(&catalog, &view, subtype)?.declared(), attributes)?;

    let id = ddl.node.manager.allocate_ids(PgType::MULTIRANGE_OFFSET + TypeDescriptor::OIDS).await?;
    let multirange =
        new_type(ddl, id + PgType::MULTIRANGE_OFFSET, multirange, TypeDefinition::Multirange(range.subtype));
    for ty in [new_type(ddl, id, own, TypeDefinition::Range(range)), multirange] {
        check_name_is_free(&ddl.catalog(), &ty)?;
        put_type(ddl, ty).await?;
    }
    Ok(())
}

fn multirange_name(range: &str) -> String {
    let clipped = |name: &str, bytes: usize| name[..name.floor_char_boundary(bytes)].to_owned();
    match range.contains("range") {
        true => clipped(&range.replacen("range", "multirange", 1), NAME_BYTES_MAX),
        false => clipped(range, NAME_BYTES_MAX - "_multirange".len()) + "_multirange",
    }
}

fn definition(context: &Context, ty: PgType, attributes: &[(String, ObjectName)]) -> Result<RangeDefinition, SqlError> {
    let mut range = RangeDefinition {
        subtype: checked_subtype(ty)?,
        collation: Collation::Default,
        operator_class: OperatorClass::find(IndexMethod::Btree, ty, None)?.id,
        difference: None,
    };

    for (attribute, value) in attributes {
        match &**attribute {
            "collation" if !ty.is_collatable() => {
                let message = "range collation specified but subtype does not support collation";
                return Err(SqlError::new(code::WRONG_OBJECT_TYPE, message));
            }
            "collation" => range.collation = find_collation(&context.catalog, &context.session, value, ty)?,
            "subtype_opclass" => {
                range.operator_class =
                    OperatorClass::find(IndexMethod::Btree, ty, name_parts(value)?.pop().as_deref())?.id;
            }
            "subtype_diff" => range.difference = Some(difference_function(context, value, ty)?),
            "canonical" => return Err(SqlError::unsupported("a range type with a canonical function")),
            "multirange_type_name" => {}
            other => return Err(SqlError::syntax(format!("type attribute \"{other}\" not recognized"))),
        }
    }

    let key = context.catalog.key_collation(context.session.database_id, &ty.into(), Some(range.collation))?;
    if key.collator.is_some() || matches!(range.collation, Collation::Other(_)) {
        return Err(SqlError::unsupported("a range type with a linguistic or user-defined collation")
            .hint("Specify COLLATION = \"C\"."));
    }
    Ok(range)
}

/// Bounds must compare and be stored without a catalog, and must not nest without limit.
fn checked_subtype(ty: PgType) -> Result<Subtype, SqlError> {
    if is_pseudo_type(ty) {
        return Err(SqlError::new(code::DATATYPE_MISMATCH, format!("range subtype cannot be {ty}")));
    }

    let scalar = ty.element().unwrap_or(ty);
    let is_supported =
        scalar != PgType::Jsonb && scalar.range().is_none() && (scalar == PgType::Oid || !scalar.is_oid());
    let subtype = Subtype::of(ty)
        .filter(|_| is_supported)
        .ok_or_else(|| SqlError::unsupported(format!("a range over type {ty}")))?;
    OperatorClass::find(IndexMethod::Btree, scalar, None).map(|_| subtype)
}

fn difference_function(context: &Context, name: &ObjectName, ty: PgType) -> Result<u32, SqlError> {
    context.catalog.require_qualifier_usage(&context.session, &sql_bind::name_parts(name)?)?;
    let signature = format!("{name}({ty}, {ty})");
    let missing = || SqlError::new(code::UNDEFINED_FUNCTION, format!("function {signature} does not exist"));
    let id = context.signature_oid(&signature).ok_or_else(missing)?;

    let is_valid = match context.catalog.routine(id) {
        Some(routine) => {
            context.roles().require(routine.securable(), Privileges::EXECUTE)?;
            routine.result.pg_type() == PgType::Float8 && routine.volatility == RoutineVolatility::Immutable
        }
        None => {
            context.catalog.require_on_built_in(
                &context.roles(),
                &sql_catalog::BuiltIn::Function(id),
                Privileges::EXECUTE,
            )?;
            builtin::function_signature(id).is_some_and(|signature| signature.result == "double precision")
        }
    };
    let message = format!("range subtype diff function {signature} must be immutable and return double precision");
    if is_valid { Ok(id) } else { Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message)) }
}
