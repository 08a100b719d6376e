//! An XML document as a list of nodes in document order. An element is followed by its attributes, then by its descendants.

use sql_error::{SqlError, checkpoint};
use xmlparser::{ElementEnd, Token, Tokenizer};

/// Limit on nested elements, as in PostgreSQL.
const DEPTH_MAX: usize = 256;
const XML_NAMESPACE: &str = "http://www.w3.org/XML/1998/namespace";

/// A parsed document.
pub struct Document<'a> {
    /// The root is first.
    pub nodes: Vec<Node<'a>>,
}

/// A node. It refers to others by their positions.
pub struct Node<'a> {
    /// Its kind.
    pub kind: NodeKind,
    /// The part of its name before the colon, or empty.
    pub prefix: &'a str,
    /// The rest of its name.
    pub local: &'a str,
    /// Its own text, with references replaced.
    pub text: String,
    /// `None` for the root.
    pub parent: Option<usize>,
    /// The position after its last descendant.
    pub end: usize,
    /// The declaration of its namespace.
    pub declaration: Option<usize>,
}

/// The kinds of [`Node`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "these are the terms of XML")]
pub enum NodeKind {
    Root,
    Element,
    Attribute,
    /// An `xmlns` attribute.
    Declaration,
    Text,
    Cdata,
    Comment,
    Instruction,
}

impl Node<'_> {
    /// Whether it is written in its parent's start tag.
    pub fn is_in_tag(&self) -> bool {
        matches!(self.kind, NodeKind::Attribute | NodeKind::Declaration)
    }

    /// Its name as it was written.
    pub fn name(&self) -> String {
        checkpoint::allocate(self.prefix.len() + self.local.len());
        if self.prefix.is_empty() { self.local.to_owned() } else { format!("{}:{}", self.prefix, self.local) }
    }
}

impl<'a> Document<'a> {
    /// REQUIRES: the text is well formed.
    pub(super) fn parse(text: &'a str) -> Result<Self, SqlError> {
        let mut document = Document { nodes: Vec::new() };
        document.add(NodeKind::Root, ["", ""], String::new(), None);

        let mut open = vec![0];
        for token in checkpoint::each(Tokenizer::from(text)) {
            let parent = open.last().copied();
            let (kind, name, text) = match token.map_err(|error| malformed(error.to_string()))? {
                Token::ElementStart { .. } if open.len() > DEPTH_MAX => {
                    return Err(malformed("Its elements nest too deeply.".to_owned()));
                }
                Token::ElementStart { prefix, local, .. } => {
                    open.push(document.nodes.len());
                    (NodeKind::Element, [prefix.as_str(), local.as_str()], String::new())
                }
                Token::ElementEnd { end: ElementEnd::Empty | ElementEnd::Close(..), .. } => {
                    document.close(open.pop().unwrap_or(0));
                    continue;
                }
                Token::Attribute { prefix, local, value, .. } => {
                    let name = [prefix.as_str(), local.as_str()];
                    let kind = if matches!(name, ["xmlns", _] | ["", "xmlns"]) {
                        NodeKind::Declaration
                    } else {
                        NodeKind::Attribute
                    };
                    (kind, name, unescape(&with_line_feeds(&value).replace(['\n', '\t'], " "))?)
                }
                Token::Text { text } => (NodeKind::Text, ["", ""], unescape(&with_line_feeds(&text))?),
                Token::Cdata { text, .. } => (NodeKind::Cdata, ["", ""], with_line_feeds(&text)),
                Token::Comment { text, .. } => (NodeKind::Comment, ["", ""], with_line_feeds(&text)),
                Token::ProcessingInstruction { target, content, .. } => (
                    NodeKind::Instruction,
                    ["", target.as_str()],
                    with_line_feeds(content.map_or("", |text| text.as_str())),
                ),
                Token::DtdStart { .. } => return Err(SqlError::unsupported("searching a document with an inline DTD")),
                _ => continue,
            };
            document.add(kind, name, text, parent);
        }
        document.close(0);

        for id in checkpoint::each(0..document.nodes.len()) {
            document.nodes[id].declaration = document.find_declaration(id)?;
        }
        Ok(document)
    }

    /// A node's attributes, declarations and children.
    pub fn contents(&self, id: usize) -> impl Iterator<Item = usize> {
        let end = self.nodes[id].end;
        let all = std::iter::successors(Some(id + 1), move |at| Some(self.nodes.get(*at)?.end));
        checkpoint::each(all.take_while(move |at| *at < end))
    }

    /// A node, its parent, and so on.
    pub fn lineage(&self, id: usize) -> impl Iterator<Item = usize> {
        checkpoint::each(std::iter::successors(Some(id), move |at| self.nodes[*at].parent))
    }

    /// The URI of a node's namespace, or an empty string.
    pub fn namespace(&self, id: usize) -> &str {
        let node = &self.nodes[id];
        if node.prefix == "xml" { XML_NAMESPACE } else { node.declaration.map_or("", |at| &self.nodes[at].text) }
    }

    /// A node's own text, or that of the text nodes below it.
    pub fn text(&self, id: usize) -> String {
        let parts = checkpoint::each(id..self.nodes[id].end)
            .filter(|at| *at == id || matches!(self.nodes[*at].kind, NodeKind::Text | NodeKind::Cdata));
        parts.map(|at| self.nodes[at].text.as_str()).inspect(|text| checkpoint::allocate(text.len())).collect()
    }

    fn add(&mut self, kind: NodeKind, [prefix, local]: [&'a str; 2], text: String, parent: Option<usize>) {
        checkpoint::allocate(size_of::<Node<'_>>() + text.len());
        self.nodes.push(Node { kind, prefix, local, text, parent, end: self.nodes.len() + 1, declaration: None });
    }

    fn close(&mut self, id: usize) {
        self.nodes[id].end = self.nodes.len();
    }

    fn find_declaration(&self, id: usize) -> Result<Option<usize>, SqlError> {
        let Node { kind, prefix, .. } = self.nodes[id];
        let name = match (kind, prefix) {
            (NodeKind::Element, "") => ["", "xmlns"],
            (_, "" | "xml" | "xmlns") => return Ok(None),
            _ => ["xmlns", prefix],
        };

        let mut in_scope =
            self.lineage(id).flat_map(|at| self.contents(at).take_while(|at| self.nodes[*at].is_in_tag()));
        match in_scope.find(|at| [self.nodes[*at].prefix, self.nodes[*at].local] == name) {
            None if !prefix.is_empty() => Err(malformed(format!("The prefix {prefix} is not declared."))),
            found => Ok(found.filter(|at| !self.nodes[*at].text.is_empty())),
        }
    }
}

fn with_line_feeds(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

fn unescape(text: &str) -> Result<String, SqlError> {
    let mut parts = checkpoint::each(text.split('&'));
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once(';').unwrap_or_default();
        plain.push(referenced(name).ok_or_else(|| malformed(format!("The entity {name} is not defined.")))?);
        plain.push_str(rest);
    }
    Ok(plain)
}

fn referenced(name: &str) -> Option<char> {
    match name {
        "amp" => Some('&'),
        "apos" => Some('\''),
        "gt" => Some('>'),
        "lt" => Some('<'),
        "quot" => Some('"'),
        _ if let Some(digits) = name.strip_prefix("#x") => char::from_u32(u32::from_str_radix(digits, 16).ok()?),
        _ => char::from_u32(name.strip_prefix('#')?.parse().ok()?),
    }
}

fn malformed(detail: String) -> SqlError {
    SqlError::new("2200M", "could not parse XML document").detail(detail)
}
