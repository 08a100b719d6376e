//! `EXPLAIN (LOGICAL)`: a statement's plans after DataFusion's optimizer rules.

use std::sync::Arc;

use sql_context::interrupt;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_parser::Statement;
use sql_types::{Datum, PgType};

use crate::session::Session;
use crate::session::plan::{Planned, Purpose};

/// Shown for a statement that has no logical plan.
const BYPASSED: &str = "Simple statement: the optimizer is bypassed";

impl Session {
    /// Plans the statement again, because a finished plan does not keep its logical form.
    pub(super) async fn logical_plan(
        &mut self,
        statement: &Statement,
        given: &[Option<PgType>],
        planned: &Planned,
        params: Arc<[Datum]>,
    ) -> Result<Vec<String>, SqlError> {
        let (catalog, view) = (self.catalog(), self.view());
        let purpose = planned.substituted.clone().map_or(Purpose::Generic, |numbers| Purpose::Values(params, numbers));
        let request = self.request(statement, given, purpose);
        let settings_version = self.settings.version();
        let memory = self.memory.clone();
        let apart = self.apart.clone();

        let explain = async move {
            let _entered = interrupt::enter(&apart.work(interrupt::current()));
            let context = FunctionContext { catalog: &catalog, session: &view };
            let plan = || Planned::new(&request, context, settings_version, &memory, None, None);
            let (planned, lines) = sql_plan::explain_logical(plan);
            planned.map(|_| if lines.is_empty() { vec![BYPASSED.to_owned()] } else { lines })
        };
        self.apart.run(explain).await
    }
}
