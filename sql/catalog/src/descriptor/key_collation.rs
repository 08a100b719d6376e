//! The collations of index keys, and their versions.

use sql_error::SqlError;
use sql_storage::{KeyColumn, decode_key};
use sql_types::{Collation, Collator, Datum, KeyCollation, PgType};

use super::{ColumnDescriptor, IndexColumn, IndexDescriptor, TableDescriptor};
use crate::definition::{Node, NodeKind};

impl ColumnDescriptor {
    /// Whether it is a key expression or a predicate whose value may depend on a collation or on Unicode's tables.
    pub fn depends_on_locale(&self) -> bool {
        let Some(stored) = self.generated.as_ref().filter(|_| self.is_virtual()) else { return false };
        let Some(tree) = stored.resolved() else { return true };

        let has_strings = |node: &Node| {
            let ty = node.ty.base.element().unwrap_or(node.ty.base);
            let is_textual = matches!(ty.category(), 'S' | 'U') && !matches!(ty, PgType::Uuid | PgType::Bytea);
            (is_textual || ty.is_row()) && !matches!(node.kind, NodeKind::Constant(_))
        };
        self.called_functions().next().is_some()
            || (tree.nodes.iter().any(has_strings) && !tree.nodes.iter().all(is_bytewise))
    }

    /// Adds the versions of the rules that a key over this column depends on, besides its own collator.
    pub fn with_key_versions(&self, key: KeyCollation) -> KeyCollation {
        if self.depends_on_locale() {
            key.with_all_versions()
        } else if may_hold_citext(self.ty) {
            key.with_unicode_version()
        } else {
            key
        }
    }
}

fn may_hold_citext(ty: PgType) -> bool {
    ty == PgType::Citext || ty.is_row() || ty.element().or(ty.subtype()).is_some_and(may_hold_citext)
}

/// Whether an operation at most copies strings or tests their bytes for equality.
fn is_bytewise(node: &Node) -> bool {
    match &node.kind {
        _ if may_hold_citext(node.ty.base) || matches!(node.ty.collation, Collation::Other(_)) => false,
        NodeKind::Operator { symbol, .. } | NodeKind::Any(symbol) | NodeKind::All(symbol) => {
            matches!(symbol.as_str(), "=" | "<>" | "||" | "->" | "->>" | "#>" | "#>>")
        }
        kind => !matches!(kind, NodeKind::Call(_) | NodeKind::Between { .. }),
    }
}

impl TableDescriptor {
    /// The collation of an index column; `None` if its type has none.
    pub fn key_collation(&self, part: &IndexColumn) -> Option<Collation> {
        let column = self.column_by_id(part.column_id).filter(|column| column.ty.is_collatable())?;
        Some(part.collation.declared.unwrap_or_else(|| column.full_type().effective_collation()))
    }

    /// How many leading columns of an index can narrow a search.
    pub fn searchable_columns(&self, index: &IndexDescriptor) -> usize {
        if index.has_outdated_keys() {
            return index.implicit_columns;
        }
        self.has_deep_jsonb(index).then(|| self.first_jsonb_column(index)).flatten().unwrap_or(index.columns.len())
    }
}

impl IndexDescriptor {
    /// Whether another collation version made its keys. It cannot be searched or written until it is rebuilt.
    pub fn has_outdated_keys(&self) -> bool {
        self.columns.iter().any(|part| part.collation.is_outdated())
    }

    /// Moves it to an empty key span, whose keys will have the current collation version.
    pub fn move_to(&mut self, index_id: u32, table_columns: &[ColumnDescriptor]) {
        self.index_id = index_id;
        self.is_invalid = false;
        self.record_versions(table_columns);
    }

    /// Records the current versions of the rules that its entries depend on. Those of a predicate go with every column.
    pub fn record_versions(&mut self, table_columns: &[ColumnDescriptor]) {
        let column = |id: u32| table_columns.iter().find(|column| column.id == id);
        for at in self.implicit_columns..self.columns.len() {
            let IndexColumn { column_id, collation, .. } = self.columns[at];
            let mut key = KeyCollation::new(collation.declared, collation.collator);
            if self.operator_class(column_id).is_some_and(|class| class.ends_with("_trgm_ops")) {
                key = key.with_unicode_version();
            }

            let inputs = self.predicate.into_iter().chain([column_id]).filter_map(column);
            self.columns[at].collation = inputs.fold(key, |key, input| input.with_key_versions(key));
        }
    }
}

impl IndexColumn {
    /// Whether [`IndexColumn::decode`] gives sort keys rather than values of this type.
    pub(crate) fn loses_strings(&self, ty: PgType) -> bool {
        self.collation.collator.is_some_and(|collator| !collator.is_deterministic() || ty.is_array())
    }

    /// Takes this column from the front of a key.
    pub(crate) fn decode(&self, key: &mut &[u8], ty: PgType) -> Result<Datum, SqlError> {
        let column = KeyColumn { ty, descending: self.descending, nulls_first: self.nulls_first };
        if self.collation.collator.is_none() {
            return decode_key(key, &column);
        }

        let ty = if ty.is_array() { PgType::ByteaArray } else { PgType::Bytea };
        Ok(match decode_key(key, &KeyColumn { ty, ..column })? {
            Datum::Bytea(ref key) if let Some(text) = Collator::string_of(key) => text.into(),
            other => other,
        })
    }
}
