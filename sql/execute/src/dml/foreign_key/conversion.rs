//! Converts the keys of a foreign key whose two ends have different types. See [`KeyComparison`].

use std::borrow::Cow;

use sql_catalog::{KeyComparison, KeySide};
use sql_context::Row;
use sql_error::SqlError;
use sql_types::{Datum, PgType, TypeSettings};

/// The columns that need a conversion, by their place in the key. Usually there are none.
pub(super) struct Conversion(Vec<(usize, KeyComparison)>);

impl Conversion {
    /// For pairs of a referencing and a referenced type.
    pub fn new(types: impl Iterator<Item = (PgType, PgType)>) -> Self {
        let all = types.enumerate().filter_map(|(place, (own, other))| Some((place, KeyComparison::new(own, other)?)));
        Conversion(all.filter(|(_, comparison)| comparison.converts()).collect())
    }

    /// The key that the values of one side stand for.
    pub fn compared(&self, side: KeySide, mut values: Row, settings: &TypeSettings) -> Result<Row, SqlError> {
        for (place, comparison) in &self.0 {
            values[*place] = comparison.compared(side, std::mem::take(&mut values[*place]), settings)?;
        }
        Ok(values)
    }

    /// The values of one side that equal a key, if there can be any.
    pub fn stored<'k>(&self, side: KeySide, key: &'k [Datum], settings: &TypeSettings) -> Option<Cow<'k, [Datum]>> {
        convert_back(self.0.iter(), side, key, settings)
    }

    /// [`Self::stored`] for the referencing columns that an index can search. The others are left as they are.
    pub fn searched<'k>(&self, key: &'k [Datum], settings: &TypeSettings) -> Option<Cow<'k, [Datum]>> {
        let searchable = self.0.iter().filter(|(_, comparison)| comparison.is_searchable());
        convert_back(searchable, KeySide::Referencing, key, settings)
    }

    /// Whether an index can search the referencing column at this place.
    pub fn is_searchable(&self, place: usize) -> bool {
        self.0.iter().all(|(own, comparison)| *own != place || comparison.is_searchable())
    }
}

fn convert_back<'c, 'k>(
    columns: impl Iterator<Item = &'c (usize, KeyComparison)>,
    side: KeySide,
    key: &'k [Datum],
    settings: &TypeSettings,
) -> Option<Cow<'k, [Datum]>> {
    let mut values = Cow::Borrowed(key);
    for (place, comparison) in columns {
        values.to_mut()[*place] = comparison.stored(side, &key[*place], settings)?;
    }
    Some(values)
}
