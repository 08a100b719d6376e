//! Finds the expressions of restored tables that may have other values in this cluster than in the backup.
//!
//! An expression is stale if it depends on a locale that differs, if its names lead to other objects, or if one of those
//! has another definition.

use std::collections::{BTreeMap, BTreeSet};

use sql_backup::Needs;
use sql_bind::index_functions::Reachable;
use sql_catalog::definition::{Callee, Constant, NodeKind, StoredDefinition, Tree};
use sql_catalog::{
    Acl, CastDescriptor, Catalog, ColumnDescriptor, Descriptor, RoutineDescriptor, RoutineVolatility, Table,
    TableDescriptor,
};
use sql_error::{SqlError, code};
use sql_types::PgType;

use super::draft::{Draft, describe, is_relation, needs_of};
use super::matching::has_same_meaning;

/// All OIDs are this cluster's.
#[derive(Default)]
pub(crate) struct Staleness {
    /// By table.
    pub(super) tables: BTreeMap<u32, StaleParts>,
    /// The existing objects that decide the values of the tables' expressions.
    pub basis: BTreeSet<u32>,
    /// A checksum of the stale parts, and of the definitions that they are rebuilt or validated with.
    pub checksum: u32,
}

#[derive(Clone, Default)]
pub(super) struct StaleParts {
    pub columns: BTreeSet<u32>,
    /// The names of the stored columns that are stale, but keep their values.
    pub kept: Vec<String>,
    /// Those of the table and of its domains.
    pub checks: BTreeSet<u32>,
    /// Whether one of its domains has become NOT NULL.
    forbids_nulls: bool,
}

impl Staleness {
    /// `after` has the restored objects.
    ///
    /// # Errors
    /// 42804 if those would make the index of an existing table stale.
    pub(super) fn of(draft: &Draft<'_>, after: &Catalog) -> Result<Staleness, SqlError> {
        let mut result = Staleness::default();
        for (old_id, objects) in draft.tables_by_database() {
            let new_id = draft.ids.object(old_id);
            let locale = |catalog: &Catalog, id: u32| catalog.database_by_id(id).map(|found| found.locale.clone());
            let mut comparison = Comparison {
                draft,
                after,
                old_needs: needs_of(draft.source, old_id),
                new_needs: needs_of(after, new_id),
                changes_locale: locale(draft.source, old_id) != locale(after, new_id),
                result: &mut result,
            };

            comparison.check_existing_indexes(new_id)?;
            for object in objects {
                if let (Descriptor::Table(old), Some(new)) = (object, after.table(draft.ids.object(object.id()))) {
                    comparison.table(old, new)?;
                }
            }
        }
        Ok(result)
    }

    /// Whether a table's rows must be checked.
    pub(super) fn needs_validation(&self, after: &Catalog, table: &Table) -> bool {
        let is_stale = |table: &Table, column: &ColumnDescriptor| {
            self.tables.get(&table.id).is_some_and(|stale| stale.columns.contains(&column.id))
        };
        let mut ancestors = after.partition_ancestors(table).into_iter();

        self.tables.get(&table.id).is_some_and(|stale| stale.forbids_nulls || !stale.checks.is_empty())
            || table.columns.iter().any(|column| !column.is_virtual() && is_stale(table, column))
            || ancestors.any(|parent| parent.partition_columns().any(|column| is_stale(parent, column)))
    }
}

/// Compares one database of the backup with the one that gets its tables.
struct Comparison<'a> {
    draft: &'a Draft<'a>,
    after: &'a Catalog,
    old_needs: Needs,
    new_needs: Needs,
    changes_locale: bool,
    result: &'a mut Staleness,
}

impl Comparison<'_> {
    fn table(&mut self, old: &TableDescriptor, new: &Table) -> Result<(), SqlError> {
        let table = old;
        let mut stale = StaleParts::default();
        let connections = self.draft.request.connections.as_ref();
        let has_unknown_values =
            Needs::has_configurations(old) && connections.is_some_and(|known| !known.unsaved_configurations.is_empty());
        for (old, new) in old.columns.iter().zip(&new.columns) {
            if let Some(expression) = &new.generated
                && (self.is_stale(table, old.generated.as_ref(), expression, Some(new))?
                    || (has_unknown_values && new.is_virtual()))
            {
                if !new.is_virtual() && self.may_read_tables(table.schema_id, old, new) {
                    stale.kept.push(new.name.clone());
                } else {
                    stale.columns.insert(new.id);
                }
            }
        }
        for (old, new) in old.checks.iter().zip(&new.checks) {
            if !new.not_valid && self.is_stale(table, Some(&old.expression), &new.expression, None)? {
                stale.checks.insert(new.id);
            }
        }

        for ty in &old.types {
            let translated = self.draft.ids.descriptor(Descriptor::Type(ty.clone()));
            let Descriptor::Type(translated) = translated else { continue };
            let current = new.types.iter().find(|own| own.id == translated.id).and_then(|own| own.domain());
            let (Some(saved), Some(translated), Some(current)) = (ty.domain(), translated.domain(), current) else {
                continue;
            };

            stale.forbids_nulls |= current.not_null && !saved.not_null;
            for check in current.checks.iter().filter(|check| !check.not_valid) {
                let same =
                    translated.checks.iter().position(|own| !own.not_valid && own.expression == check.expression);
                let former = same.map(|position| &saved.checks[position].expression);
                if self.is_stale(table, former, &check.expression, None)? {
                    stale.checks.insert(check.id);
                }
            }
        }
        if stale.forbids_nulls {
            self.result.checksum = crc32c::crc32c_append(self.result.checksum, &new.id.to_be_bytes());
        }
        self.result.tables.insert(new.id, stale);
        Ok(())
    }

    /// The values of such a generated column record other rows as they once were, so they cannot be computed again.
    fn may_read_tables(&self, schema_id: u32, old: &ColumnDescriptor, new: &ColumnDescriptor) -> bool {
        let reads = |catalog: &Catalog, needs: &Needs, schema_id: u32, column: &ColumnDescriptor| {
            let needed = column.generated.as_ref().map(|stored| needs.of_expression(schema_id, stored, &[]));
            let is_dynamic = |id: u32| catalog.routine(id).is_some_and(|own| needs.has_dynamic_sql(own));
            needed.into_iter().flatten().any(|id| is_relation(catalog, id) || is_dynamic(id))
        };
        new.called_functions().next().is_some()
            && (reads(self.draft.source, &self.old_needs, schema_id, old)
                || reads(self.after, &self.new_needs, self.draft.ids.object(schema_id), new))
    }

    /// `table` and `old` are the backup's. An expression that the backup lacks is stale. `column` has the expression,
    /// unless that is a check.
    fn is_stale(
        &mut self,
        table: &TableDescriptor,
        old: Option<&StoredDefinition>,
        new: &StoredDefinition,
        column: Option<&ColumnDescriptor>,
    ) -> Result<bool, SqlError> {
        let Draft { source, target, ids, .. } = self.draft;
        let settings = column.map(|column| column.function_settings.as_slice()).unwrap_or_default();
        let current = definitions(self.after, self.new_needs.of_expression(ids.object(table.schema_id), new, settings));
        let former = old.map(|old| self.old_needs.of_expression(table.schema_id, old, settings)).unwrap_or_default();
        let former = Vec::from_iter(definitions(source, former).into_values().map(|object| ids.descriptor(object)));

        let mut is_same = old.is_some() && former.len() == current.len();
        for (id, object) in &current {
            let is_changed = !former.iter().any(|old| old.id() == *id && has_same_meaning(old, object));
            is_same &= !is_changed;
            if target.descriptor(*id).is_some() {
                self.result.basis.insert(*id);
                if is_changed {
                    self.check_usable(table, &former, object, column.is_some())?;
                }
            }
        }
        if is_same && !(self.changes_locale && depends_on_locale(self.after, new)) {
            return Ok(false);
        }

        let current = Vec::from_iter(current.into_values().map(without_annotations));
        let bytes = serde_json::to_vec(&(new, &current)).expect("descriptors are stored as JSON");
        self.result.checksum = crc32c::crc32c_append(self.result.checksum, &bytes);
        Ok(true)
    }

    /// Refuses to evaluate an expression with an existing object that differs from the `former` ones, if that is unsafe.
    fn check_usable(
        &self,
        table: &TableDescriptor,
        former: &[Descriptor],
        changed: &Descriptor,
        is_stored: bool,
    ) -> Result<(), SqlError> {
        let draft = self.draft;
        let is_trusted = |owner: u32| {
            draft.trusts(owner)
                || draft.ids.roles.get(&table.owner) == Some(&owner)
                || former.iter().any(|object| object.header().owner == Some(owner))
        };

        // Without connections, no checksum tells a later attempt that it has changed again.
        let is_unguarded = is_stored && draft.request.connections.is_none();
        let gated = "Its results can be recomputed once the upgrade is finalized.";
        let detail = match changed {
            Descriptor::Routine(_) | Descriptor::Cast(_) if !changed.header().owner.is_some_and(is_trusted) => {
                "It has another owner, and would run as the table's."
            }
            Descriptor::Routine(_) | Descriptor::Cast(_) if is_unguarded => gated,
            Descriptor::Object(object) if is_unguarded && former.iter().any(|old| old.id() == object.id) => gated,
            _ => return Ok(()),
        };
        let message = format!("existing {} differs from the backup of table \"{}\"", describe(changed), table.name);
        Err(SqlError::new(code::DATATYPE_MISMATCH, message)
            .detail(detail)
            .hint("Restore into an empty database with the option into_db."))
    }

    /// A restored overload could take over a call in the function of an existing index.
    fn check_existing_indexes(&self, database_id: u32) -> Result<(), SqlError> {
        let target = self.draft.target;
        let is_affected = |table: &Table, column: &ColumnDescriptor| {
            let mut added = Vec::from_iter(Reachable::of(self.after, column).executed());
            added.retain(|id| target.header(*id).is_none());
            column.generated.as_ref().filter(|_| !added.is_empty()).is_some_and(|expression| {
                let needed = self.new_needs.of_expression(table.schema_id, expression, &column.function_settings);
                added.iter().any(|id| needed.contains(id))
            })
        };

        for table in target.tables_with_function_indexes() {
            if target.database_of(table.schema_id) == Some(database_id)
                && table.function_index_columns().any(|column| is_affected(table, column))
            {
                let message =
                    format!("the restore would change the functions that an index of table \"{}\" calls", table.name);
                return Err(SqlError::new(code::DATATYPE_MISMATCH, message)
                    .hint("Restore into an empty database with the option into_db."));
            }
        }
        Ok(())
    }
}

/// The routines, types, collations, text search objects and extensions among these objects.
fn definitions(catalog: &Catalog, ids: BTreeSet<u32>) -> BTreeMap<u32, Descriptor> {
    let ids = ids.into_iter().filter(|id| !is_relation(catalog, *id) && catalog.schema_by_id(*id).is_none());
    ids.filter_map(|id| Some((id, catalog.descriptor(id)?))).collect()
}

/// Grants and comments may change while a restore runs.
fn without_annotations(mut object: Descriptor) -> Descriptor {
    object.acls_mut().into_iter().for_each(|acl| *acl = Acl::default());
    if let Descriptor::Routine(RoutineDescriptor { comment, times, .. })
    | Descriptor::Cast(CastDescriptor { comment, times, .. }) = &mut object
    {
        *comment = None;
        *times = None;
    }
    object
}

/// Applies the rule for index expressions to the operations that can see strings. The others may depend on the time or on
/// other tables, so that rows which passed a check need not pass it again.
fn depends_on_locale(catalog: &Catalog, expression: &StoredDefinition) -> bool {
    let Some(tree) = expression.resolved() else { return true };
    let is_immutable = |id: u32| catalog.routine(id).is_some_and(|own| own.volatility == RoutineVolatility::Immutable);

    let mut textual = Tree::clone(tree);
    for node in &mut textual.nodes {
        let is_operation = match &node.kind {
            NodeKind::Call(call) => !matches!(call.callee, Callee::Routine(id) if is_immutable(id)),
            kind => matches!(kind, NodeKind::Operator { .. } | NodeKind::Between { .. }),
        };
        // Booleans, numbers, times and intervals.
        let mut types = node.args.iter().map(|id| tree[*id].ty.base).chain([node.ty.base]);
        if is_operation && types.all(|ty| matches!(ty.category(), 'B' | 'N' | 'D' | 'T')) {
            node.kind = NodeKind::Constant(Constant::Null);
        }
    }

    let column = ColumnDescriptor::new(0, "", &PgType::Bool.into());
    let generated = Some(StoredDefinition::Resolved(textual.into()));
    ColumnDescriptor { hidden: true, generated, ..column }.depends_on_locale()
}
