//! Estimates the rows and the cost of each operator: from table statistics, or from keys and indexes where there are none.

pub(super) mod cost;
mod selectivity;

pub(crate) use selectivity::{UNKNOWN_LENGTH, rows_of_path};

use sql_bind::tree::{Aggregate, ColumnId, Columns, Comparison, Expr, JoinKind, Op, SetKind};

use super::memo::Group;
use super::plan::{PhysicalNode, PhysicalPlan};
use super::scan::{Bound, Path, Scan};
use selectivity::{Analyzed, EQUAL, OTHER};

/// The rows of a table without statistics, and how many of them have one value in an indexed column.
pub(crate) const TABLE_ROWS: f64 = 10_000.0;
pub(crate) const INDEXED_ROWS: f64 = 10.0;

/// The rows of a source of unknown size. A low guess is safer: a join by lookups can still switch to hashing.
pub(crate) const UNKNOWN_ROWS: f64 = TABLE_ROWS * EQUAL;

const SYSTEM_ROWS: f64 = 3_000.0;
const RECURSION_ROUNDS: f64 = 10.0;

/// No estimate is larger.
pub(crate) const ROWS_MAX: f64 = 1e15;

/// Estimates for the operators of one query.
pub(crate) struct Estimator<'a> {
    analyzed: Analyzed<'a>,
}

impl<'a> Estimator<'a> {
    pub fn new(root: &'a Group) -> Self {
        Estimator { analyzed: Analyzed::of(root) }
    }

    /// Sets an operator's rows and cost from those of its inputs.
    pub fn annotate(&self, plan: &mut PhysicalPlan) {
        // A filter that is never true does not start its input.
        if plan.unfiltered().0.iter().filter_map(Expr::as_const).any(|value| value.as_bool() != Some(true)) {
            plan.rows = self.bounded(0.0);
            return;
        }

        plan.rows = self.bounded(self.rows(plan));
        plan.cost = cost::of(plan);

        // The first row waits for the whole first run.
        if let PhysicalNode::IncrementalSort { keys, presorted, .. } = &plan.node {
            let leading = Vec::from_iter(keys[..*presorted].iter().map(|key| key.column));
            plan.cost.startup = plan.cost_of(plan.rows / self.groups(&leading, plan.rows).max(1.0));
        }
        if let Some(rows) = system_lookup_rows(plan, |_| true) {
            plan.rows = (rows * OTHER.powi(plan.unfiltered().0.len() as i32 - 1)).max(1.0);
            plan.cost = cost::of_read(1, rows, 0.0);
        }
    }

    /// Keeps an estimate plausible. Only statistics can justify less than one row, or more than a guessed table has.
    pub fn bounded(&self, rows: f64) -> f64 {
        if self.analyzed.is_empty() { rows.clamp(1.0, TABLE_ROWS) } else { rows.clamp(0.0, ROWS_MAX) }
    }

    /// The fraction of rows that satisfy all conditions.
    pub fn selectivity<'e>(&self, conditions: impl IntoIterator<Item = &'e Expr>) -> f64 {
        self.analyzed.all(conditions)
    }

    /// Whether all columns of an expression have statistics.
    pub fn has_statistics(&self, expr: &Expr) -> bool {
        !expr.uses(|id| self.analyzed.distinct(id).is_none())
    }

    /// The rows with the most common value of some equal columns, times the chance that it is among so many values.
    pub fn longest_run(&self, equal: &[Expr], values: f64) -> f64 {
        let of_column = |id| Some(self.analyzed.commonest_rows(id)? * (values / self.analyzed.distinct(id)?).min(1.0));
        equal.iter().flat_map(Expr::columns).filter_map(of_column).fold(0.0, f64::max)
    }

    /// Whether a column is known to have NULLs.
    pub fn has_nulls(&self, column: ColumnId) -> bool {
        self.analyzed.has_nulls(column)
    }

    /// The fraction of the values of a union's column that occur in one of its sources.
    pub fn share_of_values(&self, source: ColumnId, column: ColumnId) -> Option<f64> {
        Some((self.analyzed.distinct(source)? / self.analyzed.distinct(column)?).min(1.0))
    }

    /// The number of distinct keys among so many rows.
    pub fn groups(&self, keys: &[ColumnId], rows: f64) -> f64 {
        self.analyzed.combinations(keys).map_or(rows * OTHER, |distinct| distinct.min(rows))
    }

    fn rows(&self, plan: &PhysicalPlan) -> f64 {
        let input = |position: usize| plan.inputs[position].rows;
        match &plan.node {
            PhysicalNode::Unit | PhysicalNode::WorkTable { .. } => 1.0,
            PhysicalNode::Scan(scan) => rows_read(scan),
            // It has several rows for each relation, so a join should rather start from those.
            PhysicalNode::System { table, .. } if table.name == "pg_attribute" => TABLE_ROWS,
            PhysicalNode::System { .. } => SYSTEM_ROWS,
            PhysicalNode::Values { rows, .. } => rows.len() as f64,
            PhysicalNode::Functions { calls, .. } => {
                calls.iter().map(|(_, call)| rows_of_call(call)).fold(0.0, f64::max)
            }
            PhysicalNode::Cte { cte, .. } => cte.root.rows,
            PhysicalNode::SharedCte { rows, .. } => rows.unwrap_or(UNKNOWN_ROWS),
            PhysicalNode::Filter { conditions } => self.filtered_rows(&plan.inputs[0], conditions),
            PhysicalNode::Probe(probe) if probe.is_indexed => input(1),
            PhysicalNode::Probe(probe) => input(0) * self.analyzed.equalities(probe.keys.iter().zip(&probe.values)),
            PhysicalNode::Join { kind: JoinKind::Full, on } => {
                (input(0) * input(1) * self.selectivity(on)).max(input(0)).max(plan.inputs[1].inputs[0].rows)
            }
            PhysicalNode::Join { kind, .. } => input(0) * fanout(*kind, input(1)),
            PhysicalNode::Aggregate(aggregate) | PhysicalNode::GroupAggregate(aggregate) => {
                self.aggregated_rows(aggregate, &plan.inputs[0])
            }
            PhysicalNode::Unique { keys } => self.groups_in(keys, &plan.inputs[0]),
            PhysicalNode::Limit { counts, .. } => input(0).min(rows_of_count(&counts[0]).unwrap_or(ROWS_MAX)),
            PhysicalNode::SetOperation(set) => match set.kind {
                SetKind::Union => plan.inputs.iter().map(|input| input.rows).sum(),
                SetKind::Intersect => input(0).min(input(1)),
                SetKind::Except => input(0),
                SetKind::Recursive(_) => (input(0) + RECURSION_ROUNDS * input(1)).max(UNKNOWN_ROWS),
            },
            _ => plan.inputs.first().map_or(UNKNOWN_ROWS, |input| input.rows),
        }
    }

    fn filtered_rows(&self, input: &PhysicalPlan, conditions: &[Expr]) -> f64 {
        let rows = match &input.node {
            // The conditions include those of its access paths.
            PhysicalNode::Scan(scan) if scan.access.is_rechecked => table_rows(scan),
            _ => input.rows,
        };
        (rows * self.selectivity(conditions)).min(input.rows)
    }

    fn aggregated_rows(&self, aggregate: &Aggregate, input: &PhysicalPlan) -> f64 {
        let of_set = |keys: &Vec<ColumnId>| if keys.is_empty() { 1.0 } else { self.groups_in(keys, input) };
        aggregate.sets.as_ref().map_or_else(|| of_set(&aggregate.keys), |(_, sets)| sets.iter().map(of_set).sum())
    }

    /// The number of distinct keys in a plan's rows. A key that its leading scan looks up has only one value.
    pub fn groups_in(&self, keys: &[ColumnId], input: &PhysicalPlan) -> f64 {
        let most = rows_with_keys(keys, input).max(1.0);
        let mut keys = keys.to_vec();
        if let Some(PhysicalNode::Scan(scan)) =
            std::iter::successors(Some(input), |plan| plan.inputs.first()).last().map(|leaf| &leaf.node)
        {
            let equalities = scan.access.implied.iter().filter(|test| test.op == Op::Compare(Comparison::Equal));
            equalities.for_each(|equality| keys.retain(|key| !equality.uses(|id| id == *key)));
        }
        self.groups(&keys, input.rows).min(most)
    }
}

/// The fewest rows of any operator that passes all these keys on. Later joins only repeat their values.
fn rows_with_keys(keys: &[ColumnId], mut plan: &PhysicalPlan) -> f64 {
    let mut keys = Columns::from_iter(keys.iter().copied());
    let mut rows = plan.rows;
    loop {
        plan = match &plan.node {
            PhysicalNode::Join { kind, .. }
                if *kind != JoinKind::Full && keys.is_disjoint(&plan.inputs[1].defined()) =>
            {
                &plan.inputs[0]
            }
            PhysicalNode::Map { values } if !values.iter().any(|(_, value)| value.is_volatile()) => {
                for (id, value) in values.iter().rev() {
                    if keys.remove(id) {
                        keys.extend(value.columns());
                    }
                }
                &plan.inputs[0]
            }
            PhysicalNode::Filter { .. } | PhysicalNode::Sort { .. } => &plan.inputs[0],
            _ => return rows,
        };
        rows = rows.min(plan.rows);
    }
}

/// The rows that a join returns for each left row, which has so many matches on average.
pub(crate) fn fanout(kind: JoinKind, matches: f64) -> f64 {
    /// A query rarely searches for unmatched rows unless there are some.
    const UNMATCHED_FRACTION_MIN: f64 = 0.1;

    match kind {
        JoinKind::Inner | JoinKind::Expand => matches,
        JoinKind::Left | JoinKind::Full => matches.max(1.0),
        JoinKind::Semi => matches.min(1.0),
        JoinKind::Anti => (1.0 - matches).max(UNMATCHED_FRACTION_MIN),
    }
}

/// The estimated number of rows that a scan reads.
pub(crate) fn rows_read(scan: &Scan) -> f64 {
    scan.access.paths.iter().map(|path| rows_of_path(scan, path).unwrap_or_else(|| guess_rows(scan, path))).sum()
}

fn table_rows(scan: &Scan) -> f64 {
    scan.statistics.as_ref().map_or(TABLE_ROWS, |table| table.rows as f64)
}

fn guess_rows(scan: &Scan, path: &Path) -> f64 {
    let rows = match path.equal_within_region(&scan.table).len() {
        _ if path.is_search() => return INDEXED_ROWS,
        // The prefix of a vector index is declared in order to narrow large tables.
        1.. if matches!(path.bounds[..], [Bound::Nearest(_)]) => table_rows(scan) * OTHER,
        0 if path.index_in(&scan.table).predicate.is_some() => table_rows(scan) * OTHER,
        0 => table_rows(scan),
        _ if path.is_unique(&scan.table) => 1.0,
        // A constant for the first part of a primary key often selects a whole tenant.
        1 if path.index.is_none() && !scan.access.is_lookup() => UNKNOWN_ROWS,
        _ => INDEXED_ROWS,
    };
    rows * OTHER
        .powi(path.bounds.iter().filter(|bound| !matches!(bound, Bound::NotNull | Bound::Nearest(_))).count() as i32)
}

/// The rows that a filtered system table builds, if a condition equates one of its lookup columns with such a value or list.
pub(crate) fn system_lookup_rows(plan: &PhysicalPlan, is_such: impl Fn(&Expr) -> bool) -> Option<f64> {
    let (conditions, source) = plan.unfiltered();
    let PhysicalNode::System { table, first } = source.node else { return None };
    let position = |id: ColumnId| id.checked_sub(first).filter(|position| *position < table.columns.len());

    let rows = |(key, value): (&Expr, &Expr)| {
        let column = if matches!(key.op, Op::Cast(_)) && key.ty.base.is_oid() { &key.args[0] } else { key };
        let at = position(column.as_column()?).filter(|at| table.is_lookup_column(*at))?;
        let rows = if table.columns[at].name == "oid" { 1.0 } else { INDEXED_ROWS };
        (!value.uses(|id| position(id).is_some()) && is_such(value)).then_some(rows)
    };
    let equalities = conditions.iter().filter(|condition| condition.op == Op::Compare(Comparison::Equal));
    let lists = conditions.iter().filter(|condition| matches!(condition.op, Op::In { .. })).filter_map(
        |Expr { args, .. }| {
            let length = args[1].as_const().map_or(INDEXED_ROWS, |list| list.elements().len() as f64);
            Some((rows((&args[0], &args[1]))? * length).min(SYSTEM_ROWS))
        },
    );
    equalities
        .flat_map(|Expr { args, .. }| [(&args[0], &args[1]), (&args[1], &args[0])])
        .filter_map(rows)
        .chain(lists)
        .reduce(f64::min)
}

/// The value of a LIMIT or OFFSET. `None` if it is NULL.
fn rows_of_count(count: &Expr) -> Option<f64> {
    count.as_const().map_or(Some(UNKNOWN_ROWS), |count| Some(count.as_i64()?.max(0) as f64))
}

/// How many rows a function in FROM returns.
fn rows_of_call(call: &Expr) -> f64 {
    let number = |arg: &Expr| Some(arg.as_const()?.as_i64()? as f64);
    let name = if let Op::Call(function) = &call.op { function.name } else { "" };
    match (name, &call.args[..]) {
        ("generate_series", [start, stop, step @ ..])
            if let (Some(start), Some(stop)) = (number(start), number(stop))
                && let Some(step) = step.first().map_or(Some(1.0), number).filter(|step| step.is_normal()) =>
        {
            ((stop - start) / step).floor() + 1.0
        }
        ("unnest", [array]) if array.op == Op::Array => array.args.len() as f64,
        ("unnest", [array]) => array.as_const().map_or(UNKNOWN_ROWS, |array| array.elements().len() as f64),
        _ if call.returns_set() => UNKNOWN_ROWS,
        _ => 1.0,
    }
}
