//! A table descriptor and its parts. Every option is set, even where SQL would not allow the combination.

use golden::{Golden, variants};
use sql_catalog::definition::{Constant, StoredDefinition};
use sql_catalog::*;
use sql_types::{Collation, Domain, PgType};

use crate::{acl, zone};

pub fn table(golden: &mut Golden, user_type: TypeDescriptor) -> TableDescriptor {
    golden.json_variants(variants!(OnCommit: DeleteRows, Drop));
    golden.json_variants(variants!(StatisticsKind: Ndistinct, Dependencies, Mcv));
    golden.json_variants(variants! { TablePart:
        Whole, Column(1), Index(2), Constraint(3), Trigger(4), Policy(5), Statistics(6),
    });

    let index = index(golden);
    let view = view(golden);
    let table = TableDescriptor {
        id: 1,
        version: 2,
        schema_id: 3,
        name: "item".into(),
        owner: 10,
        acl: acl(),
        columns: vec![column(golden)],
        next_column_id: 4,
        primary: index.clone(),
        has_primary_key: true,
        indexes: vec![index],
        checks: vec![golden.json("CheckDescriptor", check())],
        foreign_keys: vec![foreign_key(golden)],
        triggers: vec![trigger(golden, view.clone())],
        statistics: vec![statistics(golden)],
        publications: Vec::new(),
        skips_foreign_keys: true,
        deep_jsonb_indexes: None,
        row_security: row_security(golden, view.clone()),
        names_routines: true,
        row_id_floor_ns: None,
        named_at_version: None,
        pending: None,
        parents: Vec::new(),
        partition_bound: None,
        is_detach_pending: false,
        partition_key: None,
        text_rules: TextRules::default(),
        of_type: None,
        view: Some(view),
        on_commit: Some(OnCommit::Drop),
        is_unlogged: false,
        replica_identity: None,
        options: vec![("fillfactor".into(), "70".into())],
        zone: zone(),
        locality: TableLocality::PrimaryRegion,
        types: vec![user_type],
        comments: vec![(TablePart::Column(1), "net".into())],
        lock: Some(TableLock { node: 5, incarnation: 6, number: 7 }),
    };
    let scanned = TableDescriptor { deep_jsonb_indexes: Some(vec![2]), ..TableDescriptor::default() };
    golden.json("TableDescriptor, with deep jsonb", scanned);
    let member = PublishedTable { id: 1, publication_id: 2, columns: Some(vec![3]), filter: Some(check().expression) };
    let publications = vec![golden.json("PublishedTable", member)];
    golden.json("TableDescriptor, published", TableDescriptor { publications, ..TableDescriptor::default() });
    golden.json("TableDescriptor, unlogged", TableDescriptor { is_unlogged: true, ..TableDescriptor::default() });
    golden
        .json("TableDescriptor, restored", TableDescriptor { row_id_floor_ns: Some(1), ..TableDescriptor::default() });
    golden.json("TableDescriptor, named", TableDescriptor { named_at_version: Some(6), ..Default::default() });
    pending_change(golden);
    golden.json_variants(variants!(TableLocality: PrimaryRegion, Region("eu".into()), ByRow(1), Global));
    golden.json(
        "TableDescriptor, global",
        TableDescriptor { locality: TableLocality::Global, ..TableDescriptor::default() },
    );
    hierarchy(golden);
    golden.json("TableDescriptor", table)
}

fn pending_change(golden: &mut Golden) {
    golden.json_variants(variants!(ShadowState: DeleteOnly, WriteOnly, Logged(1)));
    let shadow = Some(golden.json("Shadow", Shadow { table: Box::default(), state: ShadowState::WriteOnly }));
    let pending = Some(
        golden.json("PendingChange", PendingChange { job: 1, uses: vec![2], shadow, provisional_keys: Vec::new() }),
    );
    golden.json("TableDescriptor, with a job", TableDescriptor { pending, ..TableDescriptor::default() });
    golden.json(
        "PendingChange, with a foreign key",
        PendingChange { job: 1, uses: Vec::new(), shadow: None, provisional_keys: vec![3] },
    );
}

fn hierarchy(golden: &mut Golden) {
    golden.json_variants(variants!(PartitionStrategy: Range, List, Hash));
    golden.json_variants(variants!(RangeDatum: MinValue, Value(Constant::Label(1)), MaxValue));
    golden.json_variants(variants! { PartitionBound:
        Default,
        List(vec![Constant::Null]),
        Range { from: vec![RangeDatum::MinValue], to: vec![RangeDatum::MaxValue] },
        Hash { modulus: 2, remainder: 1 },
    });
    golden.json("CheckDescriptor, inherited", CheckDescriptor { no_inherit: true, only_inherited: true, ..check() });

    let key = golden.json(
        "PartitionKey",
        PartitionKey {
            strategy: PartitionStrategy::List,
            columns: vec![1],
            collations: Vec::new(),
            classes: Vec::new(),
        },
    );
    let collations = vec![sql_types::KeyCollation::new(None, sql_types::Collator::new("sv", true).ok())];
    golden.json("PartitionKey, with a collation", PartitionKey { collations, ..key.clone() });
    golden.json("PartitionKey, with a class", PartitionKey { classes: vec![5], ..key.clone() });
    let table = TableDescriptor {
        parents: vec![2],
        partition_bound: Some(PartitionBound::Default),
        partition_key: Some(key),
        of_type: Some(3),
        ..TableDescriptor::default()
    };
    let table = golden.json("TableDescriptor, in a hierarchy", table);
    golden.json("TableDescriptor, being detached", TableDescriptor { is_detach_pending: true, ..table });
    text_rules(golden);
}

fn text_rules(golden: &mut Golden) {
    use sql_types::CaseRules::{Ascii, Full, Lithuanian, Simple, Turkic};
    golden.json("CaseRules", vec![Simple, Ascii, Full, Turkic, Lithuanian]);
    let folding = golden.json("Folding", sql_types::Folding { case: Full, trigrams: Ascii });
    golden.json("Locale, with folding", Locale { folding, ..Locale::default() });

    let collator = sql_types::Collator::new("sv", true).ok();
    let text_rules = golden
        .json("TextRules", TextRules { folding, orders_like_queries: true, hashes_like_postgresql: true, collator });
    golden.json("TableDescriptor, with text rules", TableDescriptor { text_rules, ..TableDescriptor::default() });
}

pub fn check() -> CheckDescriptor {
    CheckDescriptor {
        id: 1,
        name: "positive".into(),
        expression: StoredDefinition::Legacy("price > 0".into()),
        not_valid: true,
        not_enforced: false,
        no_inherit: false,
        only_inherited: false,
    }
}

fn statistics(golden: &mut Golden) -> StatisticsDescriptor {
    let statistics = StatisticsDescriptor {
        id: 1,
        name: "item_stats".into(),
        columns: vec![2, 3],
        expressions: Vec::new(),
        kinds: vec![StatisticsKind::Mcv],
        target: None,
    };
    let expressions = vec![StoredDefinition::Legacy("n + 1".into())];
    let tuned = StatisticsDescriptor { expressions, target: Some(4), ..statistics.clone() };
    golden.json("StatisticsDescriptor, with an expression and a target", tuned);
    golden.json("StatisticsDescriptor", statistics)
}

fn column(golden: &mut Golden) -> ColumnDescriptor {
    golden.json_variants(variants!(Identity: Always, ByDefault));

    let column = ColumnDescriptor {
        id: 1,
        name: "price".into(),
        ty: PgType::Int4,
        domain: Some(Domain { oid: 2, base: PgType::Int4 }),
        typmod: -1,
        collation: Collation::Default,
        applies_collations: false,
        array_dimensions: None,
        function_settings: Vec::new(),
        scope: None,
        nullable: false,
        not_null: NotNullOptions::default(),
        default: Some(StoredDefinition::Legacy("3".into())),
        missing: Some("4".into()),
        identity: Some(Identity::Always),
        sequence_id: Some(5),
        generated: Some(StoredDefinition::Legacy("n * 2".into())),
        is_computed_on_read: false,
        hidden: true,
        only_inherited: false,
        tuning: ColumnTuning::default(),
        acl: acl(),
    };
    let options = vec![("n_distinct".into(), "-0.5".into())];
    let tuning = ColumnTuning { options, statistics_target: Some(7), storage: Some('e'), compression: None };
    let tuning = golden.json("ColumnTuning", tuning);
    golden.json("ColumnTuning, compressed", ColumnTuning { compression: Some('l'), ..ColumnTuning::default() });
    golden.json("ColumnDescriptor, tuned", ColumnDescriptor { tuning, ..column.clone() });
    let collated = ColumnDescriptor { collation: Collation::C, applies_collations: true, ..column.clone() };
    golden.json("ColumnDescriptor, with a collation", collated);
    let function_settings = vec![("TimeZone".into(), "UTC".into())];
    golden.json("ColumnDescriptor, with function settings", ColumnDescriptor { function_settings, ..column.clone() });
    let entry = ScopeEntry { id: 1, schema_id: 2, name: "fold".into(), owner: 20, replaces_built_in: true };
    let entries = vec![golden.json("ScopeEntry", entry)];
    let scope = Some(Box::new(golden.json("IndexScope", IndexScope { owner: Some(10), entries })));
    golden.json("ColumnDescriptor, with a scope", ColumnDescriptor { scope, ..column.clone() });
    golden.json("ColumnDescriptor, inherited", ColumnDescriptor { only_inherited: true, ..column.clone() });
    golden.json("ColumnDescriptor, with dimensions", ColumnDescriptor { array_dimensions: Some(2), ..column.clone() });
    let (name, comment) = (Some("priced".into()), Some("why".into()));
    let not_null =
        NotNullOptions { name, is_name_generated: true, not_valid: true, no_inherit: true, is_local: true, comment };
    let not_null = golden.json("NotNullOptions", not_null);
    golden
        .json("ColumnDescriptor, virtual", ColumnDescriptor { is_computed_on_read: true, not_null, ..column.clone() });
    golden.json("ColumnDescriptor", column)
}

fn index(golden: &mut Golden) -> IndexDescriptor {
    golden.json_variants(variants!(IndexMethod: Btree, Hash, Gin, Gist, Spgist, Brin, Bloom, Hnsw, Ivfflat));
    golden.json_variants(variants!(Deferrability: NotDeferrable, InitiallyImmediate, InitiallyDeferred));

    let spans = vec![(vec![1], vec![2])];
    let partition = PartitionDescriptor { name: "eu".into(), values: "IN ('eu')".into(), spans, zone: zone() };
    let exclusion = Exclusion { method: "gist".into(), operators: vec!["&&".into()], is_temporal_key: false };
    golden.json("Exclusion, of a temporal key", Exclusion { is_temporal_key: true, ..exclusion.clone() });
    let index = IndexDescriptor {
        id: 1,
        index_id: 2,
        name: "item_idx".into(),
        columns: vec![golden.json("IndexColumn", IndexColumn { descending: true, ..IndexColumn::ascending(3) })],
        implicit_columns: 0,
        included: vec![4],
        method: IndexMethod::Gin,
        operator_classes: vec![(3, "gin_trgm_ops".into())],
        class_options: Vec::new(),
        unique: true,
        nulls_not_distinct: true,
        constraint: false,
        is_secondary_primary: false,
        parent: None,
        is_clustered: false,
        is_replica_identity: false,
        is_invalid: false,
        deferrability: Deferrability::InitiallyDeferred,
        exclusion: Some(golden.json("Exclusion", exclusion)),
        predicate: Some(5),
        bucket_count: Some(8),
        has_large_value_span: false,
        options: Vec::new(),
        partitions: vec![golden.json("PartitionDescriptor", partition)],
        zone: zone(),
    };
    let options = vec![("fastupdate".into(), "off".into())];
    let class_options = vec![vec![("siglen".into(), "32".into())]];
    golden.json("IndexDescriptor, class options", IndexDescriptor { class_options, ..index.clone() });
    golden.json("IndexDescriptor, tuned", IndexDescriptor { options, ..index.clone() });
    let marked = IndexDescriptor {
        is_secondary_primary: true,
        is_clustered: true,
        is_replica_identity: true,
        ..Default::default()
    };
    golden.json("IndexDescriptor, marked", marked);
    golden.json("IndexDescriptor, invalid", IndexDescriptor { is_invalid: true, ..Default::default() });
    golden.json(
        "IndexDescriptor, with large values",
        IndexDescriptor { has_large_value_span: true, ..Default::default() },
    );
    golden.json("IndexDescriptor, attached", IndexDescriptor { parent: Some(6), ..Default::default() });
    let full = TableDescriptor { replica_identity: Some('f'), ..Default::default() };
    golden.json("TableDescriptor, with a replica identity", full);
    golden.json("IndexDescriptor, regional", IndexDescriptor { implicit_columns: 1, ..index.clone() });
    golden.json("IndexDescriptor", index)
}

fn foreign_key(golden: &mut Golden) -> ForeignKeyDescriptor {
    golden.json_variants(variants!(ReferentialAction: NoAction, Restrict, Cascade, SetNull, SetDefault));

    let key = ForeignKeyDescriptor {
        id: 1,
        name: "item_fkey".into(),
        parent: None,
        columns: vec![2, 3],
        referenced_table: 4,
        referenced_columns: vec![5, 6],
        referenced_index: 7,
        on_delete: ReferentialAction::SetNull,
        set_on_delete: vec![3],
        on_update: ReferentialAction::Cascade,
        is_match_full: true,
        deferrability: Deferrability::InitiallyImmediate,
        not_valid: false,
        not_enforced: false,
        has_period: false,
    };
    let temporal = ForeignKeyDescriptor { not_valid: true, not_enforced: true, has_period: true, ..key.clone() };
    golden.json("ForeignKeyDescriptor, temporal and not enforced", temporal);
    golden.json("CheckDescriptor, not enforced", CheckDescriptor { not_enforced: true, ..check() });
    golden.json("ForeignKeyDescriptor, cloned", ForeignKeyDescriptor { parent: Some(8), ..key.clone() });
    golden.json("ForeignKeyDescriptor", key)
}

fn view(golden: &mut Golden) -> ViewDefinition {
    let base = golden.json("BaseRelation", BaseRelation { table: 1, column_ids: vec![Some(2), None] });
    golden.json_variants(variants!(Updatability: Unknown, Through(base.clone()), Refused("it has a join".into())));
    golden.json_variants(variants!(Abbreviation: Relation(1), Type(2), Routine(3), Star("a, b".into())));

    let view = ViewDefinition {
        query: definition::StoredDefinition::Legacy("SELECT n FROM item".into()),
        search_path: vec!["shop".into()],
        time_zone: "UTC".into(),
        reads: vec![golden.json("Dependency", Dependency { table: 1, columns: vec![2], next_column_id: 3 })],
        types: vec![4],
        routines: vec![5],
        is_materialized: true,
        is_populated: false,
        abbreviations: vec![(14, Abbreviation::Relation(1))],
        output_names: vec!["n".into()],
        updatability: Updatability::Through(base),
    };
    golden.json("ViewDefinition", view)
}

fn trigger(golden: &mut Golden, condition: ViewDefinition) -> TriggerDescriptor {
    golden.json_variants(variants!(Command: Select, Insert, Delete, Update, Truncate));
    golden.json_variants(variants!(Firing: Origin, Replica, Always, Disabled));

    let trigger = TriggerDescriptor {
        id: 1,
        name: "stamp".into(),
        parent: None,
        is_before: false,
        is_instead: true,
        is_for_each_row: true,
        events: vec![Command::Update],
        columns: vec![2],
        condition: Some(condition),
        function: 3,
        arguments: vec!["x".into()],
        firing: Firing::Always,
        old_table: None,
        new_table: None,
        constraint: None,
    };
    golden.json("TriggerDescriptor, cloned", TriggerDescriptor { parent: Some(8), ..trigger.clone() });
    let constraint = ConstraintTrigger { id: 7, deferrability: Deferrability::InitiallyDeferred, referenced: Some(8) };
    let with_clauses = TriggerDescriptor {
        old_table: Some("before".into()),
        new_table: Some("after".into()),
        constraint: Some(golden.json("ConstraintTrigger", constraint)),
        ..trigger.clone()
    };
    golden.json("TriggerDescriptor, transition tables and constraint", with_clauses);
    golden.json("TriggerDescriptor", trigger)
}

fn row_security(golden: &mut Golden, condition: ViewDefinition) -> RowSecurity {
    let policy = PolicyDescriptor {
        id: 1,
        name: "own".into(),
        command: Some(Command::Select),
        is_permissive: true,
        roles: vec![2],
        using: Some(condition),
        check: None,
    };
    let policies = vec![golden.json("PolicyDescriptor", policy)];
    golden.json("RowSecurity", RowSecurity { is_enabled: true, is_forced: false, policies })
}
