//! Sibling modules do not import each other in a cycle, at any depth.
//!
//! An import by a module's descendants counts as its own. Imports between a module and its parent are allowed. The
//! rule follows `crate::` and `super::` paths through re-exports; it does not see method calls.

use std::collections::{BTreeMap, BTreeSet};

use crate::assert_none;
use crate::source::sources;
use crate::tokens::{Import, Token, introduces_item, paths, tokenize};

/// Groups of siblings that still form cycles. Never add a group or a member. The test fails when an entry is larger
/// than the actual group, so a cycle that was removed cannot come back.
const KNOWN_CYCLES: &[&str] = &[
    "kv-types::api::{ingest, locking, requests, responses}",
    "kv::placement::{balance, choose, leases}",
    "kv::replica::{lease, propose}",
    "kv::replica::{resolve, send}",
    "kv::store::{cleanup, hibernation, lifecycle, log, merge}",
    "meridian-node::wire::{framed, frontend}",
    "raft-groups::group::{peer, snapshot}",
    "raft-groups::wal::{group_log, queue}",
    "sql-bind::tree::{constraints, eval, expr, pruning, rel}",
    "sql-parser::grammar::{call, expression}",
    "sql-session::session::{plan, prepared, utility}",
];

/// Bounds the re-exports followed for one path, since names of different kinds may be equal and form a loop.
const MAX_RE_EXPORTS: usize = 8;

/// A module's path, starting with the name of its package.
type ModulePath<'a> = Vec<&'a str>;

/// For each module, the siblings that it imports, each with an example.
type Graph<'a> = BTreeMap<ModulePath<'a>, BTreeMap<ModulePath<'a>, String>>;

#[test]
fn modules_form_no_new_import_cycle() {
    let modules = Modules::new(sources().iter().filter_map(|source| {
        let path = std::iter::once(&source.package).chain(source.module.as_ref()?);
        Some((path.map(String::as_str).collect(), &source.product[..]))
    }));
    let found = cycles(&modules.graph());

    let new = found.iter().filter(|(group, _)| !KNOWN_CYCLES.contains(&group.as_str()));
    let new = new.map(|(group, imports)| format!("import cycle among {group}\n  {imports}"));
    let stale = KNOWN_CYCLES.iter().filter(|group| !found.contains_key(**group));
    let stale = stale.map(|group| format!("{group} has changed: if it shrank, update KNOWN_CYCLES"));
    assert_none(&new.chain(stale).collect::<Vec<_>>());
}

#[test]
fn nested_cycles_are_found_through_re_exports() {
    let files = [
        ("k", "pub use a::Y;"),
        ("k::a", "pub use y::*; struct Parent;"),
        ("k::a::x", "pub struct X;"),
        ("k::a::x::inner", "use crate::Y;"),
        ("k::a::y", "pub struct Y(super::x::X);"),
        ("k::a::z", "use super::{Parent, Y};"),
    ]
    .map(|(path, text)| (path, tokenize(text)));

    let modules = Modules::new(files.iter().map(|(path, tokens)| (path.split("::").collect(), &tokens[..])));
    assert_eq!(Vec::from_iter(cycles(&modules.graph()).into_keys()), ["k::a::{x, y}"]);
}

struct Module<'a> {
    /// Its `use` declarations.
    imports: Vec<Import<'a>>,
    /// Its paths that start with `crate` or `super`.
    references: Vec<Import<'a>>,
    /// The names that it defines.
    items: BTreeSet<&'a str>,
}

impl<'a> Module<'a> {
    fn new(tokens: &'a [Token]) -> Self {
        let follows_use = |at: &usize| tokens[at - 1].is("use");
        let starts_path = |at: &usize| (tokens[*at].is("crate") || tokens[*at].is("super")) && !tokens[at - 1].is("::");

        Module {
            imports: (1..tokens.len()).filter(follows_use).flat_map(|at| paths(&tokens[at..])).collect(),
            references: (1..tokens.len()).filter(starts_path).flat_map(|at| paths(&tokens[at..])).collect(),
            items: tokens
                .windows(2)
                .filter(|pair| introduces_item(&pair[0]))
                .filter_map(|pair| pair[1].word())
                .collect(),
        }
    }
}

struct Modules<'a>(BTreeMap<ModulePath<'a>, Module<'a>>);

impl<'a> Modules<'a> {
    fn new(files: impl Iterator<Item = (ModulePath<'a>, &'a [Token])>) -> Self {
        Modules(files.map(|(path, tokens)| (path, Module::new(tokens))).collect())
    }

    fn graph(&self) -> Graph<'a> {
        let mut graph = Graph::new();
        for (from, module) in &self.0 {
            for Import { path, .. } in &module.references {
                for to in self.resolve(from.clone(), path, MAX_RE_EXPORTS) {
                    // The edge joins the two ancestors that are siblings.
                    let Some(fork) = from.iter().zip(&to).position(|(left, right)| left != right) else { continue };
                    let example = || format!("{} uses {}", from.join("::"), path.join("::"));
                    graph
                        .entry(from[..=fork].to_vec())
                        .or_default()
                        .entry(to[..=fork].to_vec())
                        .or_insert_with(example);
                }
            }
        }
        graph
    }

    /// The module that a path written in `current` names, followed by those that its re-exports lead to.
    fn resolve(&self, mut current: ModulePath<'a>, mut path: &[&'a str], budget: usize) -> Vec<ModulePath<'a>> {
        while let [segment, rest @ ..] = path {
            match *segment {
                "crate" => current.truncate(1),
                "super" => current.truncate((current.len() - 1).max(1)),
                "self" => {}
                name if self.0.contains_key(&[&current[..], &[name]].concat()) => current.push(name),
                _ => break,
            }
            path = rest;
        }

        let mut visited = vec![current.clone()];
        let (Some(module), [name, rest @ ..], 1..) = (self.0.get(&current), path, budget) else { return visited };
        let defines_name = |home: &ModulePath<'a>| self.0.get(home).is_some_and(|home| home.items.contains(name));
        for import in &module.imports {
            if let [prefix @ .., "*"] = &import.path[..] {
                let homes = self.resolve(current.clone(), &[prefix, path].concat(), budget - 1);
                if homes.iter().any(defines_name) {
                    visited.extend(homes);
                }
            } else if import.name == *name {
                visited.extend(self.resolve(current.clone(), &[&import.path[..], rest].concat(), budget - 1));
            }
        }
        visited
    }
}

/// The strongly connected components, written as `parent::{a, b}`, each with the imports that connect it.
fn cycles(graph: &Graph<'_>) -> BTreeMap<String, String> {
    let reaches: BTreeMap<_, _> = graph.keys().map(|module| (module, reachable(graph, module))).collect();

    let mut cycles = BTreeMap::new();
    for (module, reached) in reaches.iter().filter(|(module, reached)| reached.contains(*module)) {
        let mut members = reached.clone();
        members.retain(|other| reaches.get(other).is_some_and(|back| back.contains(module)));

        let depth = module.len() - 1;
        let names: Vec<&str> = members.iter().map(|member| member[depth]).collect();
        let edges = members.iter().flat_map(|member| &graph[*member]).filter(|(to, _)| members.contains(to));
        let imports: Vec<&str> = edges.map(|(_, example)| example.as_str()).collect();
        cycles.insert(format!("{}::{{{}}}", module[..depth].join("::"), names.join(", ")), imports.join("\n  "));
    }
    cycles
}

/// The modules one or more imports away from `start`.
fn reachable<'a>(graph: &'a Graph<'a>, start: &'a ModulePath<'a>) -> BTreeSet<&'a ModulePath<'a>> {
    let mut seen = BTreeSet::new();
    let mut pending = vec![start];
    while let Some(module) = pending.pop() {
        pending.extend(graph.get(module).into_iter().flat_map(BTreeMap::keys).filter(|next| seen.insert(*next)));
    }
    seen
}
