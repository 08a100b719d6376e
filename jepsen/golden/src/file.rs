//! Reading, comparing and extending a golden file.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

const UPDATE_VARIABLE: &str = "MERIDIAN_UPDATE_GOLDEN";
const SEPARATOR: &str = " = ";

/// The directory of the crate that holds a source file, given its `file!()`. `CARGO_MANIFEST_DIR` names another
/// directory for the tests that `jepsen/unit-tests` compiles.
pub fn crate_dir(source: &str) -> PathBuf {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(source);
    let found = source.ancestors().find(|directory| directory.join("Cargo.toml").exists());
    found.expect("a source file belongs to a crate").to_owned()
}

/// An open golden file. Dropping it panics with a list of all mismatches.
pub struct Golden {
    path: PathBuf,
    may_append: bool,
    original: String,
    appended: String,
    unchecked: BTreeMap<String, String>,
    checked: BTreeSet<String>,
    failures: Vec<String>,
}

impl Golden {
    /// Opens a golden file of the crate in `crate_dir`. See [`open!`](crate::open).
    pub fn open(crate_dir: &Path, name: &str) -> Golden {
        let path = crate_dir.join(format!("tests/formats/{name}.golden"));
        Golden::at(path, std::env::var(UPDATE_VARIABLE).is_ok_and(|value| value == "1"))
    }

    /// Checks that the entry `label` is `actual`, a single line.
    pub fn text(&mut self, label: &str, actual: &str) {
        assert!(!label.contains(SEPARATOR) && !actual.contains('\n'), "{label} does not fit on one line");
        assert!(self.checked.insert(label.to_owned()), "the label {label} is used twice");

        match self.unchecked.remove(label) {
            Some(pinned) if pinned == actual => {}
            Some(pinned) => self.failures.push(format!("{label} changed\n  pinned: {pinned}\n  actual: {actual}")),
            None if self.may_append => self.appended += &format!("{label}{SEPARATOR}{actual}\n"),
            None => self.failures.push(format!("{label} is not pinned: run the test with {UPDATE_VARIABLE}=1")),
        }
    }

    fn at(path: PathBuf, may_append: bool) -> Golden {
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            Err(error) => panic!("cannot read {}: {error}", path.display()),
        };

        let mut unchecked = BTreeMap::new();
        for line in text.lines() {
            let (label, value) = line.split_once(SEPARATOR).unwrap_or_else(|| panic!("malformed golden entry: {line}"));
            assert!(unchecked.insert(label.to_owned(), value.to_owned()).is_none(), "{label} is pinned twice");
        }

        let original = text.lines().flat_map(|line| [line, "\n"]).collect();
        Golden {
            path,
            may_append,
            original,
            appended: String::new(),
            unchecked,
            checked: BTreeSet::new(),
            failures: Vec::new(),
        }
    }

    #[allow(clippy::disallowed_methods, reason = "golden files are part of the source tree")]
    fn save(&self) -> std::io::Result<()> {
        self.path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        std::fs::write(&self.path, format!("{}{}", self.original, self.appended))
    }
}

impl Drop for Golden {
    fn drop(&mut self) {
        if std::thread::panicking() {
            return;
        }

        let stale = self
            .unchecked
            .keys()
            .map(|label| format!("{label} is no longer checked: if it was renamed, edit its label"));
        self.failures.extend(stale);
        assert!(
            self.failures.is_empty(),
            "{} (see docs/internals/storage-formats.md):\n{}",
            self.path.display(),
            self.failures.join("\n")
        );

        if !self.appended.is_empty() {
            self.save().unwrap_or_else(|error| panic!("cannot write {}: {error}", self.path.display()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_only_ever_appended() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("test.golden");
        let passes = |may_append: bool, entries: &[(&str, &str)]| {
            let check = || {
                let mut golden = Golden::at(path.clone(), may_append);
                entries.iter().for_each(|(label, value)| golden.text(label, value));
            };
            std::panic::catch_unwind(check).is_ok()
        };

        assert!(!passes(false, &[("a", "1")]), "a missing entry");
        assert!(passes(true, &[("a", "1")]));
        assert!(passes(false, &[("a", "1")]));

        assert!(!passes(true, &[("a", "2")]), "a changed entry");
        assert!(!passes(true, &[("b", "1")]), "an entry that is no longer checked");
        assert!(passes(true, &[("b", "2"), ("a", "1")]));
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "a = 1\nb = 2\n");
    }
}
