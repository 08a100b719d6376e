//! The routines that a session is executing, and its cache of parsed bodies.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use shortcuts::Shortcut;
use sql_bind::Variables;
use sql_catalog::{RoutineDescriptor, Table};
use sql_context::SessionBase;
use sql_context::memory::ClientMemory;
use sql_error::{SqlError, code};
use sql_execute::TransitionRows;
use sql_parser::Statement;

use crate::body::Body;
use crate::result::StatementResult;
use crate::timing::CallTimers;

/// Limit on nested routine calls.
const DEPTH_MAX: usize = 128;
/// Calls and loop iterations between yields.
const STEPS_PER_YIELD: u64 = 512;
/// While roles compete, slow steps yield sooner.
const STEPS_PER_CLOCK_CHECK: u64 = 16;
/// Limit on the cached bodies of a session.
const BODIES_MAX: usize = 256;

/// The uses of a routine that need separate plans.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Usage {
    Call,
    /// With the settings of an index, as this role. An UPDATE may alternate between two.
    Index {
        role: u32,
    },
    /// With the row type of this table.
    Trigger {
        table: u32,
        /// Their number and last ID. They have variables, which shift the indexes of the others.
        hidden_columns: (usize, u32),
        /// The trigger, if it has transition tables, whose names plans depend on.
        referencing: Option<u32>,
    },
}

/// A session's routine state. `P` is the host's plan type.
pub struct CallStack<P> {
    pub(crate) depth: usize,
    /// The depth at which a procedure may end the transaction: only CALL and DO lie between it and the client.
    pub non_atomic_depth: usize,
    /// The queries and cursors of the FOR loops that may have to outlive their transaction.
    pub(crate) loop_queries: Vec<Weak<Mutex<StatementResult>>>,
    pub(crate) loop_cursors: Vec<Weak<str>>,
    /// The tables of the statements that are waiting for a routine.
    pub(crate) tables_in_use: Vec<u32>,
    /// The subset that is being altered.
    pub(crate) altered_tables: Vec<u32>,
    /// Whether one of the running routines computes an index entry.
    pub(crate) computes_index_entry: bool,
    /// Whether one of them is part of a policy that a historical read tests at the present time too.
    pub is_rechecked: bool,
    /// The innermost relation whose definition calls one of them, and the roles and settings outside that call.
    pub definition_of: Option<(u32, Arc<SessionBase>)>,
    /// The transition tables of the innermost routine.
    pub transition: Option<Arc<TransitionRows>>,
    /// The number of writing statements that routines have executed.
    pub(crate) writes: u64,
    /// Counts whatever routines do besides computing values from their arguments, settings and snapshot.
    pub effects: u64,
    /// The number of calls and loop iterations so far.
    pub(crate) steps: u64,
    pub(crate) timers: CallTimers,
    /// The text of the statement that was planned last, and the variables in its scope.
    variables: Option<(Arc<str>, Arc<Variables>)>,
    /// Keyed by the routine's OID and its use.
    bodies: Arc<Bodies<P>>,
}

type Bodies<P> = Mutex<BTreeMap<(u32, Usage), (Arc<RoutineDescriptor>, Arc<Body<P>>)>>;

impl<P> Default for CallStack<P> {
    fn default() -> Self {
        CallStack::new(Arc::default())
    }
}

impl<P> CallStack<P> {
    fn new(bodies: Arc<Bodies<P>>) -> Self {
        CallStack {
            depth: 0,
            non_atomic_depth: 0,
            loop_queries: Vec::new(),
            loop_cursors: Vec::new(),
            tables_in_use: Vec::new(),
            altered_tables: Vec::new(),
            computes_index_entry: false,
            is_rechecked: false,
            definition_of: None,
            transition: None,
            writes: 0,
            effects: 0,
            steps: 0,
            timers: CallTimers::default(),
            variables: None,
            bodies,
        }
    }

    /// A stack for calls within the current one that use no tables.
    pub(crate) fn fork(&self) -> Self {
        CallStack { depth: self.depth, steps: self.steps, ..CallStack::new(self.bodies.clone()) }
    }

    /// Counts a call or a loop iteration. Returns whether to yield, so that other tasks run and cancellation takes effect.
    #[inline]
    pub(crate) fn is_time_to_yield(&mut self) -> bool {
        self.steps += 1;
        self.steps.is_multiple_of(STEPS_PER_YIELD)
            || (self.steps.is_multiple_of(STEPS_PER_CLOCK_CHECK) && sql_context::cpu::must_yield())
    }

    /// Whether the current statement is within a routine.
    pub fn is_within(&self) -> bool {
        self.depth > 0
    }

    /// The number of statements in routines that may have written.
    pub fn writes(&self) -> u64 {
        self.writes
    }

    /// Records the variables in scope of a statement. A utility statement needs them again to plan its query.
    pub fn set_variables(&mut self, statement: &Statement, variables: &Variables) {
        self.variables = Some((statement.text.clone(), Arc::new(variables.clone())));
    }

    /// The variables in scope of a routine's statement, or of a part of it.
    pub fn variables_of(&self, statement: &Statement) -> Option<Arc<Variables>> {
        let (text, variables) = self.variables.as_ref()?;
        Arc::ptr_eq(text, &statement.text).then(|| variables.clone())
    }

    /// Checks that a table may be altered.
    ///
    /// # Errors
    /// 55006 if an enclosing statement uses it.
    pub fn refuse_if_in_use(&self, table: &Table) -> Result<(), SqlError> {
        if !self.tables_in_use.contains(&table.id) {
            return Ok(());
        }

        let message =
            format!("cannot alter \"{}\" because it is being used by active queries in this session", table.name);
        Err(SqlError::new(code::OBJECT_IN_USE, message))
    }

    /// Empties the stack after the outermost statement has failed, possibly by cancellation in the middle of a call.
    pub fn abandon(&mut self) {
        self.depth = 0;
        self.non_atomic_depth = 0;
        self.computes_index_entry = false;
        self.is_rechecked = false;
        self.definition_of = None;
        self.variables = None;
        self.transition = None;
        self.timers = CallTimers::default();
        self.tables_in_use.clear();
        self.altered_tables.clear();
    }

    pub(crate) fn push(&mut self) -> Result<(), SqlError> {
        if self.depth >= DEPTH_MAX {
            return Err(SqlError::new(code::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
                .hint(format!("Routines may call each other {DEPTH_MAX} levels deep.")));
        }

        self.depth += 1;
        Ok(())
    }

    pub(crate) fn pop(&mut self) {
        self.depth -= 1;
    }

    /// The parsed body of a routine.
    pub(crate) fn body(
        &mut self,
        routine: &Arc<RoutineDescriptor>,
        usage: Usage,
        memory: &ClientMemory,
    ) -> Result<Arc<Body<P>>, SqlError> {
        let key = (routine.id, usage);
        let mut bodies = self.bodies.lock();
        if let Some((cached, body)) = bodies.get(&key)
            && (Arc::ptr_eq(cached, routine) || cached == routine)
            && Shortcut::RoutineBodies.is_taken()
        {
            return Ok(body.clone());
        }

        if bodies.len() >= BODIES_MAX {
            bodies.clear();
        }
        let body = Arc::new(Body::of(routine, memory)?);
        bodies.insert(key, (routine.clone(), body.clone()));
        Ok(body)
    }
}
