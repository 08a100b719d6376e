//! Where rows are stored: regions, zones and range boundaries.

pub(crate) mod partition;
pub(crate) mod region;
pub(crate) mod split;
pub(crate) mod survival;
pub(crate) mod zone;
