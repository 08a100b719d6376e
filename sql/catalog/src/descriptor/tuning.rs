//! Tuning hints of tables, columns and indexes. No query result depends on them.

use serde::{Deserialize, Serialize};

use super::TableDescriptor;

/// The hints that ALTER COLUMN has set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ColumnTuning {
    /// `SET (name = value)`, with the values as written.
    #[serde(rename = "options", default, skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<(String, String)>,
    /// SET STATISTICS: the most common values and histogram buckets to collect. With 0, ANALYZE skips the column.
    #[serde(rename = "statistics_target", default, skip_serializing_if = "Option::is_none")]
    pub statistics_target: Option<u16>,
    /// SET STORAGE, as the letter of `pg_attribute.attstorage`. PLAIN and MAIN keep large values in their rows.
    #[serde(rename = "storage", default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<char>,
    /// SET COMPRESSION, as the letter of `pg_attribute.attcompression`. Needs cluster version 6.
    #[serde(rename = "compression", default, skip_serializing_if = "Option::is_none")]
    pub compression: Option<char>,
}

impl ColumnTuning {
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The option `n_distinct`: a number of values, or if negative a fraction of the rows.
    pub fn n_distinct(&self) -> Option<f64> {
        number(&self.options, "n_distinct").filter(|count| *count != 0.0)
    }

    /// The number of distinct values that `n_distinct` declares for a table of this size.
    pub fn distinct_among(&self, rows: u64) -> Option<f64> {
        self.n_distinct().map(|count| if count < 0.0 { -count * rows as f64 } else { count }.max(1.0))
    }
}

impl TableDescriptor {
    /// The value of a numeric storage parameter, if it is set.
    pub fn numeric_option(&self, name: &str) -> Option<f64> {
        number(&self.options, name)
    }
}

/// Earlier releases stored a quoted value with its quotes.
fn number(options: &[(String, String)], name: &str) -> Option<f64> {
    let (_, value) = options.iter().rfind(|(own, _)| own == name)?;
    value.trim_matches('\'').trim().parse().ok()
}
