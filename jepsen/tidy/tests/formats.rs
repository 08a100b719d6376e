//! Stored and sent formats are independent of Rust names and declaration order, and are pinned in golden files.
//!
//! The rules apply to every type outside `jepsen` that derives a serde or prost trait.

use crate::assert_none;
use crate::source::{Source, all_files, read, root, sources};
use crate::tokens::{Token, through, tokenize};

/// Types that need no golden bytes, by file.
const EXEMPT: [(&str, &str); 5] = [
    // They decode a part of a pinned message.
    ("kv/src/command.rs", "OnlyTrigger"),
    ("kv/src/mvcc/value.rs", "OnlyTxn"),
    ("kv/src/mvcc/value.rs", "OnlyId"),
    // They are in a temporary file that only the process that wrote it reads.
    ("sql/execute/src/column_cache/packed.rs", "Packed"),
    ("sql/execute/src/column_cache/stored.rs", "Encoded"),
];

#[test]
fn every_field_and_variant_has_an_explicit_name_or_number() {
    let mut implicit = Vec::new();
    for (source, format) in formats() {
        for member in format.members.iter().filter(|member| member.stored_as.is_none()) {
            let needed = if format.is_json { "#[serde(rename = \"…\")]" } else { "an explicit tag or number" };
            implicit.push(format!("{}: {} needs {needed}", source.path, member.label));
        }
    }
    assert_none(&implicit);
}

#[test]
fn every_field_and_variant_is_in_a_golden_file() {
    let files = all_files().into_iter().filter(|file| file.extension().is_some_and(|found| found == "golden"));
    let text: String = files.map(|file| read(&root().join(file))).collect();
    let entries: Vec<(&str, &str)> = text.lines().filter_map(|line| line.split_once(" = ")).collect();

    let mut missing = Vec::new();
    for (source, format) in formats().filter(|(source, format)| !EXEMPT.contains(&(&source.path, format.name))) {
        missing.extend(unpinned(&format, &entries).iter().map(|label| {
            format!("{}: {label} is in no golden file: see docs/internals/storage-formats.md", source.path)
        }));
    }
    assert_none(&missing);
}

#[test]
fn implicit_and_unpinned_members_are_found() {
    let tokens = tokenize(
        r#"#[derive(Serialize)] pub(crate) struct A {
               #[serde(rename = "x")] pub(super) a: Map<u8, b::C>, #[serde(skip)] b: u8, #[serde(default)] c: u8,
           }
           #[derive(Clone)] struct Ignored { a: u8 }
           #[derive(serde::Deserialize)] enum B { #[serde(rename = "v")] V { f: u8 }, W(u8, u8) }
           #[derive(Serialize)] struct C(u8);
           #[derive(prost::Enumeration)] #[repr(i32)] enum D { X = 0, Y }"#,
    );
    let formats = parse(&tokens);

    let implicit = formats.iter().flat_map(|format| &format.members).filter(|member| member.stored_as.is_none());
    assert_eq!(Vec::from_iter(implicit.map(|member| &member.label)), ["A.c", "B::V.f", "B::W", "D::Y"]);

    let entries = [("A", r#"{"x":1,"v":2}"#), ("B::V", "{}"), ("D::X", "0")];
    let missing = Vec::from_iter(formats.iter().flat_map(|format| unpinned(format, &entries)));
    assert_eq!(missing, ["A.c", "B::V", "B::V.f", "B::W", "C", "D::Y"]);
}

struct Format<'a> {
    name: &'a str,
    is_json: bool,
    members: Vec<Member<'a>>,
}

struct Member<'a> {
    /// `Type.field`, `Type::Variant` or `Type::Variant.field`.
    label: String,
    /// The serde name, protobuf tag or enumeration number.
    stored_as: Option<&'a str>,
}

fn formats() -> impl Iterator<Item = (&'static Source, Format<'static>)> {
    let database = sources().iter().filter(|source| !source.path.starts_with("jepsen/"));
    database.flat_map(|source| parse(&source.product).into_iter().map(move |format| (source, format)))
}

/// A protobuf member needs an entry of its own. A JSON member must occur in an entry of its type.
fn unpinned<'a>(format: &'a Format<'_>, entries: &[(&str, &str)]) -> Vec<&'a str> {
    let own =
        Vec::from_iter(entries.iter().filter(|(label, _)| label.split(['.', ':', ',']).next() == Some(format.name)));
    if format.is_json && own.is_empty() {
        return vec![format.name];
    }

    let is_pinned = |member: &Member<'_>| match member.stored_as {
        Some(name) if format.is_json => own.iter().any(|(_, json)| json.contains(&format!("\"{name}\""))),
        _ => own.iter().any(|(label, _)| *label == member.label),
    };
    format.members.iter().filter(|member| !is_pinned(member)).map(|member| member.label.as_str()).collect()
}

fn parse(tokens: &[Token]) -> Vec<Format<'_>> {
    let derived_at = |at: usize| {
        let traits = through(&tokens[at + 1..], &[")"]);
        let derives = |names: &[&str]| traits.iter().any(|token| names.iter().any(|name| token.is(name)));
        let is_json = derives(&["Serialize", "Deserialize"]);
        if !is_json && !derives(&["Message", "Oneof", "Enumeration"]) {
            return None;
        }

        let keyword = at + tokens[at..].iter().position(|token| token.is("struct") || token.is("enum"))?;
        let item = through(&tokens[keyword..], &[";", "}"]);
        let name = item[1].word()?;
        Some(Format { name, is_json, members: members(name, item, item[0].is("enum"), is_json) })
    };
    (0..tokens.len()).filter(|at| tokens[*at].is("derive")).filter_map(derived_at).collect()
}

/// The named fields or the variants between the braces of `item`.
fn members<'a>(owner: &str, item: &'a [Token], is_enum: bool, is_json: bool) -> Vec<Member<'a>> {
    let Some(brace) = item.iter().position(|token| token.is("{")) else { return Vec::new() };
    let mut rest = &item[brace + 1..];
    let mut found = Vec::new();

    while let whole @ [_, ..] = through(rest, &[","]) {
        rest = &rest[whole.len()..];
        let mut declaration = whole;
        while declaration[0].is("#") {
            declaration = &declaration[through(declaration, &["]"]).len()..];
        }
        let attributes = &whole[..whole.len() - declaration.len()];

        // A comma between type arguments also ends a piece, but no colon follows it.
        let field = || declaration.windows(2).find(|pair| pair[1].is(":"))?[0].word();
        let Some(name) = (if is_enum { declaration[0].word() } else { field() }) else { continue };
        if attributes.iter().any(|token| token.is("skip")) {
            continue;
        }

        let stored_as = match is_json {
            true => assigned(attributes, "rename"),
            false => assigned(attributes, "tag").or(assigned(attributes, "tags")).or(assigned(declaration, name)),
        };
        let label = format!("{owner}{}{name}", if is_enum { "::" } else { "." });
        let nested = members(&label, declaration, false, is_json);
        found.push(Member { label, stored_as });
        found.extend(nested);
    }
    found
}

/// The value in `key = value`.
fn assigned<'a>(tokens: &'a [Token], key: &str) -> Option<&'a str> {
    let value = &tokens.windows(3).find(|window| window[0].is(key) && window[1].is("="))?[2];
    value.text().or(value.word())
}
