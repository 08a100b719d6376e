//! Whether a text is well-formed XML. xmlparser, which needs no stack for nesting, cuts it into tokens; what holds between these is
//! checked here.
//!
//! Source: XML 1.0, section 2.1 and the well-formedness constraints; PostgreSQL 15 manual, 8.13.

mod document;
mod names;

use std::collections::BTreeSet;

use sql_error::{SqlError, checkpoint};
use xmlparser::{ElementEnd, Token, Tokenizer};

use super::base_type::{BaseType, Result, mismatch};
use crate::input::utf8;
use crate::{Encoding, PgType, Special, TextStyle, TypeSettings};

pub use document::{Document, Node, NodeKind};
pub use names::{escape_name, is_name, unescape_name};

/// Parses a document into a tree.
///
/// # Errors
/// 2200M if it is malformed, 0A000 if it has an inline DTD.
pub fn parse_document(text: &str) -> Result<Document<'_>> {
    check(text, true).and_then(|()| Document::parse(text))
}

const ENTITIES: [&str; 5] = ["amp", "lt", "gt", "apos", "quot"];

/// Accepts a document, which has one root; or else content, which may be a document or any mix of text and elements.
///
/// # Errors
/// 2200M for what is no document, 2200N for what is no content.
pub fn check(text: &str, is_document: bool) -> Result<()> {
    let as_document = || check_tokens(Tokenizer::from(text), true);
    let (checked, code, what) = if is_document {
        (as_document(), "2200M", "document")
    } else {
        let start = text.len() - Declaration::split(text).1.len();
        let as_content = check_tokens(Tokenizer::from_fragment(text, start..text.len()), false);
        (as_content.or_else(|reason| as_document().map_err(|_| reason)), "2200N", "content")
    };
    checked.map_err(|reason| SqlError::new(code, format!("invalid XML {what}")).detail(reason))
}

/// The text format: the declaration says only what is not the default.
fn shown(text: &str) -> String {
    match Declaration::split(text) {
        (Declaration { version: Some("1.0"), standalone: None }, content) => {
            content.strip_prefix('\n').unwrap_or(content).to_owned()
        }
        (declaration, content) => format!("{declaration}{content}"),
    }
}

/// `<?xml version="…" standalone="…"?>`. It is displayed only if it differs from the defaults.
#[derive(Clone, Copy, Default)]
pub struct Declaration<'a> {
    /// The version of XML.
    pub version: Option<&'a str>,
    /// `standalone`.
    pub standalone: Option<bool>,
}

impl<'a> Declaration<'a> {
    /// The declaration that a text begins with, which is empty if there is none, and the rest of the text.
    pub fn split(text: &'a str) -> (Declaration<'a>, &'a str) {
        let may_have_one = text.trim_start_matches('\u{feff}').starts_with("<?xml");
        match may_have_one.then(|| Tokenizer::from(text).next()).flatten() {
            Some(Ok(Token::Declaration { version, standalone, span, .. })) => {
                (Declaration { version: Some(version.as_str()), standalone }, &text[span.end()..])
            }
            _ => (Declaration::default(), text),
        }
    }
}

impl std::fmt::Display for Declaration<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.version.unwrap_or("1.0"), self.standalone) {
            ("1.0", None) => Ok(()),
            (version, None) => write!(f, "<?xml version=\"{version}\"?>"),
            (version, Some(true)) => write!(f, "<?xml version=\"{version}\" standalone=\"yes\"?>"),
            (version, Some(false)) => write!(f, "<?xml version=\"{version}\" standalone=\"no\"?>"),
        }
    }
}

fn check_tokens(tokens: Tokenizer<'_>, is_document: bool) -> std::result::Result<(), String> {
    let (mut open, mut attributes, mut has_element, mut has_dtd) = (Vec::new(), BTreeSet::new(), false, false);
    for token in checkpoint::each(tokens) {
        match token.map_err(|error| error.to_string())? {
            Token::DtdStart { .. } | Token::EmptyDtd { .. } => has_dtd = true,
            Token::ElementStart { prefix, local, .. } => {
                open.push((prefix.as_str(), local.as_str()));
                (attributes, has_element) = (BTreeSet::new(), true);
            }
            Token::Attribute { prefix, local, value, .. } => {
                if !attributes.insert((prefix.as_str(), local.as_str())) {
                    return Err(format!("the attribute {local} is given twice"));
                }
                check_references(&value, has_dtd)?;
            }
            Token::ElementEnd { end: ElementEnd::Empty, .. } => drop(open.pop()),
            Token::ElementEnd { end: ElementEnd::Close(prefix, local), .. }
                if open.pop() != Some((prefix.as_str(), local.as_str())) =>
            {
                return Err(format!("the element {local} ends where it is not the last that has begun"));
            }
            Token::Text { text } => check_references(&text, has_dtd)?,
            _ => {}
        }
    }
    match open.pop() {
        Some((_, local)) => Err(format!("the element {local} does not end")),
        None if is_document && !has_element => Err("there is no element".to_owned()),
        None => Ok(()),
    }
}

/// Each `&` begins a character's number, or the name of an entity that is predefined or that a DTD may have declared.
fn check_references(text: &str, has_dtd: bool) -> std::result::Result<(), String> {
    let is_known = |name: &str| match name.strip_prefix('#') {
        Some(number) => {
            let code = number.strip_prefix('x').map_or(number.parse().ok(), |hex| u32::from_str_radix(hex, 16).ok());
            code.and_then(char::from_u32).is_some_and(|c| c >= ' ' || matches!(c, '\t' | '\n' | '\r'))
        }
        None => ENTITIES.contains(&name) || (has_dtd && !name.is_empty() && !name.contains(char::is_whitespace)),
    };
    let are_known = text.split('&').skip(1).all(|rest| rest.split_once(';').is_some_and(|(name, _)| is_known(name)));
    if are_known { Ok(()) } else { Err("an ampersand begins no known reference".to_owned()) }
}

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, _: PgType, settings: &TypeSettings) -> Result<Special> {
        check(text, settings.style.xml_is_document).map(|()| Special::Xml(text.to_owned()))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        let Special::Xml(text) = value else { mismatch() };
        shown(text)
    }

    fn receive(&self, bytes: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Special> {
        self.parse(&settings.style.encoding.decode(bytes)?, ty, settings)
    }

    fn send(&self, value: &Special, encoding: Encoding) -> Result<Vec<u8>> {
        encoding.encode(&self.format(value, TextStyle::default())).map(Vec::from)
    }

    fn store(&self, value: &Special) -> Vec<u8> {
        let Special::Xml(text) = value else { mismatch() };
        text.as_bytes().into()
    }

    fn load(&self, bytes: &[u8], _: PgType) -> Result<Special> {
        Ok(Special::Xml(utf8(bytes)?.to_owned()))
    }

    fn is_ordered(&self) -> bool {
        false
    }
}
