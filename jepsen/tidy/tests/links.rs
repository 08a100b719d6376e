//! Links between Markdown pages: targets and anchors exist, and the README leads to every page.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use crate::assert_none;
use crate::source::{all_files, read, root};

#[test]
fn every_link_and_anchor_exists() {
    let pages = pages();

    let mut dead = Vec::new();
    for (path, page) in &pages {
        for link in &page.links {
            let anchor = link.split_once('#').map(|(_, anchor)| anchor);
            let Some(target) = resolve(path, link).filter(|target| root().join(target).exists()) else {
                dead.push(format!("{} links to {link}, which is not in the repository", path.display()));
                continue;
            };
            if pages.get(&target).zip(anchor).is_some_and(|(page, anchor)| !page.anchors.contains(anchor)) {
                dead.push(format!("{} links to {link}, but that page has no such heading", path.display()));
            }
        }
    }
    assert_none(&dead);
}

#[test]
fn every_page_is_reachable_from_the_readme() {
    let mut unvisited = pages();
    let mut pending = vec![PathBuf::from("README.md")];
    while let Some(path) = pending.pop() {
        let links = unvisited.remove(&path).unwrap_or_default().links;
        for target in links.iter().filter_map(|link| resolve(&path, link)) {
            // A link to a directory shows its README.
            pending.extend([target.join("README.md"), target]);
        }
    }

    let orphans = unvisited.keys().map(|path| format!("no chain of links leads from README.md to {}", path.display()));
    assert_none(&orphans.collect::<Vec<_>>());
}

#[test]
fn anchors_and_links_are_read_as_github_renders_them() {
    let page = Page::parse("# Use `--log_x`?\n# A\n# A\n```\n# [b](c)\n```\n[d](e.md#f) ![g](h.png) [i](https://j)");
    assert_eq!(Vec::from_iter(page.anchors), ["a", "a-1", "use---log_x"]);
    assert_eq!(page.links, ["e.md#f", "h.png"]);

    let from = Path::new("docs/a.md");
    assert_eq!(resolve(from, "../b.md#c"), Some("b.md".into()));
    assert_eq!(resolve(from, "#c"), Some(from.into()));
    assert_eq!(resolve(from, "../../b.md"), None);
}

/// The file that a link on a page points to, or `None` if it leaves the repository. Both paths are relative to the root.
pub fn resolve(page: &Path, link: &str) -> Option<PathBuf> {
    let file = link.split_once('#').map_or(link, |(file, _)| file);
    if file.is_empty() {
        return Some(page.into());
    }

    Path::new(file).components().try_fold(page.parent()?.to_path_buf(), |path, component| match component {
        Component::Normal(name) => Some(path.join(name)),
        Component::CurDir => Some(path),
        Component::ParentDir => path.parent().map(Path::to_path_buf),
        Component::RootDir | Component::Prefix(_) => None,
    })
}

fn pages() -> BTreeMap<PathBuf, Page> {
    all_files()
        .iter()
        .filter(|file| file.extension().is_some_and(|extension| extension == "md"))
        .map(|file| (file.strip_prefix(root()).expect("it was found there").into(), Page::parse(&read(file))))
        .collect()
}

#[derive(Default)]
struct Page {
    /// Destinations of links and images, except URLs.
    links: Vec<String>,
    anchors: BTreeSet<String>,
}

impl Page {
    fn parse(markdown: &str) -> Page {
        let mut page = Page::default();
        let mut heading = String::new();
        for event in Parser::new_ext(markdown, Options::ENABLE_TABLES) {
            match event {
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) if !dest_url.contains(':') => {
                    page.links.push(dest_url.into_string());
                }
                Event::Start(Tag::Heading { .. }) => heading.clear(),
                Event::Text(text) | Event::Code(text) => heading.push_str(&text),
                Event::End(TagEnd::Heading(_)) => page.add_anchor(&heading),
                _ => {}
            }
        }
        page
    }

    /// GitHub's rule: lower case, hyphens for spaces, no other punctuation, and a number after a repeated heading.
    fn add_anchor(&mut self, heading: &str) {
        let mut slug = heading.to_lowercase().replace(' ', "-");
        slug.retain(|character| character.is_alphanumeric() || "-_".contains(character));

        let mut anchor = slug.clone();
        let mut repeats = 0;
        while !self.anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{slug}-{repeats}");
        }
    }
}
