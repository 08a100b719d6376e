//! Within a crate: it shows only what is its own and in use.
//!
//! The rules read words, not types. They may overlook a fault where two things share a name.

use std::collections::{BTreeMap, BTreeSet};

use crate::assert_none;
use crate::source::{Source, sources};
use crate::tokens::{Import, Token, introduces_item, is_of_word, paths, through};

/// Types that a signature has only within another type, and that type.
const PARTS: [(&str, &str); 2] = [("ExportPosition", "Exported"), ("ExportedVersion", "Exported")];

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
            let name = PARTS.iter().find(|(part, _)| *part == name).map_or(name, |(_, whole)| *whole);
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
