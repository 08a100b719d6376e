//! The state of one statement while it is bound.

mod aggregate;
mod array;
mod assigned_value;
mod builder;
mod built_in_rights;
mod call;
mod coerce;
mod collation;
mod column_name;
mod composite;
mod computed_field;
mod conditional;
mod domain;
mod expansion;
mod expression;
mod extension;
mod from;
pub mod frozen_time;
mod function_row;
mod grouping;
mod hierarchy;
mod historical;
mod hypothetical;
pub mod index_functions;
mod inline;
mod json_record;
mod legacy;
mod legacy_index;
mod literal;
mod lock;
mod name_literal;
mod names;
pub mod oid_dependence;
mod operator;
mod order;
mod params;
mod partitions;
mod pinned;
mod precedence;
mod qualifier;
mod query;
mod query_argument;
mod recording;
mod relation_read;
mod resolve;
mod rights;
mod routine;
mod routine_type;
mod scope;
mod select;
mod sort_keys;
mod source;
mod standard_body;
mod stored;
mod subquery;
mod traversal;
mod type_name;
mod user_aggregate;
mod user_cast;
mod user_operator;
mod variable;
mod view;
mod volatility;
mod window;
mod with;
mod written;
mod xmax;

pub(crate) use assigned_value::{is_default, row_fields};
pub use call::is_built_in;
pub use collation::find_collation;
pub use names::{find_relation, find_table, name_parts, normalize};
pub use query::{Output, Query, is_bare, only_expression};
pub use relation_read::RelationRead;
pub use resolve::Site;
pub use routine::ProcedureCall;
pub use routine_type::routine_type;
pub use scope::{Clause, ColumnInfo};
pub use source::Source;
pub use standard_body::expand_body;
pub use type_name::{find_stored_type, find_type, find_type_named};
pub use variable::{HiddenFields, TransitionTable, VariableName, Variables};
pub use volatility::depends_on_session;
pub(crate) use with::{binding_order, mentions};
pub use written::{Written, WrittenRow};

use std::cell::RefCell;
use std::collections::BTreeSet;

use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_parser::{Annotations, Statement};
use sql_types::{Field, PgType};
use sqlparser::tokenizer::Location;

use crate::values::{ParamValues, ValueDependence};
use params::ParamTypes;
use scope::Scope;

type Result<T, E = SqlError> = std::result::Result<T, E>;

/// Binds one statement.
pub struct Binder<'a> {
    /// The catalog and the session that names are resolved in.
    pub context: FunctionContext<'a>,
    /// The statement's whole text, for the positions of errors.
    text: &'a str,
    /// What the statement says beside its tree.
    pub annotations: &'a Annotations,
    /// The types of the parameters, as far as they are known.
    pub params: ParamTypes,
    /// Their values.
    pub values: ParamValues<'a>,
    /// The decisions that depend on those values.
    pub dependence: ValueDependence,
    hierarchies: hierarchy::Hierarchies,
    /// All columns so far, by ID.
    pub columns: Vec<ColumnInfo>,
    /// The tables that were named, by ID.
    pub tables: BTreeSet<u32>,
    /// Those of them whose rows it may read.
    pub scanned: BTreeSet<u32>,
    /// What it reads, if the catalog [has later privileges](sql_catalog::Catalog::has_later_privileges).
    pub past_reads: Vec<std::sync::Arc<RelationRead>>,
    /// Those of them that the checks and actions of foreign keys may use, each with the mode for that.
    pub key_locks: BTreeSet<sql_catalog::TableUse>,
    /// A locking clause of one of its queries, as it is written.
    pub locks_rows: Option<&'static str>,
    /// Whether it takes advisory locks, or gives them up.
    pub uses_advisory_locks: bool,
    /// Whether it calls a size function, which may read any table.
    pub measures_relations: bool,
    /// The routines that were named, by ID.
    pub routines: BTreeSet<u32>,
    /// Whether one of them is left to be called when it is executed.
    pub calls_routines: bool,
    /// Whether it calls a built-in function that changes a setting.
    pub changes_settings: bool,
    /// The variable that each parameter stands for, where it is part of a routine.
    pub used_variables: Vec<usize>,
    /// Whether a WITH query changes rows.
    pub has_steps: bool,
    /// Where the rows of INSERT or CREATE TABLE AS come from.
    pub source: Source<'a>,
    /// How many levels the views that were read may add to the statement's own.
    pub view_levels: usize,
    views: view::Views<'a>,
    /// The decisions made so far, while a definition is being resolved.
    recording: Option<Box<RefCell<recording::Recording>>>,
    /// The resolved definition whose expansion is being bound.
    pinned: Option<pinned::Pinned>,
    /// See [`Binder::for_stored_text`].
    is_stored_text: bool,
    /// See [`sql_catalog::ColumnDescriptor::applies_collations`].
    applies_collations: bool,
    /// See [`sql_catalog::TextRules::orders_like_queries`].
    orders_like_queries: bool,
    /// Whether calls of simple SQL functions are replaced by their bodies.
    inlines: bool,
    /// Whether calls of scalar functions that read tables may become subqueries.
    pub may_inline_subqueries: bool,
    /// Whether one has.
    pub has_inlined_subqueries: bool,
    /// The number of parameter defaults around the current expression.
    default_depth: usize,
    /// Set while an operator is applied that is known to be a built-in one.
    hides_user_operators: bool,
    rights: rights::Rights,
    variables: variable::Known<'a>,
    /// The queries that enclose what is being bound, the innermost last. Never empty.
    scopes: Vec<Scope>,
    /// The WITH queries that can be named, the innermost last.
    named: Vec<with::Named>,
    /// How many subqueries and WITH queries there were.
    subplans: usize,
    /// Within how many places this stands that constants say are never reached.
    unreached: u32,
    /// The columns in the select lists of EXISTS. Under `strict_privileges` they need SELECT, although unread.
    pub(crate) discarded_columns: crate::tree::Columns,
    /// See [`Binder::constant_growth_bytes`].
    constant_growth: std::sync::atomic::AtomicIsize,
    /// See [`Binder::may_have_read_clock`].
    has_complex_constants: std::sync::atomic::AtomicBool,
    /// See [`Binder::function_row_type`].
    function_rows: Vec<(std::sync::Arc<[Field]>, PgType)>,
    constraints: domain::KnownConstraints,
}

impl<'a> Binder<'a> {
    /// For a statement of that text, whose client has fixed these types of parameters.
    pub fn new(context: FunctionContext<'a>, text: &'a str, given: &[Option<PgType>]) -> Self {
        Binder {
            context,
            text,
            annotations: Annotations::NONE,
            params: ParamTypes::given(given),
            values: ParamValues::Any,
            dependence: ValueDependence::default(),
            hierarchies: hierarchy::Hierarchies::default(),
            columns: Vec::new(),
            tables: BTreeSet::new(),
            scanned: BTreeSet::new(),
            past_reads: Vec::new(),
            key_locks: BTreeSet::new(),
            locks_rows: None,
            uses_advisory_locks: false,
            measures_relations: false,
            routines: BTreeSet::new(),
            calls_routines: false,
            changes_settings: false,
            used_variables: Vec::new(),
            has_steps: false,
            source: Source::Inline,
            rights: rights::Rights::of_session(context),
            variables: variable::Known::None,
            view_levels: 0,
            views: Default::default(),
            recording: None,
            pinned: None,
            is_stored_text: false,
            applies_collations: true,
            orders_like_queries: true,
            inlines: true,
            may_inline_subqueries: false,
            has_inlined_subqueries: false,
            default_depth: 0,
            hides_user_operators: false,
            has_complex_constants: false.into(),
            function_rows: Vec::new(),
            scopes: vec![Scope::default()],
            named: Vec::new(),
            subplans: 0,
            unreached: 0,
            discarded_columns: BTreeSet::new(),
            constant_growth: 0.into(),
            constraints: Default::default(),
        }
    }

    /// Whether what was bound may do more than to read: change rows in WITH, take locks, or call routines.
    pub fn has_effects(&self) -> bool {
        self.has_steps || self.locks_rows.is_some() || self.uses_advisory_locks || self.calls_routines
    }

    /// The same for the whole tree of a statement, whose annotations belong to it. Its names lead only into schemas that may be used.
    pub fn of_statement(context: FunctionContext<'a>, statement: &'a Statement, given: &[Option<PgType>]) -> Self {
        let mut binder = Binder { annotations: &statement.annotations, ..Binder::new(context, &statement.text, given) };
        binder.rights.checks_names = true;
        binder
    }

    /// Gives an error a place in the text, unless it has one.
    fn placed(&self, error: SqlError, location: Location) -> SqlError {
        match sql_parser::position_of(self.text, location) {
            Some(position) if error.position.is_none() => error.position(position),
            _ => error,
        }
    }

    fn next_subplan(&mut self) -> usize {
        self.subplans += 1;
        self.subplans
    }
}

/// Refuses the first of these clauses that is there.
fn refuse_any(clauses: &[(bool, &str)]) -> Result<()> {
    clauses.iter().find(|(is_there, _)| *is_there).map_or(Ok(()), |(_, name)| Err(SqlError::unsupported(name)))
}

fn fail<T>(code: &'static str, message: impl Into<String>) -> Result<T> {
    Err(SqlError::new(code, message))
}
