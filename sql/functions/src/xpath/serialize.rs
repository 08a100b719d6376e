//! Writes results as XML, with the escapes that PostgreSQL chooses.

use std::collections::BTreeSet;

use sql_error::checkpoint;
use sql_error::stack::level;
use sql_types::special::xml::{Document, NodeKind};

/// A string result.
pub fn text(text: &str) -> String {
    escape(text).replace('\r', "&#x0d;")
}

/// A node of a result. An element declares the namespaces that it had inherited.
pub(super) fn node(document: &Document<'_>, id: usize) -> String {
    let node = &document.nodes[id];
    if matches!(node.kind, NodeKind::Attribute | NodeKind::Text) {
        return text(&node.text);
    }

    let mut seen = BTreeSet::new();
    let used = document.nodes[id..node.end].iter().filter_map(|part| part.declaration);
    let inherited = Vec::from_iter(used.filter(|at| *at < id && seen.insert(*at)));
    markup(document, id, &inherited)
}

fn markup(document: &Document<'_>, id: usize, inherited: &[usize]) -> String {
    let node = &document.nodes[id];
    let write = |at| level(|| markup(document, at, &[]));
    let of_kind = |kind| document.contents(id).filter(move |at| document.nodes[*at].kind == kind);
    let children = document.contents(id).filter(|at| !document.nodes[*at].is_in_tag()).map(write);

    let name = node.name();
    let written = match node.kind {
        NodeKind::Root => children.map(|child| child + "\n").collect(),
        NodeKind::Element => {
            let declarations = of_kind(NodeKind::Declaration).chain(inherited.iter().copied());
            let attributes = String::from_iter(declarations.chain(of_kind(NodeKind::Attribute)).map(write));
            match String::from_iter(children).as_str() {
                "" => format!("<{name}{attributes}/>"),
                content => format!("<{name}{attributes}>{content}</{name}>"),
            }
        }
        NodeKind::Attribute | NodeKind::Declaration => format!(" {name}=\"{}\"", attribute_value(&node.text)),
        NodeKind::Text => escape(&node.text).replace('\r', "&#13;"),
        NodeKind::Cdata => format!("<![CDATA[{}]]>", node.text),
        NodeKind::Comment => format!("<!--{}-->", node.text),
        NodeKind::Instruction if node.text.is_empty() => format!("<?{name}?>"),
        NodeKind::Instruction => format!("<?{name} {}?>", node.text),
    };
    checkpoint::allocate(written.len());
    written
}

/// The text between the quotes of an attribute.
pub fn attribute_value(text: &str) -> String {
    let mut value = String::new();
    for c in checkpoint::each(escape(text).chars()) {
        match c {
            '"' => value.push_str("&quot;"),
            '\t' | '\n' | '\r' => value.extend([format!("&#{};", u32::from(c))]),
            _ if c.is_ascii() => value.push(c),
            _ => value.extend([format!("&#x{:X};", u32::from(c))]),
        }
    }
    value
}

fn escape(text: &str) -> String {
    checkpoint::allocate(text.len());
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
