//! Valid input to start from: the SQL corpus, and literals of every type.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use sql::types::{self, PgType, TypeSettings};

/// The statements of the sqllogictest files in a directory, in a fixed order.
pub fn statements(corpus: &Path) -> Result<Vec<String>> {
    let mut statements = Vec::new();
    for entry in std::fs::read_dir(corpus).with_context(|| format!("cannot read {}", corpus.display()))? {
        let path = entry?.path();
        if path.extension().is_none_or(|extension| extension != "slt") {
            continue;
        }
        for record in std::fs::read_to_string(path)?.split("\n\n") {
            let lines = record.lines().skip_while(|line| !line.starts_with("statement") && !line.starts_with("query"));
            statements.push(lines.skip(1).take_while(|line| *line != "----").collect::<Vec<_>>().join("\n"));
        }
    }
    ensure!(!statements.is_empty(), "{} has no statements", corpus.display());
    statements.sort();
    statements.dedup();
    Ok(statements)
}

/// Reads lines of type names separated by spaces, followed by values separated by tabs.
pub fn by_type(table: &'static str) -> Vec<(PgType, &'static str)> {
    let mut all = Vec::new();
    for (names, values) in table.lines().filter_map(|line| line.split_once('\t')) {
        for name in names.split(' ') {
            let ty = *PgType::ALL.iter().find(|ty| ty.typname() == name).expect("the table names built-in types");
            all.extend(values.split('\t').map(|value| (ty, value)));
        }
    }
    all
}

/// Short literals of the scalar types. The first of each type is ordinary, and the others are extreme.
pub fn literals() -> Vec<(PgType, &'static str)> {
    by_type(include_str!("literals.tsv"))
}

/// The literals of the form `'text'::type` in a statement.
pub fn literals_in(statement: &str) -> Vec<(PgType, &str)> {
    let mut found = Vec::new();
    for (at, _) in statement.match_indices("'::") {
        let name = statement[at + 3..].split([' ', ',', ')', '(', ':']).next();
        found.extend(name.and_then(types::from_sql_name).zip(statement[..at].rsplit('\'').next()));
    }
    found
}

/// The binary format of a literal, if it is valid without a catalog.
pub fn binary(ty: PgType, literal: &str) -> Option<Vec<u8>> {
    let value = types::parse_text(literal, ty, -1, &TypeSettings::default()).ok()?;
    let mut bytes = Vec::new();
    types::encode_binary(&value, ty, -1, types::Encoding::UTF8, &mut bytes).ok().map(|()| bytes)
}
