//! The contexts in which casts apply.

/// Where a cast is applied without being asked for; each level includes those before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub enum CastContext {
    /// In any expression.
    #[serde(rename = "Implicit")]
    Implicit,
    /// When storing into a column.
    #[serde(rename = "Assignment")]
    Assignment,
    /// Only by `CAST` or `::`.
    #[serde(rename = "Explicit")]
    Explicit,
}
