//! Every node of a resolved definition, with all options set.

use golden::{Golden, variants};
use sql_catalog::definition::*;
use sql_types::{Collation, PgType};

const NODE: NodeId = NodeId(1);
const QUERY: QueryId = QueryId(2);
const RANGE: RangeId = RangeId(3);
const WINDOW: WindowId = WindowId(4);
const COLUMN: ColumnRef = ColumnRef { range: RANGE, column: 5 };
const KEY: Key = Key::Output(6);
const FIELD: FieldRef = FieldRef::Declared(FieldOwner::Type(7), 8);

#[test]
fn definitions() {
    let golden = &mut golden::open!("definitions");
    golden.json("NodeId", NODE);
    golden.json("QueryId", QUERY);
    golden.json("RangeId", RANGE);
    golden.json("WindowId", WINDOW);
    golden.json("ColumnRef", COLUMN);
    golden.json_variants(variants! { Root: Expression(NODE), Query(QUERY) });
    values(golden);

    let tree = Tree {
        levels: 9,
        nodes: vec![node(golden)],
        queries: vec![query(golden)],
        ranges: vec![range(golden)],
        windows: vec![window(golden)],
        grouped_tables: vec![10],
        ..Tree::default()
    };
    golden.json("Tree", tree);
    let derivations = vec![golden.json("Derivation", Derivation { table: 12, ancestor: 13 })];
    golden.json("Tree.derivations", Tree { derivations, ..Tree::default() });

    golden.json_variants(variants! { StoredDefinition: Resolved(Definition::next_value(11)), Legacy("a > 0".into()) });
}

#[test]
fn an_unknown_format_is_rejected() {
    let stored = serde_json::to_string(&Definition::next_value(11)).unwrap().replace(r#""format":1"#, r#""format":2"#);

    let error = serde_json::from_str::<StoredDefinition>(&stored).unwrap_err();
    assert!(error.to_string().starts_with("expected definition format 1, found 2"), "{error}");
}

fn sort_key<T>(key: T) -> SortKey<T> {
    SortKey { key, is_descending: true, nulls_first: true, family: None }
}

fn values(golden: &mut Golden) {
    golden.json_variants(variants! { FieldOwner: Type(1), Relation(2) });
    golden.json_variants(variants! { FieldRef: Declared(FieldOwner::Type(1), 2), Anonymous(0, "f1".into()) });
    golden.json_variants(variants! { Constant:
        Null,
        Text("1.50".into()),
        Object(1),
        Label(2),
        Array { dimensions: vec![(0, 1)], elements: vec![Constant::Label(2)] },
        Record(vec![(1, Constant::Null)]),
    });
}

fn node(golden: &mut Golden) -> Node {
    golden.json_variants(variants! { Test: Null, True, False, Unknown });
    golden.json_variants(variants! { SubqueryKind: Exists, Scalar, Array, Any("=".into()), All("<".into()) });
    golden.json_variants(variants! { Subscript: Index, Slice { has_lower: true, has_upper: true } });

    let kinds = variants! { NodeKind:
        Constant(Constant::Null),
        Column(COLUMN),
        WholeRow(RANGE),
        SystemColumn(RANGE, "ctid".into()),
        OutputColumn("column1".into()),
        DomainValue,
        Parameter(1),
        Cast,
        ImplicitCast,
        Collate(Collation::C),
        Operator { symbol: "%".into(), extension: Some(1) },
        And,
        Or,
        Not,
        Is(Test::Null),
        IsNot(Test::True),
        Distinct,
        Overlaps,
        Between { is_negated: true, is_symmetric: true },
        InList { is_negated: true },
        Any("=".into()),
        All("<".into()),
        Subquery(SubqueryKind::Exists, QUERY),
        Case { has_operand: true, has_else: true },
        Call(Box::new(call(golden))),
        Array,
        Row,
        Field(FIELD),
        Subscripts(vec![Subscript::Index]),
        SqlJson(Box::new(sql_json(golden))),
    };
    golden.json_variants(kinds);
    golden.json("Node", Node { kind: NodeKind::Not, args: vec![NODE], ty: PgType::Bool.into() })
}

fn sql_json(golden: &mut Golden) -> sql_types::sql_json::Construct {
    use sql_types::sql_json::*;

    golden.json_variants(variants! { Shape: Value, Scalar, Array, Object });
    golden.json_variants(variants! { PathFunction: Exists, Value, Query });
    golden.json_variants(variants! { Wrapper: Without, Conditional, Unconditional });
    golden
        .json_variants(variants! { Behavior: Error, Null, True, False, Unknown, EmptyArray, EmptyObject, Default(1) });

    let operand = golden.json("Operand", Operand { index: 1, is_json: true, has_encoding: true });
    let output = Output {
        returning: Some(operand),
        wrapper: Some(Wrapper::Without),
        omits_quotes: Some(true),
        on_empty: Some(Behavior::Null),
        on_error: Some(Behavior::Error),
    };
    golden.json("Output", output);
    let column =
        golden.json("Column", Column { name: "a".into(), source: Some((PathFunction::Value, "$".into())), output });
    let inner = Level { path: "$".into(), name: Some("p".into()), columns: vec![column], nested: Vec::new() };
    golden.json("Level", Level { nested: vec![inner.clone()], ..inner.clone() });

    golden.json_variants(variants! { Form:
        Is(Shape::Value),
        Parse,
        Scalar,
        Serialize,
        Object,
        Array,
        ObjectAggregate,
        ArrayAggregate,
        ArrayOfQuery,
        Path(PathFunction::Value),
        Table(inner),
    });
    let passing = vec![("x".into(), operand)];
    golden.json("Construct", Construct { passing, has_unique_keys: true, output, ..Construct::new(Form::Array, 1) })
}

fn call(golden: &mut Golden) -> Call {
    golden.json_variants(
        variants! { Callee: BuiltIn("abs".into()), Extension(1, "similarity".into()), Routine(2), Constructor(3) },
    );
    golden.json_variants(variants! { CallSyntax: Plain, Star, Keyword, Standard, Any, All });

    let call = Call {
        callee: Callee::Routine(2),
        syntax: CallSyntax::Plain,
        is_cast: false,
        argument_names: vec![None, Some("days".into())],
        is_variadic: true,
        is_distinct: true,
        order_by: vec![golden.json("SortKey", sort_key(NODE))],
        within_group: vec![sort_key(NODE)],
        filter: Some(NODE),
        over: Some(WINDOW),
    };
    golden.json("Call.is_cast", Call { is_cast: true, ..Call::new(Callee::Routine(2), CallSyntax::Plain) });
    golden.json("Call", call)
}

fn window(golden: &mut Golden) -> Window {
    golden.json_variants(variants! { FrameUnits: Rows, Range, Groups });
    golden.json_variants(variants! { FrameBound: Preceding(Some(NODE)), CurrentRow, Following(None) });
    golden.json_variants(variants! { FrameExclusion: CurrentRow, Group, Ties });

    let frame = Frame {
        units: FrameUnits::Rows,
        start: FrameBound::Preceding(None),
        end: Some(FrameBound::CurrentRow),
        exclusion: Some(FrameExclusion::Ties),
    };
    let frame = Some(golden.json("Frame", frame));
    golden.json(
        "Window",
        Window { name: Some("w".into()), partition_by: vec![NODE], order_by: vec![sort_key(NODE)], frame },
    )
}

fn query(golden: &mut Golden) -> Query {
    golden.json_variants(variants! { SetOperator: Union, Intersect, Except });
    golden.json_variants(variants! { LockStrength: KeyShare, Share, NoKeyUpdate, Update });
    golden.json_variants(variants! { LockWait: Wait, SkipLocked, NoWait });
    let bodies = variants! { Body:
        Select(Box::new(select(golden))),
        Values(vec![vec![NODE]]),
        SetOperation { operator: SetOperator::Union, is_all: true, left: QueryId(0), right: QUERY },
        Nested(QUERY),
        Write(Box::new(write(golden))),
    };
    golden.json_variants(bodies);

    let query = Query {
        with: vec![cte(golden)],
        is_recursive: true,
        body: Body::Nested(QUERY),
        order_by: vec![sort_key(KEY)],
        limit: Some(NODE),
        with_ties: true,
        offset: Some(NODE),
        locks: vec![golden.json("Lock", Lock { strength: LockStrength::Share, of: Some(RANGE), wait: LockWait::Wait })],
    };
    golden.json("Query", query)
}

fn select(golden: &mut Golden) -> Select {
    golden.json_variants(variants! { Key: Output(0), Expression(NODE) });
    golden.json_variants(variants! { Grouping:
        Keys(vec![KEY]),
        Rollup(vec![vec![KEY]]),
        Cube(vec![vec![KEY]]),
        Sets(vec![Grouping::Keys(Vec::new())]),
    });

    let select = Select {
        is_distinct: true,
        distinct_on: vec![KEY],
        targets: vec![golden.json("Target", Target { name: "a".into(), value: NODE })],
        from: vec![RANGE],
        filter: Some(NODE),
        group_by: vec![Grouping::Keys(vec![KEY])],
        has_distinct_sets: false,
        having: Some(NODE),
        windows: vec![WINDOW],
    };
    golden.json("Select.has_distinct_sets", Select { has_distinct_sets: true, ..Select::default() });
    golden.json("Select", select)
}

fn cte(golden: &mut Golden) -> Cte {
    let search = Search { is_depth_first: true, by: vec!["a".into()], sequence: "position".into() };
    let cycle = Cycle { by: vec!["a".into()], mark: "seen".into(), values: Some([NODE; 2]), path: "route".into() };

    let cte = Cte {
        name: "walk".into(),
        column_aliases: vec!["a".into()],
        is_materialized: Some(false),
        query: QUERY,
        search: Some(golden.json("Search", search)),
        cycle: Some(golden.json("Cycle", cycle)),
    };
    golden.json("Cte", cte)
}

fn range(golden: &mut Golden) -> Range {
    golden.json_variants(variants! { JoinKind: Inner, Left, Right, Full });
    let sample = Sample { is_bernoulli: true, percentage: NODE, seed: Some(NODE) };
    let join = Join { kind: JoinKind::Left, left: RangeId(0), right: RANGE, on: Some(NODE), using: vec![[COLUMN; 2]] };

    let kinds = variants! { RangeKind:
        Owner,
        Relation { id: 1, is_only: false, sample: Some(golden.json("Sample", sample)) },
        Sequence(1),
        System { schema: "pg_catalog".into(), name: "pg_class".into() },
        Cte("walk".into()),
        Subquery { query: QUERY, is_lateral: true },
        Functions {
            calls: vec![NODE],
            outputs: vec![golden.json("FunctionColumn", FunctionColumn { call: 0, field: Some(FIELD), is_defined: false })],
            column_types: vec![PgType::Text.into()],
            with_ordinality: true,
            is_lateral: true,
        },
        Join(golden.json("Join", join)),
        AliasedJoin { join: RANGE, inputs: vec![COLUMN] },
    };
    golden.json_variants(kinds);
    golden.json("RangeKind::Relation, only", RangeKind::Relation { id: 1, is_only: true, sample: None });
    golden.json("FunctionColumn, defined", FunctionColumn { call: 0, field: None, is_defined: true });

    let range = Range {
        kind: RangeKind::Owner,
        alias: Some("new".into()),
        columns: vec!["a".into()],
        column_aliases: vec![(1, "b".into())],
        keeps_field_names: false,
    };
    golden.json("Range.keeps_field_names", Range { keeps_field_names: true, ..RangeKind::Owner.into() });
    golden.json("Range", range)
}

fn write(golden: &mut Golden) -> Write {
    golden.json_variants(variants! { SetClause: Column(NODE, Some(NODE)), Row(vec![NODE], QUERY) });
    let assignments = vec![SetClause::Column(NODE, None)];
    let conflict = ConflictClause {
        constraint: Some(NODE),
        elements: vec![NODE],
        predicate: Some(NODE),
        assignments: assignments.clone(),
        filter: Some(NODE),
    };
    let conflict = Some(golden.json("ConflictClause", conflict));
    let insertion = Insertion {
        columns: vec![NODE],
        overrides_system_value: true,
        overrides_user_value: false,
        rows: vec![vec![Some(NODE), None]],
        query: Some(QUERY),
        conflict,
    };
    golden.json("Insertion, with OVERRIDING USER VALUE", Insertion { overrides_user_value: true, ..insertion.clone() });
    let insertion = golden.json("Insertion", insertion);
    let when =
        WhenClause { has_target: true, lacks_source: false, condition: Some(NODE), action: Some(WriteAction::Delete) };
    golden.json("WhenClause, BY SOURCE", WhenClause { lacks_source: true, ..when.clone() });
    let when = golden.json("WhenClause", when);
    golden.json_variants(variants! { WriteAction: Insert(insertion), Update(assignments), Delete, Merge(vec![when]) });

    let returning = Some(vec![("id".into(), NODE)]);
    golden.json_variants(variants! { SortFamily: Pattern, Image });
    golden.json("SortKey, with USING", SortKey { family: Some(SortFamily::Pattern), ..sort_key(NODE) });
    let (from, filter, action) = (vec![RANGE], Some(NODE), WriteAction::Delete);
    let write = Write { target: RANGE, from, filter, cursor: None, action, returning, old: None, new: None };
    let cursor = Some("c".into());
    golden.json("Write, of version 6", Write { cursor, old: Some(RANGE), new: Some(RANGE), ..write.clone() });
    golden.json("Write", write)
}
