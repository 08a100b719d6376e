//! The manual's table of features is made of the corpus, in which a line `# feature: …` says what the records below it are about.

use std::collections::BTreeMap;

use crate::source::{all_files, read, root};

const PAGE: &str = "docs/testing/compatibility.md";
const HEAD: &str = "| Feature | PostgreSQL 15 | Meridian |\n|---|--:|--:|\n";

/// How many records PostgreSQL answers as they are written, and how many of those Meridian does.
#[derive(Default)]
struct Count {
    postgresql: usize,
    meridian: usize,
}

#[test]
fn the_table_of_features_is_what_the_corpus_tests() {
    let mut features = Vec::from_iter(counts());
    features.sort_by_key(|(_, count)| count.meridian == 0);
    let row = |(feature, Count { postgresql, meridian })| match meridian {
        0 => format!("| {feature} | {postgresql} | refused by name |\n"),
        _ => format!("| {feature} | {postgresql} | {meridian} |\n"),
    };
    let table = format!("{HEAD}{}\n", features.into_iter().map(row).collect::<String>());
    assert!((read(&root().join(PAGE)) + "\n").contains(&table), "put this table into {PAGE}:\n\n{table}");
}

fn counts() -> BTreeMap<String, Count> {
    let mut counts = BTreeMap::<String, Count>::new();
    for file in all_files().iter().filter(|file| file.extension().is_some_and(|extension| extension == "slt")) {
        let (text, mut feature) = (read(&root().join(file)), None);
        for record in text.split("\n\n") {
            feature = record.lines().find_map(|line| line.strip_prefix("# feature: ")).or(feature);
            let feature = feature.unwrap_or_else(|| panic!("{} does not begin with \"# feature: \"", file.display()));
            let count = counts.entry(feature.to_owned()).or_default();
            let names_shortcut = |line: &str| line.starts_with("skipif ") && line.contains('=');
            match record.lines().find(|line| !line.is_empty() && !line.starts_with('#') && !names_shortcut(line)) {
                None | Some("onlyif meridian" | "skipif postgresql") => {}
                Some("onlyif postgresql" | "skipif meridian") => count.postgresql += 1,
                Some(_) => *count = Count { postgresql: count.postgresql + 1, meridian: count.meridian + 1 },
            }
        }
    }
    counts
}
