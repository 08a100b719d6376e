//! The functions that build XML, and those behind the SQL/XML constructs. The parser passes keywords and names as strings.
//!
//! Source: PostgreSQL 15 manual, 9.15.1 and 9.15.2.

use PgType::{Bool, Text, Xml};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use sql_error::{SqlError, checkpoint, code};
use sql_types::datetime::is_infinite;
use sql_types::special::xml::{self, Declaration};
use sql_types::{Datum, PgType, Special, TypeSettings, parse_text};

use crate::json_build::scalar_text;
use crate::registry::{Arg, Call, Registry, Ret, text};
use crate::strings::{bounded, cast_to_text};
use crate::xpath::serialize::{attribute_value, text as escape};

type Result<T = Datum> = std::result::Result<T, SqlError>;

/// The bytes in a line of base64.
const LINE_BYTES: usize = 54;

pub(super) fn register(r: &mut Registry) {
    let (word, value) = (Arg::Is(Text), Arg::Loose(Some(Text)));
    r.polymorphic("xmlelement", &[word, word, Arg::Any], Ret::Is(Xml), element).variadic().called_on_null().stable();
    r.polymorphic("xmlforest", &[word, Arg::Any], Ret::Is(Xml), forest).variadic().called_on_null().stable();
    r.strict("xmlconcat", &[Xml], Xml, concatenate).variadic().called_on_null();
    r.strict("xmlconcat2", &[Xml, Xml], Xml, concatenate).called_on_null();
    r.strict("xmlroot", &[Xml, Text, Text], Xml, root).called_on_null();
    for args in [&[word][..], &[word, value]] {
        r.polymorphic("xmlpi", args, Ret::Is(Xml), instruction).called_on_null();
    }

    r.strict("xmlcomment", &[Text], Xml, |_, a| match text(&a[0]) {
        comment if comment.contains("--") || comment.ends_with('-') => {
            Err(SqlError::new("2200S", "invalid XML comment"))
        }
        comment => of_markup(format!("<!--{comment}-->")),
    });
    r.polymorphic("xmlparse", &[word, value, word], Ret::Is(Xml), |call, a| {
        let source = cast_to_text(call, a, 1)?;
        xml::check(&source, text(&a[0]) == "DOCUMENT")?;
        of_markup(source)
    });
    r.polymorphic("xmlserialize", &[word, Arg::Is(Xml), Arg::Any], Ret::Same(2), serialize).called_on_null();
    r.strict("xml_is_document", &[Xml], Bool, |_, a| Ok(Datum::Bool(xml::check(markup(&a[0]), true).is_ok())));
}

/// The text of an XML value.
pub(super) fn markup(value: &Datum) -> &str {
    if let Some(Special::Xml(text)) = value.as_special() { text } else { "" }
}

/// Concatenates two values. Their declarations are merged into one that holds for both.
pub(super) fn append(all: &mut String, next: &str) {
    let ((ours, content), (theirs, more)) = (Declaration::split(all), Declaration::split(next));
    let merged = Declaration {
        version: ours.version.filter(|_| ours.version == theirs.version),
        standalone: ours.standalone.zip(theirs.standalone).map(|(one, other)| one && other),
    };

    let (length, merged) = (all.len() - content.len(), merged.to_string());
    all.replace_range(..length, &merged);
    checkpoint::allocate(more.len());
    all.push_str(more);
}

pub(super) fn of_markup(text: String) -> Result {
    bounded(text.len()).map(|()| Special::Xml(text).into())
}

fn concatenate(_: &Call<'_>, a: &[Datum]) -> Result {
    let mut values = a.iter().filter(|value| !value.is_null()).map(markup);
    let Some((declaration, content)) = values.next().map(Declaration::split) else { return Ok(Datum::Null) };

    let mut all = format!("{declaration}{content}");
    values.for_each(|next| append(&mut all, next));
    of_markup(all)
}

/// The parser escapes names, but a direct call of the function can pass any text.
fn checked_name(name: &str) -> Result<&str> {
    if xml::is_name(name) { Ok(name) } else { Err(SqlError::new("42602", "invalid XML name")) }
}

/// The arguments are the element's name, the names of its attributes, their values, and the content.
fn element(call: &Call<'_>, a: &[Datum]) -> Result {
    let name = checked_name(text(&a[0]))?;
    let mut values = a[2..].iter().zip(&call.types[2..]);

    let mut out = format!("<{name}");
    for (attribute, (value, ty)) in text(&a[1]).split_terminator(' ').zip(&mut values) {
        if !value.is_null() {
            let attribute = checked_name(attribute)?;
            out += &format!(" {attribute}=\"{}\"", attribute_value(&map_value(value, *ty, false, call.settings())?));
        }
    }

    let content = values.filter(|(value, _)| !value.is_null());
    let content =
        content.map(|(value, ty)| map_value(value, *ty, true, call.settings())).collect::<Result<Vec<_>>>()?;
    of_markup(if content.is_empty() { out + "/>" } else { format!("{out}>{}</{name}>", content.concat()) })
}

/// The arguments are the names of the elements, and their values.
fn forest(call: &Call<'_>, a: &[Datum]) -> Result {
    let mut out = String::new();
    for (name, (value, ty)) in text(&a[0]).split_terminator(' ').zip(a[1..].iter().zip(&call.types[1..])) {
        if !value.is_null() {
            let name = checked_name(name)?;
            out += &format!("<{name}>{}</{name}>", map_value(value, *ty, true, call.settings())?);
        }
    }
    if out.is_empty() { Ok(Datum::Null) } else { of_markup(out) }
}

fn instruction(call: &Call<'_>, a: &[Datum]) -> Result {
    let (target, message) = (checked_name(text(&a[0]))?, "invalid XML processing instruction");
    if target.eq_ignore_ascii_case("xml") {
        let detail = format!("XML processing instruction target name cannot be \"{target}\".");
        return Err(SqlError::syntax(message).detail(detail));
    }

    let content = match a.get(1) {
        None => return of_markup(format!("<?{target}?>")),
        Some(Datum::Null) => return Ok(Datum::Null),
        Some(_) => cast_to_text(call, a, 1)?,
    };
    if content.contains("?>") {
        return Err(SqlError::new("2200T", message).detail("XML processing instruction cannot contain \"?>\"."));
    }
    of_markup(format!("<?{target} {}?>", content.trim_start_matches(' ')))
}

fn root(_: &Call<'_>, a: &[Datum]) -> Result {
    if a[0].is_null() {
        return Ok(Datum::Null);
    }

    let (before, content) = Declaration::split(markup(&a[0]));
    let standalone = match text(&a[2]) {
        "YES" => Some(true),
        "NO" => Some(false),
        "NO VALUE" => None,
        _ => before.standalone,
    };

    // A declaration that cannot be read back would make the value, and any dump of it, invalid.
    let declaration = Declaration { version: a[1].as_str(), standalone }.to_string();
    if !Declaration::split(&declaration).1.is_empty() {
        return Err(SqlError::unsupported("an XML version other than 1.x"));
    }
    of_markup(declaration + content)
}

/// The last argument is a NULL of the result type. A value that is too long for it is an error.
fn serialize(call: &Call<'_>, a: &[Datum]) -> Result {
    if call.result.category() != 'S' {
        return Err(SqlError::new(code::CANNOT_COERCE, format!("cannot cast XMLSERIALIZE result to {}", call.result)));
    }
    if a[1].is_null() {
        return Ok(Datum::Null);
    }
    if text(&a[0]) == "DOCUMENT" && xml::check(markup(&a[1]), true).is_err() {
        return Err(SqlError::new("2200L", "not an XML document"));
    }
    parse_text(markup(&a[1]), call.result, call.typmods[2], call.settings())
}

/// A value that is not NULL, in XML Schema's notation. `escapes` is false where the caller escapes the result.
pub(super) fn map_value(value: &Datum, ty: PgType, escapes: bool, settings: &TypeSettings) -> Result<String> {
    let infinite = |name: &str| {
        let detail = format!("XML does not support infinite {name} values.");
        Err(SqlError::new("22008", format!("{name} out of range")).detail(detail))
    };

    let mapped: String = match value {
        Datum::Date(i32::MAX | i32::MIN) => return infinite("date"),
        Datum::Timestamp(micros) | Datum::TimestampTz(micros) if is_infinite(*micros) => return infinite("timestamp"),
        Datum::Array(array) => {
            let present = checkpoint::each(array.values.iter()).filter(|element| !element.is_null());
            let wrap = |text: String| format!("<element>{text}</element>");
            present.map(|element| map_value(element, array.element, true, settings).map(wrap)).collect::<Result<_>>()?
        }
        Datum::Bytea(bytes) if settings.style.xml_binary_is_hex => {
            checkpoint::each(bytes.iter()).map(|byte| format!("{byte:02X}")).collect()
        }
        Datum::Bytea(bytes) => {
            Vec::from_iter(checkpoint::each(bytes.chunks(LINE_BYTES)).map(|line| BASE64.encode(line))).join("\r\n")
        }
        _ if escapes && ty != Xml => escape(&scalar_text(value, ty, settings)),
        _ => scalar_text(value, ty, settings).into_owned(),
    };
    checkpoint::allocate(mapped.len());
    Ok(mapped)
}
