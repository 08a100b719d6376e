//! Checks the key columns of an index against its access method and operator classes.

use kv_types::version::Feature;
use sql_catalog::pg_catalog::OperatorClass;
use sql_catalog::{ColumnDescriptor, IndexDescriptor, IndexKind, IndexMethod};
use sql_error::{SqlError, code};
use sql_storage::TermKind;
use sql_types::PgType;

use super::TableBuilder;
use crate::types::user_type::{check_indexable, is_pseudo_type};

/// Older nodes would write other entries, or fail to read the descriptor.
pub(super) const INDEX_METHODS: Feature = Feature::catalog_v5("this index method, operator class or index option");

impl TableBuilder<'_> {
    /// Chooses the structure of a new index and checks it. Default operator classes are not stored.
    pub(super) fn resolve_method(&self, index: &mut IndexDescriptor) -> Result<(), SqlError> {
        if index.exclusion.is_some() {
            index.method = index.declared_method();
            if !self.can_search_for_conflicts(index) {
                index.method = IndexMethod::Btree;
            }
        }
        self.check_method(index)?;

        for column in self.key_columns(index) {
            let id = |class: Result<&OperatorClass, SqlError>| class.ok().map(|class| class.id);
            let declared = id(OperatorClass::of_column(index, column));
            let defaults =
                [index.declared_method(), index.method].map(|method| OperatorClass::find(method, column.ty, None));
            if defaults.map(id).contains(&declared) {
                index.operator_classes.retain(|(id, _)| *id != column.id);
            }
        }
        Ok(())
    }

    /// Refuses key columns that the method, the operator classes or the cluster version do not support.
    pub(super) fn check_method(&self, index: &IndexDescriptor) -> Result<(), SqlError> {
        if let Some(period) = self.key_columns(index).pop().filter(|_| index.is_temporal_key())
            && period.ty.range().is_none()
        {
            let message = format!("column \"{}\" in WITHOUT OVERLAPS is not a range or multirange type", period.name);
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
        }

        if index.declared_method().kind() == IndexKind::Vector {
            return self.check_vector_index(index);
        }

        let mut is_gated = !index.class_options.is_empty()
            || (!index.included.is_empty() && (index.kind().has_terms() || index.exclusion.is_some()))
            || matches!(index.method, IndexMethod::Brin | IndexMethod::Spgist);

        for (place, column) in self.key_columns(index).into_iter().enumerate() {
            self.check_key_column(index, column)?;
            // `=` compares the areas of figures, which no key does.
            if column.ty.is_geometric() && index.exclusion.as_ref().is_some_and(|own| own.operators[place] == "=") {
                let message = format!("operator = of type {} cannot be used in an exclusion constraint", column.ty);
                return Err(SqlError::new(code::WRONG_OBJECT_TYPE, message));
            }

            is_gated |= match index.kind().has_terms() {
                true => !matches!(
                    self.table.term_kind(index, place),
                    TermKind::Elements | TermKind::Document | TermKind::Lexemes | TermKind::Trigrams(_)
                ),
                false => index.operator_class(column.id).is_some_and(|name| {
                    name == "cidr_ops" || OperatorClass::find(index.method, column.ty, Some(name)).is_err()
                }),
            };
        }
        if is_gated { self.index_method_gate.clone() } else { Ok(()) }
    }

    /// Whether an inverted index can back an exclusion constraint. An ordered one suffices for equality. It also takes
    /// what only earlier releases accept, such as arrays, sort orders and B-tree classes under `USING gist`.
    fn can_search_for_conflicts(&self, index: &IndexDescriptor) -> bool {
        self.index_method_gate.is_ok()
            && self.table.combined_columns(index).is_some()
            && index.columns.iter().all(|key| !key.descending && !key.nulls_first)
            && self.key_columns(index).iter().all(|column| OperatorClass::of_column(index, column).is_ok())
    }

    pub(super) fn check_key_column(&self, index: &IndexDescriptor, column: &ColumnDescriptor) -> Result<(), SqlError> {
        let (method, name) = (index.declared_method(), index.operator_class(column.id));
        if is_pseudo_type(column.ty) || (index.method == IndexMethod::Gist && column.ty == PgType::TsQuery) {
            return Err(SqlError::unsupported(format!("a {} index on {}", method.name(), column.ty.typname())));
        }

        if let Some(name) = name.filter(|_| OperatorClass::of_column(index, column).is_err())
            && self.context.operator_groups().any(|group| group.class.is_some() && group.name == name)
        {
            return Err(SqlError::unsupported(format!("an index with the user-defined operator class {name}")));
        }
        if !index.kind().has_value_keys() || name.is_some() {
            OperatorClass::of_column(index, column)?;
        }
        if let Some(class) = OperatorClass::needing_extension(index, column)
            && let (Some(extension), None) = (class.extension, self.context.extension_of_class(class))
        {
            let hint = format!("CREATE EXTENSION {extension} provides it.");
            return Err(OperatorClass::missing(method, column.ty, name).hint(hint));
        }

        let is_figure = index.kind().has_terms() && column.ty.is_geometric();
        if !is_figure && !column.full_type().is_comparable() {
            return Err(OperatorClass::missing(IndexMethod::Btree, column.ty, None));
        }
        check_indexable(&self.context.catalog, column)
    }

    pub(super) fn key_columns(&self, index: &IndexDescriptor) -> Vec<&ColumnDescriptor> {
        index.declared_columns().iter().filter_map(|key| self.table.column_by_id(key.column_id)).collect()
    }
}
