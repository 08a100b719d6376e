//! The option DEFAULT: fields that ask for their column's default.

use sql_bind::Binder;
use sql_bind::dml::default_of;
use sql_bind::tree::Traits;
use sql_catalog::Table;
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_plan::Projection;

use crate::Running;
use crate::executor::project;

/// The defaults of the copied columns, by their places. Empty without the option.
#[derive(Default)]
pub(super) struct Defaults(Vec<Option<Projection>>);

impl Defaults {
    pub fn bind(table: &Table, targets: &[usize], context: FunctionContext<'_>) -> Result<Self, SqlError> {
        let mut defaults = Vec::new();
        for column in targets.iter().map(|at| &table.columns[*at]) {
            let mut domains = context.catalog.domains_of(column.full_type().declared());
            let has_default = column.default.is_some()
                || column.identity.is_some()
                || domains.next().is_some_and(|(_, domain)| domain.default.is_some());

            let value = has_default.then(|| default_of(column, context.catalog, context.session)).transpose()?;
            let columns = Binder::new(context, "", &[]).exprs.columns;
            defaults.push(value.map(|value| Projection::new(Vec::new(), vec![value], &columns)));
        }
        Ok(Defaults(defaults))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether several defaults are volatile, counting those of the `omitted` columns as one. They must be evaluated row
    /// by row, because one may see what another has done, as `currval` does.
    pub fn may_interact(&self, omitted: Option<&Projection>) -> bool {
        let all = self.0.iter().flatten().chain(omitted);
        all.filter(|default| default.traits.has(Traits::VOLATILE)).count() > 1
    }

    /// Fails unless the column at this place has a default.
    pub fn require(&self, place: usize, name: &str) -> Result<(), SqlError> {
        if self.0.get(place).is_some_and(Option::is_some) {
            return Ok(());
        }
        Err(SqlError::new(code::BAD_COPY_FILE_FORMAT, "unexpected default marker in COPY data")
            .detail(format!("Column \"{name}\" has no default value.")))
    }

    /// Evaluates the defaults that `is_wanted` selects, by the row's index and the column's place.
    pub async fn fill(
        &self,
        rows: &mut [Row],
        is_wanted: impl Fn(usize, usize) -> bool,
        running: &Running,
    ) -> Result<(), SqlError> {
        for (place, default) in self.0.iter().enumerate() {
            let wanted = Vec::from_iter((0..rows.len()).filter(|row| is_wanted(*row, place)));
            if let Some(default) = default.as_ref().filter(|_| !wanted.is_empty()) {
                let values = project(default, running, vec![Vec::new(); wanted.len()]).await?;
                wanted.into_iter().zip(values.into_iter().flatten()).for_each(|(row, value)| rows[row][place] = value);
            }
        }
        Ok(())
    }
}
