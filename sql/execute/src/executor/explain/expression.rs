//! Expressions and access paths as EXPLAIN writes them.

use sql_bind::tree::{ColumnId, Effect, Expr, Op, SortKey, Subquery, SubqueryKind, WindowFunction};
use sql_catalog::Table;
use sql_error::stack::level;
use sql_plan::physical::{Bound, Equal, Path, PhysicalNode, PhysicalPlan, SearchOperator};
use sql_types::{Datum, to_text};

use super::Printer;
use crate::report::Constants;

/// A computed column is called by its expression up to this length. Nested names could otherwise grow exponentially.
const NAME_BYTES_MAX: usize = 120;

impl Printer<'_, '_> {
    pub(super) fn name_columns(&mut self, rel: &PhysicalPlan) {
        rel.inputs.iter().for_each(|input| level(|| self.name_columns(input)));
        let names: Vec<(ColumnId, String)> = match &rel.node {
            PhysicalNode::Map { values } => values.iter().map(|(id, expr)| (*id, self.expr(expr))).collect(),
            PhysicalNode::Functions { calls, ordinality } => {
                let number = ordinality.map(|id| (id, "ordinality".to_owned()));
                calls.iter().map(|(id, call)| (*id, self.expr(call))).chain(number).collect()
            }
            PhysicalNode::Values { columns, .. } => numbered("\"*VALUES*\"", columns),
            PhysicalNode::WorkTable { columns, .. } => numbered("worktable", columns),
            PhysicalNode::Cte { cte, columns } => numbered(&cte.name, columns),
            PhysicalNode::SharedCte { name, columns, .. } | PhysicalNode::Supplied { name, columns, .. } => {
                numbered(name, columns)
            }
            PhysicalNode::SetOperation(set) => {
                let first = set.sources.iter().take(1).flatten().map(|id| self.column(*id));
                set.columns.iter().copied().zip(first).collect()
            }
            PhysicalNode::Window(window) => Vec::from_iter(window.calls.iter().map(|(id, call)| {
                (*id, format!("{}({}) OVER (?)", window_function_name(&call.function), self.list(&call.args, ", ")))
            })),
            PhysicalNode::System { table, first } => rel
                .columns
                .iter()
                .map(|id| (*id, format!("{}.{}", table.name, table.columns[id - first].name)))
                .collect(),
            PhysicalNode::Aggregate(aggregate) | PhysicalNode::GroupAggregate(aggregate) => aggregate
                .calls
                .iter()
                .map(|(id, call)| {
                    let name = call.user.as_ref().map_or(call.function.name, |user| &user.name);
                    (*id, format!("{name}({})", self.list(&call.args, ", ")))
                })
                .collect(),
            _ => return,
        };
        self.names.extend(names.into_iter().map(|(id, name)| (id, shortened(name))));
    }

    pub(super) fn column(&self, id: ColumnId) -> String {
        match &self.run.plan.columns[id].origin {
            Some((table, position)) => format!("{}.{}", table.name, table.columns[*position].name),
            None => self.names.get(&id).cloned().unwrap_or_else(|| format!("#{id}")),
        }
    }

    pub(super) fn sort_key(&self, key: SortKey) -> String {
        let order = match (key.descending, key.nulls_first) {
            (false, false) => "",
            (false, true) => " NULLS FIRST",
            (true, true) => " DESC",
            (true, false) => " DESC NULLS LAST",
        };
        self.column(key.column) + order
    }

    pub(super) fn list<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>, between: &str) -> String {
        exprs.into_iter().map(|expr| self.expr(expr)).collect::<Vec<_>>().join(between)
    }

    fn expr(&self, expr: &Expr) -> String {
        let args: Vec<String> = expr.args.iter().map(|arg| level(|| self.expr(arg))).collect();
        let (infix, call) = (
            |symbol: &str| format!("({})", args.join(&format!(" {symbol} "))),
            |name: &str| format!("{name}({})", args.join(", ")),
        );
        let side = |first: usize| args.iter().skip(first).step_by(2).cloned().collect::<Vec<_>>().join(", ");
        match &expr.op {
            Op::Const(_) if self.constants == Constants::Hidden => "_".to_owned(),
            Op::Const(Datum::Null) => "NULL".to_owned(),
            Op::Const(Datum::Bool(value)) => value.to_string(),
            Op::Const(value) => match to_text(value, expr.ty.base, -1, &self.run.running.view.types) {
                text if expr.ty.base.is_number() => text,
                text => format!("'{}'", text.replace('\'', "''")),
            },
            Op::Column(id) => self.column(*id),
            Op::Param(number) => format!("${}", number + 1),
            Op::Operand(place) => format!("@{}", place + 1),
            Op::Arithmetic(operator) => infix(operator.symbol()),
            Op::Compare(by) => infix(by.symbol()),
            Op::CompareRows(by) => format!("(ROW({}) {} ROW({}))", side(0), by.symbol(), side(1)),
            Op::Distinct => infix("IS DISTINCT FROM"),
            Op::And => infix("AND"),
            Op::Or => infix("OR"),
            Op::Negate => format!("(- {})", args[0]),
            Op::Not => format!("(NOT {})", args[0]),
            Op::IsNull | Op::FieldsAreNull(true) => format!("({} IS NULL)", args[0]),
            Op::FieldsAreNull(false) => format!("({} IS NOT NULL)", args[0]),
            Op::Is(value) => format!("({} IS {value})", args[0]),
            Op::Cast(_) | Op::Constrain(_) => {
                format!("({})::{}", args[0], self.run.running.view.types.type_name(expr.ty.declared(), expr.ty.typmod))
            }
            Op::Call(function) if args.len() == 2 && !function.name.starts_with(char::is_alphabetic) => {
                infix(function.name)
            }
            Op::Call(function) => call(function.name),
            Op::In { .. } => format!("({} = ANY ({}))", args[0], args[1]),
            Op::Field(place) => format!("({}).f{}", args[0], place + 1),
            Op::WithField(_) => infix(":="),
            Op::Routine(called) => call(&called.routine.name),
            Op::Effect(Effect::QueryToXml) => call("query_to_xml"),
            Op::Effect(Effect::NextIdentity) => call("nextval"),
            Op::Effect(Effect::Size(function)) => call(function.name()),
            Op::Effect(Effect::Session(function)) => call(function.name()),
            Op::Effect(Effect::Statistic(function)) => call(function.name()),
            Op::Effect(Effect::Transaction(function)) => call(function.name()),
            Op::Effect(Effect::Advisory(advisory)) => call(&advisory.name()),
            Op::Effect(effect) => call(&format!("{effect:?}").to_lowercase()),
            Op::Subquery(subquery) if matches!(subquery.kind, SubqueryKind::In | SubqueryKind::Keys) => {
                format!("({} IN ({}))", call(""), subplan_name(subquery))
            }
            Op::Subquery(subquery) => format!("({})", subplan_name(subquery)),
            other @ (Op::Let | Op::Case | Op::Coalesce | Op::Any | Op::Array | Op::Row) => {
                call(&format!("{other:?}").to_uppercase())
            }
        }
    }

    /// The distance by which a path of a vector index is ordered.
    pub(super) fn distance(&self, table: &Table, path: &Path, query: &Expr) -> Option<String> {
        let (_, column_id, distance) = path.index_in(table).vector_parts()?;
        let context = self.run.running.functions().to_owned();
        let name = sql_pg_catalog::Printer(&context).column_label(table, table.column_by_id(column_id)?);
        Some(format!("({name} {} {})", distance.symbol(), self.expr(query)))
    }

    pub(super) fn path(&self, table: &Table, path: &Path) -> String {
        let context = self.run.running.functions().to_owned();
        let label = |at: usize| sql_pg_catalog::Printer(&context).column_label(table, &table.columns[at]);
        let names = Vec::from_iter(table.index_positions(path.index_in(table)).into_iter().map(label));
        let (fixed, rest) = names.split_at(path.equal.len());
        let equal = path.equal.iter().zip(fixed).map(|(equal, name)| match equal {
            Equal::Value(value) => format!("({name} = {})", self.expr(value)),
            Equal::Any(array) => format!("({name} = ANY ({}))", self.expr(array)),
            Equal::Rows(test, _) => self.expr(test),
            Equal::Region(_) => String::new(),
            Equal::Null => format!("({name} IS NULL)"),
        });
        let bounds = path.bounds.iter().map(|bound| match bound {
            Bound::Compare(by, values) if values.len() == 1 => {
                format!("({} {} {})", rest[0], by.symbol(), self.expr(&values[0]))
            }
            Bound::Compare(by, values) => {
                format!("(ROW({}) {} ROW({}))", rest[..values.len()].join(", "), by.symbol(), self.list(values, ", "))
            }
            Bound::Like(pattern) => format!("({} ~~ {})", rest[0], self.expr(pattern)),
            Bound::Search(column, by, value) => {
                let (name, value) = (&rest[*column], self.expr(value));
                match by {
                    SearchOperator::Compare(by) => format!("({name} {} {value})", by.symbol()),
                    SearchOperator::AnyOf => format!("({name} = ANY ({value}))"),
                    SearchOperator::IsNull => format!("({name} IS NULL)"),
                    SearchOperator::Prefix => format!("({name} ~~ {value})"),
                    SearchOperator::Symbol(symbol) => format!("({name} {symbol} {value})"),
                }
            }
            Bound::NotNull => format!("({} IS NOT NULL)", rest[0]),
            Bound::Nearest(_) => String::new(),
        });
        // One subquery may fix several columns.
        let mut tests = Vec::from_iter(equal.chain(bounds).filter(|text| !text.is_empty()));
        tests.dedup();
        tests.join(" AND ")
    }
}

fn shortened(name: String) -> String {
    if name.len() <= NAME_BYTES_MAX {
        return name;
    }
    format!("{}...", &name[..name.floor_char_boundary(NAME_BYTES_MAX)])
}

fn numbered(relation: &str, columns: &[ColumnId]) -> Vec<(ColumnId, String)> {
    columns.iter().zip(1..).map(|(id, number)| (*id, format!("{relation}.column{number}"))).collect()
}

fn window_function_name(function: &WindowFunction) -> &str {
    match function {
        WindowFunction::RowNumber => "row_number",
        WindowFunction::Rank => "rank",
        WindowFunction::DenseRank => "dense_rank",
        WindowFunction::PercentRank => "percent_rank",
        WindowFunction::CumeDist => "cume_dist",
        WindowFunction::Ntile => "ntile",
        WindowFunction::Lag => "lag",
        WindowFunction::Lead => "lead",
        WindowFunction::FirstValue => "first_value",
        WindowFunction::LastValue => "last_value",
        WindowFunction::NthValue => "nth_value",
        WindowFunction::Aggregate(aggregate) => aggregate.name,
        WindowFunction::User(aggregate) => &aggregate.name,
    }
}

pub(super) fn subplan_name(subquery: &Subquery) -> String {
    match subquery.kind {
        SubqueryKind::Keys => format!("Keys of SubPlan {}", !subquery.id),
        _ => format!("SubPlan {}", subquery.id),
    }
}
