//! The Rust files of the workspace, read once for all rules.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use crate::tokens::{Token, split_off_tests, tokenize};

/// One file.
pub struct Source {
    /// From the root of the workspace.
    pub path: String,
    /// The package that it belongs to.
    pub package: String,
    /// Its module within the package's library, from the top; `None` for binaries, integration tests and benchmarks.
    pub module: Option<Vec<String>>,
    pub text: String,
    pub tokens: Vec<Token>,
    /// The tokens without what is compiled for tests only; none at all of a file of tests.
    pub product: Vec<Token>,
}

impl Source {
    /// Whether its path says that it is of tests or benchmarks.
    pub fn lies_among_tests(&self) -> bool {
        self.path.split('/').any(|part| ["tests", "benches", "tests.rs"].contains(&part))
    }

    fn read(file: &Path) -> Source {
        let folder = file.ancestors().find(|folder| folder.join("Cargo.toml").exists()).expect("the root has one");
        let manifest = read(&folder.join("Cargo.toml"));
        let name = manifest.lines().find_map(|line| line.strip_prefix("name = ")).expect("a package has a name");
        let within = file.strip_prefix(folder.join("src")).ok().map(|path| path.with_extension(""));
        let module = within.filter(|path| !path.starts_with("bin") && path != Path::new("main")).map(|path| {
            let parts = path.iter().map(|part| part.to_string_lossy().into_owned());
            parts.filter(|part| part != "lib" && part != "mod").collect()
        });
        let path = file.strip_prefix(root()).expect("it was found there").to_string_lossy().into_owned();
        let text = read(file);
        let tokens = tokenize(&text);
        let product = split_off_tests(&tokens).0;
        Source { path, package: name.trim_matches('"').to_owned(), module, text, tokens, product }
    }

    /// The modules that it declares for tests only, each with its package.
    fn modules_of_tests(&self) -> Vec<(String, Vec<String>)> {
        let declared = |item: &[Token]| match item {
            [.., keyword, Token::Word(name), end] if keyword.is("mod") && end.is(";") => {
                Some((self.package.clone(), [self.module.as_deref()?, std::slice::from_ref(name)].concat()))
            }
            _ => None,
        };
        split_off_tests(&self.tokens).1.into_iter().filter_map(declared).collect()
    }
}

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .expect("tidy lives two folders below the root")
        .to_path_buf()
}

#[allow(clippy::disallowed_methods, reason = "a test of the source reads the source")]
pub fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

pub fn sources() -> &'static [Source] {
    static SOURCES: LazyLock<Vec<Source>> = LazyLock::new(read_all);
    &SOURCES
}

/// The files of the workspace in order, but for hidden folders and what was built.
pub fn all_files() -> Vec<PathBuf> {
    let mut files = Vec::new();
    find_files(&root(), &mut files);
    files.sort();
    files
}

fn read_all() -> Vec<Source> {
    let mut files = all_files();
    files.retain(|file| file.extension().is_some_and(|found| found == "rs"));
    assert!(files.len() > 10, "the source was not found");
    let mut sources: Vec<Source> = files.iter().map(|file| Source::read(file)).collect();
    let of_tests: Vec<(String, Vec<String>)> = sources.iter().flat_map(Source::modules_of_tests).collect();
    for source in &mut sources {
        let is_within = |(package, module): &(String, Vec<String>)| {
            *package == source.package && source.module.as_ref().is_some_and(|own| own.starts_with(module))
        };
        if source.lies_among_tests() || of_tests.iter().any(is_within) {
            source.product.clear();
        }
    }
    sources
}

fn find_files(folder: &Path, out: &mut Vec<PathBuf>) {
    for entry in folder.read_dir().expect("the tree is readable").map(|entry| entry.expect("the tree is readable")) {
        let path = entry.path();
        let hidden = entry.file_name().to_string_lossy().starts_with('.');
        if path.is_dir() && !hidden && entry.file_name() != "target" {
            find_files(&path, out);
        } else if path.is_file() {
            out.push(path);
        }
    }
}
