//! Why rules are off or guarded. Each test runs a rule on a small plan and executes the result with DataFusion.
//!
//! A failure after an upgrade means that DataFusion has changed the rule, which may now be safe.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::datatypes::DataType;
use datafusion::common::{JoinType, Result, ScalarValue};
use datafusion::datasource::{MemTable, provider_as_source};
use datafusion::execution::SessionStateBuilder;
use datafusion::functions_aggregate::expr_fn::{count, max, sum};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprFunctionExt, LogicalPlan, LogicalPlanBuilder, Subquery, Volatility, col, create_udf,
    exists, lit, out_ref_col, scalar_subquery,
};
use datafusion::optimizer::{Optimizer, OptimizerContext};
use datafusion::physical_plan::collect;
use datafusion::physical_planner::{DefaultPhysicalPlanner, PhysicalPlanner};
use datafusion::prelude::SessionConfig;

use super::builtin;
use crate::logical::{Context, Features};

const MANUAL: &str = include_str!("../../../../docs/internals/optimizer.md");

/// A table with one column, `a`.
fn table<const N: usize>(name: &str, values: [impl Into<Option<i64>>; N]) -> Result<LogicalPlanBuilder> {
    let values: ArrayRef = Arc::new(Int64Array::from(values.map(Into::into).to_vec()));
    let batch = RecordBatch::try_from_iter_with_nullable([("a", values, true)])?;
    let table = MemTable::try_new(batch.schema(), vec![vec![batch]])?;
    LogicalPlanBuilder::scan(name, provider_as_source(Arc::new(table)), None)
}

fn int(value: i64) -> Expr {
    lit(value)
}

/// A volatile call, and how often it was evaluated.
fn nextval() -> (Expr, Arc<AtomicI64>) {
    let calls = Arc::new(AtomicI64::new(0));
    let counter = calls.clone();
    let body = move |_: &[ColumnarValue]| Ok(ColumnarValue::Scalar(counter.fetch_add(1, Ordering::Relaxed).into()));
    (create_udf("nextval", Vec::new(), DataType::Int64, Volatility::Volatile, Arc::new(body)).call(Vec::new()), calls)
}

/// The last column of the result after applying exactly these rules.
async fn run(plan: &LogicalPlanBuilder, rules: &[&str]) -> Result<Vec<String>> {
    let mut optimizer = Optimizer::new();
    optimizer.rules.retain(|rule| rules.contains(&rule.name()));
    assert_eq!(optimizer.rules.len(), rules.len(), "unknown rule among {rules:?}");
    let plan = optimizer.optimize(plan.plan().clone(), &OptimizerContext::new(), |_, _| {})?;

    let config = SessionConfig::new().with_target_partitions(1);
    let state = SessionStateBuilder::new().with_config(config).with_physical_optimizer_rules(Vec::new()).build();
    let physical = DefaultPhysicalPlanner::default().create_physical_plan(&plan, &state).await?;

    let mut values = Vec::new();
    for batch in collect(physical, state.task_ctx()).await? {
        for row in 0..batch.num_rows() {
            values.push(ScalarValue::try_from_array(batch.column(batch.num_columns() - 1), row)?.to_string());
        }
    }
    Ok(values)
}

#[track_caller]
fn assert_division_by_zero(result: Result<Vec<String>>) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains("Divide by zero"), "{error}");
}

/// `FROM r WHERE r.a = l.a`, where `r` has the rows 0 and 1.
fn correlated() -> Result<LogicalPlanBuilder> {
    table("r", [0, 1])?.filter(col("r.a").eq(out_ref_col(DataType::Int64, "l.a")))
}

fn total(input: LogicalPlanBuilder, call: Expr) -> Result<Arc<LogicalPlan>> {
    input.aggregate(Vec::<Expr>::new(), [call])?.build().map(Arc::new)
}

/// The rows `(7, 1)` and `(7, 2)`. DataFusion concludes that `r.a` determines `l.a`, because it was the key of an earlier grouping.
fn regrouped() -> Result<LogicalPlanBuilder> {
    let groups = table("r", [7])?.aggregate([col("r.a")], Vec::<Expr>::new())?;
    groups.cross_join(table("l", [1, 2])?.build()?)?.aggregate([col("r.a"), col("l.a")], Vec::<Expr>::new())
}

#[test]
fn manual_lists_every_rule_with_its_state() {
    let features = Features {
        condition: true,
        empty: true,
        limit: true,
        outer_join: true,
        union: true,
        nested_unions: true,
        window: true,
        distinct: true,
    };
    let enabled = builtin::rules(&Context::new(Vec::new()), features);
    // `push_down_filter` applies the last one to single joins.
    let enabled = BTreeSet::from_iter(enabled.iter().map(|rule| rule.name()).chain(["extract_equijoin_predicate"]));

    let defaults = Optimizer::new().rules;
    let names = defaults.iter().map(|rule| rule.name()).chain(enabled.iter().copied());
    let expected = BTreeMap::from_iter(names.map(|name| (name, if enabled.contains(name) { "on" } else { "off" })));

    let listed = MANUAL.lines().filter_map(|line| match Vec::from_iter(line.split('|').map(str::trim))[..] {
        ["", name, state @ ("on" | "off"), reason, ""] if !reason.is_empty() => Some((name.trim_matches('`'), state)),
        _ => None,
    });
    assert_eq!(BTreeMap::from_iter(listed), expected);
}

#[tokio::test]
async fn simplify_expressions_turns_null_into_false() -> Result<()> {
    let among = |items: [i64; 4]| col("a").in_list(items.map(int).to_vec(), false);
    let plan = table("l", [None])?.project([among([1, 2, 3, 4]).and(among([5, 6, 7, 8]))])?;

    assert_eq!(run(&plan, &[]).await?, ["NULL"]);
    assert_eq!(run(&plan, &["simplify_expressions"]).await?, ["false"]);
    Ok(())
}

#[test]
fn simplify_expressions_freezes_stable_functions() -> Result<()> {
    let body = |_: &[ColumnarValue]| Ok(ColumnarValue::Scalar(7_i64.into()));
    let setting = create_udf("setting", Vec::new(), DataType::Int64, Volatility::Stable, Arc::new(body));
    let plan = table("l", [1])?.filter(col("a").eq(setting.call(Vec::new())))?.build()?;

    let mut optimizer = Optimizer::new();
    optimizer.rules.retain(|rule| rule.name() == "simplify_expressions");
    let plan = optimizer.optimize(plan, &OptimizerContext::new(), |_, _| {})?;
    assert_eq!(plan.expressions(), [col("l.a").eq(int(7))]);
    Ok(())
}

#[tokio::test]
async fn eliminate_join_drops_side_effects() -> Result<()> {
    let (next, calls) = nextval();
    let right = table("r", [1])?.project([next.alias("n")])?.build()?;
    let joined = table("l", [1])?.join_on(right, JoinType::Left, [col("l.a").eq(col("n"))])?;
    let plan = joined.aggregate([col("l.a")], Vec::<Expr>::new())?;

    run(&plan, &["eliminate_join"]).await?;
    assert_eq!(calls.load(Ordering::Relaxed), 0);
    run(&plan, &[]).await?;
    assert_eq!(calls.load(Ordering::Relaxed), 1);
    Ok(())
}

#[tokio::test]
async fn decorrelate_predicate_subquery_loses_rows() -> Result<()> {
    // An aggregate without GROUP BY always returns a row, so both rows qualify.
    let plan = table("l", [1, 2])?.filter(exists(total(correlated()?, count(int(1)))?))?;
    assert_eq!(run(&plan, &["decorrelate_predicate_subquery"]).await?, ["1"]);
    Ok(())
}

#[tokio::test]
async fn scalar_subquery_to_join_evaluates_unrelated_rows() -> Result<()> {
    let plan = table("l", [1])?.project([scalar_subquery(total(correlated()?, sum(int(1) / col("r.a")))?)])?;
    assert_division_by_zero(run(&plan, &["scalar_subquery_to_join"]).await);
    Ok(())
}

#[tokio::test]
async fn decorrelate_lateral_join_evaluates_unrelated_rows() -> Result<()> {
    let subquery = total(correlated()?, sum(int(1) / col("r.a")))?;
    let lateral = Subquery { outer_ref_columns: subquery.all_out_ref_exprs(), subquery, spans: Default::default() };
    let plan = table("l", [1])?.cross_join(LogicalPlan::Subquery(lateral))?.project([col("l.a")])?;
    assert_division_by_zero(run(&plan, &["decorrelate_lateral_join"]).await);
    Ok(())
}

#[tokio::test]
async fn join_keys_carry_fallible_conditions_to_the_other_table() -> Result<()> {
    let (left, right) = (table("l", [1])?, table("r", [0, 1])?.build()?);
    let condition = col("l.a").eq(col("r.a")).and((int(1) / col("l.a")).gt(int(0)));
    let with_on = left.clone().join_on(right.clone(), JoinType::Inner, [condition.clone()])?;
    let with_where = left.cross_join(right)?.filter(condition)?;

    for (plan, rule) in [(with_on, "extract_equijoin_predicate"), (with_where, "eliminate_cross_join")] {
        assert_eq!(run(&plan, &["push_down_filter"]).await?, ["1"]);
        assert_division_by_zero(run(&plan, &[rule, "push_down_filter"]).await);
    }
    Ok(())
}

#[tokio::test]
async fn eliminate_duplicated_expr_drops_a_sort_key() -> Result<()> {
    let plan = regrouped()?.sort([col("r.a"), col("l.a")].map(|key| key.sort(false, true)))?;

    assert_eq!(run(&plan, &[]).await?, ["2", "1"]);
    assert_eq!(run(&plan, &["eliminate_duplicated_expr"]).await?, ["1", "2"]);
    Ok(())
}

#[tokio::test]
async fn common_sub_expression_eliminate_ignores_aggregate_filters() -> Result<()> {
    let guarded = |call: Expr| call.filter(col("a").not_eq(int(0))).build();
    let calls = [guarded(sum(int(1) / col("a")))?, guarded(max(int(1) / col("a")))?];
    let plan = table("l", [0, 1])?.aggregate(Vec::<Expr>::new(), calls)?;

    assert_eq!(run(&plan, &[]).await?, ["1"]);
    assert_division_by_zero(run(&plan, &["common_sub_expression_eliminate"]).await);
    Ok(())
}

#[test]
fn common_sub_expression_eliminate_hides_conditions_from_scans() -> Result<()> {
    let indexed = || col("a") & int(7);
    let plan = table("l", [1])?.filter(indexed().gt(int(1)).and(indexed().lt(int(5))))?.build()?;

    let mut optimizer = Optimizer::new();
    optimizer.rules.retain(|rule| rule.name() == "common_sub_expression_eliminate");
    let plan = optimizer.optimize(plan, &OptimizerContext::new(), |_, _| {})?.to_string();
    assert!(plan.contains("Filter: __common_expr"), "{plan}");
    Ok(())
}

#[tokio::test]
async fn unguarded_push_down_filter_changes_results() -> Result<()> {
    let plan = table("l", [1])?.filter(col("a").eq(int(1)).and(int(1).eq(col("a"))))?;
    assert_eq!(run(&plan, &[]).await?, ["1"]);
    assert!(run(&plan, &["push_down_filter"]).await?.is_empty());

    let plan = LogicalPlanBuilder::from(total(table("l", [1])?, count(int(1)))?).filter(lit(false))?;
    assert!(run(&plan, &[]).await?.is_empty());
    assert_eq!(run(&plan, &["push_down_filter"]).await?, ["0"]);
    Ok(())
}

#[tokio::test]
async fn unguarded_optimize_projections_drops_side_effects_and_groups() -> Result<()> {
    let (next, calls) = nextval();
    let plan = table("l", [1])?.project([col("a"), next])?.project([col("a")])?;
    run(&plan, &["optimize_projections"]).await?;
    assert_eq!(calls.load(Ordering::Relaxed), 0);

    let plan = regrouped()?.aggregate([col("r.a"), col("l.a")], Vec::<Expr>::new())?.project([col("r.a")])?;
    assert_eq!(run(&plan, &[]).await?.len(), 2);
    assert_eq!(run(&plan, &["optimize_projections"]).await?.len(), 1);
    Ok(())
}
