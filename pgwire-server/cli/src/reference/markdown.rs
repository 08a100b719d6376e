//! The Markdown that reference pages are made of.

/// A page under construction.
pub(super) struct Page {
    blocks: Vec<String>,
}

impl Page {
    pub fn new(title: &str) -> Self {
        let notice =
            "<!-- Generated. To update: MERIDIAN_UPDATE_DOCS=1 cargo test --workspace --test server reference -->";
        Page { blocks: vec![format!("# {title}"), notice.to_owned()] }
    }

    /// Adds a heading, a paragraph or a code block.
    pub fn block(&mut self, text: impl Into<String>) {
        self.blocks.push(text.into());
    }

    /// Adds a table, unless it has no rows.
    pub fn table<const N: usize>(&mut self, header: [&str; N], rows: impl IntoIterator<Item = [String; N]>) {
        let line = |cells: [String; N]| {
            format!("| {} |", cells.map(|cell| cell.replace('|', "\\|").replace("\n\n", " ")).join(" | "))
        };
        let rows: Vec<String> = rows.into_iter().map(line).collect();

        if !rows.is_empty() {
            self.block(format!("{}\n|{}\n{}", line(header.map(str::to_owned)), "---|".repeat(N), rows.join("\n")));
        }
    }

    pub fn finish(self) -> String {
        self.blocks.join("\n\n") + "\n"
    }
}

/// Inline code; nothing for an empty text.
pub(super) fn code(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("`{text}`") }
}

/// A comma-separated list of inline code.
pub(super) fn code_list(items: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    items.into_iter().map(|item| code(item.as_ref())).collect::<Vec<_>>().join(", ")
}

/// The text with an initial capital and a full stop.
pub(super) fn sentence(text: &str) -> String {
    let mut characters = text.trim().trim_end_matches('.').chars();
    characters.next().map_or_else(String::new, |first| format!("{}{}.", first.to_uppercase(), characters.as_str()))
}
