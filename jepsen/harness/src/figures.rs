//! The figures that a measuring command saves with `--report`, for `scripts/benchmarks`.

use std::path::Path;

use anyhow::{Context, Result};

/// Samples, each with the row and the column of its cell, in the order of measuring. A cell may have several.
#[derive(Debug, Default)]
pub struct FigureTable(Vec<(String, String, f64)>);

impl FigureTable {
    /// Adds a sample to a cell.
    pub fn add(&mut self, row: &str, column: &str, sample: f64) {
        self.0.push((row.to_owned(), column.to_owned(), sample));
    }

    /// Writes `samples.json`, an array of `[row, column, sample]`, if there is a directory.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn write(&self, directory: Option<&Path>) -> Result<()> {
        let Some(directory) = directory else { return Ok(()) };
        let path = directory.join("samples.json");
        std::fs::create_dir_all(directory)
            .and_then(|()| std::fs::write(&path, serde_json::to_vec(&self.0)?))
            .with_context(|| format!("cannot write {}", path.display()))
    }
}
