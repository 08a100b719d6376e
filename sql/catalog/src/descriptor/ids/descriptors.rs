//! The OIDs in descriptors.

use crate::descriptor::visit::{IdKind, Ids, VisitIds, Visitor, visit_fields};
use crate::{
    Abbreviation, Acl, AclItem, BaseRelation, CheckDescriptor, ColumnDescriptor, ConstraintTrigger, Counter,
    DatabaseDescriptor, DatabaseRegions, DefaultPrivileges, Dependency, DomainDefinition, EnumLabel,
    ExtensionDescriptor, ForeignKeyDescriptor, IndexDescriptor, Membership, Parameter, PartitionKey, PolicyDescriptor,
    RoleDescriptor, RoutineDescriptor, RoutineType, RowSecurity, SchemaDescriptor, SequenceDescriptor, StandardBody,
    StatisticsDescriptor, TableDescriptor, TablePart, TriggerDescriptor, TypeDefinition, TypeDescriptor, Updatability,
    ViewDefinition,
};
use crate::{AggregateDefinition, AggregateMode, BuiltInAcls, IndexScope, OperatorDefinition, ScopeEntry};

visit_fields! {
    DatabaseDescriptor {
        ids: [id: Own, owner: Role],
        nested: [acl, regions, default_privileges, built_in_acls],
        plain: [name, zone, locale, connection_limit, template_flag, refuses_connections, settings, captures,
            has_change_records, comment]
    }
    DatabaseRegions { ids: [type_id: Reference], nested: [], plain: [names, primary, survival, placement] }
    SchemaDescriptor { ids: [id: Own, database_id: Reference, owner: Role], nested: [acl], plain: [name, comment] }
    ExtensionDescriptor {
        ids: [id: Own, schema_id: Reference, required: Reference, members: Reference, owner: Role],
        nested: [],
        plain: [name, immutable_functions, named_at_version, comment]
    }

    // `pending` and `lock` are not restored.
    TableDescriptor {
        ids: [id: Own, schema_id: Reference, owner: Role, deep_jsonb_indexes: Own, parents: Reference,
            of_type: Reference],
        nested: [acl, columns, primary, indexes, checks, foreign_keys, triggers, statistics, row_security, view, types,
            comments, partition_bound, partition_key, publications],
        plain: [version, name, next_column_id, has_primary_key, skips_foreign_keys, names_routines, on_commit,
            is_unlogged, replica_identity, options, zone, locality, row_id_floor_ns, pending, lock,
            text_rules, is_detach_pending, named_at_version]
    }
    PartitionKey { ids: [classes: Reference], nested: [], plain: [strategy, columns, collations] }
    // `missing` is a value, and is translated like those of rows.
    ColumnDescriptor {
        ids: [sequence_id: Reference],
        nested: [ty, domain, collation, default, generated, acl, scope],
        plain: [id, name, typmod, applies_collations, function_settings, nullable, missing, identity, hidden,
            only_inherited, tuning, array_dimensions, not_null, is_computed_on_read]
    }
    IndexScope { ids: [owner: Role], nested: [entries], plain: [] }
    ScopeEntry { ids: [id: Reference, schema_id: Reference, owner: Role], nested: [], plain: [name, replaces_built_in] }
    IndexDescriptor {
        ids: [id: Own, index_id: Own, parent: Reference],
        nested: [columns],
        plain: [is_secondary_primary, is_clustered, is_replica_identity, is_invalid,
            name, implicit_columns, included, method, operator_classes, class_options, unique, nulls_not_distinct,
            constraint, deferrability, exclusion, predicate, bucket_count, has_large_value_span, options,
            partitions, zone]
    }
    CheckDescriptor {
        ids: [id: Own],
        nested: [expression],
        plain: [name, not_valid, not_enforced, no_inherit, only_inherited]
    }
    ForeignKeyDescriptor {
        ids: [id: Own, parent: Reference, referenced_table: Reference, referenced_index: Reference],
        nested: [],
        plain: [name, columns, referenced_columns, on_delete, set_on_delete, on_update, is_match_full, deferrability,
            not_valid, not_enforced, has_period]
    }
    TriggerDescriptor {
        ids: [id: Own, parent: Reference, function: Reference],
        nested: [condition, constraint],
        plain: [name, is_before, is_instead, is_for_each_row, events, columns, arguments, firing, old_table, new_table]
    }
    ConstraintTrigger { ids: [id: Own, referenced: Reference], nested: [], plain: [deferrability] }
    StatisticsDescriptor { ids: [id: Own], nested: [expressions], plain: [name, columns, kinds, target] }
    RowSecurity { ids: [], nested: [policies], plain: [is_enabled, is_forced] }
    PolicyDescriptor { ids: [id: Own, roles: Role], nested: [using, check], plain: [name, command, is_permissive] }

    ViewDefinition {
        ids: [types: Reference, routines: Reference],
        nested: [query, reads, abbreviations, updatability],
        plain: [search_path, time_zone, is_materialized, is_populated, output_names]
    }
    Dependency { ids: [table: Reference], nested: [], plain: [columns, next_column_id] }
    BaseRelation { ids: [table: Reference], nested: [], plain: [column_ids] }

    SequenceDescriptor {
        ids: [id: Own, schema_id: Reference, owner: Role, owned_by: Reference],
        nested: [acl, ty, altered_counter],
        plain: [name, start, increment, min, max, cycle, cache, comment]
    }
    Counter { ids: [id: Own], nested: [], plain: [origin, step] }

    TypeDescriptor {
        ids: [id: Own, schema_id: Reference, owner: Role, named_types: Reference],
        nested: [acl, definition, part_comments],
        plain: [name, dropped_attributes, array_dimensions, named_at_version, comment]
    }
    EnumLabel { ids: [id: Own], nested: [], plain: [label, key, sort_order] }
    DomainDefinition { ids: [], nested: [over, default, checks], plain: [not_null, not_null_name] }

    RoutineDescriptor {
        ids: [id: Own, schema_id: Reference, owner: Role, named_types: Reference],
        nested: [acl, parameters, result, standard_body, aggregate, operator],
        plain: [name, is_procedure, language, returns_set, volatility, is_strict, is_security_definer, settings, hints,
            body, named_at_version, times, comment]
    }
    StandardBody { ids: [], nested: [statements], plain: [is_atomic, returns] }
    Parameter { ids: [], nested: [ty, default], plain: [name, mode] }
    AggregateDefinition { ids: [combine: Reference, sort_operator: Reference], nested: [plain, moving], plain: [] }
    AggregateMode {
        ids: [transition: Reference, inverse: Reference, final_function: Reference],
        nested: [state],
        plain: [initial, final_extra, final_modify, state_bytes]
    }
    OperatorDefinition { ids: [function: Reference], nested: [], plain: [commutator, negator, restrict, join, hashes, merges, cast] }

    RoleDescriptor {
        ids: [id: Own],
        nested: [memberships, settings, parameter_acls],
        plain: [name, is_superuser, inherits, creates_roles, needs_admin_option, creates_databases, can_log_in,
            replicates, bypasses_row_security, connection_limit, password, valid_until, settings_of_all, comment]
    }
    Membership { ids: [role: Role, grantor: Role], nested: [], plain: [is_admin, inherits, forbids_set] }
    AclItem { ids: [grantee: Role, grantor: Role], nested: [], plain: [privileges, grantable] }
    DefaultPrivileges { ids: [id: Own, role: Role, schema_id: Reference], nested: [items], plain: [kind] }
}

impl VisitIds for BuiltInAcls {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        self.0.iter_mut().for_each(|(_, acl)| acl.visit_ids(visit));
    }
}

impl VisitIds for Acl {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        self.0.visit_ids(visit);
    }
}

/// The table and the column that own a sequence.
impl Ids for (u32, u32) {
    fn ids(&mut self) -> &mut [u32] {
        self.0.ids()
    }
}

/// A role's setting in one database.
impl VisitIds for (u32, String, String) {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        visit(IdKind::Reference, &mut self.0);
    }
}

/// A comment.
impl VisitIds for (TablePart, String) {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        match &mut self.0 {
            TablePart::Whole | TablePart::Column(_) => {}
            TablePart::Index(id)
            | TablePart::Constraint(id)
            | TablePart::Trigger(id)
            | TablePart::Policy(id)
            | TablePart::Statistics(id) => visit(IdKind::Reference, id),
        }
    }
}

impl VisitIds for (usize, Abbreviation) {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        match &mut self.1 {
            Abbreviation::Relation(id) | Abbreviation::Type(id) | Abbreviation::Routine(id) => {
                visit(IdKind::Reference, id)
            }
            Abbreviation::Star(_) => {}
        }
    }
}

impl VisitIds for Updatability {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        match self {
            Updatability::Through(base) => base.visit_ids(visit),
            Updatability::Unknown | Updatability::Refused(_) => {}
        }
    }
}

impl VisitIds for TypeDefinition {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        match self {
            TypeDefinition::Enum(labels) => labels.visit_ids(visit),
            TypeDefinition::Composite(attributes) => attributes.visit_ids(visit),
            TypeDefinition::Domain(domain) => domain.visit_ids(visit),
            TypeDefinition::Range(range) => range.difference.iter_mut().for_each(|id| visit(IdKind::Reference, id)),
            TypeDefinition::Multirange(_) => {}
        }
    }
}

impl VisitIds for RoutineType {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        match self {
            RoutineType::Plain(ty) => ty.visit_ids(visit),
            RoutineType::Row(relation) => visit(IdKind::Reference, relation),
        }
    }
}
