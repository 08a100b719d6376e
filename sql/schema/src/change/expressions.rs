//! Proves that a job gets the same results from a plan's expressions as the client's transaction would.
//!
//! A job runs in another session, perhaps on another node, at several snapshots, and may evaluate a row twice.
//!
//! | An expression may depend on | Because |
//! |---|---|
//! | Settings, and the value of `now()` | The job inherits them. |
//! | Types, text search objects, the functions of an index | They cannot change while the job uses them. |
//! | Unseeded random numbers, the clock, a sequence that the statement creates | Any fresh value is correct. |
//!
//! Everything else is an obstacle. The volatility that a user has declared for a function proves nothing.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_bind::dml::BoundRules;
use sql_bind::index_functions::Reachable;
use sql_bind::tree::{Effect, Expr, Op};
use sql_catalog::definition::{Reference, StoredDefinition};
use sql_catalog::{Catalog, ColumnDescriptor, Table};
use sql_error::SqlError;
use sql_functions::{FunctionContext, Resolved, Volatility};
use sql_types::{Datum, PgType};

use crate::change::plan::ChangePlan;
use crate::definitions::text_search_objects;

/// Stable functions that read only settings and the definitions of their arguments' types.
const READ_SETTINGS: &[&str] = &[
    "||",
    "array_to_json",
    "array_to_string",
    "concat",
    "concat_ws",
    "date_add",
    "date_part",
    "date_subtract",
    "date_trunc",
    "extract",
    "format",
    "json_build_array",
    "json_build_object",
    "jsonb_build_array",
    "jsonb_build_object",
    "make_timestamptz",
    "overlaps",
    "quote_literal",
    "quote_nullable",
    "row_to_json",
    "timezone",
    "to_char",
    "to_date",
    "to_json",
    "to_jsonb",
    "to_number",
    "to_timestamp",
    "unaccent",
];

/// Functions of the transaction's start time.
const READ_START_TIME: &[&str] = &[
    "age",
    "current_date",
    "current_time",
    "current_timestamp",
    "localtime",
    "localtimestamp",
    "now",
    "transaction_timestamp",
];

/// Volatile functions that neither read nor change the session.
const GENERATORS: &[&str] = &[
    "gen_random_bytes",
    "gen_random_uuid",
    "gen_salt",
    "unique_rowid",
    "uuid_generate_v1",
    "uuid_generate_v1mc",
    "uuid_generate_v4",
    "uuidv4",
    "uuidv7",
];

/// The dependencies of the expressions that a plan evaluates.
#[derive(Default)]
pub(super) struct Dependencies {
    /// A dependency that a job cannot provide, as a noun phrase.
    pub obstacle: Option<String>,
    /// The OIDs of the objects that must not change while the job runs.
    pub objects: BTreeSet<u32>,
    /// The new sequences that values are drawn from, in order.
    pub sequences: Vec<u32>,
    /// Whether an index calls a function that could not be inlined, so that its body is unknown.
    pub has_opaque_index: bool,
}

/// The purpose of an expression.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Usage {
    Value,
    Check,
    Index,
}

struct Analysis<'a> {
    context: FunctionContext<'a>,
    /// The catalog before the statement.
    before: &'a Catalog,
    /// The schema of the changed table.
    schema_id: u32,
    found: Dependencies,
}

impl Dependencies {
    /// Binds and inspects all expressions of a plan. REQUIRES: the context's catalog has the plan's target.
    pub fn of(plan: &ChangePlan, context: FunctionContext<'_>, before: &Catalog) -> Result<Self, SqlError> {
        let mut analysis =
            Analysis { context, before, schema_id: plan.target.schema_id, found: Dependencies::default() };
        let table = Arc::new(Table::new(plan.additions()));
        let rules = BoundRules::bind(&table, context, |check| !check.not_valid)?;

        if plan.is_rewrite() {
            analysis.rewrite(plan, &rules)?;
        }

        table.checks.iter().filter(|check| !check.not_valid).for_each(|check| analysis.definition(&check.expression));
        let waiting = rules.waiting_checks.iter().flat_map(|(_, check)| &check.outputs);
        for condition in rules.checks.iter().map(|(_, condition)| condition).chain(waiting) {
            analysis.expression(condition, Usage::Check);
        }

        for (position, value) in rules.predicates.iter().chain(&rules.index_expressions) {
            let column = &table.columns[*position];
            if table.indexes.iter().any(|index| index.needs_column(column.id)) {
                analysis.found.objects.extend(Reachable::of(context.catalog, column).executed());
                analysis.expression(value, Usage::Index);
            }
        }
        Ok(analysis.found)
    }
}

impl Analysis<'_> {
    fn rewrite(&mut self, plan: &ChangePlan, rules: &BoundRules) -> Result<(), SqlError> {
        let (source, target) = (Arc::new(Table::new(plan.source.clone())), &rules.table);
        for value in plan.mapping.bind_values(self.context, &source, target)?.outputs {
            self.expression(&value, Usage::Value);
        }

        for conversion in &plan.mapping.conversions {
            conversion.using.iter().for_each(|using| self.definition(using));
            target.column_by_id(conversion.column_id).into_iter().for_each(|column| self.assignment(column));
        }
        for column in &plan.mapping.computed {
            column.default.iter().for_each(|default| self.definition(default));
            self.assignment(column);
        }

        for (position, value) in &rules.generated {
            if plan.mapping.generates(&source, target, *position) {
                target.columns[*position].generated.iter().for_each(|generated| self.definition(generated));
                self.expression(value, Usage::Value);
            }
        }
        Ok(())
    }

    /// Finds the dependencies that binding hides, by inlining functions and folding constants.
    fn definition(&mut self, stored: &StoredDefinition) {
        let Some(tree) = stored.resolved() else { return self.refuse("a definition that is stored as text") };
        for reference in tree.references() {
            match reference {
                Reference::Routine(id)
                | Reference::Type(id)
                | Reference::Extension(id)
                | Reference::Collation(id)
                | Reference::Object(PgType::Regconfig | PgType::Regdictionary, id) => self.object(id),
                _ => {}
            }
        }
    }

    /// The same for the cast and the domain of a column that gets new values.
    fn assignment(&mut self, column: &ColumnDescriptor) {
        let declared = column.full_type().declared();
        declared.user_oid().into_iter().for_each(|id| self.object(id));

        let FunctionContext { catalog, session } = self.context;
        let targets = [Some(declared), Some(column.ty), column.ty.element()];
        if catalog.user_casts(session.database_id).any(|cast| targets.contains(&Some(cast.target))) {
            self.refuse("a user-defined cast");
        }
    }

    /// Adds an object, and all that its definition uses.
    fn object(&mut self, id: u32) {
        let catalog = self.context.catalog;
        let (mut pending, mut seen) = (vec![id], BTreeSet::new());
        while let Some(id) = pending.pop() {
            if let Some(routine) = catalog.routine(id) {
                self.refuse(format!("function \"{}\"", routine.name));
            } else if catalog.table(id).is_none() && seen.insert(id) {
                pending.extend(catalog.referenced_ids(id));
            }
        }
        self.found.objects.extend(seen);
    }

    fn expression(&mut self, expr: &Expr, usage: Usage) {
        expr.walk(&mut |part| self.operation(part, usage));
    }

    fn operation(&mut self, expr: &Expr, usage: Usage) {
        self.argument_types(expr, usage);
        match &expr.op {
            Op::Call(function) if !self.is_portable(function, usage) => {
                self.refuse(format!("function \"{}\"", function.name));
            }
            Op::Constrain(constraints) => {
                constraints.conditions().into_iter().for_each(|condition| self.expression(condition, Usage::Check));
            }
            Op::Routine(_) if usage == Usage::Index => {
                self.found.has_opaque_index = true;
                self.any_text_search_object();
            }
            Op::Routine(call) => self.refuse(format!("function \"{}\"", call.routine.name)),
            Op::Effect(Effect::Sleep | Effect::ClockTimestamp) => {}
            Op::Effect(Effect::NextVal | Effect::NextIdentity) => match expr.drawn_sequence() {
                Some(id) if self.before.sequence(id).is_none() => self.found.sequences.push(id),
                _ => self.refuse("an existing sequence"),
            },
            Op::Effect(_) | Op::Subquery(_) | Op::Param(_) => self.refuse("the state of the session"),
            _ => {}
        }
    }

    /// Finds the catalog lookups that an operation makes for the values of its arguments.
    fn argument_types(&mut self, expr: &Expr, usage: Usage) {
        let types = || expr.args.iter().chain([expr]).map(|part| part.ty.base.element().unwrap_or(part.ty.base));
        let may_use_names = match &expr.op {
            Op::Cast(_) => types().any(PgType::is_string),
            Op::Call(function) => function.volatility() != Volatility::Immutable,
            _ => false,
        };
        let has_names = |ty: PgType| (ty.is_oid() && ty != PgType::Oid) || ty.relation().is_some();
        if may_use_names && usage != Usage::Index && types().any(has_names) {
            self.refuse("the names of other objects");
        }

        for argument in expr.args.iter().filter(|arg| matches!(arg.ty.base, PgType::Regconfig | PgType::Regdictionary))
        {
            match argument.as_const() {
                Some(Datum::Oid(id)) => self.object(*id),
                _ => self.any_text_search_object(),
            }
        }
    }

    fn is_portable(&self, function: &Resolved, usage: Usage) -> bool {
        let name = function.name;
        match function.volatility() {
            Volatility::Immutable => true,
            // A job also checks rows that were written after the statement's `now()`.
            Volatility::Stable => {
                READ_SETTINGS.contains(&name) || (usage == Usage::Value && READ_START_TIME.contains(&name))
            }
            Volatility::Volatile if matches!(name, "random" | "random_normal") => {
                !self.context.session.activity.seeded_random.is_seeded()
            }
            Volatility::Volatile => GENERATORS.contains(&name),
            Volatility::Effects => false,
        }
    }

    fn any_text_search_object(&mut self) {
        self.found.objects.extend(text_search_objects(self.context.catalog, self.schema_id));
    }

    fn refuse(&mut self, obstacle: impl Into<String>) {
        self.found.obstacle.get_or_insert_with(|| obstacle.into());
    }
}
