//! `--time-zone-dir`: reads a compiled tz database, as `zic` and the tzdata packages install it.
#![allow(
    clippy::disallowed_methods,
    reason = "configuration is read from the real file system, before the node starts"
)]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use sql::types::TimeZoneRules;

/// Copies of the database, and links that depend on the machine.
const SKIPPED: [&str; 4] = ["posix", "right", "localtime", "posixrules"];

/// Makes the rules in a directory those of this process.
pub(super) fn install(directory: &Path) -> Result<()> {
    ensure!(fs::metadata(directory)?.is_dir(), "not a directory");
    let source = fs::read_to_string(directory.join("tzdata.zi")).unwrap_or_default();
    let version_file = fs::read_to_string(directory.join("+VERSION")).ok();
    let version = version_file.as_deref().or_else(|| source.strip_prefix("# version "));
    let version = version.and_then(|text| text.split_whitespace().next());
    let version = version.context("no version found: expected tzdata.zi, or a file +VERSION that names the release")?;

    let mut files = BTreeMap::new();
    read_zones(directory, "", &mut files)?;
    ensure!(!files.is_empty(), "no compiled time zone (TZif) files found");
    add_aliases(&source, &mut files);

    let missing = TimeZoneRules::install(version, &directory.to_string_lossy(), &files).map_err(anyhow::Error::msg)?;
    if let Some(example) = missing.first() {
        tracing::warn!(count = missing.len(), example, "zones missing from --time-zone-dir keep their built-in rules");
    }
    let built_in = TimeZoneRules::built_in_version();
    if version < built_in {
        tracing::warn!(version, built_in, "the rules in --time-zone-dir are older than the built-in rules");
    }
    Ok(())
}

fn read_zones(directory: &Path, prefix: &str, files: &mut BTreeMap<String, Vec<u8>>) -> Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let path = entry.path();
        let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if SKIPPED.contains(&name.as_str()) || name.starts_with('.') {
            continue;
        }

        if path.is_dir() {
            read_zones(&path, &format!("{name}/"), files)?;
        } else if path.is_file() {
            let data = fs::read(&path).with_context(|| format!("cannot read {name}"))?;
            // Tables and notes are installed beside the zones.
            if data.starts_with(b"TZif") {
                files.insert(name, data);
            }
        }
    }
    Ok(())
}

/// Adds the links of `tzdata.zi` that have no file. Some distributions package old names, such as `Canada/Pacific`, separately.
fn add_aliases(source: &str, files: &mut BTreeMap<String, Vec<u8>>) {
    for (target, alias) in source.lines().filter_map(|line| line.strip_prefix("L ")?.split_once(' ')) {
        if let Some(data) = files.get(target).cloned() {
            files.entry(alias.to_owned()).or_insert(data);
        }
    }
}
