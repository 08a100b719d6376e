//! Validation of command-line filters such as `--only`. A filter that selects nothing must not look like a pass.

use anyhow::{Result, ensure};

/// Checks that every `wanted` name is among the `valid` ones. `kind` is a noun for the message, such as "mutant".
///
/// # Errors
/// For the first unknown name, with the list of valid names.
pub fn require_known(kind: &str, wanted: &[impl AsRef<str>], valid: &[&str]) -> Result<()> {
    for name in wanted.iter().map(AsRef::as_ref) {
        ensure!(valid.contains(&name), "unknown {kind} \"{name}\"; valid names:\n  {}", valid.join("\n  "));
    }
    Ok(())
}
