//! earthdistance: distances on a spherical Earth, in meters between cubes and in miles between points.
//!
//! Its objects are defined in SQL, because applications alter and replace them.

use crate::Extension;

pub(crate) const EXTENSION: Extension = Extension {
    requires: &["cube"],
    script: Some(include_str!("earthdistance.sql")),
    ..Extension::new("earthdistance", "1.1", "calculate great-circle distances on the surface of the Earth")
};
