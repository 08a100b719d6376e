//! Every kind of descriptor with all options set, and privileges.

use golden::{Golden, variants};
use sql_catalog::definition::StoredDefinition;
use sql_catalog::*;
use sql_types::{Collation, Collator, Domain, Field, KeyCollation, PgType, Type};

use crate::{acl, acl_item, tables, zone};

#[test]
fn descriptors() {
    let golden = &mut golden::open!("descriptors");
    let schema =
        SchemaDescriptor { id: 1, database_id: 2, name: "shop".into(), owner: 10, acl: acl(), comment: comment() };
    let extension = ExtensionDescriptor {
        id: 1,
        schema_id: 2,
        required: Vec::new(),
        members: Vec::new(),
        name: "pg_trgm".into(),
        owner: 10,
        immutable_functions: Vec::new(),
        named_at_version: None,
        comment: comment(),
    };
    golden.json(
        "ExtensionDescriptor, altered",
        ExtensionDescriptor { immutable_functions: vec![3], ..extension.clone() },
    );
    golden.json(
        "ExtensionDescriptor, with members",
        ExtensionDescriptor { required: vec![3], members: vec![4], ..extension.clone() },
    );
    golden.json(
        "ExtensionDescriptor, with a version",
        ExtensionDescriptor { named_at_version: Some(6), ..extension.clone() },
    );
    let user_type = user_type(golden);

    let descriptors = variants! { Descriptor:
            Database(database(golden)),
            Schema(golden.json("SchemaDescriptor", schema)),
            Table(Box::new(tables::table(golden, user_type.clone()))),
            Sequence(sequence(golden)),
            Type(user_type),
            Object(schema_object(golden)),
            Role(role(golden)),
            Routine(routine(golden)),
            Extension(golden.json("ExtensionDescriptor", extension)),
    Cast(cast()),
            EventTrigger(event_trigger(golden)),
            OperatorGroup(operator_group(golden)),
            Publication(publication(golden)),
            Subscription(subscription(golden)),
        };
    golden.json_variants(descriptors);
}

#[test]
fn privileges() {
    let mut golden = golden::open!("privileges");

    golden.json("AclItem", acl_item());
    golden.json("Acl", acl());
    golden.json("Acl, default", Acl(None));

    golden.json_variants(variants!(BuiltIn: Relation(1), Column(1, 2), Schema(1), Language(1), Type(1), Function(1),
        UnlistedFunction("f".into()), Parameter("p".into())));
    let acls = golden.json("BuiltInAcls", BuiltInAcls(vec![(BuiltIn::Function(1), Acl(Some(Vec::new())))]));
    golden.json(
        "DatabaseDescriptor, with built-in ACLs",
        DatabaseDescriptor { built_in_acls: acls.clone(), ..DatabaseDescriptor::new(1, "d", 10) },
    );
    golden.json(
        "RoleDescriptor, the bootstrap superuser",
        RoleDescriptor {
            settings_of_all: vec![("a".into(), "b".into())],
            parameter_acls: acls,
            needs_admin_option: true,
            ..RoleDescriptor::new(10, "r")
        },
    );

    golden.json(
        "Membership, with options",
        Membership { inherits: Some(false), forbids_set: true, ..Membership::new(4, 10) },
    );

    let all: Privileges = serde_json::from_str(&u16::MAX.to_string()).unwrap();
    for (privilege, _, name) in all.each() {
        golden.json(&format!("Privileges, {name}"), privilege);
    }
}

fn schema_object(golden: &mut Golden) -> SchemaObject {
    let collator = golden.json("CollatorName", Collator::new("de@colStrength=secondary", false).expect("a locale"));
    let collation = golden.json("KeyCollation", KeyCollation::new(Some(Collation::Other(4)), Some(collator)));
    golden.json(
        "KeyCollation, with a Unicode version",
        KeyCollation { unicode_version: Some(1700), ..KeyCollation::default() },
    );
    golden.json("IndexColumn, with a collation", IndexColumn { collation, ..IndexColumn::ascending(3) });

    let locale = golden.json("Locale, ICU", Locale { icu: Some("sv".into()), ..Locale::default() });
    let collation = golden.json("CollationDefinition", CollationDefinition { locale, is_deterministic: false });
    let options = vec![("language".into(), "french".into())];
    let dictionary =
        golden.json("DictionaryDefinition", DictionaryDefinition { template: DictionaryTemplate::Snowball, options });
    let mappings = TokenMappings::from([(1, vec![5, 3765])]);
    let definition = ObjectDefinition::Configuration(mappings.clone());
    golden.json_variants(variants!(DictionaryTemplate: Simple, Snowball, Unaccent));
    golden.json_variants(variants! { ObjectDefinition:
        Collation(collation), Configuration(mappings), Dictionary(dictionary),
    });

    let object = SchemaObject {
        id: 1,
        schema_id: 2,
        name: "plain".into(),
        owner: 10,
        definition,
        named_at_version: None,
        comment: comment(),
    };
    golden.json("SchemaObject, with a version", SchemaObject { named_at_version: Some(6), ..object.clone() });
    golden.json("SchemaObject", object)
}

#[test]
fn a_cast_is_decoded_from_the_operator_that_stores_it() {
    let stored = serde_json::to_string(&Descriptor::Cast(cast())).unwrap();

    assert!(stored.starts_with(r#"{"routine":{"id":1,"schema_id":2,"name":"::","#), "{stored}");
    assert_eq!(serde_json::from_str::<Descriptor>(&stored).unwrap(), Descriptor::Cast(cast()));
}

fn operator_group(golden: &mut Golden) -> sql_catalog::OperatorGroup {
    let class = sql_catalog::ClassDefinition { family: 3, input: PgType::Int4, storage: None };
    let slot = golden.json("MemberSlot", class.hash_function());
    let member = golden.json("GroupMember", sql_catalog::GroupMember { id: 4, slot, object: 5, sort_family: None });
    let group = sql_catalog::OperatorGroup {
        id: 1,
        schema_id: 2,
        name: "plain".into(),
        owner: 10,
        method: sql_catalog::IndexMethod::Hash,
        class: Some(golden.json("ClassDefinition", class)),
        members: vec![member],
        comment: None,
    };
    golden.json("OperatorGroup", group)
}

fn event_trigger(golden: &mut Golden) -> EventTriggerDescriptor {
    golden.json_variants(variants!(DdlEvent: DdlCommandStart, DdlCommandEnd, SqlDrop, TableRewrite, Login));
    let trigger = EventTriggerDescriptor {
        id: 1,
        database_id: 2,
        name: "watch".into(),
        owner: 10,
        event: DdlEvent::SqlDrop,
        tags: vec!["DROP TABLE".into()],
        function: 3,
        firing: Firing::Always,
        comment: comment(),
    };
    golden.json("EventTriggerDescriptor", trigger)
}

fn subscription(golden: &mut Golden) -> SubscriptionDescriptor {
    let subscription = SubscriptionDescriptor {
        id: 1,
        database_id: 2,
        name: "feed".into(),
        owner: 10,
        connection: "host=old".into(),
        publications: vec!["all".into()],
        slot_name: Some("slot".into()),
        is_enabled: true,
        options: golden
            .json("SubscriptionOptions", SubscriptionOptions { stop_lsn: Some(1), ..SubscriptionOptions::default() }),
        comment: comment(),
    };
    golden.json("SubscriptionDescriptor", subscription)
}

fn publication(golden: &mut Golden) -> PublicationDescriptor {
    let publication = PublicationDescriptor {
        id: 1,
        version: 5,
        database_id: 2,
        name: "feed".into(),
        owner: 10,
        has_all_tables: false,
        schemas: vec![golden.json("PublishedSchema", PublishedSchema { id: 3, schema_id: 4 })],
        actions: golden.json("PublishedActions", PublishedActions { truncate: false, ..PublishedActions::ALL }),
        is_via_root: true,
        has_generated_columns: true,
        comment: comment(),
    };
    golden.json("PublicationDescriptor", publication)
}

fn cast() -> CastDescriptor {
    CastDescriptor {
        id: 1,
        schema_id: 2,
        owner: 10,
        source: PgType::row_of(3),
        target: PgType::Text,
        function: Some(4),
        context: sql_types::CastContext::Assignment,
        named_at_version: Some(5),
        times: None,
        comment: comment(),
    }
}

fn comment() -> Option<String> {
    Some("a \"comment\"".into())
}

fn database(golden: &mut Golden) -> DatabaseDescriptor {
    golden.json_variants(
        variants!(ObjectKind: Table, Column, Sequence, Database, Schema, Routine, Type, Language, Parameter, LargeObject),
    );

    let defaults =
        DefaultPrivileges { id: 2, role: 10, schema_id: 3, kind: ObjectKind::Table, items: vec![acl_item()] };
    let database = DatabaseDescriptor {
        id: 1,
        name: "sales".into(),
        locale: sql_catalog::Locale::default(),
        regions: None,
        connection_limit: None,
        template_flag: None,
        refuses_connections: false,
        owner: 10,
        acl: acl(),
        zone: zone(),
        settings: vec![("timezone".into(), "UTC".into())],
        default_privileges: vec![golden.json("DefaultPrivileges", defaults)],
        built_in_acls: BuiltInAcls::default(),
        captures: Vec::new(),
        has_change_records: false,
        comment: comment(),
    };
    golden.json_variants(variants!(CaptureScope: Published, AllTables, Tables(vec![7])));
    let capture = golden.json("Capture", Capture { slot: "s".into(), created_ns: 1, scope: CaptureScope::Published });
    golden.json(
        "DatabaseDescriptor, with a slot",
        DatabaseDescriptor { captures: vec![capture], has_change_records: true, ..database.clone() },
    );
    let locale = golden.json("Locale", sql_catalog::Locale::new(Some("C".into()), None));
    golden.json("DatabaseDescriptor, with a locale", DatabaseDescriptor { locale, ..database.clone() });
    golden.json(
        "DatabaseDescriptor, with a connection limit",
        DatabaseDescriptor { connection_limit: Some(2), ..database.clone() },
    );
    golden.json(
        "DatabaseDescriptor, a template",
        DatabaseDescriptor { template_flag: Some(true), refuses_connections: true, ..database.clone() },
    );

    golden.json_variants(variants!(SurvivalGoal: Zone, Region));
    golden.json_variants(variants!(Placement: Default, Restricted));
    let regions = DatabaseRegions {
        type_id: 4,
        names: vec!["eu".into(), "us".into()],
        primary: "us".into(),
        survival: SurvivalGoal::Zone,
        placement: Placement::Restricted,
    };
    let regions = Some(golden.json("DatabaseRegions", regions));
    golden.json("DatabaseDescriptor, with regions", DatabaseDescriptor { regions, ..database.clone() });
    golden.json("DatabaseDescriptor", database)
}

fn sequence(golden: &mut Golden) -> SequenceDescriptor {
    let sequence = SequenceDescriptor {
        id: 1,
        schema_id: 2,
        name: "item_id_seq".into(),
        owner: 10,
        acl: acl(),
        ty: PgType::Int8,
        start: 3,
        increment: -4,
        min: i64::MIN,
        max: i64::MAX,
        cycle: true,
        cache: 5,
        owned_by: Some((6, 7)),
        altered_counter: Some(golden.json("Counter", Counter { id: 8, origin: 9, step: -4 })),
        comment: comment(),
    };
    golden.json("SequenceDescriptor", sequence)
}

fn user_type(golden: &mut Golden) -> TypeDescriptor {
    let domain = golden.json("Domain", Domain { oid: 3, base: PgType::Varchar });
    let ty = golden.json("Type", Type { domain: Some(domain), ..Type::new(PgType::Varchar, 44) });
    golden.json("Type, with a collation", Type { collation: Collation::C, ..PgType::Text.into() });
    golden.json_variants(variants!(Collation: Default, C, Posix, UcsBasic, Other(14_150), Indeterminate));
    let field = golden.json("Field", Field { name: "city".into(), ty: PgType::Text.into() });
    let label = golden.json("EnumLabel", EnumLabel { id: 4, label: "open".into(), key: vec![128], sort_order: None });
    golden.json("EnumLabel, numbered", EnumLabel { sort_order: Some(1.5), ..label.clone() });
    let domain = DomainDefinition {
        over: ty,
        not_null: true,
        not_null_name: None,
        default: Some(StoredDefinition::Legacy("'x'".into())),
        checks: vec![tables::check()],
    };
    let not_null_name = Some("given".into());
    golden.json("DomainDefinition, with a named NOT NULL", DomainDefinition { not_null_name, ..domain.clone() });
    let domain = golden.json("DomainDefinition", domain);
    let subtype = sql_types::Subtype::of(PgType::Float8).expect("a subtype");
    let range = sql_catalog::RangeDefinition {
        subtype,
        collation: Default::default(),
        operator_class: 3123,
        difference: Some(219),
    };
    let range = golden.json("RangeDefinition", range);
    golden.json_variants(variants!(TypeDefinition: Enum(vec![label.clone()]), Composite(vec![field]), Domain(domain),
        Range(range), Multirange(subtype)));

    let descriptor = TypeDescriptor {
        id: 1,
        schema_id: 2,
        name: "state".into(),
        owner: 10,
        acl: acl(),
        definition: TypeDefinition::Enum(vec![label]),
        dropped_attributes: Vec::new(),
        part_comments: Vec::new(),
        array_dimensions: Vec::new(),
        named_types: vec![5],
        named_at_version: None,
        comment: comment(),
    };
    let dropped = golden.json("DroppedAttribute", sql_catalog::DroppedAttribute { id: 1, has_slot: true });
    let composite = TypeDescriptor {
        definition: TypeDefinition::Composite(Vec::new()),
        dropped_attributes: vec![dropped],
        ..descriptor.clone()
    };
    golden.json("TypeDescriptor, with a version", TypeDescriptor { named_at_version: Some(5), ..descriptor.clone() });
    golden.json("TypeDescriptor, with a dropped attribute", composite);
    let array_dimensions = vec![(1, 2)];
    let part_comments = vec![(sql_catalog::TablePart::Column(1), "why".into())];
    golden.json(
        "TypeDescriptor, with dimensions",
        TypeDescriptor { array_dimensions, part_comments, ..descriptor.clone() },
    );
    golden.json("TypeDescriptor", descriptor)
}

fn role(golden: &mut Golden) -> RoleDescriptor {
    let role = RoleDescriptor {
        id: 1,
        name: "clerk".into(),
        is_superuser: false,
        inherits: true,
        creates_roles: false,
        needs_admin_option: false,
        creates_databases: true,
        can_log_in: true,
        replicates: false,
        bypasses_row_security: true,
        connection_limit: Some(2),
        password: Some("verifier".into()),
        valid_until: Some(3),
        memberships: vec![golden.json("Membership", Membership { is_admin: true, ..Membership::new(4, 10) })],
        settings: vec![(5, "timezone".into(), "UTC".into())],
        settings_of_all: Vec::new(),
        parameter_acls: BuiltInAcls::default(),
        comment: comment(),
    };
    golden.json("RoleDescriptor", role)
}

fn routine(golden: &mut Golden) -> RoutineDescriptor {
    golden.json_variants(variants!(Language: Sql, Plpgsql, Internal));
    golden.json_variants(variants!(RoutineVolatility: Immutable, Stable, Volatile));
    golden.json_variants(variants!(ParameterMode: In, Out, InOut, Variadic, Table));
    golden.json_variants(variants!(RoutineType: Plain(PgType::Int4), Row(3)));

    let ty = RoutineType::Plain(PgType::Int4);
    let parameter = Parameter {
        name: "n".into(),
        mode: ParameterMode::In,
        ty,
        default: Some(StoredDefinition::Legacy("1".into())),
    };
    let hints = PlannerHints { cost: Some(1.5), rows: Some(20.0), parallel: Some("safe".into()), is_leakproof: true };
    let routine = RoutineDescriptor {
        id: 1,
        schema_id: 2,
        name: "items".into(),
        owner: 10,
        acl: acl(),
        is_procedure: false,
        aggregate: None,
        operator: None,
        language: Language::Sql,
        parameters: vec![golden.json("Parameter", parameter)],
        result: RoutineType::Row(3),
        returns_set: true,
        volatility: RoutineVolatility::Stable,
        is_strict: false,
        is_security_definer: true,
        settings: vec![("search_path".into(), "shop".into())],
        hints: golden.json("PlannerHints", hints),
        body: "table item".into(),
        standard_body: None,
        named_types: vec![4],
        times: None,
        named_at_version: None,
        comment: comment(),
    };
    let body = StandardBody {
        is_atomic: true,
        statements: vec![definition::Definition::next_value(5).into()],
        returns: vec![0],
    };
    let standard_body = Some(golden.json("StandardBody", body));
    golden
        .json("RoutineDescriptor, with a version", RoutineDescriptor { named_at_version: Some(5), ..routine.clone() });
    let times = Some(golden.json("RoutineTimes", RoutineTimes { named_ns: 1, defined_ns: 2 }));
    golden.json("RoutineDescriptor, with times", RoutineDescriptor { times, ..routine.clone() });
    golden.json("RoutineDescriptor, standard body", RoutineDescriptor { standard_body, ..routine.clone() });
    aggregate_and_operator(golden, &routine);
    golden.json("RoutineDescriptor", routine)
}

fn aggregate_and_operator(golden: &mut Golden, routine: &RoutineDescriptor) {
    let mode = sql_catalog::AggregateMode {
        state: PgType::Int8,
        initial: Some("0".into()),
        transition: 5,
        inverse: Some(6),
        final_function: Some(7),
        final_extra: true,
        final_modify: 'r',
        state_bytes: 16,
    };
    let plain = golden.json("AggregateMode", mode.clone());
    let aggregate =
        sql_catalog::AggregateDefinition { plain, moving: Some(mode), combine: Some(8), sort_operator: Some(9) };
    let aggregate = Some(Box::new(golden.json("AggregateDefinition", aggregate)));
    golden.json("RoutineDescriptor, an aggregate", RoutineDescriptor { aggregate, ..routine.clone() });

    let operator = sql_catalog::OperatorDefinition {
        function: 5,
        commutator: Some("===".into()),
        negator: Some("!==".into()),
        restrict: Some(101),
        join: Some(105),
        hashes: true,
        merges: false,
        cast: None,
    };
    let cast = Some(sql_types::CastContext::Implicit);
    golden.json("OperatorDefinition, cast", sql_catalog::OperatorDefinition { cast, ..Default::default() });
    let operator = Some(Box::new(golden.json("OperatorDefinition", operator)));
    golden.json("RoutineDescriptor, an operator", RoutineDescriptor { operator, ..routine.clone() });
}
