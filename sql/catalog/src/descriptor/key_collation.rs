//! The collations of index keys, and their versions.

use sql_error::SqlError;
use sql_storage::{KeyColumn, decode_key};
use sql_types::{Collation, Collator, Datum, KeyCollation, PgType};

use super::{IndexColumn, IndexDescriptor, TableDescriptor};

impl TableDescriptor {
    /// The collation of an index column; `None` if its type has none.
    pub fn key_collation(&self, part: &IndexColumn) -> Option<Collation> {
        let column = self.column_by_id(part.column_id).filter(|column| column.ty.is_collatable())?;
        Some(part.collation.declared.unwrap_or_else(|| column.full_type().effective_collation()))
    }
}

impl IndexDescriptor {
    /// Whether another collation version made its keys. It cannot be searched or written until it is rebuilt.
    pub fn has_outdated_keys(&self) -> bool {
        self.columns.iter().any(|part| part.collation.is_outdated())
    }

    /// Moves it to an empty key span, whose keys will have the current collation version.
    pub fn move_to(&mut self, index_id: u32) {
        self.index_id = index_id;
        for IndexColumn { collation, .. } in &mut self.columns {
            *collation = KeyCollation::new(collation.declared, collation.collator);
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
