//! A routine's parsed body, and the cached plans of its statements.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Language, RoutineDescriptor};
use sql_context::Column;
use sql_context::interrupt::guarded;
use sql_context::memory::{ClientMemory, Hold};
use sql_error::SqlError;
use sql_parser::plpgsql::Program;
use sql_parser::{Statement, parse, parse_plpgsql};
use sql_types::Type;

use crate::expression::{BindingCache, Evaluator};

/// Estimated size of syntax trees and plans, per byte of source text.
pub(crate) const BYTES_PER_SOURCE_BYTE: usize = 100;

/// A host's plan of a statement, with the properties that routines need.
#[derive(Clone)]
pub struct StatementPlan<P> {
    /// The plan itself.
    pub executable: P,
    /// For each parameter, the variable that supplies it and that variable's type when the plan was made.
    pub variables: Vec<(usize, Type)>,
    /// For CALL, the variable that receives each output.
    pub call_targets: Option<Vec<Option<usize>>>,
    /// The result columns of a query or a RETURNING clause.
    pub columns: Option<Arc<[Column]>>,
    /// The type of a query's only column, if that is a record. Unlike `columns`, it has the fields.
    pub record_type: Option<Type>,
    /// The IDs of the tables that the statement uses.
    pub tables: Vec<u32>,
    /// The name of the command, if it writes or locks.
    pub write_command: Option<String>,
    /// Whether it may change rows, even indirectly.
    pub may_write: bool,
}

pub(crate) struct Body<P> {
    /// `None` for a routine in SQL.
    pub program: Option<Program>,
    pub statements: Vec<Statement>,
    /// One slot per statement, filled when the statement is first reached.
    pub plans: Mutex<Vec<Option<Arc<StatementPlan<P>>>>>,
    /// For the value of each assignment: the target's variable, and the number of name parts that lead to it.
    pub targets: Vec<OnceLock<(usize, usize)>>,
    bindings: BindingCache,
    _hold: Hold,
}

impl<P> Body<P> {
    pub fn of(routine: &RoutineDescriptor, memory: &ClientMemory) -> Result<Self, SqlError> {
        match sql_bind::stored_statements(routine) {
            Some(statements) => {
                Ok(Body::new(None, statements, memory.hold(routine.body.len() * BYTES_PER_SOURCE_BYTE)?))
            }
            None => Body::parse(routine.language, &routine.body, memory),
        }
    }

    pub fn parse(language: Language, text: &str, memory: &ClientMemory) -> Result<Self, SqlError> {
        let hold = memory.hold(text.len() * BYTES_PER_SOURCE_BYTE)?;
        let (program, statements) = match language {
            Language::Internal => return Err(SqlError::internal("an aggregate or an operator has no body")),
            Language::Sql => (None, parse_statements(text)?),
            Language::Plpgsql => {
                guarded(|| parse_plpgsql(text)).map(|(program, statements)| (Some(program), statements))?
            }
        };

        Ok(Body::new(program, statements, hold))
    }

    fn new(program: Option<Program>, statements: Vec<Statement>, hold: Hold) -> Self {
        Body {
            program,
            plans: Mutex::new(vec![None; statements.len()]),
            targets: vec![OnceLock::new(); statements.len()],
            bindings: BindingCache::default(),
            statements,
            _hold: hold,
        }
    }

    /// Whether any call has reached a volatile simple expression.
    pub fn has_volatile_expression(&self) -> bool {
        self.bindings.has_volatile.load(Ordering::Relaxed)
    }

    pub fn evaluator(&self, context: Context, settings_version: u64) -> Evaluator<'_> {
        Evaluator::new(&self.statements, &self.bindings, context, settings_version)
    }
}

/// The non-empty statements of a text.
pub(crate) fn parse_statements(text: &str) -> Result<Vec<Statement>, SqlError> {
    let statements = guarded(|| parse(text)).map_err(SqlError::without_position)?;
    Ok(statements.into_iter().filter(|statement| !statement.is_empty()).collect())
}
