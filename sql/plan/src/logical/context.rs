//! The columns of a statement, and their names in logical plans.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arrow::datatypes::{Field, FieldRef};
use datafusion::common::{Column, DFSchema, Result, TableReference, internal_datafusion_err};
use sql_bind::ColumnInfo;
use sql_bind::tree::{ColumnId, Columns};
use sql_error::checkpoint;
use sql_types::Type;

use crate::arrow_type::data_type;

/// The time that DataFusion spends on one field of one node, in the unit of [`checkpoint::work`].
const FIELD_WORK_BYTES: usize = 1024;

/// State shared by the plans of one statement and the rules that rewrite them.
#[derive(Debug)]
pub(crate) struct Context {
    columns: Mutex<Vec<ColumnInfo>>,
}

impl Context {
    pub fn new(columns: Vec<ColumnInfo>) -> Arc<Context> {
        Arc::new(Context { columns: Mutex::new(columns) })
    }

    pub fn ty(&self, id: ColumnId) -> Type {
        self.columns()[id].ty.clone()
    }

    pub fn new_column(&self, ty: Type) -> ColumnId {
        let mut columns = self.columns();
        columns.push(ty.into());
        columns.len() - 1
    }

    /// Adds a copy of consecutive columns, and returns the first.
    pub fn copy_columns(&self, ids: std::ops::Range<ColumnId>) -> ColumnId {
        let mut columns = self.columns();
        let first = columns.len();
        columns.extend_from_within(ids);
        first
    }

    /// Returns the columns once planning has ended.
    pub fn take_columns(&self) -> Vec<ColumnInfo> {
        std::mem::take(&mut self.columns())
    }

    pub(super) fn field(&self, id: ColumnId) -> FieldRef {
        let ColumnInfo { ty, origin, .. } = &self.columns()[id];
        field(origin.as_ref().map_or("", |(table, position)| &table.columns[*position].name), id, ty)
    }

    fn columns(&self) -> MutexGuard<'_, Vec<ColumnInfo>> {
        self.columns.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Every field is nullable: an outer join may pad any of them.
pub(super) fn field(name: &str, id: ColumnId, ty: &Type) -> FieldRef {
    Arc::new(Field::new(format!("{name}#{id}"), data_type(ty), true))
}

/// The column that a field's name refers to.
pub(crate) fn column_id(name: &str) -> Result<ColumnId> {
    let id = name.rsplit_once('#').and_then(|(_, id)| id.parse().ok());
    id.ok_or_else(|| internal_datafusion_err!("field {name:?} has no column ID"))
}

/// The columns of a schema, in order.
pub(crate) fn column_ids(schema: &DFSchema) -> Result<Vec<ColumnId>> {
    schema.fields().iter().map(|field| column_id(field.name())).collect()
}

/// The columns that a node's inputs provide. All others are outer references.
#[derive(Default)]
pub(crate) struct Scope<'a>(BTreeMap<ColumnId, (Option<&'a TableReference>, &'a FieldRef)>);

impl<'a> Scope<'a> {
    pub fn new(schemas: &[&'a DFSchema]) -> Result<Self> {
        // Most work on a node starts here and grows with its width, so planning can be cancelled here.
        checkpoint::work(schemas.iter().map(|schema| schema.fields().len() * FIELD_WORK_BYTES).sum());

        let fields = schemas.iter().flat_map(|schema| schema.iter());
        fields.map(|field| Ok((column_id(field.1.name())?, field))).collect::<Result<_>>().map(Scope)
    }

    pub fn contains(&self, id: ColumnId) -> bool {
        self.0.contains_key(&id)
    }

    pub fn ids(&self) -> Columns {
        self.0.keys().copied().collect()
    }

    pub(super) fn column(&self, id: ColumnId) -> Option<Column> {
        self.0.get(&id).map(|(table, field)| Column::new(table.cloned(), field.name()))
    }
}
