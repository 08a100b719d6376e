//! Maps pgvector's settings to the work of a search.

use sql_catalog::{IndexDescriptor, IndexMethod};
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_extensions::vector::Distance;

use crate::vector::Result;

/// The default of `hnsw.ef_search`, and that of the storage parameter `lists`.
const EF_SEARCH: f64 = 40.0;
const LISTS: f64 = 100.0;

/// At the default effort, a search begins with this many leaves, or with the square root of their number if that is more.
const FIRST_LEAVES_MIN: f64 = 16.0;

/// At the default effort, a search reads on if the farther half of its leaves has more than this share of the best codes.
const FAR_SHARE_MAX: f64 = 0.05;

#[derive(Clone, Copy)]
pub(super) struct Effort {
    /// 1 for the default settings.
    factor: f64,
    /// The least share of the leaves to read.
    leaf_share: f64,
    /// The codes estimate another distance than the index's, so more rows must be ranked exactly.
    is_by_proxy: bool,
}

impl Effort {
    /// # Errors
    /// 22023 if the setting is out of range. Earlier releases let SET take any value.
    pub fn of(session: &SessionView, index: &IndexDescriptor, distance: Distance) -> Result<Effort> {
        let is_by_proxy = matches!(distance, Distance::L1 | Distance::Jaccard);
        if index.method == IndexMethod::Hnsw {
            let factor = setting(session, "hnsw.ef_search", 1_000)?.unwrap_or(EF_SEARCH) / EF_SEARCH;
            return Ok(Effort { factor, leaf_share: 0.0, is_by_proxy });
        }

        let probes = setting(session, "ivfflat.probes", 32_768)?.unwrap_or(1.0);
        let leaf_share = (probes / index.numeric_option("lists").unwrap_or(LISTS)).min(1.0);
        Ok(Effort { factor: probes.sqrt().max(25.0 * leaf_share).min(25.0), leaf_share, is_by_proxy })
    }

    /// The number of leaves to begin with, in a tree that has so many.
    pub fn first_leaves(&self, leaves: u64) -> f64 {
        let by_size = (leaves as f64).sqrt().max(FIRST_LEAVES_MIN) * self.factor.sqrt();
        by_size.max(self.leaf_share * leaves as f64)
    }

    /// Whether to double the leaves, if `far` of the `best` codes are in their farther half.
    pub fn wants_more_leaves(&self, far: usize, best: usize) -> bool {
        far as f64 * self.factor > FAR_SHARE_MAX * best as f64
    }

    /// The number of fetched rows that are held back, so that nearer ones can overtake them.
    pub fn window_rows(&self, wanted: usize) -> usize {
        let rows = (EF_SEARCH * self.factor).max(2.0 * wanted as f64 * self.factor.min(1.0)) as usize;
        if self.is_by_proxy { 4 * rows } else { rows }
    }
}

fn setting(session: &SessionView, name: &str, max: u16) -> Result<Option<f64>> {
    let Some(value) = session.settings.changed(name).filter(|value| !value.is_empty()) else { return Ok(None) };
    let message = match value.trim().parse::<f64>().map(f64::round) {
        Ok(number) if (1.0..=max.into()).contains(&number) => return Ok(Some(number)),
        Ok(_) => format!("{value} is outside the valid range for parameter \"{name}\" (1 .. {max})"),
        Err(_) => format!("invalid value for parameter \"{name}\": \"{value}\""),
    };
    Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message))
}
