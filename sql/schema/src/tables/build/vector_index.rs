//! Checks the definition of a vector index, with pgvector's errors.

use kv_types::version::Feature;
use sql_catalog::{ColumnDescriptor, IndexDescriptor};
use sql_error::{SqlError, code};
use sql_types::PgType;

use super::TableBuilder;

/// Older nodes cannot read the descriptor.
pub(super) const VECTOR_INDEXES: Feature = Feature::v6("a vector index");

impl TableBuilder<'_> {
    pub(super) fn check_vector_index(&self, index: &IndexDescriptor) -> Result<(), SqlError> {
        let method = index.declared_method();
        let (name, database_id) = (method.name(), self.context.session.database_id);
        if method.extension().and_then(|extension| self.context.catalog.extension(database_id, extension)).is_none() {
            return Err(SqlError::new(code::UNDEFINED_OBJECT, format!("access method \"{name}\" does not exist"))
                .hint("CREATE EXTENSION vector provides it."));
        }
        if index.exclusion.is_some() {
            let message = format!("access method \"{name}\" does not support exclusion constraints");
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }

        let columns = self.key_columns(index);
        let Some((vectors, prefix)) = columns.split_last() else { return Ok(()) };
        if vectors.ty == PgType::Varbit
            || prefix.iter().any(|column| column.ty.is_embedding() || column.id == vectors.id)
        {
            let error = SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("type not supported for {name} index"));
            return Err(error
                .hint("The last column, and no other, must be a vector, a halfvec or a bit string of fixed length."));
        }
        columns.iter().try_for_each(|column| self.check_key_column(index, column))?;

        // Background work computes the vectors again, without a session.
        if index.column_ids().filter_map(|id| self.table.column_by_id(id)).any(calls_function) {
            return Err(SqlError::unsupported(format!("a user-defined function in an index USING {name}"))
                .hint("Index a stored generated column that calls it."));
        }

        check_dimensions(vectors, name)?;
        check_vector_options(index)?;
        self.vector_index_gate.clone()
    }
}

fn calls_function(column: &ColumnDescriptor) -> bool {
    column.is_virtual() && column.called_functions().next().is_some()
}

/// The limits are pgvector's, so that a dump loads there.
fn check_dimensions(column: &ColumnDescriptor, method: &str) -> Result<(), SqlError> {
    let max = match column.ty {
        PgType::PgVector => 2_000,
        PgType::HalfVector => 4_000,
        _ => 64_000,
    };
    match column.typmod {
        ..0 => Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "column does not have dimensions")),
        dimensions if dimensions > max => {
            let message = format!("column cannot have more than {max} dimensions for {method} index");
            Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message))
        }
        _ => Ok(()),
    }
}

/// Checks the storage parameters against each other.
pub(crate) fn check_vector_options(index: &IndexDescriptor) -> Result<(), SqlError> {
    if index.numeric_option("ef_construction").unwrap_or(64.0) < 2.0 * index.numeric_option("m").unwrap_or(16.0) {
        let message = "ef_construction must be greater than or equal to 2 * m";
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
    }
    Ok(())
}
