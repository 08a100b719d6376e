//! Finds an output plugin by its name.

use sql_catalog::CaptureScope;
use sql_catalog::pg_catalog::Context;
use sql_context::memory::ClientMemory;
use sql_error::{SqlError, code};

use crate::output::{Plugin, PluginOption};
use crate::pgoutput::Pgoutput;
use crate::wal2json::Wal2json;

/// The tables whose changes a slot of this plugin needs.
///
/// # Errors
/// 58P01 for an unknown plugin.
pub fn scope_of(plugin: &str) -> Result<CaptureScope, SqlError> {
    match plugin {
        "pgoutput" => Ok(CaptureScope::Published),
        "wal2json" => Ok(CaptureScope::AllTables),
        _ => Err(unknown(plugin)),
    }
}

/// Starts a plugin for one reader, whose `memory` counts what the plugin buffers.
///
/// # Errors
/// 58P01 for an unknown plugin; 22023, 42601 or 0A000 for its options.
pub fn open(
    plugin: &str,
    options: &[PluginOption],
    context: &Context,
    memory: &ClientMemory,
) -> Result<Box<dyn Plugin>, SqlError> {
    match plugin {
        "pgoutput" => Ok(Box::new(Pgoutput::open(options, context)?)),
        "wal2json" => Ok(Box::new(Wal2json::open(options, memory)?)),
        _ => Err(unknown(plugin)),
    }
}

fn unknown(plugin: &str) -> SqlError {
    SqlError::new(code::UNDEFINED_FILE, format!("output plugin \"{plugin}\" does not exist"))
        .hint("The built-in plugins are pgoutput and wal2json.")
}
