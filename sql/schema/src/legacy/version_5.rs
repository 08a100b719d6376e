//! Keeps descriptors readable by nodes of release 0.3 and earlier, while the cluster is at version 4 or 5.
//!
//! This can be deleted when the oldest supported cluster version is 6. [`keys_being_added`] must stay until no
//! descriptor revision that a backup can read has a job from version 5.

use kv_types::version::Feature;
use sql_catalog::definition::{CallSyntax, Callee, NodeKind, Range, RangeKind, StoredDefinition, Tree};
use sql_catalog::released_names::VERSION_5;
use sql_catalog::{
    CHECKPOINT_OID, CREATE_SUBSCRIPTION_OID, Descriptor, MAINTAIN_OID, MONITOR_OID, READ_ALL_SETTINGS_OID,
    READ_SERVER_FILES_OID, ROLES_WITHOUT_EFFECT, TypeDefinition, TypeDescriptor, WRITE_SERVER_FILES_OID,
};
use sql_error::SqlError;
use sql_jobs::JobId;
use sql_types::{Datum, PgType};

use crate::change::job::Payload;
use crate::context::{Ddl, NEW_BUILT_INS};

const VERSION_5_TYPES: Feature = Feature::catalog_v5("a stored object that uses this data type");
const VERSION_6_TYPES: Feature = Feature::v6("a stored object that uses regoper or regcollation");
const NEWER_VALUES: Feature = Feature::v6("storing an infinite interval or this JSON path");
const DEEP_JSONB: Feature = Feature::v6("jsonb of more than 127 levels in a stored definition");
const NEW_ROLES: Feature = Feature::v6("using this predefined role");
pub(crate) const FIELD_NAMES: Feature = Feature::v6("the declared field names of an aliased row");
pub(crate) const CAST_MARKS: Feature = Feature::v6("telling a user-defined cast from a call of its function");

/// Older nodes would drop the number. Until they are gone, it is not stored.
pub(crate) const ARRAY_DIMENSIONS: Feature = Feature::v6("the declared dimensions of an array");

/// The system views that nodes of version 5 lack.
const NEW_VIEWS: [&str; 4] = ["pg_backup_proofs", "pg_role_limits", "pg_subscription_status", "pg_subscription_tables"];

impl Ddl<'_> {
    /// Refuses to store a call that nodes of version 5 cannot bind, while there may be any.
    pub(crate) fn check_built_ins(&self, descriptor: &sql_catalog::Descriptor) -> Result<(), SqlError> {
        let Err(gated) = self.node.cluster.require(NEW_BUILT_INS) else { return Ok(()) };
        let is_new_view = |range: &Range| {
            let RangeKind::System { schema, name } = &range.kind else { return false };
            let layout = sql_catalog::pg_catalog::stored_table(schema, name, &range.columns);
            NEW_VIEWS.contains(&&**name)
                || layout.is_some_and(|layout| layout.since > sql_context::PostgresVersion::V15)
        };

        let catalog = self.catalog();
        let mut trees = descriptor.stored_definitions().into_iter().filter_map(|definition| definition.resolved());
        if trees.any(|tree| {
            tree.nodes.iter().any(|node| is_new_call(tree, node))
                || tree.ranges.iter().any(is_new_view)
                || tree
                    .targets_needing_tables()
                    .any(|id| self.catalog().table(id).is_some_and(|table| table.is_plain_view()))
                || tree.has_forms_of_version_6(|constant, ty| catalog.is_newer_constant(constant, ty))
        }) {
            Err(gated)
        } else {
            Ok(())
        }
    }

    /// Refuses to put a computed value into a descriptor if nodes of version 5 would misread it.
    pub(crate) fn check_storable(&self, value: &Datum) -> Result<(), SqlError> {
        if value.has_deep_jsonb() {
            self.node.cluster.require(DEEP_JSONB)?;
        }
        if value.is_newer_than_postgres_15() { self.node.cluster.require(NEWER_VALUES) } else { Ok(()) }
    }

    /// Refuses the first use of a base type that some nodes may not decode.
    pub(crate) fn check_base_types(&self, descriptor: &Descriptor) -> Result<(), SqlError> {
        let tests: [fn(PgType) -> bool; 2] = [PgType::needs_version_5, PgType::needs_version_6];
        for (feature, is_new) in [VERSION_5_TYPES, VERSION_6_TYPES].into_iter().zip(tests) {
            if let Err(gated) = self.node.cluster.require(feature)
                && descriptor.has_type(is_new)
                && !self.catalog().descriptor(descriptor.id()).is_some_and(|old| old.has_type(is_new))
            {
                return Err(gated);
            }
        }
        Ok(())
    }

    /// Removes a detail that older nodes would drop, unless a node whose gate opened earlier has stored it already.
    pub(crate) fn clear_if_gated(
        &self,
        descriptor: &mut Descriptor,
        gate: Feature,
        clear: fn(&mut Descriptor) -> bool,
    ) {
        if self.node.cluster.require(gate).is_err()
            && !self.catalog().descriptor(descriptor.id()).is_some_and(|mut old| clear(&mut old))
        {
            clear(descriptor);
        }
    }
}

/// Whether a node is a call or a cast that version 5 lacks.
fn is_new_call(tree: &Tree, node: &sql_catalog::definition::Node) -> bool {
    let given = Vec::from_iter(node.args.iter().map(|arg| tree[*arg].ty.base));
    match &node.kind {
        NodeKind::Call(call) if let Callee::BuiltIn(name) = &call.callee => {
            let has_new_names = !call.argument_names.is_empty()
                && (name.starts_with("regexp_") || name.starts_with("make_time") || name.ends_with("_strip_nulls"));
            let is_built_in = sql_bind::is_built_in(name)
                || sql_functions::is_aggregate(name)
                || (name == "timestamptz" && given.len() == 2);
            has_new_names || (is_built_in && !VERSION_5.has_call(name, &given))
        }
        NodeKind::Call(call) if let Callee::Extension(_, name) = &call.callee => !VERSION_5.has_call(name, &given),
        NodeKind::Call(call) => matches!(call.syntax, CallSyntax::Any | CallSyntax::All),
        NodeKind::Operator { symbol, .. } | NodeKind::Any(symbol) | NodeKind::All(symbol) => {
            let is_of_bits = matches!(&**symbol, "<~>" | "<%>") && given.iter().any(|ty| ty.category() == 'V');
            is_of_bits || symbol.ends_with("~~") && given.iter().any(|ty| ty.element().unwrap_or(*ty) == PgType::Bytea)
        }
        NodeKind::Cast => given.iter().any(|from| {
            [(*from, node.ty.base), (node.ty.base, *from)].iter().any(|(a, b)| a.is_integer() && *b == PgType::Bytea)
        }),
        _ => false,
    }
}

/// Refuses to store a built-in role that the previous release lacks, until the upgrade is finalized.
pub(crate) fn check_gated_roles(ddl: &Ddl<'_>, object: &mut Descriptor) -> Result<(), SqlError> {
    let mut roles = object.named_roles();
    if let Descriptor::Role(role) = object {
        roles.push(role.id);
        roles.extend(role.memberships.iter().flat_map(|membership| [membership.role, membership.grantor]));
    }

    if roles.contains(&READ_SERVER_FILES_OID) || roles.contains(&WRITE_SERVER_FILES_OID) {
        ddl.node.cluster.require(Feature::BACKUP)?;
    }
    // Older nodes ignore the built-in membership of `pg_monitor`.
    if roles.contains(&CHECKPOINT_OID)
        || roles.contains(&MAINTAIN_OID)
        || roles.contains(&CREATE_SUBSCRIPTION_OID)
        || ROLES_WITHOUT_EFFECT.iter().any(|(id, _)| roles.contains(id))
        || (roles.contains(&READ_ALL_SETTINGS_OID) && object.id() != MONITOR_OID)
    {
        ddl.node.cluster.require(NEW_ROLES)?;
    }
    Ok(())
}

/// Removes the names and origins of NOT NULL constraints, which earlier releases accept and ignore. Returns whether
/// there were any.
pub(crate) fn clear_not_null_names(descriptor: &mut Descriptor) -> bool {
    match descriptor {
        Descriptor::Table(table) => table.columns.iter_mut().fold(false, |found, column| {
            column.not_null.is_name_generated = false;
            found | column.not_null.name.take().is_some() | std::mem::take(&mut column.not_null.is_local)
        }),
        Descriptor::Type(TypeDescriptor { definition: TypeDefinition::Domain(domain), .. }) => {
            domain.not_null_name.take().is_some()
        }
        _ => false,
    }
}

/// Removes the declared dimensions of arrays from a descriptor. Returns whether there were any.
pub(crate) fn clear_array_dimensions(descriptor: &mut Descriptor) -> bool {
    match descriptor {
        Descriptor::Table(table) => {
            table.columns.iter_mut().filter_map(|column| column.array_dimensions.take()).count() > 0
        }
        Descriptor::Type(ty) => !std::mem::take(&mut ty.array_dimensions).is_empty(),
        _ => false,
    }
}

/// Turns the user-defined casts in an object's definitions into plain calls. Returns whether there were any.
pub(crate) fn clear_cast_marks(descriptor: &mut Descriptor) -> bool {
    let clear =
        |all: Vec<&mut StoredDefinition>| all.into_iter().fold(false, |found, one| found | one.clear_cast_marks());
    clear(descriptor.expressions_mut()) | clear(queries_mut(descriptor))
}

fn queries_mut(descriptor: &mut Descriptor) -> Vec<&mut StoredDefinition> {
    match descriptor {
        Descriptor::Table(table) => table.queries_mut().map(|view| &mut view.query).collect(),
        Descriptor::Routine(routine) => {
            routine.standard_body.iter_mut().flat_map(|body| &mut body.statements).collect()
        }
        _ => Vec::new(),
    }
}

/// Makes an object's queries show the aliases of a whole row, not its declared field names. Returns whether any did not.
pub(crate) fn clear_field_names(descriptor: &mut Descriptor) -> bool {
    let mut has_changed = false;
    for query in queries_mut(descriptor) {
        let Some(tree) = query.resolved().filter(|tree| tree.ranges.iter().any(|range| range.keeps_field_names)) else {
            continue;
        };
        let mut tree = Tree::clone(tree);
        tree.ranges.iter_mut().for_each(|range| range.keeps_field_names = false);
        *query = StoredDefinition::Resolved(tree.into());
        has_changed = true;
    }
    has_changed
}

/// The OIDs of the foreign keys that a job was adding at a timestamp. Before cluster version 6, no descriptor says so.
///
/// # Errors
/// As any read.
pub async fn keys_being_added(
    database: &txn::Database,
    job: JobId,
    timestamp: txn::Timestamp,
) -> Result<Vec<u32>, SqlError> {
    let payload: Option<Payload> = sql_jobs::payload_at(database, job, timestamp).await?;
    Ok(payload.map(|payload| payload.added_keys()).unwrap_or_default())
}
