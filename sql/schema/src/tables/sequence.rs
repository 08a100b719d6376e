//! CREATE SEQUENCE, ALTER SEQUENCE, and the sequences of serial and identity columns.

use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::{name_parts, normalize};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Acl, Descriptor, Identity, LockMode, RelationRef, SequenceDescriptor, TableDescriptor};
use sql_context::SessionView;
use sql_coordination::CounterHandover;
use sql_error::{SqlError, code};
use sql_parser::ddl::CreateSequence;
use sql_parser::{SequenceChange, SequenceClauses};
use sql_types::{Names, PgType, from_sqlparser};
use sqlparser::ast::{self, Expr, GeneratedAs, SequenceOptions};

use crate::context::{CommandTag, Ddl, done};
use crate::legacy::version_4;
use crate::names::{check_relation_name, exists_already, resolve};
use crate::objects::ownership::new_owner;
use crate::objects::schema::new_schema;
use crate::objects::temporary::place_object;

/// Its default, -1, does not read as a size.
const DEFAULT_CACHE: &str = "default_sequence_cache";

pub(crate) async fn create_sequence(
    ddl: &mut Ddl<'_>,
    CreateSequence { temporary, if_not_exists, name, clauses }: &CreateSequence,
) -> Result<CommandTag, SqlError> {
    let (schema_id, name) = place_object(ddl, name, *temporary).await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());
    if catalog.relation(schema_id, &name).is_some() {
        if *if_not_exists {
            ddl.notice(format!("relation \"{name}\" already exists, skipping"));
            return done("CREATE SEQUENCE");
        }
        return Err(exists_already(&name));
    }
    let ty = match &clauses.data_type {
        Some(data_type) => from_sqlparser(data_type)?.0,
        None => PgType::Int8,
    };
    let id = ddl.node.manager.allocate_id().await?;
    let mut sequence = with_clauses(plain(&ddl.context(), id, schema_id, &name, view.user().id, ty)?, clauses)?;
    if let Some(owner) = &clauses.owned_by {
        sequence.owned_by = owner_of(&catalog, &view, owner, &sequence)?;
    }
    ddl.put_descriptor(Descriptor::Sequence(sequence)).await?;
    done("CREATE SEQUENCE")
}

/// Finds the sequence that a statement changes.
pub(crate) async fn sequence_to_change(
    ddl: &mut Ddl<'_>,
    name: &ast::ObjectName,
) -> Result<SequenceDescriptor, SqlError> {
    ddl.begin_ddl().await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());
    match resolve(&catalog, &view, name)? {
        (Some(RelationRef::Sequence(id)), _) if let Some(found) = catalog.sequence(id) => {
            ddl.roles().require_ownership(found.securable()).map(|()| SequenceDescriptor::clone(found))
        }
        (Some(_), name) => Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a sequence"))),
        (None, name) => Err(SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"))),
    }
}

pub(crate) async fn alter_sequence(
    ddl: &mut Ddl<'_>,
    name: &ast::ObjectName,
    if_exists: bool,
    change: &SequenceChange,
) -> Result<CommandTag, SqlError> {
    let mut sequence = match sequence_to_change(ddl, name).await {
        Err(error) if if_exists && error.code == code::UNDEFINED_TABLE => {
            ddl.notice(format!("{}, skipping", error.message));
            return done("ALTER SEQUENCE");
        }
        found => found?,
    };
    match change {
        SequenceChange::Clauses(clauses) => sequence = altered(ddl, sequence, clauses).await?,
        SequenceChange::SetOwner(owner) if crate::objects::ownership::is_role(ddl, owner, sequence.owner) => {}
        SequenceChange::SetOwner(owner) => {
            let new = new_owner(ddl, owner, sequence.schema_id)?;
            if new != sequence.owner && sequence.owned_by.is_some() {
                let message = format!("cannot change owner of sequence \"{}\"", sequence.name);
                return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message).detail("It is linked to a table."));
            }
            sequence.acl.change_owner(std::mem::replace(&mut sequence.owner, new), new);
        }
        SequenceChange::SetSchema(_) if sequence.owned_by.is_some() => {
            return Err(SqlError::new(
                code::FEATURE_NOT_SUPPORTED,
                "cannot move an owned sequence into another schema",
            ));
        }
        SequenceChange::SetSchema(schema) => {
            let new = new_schema(ddl, schema, sequence.schema_id)?;
            if std::mem::replace(&mut sequence.schema_id, new) != new {
                check_relation_name(&ddl.catalog(), sequence.schema_id, &sequence.name)?;
            }
        }
        SequenceChange::Rename(name) => {
            crate::names::require_create(&ddl.context(), sequence.schema_id)?;
            sequence.name = normalize(name);
            check_relation_name(&ddl.catalog(), sequence.schema_id, &sequence.name)?;
        }
    }
    ddl.put_descriptor(Descriptor::Sequence(sequence)).await?;
    done("ALTER SEQUENCE")
}

/// Applies the clauses of ALTER SEQUENCE.
pub(crate) async fn altered(
    ddl: &mut Ddl<'_>,
    old: SequenceDescriptor,
    clauses: &SequenceClauses,
) -> Result<SequenceDescriptor, SqlError> {
    ddl.lock_tables(&[old.id], ddl.lock_mode.min(LockMode::ShareRowExclusive)).await?;

    let (catalog, view) = (ddl.catalog(), ddl.view());
    let counter = old.counter();
    let ty = clauses.data_type.as_ref().map(from_sqlparser).transpose()?.map_or(old.ty, |(ty, _)| ty);
    let mut new = with_options(retyped(&old, ty)?, &clauses.options, false)?;
    if let Some(owner) = &clauses.owned_by {
        let column = old.owned_by.and_then(|(table, column)| catalog.table(table)?.column_by_id(column));
        if column.is_some_and(|column| column.identity.and(column.sequence_id) == Some(old.id)) {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "cannot change ownership of identity sequence"));
        }
        new.owned_by = owner_of(&catalog, &view, owner, &old)?;
    }

    new.altered_counter = Some(counter);
    if let Some(value) = restart_value(&new, clauses)? {
        new.restart(ddl.node.manager.allocate_id().await?, value);
    } else if !new.has_same_values(&old) {
        let old = Arc::new(old);
        let state = Box::pin(ddl.node.sequences.state(&catalog, &old)).await?;
        check_within("RESTART", state.last_value, &new)?;

        if catalog.is_temporary(old.schema_id) {
            new.restart(ddl.node.manager.allocate_id().await?, state.last_value);
            return ddl.node.sequences.temporary.set(&new, state).map(|()| new);
        }
        if let Err(gated) = ddl.node.cluster.require(Feature::SEQUENCE_HANDOVER) {
            return version_4::alter_sequence(ddl, &old, new, state, gated).await;
        }

        let handover = Box::pin(CounterHandover::begin(&ddl.node.sequences, &old, &mut new, state)).await?;
        ddl.state()?.handovers.push(handover);
    }
    Ok(new)
}

/// The value that a RESTART clause asks for, if there is one.
fn restart_value(sequence: &SequenceDescriptor, clauses: &SequenceClauses) -> Result<Option<i64>, SqlError> {
    let Some(value) = &clauses.restart else { return Ok(None) };
    let value = value.as_ref().map_or(Ok(sequence.start), integer)?;
    check_within("RESTART", value, sequence).map(|()| Some(value))
}

pub(crate) fn identity_of(when: GeneratedAs) -> Identity {
    if when == GeneratedAs::Always { Identity::Always } else { Identity::ByDefault }
}

pub(crate) fn owner_of(
    catalog: &sql_catalog::Catalog,
    view: &SessionView,
    owner: &ast::ObjectName,
    sequence: &SequenceDescriptor,
) -> Result<Option<(u32, u32)>, SqlError> {
    let mut parts = name_parts(owner)?;
    let Some(column) = parts.pop() else { return Ok(None) };
    if parts.is_empty() && column == "none" {
        return Ok(None);
    }
    if parts.is_empty() {
        return Err(SqlError::syntax("invalid OWNED BY option").hint("Specify OWNED BY table.column or OWNED BY NONE."));
    }
    let table = sql_bind::find_table(catalog, view, &parts)?;
    if (table.owner, table.schema_id) != (sequence.owner, sequence.schema_id) {
        let same = if table.owner == sequence.owner { "be in same schema" } else { "have same owner" };
        return Err(SqlError::new(
            code::OBJECT_NOT_IN_PREREQUISITE_STATE,
            format!("sequence must {same} as table it is linked to"),
        ));
    }
    let column = table.column(&column).ok_or_else(|| {
        SqlError::new(
            code::UNDEFINED_COLUMN,
            format!("column \"{column}\" of relation \"{}\" does not exist", table.name),
        )
    })?;
    Ok(Some((table.id, column.id)))
}

/// The sequence of a serial or identity column.
pub(crate) fn sequence_of_column(
    context: &Context,
    id: u32,
    table: &TableDescriptor,
    column_id: u32,
    name: &str,
    ty: PgType,
    clauses: &SequenceClauses,
) -> Result<SequenceDescriptor, SqlError> {
    let mut sequence = with_clauses(plain(context, id, table.schema_id, name, table.owner, ty)?, clauses)?;
    sequence.owned_by = Some((table.id, column_id));
    Ok(sequence)
}

/// The name behind an identity's SEQUENCE NAME, without its schema.
pub(crate) fn identity_sequence_name(
    context: &Context,
    table: &TableDescriptor,
    clauses: &SequenceClauses,
) -> Result<Option<String>, SqlError> {
    let Some(name) = &clauses.name else { return Ok(None) };
    let mut parts = name_parts(name)?;
    context.catalog.check_database_qualifier(context.session.database_id, &parts)?;

    match &parts[..] {
        [.., schema, _] if context.schema_oid(schema) != Some(table.schema_id) => {
            Err(SqlError::unsupported("an identity's sequence in another schema than its table"))
        }
        _ => Ok(parts.pop()),
    }
}

/// Applies the clauses about a new sequence's values.
fn with_clauses(sequence: SequenceDescriptor, clauses: &SequenceClauses) -> Result<SequenceDescriptor, SqlError> {
    let mut sequence = with_options(sequence, &clauses.options, true)?;
    if let Some(value) = restart_value(&sequence, clauses)? {
        sequence.restart(sequence.id, value);
    }
    Ok(sequence)
}

/// Changes a sequence's type. A bound at the old type's limit moves to the new type's limit.
fn retyped(sequence: &SequenceDescriptor, ty: PgType) -> Result<SequenceDescriptor, SqlError> {
    let (old, new) = (largest(sequence.ty)?, largest(ty)?);
    let min = if sequence.min == -old - 1 { -new - 1 } else { sequence.min };
    Ok(SequenceDescriptor { ty, min, max: if sequence.max == old { new } else { sequence.max }, ..sequence.clone() })
}

fn largest(ty: PgType) -> Result<i64, SqlError> {
    Ok(match ty {
        PgType::Int2 => i64::from(i16::MAX),
        PgType::Int4 => i64::from(i32::MAX),
        PgType::Int8 => i64::MAX,
        _ => {
            return Err(SqlError::new(
                code::INVALID_PARAMETER_VALUE,
                "sequence type must be smallint, integer, or bigint",
            ));
        }
    })
}

/// Tells the client that a new sequence is not ordered, unless it has asked for that.
pub(crate) fn notice_if_unordered(ddl: &mut Ddl<'_>, sequence: &SequenceDescriptor) {
    let is_default = sequence.cache == 0 && ddl.view().settings.integer(DEFAULT_CACHE).is_none();
    if is_default && ddl.catalog().prefers_sequence_blocks(sequence.schema_id) {
        let message = format!("values of sequence \"{}\" will not be in order across nodes", sequence.name);
        let notice = SqlError::new("00000", message)
            .detail("In a multi-region database, each node reserves blocks of values.")
            .hint("CACHE 1 keeps them in order, but nextval may then wait for another region.");
        ddl.host.notice(notice);
    }
}

/// Tells the client that a database which has got its first region keeps its ordered sequences.
pub(crate) fn notice_of_ordered(ddl: &mut Ddl<'_>, database_id: u32) {
    let catalog = ddl.catalog();
    let is_in_database = |schema_id| catalog.schema_by_id(schema_id).is_some_and(|of| of.database_id == database_id);
    let mut ordered = catalog.sequences().filter(|sequence| sequence.cache == 1 && is_in_database(sequence.schema_id));
    if let Some(sequence) = ordered.find(|sequence| !catalog.is_temporary(sequence.schema_id)) {
        let message =
            format!("nextval of ordered sequences, such as \"{}\", may wait for another region", sequence.name);
        ddl.host.notice(
            SqlError::new("00000", message).hint("ALTER SEQUENCE ... CACHE 256 lets each node reserve blocks."),
        );
    }
}

fn default_cache(context: &Context, schema_id: u32) -> i64 {
    match context.session.settings.integer(DEFAULT_CACHE) {
        Some(cache) => cache as i64,
        None if context.catalog.prefers_sequence_blocks(schema_id) => 0,
        None => 1,
    }
}

fn plain(
    context: &Context,
    id: u32,
    schema_id: u32,
    name: &str,
    owner: u32,
    ty: PgType,
) -> Result<SequenceDescriptor, SqlError> {
    Ok(SequenceDescriptor {
        id,
        schema_id,
        name: name.to_owned(),
        owner,
        acl: Acl::default(),
        ty,
        start: 1,
        increment: 1,
        min: 1,
        max: largest(ty)?,
        cycle: false,
        cache: default_cache(context, schema_id),
        owned_by: None,
        altered_counter: None,
        comment: None,
    })
}

/// Applies the options of CREATE or ALTER. A new sequence's defaults depend on the sign of its increment.
fn with_options(
    mut sequence: SequenceDescriptor,
    options: &[SequenceOptions],
    is_new: bool,
) -> Result<SequenceDescriptor, SqlError> {
    let [mut start, mut min, mut max] =
        [sequence.start, sequence.min, sequence.max].map(|old| (!is_new).then_some(old));
    for option in options {
        match option {
            SequenceOptions::IncrementBy(value, _) => sequence.increment = integer(value)?,
            SequenceOptions::MinValue(value) => min = value.as_ref().map(integer).transpose()?,
            SequenceOptions::MaxValue(value) => max = value.as_ref().map(integer).transpose()?,
            SequenceOptions::StartWith(value, _) => start = Some(integer(value)?),
            SequenceOptions::Cache(value) => match integer(value)? {
                cache @ 1.. => sequence.cache = cache,
                cache => return Err(invalid(format!("CACHE ({cache}) must be greater than zero"))),
            },
            SequenceOptions::Cycle(no) => sequence.cycle = !no,
        }
    }
    if sequence.increment == 0 {
        return Err(invalid("INCREMENT must not be zero".into()));
    }
    let largest = largest(sequence.ty)?;
    let (default_min, default_max) = if sequence.increment > 0 { (1, largest) } else { (-largest - 1, -1) };
    (sequence.min, sequence.max) = (min.unwrap_or(default_min), max.unwrap_or(default_max));
    for (name, bound) in [("MAXVALUE", sequence.max), ("MINVALUE", sequence.min)] {
        if !(-largest - 1..=largest).contains(&bound) {
            return Err(invalid(format!("{name} ({bound}) is out of range for sequence data type {}", sequence.ty)));
        }
    }
    if sequence.min >= sequence.max {
        return Err(invalid(format!("MINVALUE ({}) must be less than MAXVALUE ({})", sequence.min, sequence.max)));
    }
    sequence.start = start.unwrap_or(if sequence.increment > 0 { sequence.min } else { sequence.max });
    check_within("START", sequence.start, &sequence).map(|()| sequence)
}

fn check_within(
    what: &str,
    value: i64,
    SequenceDescriptor { min, max, .. }: &SequenceDescriptor,
) -> Result<(), SqlError> {
    match value {
        _ if value < *min => Err(invalid(format!("{what} value ({value}) cannot be less than MINVALUE ({min})"))),
        _ if value > *max => Err(invalid(format!("{what} value ({value}) cannot be greater than MAXVALUE ({max})"))),
        _ => Ok(()),
    }
}

fn invalid(message: String) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, message)
}

fn integer(value: &Expr) -> Result<i64, SqlError> {
    value.to_string().parse().map_err(|_| invalid(format!("{value} is not a bigint")))
}
