//! Within a crate: modules import each other in one direction, and the crate shows only what is its own and in use.
//!
//! The rules read words, not types. They may overlook a fault where two things share a name.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::assert_none;
use crate::source::{Source, sources};
use crate::tokens::{Import, Token, introduces_item, is_of_word, paths, through};

/// For each top-level module of a crate, the others that it imports, each with a file that does.
type Imports = BTreeMap<&'static str, BTreeMap<&'static str, String>>;

#[test]
fn modules_import_each_other_in_no_circle() {
    let mut circles = Vec::new();
    for library in sources().iter().filter(|source| source.module.as_ref().is_some_and(Vec::is_empty)) {
        let mut imports = imports_of(library);
        // A circle is told once: its first step is then taken away.
        while let Some(circle) =
            imports.keys().filter_map(|module| shortest_circle(&imports, module)).min_by_key(Vec::len)
        {
            let steps: Vec<&str> = circle.windows(2).map(|step| imports[step[0]][step[1]].as_str()).collect();
            circles.push(format!("{}: {} ({})", library.package, circle.join(" → "), steps.join("; ")));
            imports.entry(circle[0]).or_default().remove(circle[1]);
        }
    }
    assert_none(&circles);
}

/// A crate may pass on a type of another only where its own signatures have it; a facade also passes on what its rooms have.
#[test]
fn no_crate_carries_a_lower_one_past_itself() {
    let packages: BTreeSet<String> = sources().iter().map(|source| source.package.replace('-', "_")).collect();
    let mut carried = Vec::new();
    for source in sources() {
        for Import { path, name } in re_exports(source) {
            let is_module_here = source.product.windows(2).any(|pair| pair[0].is("mod") && pair[1].is(path[0]));
            let is_room = path[0].starts_with(&format!("{}_", source.package));
            if !packages.contains(path[0]) || is_module_here || is_room {
                continue;
            }
            let is_type = name.starts_with(char::is_uppercase);
            if !is_type || !files_of(&source.package).flat_map(signatures).flatten().any(|token| token.is(name)) {
                carried.push(format!(
                    "{} re-exports {}, which no signature of the crate has",
                    source.path,
                    path.join("::")
                ));
            }
        }
    }
    assert_none(&carried);
}

/// The compiler finds what is private and unused; `pub` would hide the rest from it. An item is not kept alive by the unit tests of its
/// own crate.
#[test]
fn nothing_public_is_unused() {
    let (mut used, mut used_by_unit_tests) = (BTreeSet::new(), BTreeMap::new());
    for source in sources() {
        note_uses(if source.module.is_some() { &source.product } else { &source.tokens }, &mut used);
        note_uses(&source.tokens, used_by_unit_tests.entry(&source.package).or_default());
    }
    let mut unused = Vec::new();
    for source in sources().iter().filter(|source| source.module.is_some()) {
        let serves_others = |name| {
            used_by_unit_tests.iter().any(|(package, words)| **package != source.package && words.contains(name))
        };
        for name in public_items(source).filter(|name| !used.contains(name) && !serves_others(*name)) {
            unused.push(format!("{}: nothing uses {name}, or only its own tests: remove it", source.path));
        }
    }
    assert_none(&unused);
}

fn files_of(package: &str) -> impl Iterator<Item = &'static Source> {
    sources().iter().filter(move |source| source.package == package && source.module.is_some())
}

/// The imports between the top-level modules of the crate whose `lib.rs` this is.
fn imports_of(library: &'static Source) -> Imports {
    let top = |source: &'static Source| source.module.as_ref()?.first().map(String::as_str);
    // What the root of the crate calls each module, and each thing that it takes from one.
    let mut homes: BTreeMap<&str, &str> = files_of(&library.package).filter_map(top).map(|name| (name, name)).collect();
    for Import { path, name } in imports_after(library, &["use"]) {
        let Some(home) =
            path.iter().find(|part| !["crate", "self"].contains(part)).and_then(|part| homes.get(part).copied())
        else {
            continue;
        };
        if name == "*" {
            let files = files_of(&library.package).filter(|source| top(source) == Some(home));
            homes.extend(
                files
                    .flat_map(public_items)
                    .filter(|item| !homes.contains_key(item))
                    .map(|item| (item, home))
                    .collect::<Vec<_>>(),
            );
        } else {
            homes.entry(name).or_insert(home);
        }
    }
    let mut imports = Imports::new();
    for source in files_of(&library.package) {
        let Some(from) = top(source) else { continue };
        for name in names_from_the_root(source) {
            if let Some(to) = homes.get(name).filter(|to| **to != from) {
                imports.entry(from).or_default().entry(to).or_insert_with(|| format!("{} uses {name}", source.path));
            }
        }
    }
    imports
}

/// What the file names in the root of its crate, by `crate::` or by enough of `super::`.
fn names_from_the_root(source: &Source) -> Vec<&str> {
    let depth = source.module.as_ref().map_or(0, Vec::len);
    let tokens = &source.product;
    let begins_path = |at: &usize| (tokens[*at].is("crate") || tokens[*at].is("super")) && !tokens[at - 1].is("::");
    let in_root = |Import { path, .. }| match path.iter().take_while(|part| **part == "super").count() {
        0 => path.get(1).copied(),
        up => path.get(up).copied().filter(|_| up == depth),
    };
    (1..tokens.len()).filter(begins_path).flat_map(|at| paths(&tokens[at..])).filter_map(in_root).collect()
}

/// The shortest way from a module back to it, with the module at both ends.
fn shortest_circle(imports: &Imports, start: &'static str) -> Option<Vec<&'static str>> {
    let (mut ways, mut seen) = (VecDeque::from([vec![start]]), BTreeSet::new());
    while let Some(way) = ways.pop_front() {
        for next in imports.get(way[way.len() - 1]).into_iter().flat_map(BTreeMap::keys) {
            let longer = [&way[..], &[*next]].concat();
            if *next == start {
                return Some(longer);
            }
            if seen.insert(*next) {
                ways.push_back(longer);
            }
        }
    }
    None
}

fn re_exports(source: &Source) -> Vec<Import<'_>> {
    imports_after(source, &["pub", "use"])
}

fn imports_after<'a>(source: &'a Source, words: &[&str]) -> Vec<Import<'a>> {
    let tokens = &source.product;
    let follows = |at: &usize| words.iter().zip(&tokens[at - words.len()..]).all(|(word, token)| token.is(word));
    let path_at = |at: usize| paths(&tokens[at + usize::from(tokens[at].is("::"))..]);
    (words.len()..tokens.len()).filter(follows).flat_map(path_at).collect()
}

/// What stands behind each plain `pub` of the file: the kind of item, or the name of a field, and all that follows.
fn public(source: &Source) -> impl Iterator<Item = &[Token]> {
    let tokens = &source.product;
    (1..tokens.len()).filter(|at| tokens[at - 1].is("pub") && !tokens[*at].is("(")).map(|at| {
        let is_function = |rest: &[Token]| rest.get(1).is_some_and(|next| next.is("fn"));
        &tokens[at + usize::from(is_function(&tokens[at..]))..]
    })
}

fn public_items(source: &Source) -> impl Iterator<Item = &str> {
    public(source).filter(|item| introduces_item(&item[0])).filter_map(|item| item[1].word())
}

/// What users of the file see of its items: heads of functions and structures, public fields, whole enums and traits.
fn signatures(source: &Source) -> impl Iterator<Item = &[Token]> {
    public(source).filter_map(|item| match item[0].word()? {
        "use" | "mod" => None,
        "enum" | "trait" => Some(through(item, &["}"])),
        _ if introduces_item(&item[0]) => Some(through(item, &["{", ";"])),
        _ => Some(through(item, &[","])),
    })
}

/// Notes every word but those that are being defined or passed on, and the words that strings format.
fn note_uses<'a>(tokens: &'a [Token], used: &mut BTreeSet<&'a str>) {
    let mut rest = tokens;
    while let Some(first) = rest.first() {
        let mut length = 1;
        match (first, rest.get(1)) {
            (_, Some(next)) if first.is("pub") && next.is("use") => {
                // What goes on under another name is used under that one.
                used.extend(paths(&rest[2..]).iter().filter_map(|it| it.path.last().filter(|last| **last != it.name)));
                length = through(rest, &[";"]).len();
            }
            // The lifetime `'static`, which stands before a type that is used.
            (_, Some(next)) if first.is("'") && next.is("static") => length = 2,
            (_, Some(next)) if introduces_item(first) && !next.is("fn") => length = 2,
            (Token::Word(word), _) => used.extend([word.as_str()]),
            (Token::Text(text), _) => {
                used.extend(text.split('{').skip(1).filter_map(|inside| inside.split(|it| !is_of_word(it)).next()));
            }
            (Token::Mark(_), _) => {}
        }
        rest = &rest[length..];
    }
}
