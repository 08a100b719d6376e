//! Maps SQL identifiers to XML names and back. A character that a name cannot have is written as `_xHHHH_`.
//!
//! Source: ISO/IEC 9075-14 (SQL/XML), sections 9.1 and 9.3.

use sql_error::checkpoint;
use xmlparser::XmlCharExt;

/// The XML name of an identifier. `escapes_fully` also escapes all colons and a leading `xml`.
pub fn escape_name(identifier: &str, escapes_fully: bool) -> String {
    let is_reserved = escapes_fully && identifier.get(..3).is_some_and(|start| start.eq_ignore_ascii_case("xml"));

    let mut name = String::new();
    for (at, c) in identifier.char_indices() {
        let is_kept = match c {
            ':' => at > 0 && !escapes_fully,
            '_' => !identifier[at..].starts_with("_x"),
            '\u{10000}'.. => false,
            _ if at == 0 => c.is_xml_name_start() && !is_reserved,
            _ => c.is_xml_name(),
        };
        if is_kept {
            name.push(c);
        } else {
            name += &format!("_x{:04X}_", u32::from(c));
        }
    }
    name
}

/// Whether a text is an XML name.
pub fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_xml_name_start()) && checkpoint::each(text.chars()).all(|c| c.is_xml_name())
}

/// The identifier whose XML name this is.
pub fn unescape_name(name: &str) -> String {
    let (mut identifier, mut rest) = (String::new(), name);
    while let Some((plain, escape)) = rest.split_once("_x") {
        let code = |digits| u32::from_str_radix(digits, 16).ok().and_then(char::from_u32);
        let Some((c, after)) = escape.split_once('_').and_then(|(digits, after)| Some((code(digits)?, after))) else {
            break;
        };
        identifier.push_str(plain);
        identifier.push(c);
        rest = after;
    }
    identifier + rest
}
