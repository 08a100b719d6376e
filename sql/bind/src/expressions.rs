//! PostgreSQL's typing rules: builds a typed expression from an operation and its typed operands.
//!
//! This chooses among built-in overloads, adds casts, applies collations and domain constraints, and folds constants. The
//! lowering uses the result. The resolver uses its type, so the two cannot disagree.
//!
//! A string literal, a NULL and a parameter have the type `unknown` until an operation gives them one. An error in folding is
//! raised at once, unless constants show that the expression is never reached.
//!
//! Knows nothing of syntax, of the names of columns and of relational operators.
//!
//! Source: PostgreSQL 15 manual, chapters 4.2 (value expressions) and 10 (type conversion).

pub(crate) mod aggregate;
pub(crate) mod array;
pub(crate) mod assigned_part;
pub(crate) mod built_in_rights;
pub(crate) mod call;
pub(crate) mod coerce;
pub(crate) mod collation;
pub(crate) mod columns;
pub(crate) mod composite;
pub(crate) mod conditional;
pub(crate) mod domain;
pub(crate) mod extension;
pub(crate) mod function_row;
pub(crate) mod json_record;
pub(crate) mod literal;
pub(crate) mod name_literal;
pub(crate) mod observed;
pub(crate) mod operation;
pub(crate) mod operator;
pub(crate) mod overloads;
pub(crate) mod params;
pub(crate) mod relation_read;
pub(crate) mod rights;
pub(crate) mod routine;
pub(crate) mod sort_keys;
pub(crate) mod sql_json;
pub(crate) mod traversal;
pub(crate) mod user_aggregate;
pub(crate) mod user_cast;
pub(crate) mod views;
pub(crate) mod volatility;
pub(crate) mod window;
pub(crate) mod xml_table;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicIsize};

use sql_catalog::definition::Derivation;
use sql_functions::FunctionContext;
use sql_types::{Field, PgType};

use crate::values::ParamValues;
use crate::variables::Known;
use columns::{Clause, ColumnInfo};
use domain::KnownConstraints;
use observed::Observed;
use params::ParamTypes;
use rights::Rights;
use views::Views;

/// Builds the expressions of one statement.
pub struct ExprBuilder<'a> {
    pub(crate) context: FunctionContext<'a>,
    /// The types of the parameters, as far as they are known.
    pub params: ParamTypes,
    /// Their values.
    pub values: ParamValues<'a>,
    /// All columns so far, by ID.
    pub columns: Vec<ColumnInfo>,
    /// Whether a routine is left to be called during execution.
    pub calls_routines: bool,
    /// Whether a built-in function changes a setting.
    pub changes_settings: bool,
    /// Whether advisory locks are taken or released.
    pub uses_advisory_locks: bool,
    /// Whether a size function is called, which may read any table.
    pub measures_relations: bool,
    /// Whether the system column `xmin` has been named so far.
    pub(crate) reads_xmin: bool,
    /// How many levels views and inlined functions may add to the statement's own.
    pub view_levels: usize,
    /// The current clause of each enclosing query, the innermost last. Never empty.
    pub(crate) clauses: Vec<Clause>,
    pub(crate) rights: Rights,
    pub(crate) views: Views<'a>,
    pub(crate) variables: Known<'a>,
    /// Whether there is a statement with a text.
    pub(crate) has_text: bool,
    /// The tree comes from the catalog, so its casts are fixed.
    pub(crate) is_stored: bool,
    /// See [`crate::Binder::for_stored_text`].
    pub(crate) is_stored_text: bool,
    /// The tree is going to be stored.
    pub(crate) is_defining: bool,
    /// See [`sql_catalog::ColumnDescriptor::applies_collations`].
    pub(crate) applies_collations: bool,
    /// See [`sql_catalog::TextRules::orders_like_queries`].
    pub(crate) orders_like_queries: bool,
    /// Whether calls of simple SQL functions are replaced by their bodies.
    pub(crate) inlines: bool,
    /// Whether short costly calls are folded. See [`crate::tree::Expr::defers_errors`].
    pub(crate) folds_costly_calls: bool,
    /// The number of parameter defaults around the current expression.
    pub(crate) default_depth: usize,
    /// The number of enclosing branches that constants rule out.
    pub(crate) unreached: u32,
    /// See [`ExprBuilder::constant_growth_bytes`].
    constant_growth: AtomicIsize,
    /// See [`ExprBuilder::may_have_read_clock`].
    pub(crate) has_complex_constants: AtomicBool,
    /// See [`ExprBuilder::function_row_type`].
    function_rows: Vec<(Arc<[Field]>, PgType)>,
    /// Those of the stored tree that is being lowered, or of the new definition.
    pub(crate) derivations: Vec<Derivation>,
    pub(crate) constraints: KnownConstraints,
    /// Set while the resolver infers types.
    pub(crate) observed: Option<Observed>,
}

impl<'a> ExprBuilder<'a> {
    /// `given` has the parameter types that the client has fixed.
    pub(crate) fn new(context: FunctionContext<'a>, given: &[Option<PgType>], rights: Rights) -> Self {
        ExprBuilder {
            context,
            params: ParamTypes::given(given),
            values: ParamValues::Any,
            columns: Vec::new(),
            calls_routines: false,
            changes_settings: false,
            uses_advisory_locks: false,
            measures_relations: false,
            reads_xmin: false,
            view_levels: 0,
            clauses: vec![Clause::default()],
            rights,
            views: Views::default(),
            variables: Known::None,
            has_text: false,
            is_stored: false,
            is_stored_text: false,
            is_defining: false,
            applies_collations: true,
            orders_like_queries: true,
            inlines: true,
            folds_costly_calls: true,
            default_depth: 0,
            unreached: 0,
            constant_growth: 0.into(),
            has_complex_constants: false.into(),
            function_rows: Vec::new(),
            derivations: Vec::new(),
            constraints: KnownConstraints::new(),
            observed: None,
        }
    }

    /// A builder with the same rules, whose results serve only for their types. It leaves privileges and errors in folding to
    /// the lowering.
    pub(crate) fn for_inference(&self) -> Self {
        ExprBuilder {
            views: self.views.clone(),
            variables: self.variables,
            has_text: self.has_text,
            is_stored_text: self.is_stored_text,
            is_defining: self.is_defining,
            applies_collations: self.applies_collations,
            orders_like_queries: self.orders_like_queries,
            inlines: false,
            default_depth: self.default_depth,
            unreached: 1,
            observed: Some(Observed::default()),
            ..ExprBuilder::new(self.context, &self.params.so_far(), Rights { is_checked: false, ..self.rights.clone() })
        }
    }

    /// The version whose system tables names refer to. Stored text was written for version 15.
    pub(crate) fn catalog_version(&self) -> sql_context::PostgresVersion {
        if self.is_stored_text { Default::default() } else { self.context.session.settings.postgres_version() }
    }
}
