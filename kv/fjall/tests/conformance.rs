//! The conformance suite, on both layouts.

use std::path::Path;

use kv_engine::{Engine, EngineError, EngineOptions};
use kv_fjall::{FjallEngine, FjallOptions, Layout};

fn open(path: &Path, options: &EngineOptions, layout: Layout) -> Result<Box<dyn Engine>, EngineError> {
    let options = FjallOptions { layout, memtable_bytes: options.memtable_bytes, ..FjallOptions::default() };
    Ok(Box::new(FjallEngine::open(path, options)?))
}

kv_conformance::suite!(plain, |path, options| open(path, options, Layout::Plain));
kv_conformance::suite!(compressed, |path, options| open(path, options, Layout::Compressed));
