//! Which terms the columns of an inverted index have. These rules are part of the stored format.

use sql_storage::TermKind;
use sql_types::PgType;

use super::{IndexDescriptor, IndexMethod, TableDescriptor};

impl TableDescriptor {
    /// The kind of terms of a declared column, by its position in the index.
    pub fn term_kind(&self, index: &IndexDescriptor, column: usize) -> TermKind {
        let id = index.declared_columns()[column].column_id;
        match self.column_by_id(id).map_or(PgType::Unknown, |column| column.ty) {
            _ if matches!(index.operator_class(id), Some("gin_trgm_ops" | "gist_trgm_ops")) => {
                TermKind::Trigrams(self.text_rules.folding.trigrams)
            }
            PgType::LtreeArray if index.method == IndexMethod::Gist => TermKind::Paths,
            ty => TermKind::of(ty),
        }
    }

    /// The columns of a GiST index that are compared for equality, and the first other one that can overlap.
    ///
    /// If it has both, as in `(room, during)`, it stores the terms of the second once more after the values of the first,
    /// as an extra column. A search for one room then neither reads nor conflicts with the entries of other rooms.
    pub fn combined_columns(&self, index: &IndexDescriptor) -> Option<(Vec<usize>, usize)> {
        if !matches!(index.method, IndexMethod::Gist | IndexMethod::Spgist) {
            return None;
        }

        let operator = |column: usize| index.exclusion.as_ref().map(|exclusion| &*exclusion.operators[column]);
        let is_equal = |column: &usize| match operator(*column) {
            Some(operator) => operator == "=",
            None => self.term_kind(index, *column) == TermKind::Scalar,
        };
        let (equal, others): (Vec<usize>, Vec<usize>) = (0..index.declared_columns().len()).partition(is_equal);

        let overlaps = |column: &usize| self.term_kind(index, *column).has_extent() && operator(*column) != Some("<>");
        Some((equal, others.into_iter().find(overlaps)?))
    }
}
