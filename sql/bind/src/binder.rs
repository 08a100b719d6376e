//! Lowers a resolved tree to relational operators and typed expressions.
//!
//! ```text
//!   query ─▶ with ─▶ select ─▶ from ─▶ item        expression ─▶ call, conditional, subquery ─▶ ExprBuilder
//!                       │       └▶ view, rights                     └▶ inline, aggregate, window
//!                       └▶ grouping, window, order, lock
//! ```
//!
//! `statement` has the entry points for syntax, `stored` and `view` those for definitions, and `define` makes new ones.
//!
//! Knows nothing of names, apart from those of WITH items and cursors.

mod aggregate;
mod analyzed;
mod call;
mod conditional;
mod define;
mod expression;
mod from;
mod generated;
mod grouping;
mod hierarchy;
mod historical;
mod hypothetical;
mod inline;
mod item;
mod legacy;
mod lock;
mod order;
mod partitions;
mod query;
mod query_argument;
mod rights;
mod row_versions;
mod scope;
mod select;
mod source;
mod standard_body;
mod statement;
mod stored;
mod subquery;
mod system_table;
mod table_function;
mod variable;
mod view;
mod window;
mod with;
mod written;
mod xmax;
mod xmin;

pub use call::ProcedureCall;
pub use define::Site;
pub use query::Query;
pub(crate) use row_versions::null_unless;
pub use source::Source;
pub use standard_body::{is_expression, stored_statements};
pub(crate) use with::in_binding_order;
pub use written::{Written, WrittenRow};

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;

use sql_catalog::definition::NodeId;
use sql_functions::FunctionContext;
use sql_parser::{Annotations, Statement};
use sql_types::PgType;
use sqlparser::tokenizer::Location;

use crate::expressions::ExprBuilder;
use crate::expressions::columns::Clause;
use crate::expressions::relation_read::RelationRead;
use crate::expressions::rights::Rights;
use crate::resolver::Owner;
use crate::tree::{Columns, Expr};
use crate::values::{ParamValues, ValueDependence};
use crate::variables::{Known, Variables};
use scope::Scope;

/// Binds one statement.
pub struct Binder<'a> {
    /// The catalog and the session.
    pub context: FunctionContext<'a>,
    /// Builds its expressions, and knows its columns and parameters.
    pub exprs: ExprBuilder<'a>,
    /// The statement's whole text, for the positions of errors.
    text: &'a str,
    annotations: &'a Annotations,
    /// The decisions that depend on the values of parameters.
    pub dependence: ValueDependence,
    hierarchies: hierarchy::Hierarchies,
    /// The tables that were named, by ID.
    pub tables: BTreeSet<u32>,
    /// Those of them whose rows it may read.
    pub scanned: BTreeSet<u32>,
    /// What it reads, if the catalog [has later privileges](sql_catalog::Catalog::has_later_privileges).
    pub past_reads: Vec<Arc<RelationRead>>,
    /// The tables that the checks and actions of foreign keys may use, each with the mode for that.
    pub key_locks: BTreeSet<sql_catalog::TableUse>,
    /// A locking clause of one of its queries, as it is written.
    pub locks_rows: Option<&'static str>,
    /// The variable that each parameter stands for, where it is part of a routine.
    pub used_variables: Vec<usize>,
    /// Whether a WITH query changes rows.
    pub has_steps: bool,
    /// Where the rows of INSERT or CREATE TABLE AS come from.
    pub source: Source<'a>,
    /// Whether calls of scalar functions that read tables may become subqueries.
    pub may_inline_subqueries: bool,
    /// The IDs of the subqueries that have replaced calls, and of those within them.
    pub inlined_subqueries: BTreeSet<usize>,
    /// Whether one of those calls is in a condition.
    pub has_inlined_conditions: bool,
    /// The columns in the select lists of EXISTS. Under `strict_privileges` they need SELECT, although unread.
    pub(crate) discarded_columns: Columns,
    /// See [`sql_catalog::definition::Tree::grouped_tables`].
    grouped_tables: BTreeSet<u32>,
    /// What an expression can name outside a query.
    owners: Vec<Owner>,
    /// The enclosing queries, the innermost last. Never empty.
    scopes: Vec<Scope>,
    /// The WITH queries that can be named, the innermost last.
    named: Vec<with::Named>,
    /// How many subqueries and WITH queries there were.
    subplans: usize,
    /// Tells its subqueries from those of the views and functions within the same statement.
    identity: u64,
    tree: TreeState,
}

/// What belongs to the tree that is being lowered.
#[derive(Default)]
struct TreeState {
    /// The scope whose first items are the rows of the tree's own table.
    owner_depth: usize,
    positions: Vec<(NodeId, Location)>,
    /// The last field node that was lowered, with its row.
    last_field: Option<(NodeId, Expr)>,
    /// The nodes that several tests share, each with what stands for its value.
    shared: Vec<(NodeId, Expr)>,
    /// The nodes whose value is a row's `xmin`.
    xmin_nodes: Vec<NodeId>,
}

impl<'a> Binder<'a> {
    /// For a statement of that text, whose client has fixed these types of parameters.
    pub fn new(context: FunctionContext<'a>, text: &'a str, given: &[Option<PgType>]) -> Self {
        let mut exprs = ExprBuilder::new(context, given, Rights::of_session(context));
        exprs.has_text = !text.is_empty();

        Binder {
            context,
            exprs,
            text,
            annotations: Annotations::NONE,
            dependence: ValueDependence::default(),
            hierarchies: hierarchy::Hierarchies::default(),
            tables: BTreeSet::new(),
            scanned: BTreeSet::new(),
            past_reads: Vec::new(),
            key_locks: BTreeSet::new(),
            locks_rows: None,
            used_variables: Vec::new(),
            has_steps: false,
            source: Source::Inline,
            may_inline_subqueries: false,
            inlined_subqueries: BTreeSet::new(),
            has_inlined_conditions: false,
            discarded_columns: Columns::new(),
            grouped_tables: BTreeSet::new(),
            owners: Vec::new(),
            scopes: vec![Scope::default()],
            named: Vec::new(),
            subplans: 0,
            identity: 0,
            tree: TreeState::default(),
        }
    }

    /// The same for the whole tree of a statement, whose annotations belong to it. Its names need USAGE on their schemas.
    pub fn of_statement(context: FunctionContext<'a>, statement: &'a Statement, given: &[Option<PgType>]) -> Self {
        let mut binder = Binder { annotations: &statement.annotations, ..Binder::new(context, &statement.text, given) };
        binder.exprs.rights.checks_names = true;
        binder
    }

    /// For SQL text from the catalog, whose column references may name a schema that the relation has left.
    #[must_use]
    pub fn for_stored_text(mut self) -> Self {
        // Schema USAGE was required of its author.
        self.exprs.rights.checks_names = false;
        self.exprs.is_stored_text = true;
        self
    }

    /// For a statement within a routine, if it is one.
    #[must_use]
    pub fn with_variables(mut self, variables: Option<&'a Variables>) -> Self {
        self.exprs.variables = variables.map_or(Known::None, Known::Parameters);
        self
    }

    /// Whether what was bound may do more than to read: change rows in WITH, take locks, or call routines.
    pub fn has_effects(&self) -> bool {
        self.has_steps || self.locks_rows.is_some() || self.exprs.uses_advisory_locks || self.exprs.calls_routines
    }

    /// Whether the statement must be bound again with values, before it can run.
    pub fn awaits_values(&self) -> bool {
        matches!(self.exprs.values, ParamValues::Awaited) && !self.dependence.is_empty()
    }

    /// Continues the statement of `outer` in this binder, which sees none of its items. `identity` names the tree.
    fn continue_from(&mut self, outer: &mut Binder<'_>, identity: impl Hash) {
        self.exprs.columns = std::mem::take(&mut outer.exprs.columns);
        self.subplans = outer.subplans;

        // These scopes allow no aggregates, so one that would belong to an outer query is an error.
        self.scopes = outer.scopes.iter().map(|_| Scope::default()).collect();
        self.exprs.clauses = vec![Clause::default(); self.scopes.len()];
        self.identity = BuildHasherDefault::<DefaultHasher>::default().hash_one(identity);
    }

    fn next_subplan(&mut self) -> usize {
        self.subplans += 1;
        self.subplans
    }
}
